//! A broker's requests about itself: BrokerRegistration, BrokerHeartbeat and AllocateProducerIds.

use std::ops::RangeInclusive;
use std::sync::Arc;

use corelog_core::autopilot::report::Report;
use corelog_core::autopilot::slow::{Effort, Timings, WATCHED};
use corelog_core::id::{BrokerEpoch, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicPartition};
use corelog_core::io::fitness::Fitness;
use corelog_core::io::log_end::{LogEnd, REPORTED_EPOCHS};
use corelog_core::io::peer::Heartbeat;
use corelog_core::metadata::record::{BrokerId, DirectoryId};
use corelog_core::metadata::registration::Endpoint;
use corelog_core::quorum::request::{BrokerRegistration, Request, Response};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::allocate_producer_ids::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse,
};
use corelog_wire::messages::broker_heartbeat::{
    BrokerHeartbeatRequest, BrokerHeartbeatResponse, ReplicaLogEnd,
};
use corelog_wire::messages::broker_registration::{
    BrokerRegistrationRequest, BrokerRegistrationResponse,
};
use corelog_wire::uuid::Uuid;

use crate::controller::call::{ControllerCall, ControllerHandler};
use crate::controller::endpoints;
use crate::controller::replicas::partition;
use crate::translate::ApiError;

/// Kafka's numbers of PLAINTEXT, SSL, SASL_PLAINTEXT and SASL_SSL.
const SECURITY_PROTOCOLS: RangeInclusive<i16> = 0..=3;

/// Features of one registration. Kafka 4.3 has seven.
const MAX_FEATURES: usize = 64;

impl ControllerHandler for BrokerRegistrationRequest {
    fn sender(&self, _: i16) -> Option<i32> {
        Some(self.broker_id)
    }

    async fn answer(&self, call: &ControllerCall) -> Result<BrokerRegistrationResponse, ApiError> {
        call.check_cluster_id(Some(&self.cluster_id))?;
        if self.is_migrating_zk_broker {
            return Err(ErrorCode::BrokerIdNotRegistered.into());
        }
        check(self).map_err(|fault| {
            let why = format!("The registration of broker {} has {fault}.", self.broker_id);
            ApiError::new(ErrorCode::InvalidRegistration, why)
        })?;
        match call.ask(Request::Register(Box::new(registration(self)))).await? {
            Response::Register(epoch) => {
                Ok(BrokerRegistrationResponse { broker_epoch: epoch.0, ..Default::default() })
            }
            other => unreachable!("BrokerRegistration has the response {other:?}"),
        }
    }

    fn refusal(self, error: ApiError) -> BrokerRegistrationResponse {
        BrokerRegistrationResponse { error_code: error.code, ..Default::default() }
    }
}

/// The checks that need no metadata.
fn check(request: &BrokerRegistrationRequest) -> Result<(), String> {
    let BrokerRegistrationRequest { broker_id, listeners, features, .. } = request;
    if *broker_id < 0 {
        return Err("a negative id".to_owned());
    }
    endpoints::check(listeners.iter().map(|one| (&*one.name, &*one.host)))?;
    let mut protocols = listeners.iter().map(|one| one.security_protocol);
    if let Some(unknown) = protocols.find(|protocol| !SECURITY_PROTOCOLS.contains(protocol)) {
        return Err(format!("the unknown security protocol {unknown}"));
    }
    if features.len() > MAX_FEATURES {
        return Err(format!("{} features, and {MAX_FEATURES} are allowed", features.len()));
    }
    let mut levels =
        features.iter().map(|one| (one.min_supported_version, one.max_supported_version));
    match levels.find(|(min, max)| !(0..=*max).contains(min)) {
        Some((min, max)) => Err(format!("a feature with the levels {min} to {max}")),
        None => Ok(()),
    }
}

fn registration(request: &BrokerRegistrationRequest) -> BrokerRegistration {
    let endpoints = request.listeners.iter().map(|one| {
        let (name, host) = (one.name.to_string(), one.host.to_string());
        (Endpoint { name, host, port: one.port }, one.security_protocol)
    });
    let features = request.features.iter();
    let features = features
        .map(|one| (one.name.to_string(), one.min_supported_version..=one.max_supported_version));
    let previous_epoch = request.previous_broker_epoch;
    BrokerRegistration {
        id: BrokerId(request.broker_id),
        incarnation: request.incarnation_id.0,
        endpoints: endpoints.collect(),
        rack: request.rack.as_deref().map(str::to_owned),
        features: features.collect(),
        directories: directories(&request.log_dirs),
        previous_epoch: (previous_epoch >= 0).then_some(BrokerEpoch(previous_epoch)),
        has_previous_ended: request.has_previous_ended,
    }
}

fn log_end(log: &ReplicaLogEnd) -> LogEnd {
    let index = PartitionIndex(log.partition_index.cast_unsigned());
    let epochs = log.epochs.iter().skip(log.epochs.len().saturating_sub(REPORTED_EPOCHS));
    LogEnd {
        partition: TopicPartition { topic: TopicId(log.topic_id.0), index },
        leader_epoch: LeaderEpoch(log.leader_epoch),
        end: Offset(log.end_offset),
        high_watermark: Offset(log.high_watermark),
        epochs: epochs.map(|one| (LeaderEpoch(one.epoch), Offset(one.start_offset))).collect(),
        has_stayed_up: log.has_stayed_up,
    }
}

fn fitness(request: &BrokerHeartbeatRequest) -> Fitness {
    let declined = request
        .declined_topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|index| partition(topic.topic_id, *index)));
    Fitness {
        declined: declined.collect(),
        replica_memory: u64::try_from(request.replica_memory_bytes).ok(),
        declines_all: request.declines_all,
        unreachable: request.unreachable_brokers.iter().copied().map(BrokerId).collect(),
        stalled: request.stalled_brokers.iter().copied().map(BrokerId).collect(),
    }
}

fn timings(request: &BrokerHeartbeatRequest) -> Timings {
    let delays = request.peer_delays.iter().take(WATCHED);
    let delays =
        delays.filter_map(|one| Some((BrokerId(one.broker_id), one.delay_us.try_into().ok()?)));
    let effort = u64::try_from(request.traffic).ok().map(|traffic| Effort {
        write_us: request.write_us.try_into().ok(),
        traffic,
        is_catching_up: request.is_catching_up,
    });
    Timings { delays: delays.collect(), effort }
}

fn directories(ids: &[Uuid]) -> Vec<DirectoryId> {
    ids.iter().map(|id| DirectoryId(id.0)).collect()
}

impl ControllerHandler for BrokerHeartbeatRequest {
    fn sender(&self, _: i16) -> Option<i32> {
        Some(self.broker_id)
    }

    async fn answer(&self, call: &ControllerCall) -> Result<BrokerHeartbeatResponse, ApiError> {
        let heartbeat = Heartbeat {
            epoch: BrokerEpoch(self.broker_epoch),
            metadata_offset: Offset(self.current_metadata_offset),
            wants_fence: self.want_fence,
            wants_shutdown: self.want_shut_down,
            log_ends: self.log_ends.iter().map(log_end).collect(),
            fitness: fitness(self),
            report: self.report.as_deref().and_then(Report::decode).map(Arc::new),
            timings: timings(self),
            offline_directories: directories(&self.offline_log_dirs),
            cordoned_directories: self.cordoned_log_dirs.as_deref().map(directories),
        };
        match call.ask(Request::Heartbeat(BrokerId(self.broker_id), heartbeat)).await? {
            Response::Heartbeat(reply) => Ok(BrokerHeartbeatResponse {
                is_caught_up: reply.is_caught_up,
                is_fenced: reply.is_fenced,
                should_shut_down: reply.should_shut_down,
                activation: reply.activation.map_or(-1, |offset| offset.0),
                ..Default::default()
            }),
            other => unreachable!("BrokerHeartbeat has the response {other:?}"),
        }
    }

    fn refusal(self, error: ApiError) -> BrokerHeartbeatResponse {
        BrokerHeartbeatResponse { error_code: error.code, ..Default::default() }
    }
}

impl ControllerHandler for AllocateProducerIdsRequest {
    fn sender(&self, _: i16) -> Option<i32> {
        Some(self.broker_id)
    }

    async fn answer(&self, call: &ControllerCall) -> Result<AllocateProducerIdsResponse, ApiError> {
        let (broker, epoch) = (BrokerId(self.broker_id), BrokerEpoch(self.broker_epoch));
        match call.ask(Request::AllocateProducerIds(broker, epoch)).await? {
            Response::AllocateProducerIds(first, len) => Ok(AllocateProducerIdsResponse {
                producer_id_start: first.0,
                producer_id_len: len.cast_signed(),
                ..Default::default()
            }),
            other => unreachable!("AllocateProducerIds has the response {other:?}"),
        }
    }

    fn refusal(self, error: ApiError) -> AllocateProducerIdsResponse {
        AllocateProducerIdsResponse { error_code: error.code, ..Default::default() }
    }
}
