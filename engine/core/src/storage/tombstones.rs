//! Keeps expired tombstones and transaction markers while a replica may lack them.
//!
//! Compaction stays below the high watermark, so a full ISR has every record that it removes. The
//! rule needs only the metadata: it holds on followers, after restarts, and for Java replicas.

use crate::finding::{Finding, Findings};
use crate::id::TopicPartition;
use crate::io::context::Context;
use crate::metadata::record::BrokerId;
use crate::placement::Placement;
use crate::storage::Storage;

/// The first assigned replica outside the ISR.
fn absent_replica(partition: TopicPartition, placement: &Placement) -> Option<BrokerId> {
    let state = placement.image().partition(partition)?;
    state.replicas.iter().copied().find(|id| !state.isr.contains(id))
}

/// Until a broker has registered, its metadata are as old as its last run.
pub(super) fn may_purge(partition: TopicPartition, cx: &Context<'_>) -> bool {
    !cx.placement.is_clustered()
        || !cx.is_fenced && absent_replica(partition, &cx.placement).is_none()
}

impl Storage {
    pub(crate) fn add_tombstone_findings(&self, placement: &Placement, findings: &mut Findings) {
        let kept = self.cleaner.keeping().iter().filter_map(|slot| {
            let partition = self.log(*slot).ok()?.partition();
            Some((partition, absent_replica(partition, placement)?))
        });
        findings.add_all(Vec::from_iter(kept).into_iter().map(|(partition, BrokerId(absent))| {
            let problem = format!(
                "tombstones and transaction markers are kept beyond delete.retention.ms, because \
                 the replica on broker {absent} is out of sync"
            );
            let remedy = "bring that replica back, or reassign it; until then the log can grow";
            Finding::note("tombstones_kept", problem, remedy).of(partition)
        }));
    }
}
