//! Keeps the load of a tiered log from outrunning its uploads, which would fill the disks.

use std::collections::VecDeque;
use std::ops::Range;

use corelog_base::id::Offset;

/// The latest loaded offsets, in stretches with their bytes.
#[derive(Debug, Default)]
pub(super) struct Offload(VecDeque<(Range<Offset>, u64)>);

impl Offload {
    /// Notes loaded batches. A stretch grows until it has `granule` bytes; `None` notes nothing.
    pub(super) fn add(&mut self, offsets: Range<Offset>, bytes: u64, granule: Option<u64>) {
        let Some(granule) = granule else { return };
        match self.0.back_mut().filter(|(_, before)| *before < granule) {
            Some((last, before)) => (last.end, *before) = (offsets.end, *before + bytes),
            None => self.0.push_back((offsets, bytes)),
        }
    }

    /// The local start that leaves at least `window` bytes below `stable` on the disk. Nothing from
    /// the first open transaction on is uploaded, so those bytes do not count.
    pub(super) fn due(&mut self, stable: Offset, window: u64) -> Option<Offset> {
        let mut sum = 0;
        let at = self.0.iter().rposition(|(offsets, bytes)| {
            sum += if offsets.end <= stable { *bytes } else { 0 };
            sum >= window
        })?;
        self.0.drain(..at);
        self.0.front().map(|(offsets, _)| offsets.start)
    }
}
