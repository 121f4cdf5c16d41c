//! Dumps a segment: batches, and their records. Behind damage it goes on with the next whole batch.

use std::path::Path;

use corelog_core::id::{Offset, Timestamp};
use corelog_core::record::batch::{HEADER_LEN, crc_matches};
use corelog_core::record::compress::MAX_DECOMPRESSED;
use corelog_core::record::stale::{Remainder, is_relabelled, plausible_header};
use corelog_core::record::{BatchHeader, Marker, Record, Records};
use corelog_core::record::{TimestampType, TransactionEnd};

use super::metadata;
use super::reader::Reader;
use super::report::{Line, Report};
use crate::failure::Failure;
use crate::output::{Blob, Header};

const NOT_SYNCED: &str = "the manifests say that the file is not synced here: the journal counts";

/// What is printed besides batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Detail {
    Batches,
    Records,
    Metadata,
}

/// What is known of a segment before it is read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Segment {
    /// Batches below this offset are the stale ones of a recycled file.
    pub(super) base: Option<Offset>,
    /// How many bytes must be whole batches; if that is unknown, all but padding at the end.
    pub(super) synced: Option<u64>,
    pub(super) detail: Detail,
}

/// The base offset in the name of a segment's file, also of one that was set aside.
pub(super) fn base_of(path: &Path) -> Option<Offset> {
    let (stem, _) = path.file_name()?.to_str()?.split_once('.')?;
    let digits = stem.rsplit('-').next().filter(|digits| digits.len() == 20)?;
    digits.parse().ok().filter(|base| *base > 0).map(Offset)
}

impl Segment {
    pub(super) fn dump(self, file: &mut Reader, report: &mut Report<'_>) -> Result<(), Failure> {
        let end = file.end_of_data()?;
        let is_unsynced = |at| self.synced.is_some_and(|synced| at >= synced);
        let (mut at, mut next, mut latest) = (0, 0, Timestamp::NONE);
        let mut stale_from = None;
        while at < end {
            match self.own_batch_at(file, at, latest)? {
                Ok(header) if header.base_offset.0 < next && is_unsynced(at) => {
                    return report.note(at, format!("older batches follow; {NOT_SYNCED}"));
                }
                Ok(header) => {
                    let (first, len) = (header.base_offset.0, header.total_len() as u64);
                    if first < next {
                        report.damage(at, format!("offsets go back from {next} to {first}"))?;
                    }
                    self.print_batch(at, &header, file.bytes(at, len)?, report)?;
                    (at, next) = (at + len, header.next_offset().0);
                    latest = latest.max(header.max_timestamp);
                }
                Err(why) if is_unsynced(at) => {
                    return report.note(at, format!("{why}; {NOT_SYNCED}"));
                }
                Err(why) => {
                    if let (Some(base), None, None) = (self.base, self.synced, stale_from) {
                        let rest = remainder(file, base, at)?;
                        if rest.is_unused() && rest.stale_from().is_some() {
                            return report.note(at, "the old bytes of a recycled file follow");
                        }
                        stale_from = Some(rest.stale_from().unwrap_or(end));
                    }
                    let until = self.synced.or(stale_from).unwrap_or(end).min(end);
                    let Some(found) = next_batch(file, at + 1, until, self.base)? else {
                        return report.damage(at, why);
                    };
                    report.damage(at, format!("{why}; the next whole batch is at byte {found}"))?;
                    at = found;
                }
            }
        }
        match self.synced.filter(|synced| at < *synced) {
            Some(synced) => {
                report.damage(at, format!("batches end, but {synced} bytes were synced"))
            }
            None => Ok(()),
        }
    }

    /// As [`batch_at`], but a stale batch is none. `latest` is the greatest timestamp before it.
    fn own_batch_at(
        self,
        file: &mut Reader,
        at: u64,
        latest: Timestamp,
    ) -> Result<Result<BatchHeader, String>, Failure> {
        let found = batch_at(file, at)?;
        let (Ok(header), Some(base)) = (&found, self.base) else { return Ok(found) };
        let len = header.total_len();
        let following = &file.bytes(at, (len + HEADER_LEN) as u64)?[len..];
        let is_synced = self.synced.is_some_and(|synced| at < synced);
        let is_stale = header.base_offset < base
            || (!is_synced && is_relabelled((at, header), following, base, latest));
        Ok(if is_stale {
            Err("the batch here is older than its segment".to_owned())
        } else {
            found
        })
    }

    fn print_batch(
        self,
        at: u64,
        header: &BatchHeader,
        batch: &[u8],
        report: &mut Report<'_>,
    ) -> Result<(), Failure> {
        report.print(&batch_line(at, header))?;
        if header.is_control() {
            let Some(marker) = Marker::of(header, batch) else { return Ok(()) };
            let line =
                Line::new("marker").with("committed", marker.end == TransactionEnd::Committed);
            return report.print(&line.with("coordinator_epoch", marker.coordinator_epoch));
        }
        if self.detail == Detail::Batches {
            return Ok(());
        }
        let records = match Records::open(header, batch, MAX_DECOMPRESSED) {
            Ok(records) => records,
            Err(error) => return report.damage(at, error),
        };
        for record in records.iter() {
            match record.map(|record| self.record_line(&record)) {
                Ok(Ok(line)) => report.print(&line)?,
                Ok(Err(why)) => report.damage(at, why)?,
                Err(error) => return report.damage(at, error),
            }
        }
        Ok(())
    }

    fn record_line(self, record: &Record<'_>) -> Result<Line, String> {
        let offset = record.offset;
        if self.detail == Detail::Metadata {
            return metadata::line(Some(offset), record.value.unwrap_or_default())
                .map_err(|error| format!("offset {offset} is no metadata record: {error}"));
        }
        Ok(Line::new("record")
            .with("offset", offset.0)
            .with("timestamp", record.timestamp.0)
            .with("key", Blob(record.key))
            .with("value", Blob(record.value))
            .with("headers", Header::all(record)))
    }
}

/// Searches the file after the batches that end at `end`.
fn remainder(file: &mut Reader, base: Offset, end: u64) -> Result<Remainder, Failure> {
    let mut remainder = Remainder::new(base, end, file.len());
    while let Some((at, len)) = remainder.next_read() {
        remainder.take(file.bytes(at, len.into())?);
    }
    Ok(remainder)
}

/// Where the first whole batch that is not below `base` begins between these bytes.
fn next_batch(
    file: &mut Reader,
    from: u64,
    end: u64,
    base: Option<Offset>,
) -> Result<Option<u64>, Failure> {
    for at in from..end {
        let header = plausible_header(file.bytes(at, HEADER_LEN as u64)?);
        if header.is_some_and(|one| Some(one.base_offset) >= base) && batch_at(file, at)?.is_ok() {
            return Ok(Some(at));
        }
    }
    Ok(None)
}

/// The header of the whole batch that begins here, or why none does.
fn batch_at(file: &mut Reader, at: u64) -> Result<Result<BatchHeader, String>, Failure> {
    let header = match BatchHeader::parse(file.bytes(at, HEADER_LEN as u64)?) {
        Ok(header) => header,
        Err(error) => return Ok(Err(format!("no batch begins here: {error}"))),
    };
    let (have, need) = (file.len() - at, header.total_len() as u64);
    let fault = if have < need {
        format!("ends after {have} of {need} bytes")
    } else if crc_matches(&header, file.bytes(at, need)?) {
        return Ok(Ok(header));
    } else {
        "does not match its checksum".to_owned()
    };
    Ok(Err(format!("the batch at offset {} {fault}", header.base_offset)))
}

fn batch_line(at: u64, header: &BatchHeader) -> Line {
    let timestamp_type = match header.timestamp_type() {
        TimestampType::Create => "CreateTime",
        TimestampType::LogAppend => "LogAppendTime",
    };
    Line::new("batch")
        .with("at", at)
        .with("bytes", header.total_len())
        .with("first_offset", header.base_offset.0)
        .with("last_offset", header.last_offset().0)
        .with("records", header.record_count)
        .with("leader_epoch", header.leader_epoch.0)
        .with("compression", header.codec().ok().map(|codec| codec.name()))
        .with("max_timestamp", header.max_timestamp.0)
        .with("timestamp_type", timestamp_type)
        .with("producer_id", header.producer_id.0)
        .with("producer_epoch", header.producer_epoch.0)
        .with("sequence", header.base_sequence.0)
        .with("transactional", header.is_transactional())
        .with("control", header.is_control())
}
