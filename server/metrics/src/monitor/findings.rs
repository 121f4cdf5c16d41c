//! Collects the findings of a broker: those of its shards, and those about its files.

use std::sync::{Arc, PoisonError};

use corelog_core::finding::Findings;
use corelog_core::io::request::{Reply, Request};
use tokio::sync::oneshot;

use super::{Monitor, Question};

/// Adds findings that no shard knows. A source may wait for a disk.
pub type FindingSource = Arc<dyn Fn(&mut Findings) + Send + Sync>;

impl Monitor {
    pub fn add_findings(&self, source: FindingSource) {
        self.finding_sources.lock().unwrap_or_else(PoisonError::into_inner).push(source);
    }

    /// Runs every [`FindingSource`]. Not for a shard's thread or the control thread.
    pub fn file_findings(&self) -> Findings {
        let sources = self.finding_sources.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut findings = Findings::default();
        sources.iter().for_each(|source| source(&mut findings));
        corelog_drive::find_deletion_backlog(&mut findings);
        findings
    }

    /// Asks every shard, without a time limit and from any executor. A stopping shard has none.
    pub async fn shard_findings(&self) -> Findings {
        let queues = self.registered.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut findings = Findings::default();
        for queue in queues.values() {
            let (sender, replies) = oneshot::channel();
            drop(queue.send(Question::Engine(vec![Request::ClusterFacts], sender)).await);
            for reply in replies.await.unwrap_or_default() {
                let Reply::ClusterFacts(facts) = reply else {
                    unreachable!("ClusterFacts has the reply {reply:?}");
                };
                findings.merge(facts.findings);
            }
        }
        findings
    }
}
