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
fn settings_come_from_a_file_and_a_secret_in_an_argument_gets_a_warning() {
    let (directory, files) = (Directory::new(), Directory::new());
    let broker = BrokerProcess::start(&directory);
    let set = |words: &[&str], input: &str| {
        broker.feed(&[&["config", "set", "broker", "1"][..], words].concat(), input.as_bytes())
    };
    let file = files.0.join("changes").display().to_string();
    fs::write(&file, "# A comment\nmessage.max.bytes = 2MiB\n").expect("writable");
    for (words, input, expected) in [
        (vec!["--file", file.as_str()], "", 2 << 20),
        (vec!["--file", "-"], "message.max.bytes: 50000", 50_000),
        (vec!["--file", file.as_str(), "message.max.bytes=60000"], "", 60_000),
    ] {
        printed(set(&words, input));
        let found = printed(broker.ask(&["config", "get", "broker", "1", "message.max.bytes"]));
        assert_eq!(found, format!("message.max.bytes = {expected}  (broker, dynamic)\n"));
    }
    for (path, input, said) in [
        ("-", "", "it has no setting"),
        ("-", "listener.name.a.ssl.keystore.key=-----BEGIN\nMIGHAgEAMBMG", "line 2 is no setting"),
        ("-", "-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMG", "line 1 is no setting"),
        ("-", "a=\\u12", "four hexadecimal digits"),
        (format!("{file}.missing").as_str(), "", "cannot be read"),
    ] {
        refused(&set(&["--file", path], input), 2, &["--file", said]);
    }

    let secret = "listener.name.plaintext.ssl.keystore.password=sesame";
    let outputs = [set(&[secret], ""), set(&["--file", "-"], secret)];
    assert_eq!(outputs[0].status.code(), outputs[1].status.code(), "a warning is no refusal");
    for (output, warns) in outputs.into_iter().zip([true, false]) {
        let said = String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8");
        assert_eq!(said.contains("process list"), warns, "{said}");
        assert!(!said.contains("sesame"), "{said}");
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

#[test]
fn a_refusal_names_its_cause() {
    let directory = Directory::new();
    let broker = BrokerProcess::start_with(&directory, &[]);
    let ask = |words: &str| broker.ask(&Vec::from_iter(words.split(' ')));
    printed(ask("topic create _schemas --partitions 1 --config cleanup.policy=compact"));
    for (words, code, said) in [
        ("topic delete-records _schemas --before end --dry-run", 1, "the topic is compacted"),
        ("topic delete _schemas", 1, "all schemas of the registry"),
        ("quota set --user u producer_byte_rate=1.5MiB", 2, "fraction"),
        ("cluster balance --throttle 1.5MiB", 2, "fraction"),
    ] {
        refused(&ask(words), code, &[said]);
    }
    printed(ask("topic delete _schemas --yes"));
}
