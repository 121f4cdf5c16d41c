//! Connects moves between directories to the rest of a shard (docs/design/placement.md).

use crate::id::{ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::message::Message;
use crate::io::moving::{MoveCommit, MoveStep};
use crate::shard::Shard;
use crate::shard::apply::Change;
use crate::storage::Readiness;

impl Shard {
    /// The owner of a log in another directory asks for the next step of its copy.
    pub(super) fn on_move_step(
        &mut self,
        (from, partition): (ShardId, TopicPartition),
        step: MoveStep,
        cx: &mut Context<'_>,
    ) {
        let storage = self.partitions.storage();
        let was_arriving = storage.is_arriving(partition);
        // The owner has yet to learn that the replica was removed, and added again here.
        let is_outdated = match step {
            MoveStep::Begin(_) => {
                (self.partitions.slot(partition)).is_some_and(|slot| !storage.is_committing(slot))
            }
            MoveStep::Abort => false,
            _ => !was_arriving,
        };
        if self.is_clustered && is_outdated {
            return cx.send(from, Message::MoveDone(Err("it is there already".to_owned())));
        }
        self.partitions.storage_mut().on_move_step((from, partition), step, cx);
        let has_ended = was_arriving && !self.partitions.storage().is_arriving(partition);
        if self.is_clustered
            && has_ended
            && cx.placement.image().has(partition)
            && cx.placement.directory(partition) == Some(cx.placement.directory_of(self.id))
        {
            // The new log of such a replica has waited for the end of the copy.
            self.apply(Change::Created(partition, self.applying.config_of(partition.topic)), cx);
        }
    }

    pub(super) fn on_move_commit(
        &mut self,
        from: ShardId,
        message: MoveCommit,
        cx: &mut Context<'_>,
    ) {
        let (partition, to) = match message {
            MoveCommit::Check(partition) => (partition, None),
            MoveCommit::Commit(partition, to) => (partition, Some(to)),
            MoveCommit::Verdict(is_granted) => {
                return self.partitions.storage_mut().on_verdict(is_granted, cx);
            }
        };
        let both = self.observer.as_mut().zip(self.publisher.as_ref());
        let (observer, publisher) = both.expect("shard 0 of a broker in a cluster");
        observer.on_move((from, partition), to, (publisher, &self.partitions), cx);
    }

    /// In a cluster, a shard that skips versions of the metadata may also see another directory if
    /// a replica was removed and added again. Only a move has a whole copy, and a log that waits.
    pub(super) fn unless_added_again(&self, change: Change) -> Change {
        let storage = self.partitions.storage();
        let is_committing =
            |of| self.partitions.slot(of).is_some_and(|at| storage.is_committing(at));
        match change {
            _ if !self.is_clustered => change,
            Change::Arrived(partition, config) if !storage.has_whole_copy(partition) => {
                Change::Created(partition, config)
            }
            Change::Departed(partition) if !is_committing(partition) => Change::Removed(partition),
            change => change,
        }
    }

    /// Tells a move in a cluster whether its log can go. Runs before the storage ends its turn.
    ///
    /// The next shard goes on in the same leader epoch, so nothing would fence a change of the ISR,
    /// a marker or a write of share state that is still on its way.
    pub(super) fn check_departure(&mut self) {
        let departing = self.partitions.storage().departing().filter(|_| self.is_clustered);
        let Some((slot, partition)) = departing else { return };
        if self.partitions.slot(partition) != Some(slot) {
            return;
        }
        let (users, _, partitions) = self.split_users();
        let readiness = if users.lanes.is_replacing(partition) || users.is_loading(slot) {
            Readiness::Needed
        } else if partitions.storage().is_leaving(slot)
            && partitions.is_drained(slot)
            && !users.is_coordinating(slot)
            && users.delivery.drain(partition)
        {
            Readiness::Idle
        } else {
            Readiness::Busy
        };
        partitions.storage_mut().set_readiness(readiness);
    }
}
