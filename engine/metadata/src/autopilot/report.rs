//! What a broker measures in each round. A report is bounded, and never enters the metadata log.
//!
//! A *load* is work per second, in the weights of `placement::meter`, and smoothed over a few
//! rounds. Unlike processor time, it does not depend on the machine or on its other programs.

mod format;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::autopilot::settings::Settings;
use crate::id::{BrokerEpoch, Instant, Offset, TopicPartition};
use crate::metadata::record::{BrokerId, DirectoryId};

/// A disk lists so many of its replicas by their load, and so many more by their bytes.
pub const LISTED: usize = 128;

/// A report is fresh for so many rounds, and for at least so many milliseconds.
const FRESH: (u64, u64) = (3, 10_000);

/// The size and the load of one replica, or their sums over several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Figures {
    /// The bytes on the disk. Those in the object store do not count.
    pub bytes: u64,
    /// The load that it has as a follower too. Catching up does not count.
    pub load: u64,
    /// The further load that it has because it leads: producers, consumers and followers' fetches.
    pub leader_load: u64,
}

impl Figures {
    /// Both loads.
    #[must_use]
    pub fn whole_load(&self) -> u64 {
        self.load.saturating_add(self.leader_load)
    }

    /// The sums with those of others.
    #[must_use]
    pub fn plus(self, other: Figures) -> Figures {
        Figures {
            bytes: self.bytes.saturating_add(other.bytes),
            load: self.load.saturating_add(other.load),
            leader_load: self.leader_load.saturating_add(other.leader_load),
        }
    }
}

/// An online data directory that may have partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Disk {
    /// Its `directory.id`.
    pub id: DirectoryId,
    /// Identifies its file system. Directories with the same number share their space, even if they
    /// belong to different brokers.
    pub file_system: u64,
    /// The size of that file system.
    pub capacity: u64,
    /// The bytes that replicas can still take there.
    pub free: u64,
    /// The number of shards that serve it.
    pub shards: u16,
    /// The number of its replicas.
    pub replicas: u32,
    /// The sums over all of them.
    pub total: Figures,
    /// The heaviest of them, each once. The others count as equal.
    pub listed: Vec<(TopicPartition, Figures)>,
}

impl Disk {
    /// Counts a replica. The work for each is constant on average, and so is the memory for all.
    pub fn add(&mut self, partition: TopicPartition, figures: Figures) {
        self.replicas = self.replicas.saturating_add(1);
        self.total = self.total.plus(figures);
        self.listed.push((partition, figures));
        if self.listed.len() >= 8 * LISTED {
            self.keep_heaviest();
        }
    }

    /// Adds the replicas of another shard of the directory.
    pub fn merge(&mut self, other: &Disk) {
        self.replicas = self.replicas.saturating_add(other.replicas);
        self.total = self.total.plus(other.total);
        self.listed.extend(&other.listed);
        self.finish();
    }

    /// Bounds the list, and sorts it by partition. Two shards may have seen a log that they have
    /// handed over.
    pub fn finish(&mut self) {
        self.keep_heaviest();
        self.listed.sort_unstable_by_key(|(partition, _)| *partition);
        self.listed.dedup_by(|(partition, again), (first, _)| {
            if partition == first {
                self.replicas = self.replicas.saturating_sub(1);
                let Figures { bytes, load, leader_load } = &mut self.total;
                *bytes = bytes.saturating_sub(again.bytes);
                *load = load.saturating_sub(again.load);
                *leader_load = leader_load.saturating_sub(again.leader_load);
            }
            partition == first
        });
    }

    fn keep_heaviest(&mut self) {
        if self.listed.len() > 2 * LISTED {
            let by_load =
                |(id, it): &(TopicPartition, Figures)| (Reverse((it.whole_load(), it.bytes)), *id);
            self.listed.select_nth_unstable_by_key(LISTED, by_load);
            let rest = &mut self.listed[LISTED..];
            rest.select_nth_unstable_by_key(LISTED, |(id, it)| (Reverse(it.bytes), *id));
            self.listed.truncate(2 * LISTED);
        }
    }
}

/// A broker in one round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The last metadata record that all its shards had applied before the round began. The
    /// figures show every move and election up to that record.
    pub metadata_offset: Offset,
    /// Its directories.
    pub disks: Vec<Disk>,
}

impl Report {
    /// The sums over all its replicas.
    #[must_use]
    pub fn total(&self) -> Figures {
        self.disks.iter().fold(Figures::default(), |sum, disk| sum.plus(disk.total))
    }
}

/// A report at the active controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Received {
    /// When it arrived.
    pub at: Instant,
    /// The registration that has sent it.
    pub epoch: BrokerEpoch,
    /// Its figures come from another process, and may be wrong in any way.
    pub report: Arc<Report>,
}

impl Received {
    /// Whether it still describes its broker.
    #[must_use]
    pub fn is_fresh(&self, now: Instant, settings: Settings) -> bool {
        is_fresh(now.ms_since(self.at), settings.interval_ms)
    }
}

/// Whether a report of this age counts, with rounds of this length.
#[must_use]
pub fn is_fresh(age_ms: u64, interval_ms: u64) -> bool {
    age_ms <= interval_ms.saturating_mul(FRESH.0).max(FRESH.1)
}

/// The latest report of each broker.
pub type Reports = BTreeMap<BrokerId, Received>;
