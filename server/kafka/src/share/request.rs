//! What ShareFetch and ShareAcknowledge have in common: their checks, costs and errors.

use std::collections::BTreeMap;

use corelog_core::acl::Operation;
use corelog_core::id::{PartitionIndex, TopicId, TopicPartition};
use corelog_core::io::share::ShareError;
use corelog_core::log::ReadError;
use corelog_core::metadata::Image;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::share_acknowledge::{AcknowledgeTopic, ShareLeader};
use corelog_wire::messages::shared::NodeEndpoint;
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::call::Call;
use crate::cluster_view::LeaderHints;
use crate::cost::{ExtraMemory, ONE_STEP};
use crate::share_sessions::{self, Member, Name, PartitionKey, SessionError};
use crate::topics;
use crate::translate::{self, ApiError};

/// The longest member id: a UUID with its dashes.
const MAX_MEMBER_ID: usize = 36;

/// Elements of a request. Each acknowledged offset may be one.
pub(crate) const MAX_ELEMENTS: usize = 4 * ONE_STEP;

/// Bytes for an element. Most are the acknowledge types of single offsets.
pub(crate) const ELEMENT_BYTES: u64 = 64;

/// Bytes for a topic or a partition: in the response, and to the engine and back.
pub(crate) const PARTITION_BYTES: u64 = 640;

/// The memory for the topics and partitions of a request.
pub(crate) fn memory(topics: &[AcknowledgeTopic]) -> ExtraMemory {
    let rows: usize = topics.iter().map(|topic| 1 + topic.partitions.len()).sum();
    ExtraMemory { request: rows as u64 * PARTITION_BYTES, state: 0 }
}

/// The group and the member of a request, if the broker serves share groups and both are valid.
pub(crate) fn name<'a>(
    image: &Image,
    group: Option<&'a str>,
    member: Option<&'a str>,
) -> Result<Name<'a>, ErrorCode> {
    if image.share_version() < 1 {
        return Err(ErrorCode::UnsupportedVersion);
    }
    let is_valid = |id: &&str| !id.is_empty() && id.encode_utf16().nth(MAX_MEMBER_ID).is_none();
    group.zip(member.filter(is_valid)).ok_or(ErrorCode::InvalidRequest)
}

/// The error of a request that is refused before its handler runs. Kafka checks for a null group id
/// before it checks rights.
pub(crate) fn refusal(group: Option<&str>, error: &ApiError) -> ErrorCode {
    group.map_or(ErrorCode::InvalidRequest, |_| error.code)
}

pub(crate) fn session_code(error: &SessionError) -> ErrorCode {
    match error {
        SessionError::NotFound => ErrorCode::ShareSessionNotFound,
        SessionError::InvalidEpoch => ErrorCode::InvalidShareSessionEpoch,
        SessionError::Full(_) => ErrorCode::ShareSessionLimitReached,
    }
}

/// Ends a session at its member's request, and releases the member's records.
pub(crate) fn close(call: &Call, member: &Member) {
    if let Some(closed) = call.broker.share_sessions.close(member) {
        share_sessions::release(&call.broker.shard, closed);
    }
}

/// For how long the group's records are locked.
pub(crate) fn lock_ms(call: &Call, image: &Image, member: &Member) -> i32 {
    call.broker.config.groups.coordinator.share.of(image, &member.group).lock_ms
}

/// A partition, if it exists and the client may read its topic.
pub(crate) fn find(
    call: &Call,
    image: &Image,
    (topic, index): PartitionKey,
) -> Result<TopicPartition, ErrorCode> {
    let topic = image.topic_by_id(topic).ok_or(ErrorCode::UnknownTopicId);
    topics::partition(call.authorized(Operation::Read, topic, "")?, index)
}

/// The code and the message of an engine's refusal.
pub(crate) fn error(error: ShareError) -> ApiError {
    let (code, message) = match error {
        ShareError::Log(ReadError::UnknownPartition) => (ErrorCode::UnknownTopicId, None),
        // A member names no leader epoch, and any of these sends it to the current leader.
        ShareError::Log(ReadError::FencedEpoch | ReadError::UnknownEpoch) => {
            (ErrorCode::NotLeaderOrFollower, None)
        }
        ShareError::Log(error) => (translate::read(error), None),
        ShareError::NotLoaded => (ErrorCode::UnknownTopicOrPartition, None),
        ShareError::InvalidRecordState(why) => (ErrorCode::InvalidRecordState, Some(why)),
        ShareError::InvalidRequest(why) => (ErrorCode::InvalidRequest, Some(why)),
        ShareError::StateRefused => (ErrorCode::UnknownServerError, None),
        ShareError::CoordinatorUnavailable => (ErrorCode::CoordinatorNotAvailable, None),
    };
    ApiError { code, message: message.map(Str::from) }
}

/// The leaders that a response names (KIP-951).
#[derive(Default)]
pub(crate) struct Leaders {
    hints: LeaderHints,
    /// A single node's own endpoint.
    own: Option<NodeEndpoint>,
}

impl Leaders {
    /// The leader of a partition, if its error is that this broker does not lead it.
    pub(crate) fn of(&mut self, call: &Call, key: PartitionKey, error: ErrorCode) -> ShareLeader {
        if error != ErrorCode::NotLeaderOrFollower {
            return ShareLeader::default();
        }
        let partition = TopicPartition { topic: key.0, index: PartitionIndex(key.1 as u32) };
        if let Some(view) = call.cluster_view() {
            let leader = self.hints.of(&view, partition);
            return ShareLeader { leader_id: leader.leader_id, leader_epoch: leader.leader_epoch };
        }
        self.own.get_or_insert_with(|| call.own_endpoint());
        let image = call.broker.image();
        let topic = image.topic_by_id(partition.topic);
        let leader_epoch = topic.map_or(-1, |topic| topic.epochs(partition.index).leader.0);
        ShareLeader { leader_id: call.broker.id(), leader_epoch }
    }

    pub(crate) fn endpoints(self) -> Vec<NodeEndpoint> {
        self.hints.endpoints().into_iter().chain(self.own).collect()
    }
}

/// Groups the rows of a response by topic.
pub(crate) fn by_topic<P, T>(
    rows: BTreeMap<PartitionKey, P>,
    topic: impl Fn(Uuid, Vec<P>) -> T,
) -> Vec<T> {
    let mut topics: Vec<(TopicId, Vec<P>)> = Vec::new();
    for ((id, _), row) in rows {
        match topics.last_mut() {
            Some((last, rows)) if *last == id => rows.push(row),
            _ => topics.push((id, vec![row])),
        }
    }
    topics.into_iter().map(|(id, rows)| topic(Uuid(id.0), rows)).collect()
}
