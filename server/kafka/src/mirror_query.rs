//! Passes the queries of `corelog mirror`, which come in DescribeLogDirs, to the node's mirrors.
//! A query may hold credentials, and is never logged.

use bytes::Bytes;
use corelog_core::acl::Operation;
use corelog_drive::{Answer, Close};
use corelog_metrics::mirrors::QUERY_BYTES;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsResponse;

use crate::call::Call;
use crate::limits::Limit;

/// Memory for each byte of a query that is a list of the shortest names.
const PARSED: u64 = 16;

/// The client may describe the cluster.
pub(crate) async fn answer(mut call: Call, query: Bytes) -> Result<Answer, Close> {
    let Some(mirrors) = call.broker.monitor.mirrors().cloned() else {
        return call.respond(DescribeLogDirsResponse::default()).await;
    };
    let parsed = PARSED * query.len().min(QUERY_BYTES) as u64;
    call.grow(parsed).await;
    let (mut call, query) = call.offload(move || mirrors.prepare(&query)).await;
    // The copier's own requests need this memory during the wait.
    call.shrink(parsed);
    let (access, rights) = (call.access(), [Operation::Alter, Operation::AlterConfigs]);
    if query.is_order && !rights.into_iter().all(|right| access.allows_cluster(right)) {
        let refuse = move || {
            drop(query);
            let error_code = ErrorCode::ClusterAuthorizationFailed;
            DescribeLogDirsResponse { error_code, ..Default::default() }
        };
        return call.respond_offloaded(refuse).await;
    }
    if let Some(why) = query.refusal {
        call.log_limit(Limit::MirrorQuery, why);
    }
    if let Some(line) = query.audited {
        access.audit_check(&line);
    }
    let answer = query.answer.await;
    call.grow(2 * answer.len() as u64).await;
    let mirrors = Some(answer.into());
    call.respond(DescribeLogDirsResponse { mirrors, ..Default::default() }).await
}
