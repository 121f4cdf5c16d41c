//! Applies a holding topic's retention to the records that were sent a grace period ago.

use std::convert::Infallible;
use std::time::Duration;

use corelog_security::clock::now_ms;
use tokio::time::sleep;

use crate::error::Error;
use crate::partition::{Partition, Run};

/// The time between two deletions is the grace period, within these limits.
const SHORTEST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(300);

/// A failure delays nothing else.
pub(crate) async fn apply(run: &Run<'_>) -> Infallible {
    let Partition { log, orders, .. } = run.partition;
    loop {
        sleep(Duration::from_millis(orders.grace_ms).clamp(SHORTEST_PAUSE, LONGEST_PAUSE)).await;
        if let Some(keep_ms) = orders.keep_ms.filter(|_| run.deletable.get() > run.start.get())
            && let Err(error) = delete_older_than(run, keep_ms).await
        {
            tracing::warn!("the sent records of {log} stay for now: {error}");
        }
    }
}

async fn delete_older_than(run: &Run<'_>, keep_ms: u64) -> Result<(), Error> {
    let (log, mut end) = (&run.partition.log, run.deletable.get());
    if keep_ms > 0 {
        let young = log.offset_at(now_ms().saturating_sub_unsigned(keep_ms).max(0)).await?;
        end = if young < 0 { end } else { end.min(young) };
    }
    if end > run.start.get() {
        log.delete_before(end).await?;
    }
    Ok(())
}
