//! Appends with `acks=all` in a cluster, which wait for the ISR until the request's timeout. As in
//! Kafka, the timeout does not limit the write of a partition's only replica.

use corelog_core::id::Instant;
use corelog_core::io::request::{Append, AppendError, Appended, Reply, Request};
use corelog_drive::{PendingReply, ShardHandle};

use crate::broker::Broker;

type Results = Vec<Result<Appended, AppendError>>;

/// The appends of one Produce, submitted to the engine.
pub(crate) struct ReplicatedAppends {
    /// For each append, whether its partition has no other replica.
    is_sole: Vec<bool>,
    sole: Option<PendingReply>,
    replicated: Option<PendingReply>,
    deadline: Instant,
}

impl ReplicatedAppends {
    pub(crate) fn submit(broker: &Broker, mut appends: Vec<Append>, timeout_ms: i32) -> Self {
        let image = broker.image();
        let is_sole = Vec::from_iter(appends.iter().map(|append| {
            let state = image.partition(append.partition);
            !broker.is_clustered()
                || state.is_some_and(|state| state.replicas.iter().all(|id| id.0 == broker.id()))
        }));
        let mut flags = is_sole.iter();
        let sole = appends.extract_if(.., |_| flags.next() == Some(&true)).collect();
        let submit = |parts: Vec<Append>| {
            (!parts.is_empty()).then(|| broker.shard.submit(Request::Produce(parts)))
        };
        let deadline = broker.shard.instant().plus_ms(timeout_ms.max(0) as u64);
        ReplicatedAppends { is_sole, sole: submit(sole), replicated: submit(appends), deadline }
    }

    /// Waits for the result of each append.
    pub(crate) async fn results(self, shard: &ShardHandle) -> Results {
        let mut replicated = Vec::new();
        if let Some(mut pending) = self.replicated {
            let reply = shard.until(self.deadline, &mut pending).await;
            replicated = match reply.map(results_of) {
                Some(results) => results,
                None => {
                    pending.expire();
                    results_of(pending.await)
                }
            };
        }
        let Some(sole) = self.sole else { return replicated };
        let mut both = [replicated, results_of(sole.await)].map(Vec::into_iter);
        let next =
            |is_sole: bool| both[usize::from(is_sole)].next().expect("each append has a result");
        self.is_sole.into_iter().map(next).collect()
    }
}

fn results_of(reply: Reply) -> Results {
    let Reply::Produce(results) = reply else { unreachable!("a produce gets {reply:?}") };
    results
}
