//! A follower's requests to a leader: Fetch and ListOffsets.

use std::collections::BTreeMap;

use bytes::Bytes;
use corelog_core::id::{BrokerEpoch, LeaderEpoch, Offset};
use corelog_core::io::peer::{
    LogBound, OffsetQuestion, PeerError, PeerFailure, PeerResponse, ReplicaFetch, ReplicaFetchPart,
    ReplicaFetched,
};
use corelog_core::limits::HIGHEST_END;
use corelog_core::log::EpochEnd;
use corelog_wire::messages::fetch::{
    FetchPartition, FetchRequest, FetchTopic, ForgottenTopic, PartitionData, ReplicaState,
};
use corelog_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use corelog_wire::records::Records;
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::peers::call::{PeerCall, ResponseOf, Sender, grouped, int32, partition_of, wire_index};
use crate::peers::errors::{MISSING, accepted, malformed, result_of};
use crate::replica_id::DEBUGGING;

/// The first version of Fetch with topic ids (KIP-516).
pub(super) const TOPIC_IDS_FROM: i16 = 13;

/// The first version of Fetch with the follower's broker epoch (KIP-903).
const REPLICA_STATE_FROM: i16 = 15;

/// Bytes by which a Fetch response may exceed its `max_bytes`. A leader sends the first batch
/// whole, whatever its size.
const OVERSIZE_BYTES: usize = 1 << 30;

/// The timestamps of ListOffsets that ask for the ends of a log.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const EARLIEST_LOCAL: i64 = -4;

/// An empty Fetch that names the replica in the way of its version.
pub(super) fn replica_request(sender: &Sender, epoch: BrokerEpoch, version: i16) -> FetchRequest {
    if version < REPLICA_STATE_FROM {
        return FetchRequest { replica_id: sender.id, ..Default::default() };
    }
    let replica_state = ReplicaState { replica_id: sender.id, replica_epoch: epoch.0 };
    FetchRequest { replica_state, ..Default::default() }
}

pub(super) fn diverging(part: &PartitionData) -> Result<Option<EpochEnd>, PeerFailure> {
    match (part.diverging_epoch.epoch, part.diverging_epoch.end_offset) {
        (..0, _) => Ok(None),
        (epoch, end @ 0..) => Ok(Some(EpochEnd { epoch: LeaderEpoch(epoch), end: Offset(end) })),
        (epoch, end) => Err(malformed(format!("diverging epoch {epoch} ends at offset {end}"))),
    }
}

/// A slice of the response's frame.
pub(super) fn records(records: Option<Records>) -> Bytes {
    match records {
        Some(Records::Bytes(bytes)) => bytes,
        Some(Records::Hole { .. }) => unreachable!("a decoded message has no holes"),
        None => Bytes::new(),
    }
}

impl PeerCall for ReplicaFetch {
    type Request = FetchRequest;
    const MIN_VERSION: i16 = TOPIC_IDS_FROM;

    fn elements(&self) -> usize {
        self.parts.len() + self.forgotten.len()
    }

    fn max_response_bytes(&self) -> usize {
        self.max_bytes as usize + OVERSIZE_BYTES
    }

    fn request(&self, sender: &Sender, version: i16) -> FetchRequest {
        // The leader fills the response in the order of the request, so a topic may recur.
        let runs = self.parts.chunk_by(|one, next| one.partition.topic == next.partition.topic);
        let topics = runs.map(|run| FetchTopic {
            topic: Str::new(),
            topic_id: Uuid(run[0].partition.topic.0),
            partitions: run.iter().map(fetch_partition).collect(),
        });
        let forgotten = self.forgotten.iter().map(|one| (Uuid(one.topic.0), wire_index(*one)));
        let forgotten = grouped(forgotten).map(|(topic_id, partitions)| ForgottenTopic {
            topic: Str::new(),
            topic_id,
            partitions,
        });
        FetchRequest {
            max_wait_ms: int32(self.max_wait_ms),
            min_bytes: int32(self.min_bytes),
            max_bytes: int32(self.max_bytes),
            session_id: self.session_id,
            session_epoch: self.session_epoch,
            topics: topics.collect(),
            forgotten_topics_data: forgotten.collect(),
            ..replica_request(sender, self.broker_epoch, version)
        }
    }

    fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure> {
        accepted(response.error_code)?;
        let count = response.responses.iter().map(|topic| topic.partitions.len()).sum();
        let mut results = Vec::with_capacity(count);
        for topic in response.responses {
            for part in topic.partitions {
                let partition = partition_of(topic.topic_id, part.partition_index)?;
                let result = match result_of(part.error_code) {
                    Ok(()) => Ok(ReplicaFetched {
                        high_watermark: Offset(part.high_watermark),
                        log_start: Offset(part.log_start_offset),
                        purged: Offset(part.purged_offset.clamp(0, HIGHEST_END.0)),
                        diverging: diverging(&part)?,
                        records: records(part.records),
                    }),
                    Err(error) => Err(error),
                };
                results.push((partition, result));
            }
        }
        Ok(PeerResponse::Fetch(response.session_id, results))
    }
}

/// A fetch with the debugging replica id. Followers serve it too, and it reports no progress.
pub(super) struct RepairFetch(pub(super) ReplicaFetch);

impl PeerCall for RepairFetch {
    type Request = FetchRequest;
    const MIN_VERSION: i16 = TOPIC_IDS_FROM;

    fn max_response_bytes(&self) -> usize {
        self.0.max_response_bytes()
    }

    fn request(&self, sender: &Sender, version: i16) -> FetchRequest {
        self.0.request(&Sender { id: DEBUGGING, ..sender.clone() }, version)
    }

    fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure> {
        self.0.response(response)
    }
}

fn fetch_partition(part: &ReplicaFetchPart) -> FetchPartition {
    FetchPartition {
        partition: wire_index(part.partition),
        current_leader_epoch: part.epoch.0,
        fetch_offset: part.offset.0,
        last_fetched_epoch: part.last_epoch.map_or(-1, |epoch| epoch.0),
        log_start_offset: part.log_start.0,
        partition_max_bytes: int32(part.max_bytes),
        ..Default::default()
    }
}

pub(super) struct ListOffsets(pub(super) Vec<OffsetQuestion>);

impl PeerCall for ListOffsets {
    type Request = ListOffsetsRequest;
    /// The first with the current leader epoch.
    const MIN_VERSION: i16 = 4;

    fn elements(&self) -> usize {
        self.0.len()
    }

    fn request(&self, sender: &Sender, _: i16) -> Self::Request {
        let parts =
            self.0.iter().map(|OffsetQuestion { partition: (name, index), epoch, bound }| {
                let part = ListOffsetsPartition {
                    partition_index: *index,
                    current_leader_epoch: epoch.0,
                    timestamp: match bound {
                        LogBound::Start => EARLIEST,
                        LogBound::LocalStart => EARLIEST_LOCAL,
                        LogBound::End | LogBound::HighWatermark => LATEST,
                        LogBound::At(timestamp) => timestamp.0.max(0),
                        LogBound::EpochEnd(_) => unreachable!("another API asks for that"),
                    },
                };
                (&**name, part)
            });
        let topics = grouped(parts)
            .map(|(name, partitions)| ListOffsetsTopic { name: name.into(), partitions });
        let is_consumer = self.0.iter().any(|one| one.bound == LogBound::HighWatermark);
        let replica_id = if is_consumer { -1 } else { sender.id };
        ListOffsetsRequest { replica_id, topics: topics.collect(), ..Default::default() }
    }

    fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure> {
        let mut results = BTreeMap::new();
        for topic in &response.topics {
            for part in &topic.partitions {
                let offset = match part.offset {
                    offset @ 0.. => Ok(Offset(offset)),
                    _ => Err(PeerError::OffsetNotAvailable),
                };
                let result = result_of(part.error_code).and(offset);
                results.insert((&*topic.name, part.partition_index), result);
            }
        }
        let ordered = self.0.iter().map(|OffsetQuestion { partition: (name, index), .. }| {
            results.get(&(&**name, *index)).copied().unwrap_or(Err(MISSING))
        });
        Ok(PeerResponse::ListOffsets(ordered.collect()))
    }
}
