//! Heartbeat of a member of a classic group.

use corelog_core::group::name::Generation;
use corelog_core::group::request::{GroupError, HeartbeatRequest as Beat, Reply, Request};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::heartbeat::{HeartbeatRequest, HeartbeatResponse};

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::{groups, translate};

impl Handler for HeartbeatRequest {
    const DENIAL: Option<Denial<Self>> = Some(Denial {
        resource: |request, _| &*request.group_id,
        refuse: |_, _, error| HeartbeatResponse { error_code: error.code, ..Default::default() },
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let question = Request::Heartbeat(Beat {
            group: (*self.group_id).into(),
            member: (*self.member_id).into(),
            instance: self.group_instance_id.as_deref().map(Into::into),
            generation: Generation(self.generation_id),
        });
        let error_code = match groups::ask(&call.broker, &self.group_id, question).await {
            // Sessions do not expire while the group is loaded.
            Ok(Reply::Heartbeat(Ok(()))) | Err(GroupError::LoadInProgress) => ErrorCode::None,
            Ok(Reply::Heartbeat(Err(error))) | Err(error) => translate::group(error),
            Ok(_) => ErrorCode::UnknownServerError,
        };
        call.respond(HeartbeatResponse { error_code, ..HeartbeatResponse::default() }).await
    }
}
