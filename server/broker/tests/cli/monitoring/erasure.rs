//! Deleted records leave all files of the data directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;

use super::watched::Watched;
use crate::broker::Directory;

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
    ] {
        let (directory, often) = (Directory::new(), [&SETTINGS[..], &[OFTEN]].concat());
        let mut watched = Watched::start(&directory, if restarts { &SETTINGS } else { &often });
        for topic in ["gone", "kept"] {
            watched.ask(&format!("topic create {topic}"));
            let marker = format!("marker-{topic}\n");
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
        assert_eq!(String::from_utf8_lossy(&read.stdout), "marker-kept\n", "{read:?}");
    }
}
