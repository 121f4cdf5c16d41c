//! ShareFetch: a member of a share group acknowledges records and acquires the next ones. The two
//! overlap, and the response waits for both. As in a Fetch, records are not copied into it.

use std::collections::BTreeMap;
use std::mem;

use corelog_core::id::{TopicId, TopicPartition};
use corelog_core::io::share::{Acquire, Acquired, AcquiredRange};
use corelog_core::log::Piece;
use corelog_core::metadata::Image;
use corelog_drive::{Answer, Charge, Close};
use corelog_metrics::usage::Use;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::share_fetch::{
    AcquiredRecords, ShareFetchPartitionResponse, ShareFetchRequest, ShareFetchResponse,
    ShareFetchTopicResponse,
};
use corelog_wire::records::Records;

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::cost::{Cost, ElementLimit, ONE_STEP};
use crate::limits::Limit;
use crate::share::acknowledge::{Acknowledging, Results};
use crate::share::acquire::acquire;
use crate::share::request::{self, Leaders};
use crate::share_sessions::{
    Changes, Entry, FINAL_EPOCH, INITIAL_EPOCH, Member, PartitionKey, SessionError,
};
use crate::translate::ApiError;
use crate::{share_groups, share_state};

/// The longest delay of a refusal by a limit on sessions. The delay paces the client's retries.
const MAX_REFUSAL_MS: i32 = 5_000;

/// Partitions of a session that the fixed cost of a request covers.
const FREE_PARTITIONS: usize = 1;

/// A response that is being made.
#[derive(Default)]
struct Draft {
    rows: BTreeMap<PartitionKey, ShareFetchPartitionResponse>,
    leaders: Leaders,
    /// The batches for the holes of the response.
    records: Vec<Vec<Piece>>,
    /// Their memory.
    charge: Option<Charge>,
    /// Acquired ranges in the response.
    ranges: usize,
    /// Whether the response lists every partition of the session.
    is_full: bool,
    /// Partitions whose [`Entry::is_due`] has changed.
    changed: Vec<Entry>,
}

impl Handler for ShareFetchRequest {
    const COST: Cost<Self> = Cost {
        per_element: request::ELEMENT_BYTES,
        extra: |_, request| request::memory(&request.topics),
    };

    const ELEMENTS: Option<ElementLimit<Self>> = Some(ElementLimit {
        max: |_| request::MAX_ELEMENTS,
        code: ErrorCode::InvalidRequest,
        refuse,
    });

    const DENIAL: Option<Denial<Self>> = Some(Denial {
        resource: |request, _| request.group_id.as_deref().unwrap_or_default(),
        refuse,
    });

    async fn handle(mut self, mut call: Call) -> Result<Answer, Close> {
        let (image, epoch) = (call.broker.image(), self.share_session_epoch);
        let (member, entries) = match enter_session(&call, &image, &self).await {
            Ok(session) => session,
            Err(code) => return Box::pin(respond_failed(call, self, code)).await,
        };
        if epoch == INITIAL_EPOCH {
            share_state::ensure_topic(&call.broker).await;
        }
        // Before anything is acquired or acknowledged, since this may wait for memory.
        if entries.len() > FREE_PARTITIONS {
            call.grow(entries.len() as u64 * request::PARTITION_BYTES).await;
        }
        let mut acknowledging = None;
        if has_acknowledgements(&self) {
            let (topics, may_renew) = (mem::take(&mut self.topics), self.is_renew_ack);
            acknowledging =
                Some(Acknowledging::begin(&call, &image, &member, topics, may_renew).await);
        }
        let mut draft = Draft { is_full: epoch == INITIAL_EPOCH, ..Draft::default() };
        // A renewal must be answered before its locks expire, so it fetches nothing.
        if !self.is_renew_ack {
            draft.fetch(&call, &image, &member, entries, limits(&call, &self)).await;
        }
        if let Some(acknowledging) = acknowledging {
            draft.add_acknowledgements(&call, acknowledging.finish(&call, &member).await).await;
        }
        if epoch == FINAL_EPOCH {
            request::close(&call, &member);
        } else if !draft.changed.is_empty() {
            call.broker.share_sessions.mark(&member, &draft.changed);
        }
        let lock_ms = request::lock_ms(&call, &image, &member);
        draft.respond(call, lock_ms).await
    }
}

fn refuse(request: ShareFetchRequest, _: i16, error: ApiError) -> ShareFetchResponse {
    failed(request::refusal(request.group_id.as_deref(), &error))
}

fn failed(error_code: ErrorCode) -> ShareFetchResponse {
    let error_message = Some(share_groups::message_of(error_code));
    ShareFetchResponse { error_code, error_message, ..ShareFetchResponse::default() }
}

async fn respond_failed(
    call: Call,
    request: ShareFetchRequest,
    error_code: ErrorCode,
) -> Result<Answer, Close> {
    let shard = &call.broker.shard;
    shard.free(request.topics).await;
    if error_code == ErrorCode::ShareSessionLimitReached {
        let delay_ms = request.max_wait_ms.clamp(0, MAX_REFUSAL_MS) as u64;
        shard.sleep_until(shard.instant().plus_ms(delay_ms)).await;
    }
    call.respond(failed(error_code)).await
}

fn has_acknowledgements(request: &ShareFetchRequest) -> bool {
    let mut partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.any(|partition| !partition.acknowledgement_batches.is_empty())
}

/// Opens or continues the request's session. Returns its member and the partitions to fetch.
async fn enter_session(
    call: &Call,
    image: &Image,
    request: &ShareFetchRequest,
) -> Result<(Member, Vec<Entry>), ErrorCode> {
    let name = request::name(image, request.group_id.as_deref(), request.member_id.as_deref())?;
    let (broker, epoch) = (&call.broker, request.share_session_epoch);
    let amounts = [request.max_bytes, request.min_bytes, request.max_records, request.max_wait_ms];
    if request.is_renew_ack && amounts != [0; 4]
        || epoch == INITIAL_EPOCH && has_acknowledgements(request)
        || !matches!(request.share_acquire_mode, 0 | 1)
    {
        return Err(ErrorCode::InvalidRequest);
    }
    let mut changes = Changes::default();
    for topic in &request.topics {
        for partition in &topic.partitions {
            broker.shard.yield_if_needed().await;
            changes.added.insert((TopicId(topic.topic_id.0), partition.partition_index));
        }
    }
    for topic in &request.forgotten_topics_data {
        let id = TopicId(topic.topic_id.0);
        changes.forgotten.extend(topic.partitions.iter().map(|index| (id, *index)));
    }
    let table = &broker.share_sessions;
    let entered = match epoch {
        INITIAL_EPOCH => {
            let max = broker.config.groups.coordinator.share.max_sessions;
            call.client.share_sessions.open((&broker.shard, table), name, &changes.added, max)
        }
        FINAL_EPOCH => table.resume(name, epoch).map(|member| (member, Vec::new())),
        _ => table.fetch(name, epoch, &changes),
    };
    let (member, mut entries) = entered.map_err(|error| {
        if let SessionError::Full(why) = &error {
            call.log_limit(Limit::ShareSessions, why);
        }
        request::session_code(&error)
    })?;
    // Each partition gets its turn to be first, since the first may fill the response.
    let first = (epoch.unsigned_abs() as usize).checked_rem(entries.len()).unwrap_or(0);
    entries.rotate_left(first);
    Ok((member, entries))
}

/// `None` if the request wants no records, or if its quota is overdrawn.
fn limits(call: &Call, request: &ShareFetchRequest) -> Option<Acquire> {
    let positive = |amount: i32| u32::try_from(amount).ok().filter(|amount| *amount > 0);
    let max_records = positive(request.max_records)?;
    // A negative limit still yields the first batch.
    let max_bytes = (request.max_bytes != 0).then(|| positive(request.max_bytes).unwrap_or(1))?;
    let allowed = call.client.throttle.fetch_bytes()?.min(call.broker.config.fetch_max_bytes);
    let wait_ms = positive(request.max_wait_ms);
    Some(Acquire {
        max_records,
        max_bytes: max_bytes.min(allowed).max(1),
        batch_size: positive(request.batch_size).unwrap_or(max_records),
        is_exact: request.share_acquire_mode == 1,
        deadline: wait_ms.map(|ms| call.broker.shard.instant().plus_ms(ms.into())),
    })
}

impl Draft {
    /// Acquires records of the session's partitions.
    async fn fetch(
        &mut self,
        call: &Call,
        image: &Image,
        member: &Member,
        entries: Vec<Entry>,
        limits: Option<Acquire>,
    ) {
        let shard = &call.broker.shard;
        let (mut readable, mut partitions) = (Vec::new(), Vec::new());
        for entry in entries {
            shard.yield_if_needed().await;
            match request::find(call, image, entry.key) {
                Ok(partition) => {
                    call.meter.uses(partition.topic, Use::Read);
                    readable.push(entry);
                    partitions.push(partition);
                }
                Err(code) => self.add_error(call, image, entry, code),
            }
        }
        let Some(limits) = limits.filter(|_| !partitions.is_empty()) else { return };
        let (results, charge) = acquire(shard, member, &partitions, limits).await;
        self.charge = Some(charge);
        for ((entry, partition), result) in readable.into_iter().zip(partitions).zip(results) {
            shard.yield_if_needed().await;
            match result {
                Ok(acquired) => {
                    if !acquired.ranges.is_empty() {
                        call.meter.delivered(&member.group, &acquired.ranges);
                    }
                    self.add_records(call, entry, partition, acquired);
                }
                Err(error) => self.add_error(call, image, entry, request::error(error).code),
            }
        }
        call.client.throttle.fetched(|| self.records.iter().flatten().map(Piece::len).sum());
    }

    fn row(&mut self, key: PartitionKey) -> &mut ShareFetchPartitionResponse {
        let row = || ShareFetchPartitionResponse { partition_index: key.1, ..Default::default() };
        self.rows.entry(key).or_insert_with(row)
    }

    /// The response after the error lists the partition too, so that the client sees it recover.
    fn add_error(&mut self, call: &Call, image: &Image, entry: Entry, code: ErrorCode) {
        call.meter.failed(image.topic_by_id(entry.key.0).map(|topic| topic.id), code);
        let leader = self.leaders.of(call, entry.key, code);
        let row = self.row(entry.key);
        (row.error_code, row.current_leader) = (code, leader);
        row.error_message = Some(share_groups::message_of(code));
        if !entry.is_due && !self.is_full {
            self.changed.push(Entry { is_due: true, ..entry });
        }
    }

    fn add_records(&mut self, call: &Call, entry: Entry, at: TopicPartition, acquired: Acquired) {
        if entry.is_due {
            self.changed.push(Entry { is_due: false, ..entry });
        }
        if acquired.ranges.is_empty() {
            call.meter.polled(at.topic);
            if entry.is_due || self.is_full {
                self.row(entry.key);
            }
            return;
        }
        let (id, len) = (self.records.len() as u32, acquired.bytes() as u32);
        call.client.count_traffic(&call.broker.shard, at, len);
        call.meter.fetched(at.topic, len.into());
        let range = |&AcquiredRange { first, last, delivery_count }: &AcquiredRange| {
            AcquiredRecords { first_offset: first.0, last_offset: last.0, delivery_count }
        };
        let row = self.row(entry.key);
        row.records = Records::Hole { id, len };
        row.acquired_records = acquired.ranges.iter().map(range).collect();
        self.ranges += acquired.ranges.len();
        self.records.push(acquired.pieces);
    }

    async fn add_acknowledgements(&mut self, call: &Call, results: Results) {
        for (key, error) in results {
            call.broker.shard.yield_if_needed().await;
            let row = self.row(key);
            (row.acknowledge_error_code, row.acknowledge_error_message) =
                error.map(share_groups::fields).unwrap_or_default();
        }
    }

    async fn respond(self, call: Call, lock_ms: i32) -> Result<Answer, Close> {
        let Draft { rows, leaders, mut records, charge, ranges, .. } = self;
        let topic = |topic_id, partitions| ShareFetchTopicResponse { topic_id, partitions };
        let response = ShareFetchResponse {
            throttle_time_ms: call.throttle_time_ms(),
            acquisition_lock_timeout_ms: lock_ms,
            responses: request::by_topic(rows, topic),
            node_endpoints: leaders.endpoints(),
            ..ShareFetchResponse::default()
        };
        let Some(mut records_charge) = charge else { return call.respond(response).await };
        let is_quick = call.is_quick() && ranges < ONE_STEP;
        let (shard, header, charge) = (&call.broker.shard, call.header, call.charge);
        let finish = move || {
            let pieces = header.encode_with(&response, &mut records)?;
            records_charge.settle_answer(&pieces);
            drop(charge);
            Ok(Answer { pieces, charge: Some(records_charge) })
        };
        match is_quick {
            true => finish(),
            false => shard.offload(finish).await,
        }
    }
}
