//! Files of settings as people save them, through `config check` and `start --config`.

use std::fs;
use std::process::Command;

use crate::broker::{BrokerProcess, Directory, corelog, first_core, run};
use crate::{printed, refused};

fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(to_bytes).collect()
}

/// A command that has the directory as its working directory, and `home` in it as its home.
fn command(directory: &Directory, arguments: &[&str]) -> Command {
    let mut command = corelog();
    command.current_dir(&directory.0).env("HOME", directory.0.join("home")).args(arguments);
    command
}

fn start(directory: &Directory, file: &str) -> Command {
    let mut command = command(directory, &["start", "--config", file, "--listen", "127.0.0.1:0"]);
    command.args(["--cores", &first_core(), "--set", "http.listener=off"]);
    command.args(["--set", "journal.file.bytes=1MiB", "--set", "journal.files=2"]);
    command
}

#[test]
fn a_file_that_would_be_misread_is_refused() {
    let (little, big) = (u16::to_le_bytes, u16::to_be_bytes);
    let properties = "\u{feff}log.dirs=wanted\r\nlog.retention.hours=720\r\n";
    let is_utf16 = "the file is UTF-16; save it as UTF-8";
    let formats = "and the formats that are read are TOML and Kafka's server.properties";
    let appended = [&b"node.id=1\n"[..], &utf16("log.dirs=wanted\r\n", little)].concat();
    let table: &[(&str, &[u8], &str)] = &[
        ("utf16.properties", &utf16(properties, little), is_utf16),
        ("big.properties", &utf16(properties, big), is_utf16),
        ("unmarked.properties", &utf16("log.dirs=wanted\n", little), is_utf16),
        ("appended.properties", &appended, "appended.properties:2: the line has a NUL byte"),
        ("utf16.toml", &utf16("\u{feff}num.partitions = 3\r\n", little), is_utf16),
        ("latin1.toml", b"# gr\xfcn\nnum.partitions = 3\n", ":1: the line is not UTF-8; save it"),
        ("corelog.yaml", b"data:\n  dir: wanted\n", formats),
        ("quoted.yml", b"data.dir: \"wanted\"\n", "is YAML"),
        ("list.conf", b"node.id: 1\nlog.dirs:\n- wanted\n", "is YAML"),
        ("corelog.json", b"{\n  \"data.dir\": \"wanted\"\n}\n", formats),
        ("json.properties", b"{\"data.dir\": \"wanted\"}", "is JSON"),
        ("corelog.xml", b"<properties>\n</properties>\n", "is XML"),
        ("kafka.env", b"KAFKA_LOG_DIRS=wanted\n", "has no setting of a broker"),
        ("corelog.conf", b"data.dir = \"wanted\"\nlog.retention.ms = 7d\n", "corelog.conf:2: "),
        ("one-core.toml", b"cores = 0\n", "\"0\" or [0] is core 0"),
        ("variable.toml", b"data.dir = \"$HOME/data\"\n", "`$HOME/data` cannot be expanded"),
        (
            "prefix.toml",
            b"max.connections = 100\nmax.connections.per.ip = 10\n",
            "put the name in quotes: \"max.connections.per.ip\"",
        ),
        (
            "suffix.toml",
            b"max.connections.per.ip = 10\nmax.connections = 100\n",
            "put the name in quotes: \"max.connections\"",
        ),
    ];
    for (name, bytes, said) in table {
        let directory = Directory::new();
        fs::write(directory.0.join(name), bytes).expect("writable");
        refused(&run(command(&directory, &["config", "check", name]), b""), 2, &[name, said]);
        refused(&run(start(&directory, name), b""), 2, &[name, said]);
        assert_eq!(fs::read_dir(&directory.0).expect("a directory").count(), 1, "{name}");
    }
}

#[test]
fn a_file_that_is_accepted_has_its_effect() {
    let plugins: String = (1..=300).map(|n| format!("plugin.setting{n}=value\n")).collect();
    let (default, typo) = ("corelog-data", "did you mean `log.retention.hours`?");
    // The file, its text, the data directory, the topics' retention, and a warning.
    for (name, text, data, retention, warning) in [
        ("typo.properties", "log.retention.hour=720\n", default, 604_800_000, typo),
        ("upper.properties", "KAFKA_LOG_RETENTION_HOURS=720\n", default, 604_800_000, typo),
        ("plugins.properties", &plugins, default, 604_800_000, "plugin.setting300: not a setting"),
        ("negative-retention.properties", "log.retention.ms=-2\n", default, -1, ""),
        ("tilde.toml", "data.dir = \"~/data\"\n", "home/data", 604_800_000, ""),
        ("quotes.properties", "log.dirs=\"a\"\n", "\"a\"", 604_800_000, "quotes are part of"),
        ("flat.yaml", "log.dirs: wanted\nlog.retention.ms: 5\n", "wanted", 5, ""),
        ("server.conf", "log.dirs=wanted\nlog.retention.ms=1s\n", "wanted", 1000, ""),
    ] {
        let directory = Directory::new();
        fs::write(directory.0.join(name), text).expect("writable");
        let report = printed(run(command(&directory, &["config", "check", name]), b""));
        assert!(report.contains(warning) && report.ends_with("ok\n"), "{report}");
        assert_eq!(report.contains("warning: "), !warning.is_empty(), "{report}");

        let broker = BrokerProcess::spawn(start(&directory, name));
        assert!(directory.0.join(data).join("meta.properties").exists(), "{}", broker.line);
        printed(broker.ask(&["topic", "create", "t"]));
        let shown = printed(broker.ask(&["config", "get", "topic", "t", "retention.ms"]));
        assert!(shown.starts_with(&format!("retention.ms = {retention} ")), "{name}: {shown}");
        assert!(broker.terminate().1.contains(warning), "{name}");
    }
}

#[test]
fn a_tilde_does_not_hide_a_directory_of_that_name() {
    let directory = Directory::new();
    fs::write(directory.0.join("c.toml"), "data.dir = '~/old'").expect("writable");
    fs::create_dir_all(directory.0.join("~/old")).expect("writable");
    refused(&run(start(&directory, "c.toml"), b""), 2, &["write `./~/old` if a directory"]);
}

#[test]
fn a_misspelt_name_is_refused_with_strict() {
    let directory = Directory::new();
    let name = "typo.properties";
    fs::write(directory.0.join(name), "log.retention.hour=720\n").expect("writable");
    for mut strict in [command(&directory, &["config", "check", name]), start(&directory, name)] {
        strict.arg("--strict");
        refused(&run(strict, b""), 2, &["did you mean `log.retention.hours`?"]);
    }
}

#[test]
fn a_kafka_variable_does_not_hide_the_data_of_an_earlier_start() {
    for (file, variable, value, refusal) in [
        ("", "KAFKA_LOG_DIR", "new", "corelog-data has this broker's data"),
        ("data.dir = 'old'", "KAFKA_LOG_DIRS", "new", "old has this broker's data"),
        ("data.dir = 'old'", "KAFKA_LOG_DIRS", "new,old", ""),
    ] {
        let directory = Directory::new();
        fs::write(directory.0.join("c.toml"), file).expect("writable");
        let broker = BrokerProcess::spawn(start(&directory, "c.toml"));
        printed(broker.ask(&["topic", "create", "kept"]));
        broker.terminate();

        let mut again = start(&directory, "c.toml");
        again.env(variable, value);
        if refusal.is_empty() {
            let broker = BrokerProcess::spawn(again);
            assert!(printed(broker.ask(&["topic", "list"])).contains("kept"), "{value}");
        } else {
            refused(&run(again, b""), 2, &[variable, refusal]);
        }
        assert_eq!(directory.0.join("new").exists(), refusal.is_empty(), "{variable}={value}");
    }
}
