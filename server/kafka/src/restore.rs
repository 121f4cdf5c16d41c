//! The orders of restores, which come in DescribeLogDirs, and their findings.

use bytes::Bytes;
use corelog_core::acl::{Operation, host_text};
use corelog_core::finding::Finding;
use corelog_core::metadata::Image;
use corelog_core::tiered::is_restoring;
use corelog_core::tiered::restores::{Restore, is_unfinished};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsResponse;

use crate::broker::Broker;
use crate::call::Call;

/// The client may describe the cluster. A broker without a store responds without an answer.
pub(crate) async fn answer(mut call: Call, order: Bytes) -> Result<Answer, Close> {
    let (access, mut response) = (call.access(), DescribeLogDirsResponse::default());
    let allows = |right: Operation| access.allows_cluster(right);
    if let Some(restore) = call.broker.monitor.restore.get() {
        let host = host_text(call.client.peer.ip().to_canonical());
        match restore(&order, access.principal(), host, &allows) {
            Some((answer, change)) => {
                call.record_changes(Vec::from_iter(change)).await;
                response.restore = Some(answer);
            }
            None => response.error_code = ErrorCode::ClusterAuthorizationFailed,
        }
    } else if ![Operation::Alter, Operation::AlterConfigs].into_iter().all(allows) {
        response.error_code = ErrorCode::ClusterAuthorizationFailed;
    }
    call.grow(response.restore.as_ref().map_or(0, |answer| answer.len() as u64)).await;
    call.respond(response).await
}

pub(crate) fn finding(broker: &Broker) -> Option<Finding> {
    let problem = "a restore is unfinished, so topics and groups are closed to clients";
    let remedy = "run `corelog cluster restore`, which shows the progress or resumes";
    broker.is_restoring().then(|| Finding::fault("restoring", problem, remedy))
}

/// The topics whose restore runs or has stopped. It looks at every topic, so no shard calls it.
pub(crate) fn topic_findings(image: &Image) -> Vec<Finding> {
    let unfinished = image.topics().filter(|topic| is_unfinished(&topic.configs));
    let findings = unfinished.filter(|_| !is_restoring(image)).map(|topic| {
        let name = &topic.name;
        let again = match Restore::of(image, topic.id) {
            Some(origin) => {
                format!("run `{}`, which shows the progress or resumes", origin.command(name))
            }
            // The origin was lost with its cluster.
            None => format!(
                "start over with `corelog topic restore {name}`, or if it is a copy of another \
                 topic, restore that one with `--as {name}`"
            ),
        };
        let problem = format!("the restore of the topic {name} is unfinished, so it is read-only");
        let remedy = format!("{again}; or give up with `corelog topic delete {name}`");
        Finding::fault("topic_restoring", problem, remedy)
    });
    findings.collect()
}
