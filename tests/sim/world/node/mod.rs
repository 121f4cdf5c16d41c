//! One broker's machine: its clock, its disks, its shards, its boot and its crash. It knows nothing
//! of clients or of the model.

mod boot;
mod files;
pub(crate) mod loans;
pub(crate) mod orders;
mod perform;
mod spares;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use corelog_core::boot::Salvage;
use corelog_core::file::{JournalFile, ManifestName, SegmentId};
use corelog_core::id::{
    DirectoryIndex, EffectId, Instant, Now, ShardId, Timestamp, TopicPartition,
};
use corelog_core::io::effect::{Effects, FileEffect};
use corelog_core::io::event::{Event, Failure, Outcome};
use corelog_core::io::report::FileSystem;
use corelog_core::io::setup::ShardSetup;
use corelog_core::log::spares::SparePool;
use corelog_core::metadata::record::{BrokerId, DirectoryId};
use corelog_core::remote::catalog::Input;
use corelog_core::shard::Shard;

use self::files::{Doing, Removal};
use self::loans::LoanPath;
use self::perform::Writing;
use super::directories::Directories;
use super::env::Env;
use super::{Due, FIRST, Halt, SPACE_EVERY, Step, broken};
use crate::sim::disk::{Cover, Disk, Landing, Name, Op};
use crate::sim::scenario::Geometry;

/// The time of day at the start of the world, in milliseconds.
pub(crate) const WALL: i64 = 1_800_000_000_000;

/// Steps of a shard in a row that nothing but the time has caused: a few logs take no more.
const MOST_RESTLESS: u32 = 20;

/// Bytes of an append to a manifest, about.
const ONE_APPEND: u64 = 512;

/// How a node's clocks differ from true time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Clock {
    /// Microseconds that its monotonic clock is ahead.
    pub(crate) ahead_us: u64,
    /// Milliseconds that its time of day is ahead, or behind.
    pub(crate) skew_ms: i64,
}

/// How a life has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// Everything was written before.
    Clean,
    Sudden,
}

/// Something that will happen on a node.
#[derive(Debug)]
pub(crate) enum NodeDue {
    Turn(ShardId),
    Tick(ShardId),
    Arrive(ShardId, Event),
    Written(Written),
    Read(ShardId, EffectId, Name, u64, u64),
    File(ShardId),
    Space,
    /// A disk fills, or is freed.
    Fill(DirectoryIndex),
    Catalog(Input),
}

/// A journal or segment write that ends.
#[derive(Debug)]
pub(crate) struct Written {
    shard: ShardId,
    id: EffectId,
    op: Op,
    landing: Landing,
    /// How it fails, if it does.
    fails: Option<Failure>,
    /// Bytes by which it makes its file longer.
    grows: u64,
}

/// An event that has come for a shard.
#[derive(Debug)]
struct Arrived {
    event: Event,
    /// What of the disk it reports complete.
    reports: Vec<Op>,
}

/// A shard and what belongs to it.
#[derive(Debug)]
pub(crate) struct Host {
    pub(crate) shard: Shard,
    manifest: ManifestName,
    /// Where the next append to the manifest goes.
    manifest_end: u64,
    /// The disk had no room for the last append: a journal file may wait for its name there.
    manifest_refused: bool,
    /// Whether its files share their blocks with a snapshot, so that overwrites need space.
    has_snapshot: bool,
    /// The same for the last draft of a manifest.
    draft_refused: bool,
    inbox: VecDeque<Arrived>,
    turn: bool,
    tick: Option<Instant>,
    /// So often in a row it had nothing but the time, and was due again at once.
    restless: u32,
    files: VecDeque<(FileEffect, Cover)>,
    doing: Option<Doing>,
    spares: SparePool<Vec<u8>>,
    /// Journal writes in flight: file, from, to.
    journal: Vec<(EffectId, u16, u64, u64)>,
    /// Segments that are being written.
    writing: Vec<Writing>,
    pub(crate) stopped: bool,
}

/// A broker and its machine.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) id: BrokerId,
    clock: Clock,
    /// The number of this start, or of the next while the broker is down.
    pub(crate) start: u32,
    pub(crate) geometry: Geometry,
    pub(crate) directories: Directories,
    /// `lost.log.dirs`
    pub(crate) lost: Vec<DirectoryId>,
    pub(crate) hosts: Vec<Host>,
    /// When the last message of each pair arrives.
    lines: BTreeMap<(ShardId, ShardId), u64>,
    /// Effects and events until it crashes.
    pub(crate) fuse: Option<u64>,
    /// The shards that have heard of a failed barrier of their disk.
    told_of_loss: BTreeSet<ShardId>,
    /// The replicas whose files were removed while the manifest had no room to record that, or by
    /// a commit that a rollback has taken. Each has its directory and the files, until no durable
    /// manifest needs those files.
    removed_unrecorded: BTreeMap<TopicPartition, (DirectoryId, Vec<SegmentId>)>,
    /// Every removal of a replica's files, in order.
    pub(crate) removals: Vec<Removal>,
    /// Whether a file was damaged, and no recovery has completed since.
    pub(crate) is_damaged: bool,
    /// Whether a journal has lost its last writes, and no recovery has completed since.
    pub(crate) lacks_commits: bool,
    /// Whether `meta.properties` is older than a manifest.
    pub(crate) is_stale: bool,
    /// Whether the last recovery was refused for that damage.
    pub(crate) needs_salvage: bool,
    /// What the next recovery does about damage.
    pub(crate) salvage: Salvage,
    /// The replicas that a recovery from damaged files has left offline, until one has them online.
    pub(crate) harmed: BTreeSet<TopicPartition>,
    /// Those that any of its lives has reached.
    pub(crate) loan_paths: BTreeSet<LoanPath>,
}

impl Node {
    /// A node that has never been started.
    pub(crate) fn new(
        id: BrokerId,
        clock: Clock,
        geometry: Geometry,
        directories: Directories,
    ) -> Node {
        let (lost, hosts, lines, told_of_loss) = Default::default();
        Node {
            id,
            clock,
            start: 1,
            geometry,
            directories,
            lost,
            hosts,
            lines,
            fuse: None,
            told_of_loss,
            removed_unrecorded: BTreeMap::new(),
            removals: Vec::new(),
            is_damaged: false,
            is_stale: false,
            lacks_commits: false,
            needs_salvage: false,
            salvage: Salvage::Never,
            harmed: BTreeSet::new(),
            loan_paths: BTreeSet::new(),
        }
    }

    /// The time by its own clocks.
    pub(crate) fn time(&self, env: &Env) -> Now {
        let wall = Timestamp(WALL + self.clock.skew_ms + (env.now / 1000) as i64);
        Now { instant: Instant(env.now + self.clock.ahead_us), wall }
    }

    /// `at` is in true time.
    pub(crate) fn schedule(&self, env: &mut Env, at: u64, due: NodeDue) {
        env.schedule(at, Due::Node(self.id, due));
    }

    pub(crate) fn host(&mut self, shard: ShardId) -> &mut Host {
        &mut self.hosts[usize::from(shard.0)]
    }

    fn disk(&mut self, shard: ShardId) -> &mut Disk {
        &mut self.directories[shard].disk
    }

    pub(crate) fn is_moving(&self) -> bool {
        self.hosts.iter().any(|host| host.shard.is_moving())
    }

    /// Whether a barrier has failed since the start.
    pub(crate) fn has_failed_barrier(&self) -> bool {
        !self.told_of_loss.is_empty()
    }

    /// One more effect or event; the world may end here.
    pub(crate) fn burn(&mut self) -> Step<()> {
        match &mut self.fuse {
            Some(0) => Err(Halt::Crash),
            Some(left) => {
                *left -= 1;
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// What follows a failed write is worth a crash.
    fn shorten_fuse(&mut self, env: &mut Env) {
        if let Some(left) = &mut self.fuse
            && env.rng.crash.one_in(2)
        {
            *left = env.rng.crash.spread(1..=200).min(*left);
        }
    }

    /// Starts the next shard; its effects are the caller's to perform.
    pub(crate) fn start_shard(&mut self, setup: ShardSetup, env: &Env) -> Effects {
        let (id, start) = (setup.id, self.start);
        let manifest_end = setup.manifest_bytes;
        let mut shard = Shard::new(setup);
        let mut effects = Effects::default();
        shard.start(self.time(env), &mut effects);
        self.hosts.push(Host {
            shard,
            manifest: ManifestName { start, shard: id },
            manifest_end,
            manifest_refused: false,
            has_snapshot: false,
            draft_refused: false,
            inbox: VecDeque::new(),
            turn: false,
            tick: None,
            restless: 0,
            files: VecDeque::new(),
            doing: None,
            spares: SparePool::new(spares::LIMITS),
            journal: Vec::new(),
            writing: Vec::new(),
            stopped: false,
        });
        effects
    }

    /// Ends the process, and perhaps cuts the power. Events of other nodes stay in the queue.
    pub(crate) fn crash(&mut self, env: &mut Env, end: End) {
        let is_killed = env.rng.crash.one_in(3);
        self.end_process(env, end, is_killed);
    }

    /// Ends the process, and cuts the power unless it `is_killed`.
    pub(crate) fn end_process(&mut self, env: &mut Env, end: End, is_killed: bool) {
        env.trace.note(env.now, "end", &[u64::from(self.start)], &end);
        for directory in self.directories.all_mut() {
            let disk = &mut directory.disk;
            if is_killed {
                disk.kill(&mut env.rng.disk);
            } else {
                disk.cut_power(&mut env.rng.disk);
            }
            disk.capacity = disk.capacity.filter(|_| env.rng.faults.one_in(2));
            directory.barrier_failed = false;
        }
        for on in self.directories.indexes() {
            self.directories[on].is_clean = end == End::Clean;
        }
        env.queue.retain(|_, due| !matches!(due, Due::Node(id, _) if *id == self.id));
        env.tiering.iter_mut().for_each(|tiering| tiering.end(self.id));
        self.lines = BTreeMap::new();
        self.hosts = Vec::new();
        self.told_of_loss.clear();
        self.start += 1;
    }

    /// Handles an event of its own. Returns the shard whose turn it is, if that is the event.
    pub(crate) fn on_due(&mut self, env: &mut Env, due: NodeDue) -> Step<Option<ShardId>> {
        match due {
            NodeDue::Turn(shard) => return Ok(Some(shard)),
            NodeDue::Tick(shard) => {
                self.host(shard).tick = None;
                self.arrive(env, shard, Event::Tick, Vec::new());
            }
            NodeDue::Arrive(shard, event) => self.arrive(env, shard, event, Vec::new()),
            NodeDue::Written(written) => self.written(env, &written)?,
            NodeDue::Read(shard, id, name, at, len) => self.read(env, shard, id, name, at, len)?,
            NodeDue::File(shard) => self.file_done(env, shard)?,
            NodeDue::Space => self.tell_space(env),
            NodeDue::Fill(on) => self.fill(env, on),
            NodeDue::Catalog(input) => env.with_tiering(|tiering, env| {
                tiering.on_input(self, input, env);
                Ok(())
            })?,
        }
        Ok(None)
    }

    pub(crate) fn arrive(&mut self, env: &mut Env, shard: ShardId, event: Event, reports: Vec<Op>) {
        let at = env.later(1, 200);
        let host = self.host(shard);
        host.inbox.push_back(Arrived { event, reports });
        if !std::mem::replace(&mut host.turn, true) {
            self.schedule(env, at, NodeDue::Turn(shard));
        }
    }

    /// A shard takes some events. Returns its effects, and whether all events were ticks.
    pub(crate) fn take_turn(&mut self, env: &mut Env, id: ShardId) -> Step<(Effects, bool)> {
        let now = self.time(env);
        let ready = self.host(id).inbox.len() as u64;
        let count = env.rng.schedule.within(1..=ready.max(1));
        let (mut effects, mut only_time) = (Effects::default(), true);
        for _ in 0..count {
            let Some(arrived) = self.host(id).inbox.pop_front() else { break };
            only_time &= matches!(arrived.event, Event::Tick);
            self.burn()?;
            arrived.reports.into_iter().for_each(|op| self.disk(id).report(op));
            Node::note_event(env, id, &arrived.event);
            env.tiering.iter_mut().for_each(|tiering| tiering.on_event(self.id, &arrived.event));
            self.host(id).shard.step(now, arrived.event, &mut effects);
            self.host(id).shard.check();
        }
        self.host(id).shard.end_of_turn(now, &mut effects);
        self.host(id).shard.check();
        self.audit_loans(env, &effects)?;
        env.with_tiering(|tiering, env| tiering.after_turn((&*self, id), &mut effects, env))?;
        Ok((effects, only_time))
    }

    /// Schedules a shard's next tick and turn, after its effects are performed.
    pub(crate) fn end_turn(&mut self, env: &mut Env, id: ShardId, only_time: bool) -> Step<()> {
        let now = self.time(env);
        let again = env.later(1, 200);
        let host = self.host(id);
        host.turn = !host.inbox.is_empty();
        let deadline = host.shard.next_deadline();
        let is_restless = only_time && deadline.is_some_and(|at| at <= now.instant);
        host.restless = if is_restless { host.restless + 1 } else { 0 };
        if host.restless > MOST_RESTLESS {
            return broken("a shard does not sleep, and does nothing");
        }
        let ticks = deadline.filter(|at| host.tick.is_none_or(|tick| *at < tick));
        if let Some(at) = ticks {
            host.tick = Some(at);
            self.schedule(env, at.0.saturating_sub(self.clock.ahead_us), NodeDue::Tick(id));
        }
        if self.host(id).turn {
            self.schedule(env, again, NodeDue::Turn(id));
        }
        Ok(())
    }

    fn note_event(env: &mut Env, id: ShardId, event: &Event) {
        let shard = u64::from(id.0);
        let (what, facts) = match event {
            Event::Request(ticket, _) => ("request", [shard, ticket.0]),
            Event::Expire(ticket) => ("expire", [shard, ticket.0]),
            Event::Cancel(ticket) => ("cancel", [shard, ticket.0]),
            Event::Message(from, _) => ("message", [shard, u64::from(from.0)]),
            Event::Done(id, Outcome::Failed(_)) => ("failed", [shard, id.0]),
            Event::Done(id, _) => ("done", [shard, id.0]),
            Event::Finished(id, _) => ("finished", [shard, id.0]),
            Event::Peer(id, _) => ("peer", [shard, id.0]),
            Event::Stored(id, _) => ("stored", [shard, id.0]),
            Event::DiskFree(bytes) => ("free", [shard, *bytes]),
            Event::FileSystem(found) => ("file system", [shard, found.capacity]),
            Event::MemoryFree(bytes) => ("memory", [shard, bytes.unsigned_abs()]),
            Event::Spare(offer) => ("offer", [shard, offer.len]),
            Event::Recycled(segment) => ("recycled", [shard, segment.base.0.unsigned_abs()]),
            Event::Usage(usage) => ("usage", [shard, usage.load]),
            Event::Tick => ("tick", [shard, 0]),
            Event::Leave(ticket) => ("leave", [shard, ticket.0]),
            Event::Stop(ticket) => ("stop", [shard, ticket.0]),
        };
        env.trace.note(env.now, what, &facts, event);
    }

    /// Each directory has one of its own.
    fn file_system(&mut self, shard: ShardId) -> FileSystem {
        let directory = self.hosts[usize::from(shard.0)].shard.placement().directory_of(shard);
        let id = u64::from(self.id.0.cast_unsigned()) << 16 | u64::from(directory.0);
        FileSystem { id, capacity: self.disk(shard).capacity.unwrap_or(1 << 40), spare_bytes: 0 }
    }

    pub(crate) fn tell_space(&mut self, env: &mut Env) {
        for shard in (0..self.hosts.len() as u16).map(ShardId) {
            let free = self.disk(shard).free();
            self.arrive(env, shard, Event::DiskFree(free), Vec::new());
            let found = self.file_system(shard);
            self.arrive(env, shard, Event::FileSystem(found), Vec::new());
            let room = env.rng.faults.spread(1..=1 << 21).cast_signed() - (1 << 20);
            self.arrive(env, shard, Event::MemoryFree(room), Vec::new());
        }
        self.schedule(env, env.now + SPACE_EVERY, NodeDue::Space);
    }

    /// A disk is almost full for a while, then has room again. In every third life, a snapshot of
    /// the files is taken first.
    fn fill(&mut self, env: &mut Env, on: DirectoryIndex) {
        let has_snapshot = self.start.is_multiple_of(3);
        self.hosts.iter_mut().for_each(|host| host.has_snapshot = has_snapshot);
        let disk = &mut self.directories[on].disk;
        let used = disk.used();
        let next = match disk.capacity {
            None => {
                let room = env.rng.faults.spread(1..=256 << 10);
                disk.capacity = Some(used + room);
                env.rng.faults.spread(100_000..=8_000_000)
            }
            Some(_) => {
                disk.capacity = None;
                env.rng.faults.spread(500_000..=20_000_000)
            }
        };
        env.trace.note(env.now, "capacity", &[u64::from(on.0), used], &disk.capacity);
        self.schedule(env, env.now + next, NodeDue::Fill(on));
    }

    /// Whether every shard beside the metadata has found room for a journal since it started, and
    /// for its name, and needs no more room for commits.
    pub(crate) fn has_journals(&self) -> bool {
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
            && hosts
                .all(|host| !host.manifest_refused && !host.has_snapshot && has(host.shard.id()))
    }
}
