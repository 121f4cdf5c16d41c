//! ListGroups: all groups, or those of the given states and types.

use std::collections::BTreeSet;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::group::request::{GroupError, GroupType, Listing, Reply, Request};
use corelog_core::{mirror, schedule};
use corelog_drive::{Answer, Close};
use corelog_wire::messages::list_groups::{ListGroupsRequest, ListGroupsResponse, ListedGroup};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::call::Call;
use crate::{groups, translate};

/// Memory for a group without its name.
const LISTED: usize = 384;

impl Handler for ListGroupsRequest {
    async fn handle(self, mut call: Call) -> Result<Answer, Close> {
        let mut listed = Vec::new();
        let mut error = None;
        let (broker, image) = (call.broker.clone(), call.broker.image());
        let ask = |partition, list| (partition, groups::ask_partition(&broker, partition, list));
        let all = groups::topic(&image).into_iter().flat_map(|topic| topic.partitions_from(0));
        let mut asked: Vec<_> = all.map(|partition| ask(partition, Request::List(None))).collect();
        while let Some((partition, pending)) = asked.pop() {
            match pending.await {
                Ok(Reply::List(groups)) => {
                    call.grow(groups.iter().map(size).sum()).await;
                    asked.extend(Request::list_on(&groups).map(|more| ask(partition, more)));
                    listed.push(groups);
                }
                // As in Kafka, partitions of other coordinators are left out.
                Err(GroupError::NotCoordinator) => {}
                Ok(_) => error = error.or(Some(GroupError::Unknown)),
                Err(other) => error = error.or(Some(other)),
            }
        }
        let access = call.access();
        let sees_all = access.allows_cluster_quietly(Operation::Describe);
        let sees_scheduler = call.sees_scheduler_group();
        let is_visible = move |listing: &Listing| {
            let name = listing.group.as_str();
            (sees_scheduler || name != schedule::GROUP)
                && (sees_all
                    || access.allows_quietly(Operation::Describe, ResourceType::Group, name))
        };
        call.respond_offloaded(move || match error {
            Some(error) => failed(error),
            None => list(&self, listed.into_iter().flatten().filter(is_visible)),
        })
        .await
    }
}

/// Memory for a group: from the engine, in the response, and encoded.
fn size(group: &Listing) -> u64 {
    (LISTED + 3 * group.group.as_str().len()) as u64
}

fn list(request: &ListGroupsRequest, listed: impl Iterator<Item = Listing>) -> ListGroupsResponse {
    // As in Kafka, blanks around a state are ignored, and those around a type are not.
    let states = Filter::new(request.states_filter.iter().map(|state| state.trim()));
    let types = Filter::new(request.types_filter.iter().map(|kind| &**kind));
    let wanted = |group: &ListedGroup| {
        // Kafka's filter spells this one state differently from its response.
        let state =
            if &*group.group_state == "NotReady" { "not_ready" } else { &group.group_state };
        states.lets(state) && types.lets(&group.group_type)
    };
    let listed = listed.filter(|listing| !mirror::is_reserved_group(listing.group.as_str()));
    let groups = listed.map(listed_group).filter(wanted).collect();
    ListGroupsResponse { groups, ..ListGroupsResponse::default() }
}

/// Accepts these values in upper or lower case, or any value if there are none.
struct Filter(BTreeSet<String>);

impl Filter {
    fn new<'a>(values: impl Iterator<Item = &'a str>) -> Filter {
        Filter(values.map(str::to_ascii_lowercase).collect())
    }

    fn lets(&self, value: &str) -> bool {
        self.0.is_empty() || self.0.contains(&value.to_ascii_lowercase())
    }
}

fn listed_group(listing: Listing) -> ListedGroup {
    ListedGroup {
        group_id: Str::from(listing.group.as_str()),
        protocol_type: Str::from(&*listing.protocol_type),
        group_state: Str::from_static(translate::group_state(listing.state)),
        group_type: Str::from_static(match listing.kind {
            GroupType::Classic => "classic",
            GroupType::Consumer => "consumer",
            GroupType::Streams => "streams",
            GroupType::Share => "share",
        }),
    }
}

fn failed(error: GroupError) -> ListGroupsResponse {
    ListGroupsResponse { error_code: translate::group(error), ..ListGroupsResponse::default() }
}
