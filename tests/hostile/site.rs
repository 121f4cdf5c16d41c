//! A broker under attack, and what is watched all the while.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use corelog_live::addresses::free_address;
use corelog_live::calls::{self, CallError, Limits, NewTopic, Place};
use corelog_live::client::Client;
use corelog_live::pauses::Pauses;
use corelog_live::process::{Broker, Launch};
use corelog_live::report::{NotPassed, Outcome};
use corelog_wire::populate::Seed;
use corelog_wire::uuid::Uuid;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::bystander::{Bystander, Served};
use crate::{Options, metrics};

const READY_WITHIN: Duration = Duration::from_secs(60);
/// With `--timings`, nobody waits longer for one batch to be produced and read.
const SLOWEST: Duration = Duration::from_secs(3);
/// A test fails if it stalls a shard in so many runs in a row. A step that does too much work
/// stalls in every run; a step that the machine slowed down does not.
const STALLED_RUNS: usize = 3;
/// The limit for a step of a debug build and of a release build of the broker.
const MAX_DEBUG_STEP: Duration = Duration::from_millis(60);
const MAX_RELEASE_STEP: Duration = Duration::from_millis(5);
/// A shard logs one stall in this interval.
const STALL_LOG_INTERVAL: Duration = Duration::from_secs(1);
/// Lines that have nothing to do with connections.
const LINES_BESIDE: usize = 20;
/// Descriptors that an attack may leave behind: segments and the like.
const DESCRIPTORS_BESIDE: usize = 32;
/// For closed connections to be gone.
const SOON: Duration = Duration::from_secs(60);
const SAMPLE: Duration = Duration::from_millis(20);
/// Of a fetch whose answer is that there is one.
const NOTHING: Limits = Limits { max_bytes: 1, max_wait_ms: 0 };

/// The topic of whoever only wants to be served.
pub(crate) const BYSTANDER: &str = "bystander";

/// What a broker is given, and what it may use.
#[derive(Clone, Copy)]
pub(crate) struct Size {
    pub(crate) cores: &'static str,
    pub(crate) memory_per_core: u64,
    /// Checked with `--timings`. The heap must always stay within the memory of the cores.
    pub(crate) resident_max: u64,
    /// Whether a request creates the topics that it names. They stay, and so does their memory.
    pub(crate) creates_topics: bool,
}

/// Two cores, whose budgets may be used, and as much again as a constant.
pub(crate) const ORDINARY: Size = Size {
    cores: "0,1",
    memory_per_core: 128 << 20,
    resident_max: 512 << 20,
    creates_topics: true,
};

/// A broker under attack.
pub(crate) struct Site {
    broker: Broker,
    size: Size,
    bystander: Bystander,
    connections: Cell<usize>,
    http: SocketAddr,
    /// The peak of the heap after the previous test.
    heap_peak: Option<u64>,
    checks_timings: bool,
    /// Whether tests run all their repetitions.
    pub(crate) is_long: bool,
    pauses: Pauses,
}

/// A test: what it does, with words for its line.
pub(crate) type Attack = fn(&Site, &mut Seed) -> Outcome;

/// A test with its name.
pub(crate) struct Case {
    pub(crate) name: &'static str,
    pub(crate) attack: Attack,
}

/// What could be seen from outside.
struct Seen {
    descriptors: usize,
    lines: usize,
}

/// One run of a test that passed every check but that for stalls.
struct Run {
    summary: String,
    /// The first stall that no pause of the machine explains.
    stall: Option<String>,
}

impl Site {
    /// Starts a broker in the subdirectory `name`.
    pub(crate) fn start(options: &Options, name: &str, size: Size) -> Result<Site, NotPassed> {
        Site::start_with(options, name, size, |launch| launch)
    }

    /// The same with more settings or listeners.
    pub(crate) fn start_with(
        options: &Options,
        name: &str,
        size: Size,
        change: impl FnOnce(Launch) -> Launch,
    ) -> Result<Site, NotPassed> {
        raise_descriptor_limit()?;
        let dir = &options.dir.join(name);
        // What an earlier run left.
        let _ = std::fs::remove_dir_all(dir);
        let memory = format!("memory.per.core={}", size.memory_per_core);
        let creation = format!("auto.create.topics.enable={}", size.creates_topics);
        let launch = Launch::new(&options.broker, dir)?.set(memory).set(creation);
        let http = free_address()?;
        let launch = launch.set(format!("http.listener={http}")).set("metrics.series.max=10");
        let launch = launch.set("metrics.share.groups.max=10");
        // The bystander's records date from 1970, and would expire between a write and its read.
        let launch = launch.set("log.retention.ms=-1");
        let (broker, _) = change(launch).ready(size.cores, READY_WITHIN)?;
        let mut client = broker.connect(SOON)?;
        let topic = NewTopic { name: BYSTANDER, partitions: 1, configs: &[] };
        let topic = calls::create_topic(&mut client, topic)?;
        let bystander = Bystander::start(broker.socket_address(), topic);
        let (heap_peak, checks_timings) = (metrics::heap_peak_bytes(http)?, options.timings);
        let connections = Cell::new(0);
        let pauses = Pauses::watch(size.cores.split(',').count());
        Ok(Site {
            broker,
            size,
            bystander,
            connections,
            http,
            heap_peak,
            checks_timings,
            is_long: options.long,
            pauses,
        })
    }

    /// A connection for bad use.
    pub(crate) fn connect(&self, patience: Duration) -> io::Result<Client> {
        self.connections.set(self.connections.get() + 1);
        self.broker.connect(patience)
    }

    /// Lets the current test cause as many more lines in the log as so many connections may.
    pub(crate) fn allow_lines(&self, lines: usize) {
        self.connections.set(self.connections.get() + lines);
    }

    /// A new topic that word of has gone around.
    pub(crate) fn topic(
        &self,
        name: &str,
        configs: &[(&str, &str)],
    ) -> Result<(Client, Uuid), CallError> {
        let mut client = self.connect(SOON).map_err(|error| CallError::Client(error.into()))?;
        let topic = NewTopic { name, partitions: 1, configs };
        let id = calls::create_topic(&mut client, topic)?;
        let place = Place { topic: id, partition: 0, offset: 0 };
        calls::eventually(SOON, || calls::fetch(&mut client, place, NOTHING))?;
        Ok((client, id))
    }

    /// Waits, then requires that the bystander is served while the caller's flood is still there.
    pub(crate) fn serves_others_after(&self, wait: Duration) -> Result<(), NotPassed> {
        sleep(wait);
        let served = self.bystander.await_round();
        served.map_err(|why| NotPassed::Failed(format!("others were not served: {why}")))
    }

    /// Runs an attack, and looks what it did to the broker and to others.
    pub(crate) fn guard(&mut self, attack: impl Fn(&Site) -> Outcome) -> Outcome {
        let topics_before = self.topic_ids()?;
        let stalled_runs = if self.checks_timings { 1 } else { STALLED_RUNS };
        let mut runs = 1;
        loop {
            let Run { summary, stall } = self.run(&attack)?;
            let Some(stall) = stall else { return Ok(summary) };
            if runs == stalled_runs {
                return Err(NotPassed::Failed(format!("in {runs} of {runs} runs: {stall}")));
            }
            println!("  repeating after a stall: {stall}");
            let mut client = self.broker.connect(SOON)?;
            for topic in self.topic_ids()?.difference(&topics_before) {
                calls::delete_topic(&mut client, *topic)?;
            }
            sleep(STALL_LOG_INTERVAL);
            runs += 1;
        }
    }

    fn run(&mut self, attack: impl FnOnce(&Site) -> Outcome) -> Result<Run, NotPassed> {
        self.bystander.take();
        self.connections.set(0);
        let before = self.look()?;
        let (counted, logged) = (metrics::stalls(self.http)?, self.broker.stalls().len());
        let (words, resident) = self.watch_memory(attack)?;
        let words = words?;
        self.broker.check_alive()?;
        let served = self.bystander.take();
        let resident = resident.max(self.broker.resident_bytes()?);
        self.check(&served, resident)?;
        self.await_descriptors(before.descriptors + DESCRIPTORS_BESIDE)?;
        let stall = self.stall_since(counted, logged)?;
        let lines = self.look()?.lines - before.lines;
        let allowed = self.connections.get() + LINES_BESIDE;
        if lines > allowed {
            let why =
                format!("{lines} lines in the log, of {} connections", self.connections.get());
            return Err(NotPassed::Failed(why));
        }
        self.check_heap()?;
        let separator = if words.is_empty() { "" } else { "; " };
        let heap = self.heap_peak.map(|peak| format!(", heap peak {} MiB", peak >> 20));
        let summary = format!(
            "{words}{separator}others waited {} ms at most, {} MiB resident{}, {lines} lines",
            served.slowest.as_millis(),
            resident >> 20,
            heap.unwrap_or_default()
        );
        Ok(Run { summary, stall })
    }

    /// A shard does not log the stalls that soon follow a logged one. Each of those needs a pause
    /// of its own in that interval.
    fn stall_since(&self, counted: usize, logged: usize) -> io::Result<Option<String>> {
        let counted = metrics::stalls(self.http)? - counted;
        let lines = self.broker.stalls().split_off(logged);
        // Only a debug build counts its heap.
        let max_step = if self.heap_peak.is_some() { MAX_DEBUG_STEP } else { MAX_RELEASE_STEP };
        for line in &lines {
            let running = self.pauses.running_time(line);
            if running >= max_step {
                return Ok(Some(line.clone()));
            }
            println!("  the machine paused, and the step ran for {running:.0?}: {line}");
        }
        let paused = |line: &String| self.pauses.count_after(line, STALL_LOG_INTERVAL, max_step);
        let explained = lines.len() + lines.iter().map(paused).sum::<usize>();
        let unlogged = counted.saturating_sub(explained);
        Ok((unlogged > 0).then(|| format!("{unlogged} stalls were counted but not logged")))
    }

    fn check(&self, served: &Served, resident: u64) -> Result<(), NotPassed> {
        if let Some(failure) = &served.failure {
            return Err(NotPassed::Failed(format!("others were not served: {failure}")));
        }
        if self.checks_timings && served.slowest > SLOWEST {
            let why = format!("others waited {:?} for one batch", served.slowest);
            return Err(NotPassed::Failed(why));
        }
        if self.checks_timings && resident > self.size.resident_max {
            return Err(NotPassed::Failed(format!("{} MiB were resident", resident >> 20)));
        }
        Ok(())
    }

    /// The peak never falls, so only a test that raises it can fail.
    fn check_heap(&mut self) -> Result<(), NotPassed> {
        let previous = std::mem::replace(&mut self.heap_peak, metrics::heap_peak_bytes(self.http)?);
        let max = self.size.memory_per_core * self.size.cores.split(',').count() as u64;
        match self.heap_peak {
            Some(peak) if self.heap_peak > previous && peak > max => {
                let (peak, max) = (peak >> 20, max >> 20);
                Err(NotPassed::Failed(format!("the heap reached {peak} MiB, {max} are allowed")))
            }
            _ => Ok(()),
        }
    }

    fn topic_ids(&self) -> Result<BTreeSet<Uuid>, NotPassed> {
        let topics = calls::topics(&mut self.broker.connect(SOON)?)?;
        let own = topics.iter().filter(|topic| !topic.is_internal);
        Ok(own.map(|topic| topic.topic_id).collect())
    }

    /// Does something, and gives the most memory that was resident meanwhile.
    fn watch_memory<T>(&self, act: impl FnOnce(&Site) -> T) -> io::Result<(T, u64)> {
        let (done, peak) = (AtomicBool::new(false), AtomicU64::new(0));
        let broker = &self.broker;
        let result = scope(|scope| {
            let sampler = scope.spawn(|| {
                while !done.load(Ordering::Relaxed) {
                    // Nobody is there any more: whoever acts will notice.
                    let Ok(resident) = broker.resident_bytes() else { break };
                    peak.fetch_max(resident, Ordering::Relaxed);
                    sleep(SAMPLE);
                }
            });
            let result = act(self);
            done.store(true, Ordering::Relaxed);
            sampler.join().map(|()| result)
        });
        let result = result.map_err(|_| io::Error::other("the sampler panicked"))?;
        Ok((result, peak.load(Ordering::Relaxed)))
    }

    fn look(&self) -> io::Result<Seen> {
        let (descriptors, lines) = (self.broker.descriptors()?, self.broker.log().lines().count());
        Ok(Seen { descriptors, lines })
    }

    fn await_descriptors(&self, allowed: usize) -> Result<(), NotPassed> {
        let began = Instant::now();
        while self.look()?.descriptors > allowed {
            if began.elapsed() > SOON {
                let open = self.look()?.descriptors;
                let why = format!("{open} descriptors open after {SOON:?}, {allowed} expected");
                return Err(NotPassed::Failed(why));
            }
            sleep(SAMPLE);
        }
        Ok(())
    }
}

/// Both sides need one for each connection; the broker inherits the limit.
fn raise_descriptor_limit() -> io::Result<()> {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?)
}
