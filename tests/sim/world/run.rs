//! The lives of a broker: each starts, is looked at, works, and ends in one of many ways. The last
//! one is without faults and must bring everything to an end.

use std::collections::{BTreeMap, VecDeque};

use corelog_core::boot::Recovered;
use corelog_core::file::{JournalFile, ManifestName};
use corelog_core::id::{ShardId, Ticket};
use corelog_core::io::effect::Effects;
use corelog_core::io::event::Event;
use corelog_core::shard::Shard;
use corelog_core::shard::holdings::Holdings;

use super::replies::DIRECT;
use super::{Due, FIRST, Halt, Host, SPACE_EVERY, Step, World, broken, check};
use crate::sim::disk::Name;
use crate::sim::model::Excuses;
use crate::sim::scenario::{Faults, Geometry, Scenario};
use crate::sim::trace::Detail;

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

/// How a life has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// Everything was written before.
    Clean,
    Sudden,
}

/// Runs a seed.
///
/// # Errors
/// A promise is broken.
pub fn run(seed: u64, scenario: Scenario, detail: Detail) -> Result<Summary, Broken> {
    let mut world = World::new(seed, scenario, detail);
    match world.live() {
        Ok(()) => Ok(Summary {
            hash: world.trace.hash(),
            events: world.events,
            starts: world.model.start,
            moves: world.moves,
        }),
        Err(why) => Err(Broken {
            why,
            hash: world.trace.hash(),
            lines: world.trace.lines().map(str::to_owned).collect(),
        }),
    }
}

/// Bytes of an append to a manifest, about.
const ONE_APPEND: u64 = 512;

impl World {
    fn live(&mut self) -> Result<(), String> {
        self.model.start = 1;
        for _ in 0..self.plan.lives {
            self.fuse = match self.faults.crash {
                0 => None,
                crash => Some(self.rng.crash.spread(1..=crash)),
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
        self.directories.use_most();
        if !self.start()? {
            return Ok(End::Sudden);
        }
        if !self.rng.crash.one_in(4) {
            self.verify()?;
        }
        self.work(self.plan.steps)?;
        match self.rng.crash.below(4) {
            0 => self.stop().map(|_| End::Sudden),
            1 | 2 if self.drain()? => self.stop(),
            _ => Ok(End::Sudden),
        }
    }

    /// Waits for the last answers, for moves, and for what was cancelled; whether all have come.
    fn drain(&mut self) -> Step<bool> {
        let until = self.now + PATIENCE;
        while !self.workload.is_idle() || self.is_moving() {
            self.advance()?;
            if self.now > until {
                return Ok(false);
            }
        }
        self.pass(SPACE_EVERY)?;
        Ok(true)
    }

    /// The end of all faults: everything succeeds, stops, and is still there afterwards.
    fn last_life(&mut self) -> Step<()> {
        self.faults = Faults::default();
        self.fuse = None;
        self.directories.use_all();
        self.directories.all_mut().for_each(|directory| directory.disk.capacity = None);
        self.model.excuses = Excuses::default();
        if !self.start()? {
            return broken("it does not start without faults");
        }
        self.verify()?;
        self.work(self.plan.steps / 2)?;
        if !self.drain()? {
            let why = if self.is_moving() { "a move does not end" } else { "no answer" };
            return check(self.workload.check_prompt(u64::MAX)).and(broken(why));
        }
        self.append_everywhere()?;
        self.verify()?;
        self.verify_transactions()?;
        if self.stop()? != End::Clean {
            return broken("it does not stop");
        }
        self.check_holdings()?;
        self.check_places()?;
        self.end(End::Clean);
        if !self.start()? {
            return broken("it does not start after a stop");
        }
        self.verify()?;
        self.verify_transactions()?;
        self.check_places()?;
        self.directories.indexes().try_for_each(|on| self.check_leftovers(on))
    }

    /// Starts the broker; whether it runs.
    fn start(&mut self) -> Step<bool> {
        let Some(recovered) = self.boot()? else { return Ok(false) };
        self.run_shards(recovered)?;
        Ok(true)
    }

    fn run_shards(&mut self, recovered: Recovered) -> Step<()> {
        let Recovered { shards, image, report } = recovered;
        self.trace.note(self.now, "recovered", &[report.replayed_entries as u64], &report);
        check(self.model.recovered(&image))?;
        self.workload.learn(image.clone());
        let with_faults = self.directories.used().filter(|one| one.has_faults).map(|one| one.id);
        self.model.place(self.directories.ids(), with_faults.collect(), &image);
        let offline = report.offline.iter().map(|(partition, _)| *partition);
        self.model.excuses.rescued = offline.collect();
        let start = self.model.start;
        for setup in shards {
            let id = setup.id;
            let manifest_end = setup.manifest_bytes;
            let mut shard = Shard::new(setup);
            let mut effects = Effects::default();
            shard.start(&mut effects);
            self.hosts.push(Host {
                shard,
                manifest: ManifestName { start, shard: id },
                manifest_end,
                manifest_refused: false,
                inbox: VecDeque::new(),
                turn: false,
                tick: None,
                restless: 0,
                files: VecDeque::new(),
                doing: None,
                journal: Vec::new(),
                writing: Vec::new(),
                stopped: false,
            });
            self.perform(id, effects)?;
        }
        self.tell_space()
    }

    /// Clients do so many things; the end comes early for a broker that is ill.
    fn work(&mut self, steps: u64) -> Step<()> {
        self.steps = self.workload.with_transactions(self.rng.setup.spread(1..=steps.max(1)));
        self.schedule(self.now, Due::Client);
        for on in self.directories.indexes() {
            if self.faults.fills && self.directories[on].has_faults {
                let at = self.now + self.rng.faults.spread(1..=10_000_000);
                self.schedule(at, Due::Fill(on));
            }
        }
        while self.steps > 0 && self.restart_at.is_none_or(|at| self.now < at) {
            self.advance()?;
            if self.directories[FIRST].disk.capacity.is_some() && !self.has_journals() {
                self.workload.excuse_commands(self.now);
            }
            check(self.workload.check_prompt(self.now))?;
        }
        Ok(())
    }

    /// Whether every shard beside the metadata has found room for a journal since it started, and
    /// for its name.
    fn has_journals(&self) -> bool {
        let disk = &self.directories[FIRST].disk;
        let bytes = self.geometry.limits.journal_file_bytes;
        // One alone never comes free: the next is begun before.
        let has = |shard: ShardId| {
            let made = |slot: &u16| {
                let len = disk.len(Name::Journal(JournalFile { shard, slot: *slot }));
                len == Some(bytes)
            };
            (0..self.geometry.limits.journal_files).filter(made).count() >= 2
        };
        let mut hosts = self.hosts.iter().step_by(usize::from(self.directories.count()));
        // Without room for a word in the manifest no journal file comes free.
        disk.free() >= ONE_APPEND
            && hosts.all(|host| !host.manifest_refused && has(host.shard.id()))
    }

    /// Stops the broker as an operator does.
    fn stop(&mut self) -> Step<End> {
        self.is_stopping = true;
        for shard in (0..self.hosts.len() as u16).map(ShardId) {
            let ticket = Ticket(DIRECT + u64::from(shard.0));
            self.arrive(shard, Event::Stop(ticket), Vec::new());
        }
        let until = self.now + PATIENCE;
        while self.hosts.iter().any(|host| !host.stopped) {
            if self.now > until {
                let has_room = self.directories.used().all(|one| one.disk.capacity.is_none());
                let quiet = self.restart_at.is_none() && has_room;
                return if quiet { broken("it does not stop") } else { Ok(End::Sudden) };
            }
            self.advance()?;
        }
        let whole = self.model.excuses.rescued.is_empty();
        let healthy = self.restart_at.is_none() && !self.faults.fills && whole;
        Ok(if healthy { End::Clean } else { End::Sudden })
    }

    /// Everything in memory is gone, and what the disk had not made durable, perhaps.
    fn end(&mut self, end: End) {
        self.trace.note(self.now, "end", &[u64::from(self.model.start)], &end);
        let is_killed = self.rng.crash.one_in(3);
        for directory in self.directories.all_mut() {
            let disk = &mut directory.disk;
            if is_killed {
                disk.kill(&mut self.rng.disk);
            } else {
                disk.cut_power(&mut self.rng.disk);
            }
            disk.capacity = disk.capacity.filter(|_| self.rng.faults.one_in(2));
            directory.barrier_failed = false;
        }
        for on in self.directories.indexes() {
            self.directories[on].is_clean = end == End::Clean;
        }
        self.queue = BTreeMap::new();
        self.lines = BTreeMap::new();
        self.hosts = Vec::new();
        self.restart_at = None;
        self.is_stopping = false;
        self.told_of_loss.clear();
        (self.model.excuses.lost, self.model.excuses.groups) = (false, false);
        self.workload.restart(&mut self.model);
        self.model.restart(end == End::Clean, self.model.start + 1);
        if self.rng.crash.one_in(2) {
            self.geometry = Geometry::draw(self.sizes, &mut self.rng.setup);
        }
        self.now += SPACE_EVERY;
    }

    /// With everything answered and flushed, shards hold nothing for anyone.
    fn check_holdings(&mut self) -> Step<()> {
        let tail = self.geometry.limits.tail_bytes;
        for host in &self.hosts {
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
