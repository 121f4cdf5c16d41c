//! The faults of a run, and their end.

use corelog_core::metadata::record::BrokerId;

use super::broker::{Ending, Freeze};
use super::links::HalfBroken;
use super::network::{CLIENTS, Weather};
use super::quorum::QuorumFault;
use super::rollback::Loss;
use super::slowness::Slowness;
use super::{Action, Cluster};
use crate::sim::scenario::{Errors, Faults};
use crate::sim::world::Step;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// `kill -9` at one of the next effects.
    Kill,
    PowerCut,
    PowerCutOfAll,
    Stop,
    /// A power cut, and a restart with empty disks.
    Wipe,
    Pause,
    HungDisk,
    SlowDisk,
    FullDisk,
    FailingDisk,
    /// Flipped bits and unreadable bytes in segments and indexes.
    Defects,
    /// A broker loses all its links, in one direction or both.
    Isolation,
    /// One link between two machines is cut, in one direction or both.
    CutLink,
    Flapping,
    HalfBroken(HalfBroken),
    Failover,
    /// Only under Corelog's controllers.
    Quorum(QuorumFault),
    /// Only in runs without other faults that destroy files.
    Rollback(Loss),
    /// Likewise: a crash of one broker or all, and damage to files of that one.
    DamagedFile,
    /// A follower is cut off. Once it lacks uploaded records, its leader is killed or isolated.
    StaleLeader,
    /// Only under Corelog's controllers.
    Slow(Slowness),
}

impl Fault {
    pub(super) const ALL: [Fault; 14] = [
        Fault::Kill,
        Fault::PowerCut,
        Fault::PowerCutOfAll,
        Fault::Stop,
        Fault::Wipe,
        Fault::Pause,
        Fault::HungDisk,
        Fault::SlowDisk,
        Fault::FullDisk,
        Fault::FailingDisk,
        Fault::Isolation,
        Fault::CutLink,
        Fault::Flapping,
        Fault::Failover,
    ];
}

impl Cluster {
    /// Begins one of the run's faults, and schedules the next.
    pub(super) fn inject(&mut self) -> Step<()> {
        if self.is_healed {
            return Ok(());
        }
        let rng = &mut self.env.rng.faults;
        let (fault, id) = (rng.pick(&self.plan.faults), rng.pick(&self.plan.brokers));
        let (lasts, gap) = (rng.spread(50_000..=3_000_000), rng.below(self.plan.fault_gap_us));
        let (fuse, room) = (rng.spread(1..=200), rng.spread(1..=64 << 10));
        self.env.trace.note(self.env.now, "fault", &[id.0 as u64, lasts], &fault);
        self.after(gap, Action::Fault);
        match fault {
            Fault::Kill => self.broker(id).doom(Ending::Kill, fuse),
            Fault::Wipe if self.plan.wipes > 0 => {
                self.plan.wipes -= 1;
                self.broker(id).doom(Ending::Wipe, fuse);
            }
            Fault::PowerCut | Fault::Wipe => self.broker(id).doom(Ending::PowerCut, fuse),
            Fault::PowerCutOfAll => {
                self.plan.brokers.clone().into_iter().for_each(|id| self.end(id, Ending::PowerCut));
            }
            Fault::DamagedFile => self.damage_files(id),
            Fault::StaleLeader => self.favour_stale_follower(),
            Fault::Slow(kind) => self.slow_down(kind, id),
            Fault::Stop => self.stop(id),
            Fault::Pause => self.broker(id).freeze = Freeze::Process,
            Fault::HungDisk => self.broker(id).freeze = Freeze::Disk,
            Fault::Defects => self.add_defects(id),
            Fault::SlowDisk => self.broker(id).faults.slow = 2,
            Fault::FullDisk => {
                let disks = self.broker(id).node.directories.all_mut().map(|one| &mut one.disk);
                disks.for_each(|disk| disk.capacity = Some(disk.used() + room));
            }
            Fault::FailingDisk => {
                let errors = Errors { journal: 40, segment: 10, ..Errors::default() };
                self.broker(id).faults.errors = errors;
            }
            Fault::Isolation | Fault::CutLink | Fault::Flapping => self.cut_links(fault, id, lasts),
            Fault::HalfBroken(kind) => self.break_links(kind, id),
            Fault::Failover => {
                let path = self.controller.fail_over(&mut self.env, lasts / 4);
                path.into_iter().for_each(|path| self.counters.count(path));
            }
            Fault::Rollback(loss) => self.begin_rollback(id, loss, lasts),
            Fault::Quorum(_) => {}
        }
        match (fault, self.controller.quorum()) {
            (Fault::Quorum(fault), Some(quorum)) => quorum.inject(&mut self.env, fault, lasts),
            (Fault::PowerCutOfAll, Some(quorum)) => quorum.cut_power(&mut self.env),
            (Fault::Pause, Some(quorum)) => quorum.on_broker_paused(&mut self.env, id, lasts),
            _ => {}
        }
        use Fault::{FailingDisk, FullDisk, HungDisk, Pause, SlowDisk};
        if let Pause | HungDisk | SlowDisk | FullDisk | FailingDisk = fault {
            self.after(lasts, Action::Repair(id));
        }
        self.after_controller()
    }

    fn favour_stale_follower(&mut self) {
        let mut ledgers = self.audit.ledgers.values();
        let Some(ledger) = ledgers.find(|one| one.topic.allows_unclean_election()) else { return };
        let (leader, view) =
            (ledger.state.leader, |id: BrokerId| Some(ledger.replicas.get(&id)?.view));
        let follower = ledger.state.replicas.iter().copied().find(|id| *id != leader);
        let Some((follower, led)) = follower.zip(view(leader)) else { return };
        if view(follower).is_none_or(|one| one.durable >= led.log_start) {
            self.after(0, Action::Cut(vec![(follower, leader)]));
        } else if self.env.rng.faults.one_in(2) {
            self.end(leader, Ending::Kill);
        } else {
            // Producers and the store still reach this zombie.
            let links = Vec::from_iter(self.plan.controller.voters.iter().map(|to| (leader, *to)));
            self.after(0, Action::Cut(links));
        }
    }

    fn cut_links(&mut self, fault: Fault, id: BrokerId, lasts: u64) {
        let (rng, plan) = (&mut self.env.rng.faults, &self.plan);
        let mut others = match rng.below(4) {
            0 => plan.brokers.clone(),
            1 => plan.controller.voters.clone(),
            2 => [&plan.brokers[..], &plan.controller.voters].concat(),
            _ => [&plan.brokers[..], &plan.controller.voters, &[CLIENTS]].concat(),
        };
        if fault == Fault::CutLink {
            others = vec![rng.pick(&others)];
        }
        let (outward, inward) =
            rng.pick(&[(true, true), (true, true), (true, false), (false, true)]);
        let outward = others.iter().filter(|_| outward).map(|other| (id, *other));
        let inward = others.iter().filter(|_| inward).map(|other| (*other, id));
        let links = Vec::from_iter(outward.chain(inward));
        let times = if fault == Fault::Flapping { 5 } else { 1 };
        let period = lasts / (2 * times - 1);
        for time in 0..times {
            self.after(2 * time * period, Action::Cut(links.clone()));
            self.after((2 * time + 1) * period, Action::Restore(links.clone()));
        }
    }

    /// Ends the faults of a broker's machine.
    pub(super) fn repair(&mut self, id: BrokerId) {
        let broker = self.broker(id);
        (broker.freeze, broker.faults) = (Freeze::Nothing, Faults::default());
        broker.node.directories.all_mut().for_each(|directory| directory.disk.capacity = None);
        self.thaw(id);
    }

    /// Ends all faults.
    pub(super) fn heal(&mut self) {
        self.env.trace.note(self.env.now, "heal", &[], &());
        (self.is_healed, self.network.weather) = (true, Weather::CALM);
        self.network.half_broken.clear();
        self.network.slow = None;
        self.env.tiering.iter_mut().for_each(|tiering| tiering.heal());
        self.restore(None);
        if let Some(quorum) = self.controller.quorum() {
            quorum.heal(&mut self.env);
        }
        for id in self.plan.brokers.clone() {
            self.repair(id);
            self.broker(id).node.fuse = None;
        }
    }
}
