//! Streams groups (KIP-1071): their members, and the tasks of each.

use std::collections::BTreeMap;

use corelog_wire::messages::streams_group_describe::{
    DescribedStreamsGroup, DescribedStreamsMember, StreamsGroupDescribeRequest,
    StreamsGroupDescribeResponse,
};
use corelog_wire::messages::streams_group_heartbeat::TaskOffset;
use serde::Serialize;

use super::assignment::Assignment;
use super::committed::records_behind;
use super::members::{Group, Member, if_of_type, in_order};
use super::{number, word};
use crate::bulk::{for_each_name, position};
use crate::client::{Cluster, Connection, Topic};
use crate::failure::{Failure, check};
use crate::output::Table;

/// The type and the protocol type.
pub(super) const STREAMS: &str = "streams";
const ACTIVE: &str = "active";

/// One member's copy of a task.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Task {
    subtopology: String,
    partition: i32,
    /// `active`, `standby` or `warm-up`.
    role: &'static str,
    member: String,
    process: String,
    /// The source and repartition topics of which the task reads `partition`.
    topics: Vec<String>,
    /// Of an active task: the records in those partitions behind the committed offsets.
    lag: Option<i64>,
    /// The changelog records that the task's stores lack, as the member has last reported.
    changelog_lag: Option<i64>,
}

/// A group, whose members have the partitions of their active tasks, and all tasks.
pub(super) type Described = (Group, Vec<Task>);

/// `None` unless there is a streams group of this name.
pub(super) fn find(
    cluster: &mut Cluster,
    name: &str,
    topics: &[Topic],
) -> Result<Option<Described>, Failure> {
    let take = |response: StreamsGroupDescribeResponse| {
        group(name, response.groups.into_iter().next(), topics)
    };
    if_of_type(cluster.ask_coordinator(name, |_| request(&[name]), take))
}

/// Asks a coordinator for streams groups, in one request.
pub(super) fn find_all(
    broker: &mut Connection,
    names: &[&str],
    topics: &[Topic],
) -> Result<Vec<Result<Group, Failure>>, Failure> {
    let name_of = |group: &DescribedStreamsGroup| group.group_id.to_string();
    Ok(for_each_name(names, broker.call(&request(names))?.groups, name_of, |name, described| {
        group(name, described, topics).map(|(group, _)| group)
    }))
}

fn request(names: &[&str]) -> StreamsGroupDescribeRequest {
    let group_ids = names.iter().map(|name| (*name).into()).collect();
    StreamsGroupDescribeRequest { group_ids, ..Default::default() }
}

/// The topics that each subtopology reads.
type Sources<'a> = BTreeMap<&'a str, Vec<&'a Topic>>;

fn group(
    name: &str,
    described: Option<DescribedStreamsGroup>,
    topics: &[Topic],
) -> Result<Described, Failure> {
    let what = || format!("group `{name}`");
    let described = described.ok_or_else(|| Failure::NoAnswer { what: what() })?;
    check(described.error_code, described.error_message.clone(), what)?;
    let mut sources = Sources::new();
    for part in described.topology.iter().flat_map(|it| it.subtopologies.iter().flatten()) {
        let repartitioned = part.repartition_source_topics.iter().map(|topic| &topic.name);
        let names = part.source_topics.iter().chain(repartitioned);
        let known = names.filter_map(|name| Some(&topics[position(topics, name)?]));
        sources.insert(&part.subtopology_id, known.collect());
    }
    let (mut members, mut all) = (Vec::new(), Vec::new());
    for one in &described.members {
        let own = tasks(one, &sources);
        members.push(member(one, &own));
        all.extend(own);
    }
    all.sort_by(|one, other| one.order().cmp(&other.order()));
    let group = Group {
        kind: STREAMS,
        state: described.group_state.to_string(),
        protocol_type: Some(STREAMS.to_owned()),
        assignor: described.assignor_name.as_deref().map(str::to_owned),
        epoch: Some(described.group_epoch),
        assignment_epoch: Some(described.assignment_epoch),
        members: in_order(members),
    };
    Ok((group, all))
}

/// Kafka Streams marks an offset that it does not know with a negative number.
fn by_task(offsets: &[TaskOffset]) -> BTreeMap<(&str, i32), i64> {
    let known = offsets.iter().filter(|one| one.offset >= 0);
    known.map(|one| ((&*one.subtopology_id, one.partition), one.offset)).collect()
}

fn tasks(member: &DescribedStreamsMember, sources: &Sources<'_>) -> Vec<Task> {
    let (offsets, ends) = (by_task(&member.task_offsets), by_task(&member.task_end_offsets));
    let assigned = &member.assignment;
    let mut tasks = Vec::new();
    for (role, lists) in [
        (ACTIVE, &assigned.active_tasks),
        ("standby", &assigned.standby_tasks),
        ("warm-up", &assigned.warmup_tasks),
    ] {
        let ids = lists.iter().flat_map(|list| {
            list.partitions.iter().map(|partition| (&*list.subtopology_id, *partition))
        });
        for id @ (subtopology, partition) in ids {
            let read = sources.get(subtopology).into_iter().flatten();
            let read = read.filter(|topic| topic.partition(partition).is_ok());
            let reported = offsets.get(&id).zip(ends.get(&id));
            tasks.push(Task {
                subtopology: subtopology.to_owned(),
                partition,
                role,
                member: member.member_id.to_string(),
                process: member.process_id.to_string(),
                topics: read.map(|topic| topic.name.clone()).collect(),
                lag: None,
                changelog_lag: reported.map(|(offset, end)| records_behind(*offset, *end)),
            });
        }
    }
    tasks
}

fn member(member: &DescribedStreamsMember, tasks: &[Task]) -> Member {
    let mut partitions = Assignment::new();
    for task in tasks.iter().filter(|task| task.role == ACTIVE) {
        for topic in &task.topics {
            partitions.entry(topic.clone()).or_default().push(task.partition);
        }
    }
    partitions.values_mut().for_each(|partitions| partitions.sort_unstable());
    Member {
        id: member.member_id.to_string(),
        instance: member.instance_id.as_deref().map(str::to_owned),
        client: member.client_id.to_string(),
        host: member.client_host.to_string(),
        epoch: Some(member.member_epoch),
        partitions,
    }
}

impl Task {
    /// Subtopologies are usually numbers.
    fn order(&self) -> (usize, &str, i32, &str, &str) {
        (self.subtopology.len(), &self.subtopology, self.partition, self.role, &self.member)
    }

    /// `lag_in` gives the group's lag in a partition of a topic. The sum is unknown if a part is.
    pub(super) fn add_lag(&mut self, lag_in: impl Fn(&str, i32) -> Option<i64>) {
        let lags = self.topics.iter().map(|topic| lag_in(topic, self.partition));
        let sum = lags.reduce(|sum, more| Some(sum?.saturating_add(more?)));
        self.lag = sum.flatten().filter(|_| self.role == ACTIVE);
    }
}

pub(super) fn tasks_table(tasks: &[Task]) -> Table {
    let head = ["task", "role", "lag", "changelog lag", "member", "topics"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    rows.extend(tasks.iter().map(|task| {
        vec![
            format!("{}_{}", task.subtopology, task.partition),
            task.role.to_owned(),
            number(task.lag),
            number(task.changelog_lag),
            task.member.clone(),
            word(super::some(&task.topics.join(",")).as_deref()),
        ]
    }));
    Table(rows)
}
