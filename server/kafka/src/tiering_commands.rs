//! Commands for tiered storage, which reach a broker in DescribeLogDirs and a controller in
//! AlterPartition. A restore's commands hold credentials, and are never logged.

use bytes::Bytes;
use corelog_core::acl::Operation;
use corelog_core::id::LeaderEpoch;
use corelog_core::io::request::{AppendError, MetadataError, Reply};
use corelog_core::metadata::changes::{Action, Change, Kind};
use corelog_core::metadata::tiering::TieringCommand;
use corelog_core::metadata::{Command, Outcome, Refusal};
use corelog_core::tiered;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsResponse;
use corelog_wire::text::Str;

use crate::call::Call;
use crate::translate::{self, ApiError, invalid_request};

/// Bytes of an encoded command: half of the largest batch of metadata.
const MAX_BYTES: usize = 4 << 20;

/// Memory for each byte of a command that is a list of the shortest names.
const DECODED: u64 = 24;

pub(crate) fn decode(bytes: &[u8]) -> Result<TieringCommand, ApiError> {
    if bytes.len() > MAX_BYTES {
        return Err(invalid_request(format!("the command has over {MAX_BYTES} bytes; split it")));
    }
    TieringCommand::decode(bytes).map_err(|error| invalid_request(error.to_string()))
}

/// The field of a response: empty, or the reason of a refusal.
pub(crate) fn verdict(result: Result<Outcome, Refusal>) -> Str {
    match result {
        Ok(Outcome::Tiering(result)) => result.err().unwrap_or_default().into(),
        Ok(other) => unreachable!("a command for tiered storage has the outcome {other:?}"),
        Err(refusal) => refusal.to_string().into(),
    }
}

/// Passes a client's command to the controller.
pub(crate) async fn answer(mut call: Call, command: Bytes) -> Result<Answer, Close> {
    // Only a client that may send some command gets the memory to decode one.
    if !call.access().allows_cluster_quietly(Operation::Alter)
        && !call.access().allows_cluster(Operation::ClusterAction)
    {
        return respond(call, Err(ErrorCode::ClusterAuthorizationFailed)).await;
    }
    call.grow(DECODED * command.len().min(MAX_BYTES) as u64).await;
    let (call, command) = call.offload(move || decode(&command)).await;
    let result = match command {
        Ok(command) => perform(&call, command).await,
        Err(error) => error.message.ok_or(error.code),
    };
    respond(call, result).await
}

async fn respond(call: Call, result: Result<Str, ErrorCode>) -> Result<Answer, Close> {
    let error_code = result.as_ref().err().copied().unwrap_or(ErrorCode::None);
    let tiering = result.ok();
    call.respond(DescribeLogDirsResponse { error_code, tiering, ..Default::default() }).await
}

/// An operator may reclaim partitions, as with an election. All other commands are the nodes'.
async fn perform(call: &Call, command: TieringCommand) -> Result<Str, ErrorCode> {
    let reclaimed = match &command {
        TieringCommand::Hold(all) if all.iter().all(|one| one.least == LeaderEpoch(0)) => all.len(),
        _ => 0,
    };
    let right = if reclaimed > 0 { Operation::Alter } else { Operation::ClusterAction };
    if !call.access().allows_cluster(right) {
        return Err(ErrorCode::ClusterAuthorizationFailed);
    }
    if matches!(command, TieringCommand::RecordChanges(_)) {
        return Err(ErrorCode::InvalidRequest);
    }
    let image = call.broker.image();
    let is_unused = reclaimed > 0 && tiered::owner(&image).is_none();
    if is_unused || call.broker.config.remote.store.is_none() {
        return Ok("this broker uses no remote store; see `corelog cluster status`".into());
    }
    if let TieringCommand::Hold(all) = &command
        && all.first().is_some_and(|one| !tiered::has_remote_log(&image, one.partition.topic))
    {
        return Ok("the topic is not tiered".into());
    }
    let topic = match &command {
        TieringCommand::Hold(all) => {
            all.first().and_then(|it| image.topic_by_id(it.partition.topic))
        }
        _ => None,
    };
    let verdict = match call.change_metadata(Command::Tiering(command)).await {
        Reply::Metadata(Ok(outcome)) => verdict(Ok(outcome)),
        Reply::Metadata(Err(MetadataError::Unwritten(AppendError::Busy))) => {
            return Err(ErrorCode::RequestTimedOut);
        }
        Reply::Metadata(Err(error)) => {
            let error = translate::metadata(&error);
            error.message.ok_or(error.code)?
        }
        _ => return Err(ErrorCode::UnknownServerError),
    };
    if reclaimed > 0 && verdict.is_empty() {
        let name = topic.map_or("", |topic| &topic.name);
        let summary = format!("reclaimed {reclaimed} tiered partitions");
        call.record_changes(vec![Change::new(Kind::Restore, Action::Altered, name, summary)]).await;
    }
    Ok(verdict)
}
