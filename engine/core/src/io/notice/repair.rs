//! Notices about the repair of damaged and offline replicas.

use std::fmt;
use std::ops::Range;

use crate::file::SegmentId;
use crate::id::Offset;
use crate::io::failure::Failure;
use crate::io::notice::remote::Stall;
use crate::io::peer::PeerFailure;
use crate::metadata::name::{CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE};
use crate::metadata::record::BrokerId;

/// A step in the repair of one replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RepairNotice {
    /// A segment was replaced durably, with batches of these brokers in its damaged ranges, and
    /// whether with batches of the object store.
    Patched(SegmentId, Vec<BrokerId>, bool),
    /// All segments below this offset were replaced durably by a copy from this broker.
    Copied(Offset, BrokerId),
    /// A segment was replaced durably without these offsets, at the operator's request.
    Skipped(SegmentId, Vec<Range<Offset>>),
    /// A repair has failed several times. It is retried.
    Blocked(Obstacle),
    /// The replica goes offline for a rebuild, because no repair can end its damage.
    Unrepairable,
    /// An offline replica starts empty, and fetches its leader's log.
    Rebuilding,
    /// That replica has caught up.
    Rebuilt,
}

/// What dropped offsets of an internal topic mean for clients, and what the operator should do.
#[must_use]
pub fn after_skip(topic: &str) -> Option<&'static str> {
    Some(match topic {
        CONSUMER_OFFSETS => {
            "groups may have lost committed offsets, and then resume at earlier ones or by \
             auto.offset.reset. That may show only after a restart: compare \
             `corelog group describe` before and after one, and correct the offsets with \
             `corelog group reset`"
        }
        TRANSACTION_STATE => {
            "transactions may have lost their state, which may show only after a restart: \
             restart the partition's leader and then the producers that fail, and end \
             what `corelog transaction find-hanging --longer-than 0s` lists with \
             `corelog transaction abort`"
        }
        SHARE_GROUP_STATE => {
            "share groups may have lost acknowledgements and resets, and then deliver finished \
             records again. That may show only after a restart: compare \
             `corelog group describe` before and after one, and correct the offsets with \
             `corelog group reset`"
        }
        "_schemas" => {
            "the registry may have lost schemas, deletes and settings. A node that has read them \
             keeps them until it restarts: run `corelog schema export` there now, and \
             `corelog schema import` after the restart. New ids then start above 1000000000"
        }
        _ => return None,
    })
}

/// Why an attempt to repair a log has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// No replica that responds has a valid batch at this offset.
    NoCopy(Offset),
    /// Those that have one have compacted the range differently, and none gave its whole log.
    Compacted(Offset),
    /// A replica has not said whether it has the batch.
    Unavailable(BrokerId, PeerFailure),
    /// The object store has not said whether it has the batch.
    Store(Stall),
    /// Records that a copy would replace are not committed, or their transaction is open.
    Undecided,
    /// The segment has more damage than was known, at this offset.
    MoreDamage(Offset),
    /// The log was truncated, moved or shortened meanwhile.
    Changed,
    /// A file could not be written.
    Disk(Failure),
}

impl Obstacle {
    /// The operator's part.
    #[must_use]
    pub fn remedy(&self, topic: &str, partition: u32) -> String {
        match self {
            Obstacle::NoCopy(_) | Obstacle::Compacted(_) => format!(
                "start the brokers of the other replicas. If none has the records, drop them with \
                 `corelog topic skip-damage {topic} --partition {partition}`"
            ),
            Obstacle::Unavailable(..) => "check that broker and the network. A Java broker or an \
                older release needs an ACL that lets this broker read the topic"
                .to_owned(),
            Obstacle::Store(stall) => stall.remedy(topic, partition),
            Obstacle::Undecided => {
                format!(
                    "see `corelog topic describe {topic}` for open transactions and the ISR; \
                     `corelog transaction abort` ends a hanging transaction"
                )
            }
            Obstacle::Changed => "no action is needed: the repair is retried".to_owned(),
            Obstacle::MoreDamage(_) | Obstacle::Disk(_) => {
                "see `df` and `dmesg`, and free space or replace the disk".to_owned()
            }
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::NoCopy(offset) => write!(f, "no running replica serves offset {offset}"),
            Obstacle::Compacted(offset) => write!(
                f,
                "the other replicas have compacted offset {offset} differently, and none serves \
                 its whole log"
            ),
            Obstacle::Unavailable(broker, failure) => {
                write!(f, "the fetch from broker {} fails: {failure}", broker.0)
            }
            Obstacle::Store(stall) => write!(f, "{stall}"),
            Obstacle::Undecided => f.write_str("it has an open transaction or uncommitted records"),
            Obstacle::MoreDamage(offset) => write!(f, "offset {offset} is unreadable too"),
            Obstacle::Changed => f.write_str("the log has changed during the repair"),
            Obstacle::Disk(Failure::Full) => f.write_str("the disk has no room for the new files"),
            Obstacle::Disk(failure) => write!(f, "a file operation fails: {failure:?}"),
        }
    }
}
