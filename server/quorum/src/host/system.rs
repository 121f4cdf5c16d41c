//! The platform of a real machine.

use std::sync::{Arc, Mutex};

use corelog_core::id::Timestamp;
use corelog_core::metadata::Image;
use corelog_core::metadata::image::Address;
use corelog_security::clock::now_ms;
use tokio::runtime::Handle;

use super::outbound::{Connector, KEEP_ALIVE_MS};
use super::random::random;
use crate::error::QuorumError;
use crate::platform::{Boxed, Connection, NetworkError, Platform, Thread, lock};

pub(super) type Tokio = openraft::impls::TokioRuntime;

pub(super) type OnFailure = Box<dyn FnOnce(QuorumError) + Send>;

/// The metadata for authentication and authorization, which wait for no other thread.
#[derive(Clone, Debug, Default)]
pub struct Metadata {
    /// The committed image. Until it is loaded, the SCRAM credentials of the quorum directory.
    pub image: Arc<Image>,
    /// Whether this node has caught up with a leader since its start, so that its ACLs count.
    pub is_loaded: bool,
}

pub(super) struct System {
    pub(super) quorum: Handle,
    pub(super) controller: Handle,
    pub(super) connector: Arc<Connector>,
    pub(super) metadata: Arc<Mutex<Metadata>>,
    /// Not if nothing reads it: a shared image makes each commit copy the parts it changes.
    pub(super) shares_image: bool,
    /// Stands for an image that is not shared.
    pub(super) no_image: Arc<Image>,
    pub(super) on_failure: Mutex<Option<OnFailure>>,
}

pub(super) fn wall() -> Timestamp {
    Timestamp(now_ms())
}

impl Platform for System {
    type Runtime = Tokio;

    fn spawn(&self, thread: Thread, task: Boxed<()>) {
        match thread {
            Thread::Quorum => self.quorum.spawn(task),
            Thread::Controller => self.controller.spawn(task),
        };
    }

    fn offload<T: Send + 'static>(&self, job: impl FnOnce() -> T + Send + 'static) -> Boxed<T> {
        let job = self.controller.spawn_blocking(job);
        Box::pin(async {
            match job.await.map_err(tokio::task::JoinError::try_into_panic) {
                Ok(output) => output,
                Err(Ok(panic)) => std::panic::resume_unwind(panic),
                // The controller is stopping.
                Err(Err(_)) => std::future::pending().await,
            }
        })
    }

    fn connect(&self, address: &Address) -> Boxed<Result<Box<dyn Connection>, NetworkError>> {
        let (connector, address) = (self.connector.clone(), address.clone());
        Box::pin(
            async move { Ok(Box::new(connector.connect(&address).await?) as Box<dyn Connection>) },
        )
    }

    fn keep_alive_ms(&self) -> Option<u64> {
        self.connector.challenger.is_some().then_some(KEEP_ALIVE_MS)
    }

    fn probe(&self, address: &Address) -> Boxed<Result<(), NetworkError>> {
        let (connector, address) = (self.connector.clone(), address.clone());
        Box::pin(async move { connector.resolver.connect(&address).await.map(drop) })
    }

    fn publish(&self, image: &Arc<Image>) {
        let is_read = self.shares_image || image.has_acls();
        let image = if is_read { image.clone() } else { self.no_image.clone() };
        // A large image is freed without the lock.
        let _old =
            std::mem::replace(&mut *lock(&self.metadata), Metadata { image, is_loaded: true });
    }

    fn wall(&self) -> Timestamp {
        wall()
    }

    fn random(&self) -> [u8; 16] {
        random()
    }

    fn fail(&self, error: QuorumError) {
        if let Some(on_failure) = lock(&self.on_failure).take() {
            on_failure(error);
        }
    }
}
