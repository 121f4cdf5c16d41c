//! Requests to the engine from the daemon's own threads.

use corelog_core::io::request::{Reply, Request};
use corelog_drive::Identity;
use tokio::sync::oneshot;

use super::{Monitor, Question};

impl Monitor {
    /// The broker's directories and shards, once it has started.
    pub fn identity(&self) -> Option<&Identity> {
        self.shards.get().map(|shards| &*shards.identity)
    }

    /// Submits a request on a shard, and waits without a timeout. `None` unless the broker runs.
    pub async fn request(&self, shard: usize, request: Request) -> Option<Reply> {
        let (sender, replies) = oneshot::channel();
        self.shards.get()?.queues[shard]
            .send(Question::Engine(vec![request], sender))
            .await
            .ok()?;
        replies.await.ok()?.pop()
    }
}
