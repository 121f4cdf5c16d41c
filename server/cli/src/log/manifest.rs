//! Dumps a manifest: appends, and their records.

use corelog_core::manifest::record::{Broken, Record, Synced, append_at, decode, decode_body};
use serde_json::json;

use super::reader::Reader;
use super::report::{Line, Report};
use crate::failure::Failure;

const TORN: &str = "the append does not match its checksum; a crash may leave the last one so";
const REMEDY: &str = "a start reads the partitions from their segments instead";

pub(super) fn dump(file: &mut Reader, report: &mut Report<'_>) -> Result<(), Failure> {
    let bytes = file.bytes(0, file.len())?;
    let mut at = 0;
    while let Some((body, next)) = append_at(bytes, at) {
        let Some(records) = decode_body(body) else { break };
        report.print(&Line::new("append").with("at", at).with("bytes", next - at))?;
        records.iter().try_for_each(|record| report.print(&line(record)))?;
        at = next;
    }
    match decode(bytes) {
        Ok(_) if at == bytes.len() => Ok(()),
        Ok(_) => report.damage(at as u64, TORN),
        Err(Broken::NoHeader) => report.damage(0, format!("it has no header; {REMEDY}")),
        Err(Broken::Newer(newer)) => report.damage(at as u64, format!("it has {newer}")),
        Err(Broken::Damaged { at }) => {
            report.damage(at as u64, format!("the append cannot be read; {REMEDY}"))
        }
    }
}

fn line(record: &Record) -> Line {
    match record {
        Record::Header(header) => Line::new("header")
            .with("start", header.start)
            .with("shard", header.shard.0)
            .with("shards", header.shards)
            .with_id("incarnation", header.incarnation.0),
        Record::Needed(seq) => Line::new("needed").with("seq", seq.0),
        Record::Durable(seq) => Line::new("durable").with("seq", seq.0),
        Record::Partition { partition, version, log_start, cleaned } => {
            Line::about("log", *partition)
                .with("version", [version.start, version.change])
                .with("log_start", log_start.0)
                .with("cleaned", cleaned.0)
        }
        Record::Closed { segment, end, max_timestamp, first_timestamp, appended } => {
            Line::about("closed", segment.partition)
                .with("segment", segment.base.0)
                .with("generation", segment.generation.to_string())
                .with("bytes", end.bytes)
                .with("next_offset", end.next_offset.0)
                .with("first_timestamp", first_timestamp.0)
                .with("max_timestamp", max_timestamp.0)
                .with("appended", appended.0)
        }
        Record::Synced(synced) => synced_line(synced),
        Record::LogStart { partition, offset } => {
            Line::about("log_start", *partition).with("offset", offset.0)
        }
        Record::Committed(partition, committed) => Line::about("committed", *partition)
            .with("high_watermark", committed.high_watermark.0)
            .with("last_stable", committed.last_stable.0),
        Record::Tiered(partition, at) => Line::about("tiered", *partition).with("offset", at.0),
        Record::Purged(partition, at) => Line::about("purged", *partition).with("offset", at.0),
        Record::Lost(partition) => Line::about("lost", *partition),
        Record::Journal { slot, bytes } => {
            Line::new("journal").with("slot", slot).with("bytes", bytes)
        }
        Record::Rescue { file, bytes } => {
            Line::about("rescue", file.partition).with("start", file.start).with("bytes", bytes)
        }
    }
}

fn synced_line(synced: &Synced) -> Line {
    let epochs =
        synced.epochs.iter().map(|(epoch, offset)| json!({"epoch": epoch.0, "offset": offset.0}));
    let aborted = synced.aborted.iter().map(
        |one| json!({"producer_id": one.producer.0, "first": one.first.0, "last": one.last.0}),
    );
    Line::about("synced", synced.partition)
        .with("segment", synced.position.segment.0)
        .with("generation", synced.generation.to_string())
        .with("position", synced.position.at)
        .with("next_offset", synced.boundary.offset.0)
        .with("first_timestamp", synced.first_timestamp.0)
        .with("max_timestamp", synced.max_timestamp.0)
        .with("appended", synced.appended.0)
        .with("indexed", synced.indexed)
        .with("points", synced.points.len())
        .with("epochs", epochs.collect::<Vec<_>>())
        .with("aborted", aborted.collect::<Vec<_>>())
        .with("producer_bytes", synced.producers.len())
}
