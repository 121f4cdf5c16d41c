//! As owner: partitions that go to another directory, or come from one.

use std::sync::Arc;

use crate::id::TopicPartition;
use crate::invariant;
use crate::io::context::Context;
use crate::io::message::{Answer, Message, OwnerCall};
use crate::io::notice::observer::ObserverNotice;
use crate::io::request::Move;
use crate::log::{LogConfig, ReadError};
use crate::partition::{Partition, Partitions};
use crate::placement::{Location, Placement};

impl Partitions {
    pub(super) fn move_call(&mut self, call: OwnerCall, parts: &[Move], cx: &mut Context<'_>) {
        let noted = parts.iter().map(|Move { partition, to }| {
            let (slot, _) = self.log(*partition, None)?;
            // The controller could commit the new directory after a crash has discarded the copy.
            if cx.placement.is_clustered() && *to != cx.placement.directory_of(self.shard) {
                return Err(ReadError::Immovable);
            }
            self.storage.move_to(slot, *to)
        });
        let noted: Vec<_> = noted.collect();
        if noted.contains(&Err(ReadError::Immovable)) {
            cx.notice(ObserverNotice::MoveRefused.into());
        }
        cx.send(call.from, Message::Answer(call.id, Answer::Move(noted)));
    }

    /// Where all partitions are, as far as this shard knows.
    pub(crate) fn placement(&self) -> &Arc<Placement> {
        &self.placement
    }

    pub(crate) fn set_placement(&mut self, placement: Arc<Placement>) {
        self.placement = placement;
    }

    /// Why a partition is not among this shard's.
    pub(super) fn why_missing(&self, partition: TopicPartition) -> ReadError {
        let placement = &self.placement;
        let is_moved =
            placement.owner(partition) != self.shard || self.storage.is_arriving(partition);
        match placement.location(partition) {
            Location::Offline(_) => ReadError::Offline,
            Location::NotHosted => ReadError::NotLeader,
            Location::Hosted(_) if is_moved && placement.image().has(partition) => ReadError::Moved,
            // Its log is about to be adopted.
            Location::Hosted(_)
                if self.is_replicated(partition) && placement.image().has(partition) =>
            {
                ReadError::NotLeader
            }
            Location::Hosted(_) => ReadError::UnknownPartition,
        }
    }

    /// A partition is another shard's now. Whoever waited for it has been told.
    pub(crate) fn depart(&mut self, partition: TopicPartition, cx: &Context<'_>) {
        if let Some(slot) = self.slots.remove(&partition) {
            self.all.remove(&slot);
            self.storage.depart(slot, cx);
        }
    }

    /// A partition that was copied to this shard is served from now on.
    pub(crate) fn arrive(&mut self, partition: TopicPartition, config: Arc<LogConfig>) {
        let slot = self.storage.arrive(partition);
        invariant::check(partition, slot.is_some(), || "it is moved without a copy".to_owned());
        self.slots.extend(slot.map(|slot| (partition, slot)));
        self.all.extend(slot.map(|slot| (slot, Partition::default())));
        slot.into_iter().for_each(|slot| self.resume_replicated(slot, partition));
        self.set_config(partition, config);
    }
}
