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
fn an_emptied_log_keeps_its_end_offset_without_a_manifest() {
    let directory = Directory::new();
    let settings = [&SETTINGS[..], &[OFTEN, "shards.per.core=2"]].concat();
    let watched = Watched::start(&directory, &settings);
    // One partition for each shard.
    watched.ask("topic create t --partitions 2");
    let produce = |watched: &Watched, text: &[u8]| {
        for index in ["0", "1"] {
            printed(watched.broker.feed(&["produce", "t", "--partition", index], text));
        }
    };
    produce(&watched, b"marker-gone\nmarker-gone\n");
    watched.ask("topic delete-records t --before end");
    let is_erased = |_| {
        sleep(Duration::from_millis(200));
        let ends = fs::read_dir(directory.0.join("topics")).expect("topics").flatten();
        let files = ends.flat_map(|topic| ["0", "1"].map(|index| topic.path().join(index)));
        files_with(&directory.0, "marker-gone").is_empty()
            && files.filter(|path| path.join(format!("{:020}.index", 2)).exists()).count() == 2
    };
    assert!((0..300).any(is_erased));
    assert!(watched.broker.terminate().0.success());
    fs::remove_file(directory.0.join("manifest/1-s1.manifest")).expect("the manifest");

    let watched = Watched::start(&directory, &settings);
    produce(&watched, b"next\n");
    let read = printed(watched.broker.ask(&["consume", "t", "-o", "json"]));
    let offset =
        |line| serde_json::from_str::<serde_json::Value>(line).expect("JSON")["offset"].take();
    assert_eq!(Vec::from_iter(read.lines().map(offset)), [2, 2]);
}
