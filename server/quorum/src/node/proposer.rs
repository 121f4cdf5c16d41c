//! Passes the driver's proposals to openraft, in their order.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::mpsc::UnboundedReceiver;

use super::changes::{transfer, voter_ids};
use super::input::{Generation, Input};
use super::shared::Shared;
use crate::error::QuorumError;
use crate::message::MAX_BATCH_BYTES;
use crate::platform::Platform;
use crate::types::{Batch, Callback};

/// A batch for one term. An empty one is a barrier.
pub(super) struct Proposal {
    pub(super) generation: Generation,
    pub(super) term: u64,
    pub(super) batch: Bytes,
}

pub(super) async fn run<P: Platform>(
    shared: Arc<Shared<P>>,
    mut queue: UnboundedReceiver<Proposal>,
) {
    let mut refused = None;
    while let Some(Proposal { generation, term, batch }) = queue.recv().await {
        assert!(batch.len() <= MAX_BATCH_BYTES, "a proposed batch has {} bytes", batch.len());
        if refused == Some(generation) {
            continue;
        }
        if let Err(error) = shared.store.admit(1, batch.len()).await {
            if error.kind() != io::ErrorKind::StorageFull {
                return shared.fail(QuorumError::io(error));
            }
            refused = Some(generation);
            shared.client.send(Input::ProposalRefused(generation));
            transfer(&shared, &voter_ids(&shared)).await;
            continue;
        }
        let (client, is_barrier) = (shared.client.clone(), batch.is_empty());
        let outcome = Callback(Box::new(move |result: Result<_, _>| match result {
            Ok(_) if is_barrier => client.send(Input::BarrierApplied(generation)),
            Ok(_) => {}
            Err(_) => client.send(Input::ProposalRefused(generation)),
        }));
        let raft = shared.raft.get().expect("a leader runs openraft");
        if raft.write(Batch(batch)).with_leader(term).responder(outcome).await.is_err() {
            // The watcher reports why openraft has stopped.
            return;
        }
    }
}
