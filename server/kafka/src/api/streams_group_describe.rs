//! StreamsGroupDescribe: streams groups with their topologies, members and tasks (KIP-1071).

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::group::name::MemberId;
use corelog_core::group::request::streams::{
    StreamsDescription, StreamsMember, StreamsReply, StreamsRequest,
};
use corelog_core::group::settings::STICKY_ASSIGNOR;
use corelog_core::group::tasks::{InternalTopic, Pairs, Subtopology, TaskOffsets, Tasks, roles};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::streams_group_describe::{
    DescribedStreamsGroup, DescribedStreamsMember, DescribedSubtopology, DescribedTasks,
    DescribedTopology, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
};
use corelog_wire::messages::streams_group_heartbeat::{TaskIds, TaskOffset, TopicInfo};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::api::streams_group_topology_description_update as graphs;
use crate::authorization::Access;
use crate::call::Call;
use crate::cost::Cost;
use crate::groups;
use crate::streams::{self, to_wire};
use crate::translate::{self, ApiError};

/// Memory for a member, and for an element of a list, without their texts.
const MEMBER: usize = 1 << 10;
const ELEMENT: usize = 128;
/// Memory for each byte of an encoded graph, whose shortest name takes one byte.
const GRAPH_BYTE: usize = 40;

/// Kafka's codes for the state of a requested graph.
const NOT_STORED: i8 = 1;
const UNREADABLE: i8 = 2;
const AVAILABLE: i8 = 3;

impl Handler for StreamsGroupDescribeRequest {
    const COST: Cost<Self> = Cost { per_element: 1 << 10, ..Cost::DEFAULT };

    async fn handle(self, mut call: Call) -> Result<Answer, Close> {
        let (access, with_graph) = (call.access(), self.include_topology_description);
        let mut found = Vec::with_capacity(self.group_ids.len());
        for group_id in self.group_ids {
            let mut group = find(&call, &access, &group_id).await;
            if let Ok(group) = &mut group {
                group.graph.take_if(|_| !with_graph);
            }
            let group_size = group.as_deref().map_or(2 * group_id.len(), size);
            call.grow(group_size as u64).await;
            found.push((group_id, group));
        }
        let include = self.include_authorized_operations;
        call.respond_offloaded(move || {
            let groups = found.into_iter().map(|(group_id, group)| {
                match group.and_then(|group| check_topics(&access, &group).map(|()| group)) {
                    Ok(group) => DescribedStreamsGroup {
                        authorized_operations: access.operations_if(
                            include,
                            ResourceType::Group,
                            &group_id,
                        ),
                        group_id,
                        ..described(*group, with_graph)
                    },
                    Err(error) => DescribedStreamsGroup {
                        group_id,
                        error_code: error.code,
                        error_message: error.message,
                        ..DescribedStreamsGroup::default()
                    },
                }
            });
            StreamsGroupDescribeResponse { groups: groups.collect(), ..Default::default() }
        })
        .await
    }
}

async fn find(call: &Call, access: &Access, id: &str) -> Result<Box<StreamsDescription>, ApiError> {
    let image = call.broker.image();
    streams::check_enabled(&image)?;
    access.require(Operation::Describe, ResourceType::Group, id)?;
    if id.is_empty() {
        return Err(ErrorCode::InvalidGroupId.into());
    }
    // Without `__consumer_offsets` there are no groups.
    if groups::topic(&image).is_none() {
        return Err(ApiError::new(ErrorCode::GroupIdNotFound, "The group was not found."));
    }
    if !call.may_grow() {
        return Err(ErrorCode::CoordinatorLoadInProgress.into());
    }
    match streams::ask(&call.broker, id, StreamsRequest::Describe).await? {
        StreamsReply::Description(group) => Ok(group),
        _ => Err(ErrorCode::UnknownServerError.into()),
    }
}

/// Checks that the client may describe every topic of the group's topology.
fn check_topics(access: &Access, group: &StreamsDescription) -> Result<(), ApiError> {
    let mut topics = group.topology.iter().flat_map(|topology| topology.topics());
    topics.try_for_each(|topic| access.require(Operation::Describe, ResourceType::Topic, topic))
}

/// Memory for a group, before and after it is encoded.
fn size(group: &StreamsDescription) -> usize {
    let text = |text: &str| ELEMENT + 2 * text.len();
    let pairs = |pairs: &Pairs| pairs.iter().map(|(a, b)| text(a) + text(b)).sum::<usize>();
    let parts = || group.topology.iter().flat_map(|topology| topology.subtopologies());
    let longest_id = parts().map(|one| text(&one.id)).max().unwrap_or(ELEMENT);
    let internal = parts().flat_map(|one| one.changelogs.iter().chain(&one.repartition_sources));
    let topics = group.topology.iter().flat_map(|topology| topology.topics());
    let members = group.members.iter().map(|(id, member, target)| {
        let own = &member.metadata;
        let instance = own.instance.as_ref().map(|name| name.as_str());
        let optional = [instance, own.rack.as_deref(), own.endpoint.as_ref().map(|it| &*it.host)];
        let texts = [id.as_str(), &*own.client_id, &*own.client_host, &*own.process];
        let offsets = member.offsets.keys().chain(member.end_offsets.keys());
        MEMBER
            + texts.into_iter().chain(optional.into_iter().flatten()).map(text).sum::<usize>()
            + pairs(&own.tags)
            + offsets.map(|task| text(&task.subtopology)).sum::<usize>()
            + (member.current.assigned.len() + target.len()) * longest_id
    });
    members.sum::<usize>()
        + parts().map(|one| text(&one.id)).sum::<usize>()
        + topics.map(|name| text(name)).sum::<usize>()
        + internal.map(|topic| pairs(&topic.configs)).sum::<usize>()
        + group.graph.as_ref().map_or(0, |graph| GRAPH_BYTE * graph.len())
}

fn described(group: StreamsDescription, with_graph: bool) -> DescribedStreamsGroup {
    let topology = group.topology.map(|topology| {
        let parts = topology.subtopologies().iter();
        let mut parts: Vec<_> = parts.map(|one| subtopology(one, &group.partitions)).collect();
        parts.sort_by(|a, b| a.subtopology_id.cmp(&b.subtopology_id));
        DescribedTopology { epoch: topology.epoch, subtopologies: Some(parts) }
    });
    let graph = group.graph.map(graphs::decode);
    DescribedStreamsGroup {
        group_state: Str::from_static(translate::group_state(group.state)),
        group_epoch: group.epoch.0,
        assignment_epoch: group.assignment_epoch.0,
        topology,
        members: group.members.iter().map(|(id, one, target)| member(id, one, target)).collect(),
        topology_description_status: match &graph {
            _ if !with_graph => 0,
            None => NOT_STORED,
            Some(None) => UNREADABLE,
            Some(Some(_)) => AVAILABLE,
        },
        topology_description: graph.flatten(),
        assignor_name: Some(Str::from_static(STICKY_ASSIGNOR)),
        ..DescribedStreamsGroup::default()
    }
}

fn subtopology(one: &Subtopology, counts: &BTreeMap<Arc<str>, i32>) -> DescribedSubtopology {
    let names = |names: &[Arc<str>]| {
        let mut names: Vec<Str> = names.iter().map(|name| Str::from(&**name)).collect();
        names.sort();
        names
    };
    let topics = |topics: &[InternalTopic]| {
        let info = |topic: &InternalTopic| TopicInfo {
            name: Str::from(&*topic.name),
            partitions: counts.get(&topic.name).copied().unwrap_or(topic.partitions),
            replication_factor: topic.replication_factor,
            topic_configs: to_wire::pairs(&topic.configs),
        };
        let mut topics: Vec<TopicInfo> = topics.iter().map(info).collect();
        topics.sort_by(|a, b| a.name.cmp(&b.name));
        topics
    };
    DescribedSubtopology {
        subtopology_id: Str::from(&*one.id),
        source_topics: names(&one.sources),
        repartition_sink_topics: names(&one.repartition_sinks),
        state_changelog_topics: topics(&one.changelogs),
        repartition_source_topics: topics(&one.repartition_sources),
    }
}

fn member(id: &MemberId, member: &StreamsMember, target: &Tasks) -> DescribedStreamsMember {
    let own = &member.metadata;
    let by_role = |[active_tasks, standby_tasks, warmup_tasks]: [Vec<TaskIds>; 3]| DescribedTasks {
        active_tasks,
        standby_tasks,
        warmup_tasks,
    };
    let target = target.iter().map(|(task, role)| (task, *role));
    DescribedStreamsMember {
        member_id: Str::from(id.as_str()),
        member_epoch: member.current.epoch.0,
        instance_id: own.instance.as_ref().map(|name| Str::from(name.as_str())),
        rack_id: own.rack.as_deref().map(Str::from),
        client_id: Str::from(&*own.client_id),
        client_host: Str::from(&*own.client_host),
        topology_epoch: own.topology_epoch,
        process_id: Str::from(&*own.process),
        user_endpoint: own.endpoint.as_ref().map(to_wire::endpoint),
        client_tags: to_wire::pairs(&own.tags),
        task_offsets: offsets(&member.offsets),
        task_end_offsets: offsets(&member.end_offsets),
        assignment: by_role(to_wire::task_ids(roles(&member.current.assigned))),
        target_assignment: by_role(to_wire::task_ids(target)),
        is_classic: false,
    }
}

fn offsets(offsets: &TaskOffsets) -> Vec<TaskOffset> {
    let offsets = offsets.iter().map(|(task, offset)| TaskOffset {
        subtopology_id: Str::from(&*task.subtopology),
        partition: task.partition,
        offset: *offset,
    });
    offsets.collect()
}
