//! What a broker must do to be measured as a work queue: hold a backlog, and share it out.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::failure::Failure;

/// What is published to one queue before the workers start.
#[derive(Clone, Debug)]
pub(crate) struct Fill {
    /// The messages of a request.
    pub(crate) request: Vec<Bytes>,
    /// Messages that are enough.
    pub(crate) messages: u64,
    /// When fewer messages have to do.
    pub(crate) deadline: Instant,
}

impl Fill {
    /// Whether a queue of so many messages gets another request.
    pub(crate) fn goes_on(&self, published: u64) -> bool {
        published < self.messages && Instant::now() < self.deadline
    }
}

/// A broker with a queue for each partition, through its client library.
pub(crate) trait Queues {
    /// How the load was translated, in a sentence for the result.
    fn translation(&self) -> String;

    /// Makes the queues.
    async fn prepare(&self) -> Result<(), Failure>;

    /// Fills a queue, and returns the number of messages that the broker has confirmed.
    async fn fill(&self, partition: u32, fill: &Fill) -> Result<u64, Failure>;

    /// Connects a worker. Its task adds to `accepted`, and ends only with a failure.
    async fn worker(
        &self,
        partition: u32,
        accepted: Arc<AtomicU64>,
    ) -> Result<impl Future<Output = Result<(), Failure>> + Send + 'static, Failure>;

    /// How long the only worker of a new group waits for a message; `None` without groups.
    async fn first_record(&self, group: u32) -> Result<Option<Duration>, Failure>;
}
