//! The bytes that a truncation keeps aside, since they may be the last copy of acknowledged
//! records: committed ones, or those that a leader has taken with `acks=1`.

use std::collections::VecDeque;
use std::ops::Range;

use crate::file::SegmentId;
use crate::id::Offset;
use crate::log::{Log, LogImage};
use crate::position::{LogVersion, Position};

/// Bytes of one copy, which delays the shard's barriers and manifests.
const PIECE_BYTES: u64 = if cfg!(test) { 200 } else { 8 << 20 };

/// One piece of those bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptRecords {
    /// The file that has the piece.
    pub segment: SegmentId,
    /// The version of the log before the truncation. It tells truncations apart.
    pub version: LogVersion,
    /// The first byte that the file loses. At 0 the piece is the whole segment.
    pub first: u64,
    /// The offset at that byte.
    pub offset: Offset,
    /// The piece.
    pub bytes: Range<u64>,
    /// Whether the truncation removes no record that is known to be committed.
    pub is_uncommitted: bool,
}

impl KeptRecords {
    /// All bytes that a settled log loses when a truncation from offset `from` makes it `after`;
    /// none if no record of them can be acknowledged. `acknowledged` is the end of the last batch
    /// that this replica may have acknowledged by itself.
    #[must_use]
    pub fn of(
        log: &Log,
        from: Offset,
        acknowledged: Offset,
        after: &LogImage,
    ) -> VecDeque<KeptRecords> {
        let (from, high) = (from.max(log.watermarks.log_start()), log.high_watermark_offset());
        if !log.is_replicated() || from >= high.max(acknowledged) {
            return VecDeque::new();
        }
        let mut pieces = KeptRecords::all(log, after);
        pieces.iter_mut().for_each(|piece| piece.is_uncommitted = from >= high);
        pieces
    }

    /// The same whether or not the records are committed.
    #[must_use]
    pub fn all(log: &Log, after: &LogImage) -> VecDeque<KeptRecords> {
        let mut pieces = VecDeque::new();
        for (at, old) in log.segments.iter().enumerate() {
            let new = after.segments.get(at).filter(|new| new.generation == old.generation);
            let stays = new.and_then(|new| new.end);
            let (first, offset) = stays.map_or((0, old.base), |end| (end.bytes, end.next_offset));
            let end = log.end_of_segment(Position::start_of(old.base)).at;
            let step = if first == 0 { end.max(1) } else { PIECE_BYTES };
            let (segment, version) = (old.id(log.partition), log.version);
            for start in (first..end).step_by(step as usize) {
                let bytes = start..end.min(start + step);
                pieces.push_back(KeptRecords {
                    segment,
                    version,
                    first,
                    offset,
                    bytes,
                    is_uncommitted: false,
                });
            }
        }
        pieces
    }
}
