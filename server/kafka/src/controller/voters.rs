//! AddRaftVoter and RemoveRaftVoter (KIP-853). The response always waits for the commit.

use std::ops::RangeInclusive;
use std::sync::Arc;

use corelog_core::metadata::changes::{Action, Change, Kind};
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::{BrokerId, DirectoryId};
use corelog_core::quorum::request::{Request, Response, VoterChange};
use corelog_core::quorum::voters::{Voter, VoterId};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse, Listener};
use corelog_wire::messages::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::controller::call::{ControllerCall, ControllerHandler};
use crate::controller::endpoints;
use crate::translate::ApiError;

/// Bounds of the time that a new voter gets to catch up. No other change runs meanwhile.
const ADD_TIMEOUT_MS: RangeInclusive<i32> = 1_000..=600_000;

/// RemoveRaftVoter has no timeout of its own. This one is below a client's default of 30 s.
const REMOVE_TIMEOUT_MS: u64 = 20_000;

impl ControllerHandler for AddRaftVoterRequest {
    async fn answer(&self, call: &ControllerCall) -> Result<AddRaftVoterResponse, ApiError> {
        call.check_cluster_id(self.cluster_id.as_deref())?;
        let id = voter_id(self.voter_id, self.voter_directory_id)?;
        let cluster = call.config.cluster.as_ref();
        let first = cluster.map_or(&call.listener, |cluster| &cluster.controller_listener);
        let endpoints = voter_endpoints(&self.listeners, first).map_err(|fault| {
            let why = format!("Voter {} has {fault}; correct its listeners.", self.voter_id);
            ApiError::new(ErrorCode::InvalidRequest, why)
        })?;
        let timeout_ms = self.timeout_ms.clamp(*ADD_TIMEOUT_MS.start(), *ADD_TIMEOUT_MS.end());
        let addition = VoterChange::Add(Voter { id, endpoints });
        change(call, addition, timeout_ms.cast_unsigned().into()).await?;
        record(call, Action::Created, "added", self.voter_id).await;
        Ok(AddRaftVoterResponse::default())
    }

    fn refusal(self, error: ApiError) -> AddRaftVoterResponse {
        let (error_code, error_message) = fields(error);
        AddRaftVoterResponse { error_code, error_message, throttle_time_ms: 0 }
    }
}

/// The endpoints of a new voter, beginning with the listener on which voters connect if it is
/// named. The leader takes the final names from the node itself.
fn voter_endpoints(
    listeners: &[Listener],
    first: &str,
) -> Result<Vec<(Arc<str>, Address)>, String> {
    endpoints::check(listeners.iter().map(|one| (&*one.name, &*one.host)))?;
    if let Some(Listener { name, .. }) = listeners.iter().find(|l| l.host.is_empty() || l.port == 0)
    {
        return Err(format!("no host or no port for listener {name}"));
    }
    if listeners.is_empty() {
        return Err("no listener".to_owned());
    }
    let at = listeners.iter().position(|one| one.name.eq_ignore_ascii_case(first)).unwrap_or(0);
    let endpoint = |one: &Listener| {
        let address = Address { host: Arc::from(&*one.host), port: one.port };
        (Arc::from(one.name.to_ascii_uppercase()), address)
    };
    let mut endpoints: Vec<_> = listeners.iter().map(endpoint).collect();
    endpoints[..=at].rotate_right(1);
    Ok(endpoints)
}

impl ControllerHandler for RemoveRaftVoterRequest {
    async fn answer(&self, call: &ControllerCall) -> Result<RemoveRaftVoterResponse, ApiError> {
        call.check_cluster_id(self.cluster_id.as_deref())?;
        let id = voter_id(self.voter_id, self.voter_directory_id)?;
        if self.voter_directory_id.is_zero() {
            let why = "The request has no directory id; describe the quorum to find the voter's.";
            return Err(ApiError::new(ErrorCode::InvalidRequest, why));
        }
        change(call, VoterChange::Remove(id), REMOVE_TIMEOUT_MS).await?;
        record(call, Action::Deleted, "removed", self.voter_id).await;
        Ok(RemoveRaftVoterResponse::default())
    }

    fn refusal(self, error: ApiError) -> RemoveRaftVoterResponse {
        let (error_code, error_message) = fields(error);
        RemoveRaftVoterResponse { error_code, error_message, throttle_time_ms: 0 }
    }
}

async fn record(call: &ControllerCall, action: Action, verb: &str, id: i32) {
    let change = Change::new(Kind::Node, action, id, format!("{verb} voter {id}"));
    call.record_changes(vec![change]).await;
}

fn voter_id(node: i32, directory: Uuid) -> Result<VoterId, ApiError> {
    if node < 0 {
        let why = format!("The voter id {node} is negative; use the controller's node.id.");
        return Err(ApiError::new(ErrorCode::InvalidRequest, why));
    }
    Ok(VoterId { node: BrokerId(node), directory: DirectoryId(directory.0) })
}

async fn change(
    call: &ControllerCall,
    change: VoterChange,
    timeout_ms: u64,
) -> Result<(), ApiError> {
    match call.ask(Request::ChangeVoters(change, timeout_ms)).await? {
        Response::ChangeVoters => Ok(()),
        other => unreachable!("a change of the voters has the response {other:?}"),
    }
}

/// The APIs of the quorum say NOT_LEADER_OR_FOLLOWER where others say NOT_CONTROLLER.
fn fields(error: ApiError) -> (ErrorCode, Option<Str>) {
    match error.code {
        ErrorCode::NotController => (ErrorCode::NotLeaderOrFollower, error.message),
        code => (code, error.message),
    }
}
