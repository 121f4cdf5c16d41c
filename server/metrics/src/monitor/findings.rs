//! Collects the findings of a broker: those of its shards, and those about its files.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, PoisonError};

use corelog_core::finding::{DISK_FULL, Finding, Findings};
use corelog_core::id::DirectoryIndex;
use corelog_core::io::disk::{Evidence, Intake, Shortage};
use corelog_core::io::report::AutopilotFacts;
use corelog_core::io::request::{Reply, Request};
use tokio::sync::oneshot;

use super::{Monitor, Question};

/// Adds findings that no shard knows. A source may wait for a disk.
pub type FindingSource = Arc<dyn Fn(&mut Findings) + Send + Sync>;

/// What all shards report.
#[derive(Debug, Default)]
pub struct ShardFindings {
    pub findings: Findings,
    /// For each directory, the free bytes below which producers are refused.
    pub reserved_bytes: BTreeMap<DirectoryIndex, u64>,
    pub autopilot: AutopilotFacts,
}

impl Monitor {
    pub fn add_findings(&self, source: FindingSource) {
        self.finding_sources.lock().unwrap_or_else(PoisonError::into_inner).push(source);
    }

    /// Adds those of every [`FindingSource`]. Not for a shard's thread or the control thread.
    pub fn with_file_findings(&self, mut findings: Findings) -> Findings {
        let sources = self.finding_sources.lock().unwrap_or_else(PoisonError::into_inner).clone();
        sources.iter().for_each(|source| source(&mut findings));
        corelog_drive::find_deletion_backlog(&mut findings);
        findings
    }

    /// Asks every shard, without a time limit and from any executor. A stopping shard has none.
    pub async fn shard_findings(&self) -> ShardFindings {
        let queues = self.registered.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let (mut all, mut full) = (ShardFindings::default(), BTreeMap::new());
        for queue in queues.values() {
            let (sender, replies) = oneshot::channel();
            drop(queue.send(Question::Engine(vec![Request::ClusterFacts], sender)).await);
            for reply in replies.await.unwrap_or_default() {
                let Reply::ClusterFacts(facts) = reply else {
                    unreachable!("ClusterFacts has the reply {reply:?}");
                };
                all.reserved_bytes.insert(facts.disk.directory, facts.disk.reserved_bytes);
                if let Intake::Refused(shortage) = facts.disk.intake {
                    full.insert(facts.disk.directory, shortage);
                }
                all.findings.merge(facts.findings);
                if let Some(autopilot) = facts.autopilot {
                    all.autopilot = autopilot;
                }
            }
        }
        for (DirectoryIndex(index), shortage) in full {
            let directories = self.shards.get().map(|shards| &shards.identity.directories);
            let path = directories.map(|known| known[usize::from(index)].path.as_path());
            all.findings.add(disk_full(path, shortage));
        }
        all
    }
}

/// The path is unknown until the broker has started.
fn disk_full(directory: Option<&Path>, shortage: Shortage) -> Finding {
    let path = directory.unwrap_or(Path::new("a data directory")).display();
    let (why, remedy) = match shortage.evidence {
        Evidence::Measured => (
            format!("the free space has fallen to the reserve of {} MiB", shortage.kept_back >> 20),
            "free or add disk space; while some of the reserve is left, you can also delete topics \
             or records, or lower retention.ms (local.retention.ms of a tiered topic); writes \
             then resume by themselves",
        ),
        // The deletion of a topic needs a write too.
        Evidence::ByWrite => (
            "a write has failed for lack of space or quota".to_owned(),
            "free or add disk space: remove other programs' files, or enlarge the disk or the \
             quota; writes then resume by themselves",
        ),
    };
    let problem = format!("the disk of {path} is full, and producers are refused: {why}");
    Finding::fault(DISK_FULL, problem, remedy)
}
