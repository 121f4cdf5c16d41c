//! The high watermark. That of a sole replica follows its own disk. That of a replicated log is an
//! offset that the partition sets; its position is looked up when a read needs it.

use crate::id::Offset;
use crate::log::Log;
use crate::manifest::record::Committed;
use crate::position::{Boundary, Position};

/// The state of a log's high watermark.
#[derive(Clone, Copy, Debug)]
pub(super) struct HighWatermark {
    is_replicated: bool,
    /// Whether the manifest stores it: in a cluster, where a sole replica may gain followers.
    is_stored: bool,
    /// While it is replicated.
    offset: Offset,
    /// The offset in the last manifest record.
    stored: Offset,
    /// A log that is recovered or truncated does not know where the transactions began that have
    /// ended below this offset, its log end at that time.
    rebuilt_until: Offset,
    /// So until the high watermark is there, the last stable offset stays at this known one.
    rebuilt_stable: Offset,
}

impl HighWatermark {
    /// That of a recovered log that ends at `end`.
    pub(super) fn new(stored: Committed, end: Offset) -> HighWatermark {
        let Committed { high_watermark: offset, last_stable } = stored.up_to(end);
        HighWatermark {
            is_replicated: false,
            is_stored: false,
            offset,
            stored: offset,
            rebuilt_until: end,
            rebuilt_stable: last_stable,
        }
    }
}

impl Log {
    /// The offset behind the last record that consumers may read. The position is that of an
    /// earlier batch if neither memory nor the index has the exact one.
    #[must_use]
    pub fn high_watermark(&self) -> Boundary {
        match (self.high.is_replicated, self.config.caching.is_on()) {
            (true, _) => self.boundary_below(self.high_watermark_offset()),
            (false, false) => self.watermarks.durable(),
            (false, true) => self.watermarks.end(),
        }
    }

    /// The same without the search for its position.
    #[must_use]
    pub fn high_watermark_offset(&self) -> Offset {
        match self.high.is_replicated {
            true => self.high.offset.max(self.watermarks.log_start()),
            false => self.high_watermark().offset,
        }
    }

    /// Whether the high watermark depends on other replicas.
    #[must_use]
    pub fn is_replicated(&self) -> bool {
        self.high.is_replicated
    }

    /// Makes a log that has just been adopted a replicated one, with its stored high watermark.
    pub fn resume_replicated(&mut self) {
        (self.high.is_replicated, self.high.is_stored) = (true, true);
    }

    /// Changes whether the high watermark depends on other replicas. It does not move back.
    pub fn set_replicated(&mut self, is_replicated: bool) {
        self.high.offset = self.high_watermark_offset();
        self.high.is_replicated = is_replicated;
    }

    /// Raises the high watermark of a replicated log. Returns whether it has moved.
    pub fn raise_high_watermark(&mut self, offset: Offset) -> bool {
        let (before, durable) = (self.high_watermark_offset(), self.watermarks.durable().offset);
        if offset == before {
            return false;
        }
        self.check(self.high.is_replicated && before < offset && offset <= durable, || {
            format!("high watermark {before} moves to {offset}, with durable offset {durable}")
        });
        self.high.offset = offset;
        true
    }

    /// Whether the previous leader may have shown consumers a higher offset than this one can.
    #[must_use]
    pub fn is_behind_epoch_start(&self) -> bool {
        self.high.is_replicated && self.high_watermark_offset() < self.epoch_start()
    }

    /// The offsets that the manifest stores.
    pub(super) fn committed_offsets(&self) -> Committed {
        let (high_watermark, last_stable) = match self.high.is_stored {
            true => (self.high_watermark_offset(), self.last_stable().offset),
            false => (Offset::ZERO, Offset::ZERO),
        };
        Committed { high_watermark, last_stable }.up_to(self.watermarks.durable().offset)
    }

    /// The same for the next manifest record.
    pub(super) fn store_committed_offsets(&mut self) -> Committed {
        let committed = self.committed_offsets();
        self.high.stored = committed.high_watermark;
        committed
    }

    /// Whether the high watermark has reached the log end only after the manifest did. No further
    /// manifest record would store it while the log is idle.
    #[must_use]
    pub fn has_late_high_watermark(&self) -> bool {
        let end = self.watermarks.end().offset;
        self.high.is_stored
            && self.recorded.sync.boundary.offset == end
            && self.high.stored < end
            && self.high_watermark_offset() == end
    }

    /// The high watermark after a truncation to `end`.
    pub(super) fn high_watermark_truncated(&self, end: Offset) -> HighWatermark {
        let HighWatermark { is_replicated, is_stored, .. } = self.high;
        HighWatermark {
            is_replicated,
            is_stored,
            ..HighWatermark::new(self.committed_offsets(), end)
        }
    }

    /// An upper bound of the last stable offset, if the producers' state cannot tell it yet.
    pub(super) fn rebuilt_stable(&self) -> Option<Boundary> {
        let HighWatermark { is_replicated, rebuilt_until, rebuilt_stable, .. } = self.high;
        let holds = is_replicated && self.high_watermark_offset() < rebuilt_until;
        holds.then(|| self.boundary_below(rebuilt_stable.max(self.watermarks.log_start())))
    }

    /// `offset`, with the last known position before which all batches are below it.
    fn boundary_below(&self, offset: Offset) -> Boundary {
        let marks = [self.watermarks.end(), self.watermarks.durable()];
        if let Some(mark) = marks.into_iter().find(|mark| mark.offset == offset) {
            return mark;
        }
        let position = self.tail.find(offset).map(|batch| batch.position).unwrap_or_else(|| {
            let segment = self.segment_of(offset);
            let point = segment.index.find(|points| points.by_offset(offset)).ok().flatten();
            Position { segment: segment.base, at: point.map_or(0, |point| point.at) }
        });
        Boundary { offset, position }
    }
}
