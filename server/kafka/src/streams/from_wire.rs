//! Converts a StreamsGroupHeartbeat request to the coordinator's types.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::group::name::Epoch;
use corelog_core::group::record::streams::UserEndpoint;
use corelog_core::group::request::streams::StreamsHeartbeat;
use corelog_core::group::tasks::{
    Copartition, InternalTopic, Pairs, Role, Subtopology, Task, TaskOffsets, Tasks, Topology,
};
use corelog_wire::messages::streams_group_heartbeat as wire;
use corelog_wire::text::Str;

/// In place of a timeout that has not changed.
const UNCHANGED: i32 = -1;

/// Adds a request's fields to what `client` has of the connection.
pub(crate) fn heartbeat(
    request: &wire::StreamsGroupHeartbeatRequest,
    client: StreamsHeartbeat,
) -> StreamsHeartbeat {
    let lists = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    let endpoint = |it: &wire::Endpoint| UserEndpoint { host: shared(&it.host), port: it.port };
    StreamsHeartbeat {
        member: (*request.member_id).into(),
        epoch: Epoch(request.member_epoch),
        endpoint_epoch: request.endpoint_information_epoch,
        instance: request.instance_id.as_deref().map(Into::into),
        rack: request.rack_id.as_ref().map(shared),
        rebalance_ms: Some(request.rebalance_timeout_ms).filter(|ms| *ms != UNCHANGED),
        topology: request.topology.as_ref().map(topology),
        owned: owned(lists),
        owned_lists: lists.map(|list| list.as_ref().map(Vec::len)),
        process: request.process_id.as_ref().map(shared),
        endpoint: request.user_endpoint.as_ref().map(endpoint),
        tags: request.client_tags.as_deref().map(pairs),
        offsets: request.task_offsets.as_deref().map(offsets),
        end_offsets: request.task_end_offsets.as_deref().map(offsets),
        shutdown: request.shutdown_application,
        ..client
    }
}

fn shared(text: &Str) -> Arc<str> {
    Arc::from(&**text)
}

fn pairs(pairs: &[wire::KeyValue]) -> Pairs {
    pairs.iter().map(|pair| (shared(&pair.key), shared(&pair.value))).collect()
}

/// A task that is listed in several roles has the first.
fn owned(lists: [&Option<Vec<wire::TaskIds>>; 3]) -> Option<Tasks> {
    let mut tasks = Tasks::new();
    for (list, role) in lists.into_iter().zip(Role::ALL) {
        for ids in list.as_ref()? {
            let subtopology = shared(&ids.subtopology_id);
            for &partition in &ids.partitions {
                tasks.entry(Task { subtopology: subtopology.clone(), partition }).or_insert(role);
            }
        }
    }
    Some(tasks)
}

/// The coordinator keeps the result, so the tasks of a subtopology share one id.
fn offsets(offsets: &[wire::TaskOffset]) -> Arc<TaskOffsets> {
    let mut ids: BTreeMap<&str, Arc<str>> = BTreeMap::new();
    let entries = offsets.iter().map(|one| {
        let id = ids.entry(&*one.subtopology_id).or_insert_with(|| shared(&one.subtopology_id));
        (Task { subtopology: id.clone(), partition: one.partition }, one.offset)
    });
    Arc::new(entries.collect())
}

fn topology(topology: &wire::Topology) -> Arc<Topology> {
    let parts = topology.subtopologies.iter().map(subtopology).collect();
    Arc::new(Topology::new(topology.epoch, parts))
}

fn subtopology(one: &wire::Subtopology) -> Subtopology {
    let topic = |topic: &wire::TopicInfo| InternalTopic {
        name: shared(&topic.name),
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        configs: pairs(&topic.topic_configs),
    };
    let copartition = |group: &wire::CopartitionGroup| Copartition {
        sources: group.source_topics.clone(),
        source_patterns: group.source_topic_regex.clone(),
        repartition_sources: group.repartition_source_topics.clone(),
    };
    Subtopology {
        id: shared(&one.subtopology_id),
        sources: one.source_topics.iter().map(shared).collect(),
        source_patterns: one.source_topic_regex.iter().map(shared).collect(),
        changelogs: one.state_changelog_topics.iter().map(topic).collect(),
        repartition_sinks: one.repartition_sink_topics.iter().map(shared).collect(),
        repartition_sources: one.repartition_source_topics.iter().map(topic).collect(),
        copartitions: one.copartition_groups.iter().map(copartition).collect(),
    }
}
