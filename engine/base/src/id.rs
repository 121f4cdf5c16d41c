//! The nouns that everything else counts and names with. Each number is its own type, so that an
//! offset is never added to a position.

use std::fmt;

/// A record's place in its partition: 0, 1, 2, … without gaps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Offset(pub i64);

impl Offset {
    /// The first offset of an empty partition.
    pub const ZERO: Offset = Offset(0);

    /// The offset `count` records later.
    #[must_use]
    pub fn plus(self, count: i64) -> Offset {
        Offset(self.0 + count)
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Raised whenever a partition gets a new leader, or the same one anew.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaderEpoch(pub i32);

impl LeaderEpoch {
    /// The one after it, if there are any left.
    #[must_use]
    pub fn next(self) -> LeaderEpoch {
        LeaderEpoch(self.0.saturating_add(1))
    }
}

/// The number of a broker's registration; a later registration has a higher one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BrokerEpoch(pub i64);

impl BrokerEpoch {
    /// Unknown, or not registered.
    pub const NONE: BrokerEpoch = BrokerEpoch(-1);
}

/// Milliseconds since 1970-01-01 UTC: record timestamps and everything that is compared to them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(pub i64);

impl Timestamp {
    /// Kafka's `RecordBatch.NO_TIMESTAMP`.
    pub const NONE: Timestamp = Timestamp(-1);

    /// Milliseconds from `earlier` to `self`, below 0 when `earlier` is later. Clients choose
    /// timestamps: what is too much for a number is the most that there is.
    #[must_use]
    pub fn ms_since(self, earlier: Timestamp) -> i64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// Microseconds on a clock that never goes back. Deadlines and ages; never stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant(pub u64);

impl Instant {
    /// This instant, `ms` milliseconds later.
    #[must_use]
    pub fn plus_ms(self, ms: u64) -> Instant {
        Instant(self.0.saturating_add(ms.saturating_mul(1000)))
    }

    /// Milliseconds from `earlier` to `self`; 0 when `earlier` is later.
    #[must_use]
    pub fn ms_since(self, earlier: Instant) -> u64 {
        self.0.saturating_sub(earlier.0) / 1000
    }
}

/// The time by which records age, for a wall clock that may have been set ahead by mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AgingTime {
    /// The wall clock without the forward jumps that are not trusted yet.
    pub steady: Timestamp,
    /// The wall clock.
    pub wall: Timestamp,
    /// Monotonic milliseconds since the wall clock last jumped forward, or since the start.
    pub since_jump_ms: u64,
}

impl AgingTime {
    /// A lower bound of the milliseconds since this broker's wall clock read `earlier`.
    #[must_use]
    pub fn elapsed_ms(self, earlier: Timestamp) -> u64 {
        u64::try_from(self.wall.ms_since(earlier)).unwrap_or(0).min(self.since_jump_ms)
    }

    /// The time to compare with a deadline that this broker set `delay_ms` ahead of its wall clock.
    /// Once the last jump is that long ago, it cannot have shortened the delay.
    #[must_use]
    pub fn for_delay(self, delay_ms: u64) -> Timestamp {
        if self.since_jump_ms >= delay_ms { self.wall } else { self.steady }
    }
}

/// A wall clock that is trusted.
impl From<Timestamp> for AgingTime {
    fn from(wall: Timestamp) -> AgingTime {
        AgingTime { steady: wall, wall, since_jump_ms: u64::MAX }
    }
}

/// Both clocks, read once per turn by the driver.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// For deadlines and ages.
    pub instant: Instant,
    /// For record timestamps.
    pub wall: Timestamp,
}

/// A producer's identity, handed out by `InitProducerId`; -1 on the wire means none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProducerId(pub i64);

impl ProducerId {
    /// Both clusters count their ids from 0, so no coordinator reaches this bit.
    const MIRRORED: i64 = 1 << 62;

    /// The id of this producer in a mirror's copy. A negative id stays negative.
    #[must_use]
    pub fn mirrored(self) -> ProducerId {
        ProducerId(self.0 | ProducerId::MIRRORED)
    }

    /// Whether the producer belongs to a mirror's source.
    #[must_use]
    pub fn is_mirrored(self) -> bool {
        self.0 >= ProducerId::MIRRORED
    }
}

/// Fences earlier incarnations of one producer id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProducerEpoch(pub i16);

/// A topic's identity for life: a re-created topic has another one. Bytes of a UUID.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicId(pub [u8; 16]);

impl TopicId {
    /// The id of `__cluster_metadata` (Kafka's `Uuid.METADATA_TOPIC_ID`).
    pub const METADATA: TopicId = TopicId([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);
}

const BASE64_URL: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

impl fmt::Display for TopicId {
    /// Kafka's spelling: URL-safe base64 without padding, 22 characters.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for chunk in self.0.chunks(3) {
            let word = chunk.iter().fold(0u32, |word, byte| (word << 8) | u32::from(*byte));
            let word = word << (8 * (3 - chunk.len()));
            for digit in 0..=chunk.len() {
                let index = (word >> (18 - 6 * digit)) & 63;
                write!(f, "{}", char::from(BASE64_URL[index as usize]))?;
            }
        }
        Ok(())
    }
}

impl fmt::Debug for TopicId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl TopicId {
    /// The inverse of `Display`; `None` when `text` is not 22 characters of URL-safe base64.
    #[must_use]
    pub fn parse(text: &str) -> Option<TopicId> {
        let digits = text.as_bytes();
        if digits.len() != 22 {
            return None;
        }
        let mut bits = 0u128;
        for (place, digit) in digits.iter().enumerate() {
            let value = BASE64_URL.iter().position(|d| d == digit)? as u128;
            bits = if place < 21 {
                (bits << 6) | value
            } else if value & 15 == 0 {
                (bits << 2) | (value >> 4)
            } else {
                return None;
            };
        }
        Some(TopicId(bits.to_be_bytes()))
    }
}

/// A partition's number within its topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionIndex(pub u32);

/// One partition of one topic.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The topic.
    pub topic: TopicId,
    /// The partition's number within it.
    pub index: PartitionIndex,
}

impl TopicPartition {
    /// `__cluster_metadata`-0.
    pub const METADATA: TopicPartition =
        TopicPartition { topic: TopicId::METADATA, index: PartitionIndex(0) };
}

impl fmt::Debug for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.index.0)
    }
}

/// A core's number among those that run Corelog: 0, 1, 2, …
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardId(pub u16);

/// A data directory, by its place among those that this start uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DirectoryIndex(pub u16);

impl DirectoryIndex {
    /// The one that has the metadata.
    pub const METADATA: DirectoryIndex = DirectoryIndex(0);
}

/// The driver's name for a request; comes back with the reply. Chosen by the driver, unique among
/// the requests that are open on one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// The core's name for an effect that will be reported done. Unique within a shard's life.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EffectId(pub u64);

/// The caller's name for a call; unique among its open calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId(pub u64);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_ids_are_spelled_as_kafka_spells_them() {
        let table = [
            ([0; 16], "AAAAAAAAAAAAAAAAAAAAAA"),
            (TopicId::METADATA.0, "AAAAAAAAAAAAAAAAAAAAAQ"),
            ([0xff; 16], "_____________________w"),
            (
                [0, 16, 131, 16, 81, 135, 32, 146, 139, 48, 211, 143, 65, 20, 147, 81],
                "ABCDEFGHIJKLMNOPQRSTUQ",
            ),
        ];
        for (bytes, text) in table {
            assert_eq!(TopicId(bytes).to_string(), text);
            assert_eq!(TopicId::parse(text), Some(TopicId(bytes)));
        }
        for bad in ["", "AAAAAAAAAAAAAAAAAAAAAB", "AAAAAAAAAAAAAAAAAAAAA", "AAAAAAAAAAAAAAAAAAAA/A"]
        {
            assert_eq!(TopicId::parse(bad), None, "{bad}");
        }
    }
}
