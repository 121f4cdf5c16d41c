//! Input as people write it: files for `produce`, units in configs, plain dates, `consume -f`.

use serde_json::{Value, json};

use crate::broker::{BrokerProcess, Directory};
use crate::{printed, refused, text};

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// `[key, value]` of every record.
fn records(broker: &BrokerProcess, topic: &str) -> Value {
    let lines = printed(broker.ask(&["consume", topic, "-o", "json"]));
    let parsed = lines.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    parsed.map(|record| json!([record["key"], record["value"]])).collect()
}

#[test]
fn saved_files_give_the_records_that_they_show() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    let two = json!([[null, "a"], [null, "b"]]);
    let cases = [
        ("-K : -Z", "ann:\r\nbob:1\r\n", json!([["ann", null], ["bob", "1"]])),
        ("-K : -Z --raw", "ann:\r\nbob:1\r\n", json!([["ann", "\r"], ["bob", "1\r"]])),
        (r"-f %k:%v\r\n", "ann:1\r\n", json!([["ann", "1"]])),
        ("", "a\rb\r\r\n\r\n", json!([[null, "a\rb\r"], [null, ""]])),
        ("-K :", "\u{feff}ann:1\n", json!([["ann", "1"]])),
        ("-K : --raw", "\u{feff}ann:1\n", json!([["\u{feff}ann", "1"]])),
        ("", "a\n\u{feff}b", json!([[null, "a"], [null, "\u{feff}b"]])),
        ("-K :", "\nann:1\n  \n\n", json!([["ann", "1"]])),
        ("", "\u{feff}", json!([])),
        ("-f json", "\u{feff}{\"value\":\"a\"}\n", json!([[null, "a"]])),
        ("-f json", "{\"value\":\"a\"}\n\n{\"value\":\"b\"}\n\n", two.clone()),
        ("-f json", "\r\n{\"value\":\"a\"}\r\n \t\r\n{\"value\":\"b\"}", two),
        ("-f json", r#"{"topic":"t","key":"a","value":"x","offset":3}"#, json!([["a", "x"]])),
    ];
    for (number, (flags, input, expected)) in cases.into_iter().enumerate() {
        let topic = format!("t{number}");
        printed(broker.ask(&["topic", "create", &topic]));
        printed(broker.feed(&words(&format!("produce {topic} {flags}")), input.as_bytes()));
        assert_eq!(records(&broker, &topic), expected, "{flags} {input:?}");
    }
}

#[test]
fn refused_input_sends_only_the_lines_before_it() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    let too_long = "line 2 is longer than the 4 bytes of --max-line-bytes";
    let cases: [(_, &[u8], _, _); 5] = [
        ("", b"\xff\xfea\0\r\0\n\0b\0\r\0\n\0", "the input is UTF-16", json!([])),
        ("-f json", b"\xfe\xff\0{\0}\0\n", "the input is UTF-16", json!([])),
        ("", b"\xff\xfe\0\0a\0\0\0", "the input is UTF-32", json!([])),
        ("--max-line-bytes 4", b"1234\n12345\nc\n", too_long, json!([[null, "1234"]])),
        ("-f json", b"\n{\"value\":\"a\"}\n\nx\n", "line 4 is not", json!([[null, "a"]])),
    ];
    for (number, (flags, input, error, expected)) in cases.into_iter().enumerate() {
        let topic = format!("t{number}");
        printed(broker.ask(&["topic", "create", &topic]));
        refused(&broker.feed(&words(&format!("produce {topic} {flags}")), input), 1, &[error]);
        assert_eq!(records(&broker, &topic), expected, "{error}");
    }
    printed(broker.feed(&["produce", "t0", "--raw"], b"\xff\xfe\n"));
    assert_eq!(records(&broker, "t0"), json!([[null, {"base64": "//4="}]]));
}

#[test]
fn configs_take_units() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    for (command, resource, setting, stored) in [
        ("topic create t --config", "topic t", "segment.bytes=16MiB", "16777216"),
        ("topic alter t --config", "topic t", "retention.ms=7d", "604800000"),
        ("config set topic t", "topic t", "retention.bytes=1GiB", "1073741824"),
        ("config set broker all", "broker all", "log.retention.ms=2h", "7200000"),
        ("config set group g", "group g", "consumer.session.timeout.ms=50s", "50000"),
    ] {
        printed(broker.ask(&words(&format!("{command} {setting}"))));
        let (key, _) = setting.split_once('=').expect("a pair");
        let found = printed(broker.ask(&words(&format!("config get {resource} {key}"))));
        assert!(found.starts_with(&format!("{key} = {stored} ")), "{found}");
    }
    let wrong = broker.ask(&words("topic alter t --config retention.ms=1w"));
    refused(&wrong, 1, &["retention.ms=1w", "ms, s, m, h or d"]);
}

/// Records `a` and `b`, just before and at the start of 1970-01-02.
fn with_two_days(directory: &Directory) -> BrokerProcess {
    let broker = BrokerProcess::start(directory);
    printed(broker.ask(&words("topic create t --config retention.ms=-1")));
    printed(broker.feed(&words("produce t -f %T:%v"), b"86399999:a\n86400000:b\n"));
    broker
}

#[test]
fn a_plain_date_is_midnight_utc() {
    let directory = Directory::new();
    let broker = with_two_days(&directory);
    for (flags, expected) in [
        ("--from 1970-01-02", "b\n"),
        ("--to 1970-01-02", "a\n"),
        ("--filter timestamp>=1970-01-02", "b\n"),
    ] {
        assert_eq!(printed(broker.ask(&words(&format!("consume t {flags}")))), expected, "{flags}");
    }
}

#[test]
fn consume_takes_f_for_follow_and_for_a_format() {
    let directory = Directory::new();
    let broker = with_two_days(&directory);
    for (flags, expected) in [("-f t -n 1", "a\n"), ("t -fn1", "a\n"), ("-f t -f %o -n 2", "01")] {
        assert_eq!(printed(broker.ask(&words(&format!("consume {flags}")))), expected, "{flags}");
    }
    refused(&broker.ask(&words("consume -f t --to 1")), 2, &["--follow"]);
}

#[test]
fn input_that_is_probably_misread_gets_one_warning() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    printed(broker.ask(&words("topic create t")));
    let cases: [(_, &[u8], _, _); 8] = [
        ("", b"a\0\r\0\n\0b\0\r\0\n\0", "3 records", "line 1 has a NUL byte, as UTF-16"),
        ("", b"\0a\0\n\0b\0\n", "2 records", "line 1 has a NUL byte, as UTF-16"),
        ("", b"\x2d\x4e\n\0\x87\x65", "2 records", "line 2 has a NUL byte, as UTF-16"),
        ("-K :", b"a:1\rb:2\r", "1 record", "line 1 has a CR"),
        ("", b"a\r\nb\r", "2 records", ""),
        ("--raw", b"a\0\rb\n", "1 record", ""),
        (r"-f %k\r%v", b"a\rb\n", "1 record", ""),
        ("-f json", b"a\0\n\0", "", "line 1 has a NUL byte, as UTF-16"),
    ];
    for (flags, input, written, warning) in cases {
        let output = broker.feed(&words(&format!("produce t {flags}")), input);
        let (stdout, stderr) = (text(&output.stdout), text(&output.stderr));
        assert_eq!(output.status.success(), !written.is_empty(), "{stderr}");
        assert!(stdout.starts_with(written) && stderr.contains(warning), "{stdout}{stderr}");
        assert_eq!(
            stderr.matches("warning:").count(),
            usize::from(!warning.is_empty()),
            "{stderr}"
        );
    }
}
