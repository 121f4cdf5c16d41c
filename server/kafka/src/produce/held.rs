//! Batches for a holding topic: who may send them, and the times that their records may have.

use std::rc::Rc;

use bytes::Bytes;
use corelog_config::topic::{Cleanup, Compression, Holding, Segment, Timestamps, TopicConfig};
use corelog_core::acl::{Operation, ResourceType};
use corelog_core::id::Timestamp;
use corelog_core::record::compress::DecompressError;
use corelog_core::record::validate::MAX_REJECTIONS;
use corelog_core::record::{BatchHeader, Invalid, Record, Records, RecordsError};
use corelog_core::schedule::{self, DELIVER_AFTER, DELIVER_AT, MAX_DELAY_MS};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::produce::BatchIndexAndErrorMessage;
use corelog_wire::text::Str;

use crate::call::Call;
use crate::limits::Limit;
use crate::produce::refusal::RefusedBatch;
use crate::topics::KnownTopic;
use crate::translate::ApiError;

/// Bytes of a batch, and of its records, that are read on the shard's thread.
const QUICK: usize = 64 << 10;

/// Bytes to which a batch may expand. This check and the scheduler hold them all at once.
const MAX_EXPANDED: u64 = 32 << 20;

/// Headers of one record. An empty one has two bytes here, and takes about 100 in the scheduler.
const MAX_HEADERS: usize = 10_000;

/// A longer name of a header is no slip for that of a time header. A message shows all of it.
const MAX_SLIP_BYTES: usize = 48;

/// As milliseconds this is in 1973, and as seconds in the year 5138.
const MIN_TIMESTAMP_MS: i64 = 100_000_000_000;

/// In a connection's grants, the code of Write on a topic's target. No operation has it.
const WRITE_TARGET: i8 = -1;

/// A record's place in its batch, and what is wrong with its time.
type Fault = (usize, String);

/// The holding topic as it is for this client, if the client may write to its target.
pub(crate) fn admit(call: &Call, known: Rc<KnownTopic>) -> Result<Rc<KnownTopic>, ApiError> {
    if call.is_scheduler() {
        return Ok(Rc::new(without_limits(&known)));
    }
    let target = schedule::target_of(&known.topic).unwrap_or_default();
    let decide = || call.allows(Operation::Write, ResourceType::Topic, target);
    let grant = (known.topic.id, WRITE_TARGET);
    if !call.client.grants.check(call.broker.shard.image_version(), grant, decide) {
        // Its name is a config, which the client may have no right to read.
        let why = format!(
            "The topic {} holds records for another, its {}; writing to it needs WRITE on that \
             target too.",
            known.topic.name,
            schedule::TARGET
        );
        return Err(ApiError::new(ErrorCode::TopicAuthorizationFailed, why));
    }
    Ok(known)
}

/// The scheduler stores a record again when the target refuses it, with more headers and perhaps
/// under other configs. That must not fail, so only the broker's own limit applies.
fn without_limits(known: &KnownTopic) -> KnownTopic {
    let config = TopicConfig {
        cleanup: Cleanup::Keep,
        compression: Compression::Producer,
        max_message_bytes: u32::MAX,
        max_record_bytes: u32::MAX,
        timestamps: match known.config.timestamps {
            Timestamps::LogAppendTime => Timestamps::LogAppendTime,
            Timestamps::CreateTime { .. } => {
                Timestamps::CreateTime { before_max_ms: u64::MAX, after_max_ms: u64::MAX }
            }
        },
        segment: Segment { bytes: u32::MAX, ..known.config.segment },
        holding: None,
        ..known.config
    };
    KnownTopic { topic: known.topic.clone(), config, subjects: [None, None] }
}

/// Refuses a valid batch, as it will be stored, if a record's time is malformed or too distant.
pub(crate) async fn check_times(
    call: &Call,
    topic: &str,
    holding: &Holding,
    header: &BatchHeader,
    batch: &Bytes,
) -> Result<(), RefusedBatch> {
    let shard = &call.broker.shard;
    // The validation may have used up this step.
    shard.yield_if_needed().await;
    let (header, window) = (*header, (shard.now().wall, holding.max_delay_ms));
    let quick = (batch.len() <= QUICK).then(|| faults(&header, batch, QUICK as u64, window));
    let found = match quick {
        Some(Ok(found)) => Ok(found),
        _ => {
            let batch = batch.clone();
            shard.offload(move || faults(&header, &batch, MAX_EXPANDED, window)).await
        }
    };
    match found {
        Ok(found) => {
            if let Some((_, why)) = found.first() {
                log(call, topic, why);
            }
            refusal(found).map_or(Ok(()), Err)
        }
        Err(RecordsError::Decompress(DecompressError::TooLarge { limit })) => {
            let why = format!(
                "A batch for a holding topic may expand to {limit} bytes; lower batch.size, or \
                 send large records uncompressed."
            );
            Err(call.refuse(Limit::BatchExpansion, ErrorCode::MessageTooLarge, why).into())
        }
        Err(error) => Err(RefusedBatch::from(&Invalid::Records(error))),
    }
}

/// librdkafka shows its user only the error's code. What `why` has from the client is escaped.
fn log(call: &Call, topic: &str, why: &str) {
    if let Some(suppressed) = call.broker.bad_time_log.admit(call.broker.shard.instant()) {
        let (client, peer) = (&*call.client_id, tracing::field::display(call.client.peer));
        tracing::warn!(topic, client, peer, suppressed, "a record cannot be scheduled: {why}");
    }
}

/// The first records with a bad time. A compressed batch may expand to `limit` bytes.
fn faults(
    header: &BatchHeader,
    batch: &[u8],
    limit: u64,
    (now, max_delay_ms): (Timestamp, u64),
) -> Result<Vec<Fault>, RecordsError> {
    let (records, mut found) = (Records::open(header, batch, limit)?, Vec::new());
    for (index, record) in records.iter().enumerate() {
        found.extend(fault(record?, now, max_delay_ms).map(|why| (index, why)));
        if found.len() == MAX_REJECTIONS {
            break;
        }
    }
    Ok(found)
}

fn fault(record: Record<'_>, now: Timestamp, max_delay_ms: u64) -> Option<String> {
    if record.headers.count() > MAX_HEADERS {
        return Some(format!("it has more than {MAX_HEADERS} headers"));
    }
    let mut names = record.headers.map(|(name, _)| name);
    let due = match schedule::due(record.timestamp, record.headers) {
        Ok(Some(due)) => due,
        Ok(None) => return names.find_map(slip),
        Err(bad) => return Some(bad.to_string()),
    };
    let timestamp = record.timestamp.0;
    if timestamp < MIN_TIMESTAMP_MS
        && names.any(|name| name.eq_ignore_ascii_case(DELIVER_AFTER.as_bytes()))
    {
        return Some(format!(
            "{DELIVER_AFTER} counts from its timestamp {timestamp}, which is too small for \
             milliseconds, and may be seconds; give milliseconds since 1970, or let the producer \
             set the timestamp"
        ));
    }
    let delay = u64::try_from(due.ms_since(now)).ok()?;
    (delay > max_delay_ms).then(|| {
        format!(
            "it is due in {delay} ms, and the topic's {MAX_DELAY_MS} is {max_delay_ms}; give an \
             earlier time, or raise that config"
        )
    })
}

/// The fault of a name that differs from a time header's only in its punctuation, its spaces or
/// the prefix `x-`. The scheduler would overlook that header, and send the record at once.
fn slip(name: &[u8]) -> Option<String> {
    fn letters(name: &[u8]) -> impl Iterator<Item = u8> {
        name.iter().copied().filter(u8::is_ascii_alphanumeric).map(|it| it.to_ascii_lowercase())
    }
    if name.len() > MAX_SLIP_BYTES {
        return None;
    }
    let prefix = usize::from(letters(name).next() == Some(b'x'));
    let is_meant = |header: &&str| letters(name).skip(prefix).eq(letters(header.as_bytes()));
    let meant = [DELIVER_AT, DELIVER_AFTER].into_iter().find(is_meant)?;
    let shown = name.escape_ascii();
    Some(format!("the header \"{shown}\" gives it no time; name that header {meant}"))
}

fn refusal(faults: Vec<Fault>) -> Option<RefusedBatch> {
    let (first, why) = faults.first()?;
    let message = format!("Record {first} of the batch cannot be scheduled: {why}.");
    let records = faults.into_iter().map(|(index, why)| BatchIndexAndErrorMessage {
        batch_index: index as i32,
        batch_index_error_message: Some(Str::from(why)),
    });
    let error = ApiError::new(ErrorCode::InvalidRecord, message);
    Some(RefusedBatch { error, records: records.collect(), tells_start: true })
}

#[cfg(test)]
mod tests {
    use corelog_core::record::{BatchBuilder, Codec, NewRecord};

    use super::*;
    use crate::produce::refusal::REJECTION;

    const NOW: Timestamp = Timestamp(1_800_000_000_000);

    /// Of a batch with one header for each record, in a topic that allows a minute.
    fn read(codec: Codec, all: &[(&str, &str)], limit: u64) -> Result<Vec<Fault>, RecordsError> {
        let mut builder = BatchBuilder::new(codec);
        for (name, value) in all {
            let headers = [(*name, Some(value.as_bytes()))];
            builder.append(NewRecord { timestamp: NOW, key: None, value: None, headers: &headers });
        }
        let batch = builder.build().expect("it is small");
        faults(&BatchHeader::parse(&batch).expect("it is a batch"), &batch, limit, (NOW, 60_000))
    }

    #[test]
    fn a_malformed_or_too_distant_time_refuses_its_batch_and_names_its_record() {
        let all = [
            ("trace", "soon"),
            (DELIVER_AFTER, "1m"),
            (DELIVER_AFTER, "60001ms"),
            (DELIVER_AT, "2020-01-01T00:00:00Z"),
            (DELIVER_AT, "soon"),
        ];
        for codec in [Codec::None, Codec::Gzip] {
            assert!(refusal(read(codec, &all[..2], MAX_EXPANDED).unwrap()).is_none());
            let refused = refusal(read(codec, &all, MAX_EXPANDED).unwrap()).unwrap();
            assert_eq!(Vec::from_iter(refused.records.iter().map(|it| it.batch_index)), [2, 4]);
            assert_eq!(refused.error.code, ErrorCode::InvalidRecord);
            let start = "Record 2 of the batch cannot be scheduled: it is due in 60001 ms";
            assert!(refused.error.message.is_some_and(|text| text.starts_with(start)));
        }
    }

    #[test]
    fn a_time_that_would_be_overlooked_or_count_from_1970_is_refused() {
        let seconds = Timestamp(NOW.0 / 1_000);
        for (timestamp, names, expected) in [
            (NOW, &["deliver_after"][..], Some("name that header deliver-after")),
            (NOW, &["trace", "deliverAt"], Some("\"deliverAt\" gives it no time")),
            (NOW, &["deliver.at"], Some("name that header deliver-at")),
            (NOW, &["X-Deliver-At"], Some("name that header deliver-at")),
            (NOW, &[" deliver-after\n"], Some("\" deliver-after\\n\"")),
            (NOW, &["deliver_at", DELIVER_AFTER], None),
            (NOW, &["delivered-at", "deliver-attempts", "x", ""], None),
            (seconds, &["Deliver-After"], Some("1800000000, which is too small")),
            (seconds, &[DELIVER_AT], None),
            (seconds, &["trace"], None),
        ] {
            let value = |name: &str| if name == DELIVER_AT { "2020-01-01T00:00:00Z" } else { "1s" };
            let headers = Vec::from_iter(names.iter().map(|&it| (it, Some(value(it).as_bytes()))));
            let mut builder = BatchBuilder::new(Codec::None);
            builder.append(NewRecord { timestamp, key: None, value: None, headers: &headers });
            let batch = builder.build().unwrap();
            let header = BatchHeader::parse(&batch).unwrap();
            let found = faults(&header, &batch, MAX_EXPANDED, (NOW, 60_000)).unwrap();
            match (found.first(), expected) {
                (Some((_, why)), Some(part)) => assert!(why.contains(part), "{why}"),
                (None, None) => {}
                _ => panic!("{names:?}: {found:?}"),
            }
        }
    }

    #[test]
    fn a_record_has_a_bounded_number_of_headers() {
        for (count, expected) in [(MAX_HEADERS, 0), (MAX_HEADERS + 1, 1)] {
            let (mut builder, headers) = (BatchBuilder::new(Codec::None), vec![("", None); count]);
            builder.append(NewRecord { timestamp: NOW, key: None, value: None, headers: &headers });
            let batch = builder.build().unwrap();
            let found =
                faults(&BatchHeader::parse(&batch).unwrap(), &batch, MAX_EXPANDED, (NOW, 0));
            assert_eq!(found.unwrap().len(), expected);
        }
    }

    #[test]
    fn the_memory_for_a_batch_and_its_faults_is_bounded() {
        let unprintable = "\u{1}".repeat(100);
        let all = vec![(DELIVER_AT, unprintable.as_str()); MAX_REJECTIONS + 1];
        let found = read(Codec::Gzip, &all, MAX_EXPANDED).unwrap();
        assert_eq!(found.len(), MAX_REJECTIONS);
        assert!(size_of::<BatchIndexAndErrorMessage>() + 2 * found[0].1.len() <= REJECTION);
        let too_large = read(Codec::Gzip, &all, QUICK as u64);
        assert!(matches!(
            too_large,
            Err(RecordsError::Decompress(DecompressError::TooLarge { .. }))
        ));
    }
}
