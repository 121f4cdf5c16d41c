//! The orders of `corelog cluster restore`, which come in DescribeLogDirs, and its finding.

use bytes::Bytes;
use corelog_core::acl::{Operation, host_text};
use corelog_core::finding::Finding;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsResponse;

use crate::broker::Broker;
use crate::call::Call;

/// The client may describe the cluster. A broker without a store responds without an answer.
pub(crate) async fn answer(mut call: Call, order: Bytes) -> Result<Answer, Close> {
    let (access, rights) = (call.access(), [Operation::Alter, Operation::AlterConfigs]);
    let mut response = DescribeLogDirsResponse::default();
    if !rights.into_iter().all(|right| access.allows_cluster(right)) {
        response.error_code = ErrorCode::ClusterAuthorizationFailed;
    } else if let Some(restore) = call.broker.monitor.restore.get() {
        let host = host_text(call.client.peer.ip().to_canonical());
        let (answer, audited) = restore(&order, access.principal().as_str(), host);
        audited.into_iter().for_each(|line| access.audit_change(line));
        response.restore = Some(answer);
    }
    call.grow(response.restore.as_ref().map_or(0, |answer| answer.len() as u64)).await;
    call.respond(response).await
}

pub(crate) fn finding(broker: &Broker) -> Option<Finding> {
    let problem = "a restore is unfinished, so topics and groups are closed to clients";
    let remedy = "run `corelog cluster restore`, which shows the progress or resumes";
    broker.is_restoring().then(|| Finding::fault("restoring", problem, remedy))
}
