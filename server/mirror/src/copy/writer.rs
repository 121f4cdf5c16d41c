//! The tasks that change local logs: appends, and log starts.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use corelog_client::failure::refusal;
use corelog_client::nonblocking::{Error, Target};
use corelog_metadata::mirror::GROUP;
use corelog_metadata::schedule;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use corelog_wire::messages::produce::{
    PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData,
};

use super::checkpoints::metadata;
use super::lag::Millis;
use super::pacer::FETCH_BYTES;
use super::place::{Id, Place, by_topic};
use super::table::{QUEUE_BYTES, Queued, Shared, Table};
use crate::report::{Answer, Query};

/// The line that each appending task serves.
pub(super) const LINES: [usize; 5] = [0, 0, 0, 0, 1];
/// The longest that a partition without its followers holds up the others of a request, once.
const TIMEOUT_MS: i32 = 1_000;
const PARTITIONS_MAX: usize = 1_000;
const TRIM_INTERVAL: Duration = Duration::from_secs(1);
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// One partition's part of a request.
struct Append {
    id: Id,
    place: Place,
    runs: Vec<Queued>,
    bytes: usize,
}

pub(super) async fn append(shared: Arc<Shared>, line: usize) {
    loop {
        let appends = take(&mut shared.table(), line);
        if appends.is_empty() {
            shared.signals.append[line].notified().await;
            continue;
        }
        let result = shared.local.call(Target::Any, &request(&appends)).await;
        settle(&mut shared.table(), appends, &result);
    }
}

/// Small runs of a partition are joined. A run that is larger than a fetch goes alone.
fn take(table: &mut Table, line: usize) -> Vec<Append> {
    let (mut appends, mut total) = (Vec::new(), 0);
    while let Some(id) = table.to_append[line].pop_front() {
        let Some(slot) = table.slots.get(&id) else { continue };
        let first = slot.queue.front().expect("a partition in line has batches").batches.len();
        if total > 0 && total + first > FETCH_BYTES || appends.len() == PARTITIONS_MAX {
            table.to_append[line].push_front(id);
            break;
        }
        let mut append = Append { id, place: slot.local.clone(), runs: Vec::new(), bytes: 0 };
        let most = first.max(2 * QUEUE_BYTES);
        table.update(id, |slot, _| {
            while let Some(run) =
                slot.queue.pop_front_if(|run| append.bytes + run.batches.len() <= most)
            {
                append.bytes += run.batches.len();
                append.runs.push(run);
            }
        });
        total += append.bytes;
        appends.push(append);
    }
    appends.sort_by_key(|append| append.place.topic_id);
    appends
}

fn request(appends: &[Append]) -> ProduceRequest {
    let partitions = appends.iter().map(|Append { place, runs, .. }| {
        let records = match &runs[..] {
            [only] => only.batches.clone(),
            _ => Bytes::from(Vec::from_iter(runs.iter().map(|run| &run.batches[..])).concat()),
        };
        (place, PartitionProduceData { index: place.index, records: Some(records) })
    });
    let topic =
        |name, topic_id, partition_data| TopicProduceData { name, topic_id, partition_data };
    let topic_data = by_topic(partitions, topic);
    ProduceRequest { transactional_id: None, acks: -1, timeout_ms: TIMEOUT_MS, topic_data }
}

fn settle(table: &mut Table, appends: Vec<Append>, result: &Result<ProduceResponse, Error>) {
    let mut answers = HashMap::new();
    for topic in result.iter().flat_map(|response| &response.responses) {
        answers
            .extend(topic.partition_responses.iter().map(|one| ((topic.topic_id, one.index), one)));
    }
    for Append { id, place, runs, bytes } in appends {
        let end = runs.last().expect("an append has batches").end;
        let failure = match (answers.get(&(place.topic_id, place.index)), result) {
            (Some(one), _) if one.error_code != ErrorCode::None => {
                Some((Some(one.error_code), refusal(one.error_code, one.error_message.as_ref())))
            }
            (Some(one), _) if one.base_offset == end => None,
            (_, Ok(_)) => Some((None, format!("the log does not confirm its end, {end}"))),
            (_, Err(error)) => Some((None, error.to_string())),
        };
        if failure.is_none() {
            table.copied_bytes += bytes as u64;
        }
        table.update(id, |slot, now| {
            slot.is_appending = false;
            let Some((code, why)) = failure else { return slot.machine.appended(end) };
            tracing::debug!("cannot append to {}-{}: {why}", place.topic, place.index);
            slot.queue.clear();
            slot.machine.not_appended(code, &why, now);
        });
    }
}

/// Has the log starts follow the source's. What fails is due again in the next round.
pub(super) async fn trim(shared: Arc<Shared>) {
    loop {
        tokio::time::sleep(TRIM_INTERVAL).await;
        Box::pin(cap(&shared)).await;
        if shared.table().slots.values().all(|slot| slot.machine.deleted_before().is_none()) {
            continue;
        }
        let (released, now) = (Box::pin(released(&shared)).await, shared.now());
        let due = Vec::from_iter(shared.table().slots.iter_mut().filter_map(|(id, slot)| {
            slot.machine.trim(released, now).map(|offset| (*id, slot.local.clone(), offset))
        }));
        for some in due.chunks(PARTITIONS_MAX) {
            let request = trim_request(some);
            let Ok(response) = shared.local.call(Target::Any, &request).await else { break };
            let ids: HashMap<_, _> = some.iter().map(|one| (one.1.key(), one.0)).collect();
            let mut table = shared.table();
            for topic in response.topics {
                for one in topic.partitions.iter().filter(|one| one.error_code == ErrorCode::None) {
                    if let Some(&id) = ids.get(&(topic.name.clone(), one.partition_index)) {
                        table.update(id, |slot, _| slot.machine.trimmed(one.low_watermark));
                    }
                }
            }
        }
    }
}

/// Gives the local progress to the partitions of holding topics that have something to delete.
async fn cap(shared: &Shared) {
    let wanting = Vec::from_iter(
        shared
            .table()
            .slots
            .iter()
            .filter(|(_, slot)| slot.machine.wants_progress())
            .map(|(id, slot)| (*id, slot.local.clone())),
    );
    for some in wanting.chunks(PARTITIONS_MAX) {
        let texts = metadata(shared, schedule::GROUP, some).await;
        let (mut table, now) = (shared.table(), shared.now());
        for ((id, _), text) in some.iter().zip(texts) {
            if let Some(slot) = table.slots.get_mut(id) {
                slot.machine.cap(text.ok().flatten().as_deref(), now);
            }
        }
    }
}

/// The latest time of whose offsets the sync holds none back, if the syncing node tells it.
async fn released(shared: &Shared) -> Option<Millis> {
    let request = Query::Released(shared.table().work.mirror.name.clone()).request();
    let (client, asked) = (shared.local.with_timeout(QUERY_TIMEOUT), shared.now());
    let response = client.call(Target::Group(GROUP), &request).await.ok();
    let json = response.and_then(|response| response.mirrors).unwrap_or_default();
    let Ok(Answer::Released(Some(age_ms))) = serde_json::from_slice(&json) else {
        client.forget_group(GROUP);
        return None;
    };
    Some(asked.saturating_sub_unsigned(age_ms))
}

fn trim_request(due: &[(Id, Place, i64)]) -> DeleteRecordsRequest {
    let partitions = due.iter().map(|(_, place, offset)| {
        (place, DeleteRecordsPartition { partition_index: place.index, offset: *offset })
    });
    let topics =
        by_topic(partitions, |name, _, partitions| DeleteRecordsTopic { name, partitions });
    DeleteRecordsRequest { topics, timeout_ms: TIMEOUT_MS }
}
