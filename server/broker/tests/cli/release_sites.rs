//! The tiered logs, the backup and the mirror of each release open whole, and go on.

use std::path::PathBuf;

use serde_json::json;

use crate::broker::{BrokerProcess, Directory};
use crate::releases::{Fixture, SETTINGS, archives_in, records, reserve};
use crate::waits::wait_until;
use crate::{json, printed};

/// The address that `tests/releases/make.py` gives the mirror's source.
const SOURCE: (&str, u16) = ("127.0.6.2", 21092);

fn beside(fixture: &Fixture, name: &str) -> PathBuf {
    fixture.data.0.with_file_name(name)
}

fn start(fixture: &Fixture, data: &Directory) -> BrokerProcess {
    let url = format!("remote.log.storage.url=file://{}", beside(fixture, "store").display());
    let store = [
        &url[..],
        "remote.log.storage.system.enable=true",
        "remote.log.backup.interval.ms=1000",
        "remote.log.manager.task.interval.ms=200",
    ];
    BrokerProcess::start_with(data, &[&SETTINGS[..], &store].concat())
}

fn ask(broker: &BrokerProcess, line: &str) -> std::process::Output {
    broker.ask(&Vec::from_iter(line.split(' ')))
}

fn check_contents(fixture: &Fixture, broker: &BrokerProcess) {
    for (name, topic) in fixture.each("topics") {
        for (partition, lines) in topic["records"].as_array().expect("an array").iter().enumerate()
        {
            assert_eq!(json!(records(broker, name, partition)), *lines, "{name}-{partition}");
        }
    }
    let group = json(ask(broker, "group describe readers -o json"));
    let committed = group["partitions"].as_array().expect("an array").iter();
    let committed = Vec::from_iter(committed.map(|one| &one["committed"]));
    assert_eq!(json!(committed), fixture.expected["groups"]["readers"]);
}

/// The mirror copies a new record, and the tiered topic uploads one.
fn check_progress(fixture: &Fixture, broker: &BrokerProcess, source: &BrokerProcess) {
    let count =
        |topic: &str| fixture.expected["topics"][topic]["records"][0].as_array().map(Vec::len);
    let [mirrored, tiered] =
        ["mirrored", "tiered"].map(|topic| 1 + count(topic).expect("an array"));
    printed(source.feed(&["produce", "mirrored"], b"new\n"));
    printed(broker.feed(&["produce", "tiered"], b"new\n"));
    wait_until("the mirror copies", || records(broker, "mirrored", 0).len() == mirrored);
    wait_until("the record is only in the store", || {
        let described = json(ask(broker, "topic describe tiered -o json"));
        described["partitions"][0]["remote"]["local_start"] == tiered
    });
    assert_eq!(records(broker, "tiered", 0).len(), tiered);
    printed(ask(broker, "cluster verify --remote"));
    printed(ask(broker, "mirror promote standby"));
    printed(broker.feed(&["produce", "mirrored"], b"own\n"));
}

#[test]
fn the_site_of_each_release_goes_on_with_its_disk_or_from_its_backup() {
    let _reserved = reserve(SOURCE.0, SOURCE.1 + 1);
    for archive in archives_in("sites", 1) {
        for is_disk_lost in [false, true] {
            let (fixture, empty) = (Fixture::unpack(&archive), Directory::new());
            let (data, listen) =
                (Directory(beside(&fixture, "source")), format!("{}:{}", SOURCE.0, SOURCE.1));
            let source = BrokerProcess::start_on(&data, &listen, &SETTINGS);
            let broker = start(&fixture, if is_disk_lost { &empty } else { &fixture.data });
            if is_disk_lost {
                printed(ask(&broker, "cluster restore --take-over"));
            }
            check_contents(&fixture, &broker);
            check_progress(&fixture, &broker, &source);
            let (status, log) = broker.terminate();
            assert!(status.success() && !log.contains(" ERROR "), "{log}");
        }
    }
}
