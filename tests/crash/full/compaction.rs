//! A compacted topic fills the disk, with segments that are larger than the reserve.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::Instant;

use corelog_base::record::records::Records;
use corelog_base::record::{BatchBuilder, Codec, NewRecord, split};
use corelog_live::calls::{self, CallError, Limits, NewTopic, Place};
use corelog_live::report::{NotPassed, Outcome, Report};
use corelog_wire::error_code::ErrorCode;

use super::{PAUSE, SOON, Site};
use crate::mount::EXT4;
use crate::options::Options;
use crate::world::Partition;

const SETTINGS: &[&str] =
    &["disk.reserve.bytes=4MiB", "memory.per.core=128MiB", "log.cleaner.backoff.ms=100"];
const VALUE_BYTES: usize = 128 << 10;
const RECORDS: i64 = 600;
const HOT_KEYS: i64 = 8;
/// The free bytes at the restart.
const LEFT: u64 = 3 << 20;

pub(super) fn run(options: &Options, report: &mut Report) {
    // Cold keys come once, at the start: their segment does not fit into the reserve.
    for (name, segment_bytes, cold_keys) in
        [("active-segment", "1073741824", 0), ("cold-first-segment", "16777216", 100)]
    {
        report.test(&format!("full/compaction-of-{name}"), || {
            recovers(&mut Site::on(EXT4, options, SETTINGS)?, segment_bytes, cold_keys)
        });
    }
}

fn recovers(site: &mut Site, segment_bytes: &str, cold_keys: i64) -> Outcome {
    let with_cleaner = site.launch.clone();
    site.launch = with_cleaner.clone().set("log.cleaner.enable=false");
    site.kill_and_start()?;
    let configs = &[("cleanup.policy", "compact"), ("segment.bytes", segment_bytes)];
    let topic = NewTopic { name: "table", partitions: 1, configs };
    let table = Partition { topic: calls::create_topic(&mut site.client, topic)?, index: 0 };
    let mut latest = BTreeMap::new();
    for number in 0..RECORDS {
        let key = if number < cold_keys { HOT_KEYS + number } else { number % HOT_KEYS };
        latest.insert(key.to_string().into_bytes(), put(site, table, key)?);
    }
    site.broker.take().expect("the broker runs").stop(SOON)?;
    site.leave(LEFT)?;
    site.launch = with_cleaner;
    site.kill_and_start()?;
    site.await_room(4 * LEFT)?;
    latest.insert(b"0".to_vec(), put(site, table, 0)?);
    site.kill_and_start()?;
    match read_latest(site, table)? {
        found if found == latest => Ok(format!("{} MiB free", site.mount.free_bytes()? >> 20)),
        found => Err(NotPassed::Failed(format!("the keys are at {found:?}, not {latest:?}"))),
    }
}

/// Writes a record, with retries while the disk is full, and returns its offset.
fn put(site: &mut Site, table: Partition, key: i64) -> Result<i64, CallError> {
    let (key, value, began) = (key.to_string(), vec![7; VALUE_BYTES], Instant::now());
    let mut batch = BatchBuilder::new(Codec::None);
    batch.append(NewRecord {
        key: Some(key.as_bytes()),
        value: Some(&value),
        ..NewRecord::default()
    });
    let batch = batch.build().expect("a small batch");
    let is_retried = |code| code == ErrorCode::KafkaStorageError || calls::is_transient(code);
    loop {
        match calls::produce(&mut site.client, table.topic, table.index, batch.clone()) {
            Err(CallError::Refused(code)) if is_retried(code) && began.elapsed() < SOON => {
                sleep(PAUSE)
            }
            result => return result,
        }
    }
}

/// The last offset of each key.
fn read_latest(site: &mut Site, table: Partition) -> Result<BTreeMap<Vec<u8>, i64>, CallError> {
    let mut place = Place { topic: table.topic, partition: table.index, offset: 0 };
    let (limits, mut latest) = (Limits { max_bytes: 1 << 20, max_wait_ms: 0 }, BTreeMap::new());
    loop {
        let records = calls::fetch(&mut site.client, place, limits)?.records;
        let bytes = records.and_then(|records| records.as_bytes().cloned()).unwrap_or_default();
        if bytes.is_empty() {
            return Ok(latest);
        }
        for (header, batch) in split(&bytes).map_while(Result::ok) {
            for record in Records::open(&header, &batch, 1 << 20).expect("records").iter() {
                let record = record.expect("a record");
                latest.insert(record.key.expect("a key").to_vec(), record.offset.0);
            }
            place.offset = header.next_offset().0;
        }
    }
}
