//! A record on its way from a holding topic to the target, or back after a refusal.

use bytes::Bytes;
use corelog_base::record::Record;
use corelog_client::nonblocking::ProducerRecord;
use corelog_metadata::schedule::headers::{ATTEMPTS, DELIVER_AFTER, DELIVER_AT, ERROR, due};
use corelog_schedule::Key;

/// A refused record waits so long at first, and twice as long each time up to the longest pause.
/// Each attempt stores the record again, so a short one would fill the disk.
const FIRST_PAUSE_MS: i64 = 5_000;
const LONGEST_PAUSE_MS: i64 = 3_600_000;

/// Characters of the target's reason that a refused record carries.
const REASON_CHARS: usize = 300;

/// What the allocator adds to each allocation.
const ALLOCATION: usize = 24;

/// A record in a timetable.
#[derive(Debug)]
pub(crate) enum Waiting {
    Held(Held),
    /// It is read from this offset when it is due.
    InLog(i64),
}

#[derive(Debug)]
pub(crate) struct Held {
    pub(crate) record: ProducerRecord,
    /// How often the target has refused it.
    pub(crate) attempts: u32,
    pub(crate) was_compressed: bool,
}

/// A record without a readable time is due at its timestamp. Only one that is older than its
/// topic's target can have an unreadable one.
pub(crate) fn key(record: &Record<'_>) -> Key {
    let due = due(record.timestamp, record.headers).ok().flatten().unwrap_or(record.timestamp);
    Key { due_ms: due.0.max(0), offset: record.offset.0 }
}

impl Waiting {
    /// The record, and the bytes that it counts for. One that is larger than a `portion` of the
    /// budget stays in the log.
    pub(crate) fn new(source: &Record<'_>, was_compressed: bool, portion: usize) -> (Self, usize) {
        let size = |part: Option<&[u8]>| part.map_or(0, |part| part.len() + ALLOCATION);
        let header = |(name, value): (&[u8], _)| match is_own(name) {
            true => 0,
            false => size_of::<(String, Option<Bytes>)>() + size(Some(name)) + size(value),
        };
        // The nodes of a B-tree are half full if their keys came in order.
        let entry = 2 * size_of::<(Key, Waiting, usize)>();
        let headers: usize = source.headers.map(header).sum();
        match entry + size(source.key) + size(source.value) + headers {
            bytes if bytes > portion => (Waiting::InLog(source.offset.0), portion),
            bytes => (Waiting::Held(Held::new(source, was_compressed)), bytes),
        }
    }
}

fn is_own(header: &[u8]) -> bool {
    let own = [DELIVER_AT, DELIVER_AFTER, ATTEMPTS, ERROR];
    own.iter().any(|name| header.eq_ignore_ascii_case(name.as_bytes()))
}

impl Held {
    /// Copies a record without the scheduler's headers.
    pub(crate) fn new(source: &Record<'_>, was_compressed: bool) -> Held {
        let copy = |part: Option<&[u8]>| part.map(Bytes::copy_from_slice);
        let (mut headers, mut attempts) = (Vec::new(), 0);
        for (name, value) in source.headers {
            if name == ATTEMPTS.as_bytes() {
                attempts = value.and_then(|it| str::from_utf8(it).ok()?.parse().ok()).unwrap_or(0);
            } else if !is_own(name) {
                headers.push((String::from_utf8_lossy(name).into_owned(), copy(value)));
            }
        }
        headers.shrink_to_fit();
        let (key, value) = (copy(source.key), copy(source.value));
        let record = ProducerRecord { partition: None, timestamp: None, key, value, headers };
        Held { record, attempts, was_compressed }
    }
}

/// When a record is tried again that was refused now, and so many times before.
pub(crate) fn retry_ms(attempts: u32, now_ms: i64) -> i64 {
    now_ms + (FIRST_PAUSE_MS << attempts.min(16)).min(LONGEST_PAUSE_MS)
}

/// A refused record as it returns to its holding partition.
pub(crate) fn again(
    mut record: ProducerRecord,
    partition: i32,
    (attempts, reason): (u32, &str),
    now_ms: i64,
) -> ProducerRecord {
    let own = [
        (DELIVER_AT, retry_ms(attempts, now_ms).to_string()),
        (ATTEMPTS, attempts.saturating_add(1).to_string()),
        (ERROR, reason.chars().take(REASON_CHARS).collect()),
    ];
    record.headers.extend(own.map(|(name, value)| (name.to_owned(), Some(value.into()))));
    ProducerRecord { partition: Some(partition), ..record }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_record_waits_longer_each_time() {
        const NOW_MS: i64 = 1_800_000_000_000;
        for (attempts, pause_ms) in [(0, 5_000), (1, 10_000), (5, 160_000), (99, 3_600_000)] {
            let record = ProducerRecord { value: Some("job".into()), ..Default::default() };
            let record = again(record, 3, (attempts, &"é".repeat(400)), NOW_MS);
            let text = |index: usize| record.headers[index].1.clone().unwrap();
            assert_eq!(text(0), (NOW_MS + pause_ms).to_string());
            assert_eq!(text(1), attempts.saturating_add(1).to_string());
            assert_eq!(text(2), "é".repeat(300));
            assert_eq!((record.partition, record.value), (Some(3), Some("job".into())));
        }
    }
}
