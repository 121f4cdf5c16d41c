//! What the metadata say of partitions, and shards of their directories, goes to whom it concerns.

use std::sync::Arc;

use crate::id::{ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::disk::Intake;
use crate::io::event::Adopted;
use crate::io::message::{METADATA_SHARD, Message};
use crate::metadata::name::TRANSACTION_STATE;
use crate::shard::Shard;
use crate::shard::apply::Change;

impl Shard {
    /// Takes in the next piece of what has been published.
    pub(super) fn apply_piece(&mut self, cx: &mut Context<'_>) {
        let Some(placement) = self.applying.placement(&cx.placement) else { return };
        cx.placement = Arc::new(placement);
        self.partitions.set_placement(cx.placement.clone());
        self.handovers.follow_pins(cx);
        let before = self.applying.image().clone();
        let has_log = |partition| self.partitions.slot(partition).is_some();
        let (changes, applied) = self.applying.next_piece(self.id, has_log, cx.now);
        changes.into_iter().for_each(|change| self.apply(change, cx));
        let Some(delta) = applied else { return };
        self.apply_limits(cx);
        if delta.changes_brokers(&before) || delta.image.sidelined() != before.sidelined() {
            self.assume_roles(cx);
        }
        if delta.removes_topics() {
            self.groups.topics_deleted(&delta.image, cx.now);
            self.share_states.topics_deleted(&delta.image, cx.now);
        }
        cx.fx.published = Some(delta.image.clone());
        cx.fx.owners = Some(cx.placement.owners().clone());
        cx.send(METADATA_SHARD, Message::Applied(delta.version));
    }

    /// A shard has applied a change. The controller answers once all have.
    pub(super) fn on_applied(&mut self, from: ShardId, version: u64, cx: &mut Context<'_>) {
        let publisher = self.publisher.as_mut().expect("only the metadata shard is told");
        let applied = publisher.on_applied(from, version);
        if let Some(controller) = &mut self.controller {
            controller.on_applied(applied, cx);
        }
    }

    /// Gives all replicas the roles that the metadata have for them, in pieces.
    pub(super) fn assume_roles(&mut self, cx: &mut Context<'_>) {
        self.partitions.assume_roles(cx);
    }

    /// Gives the storage the limits that dynamic configs can change.
    pub(super) fn apply_limits(&mut self, cx: &Context<'_>) {
        let (limits, storage) = (self.applying.limits(), self.partitions.storage_mut());
        storage.set_cleaner_limits(limits.cleaner, cx.now.instant);
        storage.set_move_rate(limits.move_bytes_per_second, cx.now.instant);
        self.tierer.configure(limits.remote, cx);
        limits.remote.iter().for_each(|remote| self.partitions.set_remote_limits(remote));
        self.lanes.set_remote_limits(limits.remote);
    }

    pub(super) fn apply(&mut self, change: Change, cx: &mut Context<'_>) {
        let partition = change.partition();
        let had_log = self.partitions.slot(partition).is_some();
        match self.unless_added_again(change) {
            // The shard that has the log keeps it, or reports its removal.
            Change::Created(..) if self.partitions.storage().transfers().is_lent(partition) => {}
            // The shard that sends the copy ends it.
            Change::Created(..) if self.partitions.storage().is_arriving(partition) => {}
            Change::Created(partition, config) => {
                let new = Adopted::created(partition, self.start, config);
                let topic = cx.placement.image().topic_by_id(partition.topic);
                let epoch = topic.map_or(new.epoch, |topic| topic.epochs(partition.index).leader);
                self.partitions.create(Adopted { epoch, ..new }, cx);
            }
            Change::Arrived(partition, config) => {
                self.partitions.arrive(partition, config);
                match self.is_clustered {
                    true => self.partitions.update_state(partition, cx),
                    false => self.partitions.update_role(partition, cx),
                }
                self.take_over(partition, cx);
            }
            Change::Departed(partition) => self.partitions.depart(partition, cx),
            Change::Configured(partition, config) => {
                self.partitions.set_config(partition, config);
                self.partitions.update_role(partition, cx);
            }
            Change::Altered(partition) => self.partitions.update_state(partition, cx),
            Change::Removed(partition) => {
                let removed = self.partitions.remove(partition, cx);
                removed.into_iter().for_each(|slot| self.unload(slot, cx));
            }
        }
        if had_log && self.partitions.slot(partition).is_none() {
            self.note_removal(partition, cx);
        }
        self.sealer.consider(partition, &self.partitions, cx.now.instant);
        self.tierer.consider(partition, &self.partitions, cx);
        self.handovers.consider(partition, &mut self.partitions, cx);
    }

    /// If a partition keeps transactions, they go on here although nobody may ask for them.
    pub(super) fn take_over(&mut self, partition: TopicPartition, cx: &Context<'_>) {
        let topic = cx.placement.image().topic(TRANSACTION_STATE);
        if topic.is_some_and(|topic| topic.id == partition.topic) {
            self.transactions.take_over(cx);
            self.transactions.begin_one(partition, &self.partitions, cx);
        }
    }

    /// A shard's directory has become full, or has room again.
    pub(super) fn on_intake(&mut self, shard: ShardId, intake: Intake, cx: &mut Context<'_>) {
        let directory = cx.placement.directory_of(shard);
        if let Some(controller) = &mut self.controller {
            let id = cx.placement.directories()[usize::from(directory.0)];
            controller.on_intake(shard, id, intake);
        }
        if directory == cx.placement.directory_of(self.id) {
            self.disk_reports.on_intake(shard, intake, self.partitions.storage(), cx);
        }
    }

    /// A shard has failed: nothing new goes to its directory.
    pub(super) fn on_shard_offline(&mut self, shard: ShardId, cx: &Context<'_>) {
        let directory = cx.placement.directory_of(shard);
        self.partitions.storage_mut().note_failed(directory);
        if let Some(controller) = &mut self.controller {
            controller.avoid(cx.placement.directories()[usize::from(directory.0)]);
        }
    }

    /// A shard's directory has failed, which may be this one's too.
    pub(super) fn on_directory_offline(&mut self, shard: ShardId, cx: &mut Context<'_>) {
        self.on_shard_offline(shard, cx);
        if cx.placement.directory_of(shard) == cx.placement.directory_of(self.id) {
            self.partitions.storage_mut().go_offline(cx);
        }
    }
}
