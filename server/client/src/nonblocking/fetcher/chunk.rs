//! The batches of one partition from one fetch response, and the records in them.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use corelog_base::record::{self, BatchHeader, Codec, FrameError};
use corelog_wire::messages::fetch::AbortedTransaction;

use crate::fetch::unread;
use crate::isolation::Aborted;
use crate::nonblocking::record::Record;

/// How far a partition has been read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) offset: i64,
    /// The leader epoch of the record before it, for the detection of a truncation.
    pub(super) last_epoch: Option<i32>,
}

/// The records of one poll.
#[derive(Debug)]
pub(super) struct Output {
    pub(super) records: Vec<Record>,
    /// The memory that further records may take.
    pub(super) room: usize,
    /// The most memory for one batch after decompression, and for one record.
    pub(super) batch_max: usize,
}

#[derive(Debug)]
pub(super) struct Chunk {
    pub(super) topic: Arc<str>,
    pub(super) partition: i32,
    /// Begins with the first batch that is not completely read.
    batches: Bytes,
    has_whole_batch: bool,
    aborted: Aborted,
}

impl Chunk {
    /// `aborted` is empty unless only committed records are wanted.
    pub(super) fn new(
        (topic, partition): (Arc<str>, i32),
        batches: Bytes,
        aborted: Vec<AbortedTransaction>,
    ) -> Chunk {
        Chunk { topic, partition, batches, has_whole_batch: false, aborted: Aborted::new(aborted) }
    }

    /// Moves records to `output`. Returns whether all are taken, or why the next cannot be read.
    pub(super) fn drain(&mut self, at: &mut Position, output: &mut Output) -> Result<bool, String> {
        for next in record::split(&self.batches.clone()) {
            let (header, batch) = match next {
                Ok(whole) => whole,
                // A batch that is cut off at the end of a response is fetched again.
                Err(FrameError::Truncated { .. }) if self.has_whole_batch => break,
                Err(error) => return Err(error.to_string()),
            };
            self.has_whole_batch = true;
            if !self.aborted.covers(&header, &batch) && !self.read(&header, &batch, at, output)? {
                return Ok(false);
            }
            if header.next_offset().0 > at.offset {
                *at = Position { offset: header.next_offset().0, last_epoch: epoch(&header) };
            }
            self.batches.advance(batch.len());
        }
        Ok(true)
    }

    /// Returns whether all records of the batch had room.
    fn read(
        &self,
        header: &BatchHeader,
        batch: &Bytes,
        at: &mut Position,
        output: &mut Output,
    ) -> Result<bool, String> {
        let Some(records) = unread(header, batch, at.offset, output.batch_max as u64)? else {
            return Ok(true);
        };
        let is_plain = header.codec() == Ok(Codec::None);
        let own = |bytes: &[u8]| match is_plain {
            true => batch.slice_ref(bytes),
            false => Bytes::copy_from_slice(bytes),
        };
        for record in records.iter() {
            let record = record.map_err(|error| error.to_string())?;
            if record.offset.0 < at.offset {
                continue;
            }
            let size = memory(&record);
            if size > output.batch_max {
                return Err(format!("a record takes {size} bytes, {} allowed", output.batch_max));
            }
            if size > output.room && !output.records.is_empty() {
                return Ok(false);
            }
            output.room = output.room.saturating_sub(size);
            let text = |name: &[u8]| String::from_utf8_lossy(name).into_owned();
            output.records.push(Record {
                topic: self.topic.clone(),
                partition: self.partition,
                offset: record.offset.0,
                timestamp: record.timestamp.0,
                key: record.key.map(own),
                value: record.value.map(own),
                headers: record.headers.map(|(name, value)| (text(name), value.map(own))).collect(),
            });
            *at = Position { offset: record.offset.0.saturating_add(1), last_epoch: epoch(header) };
        }
        Ok(true)
    }
}

fn epoch(header: &BatchHeader) -> Option<i32> {
    Some(header.leader_epoch.0).filter(|epoch| *epoch >= 0)
}

/// What a record takes as a [`Record`], which is much more than its bytes if it is small.
fn memory(record: &record::Record<'_>) -> usize {
    let len = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let header = size_of::<(String, Option<Bytes>)>();
    let headers = record.headers.map(|(name, value)| header + name.len() + len(value));
    size_of::<Record>() + len(record.key) + len(record.value) + headers.sum::<usize>()
}
