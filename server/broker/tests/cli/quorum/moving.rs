//! `corelog cluster balance`, `decommission`, and `corelog topic alter --replication-factor`.

use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};

use corelog_wire::error_code::ErrorCode;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::nodes::{Cluster, PORTS, create, eventually};
use super::operating::{ask, column, finding, healthy, leader, result, status_when, three};
use super::replica_memory::reassign;
use crate::broker::{BrokerProcess, corelog, run};
use crate::waits::wait_until;
use crate::{printed, refused};

/// At this rate no partition of [`fill`] is copied while a test runs.
pub(super) const CRAWL: &str = "--throttle 100";

/// A command that runs beside its test. Dropping it kills it.
pub(super) struct Background(Child);

impl Background {
    pub(super) fn start(broker: &BrokerProcess, line: &str) -> Background {
        let mut command = corelog();
        command.args(line.split(' ')).args(["--bootstrap", broker.address()]);
        command.stdout(Stdio::null()).stderr(Stdio::piped());
        Background(command.spawn().expect("the binary starts"))
    }

    /// Reads standard error up to a line with these words, or to its end.
    fn read(&mut self, words: Option<&str>) -> String {
        let pipe = BufReader::with_capacity(1, self.0.stderr.as_mut().expect("piped"));
        let mut read = String::new();
        for line in pipe.lines().map_while(Result::ok) {
            read += &format!("{line}\n");
            if words.is_some_and(|words| line.contains(words)) {
                break;
            }
        }
        read
    }

    #[track_caller]
    fn says(&mut self, words: &str) {
        let read = self.read(Some(words));
        assert!(read.contains(words), "{words:?} is not in: {read}");
    }

    /// Sends SIGTERM, and waits for the command to end.
    pub(super) fn terminate(mut self) {
        kill_process(Pid::from_child(&self.0), Signal::TERM).expect("it runs");
        self.read(None);
    }

    #[track_caller]
    fn succeeds(mut self) {
        let read = self.read(None);
        assert!(self.0.wait().expect("it ends").success(), "{read}");
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Creates topic `t`, with 100 kB in several batches in each partition. Returns its records.
pub(super) fn fill(broker: &BrokerProcess, partitions: u32, factor: u32) -> Vec<String> {
    let create = format!("topic create t --partitions {partitions} --replication-factor {factor}");
    printed(ask(broker, &create));
    for partition in (0..partitions).map(|partition| partition.to_string()) {
        for batch in 0..2 {
            let lines: String =
                (0..50).map(|n| format!("{partition} {batch} {n:1000}\n")).collect();
            printed(broker.feed(&["produce", "t", "--partition", &partition], lines.as_bytes()));
        }
    }
    records(broker)
}

pub(super) fn records(broker: &BrokerProcess) -> Vec<String> {
    let all = eventually(|| ask(broker, "consume t"));
    let mut records: Vec<String> = all.lines().map(str::to_owned).collect();
    records.sort();
    records
}

fn add_broker(cluster: &Cluster) -> BrokerProcess {
    cluster.configure(4, "broker", &cluster.voters(3));
    let [four] = cluster.start([4]);
    four
}

/// Waits for these numbers of replicas on the nodes of a healthy cluster.
#[track_caller]
fn has_replicas(broker: &BrokerProcess, replicas: &[u32]) -> Value {
    status_when(broker, |status| {
        status["healthy"] == true && column(&status["nodes"], "replicas") == replicas
    })
}

/// The same without any finding, such as a throttle whose removal this broker has yet to apply.
#[track_caller]
fn settles_with(broker: &BrokerProcess, replicas: &[u32]) {
    status_when(broker, |status| {
        status["findings"] == json!([]) && column(&status["nodes"], "replicas") == replicas
    });
}

/// The throttle configs that are set for all brokers and for topic `t`.
fn throttles(broker: &BrokerProcess) -> Vec<String> {
    let all = ["broker all", "topic t"].map(|of| printed(ask(broker, &format!("config get {of}"))));
    let lines = all.iter().flat_map(|configs| configs.lines());
    lines.filter(|line| line.contains("throttle")).map(str::to_owned).collect()
}

#[test]
fn a_replication_factor_goes_up_and_down() {
    let (_cluster, [one, _two, _three]) = three();
    let before = fill(&one, 3, 1);
    refused(&ask(&one, "topic alter t --replication-factor 4"), 1, &["only 3 brokers (1,2,3)"]);
    refused(
        &ask(&one, "topic alter t --replication-factor 3 --config a=1"),
        1,
        &["INVALID_CONFIG"],
    );
    has_replicas(&one, &[1, 1, 1]);

    let up = "topic alter t --replication-factor 3 --config min.insync.replicas=2 --throttle 1MiB";
    let altered = printed(ask(&one, up));
    assert!(altered.contains("reassigned 3 partitions and copied 6 replicas"), "{altered}");
    assert!(altered.ends_with("min.insync.replicas = 2\n"), "{altered}");
    settles_with(&one, &[3, 3, 3]);
    assert_eq!(throttles(&one), [""; 0]);
    assert_eq!(result(&one, up)["reassignment"]["moves"], json!([]));

    printed(ask(&one, "topic alter t --replication-factor 1"));
    has_replicas(&one, &[1, 1, 1]);
    assert_eq!(records(&one), before);

    eventually(|| ask(&one, "group reset g --topic t --to latest"));
    printed(ask(&one, "topic alter __consumer_offsets --replication-factor 1"));
    for kind in ["internal_topic_factor", "unreplicated"] {
        let status = status_when(&one, |status| status["findings"][0]["kind"] == kind);
        let remedy = status["findings"][0]["remedy"].as_str();
        let command = remedy.and_then(|text| text.split('`').nth(1)?.strip_prefix("corelog "));
        printed(ask(&one, command.expect("a command")));
    }
    settles_with(&one, &[6, 6, 6]);
    assert!(eventually(|| ask(&one, "group describe g")).contains("100"));
}

#[test]
fn a_killed_balance_resumes_and_leaves_only_the_operators_throttle() {
    let (cluster, [one, _two, _three]) = three();
    let before = fill(&one, 8, 3);
    printed(ask(&one, "topic alter t --config leader.replication.throttled.replicas=0:1"));
    let operators = throttles(&one);
    let _four = add_broker(&cluster);
    finding(&one, "imbalance");
    let plan = result(&one, "cluster balance --dry-run");
    assert_eq!(plan["brokers"][3]["after"]["replicas"], 6, "{plan}");
    has_replicas(&one, &[8, 8, 8, 0]);

    let crawling = Background::start(&one, &format!("cluster balance {CRAWL}"));
    finding(&one, "reassigning");
    drop(crawling);
    assert_eq!(throttles(&one), operators);
    let cancelled = result(&one, "cluster balance --cancel");
    assert!(cancelled["cancelled"][0].is_object(), "{cancelled}");
    status_when(&one, |status| {
        !column(&status["findings"], "kind").contains(&"reassigning".into())
    });

    let crawling = Background::start(&one, &format!("cluster balance {CRAWL}"));
    finding(&one, "reassigning");
    drop(crawling);
    let resumed = ask(&one, "cluster balance --throttle 10MiB");
    refused(&resumed, 0, &["in progress"]);
    settles_with(&one, &[6, 6, 6, 6]);
    status_when(&one, |status| column(&status["nodes"], "leaders") == [2, 2, 2, 2]);
    assert_eq!(throttles(&one), operators);
    assert_eq!(result(&one, "cluster balance")["moves"], json!([]));
    assert_eq!(records(&one), before);
}

#[test]
fn a_balance_outlasts_its_broker_the_controller_and_a_stall() {
    let (cluster, nodes) = three();
    let before = fill(&nodes[0], 8, 3);
    let four = add_broker(&cluster);
    has_replicas(&four, &[8, 8, 8, 0]);
    let id = leader(&four);
    let mut nodes = Vec::from(nodes);
    let active = nodes.remove(usize::from(id - 1));
    has_replicas(&active, &[8, 8, 8, 0]);
    let mut balance = Background::start(&active, &format!("cluster balance {CRAWL}"));
    finding(&four, "reassigning");

    drop((active, four));
    balance.says("since broker 4 is fenced: start it");
    let [_active, four] = cluster.start([id, 4]);
    let faster =
        ["leader", "follower"].map(|side| format!("{side}.replication.throttled.rate=10MiB"));
    printed(ask(&four, &format!("config set broker all {}", faster.join(" "))));
    balance.succeeds();
    has_replicas(&four, &[6, 6, 6, 6]);
    let left = throttles(&four);
    assert!(left.len() == 2 && left.iter().all(|line| line.contains("throttled.rate")), "{left:?}");
    assert_eq!(records(&four), before);
}

#[test]
fn a_balance_waits_for_the_reassignments_of_internal_topics_too() {
    let (cluster, [one, _two, _three]) = three();
    create(&one, "t", 3);
    eventually(|| ask(&one, "group reset g --topic t --to latest"));
    let four = add_broker(&cluster);
    has_replicas(&one, &[4, 4, 4, 0]);
    drop(four);
    finding(&one, "broker_fenced");
    for topic in ["__consumer_offsets", "t"] {
        wait_until(topic, || reassign(&one, topic, &[1, 2, 4]) == ErrorCode::None);
    }
    let both = "(t-0, __consumer_offsets-0)";
    let listed = format!("{both} being reassigned");
    status_when(&one, |status| status["findings"].to_string().contains(&listed));

    // Only a move that a poll has found in progress gets this warning.
    let mut balance = Background::start(&one, "cluster balance");
    balance.says(&format!("{both} cannot move, since broker 4 is fenced"));
    let _four = cluster.start([4]);
    balance.succeeds();
    status_when(&one, |status| {
        let is_moving = column(&status["findings"], "kind").contains(&"reassigning".into());
        status["healthy"] == true && !is_moving
    });
}

#[test]
fn a_running_voter_is_decommissioned_in_several_runs() {
    let (cluster, [one, _two, three]) = three();
    let before = fill(&one, 4, 3);
    refused(&ask(&one, "cluster decommission 3"), 1, &["`t` has replication factor 3", "(1,2)"]);
    assert_eq!(healthy(&one)["findings"], json!([]));

    let _four = add_broker(&cluster);
    has_replicas(&one, &[4, 4, 4, 0]);
    let plan = printed(ask(&one, "cluster decommission 3 --dry-run"));
    assert!(plan.contains("would reassign 4 partitions") && plan.contains("quorum"), "{plan}");
    assert_eq!(healthy(&one)["nodes"][2]["drained"], false);
    let crawling = Background::start(&one, &format!("cluster decommission 3 {CRAWL}"));
    finding(&one, "reassigning");
    drop(crawling);

    assert_eq!(result(&one, "cluster decommission 3 --no-wait")["state"], "awaiting_stop");
    let lacks_only_a_voter = |status: &Value, replicas: &[u32]| {
        let faults = column(&status["findings"], "is_fault").into_iter().filter(|it| *it == true);
        (faults.count(), &status["findings"][0]["kind"]) == (1, &"two_voters".into())
            && column(&status["nodes"], "replicas") == replicas
    };
    let status = status_when(&three, |status| lacks_only_a_voter(status, &[4, 4, 0, 4]));
    assert_eq!(column(&status["quorum"]["voters"], "id"), [1, 2]);
    let mut last = Background::start(&three, "cluster decommission 3");
    last.says("stop node 3 now");
    three.terminate();
    last.succeeds();

    let status = status_when(&one, |status| lacks_only_a_voter(status, &[4, 4, 4]));
    assert_eq!(column(&status["nodes"], "id"), [1, 2, 4]);
    status_when(&one, |status| column(&status["findings"], "kind") == ["two_voters"]);
    assert_eq!(result(&one, "cluster decommission 3")["state"], "unknown");
    assert_eq!(records(&one), before);
}

#[test]
fn a_dead_broker_is_decommissioned_unless_it_has_the_only_replica() {
    let (cluster, [one, _two, _three]) = three();
    let before = fill(&one, 8, 3);
    let four = add_broker(&cluster);
    has_replicas(&one, &[8, 8, 8, 0]);
    printed(ask(&one, "topic create alone --partitions 4 --replication-factor 1"));
    printed(ask(&one, "topic create u --partitions 4 --replication-factor 2"));
    // It dies while replicas are on their way to it.
    let crawling = Background::start(&one, &format!("cluster balance {CRAWL}"));
    finding(&one, "reassigning");
    drop((crawling, four));
    finding(&one, "offline");

    let output = ask(&one, "cluster decommission 4");
    refused(&output, 1, &["1 partition (alone-", "cannot move without a leader"]);
    printed(ask(&one, "topic delete alone"));
    assert_eq!(result(&one, "cluster decommission 4")["state"], "removed");
    let status = status_when(&one, |status| status["findings"] == json!([]));
    assert_eq!(column(&status["nodes"], "id"), [1, 2, 3]);
    assert_eq!(records(&one), before);
}

#[test]
fn a_dead_broker_is_decommissioned_while_another_has_its_address() {
    let (cluster, [one, _two, _three]) = three();
    let four = add_broker(&cluster);
    has_replicas(&one, &[0, 0, 0, 0]);
    let listener = format!("listeners=PLAINTEXT://{}", four.address());
    drop(four);
    finding(&one, "broker_fenced");
    cluster.configure(5, "broker", &format!("{}\n{listener}", cluster.voters(3)));
    let _five = cluster.start([5]);
    assert_eq!(result(&one, "cluster decommission 4 --no-wait")["state"], "removed");
    status_when(&one, |status| column(&status["nodes"], "id") == [1, 2, 3, 5]);
}

#[test]
fn a_running_broker_without_the_queried_listener_is_not_reported_as_removed() {
    let (cluster, [one, _two, _three]) = three();
    let four = add_broker(&cluster);
    let [own, other] = [5, 50].map(|port| format!("{}:{}", cluster.host, PORTS + port));
    let listeners = format!(
        "listeners=PLAINTEXT://{own},OTHER://{other}\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,OTHER:PLAINTEXT,CONTROLLER:PLAINTEXT"
    );
    cluster.configure(5, "broker", &format!("{}\n{listeners}", cluster.voters(3)));
    let _five = cluster.start([5]);
    has_replicas(&one, &[0; 5]);
    let decommission = || {
        let mut command = corelog();
        command.args(["cluster", "decommission", "4", "--bootstrap", &other]);
        run(command, b"")
    };
    refused(&decommission(), 1, &["broker 4 is empty, but still runs"]);
    drop(four);
    printed(decommission());
    status_when(&one, |status| column(&status["nodes"], "id") == [1, 2, 3, 5]);
}
