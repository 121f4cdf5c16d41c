//! The workers of share-partitions. After the healing each works until its queue is empty.

use corelog_core::id::{Instant, PartitionIndex, TopicPartition};
use corelog_core::io::request::Reply;
use corelog_core::io::share::ShareReply;
use corelog_core::metadata::record::BrokerId;
use corelog_core::share::ShareKey;

use super::{Client, Context};
use crate::sim::cluster::Path;
use crate::sim::cluster::front::{Ask, Response};
use crate::sim::cluster::share::group_of;
use crate::sim::queue::{Progress, Queue, Turn};
use crate::sim::world::{Halt, Step};

#[derive(Debug)]
pub(super) struct Worker {
    topic: &'static str,
    index: PartitionIndex,
    who: usize,
    /// The partition of the request in flight, and whether its current leader was asked.
    sent: Option<(TopicPartition, bool)>,
}

impl Worker {
    pub(super) fn new(topic: &'static str, index: u32, who: usize) -> Worker {
        Worker { topic, index: PartitionIndex(index), who, sent: None }
    }
}

impl Client for Worker {
    fn next(&mut self, cx: &mut Context<'_>) -> Option<(BrokerId, Ask)> {
        let partition = TopicPartition { topic: cx.image.topic(self.topic)?.id, index: self.index };
        let plan = &cx.plan.share.as_ref()?.queues;
        let key = ShareKey { group: group_of(self.topic, self.index.0).into(), partition };
        cx.audit.queues.entry(partition).or_insert_with(|| Queue::new(key, plan));
        let queue = cx.audit.queue(partition, cx.image);
        let (now, deadline) = (cx.now, Instant(100_000));
        let turn = Turn { image: cx.image, now, deadline, is_draining: cx.is_healed };
        let (target, request) = queue.next(self.who, turn, cx.rng)?;
        let broker = cx.leader(target).unwrap_or_else(|| cx.any_broker());
        self.sent = Some((partition, cx.is_current(broker, target)));
        Some((broker, Ask::Core(request)))
    }

    fn on_response(&mut self, response: Option<Response>, cx: &mut Context<'_>) -> Step<bool> {
        let (partition, is_current) = self.sent.take().expect("a request is in flight");
        let is_void = match &response {
            Some(Response::Core(Reply::Share(ShareReply::Acquired(all)))) if all[0].is_ok() => {
                cx.is_from_former_history(partition)
            }
            Some(Response::Core(Reply::Share(ShareReply::Described(_)))) => {
                cx.is_from_former_history(partition)
            }
            _ => false,
        };
        let plan = cx.plan.share.as_ref().expect("the run has workers");
        let queue = cx.audit.queue(partition, cx.image);
        let Some(Response::Core(reply)) = response.filter(|_| !is_void) else {
            queue.abandon(self.who);
            return Ok(false);
        };
        match queue.on_reply(self.who, (reply, cx.now), is_current).map_err(Halt::Broken)? {
            Progress::Drained(end) if is_current => {
                cx.audit.check_drained((partition, end), plan, cx.counters)?;
                return Ok(true);
            }
            Progress::Acquired => {
                cx.audit.check_acquired((partition, self.who), plan, cx.counters)?
            }
            Progress::Assigned => cx.counters.count(Path::ShareAssigned),
            Progress::Changed => cx.counters.count(Path::ShareGroupChanged),
            Progress::Finished => cx.counters.count(Path::ShareAcknowledged),
            _ => {}
        }
        Ok(false)
    }
}
