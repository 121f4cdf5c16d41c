//! `corelog bench` against a real broker, shortened.

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::net::TcpListener;
use std::process::{Child, ChildStderr, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::broker::{BrokerProcess, Directory, corelog, run};
use crate::waits::wait_until;
use crate::{json, printed, refused, text};

const MAX_BYTES: f64 = (32 << 20) as f64;

/// Writes its report into `home`.
fn bench(address: &str, home: &Directory, flags: &str) -> Command {
    let mut command = corelog();
    command.args(["bench", "--bootstrap", address]).args(flags.split(' ')).current_dir(&home.0);
    command
}

fn topics(broker: &BrokerProcess) -> Vec<String> {
    let listed = json(broker.ask(&["topic", "list", "-o", "json"]));
    let topics = listed["topics"].as_array().expect("an array");
    topics.iter().map(|topic| topic["name"].as_str().expect("a name").to_owned()).collect()
}

/// Starts a long run, and returns when its first scenario has a topic.
fn start(broker: &BrokerProcess, home: &Directory) -> (Child, BufReader<ChildStderr>) {
    let mut command = bench(broker.address(), home, "--duration 1h --max-bytes 1GiB -o json");
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("starts");
    let mut stderr = BufReader::new(child.stderr.take().expect("piped"));
    let mut line = String::new();
    stderr.read_line(&mut line).expect("UTF-8");
    assert!(line.contains("writing at most 1.0 GiB"), "{line}");
    wait_until("the first topic", || topics(broker).iter().any(|name| name.ends_with("-latency")));
    (child, stderr)
}

#[test]
fn the_suite_reports_every_scenario_and_deletes_only_its_own_topics() {
    let (directory, home) = (Directory::new(), Directory::new());
    let broker = BrokerProcess::start(&directory);
    printed(broker.ask(&["topic", "create", "corelog-bench-mine"]));
    let flags = "--duration 15s --max-bytes 32MiB -o json";
    let output = run(bench(broker.address(), &home, flags), b"");
    let progress = text(&output.stderr).to_owned();
    let summary = json(output);

    for words in ["writing at most 32 MiB", "1/7 ", "7/7 ", " records/s, "] {
        assert!(progress.contains(words), "{words} is not in: {progress}");
    }
    assert_eq!((&summary["brokers"], &summary["replication_factor"]), (&1.into(), &1.into()));
    let report = home.0.join(summary["report"].as_str().expect("a path"));
    let report = fs::read_to_string(report).expect("a report");
    let scenarios = summary["scenarios"].as_array().expect("an array");
    assert_eq!(scenarios.len(), 7);
    let mut produced = 0.0;
    for scenario in scenarios {
        let number = |name: &str| scenario["result"][name].as_f64().expect(name);
        assert!(number("records_per_second") > 0.0 && number("p99_ms") > 0.0, "{scenario}");
        let section = format!("<h2>{}</h2>", scenario["title"].as_str().expect("a title"));
        assert!(report.contains(&section), "{section}");
        if scenario["name"] != "fetch" {
            produced += number("mb_per_second") * 1e6 * number("seconds");
        }
    }
    assert!(produced <= MAX_BYTES, "{produced}");
    assert!(report.contains("Latency by percentile"));
    assert_eq!(topics(&broker), ["corelog-bench-mine"]);
}

#[test]
fn refused_records_fail_their_scenarios_and_the_others_are_still_printed() {
    let (directory, home) = (Directory::new(), Directory::new());
    let broker = BrokerProcess::start_with(&directory, &["message.max.bytes=50000"]);
    let flags = "--duration 15s --max-bytes 32MiB --report r.html";
    let output = run(bench(broker.address(), &home, flags), b"");
    refused(&output, 1, &["bulk failed: MESSAGE_TOO_LARGE"]);
    let summary = text(&output.stdout);
    for (title, has_result) in [("170 bytes, 16 in flight", true), ("100 KiB batches", false)] {
        let row = summary.lines().find(|line| line.starts_with(title)).expect(summary);
        assert_eq!(!row.ends_with('-'), has_result, "{summary}");
    }
    assert!(summary.ends_with("report: r.html\n"), "{summary}");
    assert_eq!(topics(&broker), [""; 0]);
}

#[test]
fn a_signal_deletes_the_topics() {
    let (directory, home) = (Directory::new(), Directory::new());
    let broker = BrokerProcess::start(&directory);
    for (signal, code) in [(Signal::INT, 130), (Signal::TERM, 143)] {
        let (mut child, mut stderr) = start(&broker, &home);
        kill_process(Pid::from_child(&child), signal).expect("it runs");
        let mut said = String::new();
        stderr.read_to_string(&mut said).expect("UTF-8");
        assert_eq!(child.wait().expect("it ends").code(), Some(code), "{said}");
        assert!(said.contains("interrupted; deleting"), "{said}");
        assert_eq!(topics(&broker), [""; 0]);
    }
    assert_eq!(fs::read_dir(&home.0).expect("a directory").count(), 0);
}

#[test]
fn a_lost_cluster_stops_the_run_and_the_leftover_topic_is_named() {
    let (directory, home) = (Directory::new(), Directory::new());
    let broker = BrokerProcess::start(&directory);
    let (child, mut stderr) = start(&broker, &home);
    drop(broker);
    let mut said = String::new();
    stderr.read_to_string(&mut said).expect("UTF-8");
    let output = child.wait_with_output().expect("it ends");
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(said.contains("-latency` is left in the cluster"), "{said}");
    let summary: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert!(summary["stopped"].is_string() && summary["scenarios"][1].is_null(), "{summary}");
}

#[test]
fn mistakes_and_refusals_are_explained_before_any_record_is_written() {
    let (directory, home) = (Directory::new(), Directory::new());
    let broker = BrokerProcess::start(&directory);
    for (flags, code, words) in [
        ("--replication-factor 2", 1, "needs as many brokers, and the cluster has 1"),
        ("--max-bytes 900000TiB", 1, "--max-bytes may be half of the free space"),
        ("--report missing/r.html", 1, "missing/r.html cannot be written"),
        ("--max-bytes 1MiB", 2, "at least 32MiB"),
        ("--duration 0s", 2, "from 1s to 1h"),
    ] {
        refused(&run(bench(broker.address(), &home, flags), b""), code, &[words]);
        assert_eq!(topics(&broker), [""; 0], "{flags}");
    }

    let directory = Directory::new();
    let broker = BrokerProcess::start_with(&directory, &["delete.topic.enable=false"]);
    let output = run(bench(broker.address(), &home, "--duration 1s"), b"");
    refused(&output, 1, &["-probe` is left", "TOPIC_DELETION_DISABLED", "needs permission"]);
    assert_eq!(topics(&broker).len(), 1);

    // Only a listener on 127.0.0.1 can have this port, so it is closed on another address.
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = format!("127.0.0.2:{}", taken.local_addr().expect("its address").port());
    let output = run(bench(&address, &home, "--duration 1s"), b"");
    refused(&output, 1, &[&format!("nothing answers at {address}")]);
}
