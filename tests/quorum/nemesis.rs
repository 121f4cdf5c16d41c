//! The faults. None destroys the directories of a majority, except before a recovery.

use corelog_core::quorum::request::VoterChange;
use corelog_core::quorum::voters::VoterId;

use crate::counters::Path;
use crate::disk::Health;
use crate::machine::{Crash, Point};
use crate::network::Cut;
use crate::plan::{Start, Style, Weather};
use crate::rollback::restore_founder;
use crate::runtime::{HARNESS, ProcessId, now, sleep, spawn};
use crate::world::{Host, World, check, world};

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    Crash(Crash),
    /// A graceful stop, and a start.
    Stop,
    /// The same with another port.
    Move,
    /// The whole process stands still.
    Pause,
    /// Only the thread of its machine does.
    Stall,
    /// Single tasks are late by up to two election timeouts.
    Starve,
    SlowDisk,
    FullDisk,
    FailingDisk,
    /// Links of one node are cut, in one direction or both.
    CutNode,
    /// A node loses its connections from the leader, and finds the leader's port closed.
    FalseDeath,
    Wipe,
    Damage,
    /// The disk returns to an earlier state in a power cut.
    RollBack(Crash),
    /// The leader is paused in the middle of a proposal, and nobody can replace it.
    Lapse,
    /// The hosts are split in two.
    Partition,
    ChangeVoters,
    Drain,
    KillBroker,
    /// A majority is wiped, and a survivor is recovered.
    Recover,
}

impl Fault {
    pub(crate) const OF_ONE_NODE: &[Fault] = &[
        Fault::Crash(Crash::Kill),
        Fault::Crash(Crash::PowerCut),
        Fault::Stop,
        Fault::Move,
        Fault::Pause,
        Fault::Stall,
        Fault::Starve,
        Fault::SlowDisk,
        Fault::FullDisk,
        Fault::FailingDisk,
        Fault::CutNode,
        Fault::FalseDeath,
        Fault::Wipe,
        Fault::Damage,
        Fault::RollBack(Crash::PowerCut),
    ];

    /// The most telling ones are listed again.
    pub(crate) const OF_THE_CLUSTER: &[Fault] = &[
        Fault::Crash(Crash::Blackout),
        Fault::RollBack(Crash::Blackout),
        Fault::Lapse,
        Fault::Partition,
        Fault::ChangeVoters,
        Fault::Drain,
        Fault::KillBroker,
        Fault::Recover,
        Fault::Crash(Crash::Kill),
        Fault::CutNode,
        Fault::ChangeVoters,
    ];
}

/// Injects faults for the time of the plan, at random nodes or at this one.
pub(crate) async fn run(victim: Option<Host>) {
    let (end, gap) = world(|w| (now() + w.plan.duration, w.plan.fault_gap));
    loop {
        sleep(world(|w| w.rng.within(0..=gap)).min(end - now())).await;
        if now() >= end {
            return;
        }
        world(|w| {
            if !w.plan.faults.is_empty() {
                let (fault, any) = (w.rng.pick(&w.plan.faults), w.any_host());
                let host = victim.or(w.active().filter(|_| w.rng.one_in(2))).unwrap_or(any);
                w.inject(fault, host);
            }
        });
    }
}

impl World {
    fn any_host(&mut self) -> Host {
        self.rng.within(1..=self.plan.nodes.into()) as Host
    }

    /// The faults that must be set before a start to hit the forming of the quorum.
    pub(crate) fn disturb_forming(&mut self) {
        for fault in self.plan.faults.clone() {
            let host =
                if self.rng.one_in(2) { self.plan.grown.unwrap_or(1) } else { self.any_host() };
            match fault {
                _ if self.plan.style != Style::Storm || self.rng.one_in(2) => {}
                Fault::Crash(crash) => {
                    self.machine(host).trigger = Some((crash, Point::Disk, self.rng.below(24)));
                }
                Fault::Wipe => _ = spawn(HARNESS, wipe_while_forming(host)),
                Fault::RollBack(crash) if self.plan.start == Start::Alone => {
                    spawn(HARNESS, restore_founder(crash));
                }
                _ => self.inject(fault, host),
            }
        }
    }

    /// One of these hosts is about to make a rare step, which a fault may interrupt.
    pub(crate) fn ambush(&mut self, hosts: &[Host]) {
        if self.is_healed || !self.rng.one_in(self.plan.ambush) {
            return;
        }
        let (fault, host) = (self.rng.pick(&self.plan.faults), self.rng.pick(hosts));
        let us = self.rng.spread(1..=4 * (self.weather.latency_us + self.weather.sync_us));
        spawn(HARNESS, async move {
            sleep(us).await;
            world(|w| (!w.is_healed).then(|| w.inject(fault, host)));
        });
    }

    /// Cuts all links but those of a voter whose removal begins. The leader cannot commit the
    /// removal then, and only that voter can be elected.
    pub(crate) fn favour_removed_voter(&mut self, change: &VoterChange) {
        let VoterChange::Remove(id) = change else { return };
        if !self.plan.favours_removed_voters || self.is_healed || !self.is_intact(*id) {
            return;
        }
        let (voter, unit) = (id.node.0 as Host, self.plan.unit);
        // The leader's lease, the voter's lease and an election timeout take up to 4.8 units.
        let until = now() + self.rng.within(5 * unit..=8 * unit);
        self.note("favour", &[voter.into(), until], &());
        let others = Vec::from_iter(self.plan.hosts().filter(|host| *host != voter));
        for from in &others {
            for to in others.iter().filter(|to| *to != from) {
                self.network.cuts.insert((*from, *to, Cut::Packets), until);
            }
        }
    }

    /// The leader has proposed a batch. If it is to lapse, openraft refuses that batch, and the
    /// machine decides the next one when the lease is live again.
    pub(crate) fn lapse(&mut self, process: ProcessId) {
        let (leader, unit) = (self.processes[process].host, self.plan.unit);
        if !std::mem::take(&mut self.machine(leader).lapses) {
            return;
        }
        self.note("lapse", &[leader.into()], &());
        let stall_us = self.rng.within(2 * unit..=7 * unit);
        let until = self.disturb_for(stall_us);
        self.processes[process].paused_until = now() + 2 * unit;
        self.processes[process].stalled_until = until;
        for follower in self.plan.hosts().filter(|host| *host != leader) {
            let cuts = self.plan.hosts().map(|to| ((follower, to, Cut::Firewall), until));
            self.network.cuts.extend(cuts);
        }
    }

    pub(crate) fn inject(&mut self, fault: Fault, host: Host) {
        let us = self.some_units(5);
        self.note("fault", &[host.into(), us], &fault);
        let until = self.disturb_for(us);
        match (fault, self.machine(host).process) {
            (Fault::Crash(crash), _) if self.rng.one_in(4) => self.crash(host, crash),
            (Fault::Crash(crash), _) => {
                let point = self.rng.pick(&[Point::Disk, Point::LongWrite, Point::Output]);
                let steps = if point == Point::LongWrite { 0 } else { self.rng.spread(1..=16) - 1 };
                self.machine(host).trigger = Some((crash, point, steps));
            }
            (Fault::Stop, _) => self.stop(host, Some(us)),
            (Fault::Move, _) if self.audit.quorum.is_some() => {
                self.crash(host, Crash::Kill);
                self.move_port(host);
            }
            (Fault::Pause, Some(it)) => self.processes[it].paused_until = until,
            (Fault::Stall, Some(it)) => self.processes[it].stalled_until = until,
            (Fault::Starve, Some(it)) => self.processes[it].starved_until = until,
            (Fault::Move | Fault::Pause | Fault::Stall | Fault::Starve, _) => {}
            (Fault::SlowDisk, _) => self.machine(host).health.slow_until = until,
            (Fault::FullDisk, _) => self.machine(host).health.full_until = until + 2 * us,
            (Fault::FailingDisk, _) => self.machine(host).health.fails_once = true,
            (Fault::CutNode, _) => self.cut_node(host, until),
            (Fault::Lapse, _) => self.machine(host).lapses = true,
            (Fault::Partition, _) => self.partition(until),
            (Fault::FalseDeath, _) => self.fake_death(host, until),
            (Fault::Wipe, _) if self.may_lose(host) => {
                self.count(Path::Wipe);
                let is_whole = self.rng.one_in(2);
                self.wipe(host, is_whole);
            }
            (Fault::Damage, _) if self.may_lose(host) => self.damage(host),
            (Fault::Wipe | Fault::Damage, _) => {}
            (Fault::RollBack(crash), _) => {
                // Entries that another voter misses are left with a single copy.
                if self.plan.style == Style::Storm {
                    self.cut_node(host % self.plan.nodes + 1, until);
                }
                self.plan_rollback(host, crash, us);
            }
            (Fault::ChangeVoters, _) => {
                let voters = &mut self.intent.voters;
                if voters.len() == 1 || !voters.remove(&host) {
                    voters.insert(host);
                }
            }
            (Fault::Drain, _) => self.intent.drained = Some(host),
            (Fault::KillBroker, _) => {
                let broker = self.rng.pick(&Vec::from_iter(self.brokers.keys().copied()));
                self.kill_broker(broker);
                spawn(HARNESS, async move {
                    sleep(us).await;
                    world(|w| w.start_broker(broker));
                });
            }
            (Fault::Recover, _) => self.lose_majority(host),
        }
    }

    fn all_hosts(&self) -> Vec<Host> {
        self.plan.hosts().chain(self.brokers.keys().copied()).collect()
    }

    fn cut_node(&mut self, host: Host, until: u64) {
        let cut = self.rng.pick(&[Cut::Packets, Cut::Data, Cut::Firewall]);
        let (out, back) = self.rng.pick(&[(true, true), (true, false), (false, true)]);
        let (only, is_total) = (self.any_host(), !self.rng.one_in(3));
        for other in
            self.plan.hosts().filter(|other| *other != host && (is_total || *other == only))
        {
            let links = [out.then_some((host, other)), back.then_some((other, host))];
            for (from, to) in links.into_iter().flatten() {
                self.note("cut", &[from.into(), to.into()], &cut);
                self.network.cuts.insert((from, to, cut), until);
            }
        }
    }

    fn partition(&mut self, until: u64) {
        let (left, right): (Vec<_>, Vec<_>) =
            self.all_hosts().iter().partition(|_| self.rng.one_in(2));
        self.note("partition", &[], &(&left, &right));
        for (a, b) in left.iter().flat_map(|a| right.iter().map(move |b| (*a, *b))) {
            self.network
                .cuts
                .extend([((a, b, Cut::Packets), until), ((b, a, Cut::Packets), until)]);
        }
    }

    /// At the leader itself, this fault deceives most of its followers.
    fn fake_death(&mut self, host: Host, until: u64) {
        let Some(leader) = self.active() else { return };
        for other in self.plan.hosts().filter(|other| *other != leader) {
            if other == host || host == leader && !self.rng.one_in(4) {
                self.network.cuts.insert((other, leader, Cut::Reject), until);
                self.network.reset(leader, other);
            }
        }
    }

    /// Whether every membership that may yet take effect keeps a majority without this directory.
    /// If so, the loss is counted.
    pub(crate) fn may_lose(&mut self, host: Host) -> bool {
        let (Some(id), Some(history)) = (self.identity(host), self.audit.history()) else {
            return false;
        };
        let mut sets = vec![Vec::from_iter(history.voters.iter().map(|voter| voter.id))];
        for stored in Vec::from_iter(self.plan.hosts().flat_map(|host| self.stored(host))) {
            for members in stored.memberships.iter().rev().take(2) {
                sets.extend(members.voters.iter().cloned());
                sets.push([&members.voters[0][..], &members.learners].concat());
            }
        }
        let rolled_back = self.rolled_back();
        let is_lost = |voter: &&VoterId| {
            **voter == id || rolled_back.contains(voter) || !self.is_intact(**voter)
        };
        let is_safe = sets.iter().all(|set| {
            let lost = set.iter().filter(is_lost).count();
            let kept = set.iter().filter(|it| !is_lost(it) && !self.intent.removed.contains(it));
            lost == 0 || kept.count() > lost
        });
        let may = is_safe && self.intent.losses > 0;
        self.intent.losses -= u32::from(may);
        may
    }

    /// Damage that the load does not notice must be in a file that it does not use.
    fn damage(&mut self, host: Host) {
        self.crash(host, Crash::PowerCut);
        let (Some(before), Some((index, _))) = (self.stored(host), self.machine(host).directory)
        else {
            return;
        };
        let name = self.directories[index].damage(&mut self.rng);
        self.note("damage", &[host.into()], &name);
        match self.directories[index].durable() {
            Ok(after) => check!(after == before, "damage to {name} of node {host} goes unnoticed"),
            Err(_) => self.machine(host).is_damaged = true,
        }
    }

    fn lose_majority(&mut self, survivor: Host) {
        let (quorum, stored) = (self.audit.quorum, self.stored(survivor));
        let has_metadata = stored.is_some_and(|it| it.quorum == quorum && it.snapshot.is_some());
        let Some(history) = self.audit.history().filter(|_| has_metadata) else { return };
        let mut others = Vec::from_iter(history.voters.iter().map(|voter| voter.id.node.0 as Host));
        let lost = others.len().div_ceil(2);
        others.retain(|host| *host != survivor);
        if others.len() < lost || self.audit.may_have_strays {
            return;
        }
        self.rng.shuffle(&mut others);
        others[..lost].iter().for_each(|host| self.wipe(*host, false));
        (self.audit.retired, self.audit.may_have_strays, self.intent.losses) = (quorum, true, 0);
        self.machine(survivor).recovers = quorum;
        self.crash(survivor, Crash::Kill);
    }

    /// Ends all faults.
    pub(crate) fn heal(&mut self) {
        self.note("heal", &[], &());
        self.disturbed_until = self.disturbed_until.max(now()) + self.plan.unit;
        (self.is_healed, self.weather, self.intent.drained) = (true, Weather::FAIR, None);
        self.network.cuts.clear();
        // A later delay would outlast `disturbed_until`.
        self.processes.iter_mut().for_each(|process| process.starved_until = 0);
        for machine in self.machines.values_mut() {
            (machine.trigger, machine.lapses, machine.health) = (None, false, Health::default());
        }
    }
}

/// Wipes a disk soon after the founder has formed the quorum, and before its first commit.
async fn wipe_while_forming(host: Host) {
    let sync_us = world(|w| w.weather.sync_us);
    while world(|w| !w.is_healed && w.stored(1).is_none_or(|stored| stored.quorum.is_none())) {
        sleep(sync_us.max(1_000)).await;
    }
    sleep(world(|w| w.rng.spread(1..=4 * sync_us))).await;
    world(|w| {
        let is_forming = w.audit.quorum.is_none() && !w.is_healed;
        if is_forming && w.plan.grown.is_none() && w.plan.founders().len() >= 3 {
            (w.audit.may_have_strays, w.intent.losses) = (true, 0);
            w.count(Path::WipeWhileForming);
            w.wipe(host, true);
        }
    });
}
