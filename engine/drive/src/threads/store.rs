//! The driver's side of the object store, which runs on threads of its own.

use std::collections::BTreeSet;
use std::sync::Arc;

use corelog_core::io::remote::StoreRequest;
use corelog_core::remote::store::{Outage, StoreError};
use corelog_os::cpu::{CoreId, pin_current_thread};

use crate::runtime::mailbox::{Mailbox, MailboxMessage};
use crate::settings::{ObjectStore, ShardSettings};

/// Hands a request to the store. The result arrives in the mailbox.
pub(crate) fn submit(
    store: Option<&dyn ObjectStore>,
    StoreRequest { id, operation }: StoreRequest,
    mailbox: Arc<Mailbox>,
) {
    let done = move |result| mailbox.send(MailboxMessage::StoreDone(id, result));
    match store {
        Some(store) => store.submit(operation, Box::new(done)),
        None => {
            let why = "remote.log.storage.url is not set".into();
            done(Err(StoreError::Unavailable(Outage::NotConfigured, why)));
        }
    }
}

/// The helper cores of all shards, for threads that serve every shard.
#[derive(Clone, Debug)]
pub struct HelperCores(Vec<CoreId>);

impl HelperCores {
    /// Those of these shards.
    #[must_use]
    pub fn of(shards: &[ShardSettings]) -> HelperCores {
        let all = shards.iter().flat_map(|shard| shard.helper_cores.iter().copied());
        HelperCores(Vec::from_iter(BTreeSet::from_iter(all)))
    }

    /// Their number.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Keeps the calling thread on these cores.
    pub fn pin(&self) {
        if let Err(error) = pin_current_thread(&self.0) {
            tracing::warn!(%error, "a helper thread runs on any core");
        }
    }
}
