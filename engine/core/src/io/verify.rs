//! The request that verifies stored batches, its reply, and the report of damage.

use crate::id::{Offset, PartitionIndex, TopicPartition};
use crate::io::failure::Failure;
use crate::io::notice::remote::Stall;
use crate::log::{BatchCheck, Cause, Damage};
use crate::metadata::Image;

/// EIO, ENODATA, EBADMSG, EILSEQ and EUCLEAN: the device or the file system has lost the bytes.
const MEDIA_ERRORS: [i32; 5] = [5, 61, 74, 84, 117];

/// Reads batches of this broker's replica from the device, and records their damage. It continues
/// even if the request is cancelled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verify {
    /// The partition, which this broker leads or follows.
    pub partition: TopicPartition,
    /// The first offset.
    pub from: Offset,
    /// The offset after the last.
    pub until: Offset,
    /// After so many bytes, the reply comes at the end of a batch or a damaged range. It also comes
    /// at the end of a segment.
    pub max_bytes: u64,
    /// Whether the next object in the store is read instead.
    pub is_remote: bool,
}

impl Verify {
    /// The request that locates the damage which has failed a reader's check.
    #[must_use]
    pub fn after(check: &BatchCheck) -> Verify {
        let (expected, from) = (check.expected(), check.sound().offset);
        let (partition, until) = (expected.segment.partition, expected.offsets.end);
        // A batch whose offset is too high may have passed.
        let from = from.min(Offset(until.0 - 1));
        Verify { partition, from, until, max_bytes: u64::MAX, is_remote: false }
    }
}

/// The result of a [`Verify`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verified {
    /// The requested first offset, or the log start offset if that is higher.
    pub start: Offset,
    /// Where the next request continues.
    pub next: Offset,
    /// Whether `next` has reached the requested end, or the log end at the start of the request.
    pub is_complete: bool,
    /// Bytes that were read.
    pub bytes: u64,
    /// The damaged ranges with offsets in `start..next`, new or not.
    pub damage: Vec<Damage>,
    /// The wrapping sum of a hash of the base offset, leader epoch and CRC of each sound batch
    /// whose base offset is in `start..next`. It does not depend on segment boundaries.
    pub digest: u64,
    /// Why the store's offsets `start..next` cannot be read.
    pub unusable: Option<Box<Stall>>,
}

/// Damage that has been found for the first time in this run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DamageNotice {
    /// The range.
    pub damage: Damage,
    /// Whether the partition has another replica.
    pub is_replicated: bool,
}

impl DamageNotice {
    /// What is wrong, with the file's path below its data directory.
    #[must_use]
    pub fn problem(&self) -> String {
        let Damage { segment, at, end, from, until, cause } = self.damage;
        let last = until.0 - 1;
        format!(
            "offsets {from} to {last} are damaged: {cause}, in bytes {at} to {end} of {segment}"
        )
    }

    /// What the operator should do.
    #[must_use]
    pub fn remedy(&self, image: &Image) -> String {
        let TopicPartition { topic, index: PartitionIndex(index) } = self.damage.segment.partition;
        let topic = image.topic_by_id(topic).map(|topic| topic.name.to_string());
        let action = match topic {
            None => "damage in the metadata log cannot be skipped: keep a single node running \
                     until a .checkpoint file with a later offset is next to this file, which \
                     takes up to metadata.log.max.snapshot.interval.ms"
                .to_owned(),
            Some(_) if self.is_replicated => {
                "the broker fetches these records from another replica, which must run".to_owned()
            }
            Some(topic) => format!(
                "consumers get CORRUPT_MESSAGE there, and there is no other replica: restore the \
                 file, or give up these records with `corelog topic skip-damage {topic} \
                 --partition {index}`"
            ),
        };
        format!("{action}; check the disk with `dmesg` and `smartctl`")
    }
}

impl Failure {
    /// The damage that a failed read indicates. A lack of descriptors or memory indicates none.
    pub(crate) fn as_damage(self) -> Option<Cause> {
        match self {
            Failure::Missing => Some(Cause::Missing),
            Failure::Short => Some(Cause::Truncated),
            Failure::Io(errno) if MEDIA_ERRORS.contains(&errno) => Some(Cause::Unreadable),
            Failure::Io(_) | Failure::Full | Failure::Lost | Failure::Offline => None,
        }
    }
}
