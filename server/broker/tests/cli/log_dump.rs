//! `corelog log dump` on the files that a broker has written.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Output;

use serde_json::Value;

use crate::broker::{BrokerProcess, Directory, corelog, run};
use crate::{printed, refused, text};

fn dump(path: &Path, flags: &[&str]) -> Output {
    let mut command = corelog();
    command.args(["log", "dump"]).arg(path).args(flags);
    run(command, b"")
}

#[test]
fn every_file_is_dumped_and_damage_is_found() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    printed(broker.ask(&["topic", "create", "t", "--config", "retention.ms=-1"]));
    printed(broker.feed(&["produce", "t", "-z", "zstd", "-k", "k"], b"first\n"));
    // An index has a page for each whole megabyte.
    let long = format!("{}\n", "x".repeat(400_000)).repeat(3);
    printed(broker.feed(&["produce", "t"], long.as_bytes()));
    assert!(broker.terminate().0.success());

    let all = printed(dump(&directory.0, &["--records", "-o", "json"]));
    let lines: Vec<Value> = all.lines().map(|line| line.parse().expect("JSON")).collect();
    let find = |kind: &str, field: &str, value: Value| {
        let found = lines.iter().find(|line| line["type"] == kind && line[field] == value);
        found.unwrap_or_else(|| panic!("no {kind} with {field} = {value}"))
    };
    let id = &find("topic", "name", "t".into())["topic_id"];
    assert_eq!(find("config", "name", "retention.ms".into())["resource_name"], "t");
    assert_eq!(find("record", "key", "k".into())["value"], "first");
    assert_eq!(find("entry", "topic_id", id.clone())["next_offset"], 1);
    find("synced", "topic_id", id.clone());
    let point = find("point", "offset", 2.into());
    assert_eq!(find("batch", "at", point["position"].clone())["first_offset"], 2);

    for kind in ["segment", "metadata", "index", "journal", "manifest"] {
        let path = find("file", "kind", kind.into())["path"].as_str().expect("text");
        let mut bytes = fs::read(path).expect("it is there");
        bytes[30] ^= 1;
        let copy = directory.0.join("copy");
        fs::write(&copy, bytes).expect("writable");
        let output = dump(&copy, &["--as", kind]);
        refused(&output, 1, &["copy, byte 0: ", "damaged places in all: 1;"]);
        assert!(text(&output.stdout).contains("\ndamage at=0 what="), "{kind}");
    }
    let segment = Path::new(find("file", "kind", "segment".into())["path"].as_str().expect("text"));
    let bytes = fs::read(segment).expect("it is there");
    fs::write(segment, [&bytes[..], b"left over"].concat()).expect("writable");
    assert!(printed(dump(segment, &[])).contains("is not synced here"));
    fs::write(segment, b"").expect("writable");
    refused(&dump(segment, &[]), 1, &["bytes were synced"]);

    refused(&dump(&directory.0.join("copy"), &[]), 1, &["--as"]);
    refused(&dump(&directory.0.join("no.log"), &[]), 1, &["no.log cannot be read"]);
}

#[test]
fn a_file_that_is_gone_when_its_turn_comes_does_not_end_the_dump() {
    let directory = Directory::new();
    symlink("gone", directory.0.join("0.log")).expect("writable");
    fs::write(directory.0.join("1.log"), b"").expect("writable");
    assert!(printed(dump(&directory.0, &[])).contains("1.log"));
}

#[test]
fn an_object_store_is_skipped_by_its_contents_and_not_by_its_name() {
    let directory = Directory::new();
    for folder in ["remote", "store/.corelog"] {
        fs::create_dir_all(directory.0.join(folder)).expect("writable");
    }
    for file in ["remote/0.log", "store/1.log"] {
        fs::write(directory.0.join(file), b"").expect("writable");
    }
    let all = printed(dump(&directory.0, &[]));
    assert!(all.contains("remote/0.log") && !all.contains("store/1.log"), "{all}");
}
