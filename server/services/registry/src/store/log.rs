//! Reads and appends the batches of `_schemas`. Requests name the topic by its id, so they cannot
//! reach a topic that was deleted and created again.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use corelog_base::id::{Offset, Timestamp};
use corelog_base::record::retain::is_placeholder;
use corelog_base::record::{self, BatchBuilder, Codec, NewRecord, Record, Records};
use corelog_client::nonblocking::{Client, Target};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use corelog_wire::messages::produce::{
    PartitionProduceData, PartitionProduceResponse, ProduceRequest, TopicProduceData,
};

use super::{Position, REQUEST_TIME, TOPIC};
use crate::record::Raw;

pub(super) const LEADER: Target<'static> = Target::Leader(TOPIC, 0);

/// Bytes of one fetch. A larger batch comes whole.
const FETCH_BYTES: i32 = 256 << 10;

/// Bytes of one batch after decompression.
const INFLATED_BYTES: u64 = 64 << 20;

/// The header of a batch's first record, by which a writer knows its batch.
const WRITE_HEADER: &str = "corelog.write";

/// The header with the principal whose share of the room a record takes.
const USER_HEADER: &str = "corelog.user";

/// Empty if the record names none.
pub(super) fn user<'a>(record: &Record<'a>) -> &'a str {
    let mut headers = record.headers;
    let value = headers.find(|(name, _)| *name == USER_HEADER.as_bytes()).and_then(|(_, it)| it);
    value.and_then(|value| str::from_utf8(value).ok()).unwrap_or_default()
}

pub(super) async fn offset(client: &Client, timestamp: i64) -> Result<i64, String> {
    let offsets = client.list_offsets(&[(TOPIC, 0)], timestamp).await;
    let offset = offsets.and_then(|mut offsets| offsets.pop().expect("one for each partition"));
    offset.map_err(|error| error.to_string())
}

pub(super) fn fetch_request(from: Position, wait: Duration, bytes: i32) -> FetchRequest {
    let partition = FetchPartition {
        fetch_offset: from.offset,
        partition_max_bytes: bytes,
        ..Default::default()
    };
    let topic =
        FetchTopic { topic: TOPIC.into(), topic_id: from.topic, partitions: vec![partition] };
    FetchRequest {
        max_wait_ms: wait.as_millis() as i32,
        min_bytes: 1,
        max_bytes: bytes,
        topics: vec![topic],
        ..Default::default()
    }
}

/// The batches of a response, which may be none.
pub(super) fn batches(response: &FetchResponse) -> Result<Bytes, ErrorCode> {
    let partition = response.responses.first().and_then(|topic| topic.partitions.first());
    match (response.error_code, partition.map_or(ErrorCode::None, |at| at.error_code)) {
        (ErrorCode::None, ErrorCode::None) => {
            let records = partition.and_then(|partition| partition.records.as_ref()?.as_bytes());
            Ok(records.cloned().unwrap_or_default())
        }
        (ErrorCode::None, code) | (code, _) => Err(code),
    }
}

/// Batches from an offset that is known to be committed.
pub(super) async fn fetch(client: &Client, from: Position) -> Result<Bytes, String> {
    let request = fetch_request(from, REQUEST_TIME / 4, FETCH_BYTES);
    let code = |response: &FetchResponse| match batches(response) {
        // A quota, or a new leader that does not know its high watermark yet.
        Ok(bytes) if bytes.is_empty() => ErrorCode::OffsetNotAvailable,
        Ok(_) => ErrorCode::None,
        Err(code) => code,
    };
    let response = client.retrying(LEADER, &request, code).await;
    batches(&response.map_err(|error| error.to_string())?).map_err(|code| code.to_string())
}

/// The batches of a fetch at `from`, to [`scan`] one by one: all may inflate to gigabytes.
pub(super) fn split(bytes: &Bytes, from: i64) -> Result<Vec<Bytes>, String> {
    let whole = record::split(bytes).map_while(Result::ok);
    let new = whole.filter(|(header, _)| header.next_offset().0 > from);
    let batches = Some(Vec::from_iter(new.map(|(_, batch)| batch))).filter(|all| !all.is_empty());
    batches.ok_or_else(|| no_batch(from))
}

fn no_batch(offset: i64) -> String {
    format!("the leader sent no batch at offset {offset}")
}

/// What [`scan`] has passed.
pub(super) struct Scanned {
    pub(super) next_offset: i64,
    /// Whether compaction has removed a record.
    pub(super) has_gap: bool,
    /// The offset behind the last damaged record that the operator has dropped.
    pub(super) skipped: Option<i64>,
}

/// Visits the data records at or after the offset `from`. With `stops_at_gap`, none after a gap.
pub(super) fn scan(
    bytes: &Bytes,
    from: i64,
    stops_at_gap: bool,
    mut visit: impl FnMut(&Record<'_>),
) -> Result<Scanned, String> {
    let mut scanned = Scanned { next_offset: from, has_gap: false, skipped: None };
    // A response may end with a part of a batch.
    for (header, batch) in record::split(bytes).map_while(Result::ok) {
        let at = header.base_offset.0;
        let damaged = |why: String| match why.contains("not enough memory") {
            true => format!("cannot inflate the batch at {at}: {why}; raise services.memory.bytes"),
            false => format!("the batch at {at} is damaged: {why}"),
        };
        let records = Records::open(&header, &batch, INFLATED_BYTES);
        let records = records.map_err(|error| damaged(error.to_string()))?;
        for record in records.iter() {
            let record = record.map_err(|error| damaged(error.to_string()))?;
            scanned.has_gap |= record.offset.0 > scanned.next_offset;
            if scanned.has_gap && stops_at_gap {
                return Ok(scanned);
            }
            if record.offset.0 >= scanned.next_offset && !header.is_control() {
                visit(&record);
            }
            scanned.next_offset = scanned.next_offset.max(record.offset.0 + 1);
        }
        if is_placeholder(&header) {
            scanned.skipped = Some(header.next_offset().0);
        }
        scanned.has_gap |= header.next_offset().0 > scanned.next_offset;
        scanned.next_offset = scanned.next_offset.max(header.next_offset().0);
    }
    match scanned.next_offset > from {
        true => Ok(scanned),
        false => Err(no_batch(from)),
    }
}

/// One batch whose base offset is the condition of the append. Offset 0 is no condition.
pub(super) fn batch(offset: i64, records: &[Raw], token: u64, user: &str) -> Bytes {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let token = format!("{token:016x}");
    let headers = [(WRITE_HEADER, Some(token.as_bytes())), (USER_HEADER, Some(user.as_bytes()))];
    let mut batch = BatchBuilder::new(Codec::None).base_offset(Offset(offset));
    for (index, Raw { key, value }) in records.iter().enumerate() {
        batch.append(NewRecord {
            timestamp: Timestamp(now.as_millis() as i64),
            key: Some(key),
            value: value.as_deref(),
            headers: &headers[usize::from(index > 0)..1 + usize::from(value.is_some())],
        });
    }
    batch.build().expect("a decision is smaller than 2 GiB")
}

/// Whether the committed batch at a position was made with this token.
pub(super) async fn has_token(client: &Client, at: Position, token: u64) -> Result<bool, String> {
    let (token, mut is_found) = (format!("{token:016x}"), false);
    scan(&fetch(client, at).await?, at.offset, true, |record| {
        let mut headers = record.headers;
        is_found |= record.offset.0 == at.offset
            && headers.any(|(_, value)| value == Some(token.as_bytes()));
    })?;
    Ok(is_found)
}

/// One attempt. After an error the batch may still be appended.
pub(super) async fn append(
    client: &Client,
    at: Position,
    batch: Bytes,
) -> Result<PartitionProduceResponse, String> {
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch) }];
    let request = ProduceRequest {
        transactional_id: None,
        acks: -1,
        timeout_ms: (REQUEST_TIME * 3 / 4).as_millis() as i32,
        topic_data: vec![TopicProduceData {
            name: TOPIC.into(),
            topic_id: at.topic,
            partition_data,
        }],
    };
    let response = client.call(LEADER, &request).await.map_err(|error| error.to_string())?;
    let mut partitions = response.responses.into_iter().flat_map(|topic| topic.partition_responses);
    partitions.next().ok_or_else(|| "the leader's response names no partition".to_owned())
}
