//! The parts of a release's fixture that came after 0.2.0: purged offsets, share state, holding
//! topics and schemas.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::broker::{BrokerProcess, corelog, run};
use crate::releases::Fixture;
use crate::waits::{wait_for, wait_until};
use crate::{json, printed};

/// The setting that [`check`] needs.
pub(crate) fn registry_setting(fixture: &Fixture) -> &'static str {
    match fixture.expected["schemas"] {
        Value::Null => "schema.registry.listener=off",
        _ => "schema.registry.listener=127.0.0.1:0",
    }
}

/// The manifests of a stopped node have a purged offset if the release has written version 7.
pub(crate) fn check_manifests(fixture: &Fixture, data: &Path) {
    if fixture.expected["manifest"] != 7 {
        return;
    }
    let mut manifests = fs::read_dir(data.join("manifest")).expect("readable").flatten();
    let has_purged = manifests.any(|entry| {
        let mut dump = corelog();
        dump.args(["log", "dump", "-o", "json"]).arg(entry.path());
        String::from_utf8_lossy(&run(dump, b"").stdout).contains("\"purged\"")
    });
    assert!(has_purged, "{}", data.display());
}

/// Accepts as many jobs as `expected` has; the offset and the delivery count of each.
fn take_jobs(broker: &BrokerProcess, name: &str, expected: &Value) -> Vec<[i64; 2]> {
    let count = expected.as_array().expect("an array").len().to_string();
    let job = "echo \"[$RECORD_OFFSET, $RECORD_DELIVERY_COUNT]\"";
    let worker = ["consume", name, "--share-group", name, "--idle", "60s", "--exec", job];
    let lines = printed(broker.ask(&[&worker[..], &["-n", &count]].concat()));
    lines.lines().map(|line| serde_json::from_str(line).expect(line)).collect()
}

/// New jobs pass the failed ones, which wait until their pause is shortened.
fn check_backoff(broker: &BrokerProcess, name: &str, jobs: &Value) {
    assert_eq!(json!(take_jobs(broker, name, &jobs["new"])), jobs["new"], "{name}");
    let count = jobs["waiting"].as_array().expect("an array").len();
    wait_until(&format!("{count} jobs wait in {name}"), || {
        let described = json(broker.ask(&["group", "describe", name, "-o", "json"]));
        described["partitions"][0]["waiting"] == count
    });
    printed(broker.ask(&["config", "set", "group", name, "share.delivery.backoff.ms=100"]));
    let mut retried = take_jobs(broker, name, &jobs["waiting"]);
    // Jitter decides their order.
    retried.sort_unstable();
    assert_eq!(json!(retried), jobs["waiting"], "{name}");
}

/// Waits until a target has these values among its committed ones, and returns them all.
fn arrivals(broker: &BrokerProcess, target: &str, wanted: &[&str]) -> Vec<String> {
    wait_for(&format!("{target} has {wanted:?}"), || {
        // It fails while a killed scheduler's transaction is open.
        let output = Some(broker.ask(&["consume", target])).filter(|it| it.status.success())?;
        let found = Vec::from_iter(printed(output).lines().map(str::to_owned));
        wanted.iter().all(|value| found.iter().any(|one| one == value)).then_some(found)
    })
}

/// A resumed holding topic sends each record that is due, and no sent or distant one.
fn check_schedule(broker: &BrokerProcess, holding: &str, schedule: &Value) {
    let target = schedule["target"].as_str().expect("a name");
    let [sent, due] = ["sent", "due"].map(|kind| {
        let values = schedule[kind].as_array().expect("an array").iter();
        Vec::from_iter(values.map(|value| value.as_str().expect("a value")))
    });
    assert_eq!(arrivals(broker, target, &sent), sent, "{holding}");
    printed(broker.ask(&["config", "set", "topic", holding, "--unset", "delivery.paused"]));
    arrivals(broker, target, &due);
    // A record that is sent again would come before this one.
    printed(broker.feed(&["produce", holding, "--deliver-after", "1s"], b"last\n"));
    let mut found = arrivals(broker, target, &["last"]);
    let mut expected = [sent, due, vec!["last"]].concat();
    found.sort_unstable();
    expected.sort_unstable();
    assert_eq!(found, expected, "{holding}");
}

/// Finishes the queues' jobs, resumes the holding topics and adds a schema, so a fixture passes
/// this only once.
pub(crate) fn check(fixture: &Fixture, broker: &mut BrokerProcess) {
    let each = |kind: &'static str| fixture.expected[kind].as_object().into_iter().flatten();
    for (name, jobs) in each("queues") {
        assert_eq!(json!(take_jobs(broker, name, jobs)), *jobs, "{name}");
    }
    for (name, jobs) in each("backoffs") {
        check_backoff(broker, name, jobs);
    }
    for (holding, schedule) in each("schedules") {
        check_schedule(broker, holding, schedule);
    }
    let Some(listings) = fixture.expected["schemas"].as_object() else { return };
    let url = broker.logged_after("the schema registry is at ");
    let schema = |line: &str, input: &[u8]| {
        let mut command = corelog();
        command.arg("schema").args(line.split(' ')).args(["--registry", &url, "-o", "json"]);
        run(command, input)
    };
    wait_until("the registry has loaded", || schema("list", b"").status.success());
    for (line, expected) in listings {
        assert_eq!(json(schema(line, b"")), *expected, "{line}");
    }
    let last = fixture.expected["last_schema_id"].as_u64().expect("an id");
    assert_eq!(json(schema("register new - --format avro", b"\"string\""))["id"], json!(last + 1));
}
