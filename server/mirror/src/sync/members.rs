//! Finds what the members of the source's groups read, before a promotion.

use std::collections::{BTreeMap, BTreeSet};

use corelog_coordinator::group::embedded::read_subscription;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::consumer_group_describe::ConsumerGroupDescribeRequest;
use corelog_wire::messages::describe_groups::DescribeGroupsRequest;
use corelog_wire::messages::list_groups::ListedGroup;
use corelog_wire::messages::share_group_describe::ShareGroupDescribeRequest;
use corelog_wire::text::Str;

use super::coordinator::Coordinator;
use crate::report::Problem;

/// What the members of one group read.
#[derive(Debug, Default)]
pub(super) struct Reading {
    pub(super) topics: BTreeSet<String>,
    /// A subscription is unknown, so that every topic with an offset counts.
    pub(super) is_partial: bool,
}

type Readings = BTreeMap<Str, Reading>;

pub(super) async fn readings(
    at: Coordinator<'_>,
    groups: &[ListedGroup],
) -> Result<Readings, Problem> {
    let (mut classic, mut consumer, mut share) = (Vec::new(), Vec::new(), Vec::new());
    let mut all = Readings::new();
    for group in groups.iter().filter(|group| !matches!(&*group.group_state, "Empty" | "Dead")) {
        let id = group.group_id.clone();
        match group.group_type.to_ascii_lowercase().as_str() {
            "" | "classic" => classic.push(id),
            "consumer" => consumer.push(id),
            "share" => share.push(id),
            _ => all.entry(id).or_default().is_partial = true,
        }
    }
    if !classic.is_empty() {
        let request = DescribeGroupsRequest { groups: classic, ..Default::default() };
        for group in at.peer.call(Some(at.broker), &request).await?.groups {
            let reading = entry(&mut all, group.group_id, group.error_code);
            let is_consumer = &*group.protocol_type == "consumer";
            for member in group.members {
                match read_subscription(&member.member_metadata).filter(|_| is_consumer) {
                    Some(topics) => reading.topics.extend(topics.iter().map(ToString::to_string)),
                    None => reading.is_partial = true,
                }
            }
        }
    }
    if !consumer.is_empty() {
        let request = ConsumerGroupDescribeRequest { group_ids: consumer, ..Default::default() };
        for group in at.peer.call(Some(at.broker), &request).await?.groups {
            let reading = entry(&mut all, group.group_id, group.error_code);
            for member in group.members {
                let assigned = member.assignment.topic_partitions.into_iter();
                let assigned = assigned.chain(member.target_assignment.topic_partitions);
                let topics = assigned.map(|it| it.topic_name).chain(member.subscribed_topic_names);
                reading.topics.extend(topics.map(String::from));
            }
        }
    }
    if !share.is_empty() {
        let request = ShareGroupDescribeRequest { group_ids: share, ..Default::default() };
        for group in at.peer.call(Some(at.broker), &request).await?.groups {
            let topics = group.members.into_iter().flat_map(|it| it.subscribed_topic_names);
            let reading = entry(&mut all, group.group_id, group.error_code);
            reading.topics.extend(topics.map(String::from));
        }
    }
    Ok(all)
}

fn entry(all: &mut Readings, group: Str, code: ErrorCode) -> &mut Reading {
    let is_partial = code != ErrorCode::None;
    all.entry(group).or_insert(Reading { topics: BTreeSet::new(), is_partial })
}
