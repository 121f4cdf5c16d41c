//! Makes the batches that continue the local log.

use std::ops::Range;

use bytes::Bytes;
use corelog_base::id::{Offset, Timestamp};
use corelog_base::record::copied::{filler_header, set_producer_bit};

use super::batch::Batch;
use super::legacy::starts_below;
use super::malformed::Malformed;
use super::reader::{Reader, is_foreign_control};

/// The widest gap: 50 days of a million records a second in one partition, or 2,049 fillers.
pub(super) const GAP_MAX: i64 = 1 << 42;

/// A run ends once it has converted or filled so many bytes.
pub(super) const WORK_BYTES: usize = 8 << 20;

/// Batches that continue a log without a gap.
#[derive(Clone, Debug, Default)]
pub struct Run {
    /// Whole batches; empty if the response had nothing new.
    pub batches: Bytes,
    /// The offset after the last batch.
    pub end: i64,
    /// The latest timestamp of a record.
    pub newest: Option<Timestamp>,
    /// The last batch with data records. It shares the memory of `batches`.
    pub last_data: Option<Bytes>,
}

/// Prepares a response's records for a log that ends at `end`. The run may end before the response
/// does: fetch again from [`Run::end`].
///
/// # Errors
/// Only a malformed first batch is an error: a later one ends the run.
pub fn prepare(records: Bytes, end: i64, now: Timestamp) -> Result<Run, Malformed> {
    let (mut reader, mut parts) = (Reader::new(records.clone()), Parts::new(end));
    let mut taken = 0;
    while parts.work < WORK_BYTES {
        match parts.take(&mut reader, now) {
            Ok(true) => taken = records.len() - reader.rest().len(),
            Err(malformed) if parts.len == 0 => return Err(malformed),
            Ok(false) | Err(_) => break,
        }
    }
    let is_verbatim = parts.len > 0 && parts.work == 0 && parts.unmarked.is_empty();
    let batches = if is_verbatim { records.slice(taken - parts.len..taken) } else { parts.copy() };
    Ok(parts.into_run(batches))
}

/// Empty batches that take a log from `end` towards `until`. If a batch follows, [`prepare`] fills
/// better: its fillers are no newer than that batch.
#[must_use]
pub fn fill(end: i64, until: i64, now: Timestamp) -> Run {
    let mut parts = Parts::new(end);
    parts.fill(until.min(end.saturating_add(GAP_MAX)), now);
    let batches = parts.copy();
    parts.into_run(batches)
}

/// A run before its bytes are joined. Ranges are positions in the joined bytes.
#[derive(Default)]
struct Parts {
    run: Run,
    batches: Vec<Bytes>,
    len: usize,
    work: usize,
    /// The batches whose producer ids lack the bit.
    unmarked: Vec<Range<usize>>,
    last_data: Option<Range<usize>>,
}

impl Parts {
    fn new(end: i64) -> Parts {
        Parts { run: Run { end, ..Run::default() }, ..Parts::default() }
    }

    /// Adds the next batch and the gap before it. False at the end of the run.
    fn take(&mut self, reader: &mut Reader, now: Timestamp) -> Result<bool, Malformed> {
        let end = self.run.end;
        if self.len > 0 && starts_below(reader.rest(), end) {
            return Ok(false);
        }
        let Some(batch) = reader.next_after(end)? else { return Ok(false) };
        let (header, base, next) = (batch.header, batch.base(), batch.end());
        // No CRC covers a base offset, and a filled gap cannot be taken back.
        let gap = base.saturating_sub(end);
        if gap > GAP_MAX {
            let why = format!("the next batch claims the offset {base}, over {GAP_MAX} ahead");
            return Err(Malformed::at(end, why));
        }
        if (gap > 0 && starts_below(reader.rest(), next)) || (gap < 0 && self.len > 0) {
            return Err(Malformed::at(end, format!("the batch at {base} is out of order")));
        }
        let work = batch.work;
        let kept = match gap {
            _ if is_foreign_control(&batch) => None,
            0.. => Some(batch),
            _ => batch.tail(end)?.map(|tail| Batch { work: tail.work + work, ..tail }),
        };
        // Older than a record, so that fillers affect neither retention nor searches by time.
        let known = Some(header.max_timestamp).filter(|time| time.0 >= 0).or(self.run.newest);
        let timestamp = known.map_or(now, |time| Timestamp(time.0 - 1));
        self.fill(kept.as_ref().map_or(next, Batch::base), timestamp);
        if let Some(batch) = kept {
            self.push(batch);
        }
        Ok(true)
    }

    fn fill(&mut self, until: i64, timestamp: Timestamp) {
        while self.run.end < until {
            let gap = Offset(self.run.end)..Offset(until);
            self.push(Batch::empty(&filler_header(gap, timestamp)));
        }
    }

    fn push(&mut self, batch: Batch) {
        assert_eq!(batch.base(), self.run.end, "a run has no gaps");
        let (header, range) = (&batch.header, self.len..self.len + batch.bytes.len());
        if header.producer().is_some_and(|producer| !producer.id.is_mirrored()) {
            self.unmarked.push(range.clone());
        }
        if header.count() > 0 && header.max_timestamp.0 >= 0 {
            self.run.newest = self.run.newest.max(Some(header.max_timestamp));
        }
        (self.run.end, self.len, self.work) = (batch.end(), range.end, self.work + batch.work);
        if batch.has_data() {
            self.last_data = Some(range);
        }
        self.batches.push(batch.bytes);
    }

    fn copy(&self) -> Bytes {
        let mut bytes: Vec<u8> = self.batches.concat();
        for range in &self.unmarked {
            set_producer_bit(&mut bytes[range.clone()]);
        }
        bytes.into()
    }

    fn into_run(self, batches: Bytes) -> Run {
        Run { last_data: self.last_data.map(|range| batches.slice(range)), batches, ..self.run }
    }
}
