//! Writes segments anew without the records that others supersede.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use corelog_mem::{BLOCK, SlabSlice};

use super::transactions::is_aborted;
use super::{AbortedTransactions, Left, OffsetMap, Taken, Uncleanable, each_batch};
use crate::file::PADDING;
use crate::id::{Offset, ProducerId, Timestamp};
use crate::log::Points;
use crate::record::BatchHeader;
use crate::record::retain::{Retained, is_substitute, put_empty, retain};

/// The last record of each producer.
pub type LastOffsets = BTreeMap<ProducerId, Offset>;

/// What stays of a log.
#[derive(Clone, Debug, Default)]
pub struct Rules {
    /// The time of the cleaning.
    pub now: Timestamp,
    /// When tombstones that are seen for the first time may go.
    pub horizon: Timestamp,
    /// The end of this log's earlier compactions. From there on, a delete horizon was copied from
    /// another log, and begins again: this log may have served the records that its batch deletes.
    pub cleaned: Offset,
    /// Expired tombstones and markers go below this offset; `None` while a replica may lack them.
    pub purges_below: Option<Offset>,
    /// Whether an earlier segment was left uncompacted. It may hold the records that a tombstone or
    /// marker refers to, so none of those expires or gets a delete horizon.
    pub has_skipped: bool,
    /// If set, the records before this offset go, and no other rule applies.
    pub trims_before: Option<Offset>,
    /// The last record of each producer: its batch stays, if only its header.
    pub producers: Arc<LastOffsets>,
    /// Whose records go.
    pub aborted: Arc<AbortedTransactions>,
}

/// The file that a cleaning makes of one or several segments.
#[derive(Clone, Debug)]
pub struct CleanedFile {
    /// Bytes between two points of its index.
    pub spacing: u64,
    /// Bytes of whole blocks that have been made.
    pub whole: u64,
    /// The bytes behind them.
    pub partial: Vec<u8>,
    /// Its index.
    pub points: Points,
    /// The greatest timestamp of its batches.
    pub max_timestamp: Timestamp,
    /// The last batch that was read, if nothing is left of it.
    pub gone: Option<BatchHeader>,
    /// Whether anything is not as it was.
    pub differs: bool,
    /// What is left of transactions.
    pub transactions: Left,
}

/// Adds what is left of a piece of a segment to a file.
#[derive(Debug)]
pub struct Filter {
    /// Which records are the latest.
    pub map: Arc<OffsetMap>,
    /// What else counts.
    pub rules: Rules,
    /// The file so far.
    pub file: CleanedFile,
    /// Batches, the last one perhaps in part.
    pub piece: Bytes,
}

/// What has come of it.
#[derive(Clone, Debug)]
pub struct Filtered {
    /// The file with what was added.
    pub file: CleanedFile,
    /// Whole blocks that are to be written to it, behind those of before.
    pub blocks: Option<SlabSlice>,
    /// How far the piece was taken in.
    pub taken: Taken,
}

impl CleanedFile {
    /// One that has nothing yet, behind others that have left this of transactions.
    #[must_use]
    pub fn new(spacing: u64, transactions: Left) -> CleanedFile {
        CleanedFile {
            spacing,
            whole: 0,
            partial: Vec::new(),
            points: Points::with_gaps(),
            max_timestamp: Timestamp::NONE,
            gone: None,
            differs: false,
            transactions,
        }
    }

    /// Its bytes.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.whole + self.partial.len() as u64
    }

    /// Whether it has none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Has the file end where what it was made of did: the last batch that was read stays, if only
    /// its header.
    pub fn keep_end(&mut self) {
        let Some(header) = self.gone.take() else { return };
        self.points.offer(header.base_offset, self.len(), self.max_timestamp, self.spacing);
        self.max_timestamp = self.max_timestamp.max(header.max_timestamp);
        self.transactions.note(&header);
        put_empty(&header, &mut self.partial);
    }

    /// Takes the last block out, padded: no more will be added.
    pub fn finish(&mut self) -> Option<SlabSlice> {
        (!self.partial.is_empty()).then(|| SlabSlice::padded(&self.partial, PADDING))
    }
}

impl Filter {
    /// Reads all records of the piece, decompressing one batch at a time; what is left of a batch
    /// is compressed as it was.
    ///
    /// # Errors
    /// [`Uncleanable`]: the log cannot be cleaned as it is.
    pub(super) fn run(self) -> Result<Filtered, Uncleanable> {
        let Filter { map, rules, mut file, piece } = self;
        let mut bytes = std::mem::take(&mut file.partial);
        let taken = each_batch(&piece, |header, batch| {
            let from = bytes.len();
            let left = &mut file.transactions;
            let how = match (rules.trims_before, header.is_control()) {
                (Some(start), _) => keep_from(start, header, batch, &mut bytes)?,
                (None, true) => rules.keep_marker(left, header, batch, &mut bytes)?,
                (None, false) => rules.keep(&map, left, header, batch, &mut bytes)?,
            };
            // An empty batch may stay at the end.
            file.differs |= file.gone.is_some() || how == Retained::Some;
            file.differs |= how == Retained::None && header.count() > 0;
            file.gone = (how == Retained::None).then_some(*header);
            if let Ok(kept) = BatchHeader::parse(&bytes[from..]) {
                file.transactions.note(&kept);
                let at = file.whole + from as u64;
                file.points.offer(kept.base_offset, at, file.max_timestamp, file.spacing);
                file.max_timestamp = file.max_timestamp.max(kept.max_timestamp);
            }
            Ok(true)
        })?;
        let whole = bytes.len() - bytes.len() % BLOCK;
        file.partial = bytes.split_off(whole);
        file.whole += whole as u64;
        let blocks = (whole > 0).then(|| SlabSlice::padded(&bytes, PADDING));
        Ok(Filtered { file, blocks, taken })
    }
}

/// Appends the part of a batch from `start` on: at least its header, so that the log has no gap.
fn keep_from(
    start: Offset,
    header: &BatchHeader,
    batch: &[u8],
    out: &mut Vec<u8>,
) -> Result<Retained, Uncleanable> {
    if header.last_offset() < start {
        return Ok(Retained::None);
    }
    if header.base_offset >= start || header.count() == 0 {
        out.extend_from_slice(batch);
        return Ok(Retained::All);
    }
    let how = retain(header, batch, None::<Timestamp>, |record| record.offset >= start, out);
    let how = how.map_err(|why| Uncleanable::Unreadable(header.base_offset, why))?;
    if how != Retained::None {
        return Ok(how);
    }
    put_empty(header, out);
    Ok(Retained::Some)
}

impl Rules {
    /// Appends what is left of a batch.
    fn keep(
        &self,
        map: &OffsetMap,
        left: &mut Left,
        header: &BatchHeader,
        batch: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<Retained, Uncleanable> {
        let is_aborted = is_aborted(&self.aborted, header);
        let own_horizon = self.own_horizon(header);
        let tombstones_go = own_horizon.is_some_and(|horizon| horizon <= self.now);
        let how = retain(
            header,
            batch,
            (own_horizon.is_none() && !self.has_skipped).then_some(self.horizon),
            |record| {
                let is_latest = record.key.is_some_and(|key| !map.supersedes(key, record.offset));
                let is_expired = record.value.is_none() && tombstones_go && !self.has_skipped;
                let mut goes = || is_expired && self.purge(record.offset, left);
                !is_aborted && (record.offset >= map.end() || (is_latest && !goes()))
            },
            out,
        );
        let how = how.map_err(|why| Uncleanable::Unreadable(header.base_offset, why))?;
        if how != Retained::None || !(self.is_last(header) || is_substitute(header)) {
            return Ok(how);
        }
        put_empty(header, out);
        let was_empty = header.count() == 0;
        Ok(if was_empty { Retained::All } else { Retained::Some })
    }

    /// The delete horizon of a batch that this log has cleaned before.
    fn own_horizon(&self, header: &BatchHeader) -> Option<Timestamp> {
        header.delete_horizon().filter(|_| header.last_offset() < self.cleaned)
    }

    /// Decides whether the expired tombstone or marker at `offset` goes, and notes the result.
    fn purge(&self, offset: Offset, left: &mut Left) -> bool {
        let goes = self.purges_below.is_some_and(|limit| offset < limit);
        left.has_kept_expired |= self.purges_below.is_none();
        if goes {
            left.purged = left.purged.max(offset.plus(1));
        }
        goes
    }

    /// Whether a batch is what its producer is remembered by.
    fn is_last(&self, header: &BatchHeader) -> bool {
        self.producers.get(&header.producer_id) == Some(&header.last_offset())
    }

    /// Appends a marker, unless it may go.
    fn keep_marker(
        &self,
        transactions: &mut Left,
        header: &BatchHeader,
        batch: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<Retained, Uncleanable> {
        let has_records = transactions.end(header.producer_id);
        let may_go = !has_records && !self.is_last(header) && !self.has_skipped;
        let horizon = self.own_horizon(header);
        let is_over = header.count() == 0 || horizon.is_some_and(|horizon| horizon <= self.now);
        if may_go && is_over && self.purge(header.base_offset, transactions) {
            transactions.markers_gone.push(header.base_offset);
            return Ok(Retained::None);
        }
        let ages = may_go || (header.delete_horizon().is_some() && !self.has_skipped);
        if !ages || is_over || horizon.is_some() {
            out.extend_from_slice(batch);
            return Ok(Retained::All);
        }
        let how = retain(header, batch, self.horizon, |_| true, out);
        how.map_err(|why| Uncleanable::Unreadable(header.base_offset, why))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{ProducerEpoch, ProducerId};
    use crate::record::{BatchBuilder, Codec, NewRecord, Sequence};

    #[test]
    fn only_an_empty_batch_from_a_skip_outlasts_its_producers_next_one() {
        let builder = BatchBuilder::new(Codec::None);
        let mut builder =
            builder.producer(ProducerId(9), ProducerEpoch(0), Sequence(0)).transactional();
        builder.append(NewRecord::default());
        let whole = BatchHeader::parse(&builder.build().expect("a batch")).expect("a header");
        let max_timestamp = Timestamp::NONE;
        let beginning = BatchHeader { base_sequence: Sequence::NONE, max_timestamp, ..whole };
        for (header, how) in [(whole, Retained::None), (beginning, Retained::All)] {
            let (mut batch, mut out, mut left) = (Vec::new(), Vec::new(), Left::default());
            put_empty(&header, &mut batch);
            let (header, map) =
                (BatchHeader::parse(&batch).expect("a header"), OffsetMap::default());
            assert_eq!(Rules::default().keep(&map, &mut left, &header, &batch, &mut out), Ok(how));
        }
    }

    #[test]
    fn a_trim_keeps_the_offsets_of_a_batch_that_spans_the_log_start() {
        let mut builder = BatchBuilder::new(Codec::None);
        for _ in 0..3 {
            builder.append(NewRecord::default());
        }
        let whole = builder.build().expect("a batch");
        let parse = |batch: &[u8]| BatchHeader::parse(batch).expect("a header");
        let mut batch = Vec::new();
        retain(&parse(&whole), &whole, None::<Timestamp>, |it| it.offset.0 < 2, &mut batch)
            .unwrap();
        // The start, what becomes of the previous row's batch, and the records that are left.
        for (start, how, count) in [
            (0, Retained::All, 2),
            (1, Retained::Some, 1),
            (2, Retained::Some, 0),
            (2, Retained::All, 0),
        ] {
            let mut out = Vec::new();
            assert_eq!(keep_from(Offset(start), &parse(&batch), &batch, &mut out), Ok(how));
            assert_eq!((parse(&out).count(), parse(&out).next_offset()), (count, Offset(3)));
            batch = out;
        }
    }
}
