//! What a broker measures about its peers and its disks. Every heartbeat repeats it.

use crate::metadata::record::BrokerId;

/// Each broker times so many peers, and so many time it.
pub const WATCHED: usize = 4;

/// The samples of which [`Recent`] takes the median.
const SAMPLES: usize = 7;

/// One broker's measurements. They come from another process, and may be wrong in any way.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timings {
    /// The microseconds by which a round trip to each peer now exceeds the shortest one so far.
    pub delays: Vec<(BrokerId, u32)>,
    /// `None` from Java brokers and earlier releases.
    pub effort: Option<Effort>,
}

/// The work of a shard or a broker, and the speed of its disks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Effort {
    /// The microseconds of a durable write beyond what its size explains; `None` without writes.
    pub write_us: Option<u32>,
    /// Bytes per second that are written or read. A request counts as a few kilobytes.
    pub traffic: u64,
    /// Whether any replica lacks committed records.
    pub is_catching_up: bool,
}

impl Effort {
    /// That of two shards together. Producers wait for the slower disk.
    #[must_use]
    pub fn and(self, other: Effort) -> Effort {
        Effort {
            write_us: self.write_us.max(other.write_us),
            traffic: self.traffic.saturating_add(other.traffic),
            is_catching_up: self.is_catching_up || other.is_catching_up,
        }
    }
}

/// The latest samples of a duration. One pause, however long, does not move their median.
#[derive(Clone, Copy, Debug, Default)]
pub struct Recent {
    /// The latest first.
    samples: [u32; SAMPLES],
    count: usize,
}

impl Recent {
    /// Adds a sample in microseconds, and forgets the oldest.
    pub fn add(&mut self, us: u64) {
        self.samples.rotate_right(1);
        self.samples[0] = u32::try_from(us).unwrap_or(u32::MAX);
        self.count = SAMPLES.min(self.count + 1);
    }

    /// `None` until most samples are there. The missing ones count as 0.
    #[must_use]
    pub fn median(&self) -> Option<u32> {
        let mut sorted = self.samples;
        sorted.sort_unstable();
        (self.count > SAMPLES / 2).then_some(sorted[SAMPLES / 2])
    }
}
