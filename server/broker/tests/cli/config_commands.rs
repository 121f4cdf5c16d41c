//! `corelog config get`, `set` and `check`.

use std::fs;

use serde_json::{Value, json};

use crate::broker::{BrokerProcess, Directory, corelog, run};
use crate::{json, printed, refused};

#[test]
fn settings_are_set_read_and_unset() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    printed(broker.ask(&["topic", "create", "t"]));
    let config = |words: String| broker.ask(&words.split(' ').collect::<Vec<_>>());
    for (resource, key, source) in [
        ("topic t", "retention.ms", "topic"),
        ("group g", "consumer.session.timeout.ms", "group"),
        ("broker 1", "message.max.bytes", "broker, dynamic"),
        ("broker all", "message.max.bytes", "all brokers, dynamic"),
    ] {
        let get = |words: &str| config(format!("config get {resource}{words}"));
        let set = |words: String| config(format!("config set {resource} {words}"));
        let before = printed(get(""));
        assert!(!before.contains("(default)"), "{before}");
        assert_eq!(json(set(format!("{key}=50000 --dry-run -o json")))["dry_run"], true);
        refused(&set(format!("{key}=x")), 1, &["cannot be altered", key]);
        assert_eq!(printed(get("")), before);

        printed(set(format!("{key}=50000")));
        assert_eq!(printed(get(&format!(" {key}"))), format!("{key} = 50000  ({source})\n"));
        assert_eq!(json(get(&format!(" {key} -o json")))["configs"][0]["value"], "50000");
        printed(set(format!("--unset {key}")));
        assert_eq!(printed(get("")), before);
    }
    assert!(printed(config("config get topic t --all".into())).contains("(default)"));
    printed(config("config set logger 1 root=ERROR".into()));
    assert_eq!(printed(config("config get logger 1 root".into())), "root = ERROR  (logger)\n");
    for (words, code, said) in [
        ("get topic t colour", 1, "there is no setting `colour` of topic `t`"),
        ("get broker 7", 1, "there is no broker `7`"),
        ("set topic t", 2, "KEY=VALUE"),
    ] {
        refused(&config(format!("config {words}")), code, &[said]);
    }
}

#[test]
fn a_check_is_json_whatever_it_finds() {
    let directory = Directory::new();
    let file = directory.0.join("corelog.toml");
    for (value, code, setting) in [("3", 0, json!("3")), ("0", 2, Value::Null)] {
        fs::write(&file, format!("num.partitions = {value}\n")).expect("writable");
        let mut check = corelog();
        check.args(["config", "check", "-o", "json"]).arg(&file);
        let output = run(check, b"");
        let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        assert_eq!(output.status.code(), Some(code));
        assert_eq!(report["ok"], code == 0);
        assert_eq!(report["settings"][0]["value"], setting);
        assert_eq!(report["errors"][0].is_string(), code != 0);
    }
}
