//! Deleted records leave all files of the data directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;

use super::watched::Watched;
use crate::broker::Directory;
use crate::{json, printed};

const SETTINGS: [&str; 2] = ["log.retention.check.interval.ms=50", "log.segment.delete.delay.ms=1"];
const OFTEN: &str = "log.erase.interval.ms=100";

/// The files below a directory that have this text.
fn files_with(path: &Path, text: &str) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else {
        let bytes = fs::read(path).unwrap_or_default();
        let has_text = String::from_utf8_lossy(&bytes).contains(text);
        return Vec::from_iter(has_text.then(|| path.to_owned()));
    };
    entries.flatten().flat_map(|entry| files_with(&entry.path(), text)).collect()
}

#[test]
fn deleted_records_are_erased_also_after_a_restart() {
    for (deletion, restarts) in [
        ("topic delete gone", false),
        ("topic delete gone", true),
        ("topic delete-records gone --before end", false),
        ("topic delete-records gone --before 1", false),
        ("topic delete-records gone --before 1", true),
    ] {
        let (directory, often) = (Directory::new(), [&SETTINGS[..], &[OFTEN]].concat());
        let mut watched = Watched::start(&directory, if restarts { &SETTINGS } else { &often });
        for topic in ["gone", "kept"] {
            watched.ask(&format!("topic create {topic}"));
            let marker = format!("marker-{topic}\nlast\n");
            assert!(watched.broker.feed(&["produce", topic], marker.as_bytes()).status.success());
        }
        watched.ask(deletion);
        if restarts {
            assert!(watched.broker.terminate().0.success());
            assert!(!files_with(&directory.0, "marker-gone").is_empty(), "it is in the journal");
            watched = Watched::start(&directory, &often);
        }
        let is_erased = |_| {
            sleep(Duration::from_millis(200));
            files_with(&directory.0, "marker-gone").is_empty()
                && watched.scrape().value("corelog_journal_erased_bytes_total{shard='0'}") > 0.0
        };
        assert!((0..300).any(is_erased), "{:?}", files_with(&directory.0, "marker-gone"));
        drop(watched);
        let watched = Watched::start(&directory, &SETTINGS);
        let read = watched.broker.ask(&["consume", "kept"]);
        assert_eq!(String::from_utf8_lossy(&read.stdout), "marker-kept\nlast\n", "{read:?}");
        if deletion.ends_with('1') {
            assert_eq!(printed(watched.broker.ask(&["consume", "gone"])), "last\n");
        }
    }
}

#[test]
fn files_that_were_set_aside_go_with_their_topic_and_with_no_other() {
    let directory = Directory::new();
    let watched = Watched::start(&directory, &[]);
    let [gone, kept] = ["gone", "kept"].map(|topic| {
        watched.ask(&format!("topic create {topic}"));
        let described = json(watched.broker.ask(&["topic", "describe", topic, "-o", "json"]));
        described["id"].as_str().expect("an id").to_owned()
    });
    watched.ask("topic delete gone");
    assert!(watched.broker.terminate().0.success());
    let places = [
        "truncated/ID-0.1-1/0.log",
        "orphans/ID/0/0.log",
        "orphans/ID-0.1/0.log",
        "orphans/ID-0-00000000000000000000.log",
        "damaged/offline-ID-0/log/0.log",
        "damaged/skipped-ID-0/0.log",
        "damaged/uncompared-ID-0/0.log",
        "damaged/start-1/ID-0-1.rescue",
        "damaged/start-1/1.ID-0-00000000000000000000.from-61",
    ];
    for (id, text) in
        [(&*gone, "<gone>"), (&*kept, "<stays>"), ("c3RheXMtdW5rbm93bi0xMg", "<stays>")]
    {
        for path in places.map(|place| directory.0.join(place.replace("ID", id))) {
            fs::create_dir_all(path.parent().expect("a parent")).expect("writable");
            fs::write(path, text).expect("writable");
        }
    }
    let _watched = Watched::start(&directory, &[]);
    let left = |text| {
        let all = ["truncated", "orphans", "damaged"].map(|name| directory.0.join(name));
        Vec::from_iter(all.iter().flat_map(|path| files_with(path, text)))
    };
    let is_gone = |_| {
        sleep(Duration::from_millis(200));
        left("<gone>").is_empty()
    };
    assert!((0..300).any(is_gone), "{:?}", left("<gone>"));
    assert_eq!(left("<stays>").len(), 2 * places.len());
}

#[test]
fn a_log_keeps_its_start_and_end_offsets_without_a_manifest() {
    // An upgrade finds no start markers.
    for (before, is_erased, is_upgraded, expected) in [
        (1, false, false, &[1, 1, 2, 2][..]),
        (2, false, false, &[2, 2]),
        (2, true, false, &[2, 2]),
        (2, true, true, &[2, 2]),
    ] {
        let (directory, mut settings) = (Directory::new(), vec!["shards.per.core=2"]);
        settings.extend([&SETTINGS[..], &[OFTEN]].concat().into_iter().filter(|_| is_erased));
        let mut watched = Watched::start(&directory, &settings);
        // One partition for each shard.
        watched.ask("topic create t --partitions 2");
        let produce = |watched: &Watched, text: &[u8]| {
            for index in ["0", "1"] {
                printed(watched.broker.feed(&["produce", "t", "--partition", index], text));
            }
        };
        produce(&watched, b"marker-gone\nmarker-gone\n");
        watched.ask(&format!("topic delete-records t --before {before}"));
        let markers = || {
            let topics = fs::read_dir(directory.0.join("topics")).expect("topics").flatten();
            let logs = topics.flat_map(|topic| ["0", "1"].map(|index| topic.path().join(index)));
            let all = logs.map(|log| log.join(format!("{before:020}.start")));
            Vec::from_iter(all.filter(|path| path.exists()))
        };
        let is_over = |_| {
            sleep(Duration::from_millis(200));
            markers().len() == 2
                && (!is_erased || files_with(&directory.0, "marker-gone").is_empty())
        };
        assert!((0..300).any(is_over), "{:?}", markers());
        if is_upgraded {
            assert!(watched.broker.terminate().0.success());
            markers().iter().for_each(|path| fs::remove_file(path).expect("a marker"));
            watched = Watched::start(&directory, &settings);
        }
        assert!(watched.broker.terminate().0.success());
        let manifest = format!("manifest/{}-s1.manifest", 1 + u8::from(is_upgraded));
        fs::remove_file(directory.0.join(manifest)).expect("the manifest");

        let watched = Watched::start(&directory, &settings);
        produce(&watched, b"next\n");
        let read = printed(watched.broker.ask(&["consume", "t", "-o", "json"]));
        let record = |line| serde_json::from_str::<serde_json::Value>(line).expect("JSON");
        let mut offsets =
            Vec::from_iter(read.lines().filter_map(|it| record(it)["offset"].as_i64()));
        offsets.sort_unstable();
        assert_eq!(offsets, expected, "{before} {is_erased} {is_upgraded}");
    }
}
