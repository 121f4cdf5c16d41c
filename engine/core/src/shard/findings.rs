//! Collects the findings of a shard's machines.

use crate::finding::{Finding, Findings, INTERNAL_TOPICS};
use crate::io::context::Context;
use crate::lifecycle::Lifecycle;
use crate::shard::Shard;

impl Shard {
    pub(super) fn findings(&self, cx: &Context<'_>) -> Findings {
        let internal = INTERNAL_TOPICS.iter().filter_map(|name| cx.placement.image().topic(name));
        let mut findings = Findings::new(internal.map(|topic| topic.id).collect());
        self.lifecycle.iter().for_each(|one| one.links().add_findings(&mut findings));
        self.partitions.storage().add_tombstone_findings(&cx.placement, &mut findings);
        self.partitions.storage().add_findings(&mut findings, cx);
        self.watch.iter().for_each(|watch| watch.findings(&mut findings));
        self.groups.add_findings(&mut findings);
        self.transactions.add_findings(&mut findings);
        self.share_states.add_findings(&mut findings);
        self.dead_letters.add_findings(&mut findings, cx);
        self.repairs.add_findings(&mut findings, cx);
        self.tierer.add_findings(&mut findings, cx);
        self.partitions.add_remote_findings(&mut findings, cx);
        self.lanes.revival().add_findings(&mut findings);
        self.lanes.add_findings(&mut findings, cx.shard);
        let backups =
            self.lifecycle.iter().filter_map(|it| it.backup_finding(cx.placement.image()));
        backups.for_each(|finding| findings.add(finding));
        let limit = self.lifecycle.as_ref().and_then(Lifecycle::replica_memory);
        limit.into_iter().for_each(|limit| check_replica_memory(limit, &mut findings, cx));
        check_pins(&mut findings, cx);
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

/// The first shard of a directory reports the pins that the directory cannot meet.
fn check_pins(findings: &mut Findings, cx: &Context<'_>) {
    let (placement, directory) = (&cx.placement, cx.placement.directory_of(cx.shard));
    let is_first = placement.shards_of(directory).next() == Some(cx.shard);
    if !is_first || placement.image().pins().is_empty() {
        return;
    }
    let cores = placement.cores_of(directory);
    let cores = Vec::from_iter(cores.iter().map(|core| core.to_string())).join(",");
    findings.add_all(placement.unmet_pins(directory).into_iter().map(|partition| {
        let problem = "the topic is not pinned in this partition's directory, because \
                       pinned.cores has none of that directory's cores";
        let remedy =
            format!("add one of the cores {cores} to the topic's pinned.cores, or unset it");
        Finding::note("pin_unmet", problem, remedy).of(partition)
    }));
}

/// A note, since the replicas are served, and a fault would hold up a rolling upgrade.
fn check_replica_memory(limit: u64, findings: &mut Findings, cx: &Context<'_>) {
    let load = cx.placement.image().replica_load(cx.placement.broker());
    if load.bytes() > limit {
        let problem = format!(
            "{} replicas and their followers' fetch sessions need {} KiB, and \
             replica.memory.bytes is {} KiB",
            load.replicas,
            load.bytes() >> 10,
            limit >> 10
        );
        let remedy = "raise replica.memory.bytes, whose default follows memory.per.core, move \
                      replicas to other brokers, or delete topics";
        findings.add(Finding::note("replica_memory_exceeded", problem, remedy));
    }
}
