//! DeleteGroups: deletes groups without members, and their offsets.

use std::collections::HashSet;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::group::redrive;
use corelog_core::group::request::{GroupError, Reply, Request};
use corelog_core::metadata::changes::{Action, Change, Kind};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delete_groups::{
    DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::broker::{AT_ONCE, Broker};
use crate::call::Call;
use crate::change_batch::ChangeBatch;
use crate::offset_changes::OldOffsets;
use crate::{groups, translate};

impl Handler for DeleteGroupsRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let (broker, access) = (&call.broker, call.access());
        let names = distinct(broker, self.groups_names).await;
        let (mut results, mut batch) = (Vec::with_capacity(names.len()), ChangeBatch::new(&call));
        call.begin_change();
        // A thousand at a time, which bounds the number of open requests.
        for names in names.chunks(AT_ONCE) {
            let (mut allowed, mut kept) = (Vec::with_capacity(names.len()), 0);
            for name in names {
                broker.shard.yield_if_needed().await;
                let is_allowed = access.allows(Operation::Delete, ResourceType::Group, name)
                    && call.check_group(name).is_ok();
                let mut old = OldOffsets::default();
                if is_allowed && batch.is_listed() && kept < OldOffsets::MOST {
                    old = OldOffsets::all(broker, name).await;
                    kept += old.count();
                }
                allowed.push(is_allowed.then_some(old));
            }
            let ask = |(name, old): (&Str, Option<OldOffsets>)| {
                old.map(|old| (old, groups::ask(broker, name, Request::Delete((**name).into()))))
            };
            let pending: Vec<_> = names.iter().zip(allowed).map(ask).collect();
            for (group_id, pending) in names.iter().cloned().zip(pending) {
                broker.shard.yield_if_needed().await;
                let Some((old, pending)) = pending else {
                    results.push(outcome(group_id, ErrorCode::GroupAuthorizationFailed));
                    continue;
                };
                let result = match pending.await {
                    Ok(Reply::Delete(result)) => result,
                    Ok(_) => Err(GroupError::Unknown),
                    Err(error) => Err(error),
                };
                if result.is_ok() {
                    let summary = format!("deleted group {group_id}");
                    let change = Change::new(Kind::Group, Action::Deleted, &group_id, summary);
                    batch.push(change.with(old.take_all(broker).await));
                }
                results.push(outcome(group_id, translate::group_result(result)));
            }
        }
        broker.shard.free(names).await;
        batch.record(&call).await;
        call.respond(DeleteGroupsResponse { results, ..DeleteGroupsResponse::default() }).await
    }
}

fn outcome(group_id: Str, error_code: ErrorCode) -> DeletableGroupResult {
    let message = match error_code {
        ErrorCode::NonEmptyGroup if group_id.ends_with(redrive::SUFFIX) => {
            "The group has members, or stores which dead letters of a share group were sent back."
        }
        _ => error_code.message(),
    };
    let error_message = (error_code != ErrorCode::None).then(|| Str::from_static(message));
    DeletableGroupResult { group_id, error_code, error_message }
}

/// Each name once: as in Kafka, a repeated one is answered once.
async fn distinct(broker: &Broker, names: Vec<Str>) -> Vec<Str> {
    let mut seen = HashSet::with_capacity(names.len());
    let mut distinct = Vec::with_capacity(names.len());
    for name in &names {
        broker.shard.yield_if_needed().await;
        if seen.insert(&name[..]) {
            distinct.push(name.clone());
        }
    }
    broker.shard.free(names).await;
    distinct
}
