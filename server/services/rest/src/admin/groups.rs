//! Consumer groups of both protocols, in one form.

use std::collections::BTreeSet;
use std::sync::Arc;

use corelog_client::ClientError;
use corelog_client::nonblocking::{Client, Error, Target};
use corelog_coordinator::group::embedded;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::consumer_group_describe::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DescribedConsumerGroup,
};
use corelog_wire::messages::describe_groups::{DescribeGroupsRequest, DescribedGroup};
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use corelog_wire::messages::list_groups::ListGroupsRequest;
use corelog_wire::text::Str;

use super::offsets::Partition;
use super::{ask, topics};
use crate::error::{Result, brief, check, from_client, not_found, only};

/// Groups in one request that describes them.
const AT_ONCE: usize = 500;

#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) id: Str,
    pub(crate) coordinator: i32,
    /// Whether the group only stores offsets.
    pub(crate) is_simple: bool,
    pub(crate) is_classic: bool,
    /// Whether a group of the new protocol has classic members.
    pub(crate) is_mixed: bool,
    pub(crate) assignor: Str,
    pub(crate) state: Str,
    pub(crate) members: Vec<Consumer>,
}

#[derive(Debug)]
pub(crate) struct Consumer {
    pub(crate) id: Str,
    pub(crate) instance_id: Option<Str>,
    pub(crate) client_id: Str,
    pub(crate) partitions: BTreeSet<Partition>,
}

/// The consumer groups that the caller may describe, in order.
pub(crate) async fn list(client: &Client) -> Result<Vec<Group>> {
    let mut groups = Vec::new();
    for broker in topics::cluster(client).await?.brokers {
        let (node, request) = (broker.node_id, ListGroupsRequest::default());
        let listed = ask(client, Target::Broker(node), &request, |list| list.error_code).await?;
        check(listed.error_code, None, format_args!("broker {node} cannot list its groups"))?;
        let consumers = listed.groups.into_iter().filter(|group| is_consumer(&group.protocol_type));
        for ids in Vec::from_iter(consumers.map(|group| group.group_id)).chunks(AT_ONCE) {
            let described = describe_at(client, Target::Broker(node), node, ids).await?;
            groups.extend(described.into_iter().flatten());
        }
    }
    groups.sort_by(|one, other| one.id.cmp(&other.id));
    Ok(groups)
}

/// One group, which must exist.
pub(crate) async fn describe(client: &Client, group: &str) -> Result<Group> {
    let request =
        FindCoordinatorRequest { coordinator_keys: vec![group.into()], ..Default::default() };
    let found = ask(client, Target::Any, &request, |found| {
        found.coordinators.first().map_or(found.error_code, |one| one.error_code)
    });
    let found = only(found.await?.coordinators)?;
    let what = || format!("group `{}` cannot be described", brief(group));
    check(found.error_code, found.error_message.as_deref(), what())?;
    let described = describe_at(client, Target::Group(group), found.node_id, &[group.into()]).await;
    only(described?)?.map_err(|code| match code {
        ErrorCode::GroupIdNotFound => {
            not_found(format!("there is no consumer group `{}`", brief(group)))
        }
        code => check(code, None, what()).expect_err("a group or an error"),
    })
}

fn is_consumer(protocol_type: &str) -> bool {
    matches!(protocol_type, "" | "consumer")
}

async fn describe_at(
    client: &Client,
    target: Target<'_>,
    coordinator: i32,
    ids: &[Str],
) -> Result<Vec<std::result::Result<Group, ErrorCode>>> {
    let request = ConsumerGroupDescribeRequest { group_ids: ids.to_vec(), ..Default::default() };
    // In a list, one group that has moved must not hold up the others.
    let code = |response: &ConsumerGroupDescribeResponse| match &response.groups[..] {
        [group] => group.error_code,
        _ => ErrorCode::None,
    };
    let modern = match Box::pin(client.retrying(target, &request, code)).await {
        Err(Error::Client(ClientError::Versions { .. })) => Vec::new(),
        described => described.map_err(from_client)?.groups,
    };
    let (mut groups, mut rest) = (Vec::new(), BTreeSet::from_iter(ids.iter().cloned()));
    for group in modern {
        let code = group.error_code;
        if !matches!(code, ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion) {
            rest.remove(&group.group_id);
            groups.push(
                (code == ErrorCode::None).then(|| from_modern(group, coordinator)).ok_or(code),
            );
        }
    }
    if !rest.is_empty() {
        let request = DescribeGroupsRequest { groups: Vec::from_iter(rest), ..Default::default() };
        let described = ask(client, target, &request, |response| match &response.groups[..] {
            [group] => group.error_code,
            _ => ErrorCode::None,
        });
        let described = described.await?.groups;
        groups.extend(described.into_iter().map(|group| from_classic(group, coordinator)));
    }
    Ok(groups)
}

fn from_modern(group: DescribedConsumerGroup, coordinator: i32) -> Group {
    let is_mixed = group.members.iter().any(|member| member.member_type == 0);
    let members = group.members.into_iter().map(|member| {
        let partitions = member.assignment.topic_partitions.iter().flat_map(|topic| {
            let name = Arc::<str>::from(&*topic.topic_name);
            topic.partitions.iter().map(move |&index| (Arc::clone(&name), index))
        });
        Consumer {
            partitions: partitions.collect(),
            id: member.member_id,
            instance_id: member.instance_id,
            client_id: member.client_id,
        }
    });
    Group {
        id: group.group_id,
        coordinator,
        is_simple: false,
        is_classic: false,
        is_mixed,
        assignor: group.assignor_name,
        state: group.group_state,
        members: members.collect(),
    }
}

fn from_classic(group: DescribedGroup, coordinator: i32) -> std::result::Result<Group, ErrorCode> {
    if group.error_code != ErrorCode::None {
        return Err(group.error_code);
    }
    if &*group.group_state == "Dead" || !is_consumer(&group.protocol_type) {
        return Err(ErrorCode::GroupIdNotFound);
    }
    let members = group.members.into_iter().map(|member| {
        let named = embedded::read_assignment(&member.member_assignment).unwrap_or_default();
        let partitions = named.into_iter().flat_map(|(name, indexes)| {
            indexes.into_iter().map(move |index| (Arc::clone(&name), index))
        });
        Consumer {
            id: member.member_id,
            instance_id: member.group_instance_id,
            client_id: member.client_id,
            partitions: partitions.collect(),
        }
    });
    Ok(Group {
        id: group.group_id,
        coordinator,
        is_simple: group.protocol_type.is_empty(),
        is_classic: true,
        is_mixed: false,
        assignor: group.protocol_data,
        state: group.group_state,
        members: members.collect(),
    })
}
