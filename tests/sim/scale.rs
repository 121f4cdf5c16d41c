//! The cost of a large cluster for its controller. One real controller gets the requests of 100
//! brokers, and every proposal is committed at once. Times are those of this thread on a CPU.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use corelog_core::file::SnapshotId;
use corelog_core::id::{
    BrokerEpoch, CallId, Instant, LeaderEpoch, Now, Offset, Timestamp, TopicId,
};
use corelog_core::io::peer::{Heartbeat, IsrChange};
use corelog_core::metadata::command::{Clamp, CreateTopics, Defaults, Limits, Mode, NewTopic};
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::{BrokerId, DirectoryId, LeaderRecovery};
use corelog_core::metadata::registration::{Endpoint, cluster_features};
use corelog_core::metadata::{Command, Image, snapshot};
use corelog_core::quorum::QuorumController;
use corelog_core::quorum::foundation::{Foundation, QuorumSnapshot};
use corelog_core::quorum::io::{ConnectionId, Effect, Event};
use corelog_core::quorum::request::{BrokerRegistration, Leader, Request};
use corelog_core::quorum::voters::{Voter, VoterId, VoterSet};
use corelog_core::record::BatchHeader;
use corelog_core::settings::controller::ControllerSettings;
use rustix::time::{ClockId, clock_gettime};

use crate::sim::rng::Rng;

const BROKERS: i32 = 100;
const RACKS: i32 = 3;
const FACTOR: i16 = 3;
const TOPIC_PARTITIONS: u64 = 1_000;

/// The broker that leaves and returns.
const FAILING: BrokerId = BrokerId(1);

/// The virtual time after which a snapshot is due. No other phase takes as long.
const SNAPSHOT_MS: u64 = 600_000;

/// The work of one phase.
#[derive(Debug, Default)]
struct Cost {
    records: u64,
    bytes: u64,
    /// Only the leader's.
    deciding: Duration,
    /// Every voter's.
    replaying: Duration,
    longest_step: Duration,
}

struct Driver {
    controller: QuorumController,
    now: Now,
    calls: u64,
    cost: Cost,
    /// The latest snapshot, and the time of its encoding, which is not the controller's thread's.
    snapshot: Option<(SnapshotId, Bytes, Duration)>,
}

fn timed<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let read = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
    let (start, result) = (read(), work());
    (result, read() - start)
}

/// Prints a table of the phases for a cluster with so many partitions.
///
/// # Errors
/// The output cannot be written, or the resident size cannot be read.
///
/// # Panics
/// A phase does not have its effect.
pub fn run(partitions: u64, out: &mut impl Write) -> io::Result<()> {
    writeln!(out, "{BROKERS} brokers, {partitions} partitions, replication factor {FACTOR}\n")?;
    writeln!(
        out,
        "| Phase | Records | MB | Deciding ms | Replaying ms | Longest step ms | RSS MB |"
    )?;
    writeln!(out, "|---|--:|--:|--:|--:|--:|--:|")?;
    let mut driver = Driver::new();
    (1..=BROKERS).for_each(|id| driver.join(BrokerId(id)));
    driver.report("Registration of all brokers", out)?;
    driver.create(partitions);
    assert_eq!(driver.image().partition_count(), partitions);
    driver.report("Creation", out)?;
    (1..=BROKERS).for_each(|id| driver.beat(BrokerId(id), false));
    driver.report("One heartbeat of each broker", out)?;
    let led = driver.leaderships();
    driver.beat(FAILING, true);
    assert_eq!(driver.leaderships(), 0);
    driver.report("Fencing one broker", out)?;
    driver.beat(FAILING, false);
    driver.rejoin();
    driver.report("Its unfencing and AlterPartition", out)?;
    driver.wait(60_000);
    assert_eq!(driver.leaderships(), led);
    driver.report("The return of its leaderships", out)?;
    driver.step(Event::Following(Leader { epoch: LeaderEpoch(3), voter: None }));
    driver.step(Event::Leading(LeaderEpoch(3)));
    driver.report("Activation of a new leader", out)?;
    driver.wait(SNAPSHOT_MS);
    let (id, file, deciding) = driver.snapshot.take().expect("a snapshot was due");
    let (records, bytes) = (driver.image().records().count() as u64, file.len() as u64);
    driver.cost = Cost { records, bytes, deciding, ..Cost::default() };
    driver.report("Encoding and checking a snapshot", out)?;
    let (image, replaying) = timed(|| snapshot::decode(Some(id), &file).expect("it was checked"));
    assert_eq!(image.partition_count(), partitions);
    driver.cost = Cost { records, bytes, replaying, ..Cost::default() };
    driver.report("Loading it as a second image", out)?;
    writeln!(out, "\nPeak RSS: {} MB", status_mb("VmHWM:")?)
}

fn status_mb(key: &str) -> io::Result<u64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix(key));
    let kib = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    Ok(kib.ok_or_else(|| io::Error::other(format!("no {key} in /proc/self/status")))? * 1024
        / 1_000_000)
}

impl Driver {
    fn new() -> Driver {
        // The phases send only the heartbeats that they measure.
        let settings = ControllerSettings {
            short_session_ms: 10 * SNAPSHOT_MS,
            session_ms: 10 * SNAPSHOT_MS,
            idle_interval_ms: None,
            snapshot_ms: Some(SNAPSHOT_MS),
            min_insync_replicas: Some(2),
            ..ControllerSettings::default()
        };
        let id = VoterId { node: BrokerId(1_000), directory: DirectoryId([0xff; 16]) };
        let address = Address { host: "controller".into(), port: 9093 };
        let own = Voter { id, endpoints: vec![("CONTROLLER".into(), address)] };
        let voters = VoterSet::from([own.clone()]);
        let Foundation { metadata, .. } =
            Foundation::new_cluster(&settings, &[], Timestamp(0)).expect("a foundation");
        let (id, image) = (metadata.id, metadata.image.clone());
        let file =
            QuorumSnapshot { metadata, voters: voters.clone() }.encode().expect("a foundation");
        let controller = QuorumController::new(own, [1; 16], settings);
        let (now, calls, cost, snapshot) = Default::default();
        let mut driver = Driver { controller, now, calls, cost, snapshot };
        driver.step(Event::Installed(id, file, image));
        driver.step(Event::Voters(voters));
        driver.step(Event::Leading(LeaderEpoch(2)));
        driver
    }

    fn report(&mut self, phase: &str, out: &mut impl Write) -> io::Result<()> {
        let Cost { records, bytes, deciding, replaying, longest_step } =
            std::mem::take(&mut self.cost);
        let [deciding, replaying, step] =
            [deciding, replaying, longest_step].map(|it| it.as_secs_f64() * 1e3);
        let (mb, rss) = (bytes as f64 / 1e6, status_mb("VmRSS:")?);
        writeln!(
            out,
            "| {phase} | {records} | {mb:.2} | {deciding:.1} | {replaying:.1} | {step:.1} | {rss} |"
        )
    }

    fn image(&self) -> &Arc<Image> {
        self.controller.image()
    }

    /// Takes an event, and those that its effects result in.
    fn step(&mut self, event: Event) {
        let (mut events, mut effects) = (VecDeque::from([event]), Vec::new());
        while let Some(event) = events.pop_front() {
            let is_replay = matches!(event, Event::Committed(_));
            let ((), time) = timed(|| self.controller.step(self.now, event, &mut effects));
            *(if is_replay { &mut self.cost.replaying } else { &mut self.cost.deciding }) += time;
            self.cost.longest_step = self.cost.longest_step.max(time);
            events.extend(effects.drain(..).filter_map(|effect| self.perform(effect)));
        }
    }

    fn perform(&mut self, effect: Effect) -> Option<Event> {
        match effect {
            Effect::Propose(_, batch) => {
                self.cost.records +=
                    u64::from(BatchHeader::parse(&batch).expect("a batch").count());
                self.cost.bytes += batch.len() as u64;
                Some(Event::Committed(batch))
            }
            Effect::Snapshot(snapshot) => {
                let (file, time) = timed(|| snapshot.encode().expect("a snapshot"));
                self.snapshot = Some((snapshot.metadata.id, file.clone(), time));
                Some(Event::Snapshotted(snapshot.metadata.id, Ok(file)))
            }
            Effect::Respond(_, Err(refused)) => panic!("a request is refused: {refused:?}"),
            Effect::Fail(why) => panic!("the controller fails: {why}"),
            _ => None,
        }
    }

    fn wait(&mut self, ms: u64) {
        let until = self.now.instant.plus_ms(ms);
        while let Some(at) = self.controller.next_deadline().filter(|at| *at <= until) {
            self.now.instant = Instant::max(at, self.now.instant);
            self.step(Event::Timer);
        }
        self.now.instant = until;
    }

    fn request(&mut self, request: Request) {
        self.calls += 1;
        self.step(Event::Request(CallId(self.calls), ConnectionId(0), request));
        self.wait(0);
    }

    fn epoch(&self, broker: BrokerId) -> BrokerEpoch {
        BrokerEpoch(self.image().broker_epoch(broker))
    }

    fn join(&mut self, id: BrokerId) {
        let endpoint =
            Endpoint { name: "PLAINTEXT".to_owned(), host: format!("broker-{}", id.0), port: 9092 };
        self.request(Request::Register(Box::new(BrokerRegistration {
            id,
            incarnation: [1; 16],
            endpoints: vec![(endpoint, 0)],
            rack: Some(format!("rack-{}", id.0 % RACKS)),
            features: cluster_features().map(|(name, levels)| (name.to_owned(), levels)).collect(),
            directories: vec![DirectoryId([id.0 as u8; 16])],
            previous_epoch: None,
            has_previous_ended: true,
        })));
        self.beat(id, false);
    }

    fn beat(&mut self, id: BrokerId, wants_fence: bool) {
        let heartbeat = Heartbeat {
            epoch: self.epoch(id),
            metadata_offset: Offset(self.image().version().cast_signed() - 1),
            wants_fence,
            wants_shutdown: false,
            log_ends: Vec::new(),
            fitness: Default::default(),
            report: None,
            timings: Default::default(),
            offline_directories: Vec::new(),
            cordoned_directories: Some(Vec::new()),
        };
        self.request(Request::Heartbeat(id, heartbeat));
    }

    /// One request for each topic.
    fn create(&mut self, partitions: u64) {
        let mut rng = Rng::stream(0, "topics");
        for first in (0..partitions).step_by(TOPIC_PARTITIONS as usize) {
            let topic = NewTopic {
                name: format!("topic-{first}").into(),
                id: TopicId(rng.id()),
                partitions: TOPIC_PARTITIONS.min(partitions - first) as i32,
                replication_factor: FACTOR,
                assignments: Vec::new(),
                configs: BTreeMap::new(),
            };
            self.request(Request::Admin(Command::CreateTopics(CreateTopics {
                topics: vec![topic],
                mode: Mode::Apply,
                defaults: Defaults { partitions: 1, replication_factor: Some(1) },
                clamp: Clamp::Off,
                limits: Limits::of(u64::MAX),
            })));
        }
    }

    /// The partitions that the failing broker leads.
    fn leaderships(&self) -> usize {
        let image = self.image();
        let all = image.topics().flat_map(|topic| topic.partitions_from(0));
        all.filter(|id| image.partition(*id).is_some_and(|state| state.leader == FAILING)).count()
    }

    /// Each leader takes the failing broker back into its ISRs, with one request.
    fn rejoin(&mut self) {
        let (image, mut requests) = (self.image().clone(), BTreeMap::<_, Vec<_>>::new());
        for partition in image.topics().flat_map(|topic| topic.partitions_from(0)) {
            let state = image.partition(partition).expect("the topic has it");
            if state.replicas.contains(&FAILING) {
                requests.entry(state.leader).or_default().push(IsrChange {
                    partition,
                    leader_epoch: state.epochs.leader,
                    partition_epoch: state.epochs.partition,
                    isr: state.replicas.iter().map(|id| (*id, self.epoch(*id))).collect(),
                    recovery: LeaderRecovery::Recovered,
                });
            }
        }
        drop(image);
        for (leader, changes) in requests {
            self.request(Request::AlterPartition(leader, self.epoch(leader), changes));
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_phase_has_its_effect_in_a_small_cluster() {
        let mut table = Vec::new();
        super::run(1_200, &mut table).expect("the table is written");
        let table = String::from_utf8(table).expect("text");
        assert!(table.contains("| Creation | 1202 |"), "{table}");
    }
}
