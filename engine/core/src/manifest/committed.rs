//! The stored high watermark of a replicated partition.

use bytes::{BufMut, BytesMut};

use crate::id::Offset;
use crate::little_endian::Fields;
use crate::position::get_offset;

/// Lower bounds of two offsets. They are written along with other records, and never forced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Committed {
    /// The high watermark.
    pub high_watermark: Offset,
    /// The last stable offset.
    pub last_stable: Offset,
}

impl Committed {
    /// The same for a log that ends at `end`.
    #[must_use]
    pub fn up_to(self, end: Offset) -> Committed {
        let high_watermark = self.high_watermark.min(end);
        Committed { high_watermark, last_stable: self.last_stable.min(high_watermark) }
    }

    /// Whether any record is known to be committed.
    #[must_use]
    pub fn is_known(&self) -> bool {
        self.high_watermark > Offset::ZERO
    }

    pub(super) fn put(self, out: &mut BytesMut) {
        out.put_i64_le(self.high_watermark.0);
        out.put_i64_le(self.last_stable.0);
    }

    pub(super) fn get(fields: &mut Fields<'_>) -> Option<Committed> {
        Some(Committed { high_watermark: get_offset(fields)?, last_stable: get_offset(fields)? })
    }
}
