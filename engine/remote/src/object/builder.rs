//! Makes an object of batches, without copying them.

use std::collections::BTreeSet;

use bytes::Bytes;
use corelog_base::id::{LeaderEpoch, Offset, Timestamp};
use corelog_base::little_endian::length_of;
use corelog_base::position::Position;
use corelog_base::producer::{AbortedTransaction, Producers};
use corelog_base::record::batch::crc_matches;
use corelog_base::record::{BatchHeader, Marker, TransactionEnd, split};

use super::index::{Index, Interval};
use super::state::{EndState, Outcome};
use crate::frame::Malformed;
use crate::manifest::{Name, ObjectRef};

/// The usual [`Settings::interval_bytes`].
pub const INTERVAL_BYTES: u32 = 256 << 10;

/// How objects are built.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// An interval ends with the batch that reaches this length.
    pub interval_bytes: u32,
    /// The number of producers beyond which a partition parks them.
    pub max_producers: usize,
    /// `producer.id.expiration.ms`.
    pub producer_expiration_ms: i64,
    /// Batches from this offset on may still be retried, whatever their timestamps.
    pub recent: Offset,
}

/// An unfinished object. It must be dropped after an error.
#[derive(Clone, Debug)]
pub struct Builder {
    name: Name,
    settings: Settings,
    producers: Producers,
    parts: Vec<Bytes>,
    intervals: Vec<Interval>,
    epochs: Vec<(LeaderEpoch, Offset)>,
    last_crc: u32,
}

/// A finished object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Built {
    /// Its entry in the manifest.
    pub object: ObjectRef,
    /// Its bytes.
    pub parts: Vec<Bytes>,
    /// The first offset of each leader epoch of its batches.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// The state from which the next object is built.
    pub state: EndState,
}

impl Builder {
    /// Starts at `name.base`, where the producers were `previous`.
    pub fn new(name: Name, previous: &EndState, settings: Settings) -> Result<Builder, Malformed> {
        let producers = previous.producers(settings.max_producers)?;
        Ok(Builder {
            name,
            settings,
            producers,
            parts: Vec::new(),
            intervals: Vec::new(),
            epochs: Vec::new(),
            last_crc: 0,
        })
    }

    /// The length of the batches so far.
    #[must_use]
    pub fn bytes(&self) -> u32 {
        self.intervals.last().map_or(0, |last| last.position + last.bytes)
    }

    /// The offset after those batches.
    #[must_use]
    pub fn end(&self) -> Offset {
        self.intervals.last().map_or(self.name.base, |last| last.end)
    }

    /// Adds whole batches, and checks their CRCs and their order. Gaps are allowed. The object's
    /// first batch may begin before the base, since a log may start within a batch.
    pub fn push(&mut self, batches: Bytes) -> Result<(), Malformed> {
        if batches.len() > (u32::MAX - self.bytes()) as usize {
            return Err(Malformed::Invalid);
        }
        for batch in split(&batches) {
            let (header, batch) = batch.map_err(|_| Malformed::Invalid)?;
            if !crc_matches(&header, &batch) {
                return Err(Malformed::Checksum);
            }
            let lowest = self.intervals.last().map_or(Offset::ZERO, |last| last.end);
            if header.base_offset < lowest
                || header.next_offset() <= self.end().max(header.base_offset)
            {
                return Err(Malformed::Invalid);
            }
            self.index(&header, &batch);
            // Compaction empties a marker, and may keep an empty batch of its transaction.
            let emptied = Marker { end: TransactionEnd::Committed, coordinator_epoch: -1 };
            let ends = header.is_control() && self.producers.has_open(header.producer_id);
            let marker = Marker::of(&header, &batch).or(ends.then_some(emptied));
            self.producers.append(&header, marker, Position::default());
        }
        self.producers.recorded(self.end());
        self.parts.push(batches);
        Ok(())
    }

    fn index(&mut self, header: &BatchHeader, batch: &[u8]) {
        let (offset, position) = (self.end(), self.bytes());
        if self.epochs.last().is_none_or(|(last, _)| *last < header.leader_epoch) {
            self.epochs.push((header.leader_epoch, header.base_offset.max(offset)));
        }
        let empty = Interval {
            offset,
            end: offset,
            position,
            bytes: 0,
            max_timestamp: Timestamp::NONE,
            checksum: 0,
        };
        let full = self.settings.interval_bytes;
        let mut interval = self.intervals.pop_if(|last| last.bytes < full).unwrap_or(empty);
        interval.end = header.next_offset();
        interval.bytes += length_of::<u32>(batch.len());
        interval.max_timestamp = interval.max_timestamp.max(header.max_timestamp);
        interval.checksum = crc32c::crc32c_append(interval.checksum, batch);
        self.intervals.push(interval);
        self.last_crc = header.crc;
    }

    /// `None` without a batch. The batches must lie below the last stable offset, and `aborted`
    /// must include every aborted transaction that overlaps them, however late its marker is: any
    /// other transaction counts as committed.
    ///
    /// The object ages from its greatest timestamp, or from `now` if it has none.
    #[must_use]
    pub fn finish(mut self, aborted: &[AbortedTransaction], now: Timestamp) -> Option<Built> {
        let max_timestamp = self.intervals.iter().map(|one| one.max_timestamp).max()?;
        let (name, end, bytes) = (self.name, self.end(), self.bytes());
        let mut aborted: Vec<_> = aborted
            .iter()
            .filter(|one| one.first < end && one.last >= name.base)
            .copied()
            .collect();
        aborted.sort_unstable_by_key(|one| one.last);
        aborted.dedup();
        // Every object repeats the producers, so it has parked ones only while they may retry.
        let Settings { recent, producer_expiration_ms, .. } = self.settings;
        self.producers.expire_below(recent, now, producer_expiration_ms);
        let state = EndState {
            open: self.outcomes(&aborted),
            snapshot: self.producers.take_all(end).into(),
        };
        let trailer =
            [Index { intervals: self.intervals, aborted }.encode(name), state.encode(name)];
        let object = ObjectRef {
            name,
            end,
            bytes,
            index_bytes: length_of(trailer[0].len()),
            state_bytes: length_of(trailer[1].len()),
            max_timestamp,
            aged_from: if max_timestamp > Timestamp::NONE { max_timestamp } else { now },
            last_crc: self.last_crc,
        };
        self.parts.extend(trailer);
        Some(Built { object, parts: self.parts, epochs: self.epochs, state })
    }

    fn outcomes(&self, aborted: &[AbortedTransaction]) -> Vec<Outcome> {
        let later = aborted.iter().filter(|one| one.last >= self.end());
        let aborting: BTreeSet<_> = later.map(|one| one.producer).collect();
        let outcomes = self.producers.iter().filter_map(|one| {
            let first = one.open?;
            let end = if aborting.contains(&one.id) {
                TransactionEnd::Aborted
            } else {
                TransactionEnd::Committed
            };
            let marker = Marker { end, coordinator_epoch: one.coordinator_epoch.max(0) };
            Some(Outcome { producer: one.id, epoch: one.epoch, first, marker })
        });
        outcomes.collect()
    }
}
