//! Asks the shards for their clients.

use std::sync::{Arc, PoisonError};

use tokio::sync::oneshot;

use super::{Monitor, Question};
use crate::clients::{Filter, Page};

impl Monitor {
    /// Asks every shard, without a time limit and from any executor. A stopping shard has no
    /// clients. `charge` gets the bytes of memory for each page.
    pub async fn clients(&self, filter: Filter, mut charge: impl AsyncFnMut(u64)) -> Vec<Page> {
        let queues = self.registered.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let (filter, mut pages) = (Arc::new(filter), Vec::new());
        for queue in queues.values() {
            let mut last = None;
            loop {
                let (sender, answer) = oneshot::channel();
                drop(queue.send(Question::Roster(filter.clone(), last, sender)).await);
                let mut page = answer.await.unwrap_or_default();
                charge(page.memory()).await;
                last = page.last.take();
                pages.push(page);
                if last.is_none() {
                    break;
                }
            }
        }
        pages
    }
}
