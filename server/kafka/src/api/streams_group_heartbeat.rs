//! StreamsGroupHeartbeat: a Kafka Streams thread joins its group, stays, or leaves (KIP-1071).

mod internal_topics;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::group::request::streams::{
    Obstacle, StreamsHeartbeat, StreamsReply, StreamsRequest, StreamsStanding,
};
use corelog_core::group::tasks::roles;
use corelog_core::metadata::Image;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::streams_group_heartbeat::{
    Status, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::authorization::{Access, Denial};
use crate::broker::AT_ONCE;
use crate::call::Call;
use crate::cost::{ElementLimit, ONE_STEP};
use crate::limits::Limit;
use crate::streams::{self, from_wire, to_wire};
use crate::translate::ApiError;

/// From this version on, clients know status 6 and send their processor graph.
const KNOWS_GRAPHS_FROM: i16 = 1;
/// Memory for an assigned task in the response.
const TASK: u64 = 64;
/// Bytes of a status; it may quote what the client sent.
const MAX_DETAIL: usize = 2_000;

impl Handler for StreamsGroupHeartbeatRequest {
    const DENIAL: Option<Denial<Self>> = Some(Denial {
        resource: |request, _| &*request.group_id,
        refuse: |_, _, error| failed(error),
    });

    // A member may own a task for every partition, and report two offsets for each.
    const ELEMENTS: Option<ElementLimit<Self>> = Some(ElementLimit {
        max: |image| 2 * ONE_STEP + 3 * image.partition_count() as usize,
        code: ErrorCode::InvalidRequest,
        refuse: |_, _, error| failed(error),
    });

    async fn handle(self, mut call: Call) -> Result<Answer, Close> {
        let member_id = Str::from(self.member_id.to_string());
        let mut standing = match ask(&call, self).await {
            Ok(standing) => standing,
            Err(error) => return call.respond(failed(error)).await,
        };
        for (obstacle, why) in &mut standing.statuses {
            match obstacle {
                Obstacle::TooManyTasks => call.log_limit(Limit::StreamsTasks, &*why),
                Obstacle::MissingInternalTopics => {
                    let creating = Box::pin(internal_topics::create(&call, &standing.to_create));
                    if let Some(refusal) = creating.await {
                        why.push_str("; ");
                        why.push_str(&refusal);
                    }
                }
                _ => {}
            }
        }
        let tasks = standing.assignment.as_ref().map_or(0, |current| current.assigned.len());
        let endpoints = standing.endpoints.as_ref().map_or(0, to_wire::endpoints_size);
        call.grow(tasks as u64 * TASK + endpoints).await;
        let image = call.broker.image();
        let response = move || accepted(&image, member_id, *standing);
        match call.is_quick() {
            true => call.respond(response()).await,
            false => Box::pin(call.respond_offloaded(response)).await,
        }
    }
}

async fn ask(
    call: &Call,
    request: StreamsGroupHeartbeatRequest,
) -> Result<Box<StreamsStanding>, ApiError> {
    streams::check_enabled(&call.broker.image())?;
    let (group, access) = (request.group_id.clone(), call.access());
    let client = StreamsHeartbeat {
        client_id: call.client_id.clone(),
        client_host: call.client.host.clone(),
        client_software: call.client.software(),
        knows_graphs: call.header.version >= KNOWS_GRAPHS_FROM,
        weight: call.charge.bytes() as usize,
        ..StreamsHeartbeat::default()
    };
    let convert = move || {
        let beat = Box::new(from_wire::heartbeat(&request, client));
        beat.check_size().map(|()| check(&access, &request.group_id, &beat).map(|()| beat))
    };
    let sized = match call.elements <= AT_ONCE && call.is_quick() {
        true => convert(),
        false => call.broker.shard.offload(convert).await,
    };
    let too_large = |why| call.refuse(Limit::StreamsHeartbeat, ErrorCode::InvalidRequest, why);
    let beat = sized.map_err(too_large)??;
    match streams::ask(&call.broker, &group, StreamsRequest::Heartbeat(beat)).await? {
        StreamsReply::Standing(standing) => Ok(standing),
        _ => Err(ErrorCode::UnknownServerError.into()),
    }
}

/// Errors of the request come before those of finding the coordinator.
fn check(access: &Access, group: &str, beat: &StreamsHeartbeat) -> Result<(), ApiError> {
    if let Some(topology) = &beat.topology {
        topology.check_names().map_err(streams::refusal)?;
        for topic in topology.topics() {
            access.require(Operation::Describe, ResourceType::Topic, topic)?;
        }
    }
    beat.check(&group.into()).map_err(streams::refusal)
}

fn accepted(
    image: &Image,
    member_id: Str,
    standing: StreamsStanding,
) -> StreamsGroupHeartbeatResponse {
    let tasks = standing.assignment.map(|current| to_wire::task_ids(roles(&current.assigned)));
    let [active_tasks, standby_tasks, warmup_tasks] =
        tasks.map_or([None, None, None], |tasks| tasks.map(Some));
    let statuses = standing.statuses.into_iter().map(|(obstacle, mut why)| {
        why.truncate(why.floor_char_boundary(MAX_DETAIL));
        Status { status_code: status_code(obstacle), status_detail: why.into() }
    });
    StreamsGroupHeartbeatResponse {
        member_id,
        member_epoch: standing.epoch.0,
        heartbeat_interval_ms: standing.interval_ms,
        task_offset_interval_ms: standing.offset_interval_ms,
        acceptable_recovery_lag: standing.recovery_lag.unwrap_or(-1),
        status: Some(statuses.collect()),
        active_tasks,
        standby_tasks,
        warmup_tasks,
        topology_description_required: standing.wants_graph,
        endpoint_information_epoch: standing.endpoint_epoch,
        partitions_by_user_endpoint: standing.endpoints.map(|all| to_wire::endpoints(image, &all)),
        ..StreamsGroupHeartbeatResponse::default()
    }
}

fn status_code(obstacle: Obstacle) -> i8 {
    match obstacle {
        Obstacle::StaleTopology => 0,
        Obstacle::MissingSources => 1,
        Obstacle::WrongPartitioning | Obstacle::TooManyTasks => 2,
        Obstacle::MissingInternalTopics => 3,
        Obstacle::Shutdown => 4,
        Obstacle::Delayed => 5,
        Obstacle::MissingTags => 6,
    }
}

fn failed(error: ApiError) -> StreamsGroupHeartbeatResponse {
    let (error_code, error_message) = (error.code, error.message);
    StreamsGroupHeartbeatResponse { error_code, error_message, ..Default::default() }
}
