//! Damage to the files of a stopped broker, and the driver's part of the salvage that follows.

use corelog_core::boot::{Refetch, RefetchStep, Salvage};
use corelog_core::file::is_padding;
use corelog_core::id::{EffectId, ShardId, TopicPartition};
use corelog_core::io::peer::Channel;
use corelog_core::metadata::record::{Broker, BrokerId};

use super::broker::Ending;
use super::controller::Admin;
use super::faults::Fault;
use super::front::Ask;
use super::network::{Caller, PeerResult};
use super::plan::Plan;
use super::rollback::Loss;
use super::{Action, Cluster, Path};
use crate::sim::disk::{Defect, Disk, Landing, Name};
use crate::sim::rng::Rng;
use crate::sim::world::{FIRST, Step, broken};

/// What happens to a log whose manifest is lost too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LogLoss {
    FirstSegment,
    MiddleSegment,
    Directory,
    BadBlock,
}

impl LogLoss {
    pub(super) const ALL: [LogLoss; 4] =
        [LogLoss::FirstSegment, LogLoss::MiddleSegment, LogLoss::Directory, LogLoss::BadBlock];
}

impl Plan {
    /// Makes this damage and older copies the only faults that destroy files.
    pub(super) fn with_damaged_files(self) -> Plan {
        let mut plan = self.with_rollbacks();
        let rollbacks = plan.faults.iter_mut().filter(|fault| matches!(fault, Fault::Rollback(_)));
        rollbacks.for_each(|fault| *fault = Fault::DamagedFile);
        plan.faults.push(Fault::Rollback(Loss::Overwrite));
        plan
    }
}

impl Cluster {
    /// Ends one broker or all, and damages files of that one, unless another has lost records and
    /// is not in sync again yet.
    pub(super) fn damage_files(&mut self, id: BrokerId) {
        let mut stale = self.audit.ledgers.values().filter_map(|ledger| ledger.stale);
        if stale.any(|other| other != id) {
            return;
        }
        let ending = self.env.rng.faults.pick(&[Ending::Kill, Ending::PowerCut]);
        let ends_all = self.env.rng.faults.one_in(3);
        for one in self.plan.brokers.clone().into_iter().filter(|one| ends_all || *one == id) {
            self.end(one, ending);
        }
        if self.env.rng.faults.one_in(3) {
            let loss = self.env.rng.faults.pick(&LogLoss::ALL);
            return self.lose_manifests(id, loss);
        }
        let (node, env) = (&mut self.brokers[id.0 as usize - 1].node, &mut self.env);
        for _ in 0..env.rng.faults.pick(&[1, 1, 2]) {
            let on = env.rng.faults.pick(&Vec::from_iter(node.directories.indexes()));
            let damage = damage(&mut node.directories[on].disk, &mut env.rng.faults);
            env.trace.note(env.now, "damaged", &[id.0 as u64, on.0.into()], &damage);
        }
        node.is_damaged = true;
        self.audit.on_rollback(id, &self.plan);
    }

    /// Removes or breaks the manifests of a stopped broker, and harms its replicated logs.
    pub(super) fn lose_manifests(&mut self, id: BrokerId, loss: LogLoss) {
        let (node, env) = (&mut self.brokers[id.0 as usize - 1].node, &mut self.env);
        env.trace.note(env.now, "manifests lost", &[id.0 as u64], &loss);
        for disk in node.directories.all_mut().map(|one| &mut one.disk) {
            disk.settle_all();
            let manifests = disk.names().filter(|name| matches!(name, Name::Manifest(_)));
            for name in Vec::from_iter(manifests) {
                let op = match env.rng.faults.one_in(2) {
                    true => disk.remove(|other| other == name),
                    // The checksum of the first append.
                    false => disk.write(name, 4, vec![0; 4].into()),
                };
                disk.land(op, Landing::Durable);
            }
            for (partition, ledger) in &self.audit.ledgers {
                if ledger.topic.replicas == 3 && ledger.topic.min_isr > 1 {
                    harm_log(disk, *partition, loss);
                }
            }
            disk.settle_all();
        }
        node.is_damaged = true;
        self.audit.on_rollback(id, &self.plan);
    }

    /// The operator's part: an unclean election if a salvage has left the only candidate offline.
    pub(super) fn elect_past_offline_candidates(&mut self) {
        for (id, ledger) in &self.audit.ledgers {
            let state = &ledger.state;
            let mut candidates = Vec::from_iter(state.isr.iter().chain(&state.eligible).copied());
            candidates.extend(state.last_leader.filter(|_| candidates.is_empty()));
            if let (BrokerId::NONE, [only]) = (state.leader, &candidates[..])
                && self.brokers[only.0 as usize - 1].node.harmed.contains(id)
            {
                self.controller.execute_directly(&mut self.env, Admin::ElectUnclean(*id));
            }
        }
    }

    /// The operator lets a broker with replicas to rebuild register first. Each restart of the only
    /// voter renews the old sessions, which that registration waits for.
    pub(super) fn stop_ill(&mut self, id: BrokerId) {
        let broker = self.broker(id);
        let start = broker.node.start;
        if broker.accepts() || broker.node.harmed.is_empty() {
            self.stop(id);
        } else {
            self.after(2_000_000, Action::Stop(id, start));
        }
    }

    /// A recovery was refused for damage.
    pub(super) fn begin_refetch(&mut self, id: BrokerId) -> Step<()> {
        let settings = self.plan.settings.clone();
        let broker = self.broker(id);
        let directory = broker.node.directories[FIRST].id;
        broker.node.start += 1;
        broker.refetch = Some(Refetch::new(settings, Broker { id, directory }));
        self.send_refetch(id)
    }

    pub(super) fn send_refetch(&mut self, id: BrokerId) -> Step<()> {
        let refetch = self.broker(id).refetch.as_ref().expect("this start fetches the metadata");
        let (to, timeout_ms, request) = refetch.request();
        let caller = (Caller::Shard(id, ShardId(0), Channel::Observer), EffectId(0));
        self.send(caller, BrokerId(to.port.into()), timeout_ms, Ask::Peer(request)).map(drop)
    }

    pub(super) fn on_refetched(&mut self, id: BrokerId, result: PeerResult) -> Step<()> {
        let broker = &mut self.brokers[id.0 as usize - 1];
        let (now, start) = (broker.node.time(&self.env).instant, broker.node.start);
        match broker.refetch.as_mut().expect("a request was sent").on_response(result, now) {
            Ok(RefetchStep::Continue(at, _)) => {
                self.after(at.0.saturating_sub(now.0), Action::Refetch(id, start));
                Ok(())
            }
            Ok(RefetchStep::Done(metadata)) => {
                broker.refetch = None;
                let is_stale = broker.node.is_stale;
                self.counters.count(Path::Salvage);
                self.recover(id, Salvage::Now { metadata, is_stale })
            }
            Err(failure) => broken(format!("K14: {id:?} cannot fetch the metadata: {failure}")),
        }
    }
}

fn harm_log(disk: &mut Disk, partition: TopicPartition, loss: LogLoss) {
    let files = disk.segments(partition);
    let at = if loss == LogLoss::FirstSegment { 0 } else { files.len() / 2 };
    let Some(name) = files.get(at).map(|(file, _)| Name::Segment(*file)) else { return };
    let op = match loss {
        LogLoss::FirstSegment | LogLoss::MiddleSegment => disk.remove(|other| other == name),
        LogLoss::Directory => disk.remove(|other| other.partition() == Some(partition)),
        LogLoss::BadBlock if files[at].1 == 0 => return,
        LogLoss::BadBlock => return disk.add_defect(Defect { name, at: 0, byte: None }),
    };
    disk.land(op, Landing::Durable);
}

/// Flips a bit of a file, or shortens the file. Returns the file and the byte.
fn damage(disk: &mut Disk, rng: &mut Rng) -> Option<(Name, u64)> {
    let is_target = |name: &Name| match name {
        Name::Segment(segment) => segment.partition == TopicPartition::METADATA,
        Name::Directory(_) | Name::Index(_) => false,
        _ => true,
    };
    let names = Vec::from_iter(disk.names().filter(is_target));
    let name = (!names.is_empty()).then(|| rng.pick(&names))?;
    let bytes = disk.read(disk.find(name)?, 0, disk.len(name)?);
    // Most bytes of a journal are padding.
    let used =
        Vec::from_iter((0..bytes.len() as u64).filter(|at| !is_padding(bytes[*at as usize])));
    let at = (!used.is_empty()).then(|| rng.pick(&used))?;
    disk.settle_all();
    if rng.one_in(4) {
        let op = disk.cut(name, at);
        disk.land(op, Landing::Durable);
    } else {
        disk.flip(name, at);
    }
    Some((name, at))
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use corelog_core::file::SegmentId;
    use corelog_core::log::Log;

    use super::*;
    use crate::sim::cluster::plan::PLAIN;
    use crate::sim::cluster::scripted::{finish, ledger, loaded, pass};

    /// The leader, which gets its leadership back before the cluster is at rest.
    const VICTIM: BrokerId = BrokerId(1);

    fn log(cluster: &Cluster) -> (ShardId, &Log) {
        let partition = *cluster.audit.ledgers.keys().next().expect("the topic exists");
        cluster.brokers[0].log(partition).expect("the broker has a replica")
    }

    #[test]
    fn a_log_that_is_harmed_along_with_its_manifest_costs_no_replica_a_record() {
        let rows = LogLoss::ALL.map(|loss| (loss, 1));
        for (loss, crashes) in rows.into_iter().chain([(LogLoss::FirstSegment, 3)]) {
            let cluster = &mut loaded(1, PLAIN);
            let (shard, log) = log(cluster);
            let disk = &cluster.brokers[0].node.directories[shard].disk;
            assert!(disk.segments(log.partition()).len() > 2, "the log has no middle segment");
            // After a restart, the journal cannot replace a segment.
            cluster.end(VICTIM, Ending::Kill);
            pass(cluster, 3_000);
            (1..=crashes).for_each(|id| cluster.end(BrokerId(id), Ending::Kill));
            cluster.lose_manifests(VICTIM, loss);
            finish(cluster);
            assert!(ledger(cluster).is_clean(), "{loss:?}");
            assert_eq!(cluster.counters.get(Path::Salvage), 1, "{loss:?}");
        }
    }

    #[test]
    fn a_bad_block_in_a_log_that_a_salvage_checks_costs_only_that_replica() {
        let cluster = &mut loaded(1, PLAIN);
        let (shard, segment, _) = stop_with_last_block(cluster);
        let node = &mut cluster.broker(VICTIM).node;
        let defect = Defect { name: Name::Segment(segment), at: 0, byte: None };
        node.directories[shard].disk.add_defect(defect);
        (node.is_damaged, node.is_stale) = (true, true);
        cluster.audit.on_rollback(VICTIM, &cluster.plan);
        finish(cluster);
        let mut disks = cluster.broker(VICTIM).node.directories.all_mut();
        assert!(disks.all(|one| one.disk.defects().next().is_none()), "the file is not replaced");
    }

    #[test]
    fn a_torn_block_whose_commits_are_lost_is_repaired() {
        let cluster = &mut loaded(1, PLAIN);
        let (shard, segment, block) = stop_with_last_block(cluster);
        let sector = block.start..block.end.min(block.start + 512);
        cluster.broker(VICTIM).node.directories[shard].disk.tear_without_commit(segment, sector);
        cluster.audit.on_rollback(VICTIM, &cluster.plan);
        finish(cluster);
        assert!(cluster.counters.get(Path::TornBlock) > 0, "no block is torn");
        assert!(cluster.counters.get(Path::SegmentPatched) > 0, "no segment is repaired");
    }

    /// Cuts the power when no commit is needed for the log's last block. Returns that block.
    fn stop_with_last_block(cluster: &mut Cluster) -> (ShardId, SegmentId, Range<usize>) {
        for _ in 0..20 {
            // A follower's records are on its leader too, and a recovery leaves the journal empty.
            cluster.stop(VICTIM);
            while cluster.broker(VICTIM).is_running() {
                cluster.advance().expect("all checks hold");
            }
            cluster.start(VICTIM).expect("all checks hold");
            let (shard, log) = log(cluster);
            let end = log.watermarks().end().position;
            let (segment, start) = (log.segment_id(end.segment), end.block_start());
            if start < end {
                cluster.end(VICTIM, Ending::PowerCut);
                return (shard, segment, start.at as usize..end.at as usize);
            }
            pass(cluster, 1_000);
        }
        panic!("the log never ends within a block");
    }
}
