//! What a partition's configs ask of the store, and which of its offsets are due.

use crate::id::{AgingTime, Offset};
use crate::io::remote::RemoteLimits;
use crate::log::Log;
use crate::metadata::Image;
use crate::metadata::name::{TRANSACTION_STATE, is_internal};
use crate::position::Boundary;
use crate::tiered::{self, restores};

/// The settings whose change restarts a partition's duties.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Policy {
    /// Whether this broker has a store.
    pub(super) has_store: bool,
    pub(super) is_tiered: bool,
    /// Whether the partition is saved, for its tier or for a backup.
    pub(super) uploads: bool,
    /// Whether its saved local segments may go.
    pub(super) evicts: bool,
    /// Tiering is off, and the remote records are to be deleted.
    pub(super) drops_history: bool,
    /// The time between two uploads of the tail.
    pub(super) tail_ms: Option<u64>,
    /// The log has the offsets of groups, or the state of queues.
    pub(super) has_positions: bool,
    pub(super) is_restoring: bool,
    /// The restore of its topic waits for its uploads and for the deletion of its segments.
    pub(super) is_loading: bool,
}

impl Policy {
    /// `None` for a log that has nothing to do with the store.
    pub(super) fn of(log: &Log, image: &Image, store: Option<&RemoteLimits>) -> Option<Policy> {
        let (config, backup_ms) =
            (log.config().tiering, store.and_then(|it| it.backup_interval_ms));
        let topic = image.topic_by_id(log.partition().topic)?;
        let was_tiered = config.deletes_on_disable || topic.configs.contains_key(tiered::ENABLE);
        let may_have_objects = store.is_some() && (was_tiered || tiered::has_backup_objects(image));
        if !(log.is_tiered() || backup_ms.is_some() || may_have_objects) {
            return None;
        }
        // A half-loaded topic is not saved, so that giving it up leaves nothing in the store.
        let is_loading = restores::is_unfinished(&topic.configs) && !tiered::is_restoring(image);
        if is_loading && !log.is_tiered() {
            return None;
        }
        let name = &*topic.name;
        let tail_ms = match name {
            TRANSACTION_STATE => return None,
            // Records may name a schema as soon as it is registered.
            "_schemas" => backup_ms.map(|_| 0),
            _ => backup_ms,
        };
        let (is_tiered, is_restoring) = (config.is_enabled, tiered::is_restoring(image));
        let evicts = is_tiered && !config.is_copy_disabled && !is_restoring;
        let uploads = evicts || (tail_ms.is_some() && !is_restoring);
        Some(Policy {
            has_store: store.is_some(),
            is_tiered,
            uploads,
            evicts,
            drops_history: !is_tiered && config.deletes_on_disable,
            tail_ms: tail_ms.filter(|_| uploads),
            has_positions: is_internal(name),
            is_restoring,
            is_loading,
        })
    }

    /// The time between an object's upload and its listing. A position vouches for output that
    /// other leaders save: each needs an interval to plan its upload, and has another to finish it.
    pub(super) fn delay_ms(self) -> u64 {
        self.tail_ms.filter(|_| self.has_positions).map_or(0, |ms| ms.saturating_mul(2))
    }

    /// How long a record may wait on purpose: a replacement starts the delay again.
    pub(super) fn longest_wait_ms(self) -> u64 {
        self.delay_ms().saturating_mul(2)
    }
}

/// The end of the records that are both committed and on this broker's disk.
pub(super) fn committed(log: &Log) -> Offset {
    log.high_watermark_offset().min(log.watermarks().durable().offset)
}

/// The end of what may be uploaded: the markers of its transactions are [`committed`] too.
pub(super) fn stable(log: &Log) -> Offset {
    let end = committed(log);
    let undecided = log.producers().first_unstable(end).map_or(end, |first| first.offset);
    end.min(undecided).min(log.last_stable().offset)
}

/// The end of the closed segments that are stable, and past `remote.copy.lag.ms` or
/// `remote.copy.lag.bytes`.
pub(super) fn closed_due(log: &Log, time: AgingTime) -> Offset {
    let (config, local) = (log.config().tiering, log.config().local_retention());
    let lag = |lag: i64, local: Option<u64>| u64::try_from(lag).ok().or(local);
    let (ms, bytes) = (lag(config.copy_lag_ms, local.ms), lag(config.copy_lag_bytes, local.bytes));
    let is_immediate = !config.is_enabled || (ms.is_none() && bytes.is_none());
    let (stable, mut newer, mut due) = (stable(log), log.size(), Offset::ZERO);
    for segment in log.segments() {
        let Some(end) = segment.end.filter(|end| end.next_offset <= stable) else { break };
        newer -= end.bytes;
        let is_old = ms.is_some_and(|ms| segment.age(time) >= ms);
        if !(is_immediate || is_old || bytes.is_some_and(|bytes| newer >= bytes)) {
            break;
        }
        due = end.next_offset;
    }
    due
}

/// The greatest end of a closed segment up to `limit`.
pub(super) fn closed_until(log: &Log, limit: Offset) -> Offset {
    let ends = log.segments().iter().filter_map(|segment| Some(segment.end?.next_offset));
    ends.take_while(|end| *end <= limit).last().unwrap_or(Offset::ZERO)
}

/// A lower bound of the local bytes from an offset on. It is exact at a segment's base, and at the
/// `known` boundary.
pub(super) fn bytes_from(log: &Log, offset: Offset, known: Option<Boundary>) -> u64 {
    let (segment, end) = (log.segment_of(offset), log.watermarks().end());
    if offset >= end.offset {
        return 0;
    }
    let before = match known.filter(|one| one.position.segment == segment.base) {
        _ if offset <= segment.base => 0,
        Some(known) if known.offset >= offset => known.position.at,
        _ => {
            let point = segment.index.find(|points| points.by_offset(offset)).ok();
            let next =
                point.and_then(|one| segment.index.first_from(one.map_or(0, |it| it.at) + 1));
            next.map_or(segment.end.map_or(end.position.at, |end| end.bytes), |next| next.at)
        }
    };
    log.size_from(offset).saturating_sub(before)
}
