//! A record on its way from a holding topic to the target, or back after a refusal.

use bytes::{Buf, BufMut, Bytes};
use corelog_base::record::Record;
use corelog_client::nonblocking::ProducerRecord;
use corelog_metadata::schedule::headers::{ATTEMPTS, DELIVER_AT, ERROR, due, time_header};
use corelog_schedule::Key;

/// A refused record waits so long at first, and twice as long each time up to the longest pause.
/// Each attempt stores the record again, so a short one would fill the disk.
const FIRST_PAUSE_MS: i64 = 5_000;
const LONGEST_PAUSE_MS: i64 = 3_600_000;

/// Characters of the target's reason that a refused record carries.
const REASON_CHARS: usize = 300;

/// The bytes of a record's place in a timetable, whose B-tree may be half empty, and those that the
/// allocator adds.
const ENTRY_BYTES: usize = 2 * size_of::<(Key, Waiting, usize)>() + 16;

/// Stands for the length of null.
const NULL: u32 = u32::MAX;

/// A record in a timetable.
#[derive(Debug)]
pub(crate) enum Waiting {
    Held(Held),
    /// It is read from this offset when it is due.
    InLog(i64),
}

/// A record without the scheduler's headers. It is one allocation, because with several the
/// allocator takes a third of the time.
///
/// Its bytes are whether it was compressed, the attempts, the key, the value, and each header's
/// name and value. Each of the last four follows its length.
#[derive(Debug)]
pub(crate) struct Held(Box<[u8]>);

/// Records as a producer takes them.
#[derive(Debug, Default)]
pub(crate) struct Unpacked {
    pub(crate) records: Vec<ProducerRecord>,
    /// How often the target has refused each.
    pub(crate) attempts: Vec<u32>,
    pub(crate) has_compressed: bool,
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
    pub(crate) fn new(held: Held, offset: i64, portion: usize) -> (Waiting, usize) {
        match ENTRY_BYTES + held.0.len() {
            bytes if bytes > portion => (Waiting::InLog(offset), portion),
            bytes => (Waiting::Held(held), bytes),
        }
    }
}

impl Held {
    /// `scratch` is reused from record to record.
    pub(crate) fn new(source: &Record<'_>, was_compressed: bool, scratch: &mut Vec<u8>) -> Held {
        scratch.clear();
        scratch.put_u8(was_compressed.into());
        scratch.put_u32_le(0);
        put(scratch, source.key);
        put(scratch, source.value);
        for (name, value) in source.headers {
            if name == ATTEMPTS.as_bytes() {
                let attempts = value.and_then(|text| str::from_utf8(text).ok()?.parse().ok());
                (&mut scratch[1..]).put_u32_le(attempts.unwrap_or(0));
            } else if time_header(name).is_none() && name != ERROR.as_bytes() {
                put(scratch, Some(name));
                put(scratch, value);
            }
        }
        Held(scratch.as_slice().into())
    }
}

fn put(out: &mut Vec<u8>, field: Option<&[u8]>) {
    out.put_u32_le(field.map_or(NULL, |bytes| bytes.len() as u32));
    out.extend_from_slice(field.unwrap_or_default());
}

fn take<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = Some(rest.get_u32_le()).filter(|len| *len != NULL)?;
    rest.split_off(..len as usize)
}

/// The records share one buffer.
pub(crate) fn unpack(all: Vec<Held>) -> Unpacked {
    let lens = Vec::from_iter(all.iter().map(|held| held.0.len()));
    let mut buffer = Vec::with_capacity(lens.iter().sum());
    all.into_iter().for_each(|held| buffer.extend_from_slice(&held.0));
    let (buffer, mut unpacked) = (Bytes::from(buffer), Unpacked::default());
    unpacked.records.reserve_exact(lens.len());
    let shared = |rest: &mut &[u8]| take(rest).map(|field| buffer.slice_ref(field));
    let mut later = &buffer[..];
    for len in lens {
        let mut rest = later.split_off(..len).expect("the buffer has each record");
        unpacked.has_compressed |= rest.get_u8() != 0;
        unpacked.attempts.push(rest.get_u32_le());
        let (key, value, mut headers) = (shared(&mut rest), shared(&mut rest), Vec::new());
        while !rest.is_empty() {
            let name = String::from_utf8_lossy(take(&mut rest).unwrap_or_default());
            headers.push((name.into_owned(), shared(&mut rest)));
        }
        let record = ProducerRecord { partition: None, timestamp: None, key, value, headers };
        unpacked.records.push(record);
    }
    unpacked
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
    use corelog_base::record::{BatchBuilder, BatchHeader, Codec, NewRecord, Records};

    use super::*;

    #[test]
    fn a_held_record_keeps_all_but_the_schedulers_headers() {
        let text = |text: &'static str| Some(text.as_bytes());
        let own = [("Deliver-After", text("1s")), (ATTEMPTS, text("3")), (ERROR, text("no key"))];
        let other = [("", None), ("trace", text("")), ("trace", text("1"))];
        let mixed = [own[0], other[0], own[1], other[1], other[2], own[2]];
        let mut builder = BatchBuilder::new(Codec::None);
        builder.append(NewRecord { key: text(""), headers: &mixed, ..Default::default() });
        builder.append(NewRecord { value: text("job"), ..Default::default() });
        let batch = builder.build().unwrap();
        let records =
            Records::open(&BatchHeader::parse(&batch).unwrap(), &batch, u64::MAX).unwrap();
        let mut scratch = Vec::new();
        let held = records.iter().map(|record| Held::new(&record.unwrap(), false, &mut scratch));
        let unpacked = unpack(held.collect());
        let headers = other.map(|(name, value)| (name.to_owned(), value.map(Bytes::from_static)));
        let expected = [
            ProducerRecord { key: Some("".into()), headers: headers.into(), ..Default::default() },
            ProducerRecord { value: Some("job".into()), ..Default::default() },
        ];
        assert_eq!(unpacked.records, expected);
        assert_eq!((unpacked.attempts, unpacked.has_compressed), (vec![3, 0], false));
    }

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
