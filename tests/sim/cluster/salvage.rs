//! Damage to the files of a stopped broker other than its topics' segments, and the driver's part
//! of the salvage that follows.

use corelog_core::boot::{Refetch, RefetchStep, Salvage};
use corelog_core::file::is_padding;
use corelog_core::id::{EffectId, ShardId, TopicPartition};
use corelog_core::io::peer::Channel;
use corelog_core::metadata::record::{Broker, BrokerId};

use super::broker::Ending;
use super::faults::Fault;
use super::front::Ask;
use super::network::{Caller, PeerResult};
use super::plan::Plan;
use super::rollback::Loss;
use super::{Action, Cluster, Path};
use crate::sim::disk::{Disk, Landing, Name};
use crate::sim::rng::Rng;
use crate::sim::world::{FIRST, Step, broken};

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
        let (node, env) = (&mut self.brokers[id.0 as usize - 1].node, &mut self.env);
        for _ in 0..env.rng.faults.pick(&[1, 1, 2]) {
            let on = env.rng.faults.pick(&Vec::from_iter(node.directories.indexes()));
            let damage = damage(&mut node.directories[on].disk, &mut env.rng.faults);
            env.trace.note(env.now, "damaged", &[id.0 as u64, on.0.into()], &damage);
        }
        (node.is_damaged, node.was_damaged) = (true, true);
        self.audit.on_rollback(id, &self.plan);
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
