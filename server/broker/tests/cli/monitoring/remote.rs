//! The sizes of both tiers and the upload's lag, also while the store is missing.

use std::fs;

use serde_json::Value;

use super::watched::{HOUR, Watched};
use crate::broker::Directory;
use crate::waits::wait_until;
use crate::{json, printed};

fn start(directory: &Directory, store: &Directory) -> Watched {
    let url = format!("remote.log.storage.url=file://{}/here", store.0.display());
    let settings = [
        "remote.log.storage.system.enable=true",
        "remote.log.manager.task.interval.ms=50",
        "remote.log.backup.interval.ms=1s",
        &url,
    ];
    Watched::start(directory, &settings)
}

fn found(watched: &Watched, words: &str) -> Value {
    json(watched.broker.ask(&Vec::from_iter(words.split(' ').chain(["-o", "json"]))))
}

fn remote(watched: &Watched) -> Value {
    found(watched, "topic describe t")["partitions"][0]["remote"].take()
}

/// A broker whose topic `t` has two records that are only in the store, and their bytes.
fn tiered(directory: &Directory, store: &Directory) -> (Watched, f64) {
    fs::create_dir_all(store.0.join("here")).expect("a store");
    let watched = start(directory, store);
    watched.ask("topic create t --config remote.storage.enable=true --config local.retention.ms=1");
    let bytes = watched.produce("t", 0, 1.0);
    wait_until("the local segment is deleted", || remote(&watched)["local_start"] == 2);
    (watched, bytes)
}

fn begin_outage(watched: &Watched, store: &Directory) {
    fs::rename(store.0.join("here"), store.0.join("away")).expect("a store");
    watched.produce("t", 0, 1.0);
    wait_until("an upload fails", || watched.scrape().series("corelog_store_errors_total") > 0);
}

pub(super) fn metrics_with_store() -> String {
    let (directory, store) = (Directory::new(), Directory::new());
    let (watched, _) = tiered(&directory, &store);
    let before = watched.scrape().0;
    begin_outage(&watched, &store);
    before + &watched.scrape().0
}

#[test]
fn commands_and_metrics_count_remote_records() {
    let (directory, store) = (Directory::new(), Directory::new());
    let (watched, bytes) = tiered(&directory, &store);
    for (command, pointer, expected, words) in [
        ("topic describe t", "/remote/total_bytes", bytes, "tiered storage:"),
        ("topic retention t", "/partitions/0/remote/bytes", bytes, "both tiers after 7 d"),
        ("topic list --details", "/topics/0/remote/bytes", bytes, "remote"),
        ("cluster status", "/remote/bytes", bytes, "upload lag none"),
        ("topic delete-records t --before end --dry-run", "/partitions/0/deleted", 2.0, "deleted"),
    ] {
        let value = found(&watched, command);
        assert_eq!(value.pointer(pointer).and_then(Value::as_f64), Some(expected), "{value}");
        let text = printed(watched.broker.ask(&Vec::from_iter(command.split(' '))));
        assert!(text.contains(words), "{text}");
    }
    let status = json(watched.watch("status --since-start -o json"));
    assert_eq!(status["broker"]["remote"]["bytes"], bytes as u64);
    let stored = remote(&watched)["stored_bytes"].as_f64().expect("it is known");
    assert!(stored > bytes, "an object also has an index");
    watched.scrape().has(&[
        ("corelog_topic_remote_size_bytes{topic='t'}", stored),
        ("corelog_topic_history_size_bytes{topic='t'}", 0.0),
        ("corelog_remote_objects", 1.0),
        ("corelog_upload_lag_bytes", 0.0),
    ]);
}

#[test]
fn an_outage_shows_as_lag_and_never_as_an_empty_store() {
    let (directory, store) = (Directory::new(), Directory::new());
    let (watched, bytes) = tiered(&directory, &store);
    begin_outage(&watched, &store);
    wait_until("the batch is due", || remote(&watched)["lag_bytes"] == bytes as u64);
    let Watched { broker, .. } = watched;
    broker.terminate();

    let watched = start(&directory, &store);
    for age in ["corelog_upload_lag_seconds", "corelog_backup_unsaved_seconds"] {
        wait_until(age, || remote(&watched)["tiered"] == true && watched.scrape().value(age) > 0.0);
    }
    let described = found(&watched, "topic describe t");
    assert_eq!(described["partitions"][0]["earliest"], 0);
    assert_eq!(described["remote"].get("bytes"), Some(&Value::Null));
    assert!(!watched.scrape().0.contains("\ncorelog_remote_size_bytes "));
    let text = printed(watched.broker.ask(&["topic", "retention", "t"]));
    assert!(text.contains("once uploaded") && text.contains("? is unknown"), "{text}");

    fs::rename(store.0.join("away"), store.0.join("here")).expect("a store");
    wait_until("both batches are uploaded", || remote(&watched)["bytes"] == 2 * bytes as u64);
}

#[test]
fn a_group_in_the_remote_tier_has_an_age() {
    let (directory, store) = (Directory::new(), Directory::new());
    let (watched, _) = tiered(&directory, &store);
    watched.ask("group reset g --topic t --to @1");
    wait_until("the batch is read", || watched.scrape().series("corelog_group_lag_seconds") > 0);
    assert_eq!((watched.scrape().value("corelog_group_lag_seconds{group='g'}") / HOUR) as i64, 1);
    for (command, pointer) in [
        ("group describe g", "/partitions/0/lag_seconds"),
        ("group list --lag", "/groups/0/lag_seconds"),
    ] {
        let seconds = || found(&watched, command).pointer(pointer).and_then(Value::as_i64);
        wait_until(command, || seconds().is_some_and(|age| age / 3_600 == 1));
    }
}
