//! The state of replication: of the partitions that this broker leads, its followers, and its
//! contact with the controller.

use corelog_core::io::request::{Reply, Request, Surveyed};
use corelog_core::io::role::ReplicaCounts;
use corelog_core::metadata::image::PartitionState;
use corelog_core::metadata::record::BrokerId;

use crate::monitor::{Shards, Snapshot};
use crate::report::{Problem, Replication};
use crate::shares::QueueTotals;

/// A partition that this broker leads.
#[derive(Clone, Copy)]
pub struct Leadership {
    pub counts: ReplicaCounts,
    pub is_preferred: bool,
    is_reassigning: bool,
}

impl Leadership {
    /// `None` unless the replica leads.
    pub(super) fn of(log: &Surveyed, state: &PartitionState<'_>) -> Option<Leadership> {
        log.role.led_epoch().map(|_| Leadership {
            counts: log.replicas,
            is_preferred: state.replicas.first() == Some(&state.leader),
            is_reassigning: !state.adding.is_empty() || !state.removing.is_empty(),
        })
    }

    /// As in Kafka, replicas that a reassignment adds are not missed.
    pub fn is_under_replicated(&self) -> bool {
        self.counts.isr < self.counts.replicas.saturating_sub(self.counts.adding)
    }

    pub fn is_under_min_isr(&self) -> bool {
        self.counts.isr < self.counts.min_isr
    }

    pub fn is_at_min_isr(&self) -> bool {
        self.counts.isr == self.counts.min_isr
    }

    pub(super) fn count(&self, topic: &str, partition: u32, sums: &mut Replication) {
        sums.leaders += 1;
        sums.at_min_isr += u64::from(self.is_at_min_isr());
        sums.reassigning += u64::from(self.is_reassigning);
        if self.is_under_replicated() {
            sums.under_replicated.add(topic, partition);
        }
        if self.is_under_min_isr() {
            sums.under_min_isr.add(topic, partition);
        }
    }
}

/// Adds the brokers, the followers and the controller to the sums of a survey of logs. Returns the
/// totals of share-partitions, which the shards report with them.
pub(super) async fn complete(
    shards: &Shards,
    snapshots: &[Snapshot],
    sums: &mut Replication,
) -> Result<QueueTotals, Problem> {
    let mut queues = QueueTotals::default();
    let image = &snapshots[0].image;
    let own = image.broker(BrokerId(shards.identity.node_id));
    sums.is_fenced = own.is_none_or(|own| own.is_fenced);
    for broker in image.brokers() {
        match broker.is_fenced {
            true => sums.fenced_brokers.push(broker.id.0),
            false => sums.brokers += 1,
        }
    }
    for (shard, snapshot) in snapshots.iter().enumerate() {
        sums.bytes_out += snapshot.totals.replicated_bytes;
        let reply = shards.submit_to(shard, vec![Request::ClusterFacts]).await?.pop();
        let Some(Reply::ClusterFacts(facts)) = reply else { continue };
        queues.add(&facts);
        let followers = facts.followers;
        sums.bytes_in += followers.fetched_bytes;
        sums.truncations += followers.truncations;
        sums.failed_followers += followers.failed;
        sums.max_follower_lag = sums.max_follower_lag.max(followers.max_lag);
        sums.unreachable_leaders = sums.unreachable_leaders.max(followers.unreachable_leaders);
        if let Some(offset) = facts.metadata_offset {
            sums.metadata_offset = Some(offset.0);
            sums.controller = facts.controller.as_ref().map(ToString::to_string);
        }
    }
    Ok(queues)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaders_are_counted_by_the_size_of_their_isr() {
        // Replicas, of which being added, in sync, minimum; under-replicated, under and at minimum.
        for ((replicas, adding, isr, min_isr), expected) in [
            ((1, 0, 1, 1), [0, 0, 1]),
            ((3, 0, 3, 2), [0, 0, 0]),
            ((3, 0, 2, 2), [1, 0, 1]),
            ((3, 0, 1, 2), [1, 1, 0]),
            ((4, 1, 3, 2), [0, 0, 0]),
            ((4, 1, 2, 2), [1, 0, 1]),
        ] {
            let counts = ReplicaCounts { replicas, adding, isr, min_isr, max_lag: 0 };
            let mut sums = Replication::default();
            let leadership = Leadership { counts, is_preferred: true, is_reassigning: adding > 0 };
            leadership.count("t", 7, &mut sums);
            let found = [sums.under_replicated.count, sums.under_min_isr.count, sums.at_min_isr];
            assert_eq!(found, expected, "{counts:?}");
            assert_eq!((sums.leaders, sums.reassigning), (1, adding.into()));
            assert_eq!(sums.under_replicated.example.as_deref(), (found[0] > 0).then_some("t-7"));
        }
    }
}
