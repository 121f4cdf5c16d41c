//! A broker's side of its connections: it turns late requests away with the engine's
//! [`LateRequests`], as the request handlers do.

use std::collections::BTreeMap;

use corelog_core::connection::late_requests::{
    Coordinator, LateRequests, Silence, Verdict, is_abandoned,
};
use corelog_core::group::request::{GroupError, Request as GroupRequest};
use corelog_core::io::peer::{PeerError, PeerRequest, PeerResponse, RemoteMarker};
use corelog_core::io::request::{Reply, Request};
use corelog_core::transaction::request::{Request as TransactionRequest, TransactionError};

use super::front::{Ask, Response};
use super::network::Packet;
use super::{Cluster, Path};

/// The accepted connections, by [`Packet::home`].
#[derive(Debug, Default)]
pub(super) struct Arrivals(BTreeMap<u64, Accepted>);

#[derive(Debug)]
struct Accepted {
    requests: LateRequests,
    /// The time of its latest response, or of its beginning.
    silent_since: u64,
    /// The kind of coordinator that its markers seem to come from.
    sender: Coordinator,
}

impl Arrivals {
    pub(super) fn open(&mut self, home: u64, sender: Coordinator, now: u64) {
        let requests = LateRequests::default();
        self.0.insert(home, Accepted { requests, silent_since: now, sender });
    }

    pub(super) fn on_response(&mut self, home: u64, now: u64) {
        self.0.entry(home).and_modify(|connection| connection.silent_since = now);
    }
}

impl Cluster {
    /// Refuses a request, or closes its connection. Returns whether it has done either.
    pub(super) fn turn_away(&mut self, packet: &Packet) -> bool {
        let (verdict, refusal) = self.judge(packet).unzip();
        match (verdict, refusal) {
            (Some(Verdict::Refuse), Some(refusal)) => self.respond(packet.call, refusal),
            (Some(Verdict::Close), _) => self.reset(packet.call),
            _ => return false,
        }
        self.counters.count(Path::TurnedAway);
        true
    }

    /// The verdict on a request that can do harm when it is late, and the response that refuses it.
    fn judge(&mut self, packet: &Packet) -> Option<(Verdict, Response)> {
        let broker = &self.brokers[packet.to.0 as usize - 1];
        (broker.node.start == packet.start && broker.accepts()).then_some(())?;
        let image = &broker.images[(packet.home % broker.images.len() as u64) as usize];
        let now = broker.node.time(&self.env).instant;
        // On every other connection the hang-up comes after the request.
        let has_hung_up = !self.network.is_awaited(packet.call) && packet.home >> 63 == 1;
        let Accepted { requests, silent_since, sender } =
            self.network.arrivals.0.get_mut(&packet.home)?;
        let ms = (self.env.now - *silent_since) / 1_000;
        let silence = Silence { ms, is_abandoned: is_abandoned(ms, || has_hung_up) };
        match &packet.ask {
            Ask::Core(Request::Group(call)) => {
                let GroupRequest::Commit(commit) = &call.request else { return None };
                commit.within.is_none().then_some(())?;
                let refusal = Response::Core(Reply::Group(Err(GroupError::NotCoordinator)));
                Some((requests.on_commit(image, commit.group.as_str(), now), refusal))
            }
            Ask::Core(Request::Transaction(call)) => {
                let TransactionRequest::End(end) = &call.request else { return None };
                let refusal = Reply::Transaction(Err(TransactionError::NotCoordinator));
                Some((requests.on_end(image, end, silence, now), Response::Core(refusal)))
            }
            Ask::Peer(PeerRequest::WriteMarkers(all)) => {
                let versions = all.iter().map(|marker| marker.transaction_version);
                let refused = |marker: &RemoteMarker| {
                    vec![Err(PeerError::NotLeaderOrFollower); marker.partitions.len()]
                };
                let refusal = PeerResponse::WriteMarkers(all.iter().map(refused).collect());
                Some((requests.on_markers(*sender, versions, silence), Response::Peer(Ok(refusal))))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use corelog_core::id::{ProducerEpoch, ProducerId, Timestamp};
    use corelog_core::io::request::Append;
    use corelog_core::metadata::record::BrokerId;
    use corelog_core::producer::Decision;
    use corelog_core::record::{
        BatchBuilder, BatchHeader, Codec, NewRecord, Sequence, TransactionEnd,
    };

    use super::*;
    use crate::sim::batch::fingerprint;
    use crate::sim::cluster::Action;
    use crate::sim::cluster::audit::transactions::{Identity, Transaction};
    use crate::sim::cluster::network::{CLIENTS, CallId};
    use crate::sim::cluster::plan::PLAIN;
    use crate::sim::cluster::scripted::{loaded, pass};
    use crate::sim::world::Halt;
    use crate::sim::world::node::WALL;

    const PRODUCER: Identity = (ProducerId(900_000), ProducerEpoch(0));
    const LEADER: BrokerId = BrokerId(1);

    /// Connections whose hang-ups come after their requests.
    const SILENT: u64 = 1;
    const FRESH: u64 = 2;

    /// Delivers a request whose response nobody reads.
    fn deliver(cluster: &mut Cluster, home: u64, ask: Ask) {
        let (call, start) =
            (CallId((1 << 40) + cluster.env.now), cluster.broker(LEADER).node.start);
        let packet = Packet { call, from: CLIENTS, to: LEADER, start, home, ask };
        cluster.on_request(Box::new(packet)).expect("all checks hold");
        pass(cluster, 100);
    }

    fn write(cluster: &mut Cluster, sequence: i32, value: &[u8]) {
        let mut builder = BatchBuilder::new(Codec::None)
            .producer(PRODUCER.0, PRODUCER.1, Sequence(sequence))
            .transactional();
        let timestamp = Timestamp(WALL + (cluster.env.now / 1_000) as i64);
        builder.append(NewRecord { timestamp, key: None, value: Some(value), headers: &[] });
        let batch = builder.build().expect("a small batch");
        let header = BatchHeader::parse(&batch).expect("it was just built");
        let partition = *cluster.audit.ledgers.keys().next().expect("the topic exists");
        let append =
            Append { decided: Decision::trusted(), ..Append::new(partition, header, batch) };
        deliver(cluster, FRESH, Ask::Core(Request::Produce(vec![append])));
    }

    fn mark(cluster: &mut Cluster, home: u64, end: TransactionEnd) {
        let ((producer, epoch), partitions) = (PRODUCER, vec![(PLAIN.into(), 0)]);
        let (coordinator_epoch, transaction_version) = (0, 1);
        let marker = RemoteMarker {
            producer,
            epoch,
            end,
            coordinator_epoch,
            transaction_version,
            partitions,
        };
        deliver(cluster, home, Ask::Peer(PeerRequest::WriteMarkers(vec![marker])));
    }

    /// An ABORT is delayed beyond its retry, and arrives amid the producer's next transaction.
    /// Corelog's coordinators are trusted to reset their connections, so with one of those as the
    /// sender the same timing tears the transaction.
    #[test]
    fn a_java_coordinators_late_abort_does_not_tear_the_next_transaction() {
        for sender in [Coordinator::Java, Coordinator::Other] {
            let cluster = &mut loaded(1, PLAIN);
            cluster.network.arrivals.open(SILENT, sender, cluster.env.now);
            write(cluster, 0, b"aborted");
            pass(cluster, 1_500);
            mark(cluster, FRESH, TransactionEnd::Aborted);
            write(cluster, 1, b"first");
            mark(cluster, SILENT, TransactionEnd::Aborted);
            write(cluster, 2, b"second");
            mark(cluster, FRESH, TransactionEnd::Committed);
            cluster.audit.transactions.all.push(Transaction {
                identity: PRODUCER,
                values: vec![fingerprint(b"first"), fingerprint(b"second")],
                may_be_committed: true,
                is_committed: true,
            });
            cluster.after(0, Action::Client(0));
            match (sender, cluster.finish()) {
                (Coordinator::Java, Ok(())) => {}
                // The list of visible records is not empty, and not whole.
                (Coordinator::Other, Err(Halt::Broken(why))) if why.starts_with("K1: [(") => {}
                (_, result) => panic!("{sender:?}: {result:?}"),
            }
        }
    }
}
