//! Collects the findings of a shard's machines.

use crate::finding::{Finding, Findings};
use crate::io::context::Context;
use crate::shard::Shard;
use crate::storage::tombstones;

impl Shard {
    pub(super) fn findings(&self, cx: &Context<'_>) -> Findings {
        let mut findings = Findings::default();
        self.lifecycle.iter().for_each(|one| one.links().add_findings(&mut findings));
        tombstones::add_findings(self.partitions.storage(), &cx.placement, &mut findings);
        self.watch.iter().for_each(|watch| watch.findings(&mut findings));
        self.repairs.add_findings(&mut findings, cx);
        self.lanes.revival().add_findings(&mut findings);
        if self.partitions.storage().is_offline() {
            findings.add(Finding::fault(
                "shard_offline",
                format!("shard {} is offline after an I/O error", cx.shard.0),
                "see the broker's log and `dmesg`, repair the disk, and restart the broker",
            ));
        }
        self.scrubber.report(self.partitions.storage(), &mut findings, cx);
        findings
    }
}
