//! The lives of a broker: each starts, is looked at, works, and ends in one of many ways. The last
//! one is without faults and must bring everything to an end.

use std::collections::BTreeSet;

use corelog_core::boot::Recovered;
use corelog_core::id::{ShardId, Ticket};
use corelog_core::io::event::Event;
use corelog_core::io::request::{AppendError, MetadataError};
use corelog_core::shard::holdings::Holdings;
use corelog_core::shard::registration::Standing;

use super::node::{End, Node, NodeDue};
use super::replies::DIRECT;
use super::tiers::PACE_MS;
use super::{Due, FIRST, Halt, LoanPath, SPACE_EVERY, Step, World, broken, check};
use crate::sim::excuse::Excuse;
use crate::sim::mirror::MirrorPath;
use crate::sim::model::Excuses;
use crate::sim::queue::Queue;
use crate::sim::rng::Rng;
use crate::sim::scenario::{Faults, Geometry, Scenario, Workloads};
use crate::sim::tiers::{TierPath, Tiering};
use crate::sim::trace::Detail;
use crate::sim::workload::mirrors::Mirrors;
use crate::sim::workload::queues::Queues;

/// Microseconds that a stop, or the last answers, may take without faults.
const PATIENCE: u64 = 120_000_000;

/// What a run came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The run as a number: the same for the same seed.
    pub hash: u64,
    /// Things that happened.
    pub events: u64,
    /// Starts of the broker.
    pub starts: u32,
    /// Moves of partitions that have ended well.
    pub moves: u64,
    /// Logs that were sent to another shard of their directory.
    pub handovers: u64,
    /// Offsets whose acceptance or rejection was confirmed to a share group's worker.
    pub finished: usize,
    /// The paths of the key buffer's loans that were reached.
    pub loan_paths: BTreeSet<LoanPath>,
    /// The results of the mirrored topics' clients.
    pub mirror_paths: Vec<MirrorPath>,
    /// The paths of tiered storage that were reached.
    pub tier_paths: Vec<TierPath>,
}

/// A broken promise.
#[derive(Clone, Debug)]
pub struct Broken {
    /// Which.
    pub why: String,
    /// The run as a number.
    pub hash: u64,
    /// The last things that happened.
    pub lines: Vec<String>,
}

/// Runs a seed.
///
/// # Errors
/// A promise is broken.
pub fn run(seed: u64, scenario: Scenario, detail: Detail) -> Result<Summary, Broken> {
    run_with(seed, scenario, Workloads::default(), detail)
}

/// Runs a seed, with these workloads.
///
/// # Errors
/// A promise is broken.
pub fn run_with(
    seed: u64,
    scenario: Scenario,
    workloads: Workloads,
    detail: Detail,
) -> Result<Summary, Broken> {
    let mut world = World::new(seed, scenario, detail);
    world.workload.queues = workloads.has_queues.then(|| Queues::new(seed));
    world.workload.mirrors = workloads.has_mirrors.then(|| Mirrors::new(seed));
    world.workload.tiers = workloads.has_tiers.then(|| Rng::stream(seed, "tiers"));
    world.env.tiering = workloads.has_tiers.then(|| Tiering::new(seed, PACE_MS));
    world.model.has_tiers = workloads.has_tiers;
    if workloads.has_tiers {
        // Segments roll by time, and uploads must meet the faults of a life.
        (world.plan.steps, world.pace) = (world.plan.steps.clamp(100, 400), 200_000);
    }
    match world.live() {
        Ok(()) => Ok(Summary {
            hash: world.env.trace.hash(),
            events: world.events,
            starts: world.model.start,
            moves: world.moves,
            handovers: world.handovers,
            finished: world
                .workload
                .queues
                .iter()
                .flat_map(|queues| queues.all.values())
                .map(Queue::confirmed)
                .sum(),
            loan_paths: world.node.loan_paths,
            mirror_paths: world.workload.mirrors.map(|all| all.reached).unwrap_or_default(),
            tier_paths: world.env.tiering.map(|all| all.into_paths()).unwrap_or_default(),
        }),
        Err(why) => Err(Broken {
            why,
            hash: world.env.trace.hash(),
            lines: world.env.trace.lines().map(str::to_owned).collect(),
        }),
    }
}

impl World {
    fn live(&mut self) -> Result<(), String> {
        self.model.start = self.node.start;
        for _ in 0..self.plan.lives {
            self.node.fuse = match self.env.faults.crash {
                0 => None,
                crash => Some(self.env.rng.crash.spread(1..=crash)),
            };
            let end = match self.life() {
                Ok(end) => end,
                Err(Halt::Crash) => End::Sudden,
                Err(Halt::Broken(why)) => return Err(why),
            };
            self.end(end);
        }
        match self.last_life() {
            Ok(()) => Ok(()),
            Err(Halt::Crash) => Err("the world ended without a reason".to_owned()),
            Err(Halt::Broken(why)) => Err(why),
        }
    }

    /// One life; how it has ended.
    fn life(&mut self) -> Step<End> {
        self.node.directories.use_most();
        if !self.start()? {
            return Ok(End::Sudden);
        }
        if !self.env.rng.crash.one_in(4) {
            self.verify()?;
        }
        self.restore_some()?;
        self.work(self.plan.steps)?;
        match self.env.rng.crash.below(4) {
            0 => self.stop().map(|_| End::Sudden),
            1 | 2 if self.drain()? => self.stop(),
            _ => Ok(End::Sudden),
        }
    }

    /// Waits for the last answers, for moves, and for what was cancelled; whether all have come.
    fn drain(&mut self) -> Step<bool> {
        let until = self.env.now + PATIENCE;
        while !self.workload.is_idle() || self.node.is_moving() {
            self.advance()?;
            if Excuse::StalledByDisk.covers(self.env.now > until) {
                return Ok(false);
            }
        }
        self.pass(SPACE_EVERY)?;
        Ok(true)
    }

    /// The end of all faults: everything succeeds, stops, and is still there afterwards.
    fn last_life(&mut self) -> Step<()> {
        self.env.faults = Faults::default();
        self.env.tiering.iter_mut().for_each(|tiering| tiering.heal());
        self.node.fuse = None;
        self.node.directories.use_all();
        self.node.directories.all_mut().for_each(|directory| directory.disk.capacity = None);
        self.model.excuses = Excuses::default();
        if !self.start()? {
            return broken("it does not start without faults");
        }
        self.verify()?;
        self.await_erasure(|world| world.work(world.plan.steps / 2))?;
        if !self.drain()? {
            let why = if self.node.is_moving() { "a move does not end" } else { "no answer" };
            return check(self.workload.check_prompt(u64::MAX)).and(broken(why));
        }
        self.node.misrouted().map_or(Ok(()), broken)?;
        self.append_everywhere()?;
        self.restore_all()?;
        self.await_tiering()?;
        self.verify_mirrors()?;
        self.verify()?;
        self.verify_transactions()?;
        self.verify_queues()?;
        self.await_idle_queues()?;
        self.await_erasure(|_| Ok(()))?;
        self.drain_catalog()?;
        if self.stop()? != End::Clean {
            return broken("it does not stop");
        }
        self.await_loans()?;
        self.await_effects()?;
        self.check_holdings()?;
        self.check_places()?;
        self.end(End::Clean);
        if !self.start()? {
            return broken("it does not start after a stop");
        }
        self.verify()?;
        self.verify_transactions()?;
        self.check_places()?;
        self.node.directories.indexes().try_for_each(|on| self.check_leftovers(on))?;
        self.verify_mirrors()?;
        self.verify_queues()
    }

    /// After a stop, every loan of the key buffer is returned.
    fn await_loans(&mut self) -> Step<()> {
        let until = self.env.now + PATIENCE;
        while !self.node.has_no_loans() {
            self.advance()?;
            if self.env.now > until {
                return broken("a loan of the key buffer is never returned");
            }
        }
        Ok(())
    }

    /// A stop does not wait for an erasure, so its effects may end later. So may standing watches.
    fn await_effects(&mut self) -> Step<()> {
        let until = self.env.now + PATIENCE;
        let ends_later = |held: Holdings| held.effects + held.standing + held.watchers > 0;
        let is_busy = |node: &Node| node.hosts.iter().any(|host| ends_later(host.shard.holdings()));
        while is_busy(&self.node) && self.env.now <= until {
            self.advance()?;
        }
        Ok(())
    }

    /// Starts the broker; whether it runs.
    fn start(&mut self) -> Step<bool> {
        if let Some(queues) = &self.workload.queues {
            self.node.geometry.limits.groups.share = queues.plan.settings.clone();
        }
        let Some(recovered) = self.node.boot(&mut self.env)? else { return Ok(false) };
        self.model.start = self.node.start;
        let has_journal = !recovered.shards[0].formatted.is_empty();
        self.run_shards(recovered)?;
        self.register(has_journal)
    }

    /// Waits until every shard serves; `false` if a fault ends the start. A full disk may do so
    /// only if shard 0 has no journal file.
    fn register(&mut self, has_journal: bool) -> Step<bool> {
        let until = self.env.now + PATIENCE;
        while self.node.hosts.iter().any(|host| *host.shard.standing() != Standing::Registered) {
            if let Standing::Failed(error) = self.node.hosts[0].shard.standing() {
                let is_excused = match error {
                    MetadataError::Unwritten(AppendError::DiskFull) => {
                        !has_journal && self.node.directories[FIRST].disk.capacity.is_some()
                    }
                    MetadataError::Unwritten(AppendError::Offline) => {
                        self.node.directories[FIRST].has_faults && self.env.faults.errors.any()
                    }
                    _ => false,
                };
                let is_excused = Excuse::FailedStart.covers(is_excused);
                return if is_excused { Ok(false) } else { broken(format!("no start: {error:?}")) };
            }
            if self.env.now > until {
                return broken("the broker does not register");
            }
            self.advance()?;
        }
        let serves = self.await_claims()?;
        check(self.model.registered())?;
        Ok(serves)
    }

    fn run_shards(&mut self, recovered: Recovered) -> Step<()> {
        let Recovered { shards, image, report } = recovered;
        self.env.trace.note(self.env.now, "recovered", &[report.replayed_entries as u64], &report);
        check(self.model.recovered(&image))?;
        self.workload.learn(image.clone());
        let with_faults =
            self.node.directories.used().filter(|one| one.has_faults).map(|one| one.id);
        self.model.place(self.node.directories.ids(), with_faults.collect(), &image);
        let offline = report.offline.iter().map(|(partition, _)| *partition);
        self.model.excuses.rescued = offline.collect();
        for setup in shards {
            let id = setup.id;
            let effects = self.node.start_shard(setup, &self.env);
            self.perform(id, effects)?;
        }
        self.node.tell_space(&mut self.env);
        Ok(())
    }

    /// Clients do so many things; the end comes early for a broker that is ill.
    fn work(&mut self, steps: u64) -> Step<()> {
        self.steps = self.workload.with_transactions(self.env.rng.setup.spread(1..=steps.max(1)));
        self.env.schedule(self.env.now, Due::Client);
        for on in self.node.directories.indexes() {
            if self.env.faults.fills && self.node.directories[on].has_faults {
                let at = self.env.now + self.env.rng.faults.spread(1..=10_000_000);
                self.node.schedule(&mut self.env, at, NodeDue::Fill(on));
            }
        }
        while self.steps > 0 && self.restart_at.is_none_or(|at| self.env.now < at) {
            self.advance()?;
            if self.node.directories[FIRST].disk.capacity.is_some() && !self.node.has_journals() {
                Excuse::FullDisk.count();
                self.workload.excuse_commands(self.env.now);
            }
            check(self.workload.check_prompt(self.env.now))?;
        }
        Ok(())
    }

    /// Stops the broker as an operator does.
    fn stop(&mut self) -> Step<End> {
        self.is_stopping = true;
        for shard in (0..self.node.hosts.len() as u16).map(ShardId) {
            let ticket = Ticket(DIRECT + u64::from(shard.0));
            self.node.arrive(&mut self.env, shard, Event::Stop(ticket), Vec::new());
        }
        let until = self.env.now + PATIENCE;
        while self.node.hosts.iter().any(|host| !host.stopped) {
            if self.env.now > until {
                let has_room = self.node.directories.used().all(|one| one.disk.capacity.is_none());
                let quiet = self.restart_at.is_none() && has_room;
                let is_excused = Excuse::StalledByDisk.covers(!quiet);
                return if is_excused { Ok(End::Sudden) } else { broken("it does not stop") };
            }
            self.advance()?;
        }
        let whole = self.model.excuses.rescued.is_empty();
        let healthy = self.restart_at.is_none() && !self.env.faults.fills && whole;
        Ok(if healthy { End::Clean } else { End::Sudden })
    }

    /// Everything in memory is gone, and what the disk had not made durable, perhaps.
    fn end(&mut self, end: End) {
        self.node.crash(&mut self.env, end);
        self.env.queue.retain(|_, due| matches!(due, Due::Store(_)));
        self.restart_at = None;
        self.is_stopping = false;
        (self.model.excuses.lost, self.model.excuses.groups) = (false, false);
        self.workload.restart(&mut self.model);
        self.model.restart(end == End::Clean, self.node.start);
        if self.env.rng.crash.one_in(2) {
            self.node.geometry = Geometry::draw(self.sizes, &mut self.env.rng.setup);
        }
        self.env.now += SPACE_EVERY;
    }

    /// With everything answered and flushed, shards hold nothing for anyone.
    fn check_holdings(&mut self) -> Step<()> {
        let tail = self.node.geometry.limits.tail_bytes;
        for host in &self.node.hosts {
            let (id, holdings) = (host.shard.id().0, host.shard.holdings());
            if holdings != Holdings::default() {
                return broken(format!("shard {id} still holds {holdings:?}"));
            }
            if host.shard.slabs() as u64 > tail {
                return broken(format!("shard {id} keeps {} bytes of slabs", host.shard.slabs()));
            }
        }
        Ok(())
    }
}
