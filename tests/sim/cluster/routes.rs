//! A request for a log that a broker keeps must reach it, on whichever shard the log is. Only
//! a move to another directory may make it miss, and no handover.

use corelog_core::id::TopicPartition;
use corelog_core::io::request::{AppendError, Reply, Request};
use corelog_core::log::ReadError;

use super::broker::Broker;

/// The partitions of some requests, if all shards knew of their logs when the requests came.
#[derive(Debug)]
pub(super) struct Reachable(Option<Vec<TopicPartition>>);

impl Reachable {
    pub(super) fn of(requests: &[Request], broker: &Broker) -> Reachable {
        let partitions = Vec::from_iter(requests.iter().flat_map(partitions));
        let versions =
            broker.node.hosts.iter().map(|host| host.shard.placement().image().version());
        let is_agreed = versions.clone().min() == versions.max();
        Reachable((is_agreed && has_logs(broker, &partitions)).then_some(partitions))
    }

    /// Whether a reply says that a log has moved, although the broker still has them all.
    pub(super) fn is_missed(&self, reply: &Reply, broker: &Broker) -> bool {
        let has_moved = match reply {
            Reply::Produce(results) => results.contains(&Err(AppendError::Moved)),
            Reply::Fetch(results) => results.iter().any(is_moved),
            Reply::Lookup(results) => results.iter().any(is_moved),
            Reply::Delete(results) => results.iter().flatten().any(is_moved),
            _ => false,
        };
        has_moved && self.0.as_ref().is_some_and(|partitions| has_logs(broker, partitions))
    }
}

fn is_moved<T>(result: &Result<T, ReadError>) -> bool {
    matches!(result, Err(ReadError::Moved))
}

fn has_logs(broker: &Broker, partitions: &[TopicPartition]) -> bool {
    let hosts = &broker.node.hosts;
    let is_served = |one| hosts.iter().any(|host| host.shard.log(one).is_some());
    partitions.iter().all(|one| is_served(*one) && !broker.moving.contains(one))
}

fn partitions(request: &Request) -> Vec<TopicPartition> {
    match request {
        Request::Produce(parts) => parts.iter().map(|part| part.partition).collect(),
        Request::Fetch(fetch) => fetch.parts.iter().map(|part| part.partition).collect(),
        Request::Lookup(parts) => parts.iter().map(|part| part.partition).collect(),
        Request::Delete(delete) => delete.parts.iter().map(|part| part.partition).collect(),
        _ => Vec::new(),
    }
}
