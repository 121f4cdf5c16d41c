//! Verifies part of a replica for `corelog cluster verify`, which asks in DescribeLogDirs.

use corelog_core::acl::Operation;
use corelog_core::id::Offset;
use corelog_core::io::request::{Reply, Request};
use corelog_core::io::verify::{DamageNotice, Verify};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_log_dirs::{VerifiedRange, VerifyRange};
use corelog_wire::uuid::Uuid;

use crate::call::Call;
use crate::{topics, translate};

/// Bytes that one request reads.
const STEP_BYTES: u64 = 32 << 20;

pub(crate) async fn verify(call: &Call, range: &VerifyRange) -> Result<VerifiedRange, ErrorCode> {
    let image = call.broker.image();
    let topic = call.find_topic(Operation::Read, &image, Uuid::ZERO, &range.topic)?;
    let partition = topics::partition(topic, range.partition)?;
    let (from, until) = (Offset(range.from_offset), Offset(range.until_offset));
    if from.0 < 0 || until < from {
        return Err(ErrorCode::InvalidRequest);
    }
    let request = Request::Verify(Verify { partition, from, until, max_bytes: STEP_BYTES });
    let verified = match call.broker.shard.submit(request).await {
        Reply::Verify(result) => result.map_err(translate::read)?,
        other => unreachable!("Verify has the reply {other:?}"),
    };
    let is_replicated = topic.replicas(partition.index).count() > 1;
    let first = verified.damage.first().map(|&damage| DamageNotice { damage, is_replicated });
    Ok(VerifiedRange {
        error_code: ErrorCode::None,
        next_offset: verified.next.0,
        is_complete: verified.is_complete,
        bytes: verified.bytes.cast_signed(),
        digest: verified.digest.cast_signed(),
        damaged_ranges: verified.damage.len() as i64,
        problem: first.map(|notice| notice.problem()).unwrap_or_default().into(),
        remedy: first.map(|notice| notice.remedy(&image)).unwrap_or_default().into(),
    })
}
