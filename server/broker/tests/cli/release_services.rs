//! The parts of a release's fixture that came after 0.2.0: purged offsets, share state and schemas.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::broker::{BrokerProcess, corelog, run};
use crate::releases::Fixture;
use crate::waits::wait_until;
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

/// Finishes the queues' jobs and adds a schema, so a fixture passes this only once.
pub(crate) fn check(fixture: &Fixture, broker: &mut BrokerProcess) {
    for (name, waiting) in fixture.expected["queues"].as_object().into_iter().flatten() {
        let count = waiting.as_array().expect("an array").len().to_string();
        let job = "echo \"[$RECORD_OFFSET, $RECORD_DELIVERY_COUNT]\"";
        let worker = ["consume", name, "--share-group", name, "--idle", "60s", "--exec", job];
        let lines = printed(broker.ask(&[&worker[..], &["-n", &count]].concat()));
        let delivered = lines.lines().map(|line| line.parse::<Value>().expect(line));
        assert_eq!(Value::from_iter(delivered), *waiting, "{name}");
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
