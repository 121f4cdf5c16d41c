//! The effects of the machine that take time: probes and snapshots.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use corelog_core::metadata::image::Address;
use corelog_core::quorum::foundation::QuorumSnapshot;
use corelog_core::quorum::io::Reachability;

use super::shared::Shared;
use crate::error::QuorumError;
use crate::platform::{NetworkError, Platform, within};
use crate::types::{Snapshot, SnapshotFile, SnapshotMeta};

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) async fn probe<P: Platform>(shared: &Shared<P>, address: &Address) -> Reachability {
    match within::<P::Runtime, _>(PROBE_TIMEOUT, shared.platform.probe(address)).await {
        Some(Ok(())) => Reachability::Open,
        Some(Err(NetworkError::Refused)) => Reachability::Refused,
        Some(Err(NetworkError::Other(_))) | None => Reachability::Unknown,
    }
}

/// Writes the file and its mark, and then purges the entries up to the snapshot before it.
pub(super) async fn snapshot<P: Platform>(
    shared: &Shared<P>,
    meta: SnapshotMeta,
    snapshot: QuorumSnapshot,
) -> Result<Bytes, String> {
    let id = snapshot.metadata.id;
    let bytes = shared.platform.offload(move || snapshot.encode()).await?;
    let previous = shared.store.snapshot().and_then(|previous| previous.meta.last_log_id);
    let snapshot = SnapshotFile { id, bytes: bytes.clone(), image: None };
    match shared.store.save_snapshot(Snapshot { meta, snapshot }).await {
        Ok(true) => {}
        Ok(false) => return Err("a snapshot of the same or later entries is stored".to_owned()),
        Err(error) => {
            if error.kind() != io::ErrorKind::StorageFull {
                shared.fail(QuorumError::io(&error));
            }
            return Err(error.to_string());
        }
    }
    if let (Some(raft), Some(previous)) = (shared.raft.get(), previous) {
        // The watcher reports why openraft has stopped.
        drop(raft.trigger().snapshot().await);
        drop(raft.trigger().purge_log(previous.index).await);
    }
    Ok(bytes)
}
