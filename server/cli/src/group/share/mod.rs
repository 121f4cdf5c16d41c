//! Share groups (KIP-932), whose partitions are queues.
//!
//! - [`offsets`]: where a group's queues start, and how deep they are
//! - [`describe`]: `corelog group describe` for a share group

pub(super) mod describe;
pub(super) mod offsets;

use corelog_wire::messages::share_group_describe::{
    DescribedShareGroup, DescribedShareMember, ShareGroupDescribeRequest,
    ShareGroupDescribeResponse,
};

use super::members::{Group, Member, assignment, if_of_type, in_order};
use super::some;
use crate::bulk::for_each_name;
use crate::client::{Cluster, Connection};
use crate::failure::{Failure, check};

/// The type and the protocol type.
pub(super) const SHARE: &str = "share";

/// `None` unless there is a share group of this name.
pub(super) fn find(cluster: &mut Cluster, name: &str) -> Result<Option<Group>, Failure> {
    let take =
        |response: ShareGroupDescribeResponse| group(name, response.groups.into_iter().next());
    if_of_type(cluster.ask_coordinator(name, |_| request(&[name]), take))
}

/// Asks a coordinator for share groups, in one request.
pub(super) fn find_all(
    broker: &mut Connection,
    names: &[&str],
) -> Result<Vec<Result<Group, Failure>>, Failure> {
    let name_of = |group: &DescribedShareGroup| group.group_id.to_string();
    Ok(for_each_name(names, broker.call(&request(names))?.groups, name_of, group))
}

fn request(names: &[&str]) -> ShareGroupDescribeRequest {
    let group_ids = names.iter().map(|name| (*name).into()).collect();
    ShareGroupDescribeRequest { group_ids, ..Default::default() }
}

fn group(name: &str, described: Option<DescribedShareGroup>) -> Result<Group, Failure> {
    let what = || format!("group `{name}`");
    let group = described.ok_or_else(|| Failure::NoAnswer { what: what() })?;
    check(group.error_code, group.error_message, what)?;
    Ok(Group {
        kind: SHARE,
        state: group.group_state.to_string(),
        protocol_type: Some(SHARE.to_owned()),
        assignor: some(&group.assignor_name),
        epoch: Some(group.group_epoch),
        assignment_epoch: Some(group.assignment_epoch),
        members: in_order(group.members.into_iter().map(member).collect()),
    })
}

fn member(member: DescribedShareMember) -> Member {
    Member {
        id: member.member_id.to_string(),
        instance: None,
        client: member.client_id.to_string(),
        host: member.client_host.to_string(),
        epoch: Some(member.member_epoch),
        partitions: assignment(member.assignment),
    }
}
