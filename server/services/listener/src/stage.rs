//! Whether the services of this process start, serve or stop.

use std::sync::LazyLock;

use tokio::sync::watch;

static STAGE: LazyLock<watch::Sender<Stage>> =
    LazyLock::new(|| watch::Sender::new(Stage::Starting));

/// The stages, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// The broker is not ready, and requests get 503.
    Starting,
    /// Requests are served.
    Serving,
    /// Requests in progress are finished, and those that only wait are ended.
    Stopping,
}

impl Stage {
    pub(crate) fn current() -> Stage {
        *STAGE.borrow()
    }

    /// Moves the process on to this stage, unless the process is further.
    pub fn enter(self) {
        STAGE.send_if_modified(|stage| std::mem::replace(stage, self.max(*stage)) < self);
    }

    /// Returns when the process is in this stage or a later one.
    pub async fn reached(self) {
        STAGE.subscribe().wait_for(|stage| *stage >= self).await.expect("the sender is static");
    }
}
