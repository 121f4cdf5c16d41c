//! Verifies part of a replica, or one of its objects, for `corelog cluster verify`, which asks in
//! DescribeLogDirs.

use corelog_core::acl::Operation;
use corelog_core::id::Offset;
use corelog_core::io::notice::remote::Stall;
use corelog_core::io::request::{Reply, Request};
use corelog_core::io::verify::{DamageNotice, Verify};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_log_dirs::{VerifiedRange, VerifyRange};
use corelog_wire::uuid::Uuid;

use crate::call::Call;
use crate::{topics, translate};

/// Bytes that one request reads.
const STEP_BYTES: u64 = 32 << 20;

pub(crate) async fn verify(
    call: &Call,
    range: &VerifyRange,
    is_remote: bool,
) -> Result<VerifiedRange, ErrorCode> {
    let image = call.broker.image();
    let topic = call.find_topic(Operation::Read, &image, Uuid::ZERO, &range.topic)?;
    let partition = topics::partition(topic, range.partition)?;
    let (from, until) = (Offset(range.from_offset), Offset(range.until_offset));
    if from.0 < 0 || until < from {
        return Err(ErrorCode::InvalidRequest);
    }
    let request =
        Request::Verify(Verify { partition, from, until, max_bytes: STEP_BYTES, is_remote });
    let verified = match call.broker.shard.submit(request).await {
        Reply::Verify(result) => result.map_err(translate::read)?,
        other => unreachable!("Verify has the reply {other:?}"),
    };
    let is_replicated = topic.replicas(partition.index).count() > 1;
    let first = verified.damage.first().map(|&damage| DamageNotice { damage, is_replicated });
    let (problem, remedy) = match &verified.unusable {
        Some(stall) => (stall.to_string(), stall.remedy(&topic.name, partition.index.0)),
        None => first.map(|notice| (notice.problem(), notice.remedy(&image))).unwrap_or_default(),
    };
    let is_outage = matches!(verified.unusable.as_deref(), Some(Stall::Store(..)));
    Ok(VerifiedRange {
        error_code: if is_outage { ErrorCode::KafkaStorageError } else { ErrorCode::None },
        next_offset: verified.next.0,
        is_complete: verified.is_complete,
        bytes: verified.bytes.cast_signed(),
        digest: verified.digest.cast_signed(),
        damaged_ranges: verified.damage.len() as i64 + i64::from(verified.unusable.is_some()),
        problem: problem.into(),
        remedy: remedy.into(),
    })
}
