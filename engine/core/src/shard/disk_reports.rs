//! What the operator is told of a disk without room: once for a directory, by its first shard.

use std::collections::BTreeMap;
use std::mem;

use crate::id::{Instant, ShardId, TopicId, TopicPartition};
use crate::io::context::Context;
use crate::io::disk::{DiskFull, Health, Intake, Shortage};
use crate::io::effect::Notice;
use crate::io::message::Message;
use crate::limits::DISK_FULL_TOLD_MS;
use crate::storage::Storage;

/// Topics that the operator is told of.
const LARGEST: usize = 3;

/// Topics that a shard names: one that is large on all of them may be second on each.
const LARGEST_OF_SHARD: usize = 64;

/// What somebody was told of the disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Reported {
    #[default]
    Room,
    NoRoom,
}

/// What the first shard was told of this one's disk; on the first also what shards find, and what
/// the operator was told.
#[derive(Debug)]
pub(super) struct DiskReports {
    /// Those of the directory.
    shards: Vec<ShardId>,
    own: Reported,
    short: BTreeMap<ShardId, Shortage>,
    reported: Reported,
    /// No further shortage is told before.
    silent_until: Instant,
    census: Option<Census>,
}

/// The sizes of topics, asked of all shards.
#[derive(Debug)]
struct Census {
    shortage: Shortage,
    open: usize,
    topics: BTreeMap<TopicId, u64>,
}

impl DiskReports {
    pub(super) fn new(shards: Vec<ShardId>) -> DiskReports {
        let (own, reported) = (Reported::Room, Reported::Room);
        let (short, silent_until) = (BTreeMap::new(), Instant::default());
        DiskReports { shards, own, short, reported, silent_until, census: None }
    }

    /// When a shortage that has come too soon behind the one before is told, if it lasts.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let waits = self.reported == Reported::Room && !self.short.is_empty();
        waits.then_some(self.silent_until)
    }

    /// Tells the first shard whether there is room, when that has changed.
    pub(super) fn end_of_turn(&mut self, storage: &Storage, cx: &mut Context<'_>) {
        let intake = storage.intake();
        let own = if intake == Intake::Open { Reported::Room } else { Reported::NoRoom };
        if mem::replace(&mut self.own, own) != own {
            cx.send(self.shards[0], Message::Disk(intake));
            if self.shards[0] != ShardId(0) {
                // The controller places new partitions.
                cx.send(ShardId(0), Message::Disk(intake));
            }
        }
    }

    /// A shard has room again, or none any more.
    pub(super) fn on_intake(
        &mut self,
        from: ShardId,
        intake: Intake,
        storage: &Storage,
        cx: &mut Context<'_>,
    ) {
        match intake {
            Intake::Open => drop(self.short.remove(&from)),
            Intake::Refused(shortage) => drop(self.short.insert(from, shortage)),
        }
        self.tell_operator(storage, cx);
    }

    /// Says once that there is no room, and once that there is again. A disk that is full now and
    /// then is told so once in a while.
    pub(super) fn tell_operator(&mut self, storage: &Storage, cx: &mut Context<'_>) {
        if self.census.is_some() {
            return;
        }
        let first = self.short.values().next().copied();
        match (self.reported, first) {
            (Reported::Room, Some(shortage)) if cx.now.instant >= self.silent_until => {
                self.reported = Reported::NoRoom;
                self.silent_until = cx.now.instant.plus_ms(DISK_FULL_TOLD_MS);
                let (open, topics) = (self.shards.len(), BTreeMap::new());
                self.census = Some(Census { shortage, open, topics });
                for &shard in &self.shards {
                    cx.send(shard, Message::Weigh);
                }
            }
            (Reported::NoRoom, None) => {
                self.reported = Reported::Room;
                // A shard that goes offline withdraws its shortage, however full the disk is.
                let directory = usize::from(cx.placement.directory_of(cx.shard).0);
                if !storage.is_offline() && storage.directories()[directory] == Health::Online {
                    cx.notice(Notice::DiskFreed { free: storage.disk_free() });
                }
            }
            _ => {}
        }
    }

    /// A shard has said how large topics are there. With the last of them the operator is told.
    pub(super) fn on_weighed(
        &mut self,
        named: Vec<(TopicId, u64)>,
        storage: &Storage,
        cx: &mut Context<'_>,
    ) {
        let Some(census) = &mut self.census else { return };
        for (topic, bytes) in named {
            *census.topics.entry(topic).or_default() += bytes;
        }
        census.open -= 1;
        if census.open > 0 {
            return;
        }
        if let Some(Census { shortage, topics, .. }) = self.census.take() {
            let largest = largest(topics, LARGEST);
            cx.notice(Notice::DiskFull(Box::new(DiskFull { shortage, largest })));
        }
        self.tell_operator(storage, cx);
    }
}

/// A shard asks how large topics are here. The metadata are nobody's to delete.
pub(super) fn weigh(asker: ShardId, storage: &Storage, cx: &mut Context<'_>) {
    let mut topics: BTreeMap<TopicId, u64> = BTreeMap::new();
    for log in storage.logs() {
        if log.partition() != TopicPartition::METADATA {
            *topics.entry(log.partition().topic).or_default() += log.size();
        }
    }
    cx.send(asker, Message::Weighed(largest(topics, LARGEST_OF_SHARD)));
}

fn largest(topics: impl IntoIterator<Item = (TopicId, u64)>, most: usize) -> Vec<(TopicId, u64)> {
    let mut topics: Vec<_> = topics.into_iter().collect();
    topics.sort_unstable_by_key(|(topic, bytes)| (std::cmp::Reverse(*bytes), *topic));
    topics.truncate(most);
    topics
}
