//! Converts tasks and endpoints for the responses of streams groups.

use std::collections::BTreeSet;

use corelog_core::group::record::streams::UserEndpoint;
use corelog_core::group::request::streams::Endpoints;
use corelog_core::group::tasks::{Pairs, Role, Task, Topology, by_subtopology, roles};
use corelog_core::metadata::Image;
use corelog_wire::messages::streams_group_heartbeat::{
    Endpoint, EndpointToPartitions, KeyValue, NamedPartitions, TaskIds,
};
use corelog_wire::text::Str;

/// The active, standby and warm-up tasks among sorted tasks.
pub(crate) fn task_ids<'a>(tasks: impl Iterator<Item = (&'a Task, Role)>) -> [Vec<TaskIds>; 3] {
    let tasks: Vec<_> = tasks.collect();
    Role::ALL.map(|role| {
        let of_role = tasks.iter().filter(|(_, of)| *of == role).map(|(task, _)| *task);
        let grouped = by_subtopology(of_role).into_iter();
        grouped
            .map(|(id, partitions)| TaskIds { subtopology_id: Str::from(&*id), partitions })
            .collect()
    })
}

pub(crate) fn pairs(pairs: &Pairs) -> Vec<KeyValue> {
    let pairs = pairs.iter();
    pairs.map(|(key, value)| KeyValue { key: (**key).into(), value: (**value).into() }).collect()
}

pub(crate) fn endpoint(endpoint: &UserEndpoint) -> Endpoint {
    Endpoint { host: Str::from(&*endpoint.host), port: endpoint.port }
}

/// The source partitions that each endpoint serves. A warm-up task counts as a standby.
pub(crate) fn endpoints(image: &Image, all: &Endpoints) -> Vec<EndpointToPartitions> {
    let members = all.members.iter().map(|(own, current)| {
        let of = |is_active: bool| {
            let tasks = roles(&current.assigned);
            let tasks = tasks.filter(|(_, role)| (*role == Role::Active) == is_active);
            partitions(image, &all.topology, tasks.map(|(task, _)| task))
        };
        EndpointToPartitions {
            user_endpoint: endpoint(own),
            active_partitions: of(true),
            standby_partitions: of(false),
        }
    });
    members.collect()
}

/// Memory for [`endpoints`], before and after they are encoded.
pub(crate) fn endpoints_size(all: &Endpoints) -> u64 {
    /// For a topic with the longest name, and for a member.
    const ENTRY: usize = 640;
    let parts = all.topology.subtopologies().iter();
    let inputs = parts.map(|one| one.sources.len() + one.repartition_sources.len());
    let (widest, total) = inputs.fold((0, 0), |(most, sum), count| (count.max(most), sum + count));
    let members = all.members.iter().map(|(endpoint, current)| {
        let partitions = current.assigned.len() * widest;
        ENTRY * (1 + partitions.min(2 * total)) + 8 * partitions + 2 * endpoint.host.len()
    });
    members.sum::<usize>() as u64
}

fn partitions<'a>(
    image: &Image,
    topology: &Topology,
    tasks: impl Iterator<Item = &'a Task>,
) -> Vec<NamedPartitions> {
    let mut named = Vec::new();
    for (id, indexes) in by_subtopology(tasks) {
        let inputs = topology.subtopology(&id).into_iter().flat_map(|one| one.inputs());
        for name in inputs.collect::<BTreeSet<_>>() {
            // A topic may have fewer partitions than its subtopology has tasks.
            let count = image.topic(name).map_or(0, |topic| topic.partitions.cast_signed());
            let partitions: Vec<i32> = indexes.iter().copied().filter(|at| *at < count).collect();
            if !partitions.is_empty() {
                named.push(NamedPartitions { topic: Str::from(&**name), partitions });
            }
        }
    }
    named
}
