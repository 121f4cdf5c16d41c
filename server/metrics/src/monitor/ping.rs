//! Finds the threads that do not run, for a watchdog. It needs no async runtime.

use std::pin::Pin;
use std::task::{Context, Waker};

use tokio::sync::oneshot;

use super::{Monitor, Question};

type Response = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Pings that await a response, each with the name of its receiver.
pub struct Pings(Vec<(String, Response)>);

impl Monitor {
    /// Pings every shard that has started, and the controller. A shard responds from a task, which
    /// runs once in each turn of its event loop. A receiver that has stopped counts as responding.
    pub fn ping(&self) -> Pings {
        let mut pings = Pings(Vec::new());
        let queues = self.shards.get().into_iter().flat_map(|shards| &shards.queues);
        for (shard, queue) in queues.cloned().enumerate() {
            let response = async move {
                let (sender, response) = oneshot::channel();
                if queue.send(Question::Ping(sender)).await.is_ok() {
                    let _ = response.await;
                }
            };
            pings.0.push((format!("shard {shard}"), Box::pin(response)));
        }
        if let Some(status) = self.controller.get().map(|source| source()) {
            pings.0.push(("the controller".to_owned(), Box::pin(async { drop(status.await) })));
        }
        // The first poll sends them.
        pings.pending();
        pings
    }
}

impl Pings {
    /// The receivers that have not responded yet. Does not block.
    pub fn pending(&mut self) -> Vec<&str> {
        let mut context = Context::from_waker(Waker::noop());
        self.0.retain_mut(|(_, response)| response.as_mut().poll(&mut context).is_pending());
        self.0.iter().map(|(name, _)| name.as_str()).collect()
    }
}
