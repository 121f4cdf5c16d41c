//! The metrics and checks of a node whose controller is a stand-in.

use std::future::{pending, ready};
use std::sync::Arc;

use corelog_core::id::{LeaderEpoch, PartitionIndex, TopicId};
use corelog_core::metadata::Image;
use corelog_core::metadata::image::METADATA_VERSION;
use corelog_core::metadata::record::{
    BrokerId, DirectoryId, LeaderRecovery, PartitionRecord, Record,
};
use corelog_core::quorum::request::{ControllerCounters, ControllerStatus, Leader};
use corelog_core::quorum::voters::{Voter, VoterId};
use corelog_drive::Stop;

use crate::collect::Collector;
use crate::monitor::{ControllerSource, Monitor};
use crate::report::{Check, Problem};

fn voter(node: i32, directory: u8) -> Voter {
    let id = VoterId { node: BrokerId(node), directory: DirectoryId([directory; 16]) };
    Voter { id, endpoints: Vec::new() }
}

/// One topic on brokers 1 and 2, whose partitions have these leaders.
fn image(leaders: &[i32]) -> Arc<Image> {
    let (mut image, topic) = (Image::default(), TopicId([7; 16]));
    image.replay(&Record::FeatureLevel { name: METADATA_VERSION.into(), level: 30 }).unwrap();
    image.replay(&Record::Topic { name: "t".into(), id: topic }).unwrap();
    for (index, leader) in (0..).zip(leaders) {
        let replicas = vec![BrokerId(1), BrokerId(2)];
        let partition = PartitionRecord {
            topic,
            index: PartitionIndex(index),
            isr: replicas.clone(),
            replicas,
            removing: Vec::new(),
            adding: Vec::new(),
            leader: BrokerId(*leader),
            recovery: LeaderRecovery::Recovered,
            leader_epoch: LeaderEpoch(0),
            partition_epoch: 0,
            directories: Vec::new(),
            eligible_leaders: None,
            last_eligible_leaders: None,
        };
        image.replay(&Record::Partition(partition)).unwrap();
    }
    Arc::new(image)
}

fn active() -> ControllerStatus {
    ControllerStatus {
        id: voter(1, 1).id,
        is_active: true,
        leaderless_ms: 0,
        slow_brokers: 2,
        leader: Leader { epoch: LeaderEpoch(9), voter: Some(voter(1, 1)) },
        voters: [voter(1, 1), voter(2, 2), voter(3, 3)].into(),
        image: image(&[1, 2, 2, -1]),
        tolerated_failures: Some(1),
        counters: ControllerCounters {
            leader_changes: 4,
            expired_sessions: 5,
            dead_brokers: 6,
            unclean_elections: 7,
            unconfirmed_elections: 8,
            moves: [0, 1, 2, 3, 4, 5],
        },
    }
}

fn collector(source: ControllerSource, has_broker: bool) -> Collector {
    let monitor = Monitor::new(Stop::new());
    monitor.set_controller(source);
    if !has_broker {
        monitor.set_controller_only();
    }
    Collector::new(monitor, "groups", 1)
}

fn responding(status: ControllerStatus) -> ControllerSource {
    Arc::new(move || Box::pin(ready(Some(status.clone()))))
}

fn run<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(future)
}

/// The series of a scrape, each with its value.
fn series(collector: &Collector) -> Vec<String> {
    let text = super::text(&run(collector.scrape_node()).unwrap(), crate::names::Names::Shown);
    text.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
}

#[track_caller]
fn assert_has(series: &[String], expected: &[&str]) {
    for line in expected {
        assert!(series.iter().any(|one| one.ends_with(line)), "{line} is not in {series:#?}");
    }
}

fn failing(problems: Result<Vec<Problem>, Problem>) -> Vec<Check> {
    problems.unwrap_or_else(|one| vec![one]).iter().map(|one| one.check).collect()
}

#[test]
fn an_active_controller_reports_its_quorum_and_cluster() {
    let collector = collector(responding(active()), false);
    let series = series(&collector);
    let expected = [
        "corelog_controller_responding 1",
        "corelog_quorum_voter 1",
        "corelog_slow_brokers 2",
        "corelog_sidelined_broker -1",
        "corelog_quorum_voters 3",
        "corelog_quorum_tolerated_failures 1",
        "corelog_quorum_leader_changes_total 4",
        "{cause=\"session_expired\"} 5",
        "{cause=\"connection_refused\"} 6",
        "_unconfirmed_elections_total 8",
        "_autopilot_moves_total{reason=\"load\"} 4",
        "_autopilot_mode{mode=\"on\"} 0",
        "_autopilot_mode{mode=\"advise\"} 1",
        "_moves_in_progress{reason=\"repair\"} 0",
        "_uncleanleaderelections_total 7",
        "_current_leader 1",
        "_current_epoch 9",
        "_high_watermark 6",
        "_lastcommittedrecordoffset 5",
        "_activecontrollercount 1",
        "_activebrokercount 0",
        "_globaltopiccount 1",
        "_globalpartitioncount 4",
        "_offlinepartitionscount 1",
        "_preferredreplicaimbalancecount 3",
        "node=\"1\"} 1",
        "{check=\"quorum\"} 0",
    ];
    assert_has(&series, &expected);
    assert_eq!(failing(run(collector.problems())), []);
}

#[test]
fn a_node_with_a_new_directory_is_no_voter_and_is_not_ready_without_a_leader() {
    let leader = Leader { epoch: LeaderEpoch(0), voter: None };
    let (id, image) = (voter(1, 8).id, Arc::default());
    let status = ControllerStatus { id, is_active: false, leader, image, ..active() };
    let collector = collector(responding(status), false);
    let series = series(&collector);
    let expected = ["quorum_voter 0", "_current_leader -1", "controllercount 0", "\"quorum\"} 1"];
    assert_has(&series, &expected);
    assert!(!series.iter().any(|one| one.contains("globaltopiccount")));
    assert_eq!(failing(run(collector.problems())), [Check::Quorum]);
    assert_eq!(run(collector.ping()), Ok(()));
}

#[test]
fn the_controller_is_scraped_while_its_broker_starts() {
    let collector = collector(responding(active()), true);
    assert_has(&series(&collector), &["_activecontrollercount 1", "{check=\"running\"} 1"]);
    assert_eq!(failing(run(collector.problems())), [Check::Running]);
}

#[test]
fn a_silent_or_stopped_controller_does_not_hang_a_scrape() {
    let silent: ControllerSource = Arc::new(|| Box::pin(pending()));
    let stopped: ControllerSource = Arc::new(|| Box::pin(ready(None)));
    for (source, check) in [(silent, "\"controller\"} 1"), (stopped, "\"running\"} 1")] {
        let series = series(&collector(source, false));
        assert_has(&series, &["corelog_controller_responding 0", check]);
        assert!(!series.iter().any(|one| one.starts_with("kafka_controller")));
    }
}
