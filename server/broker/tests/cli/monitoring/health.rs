//! The listener, and its checks.

use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use super::watched::Watched;
use crate::broker::{BrokerProcess, Directory, run, start_command};
use crate::{refused, text};

#[test]
fn a_broker_that_has_said_ready_is_whatever_others_send() {
    let directory = Directory::new();
    let watched = Watched::start(&directory, &[]);
    let _others = [&b"GET /met"[..], b"\0\xff\r\n\r\n"].map(|bytes| {
        let mut socket = TcpStream::connect(&watched.http).expect("it listens");
        socket.write_all(bytes).expect("a reader");
        socket
    });
    for path in ["/readyz", "/readyz?include=replicas", "/healthz"] {
        assert_eq!(watched.get(path), (200, "{\"healthy\":true,\"problems\":[]}\n".to_owned()));
    }
    assert!(watched.get("/version").1.contains(env!("CARGO_PKG_VERSION")));
    assert!(watched.get("/version").1.contains(option_env!("BUILD_COMMIT").unwrap_or("null")));
    assert_eq!(watched.get("/").0, 404);
    assert!(watched.broker.terminate().0.success());
}

#[test]
fn idle_connections_make_room_for_a_probe() {
    let directory = Directory::new();
    let watched = Watched::start(&directory, &[]);
    let _idle = [(); 100].map(|()| TcpStream::connect(&watched.http).expect("it listens"));
    let began = Instant::now();
    assert_eq!(watched.get("/healthz").0, 200);
    // Without eviction it waits for three rounds of 32 connections that last 30 s each.
    assert!(began.elapsed() < Duration::from_secs(80), "it has waited for them to time out");
}

#[test]
fn a_taken_port_is_an_error_only_if_it_was_asked_for() {
    let directory = Directory::new();
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = taken.local_addr().expect("an address").to_string();
    for (value, code) in [(address.as_str(), 1), ("nowhere", 2)] {
        let mut command = start_command(&directory, "127.0.0.1:0");
        command.args(["--set", &format!("http.listener={value}")]);
        refused(&run(command, b""), code, &[value, "http.listener"]);
    }
    let (_, log) = BrokerProcess::start_with(&directory, &["http.listener=off"]).terminate();
    assert!(!log.contains("metrics and health"), "{log}");

    // Whoever has the default port, these cannot both have it.
    let other = Directory::new();
    let both = [&directory, &other].map(|directory| {
        let mut command = start_command(directory, "127.0.0.1:0");
        command.env_remove("CORELOG_HTTP_LISTENER");
        BrokerProcess::spawn(command)
    });
    let logs = both.map(|broker| broker.terminate().1).concat();
    assert!(logs.contains("WARN metrics and health cannot be served on 127.0.0.1:9404"), "{logs}");
}

#[test]
fn a_full_disk_fails_its_check_with_reason_and_remedy() {
    let directory = Directory::new();
    let mut watched = Watched::start(&directory, &["disk.reserve.bytes=1000TiB"]);
    watched.ask("topic create t");
    watched.produce("t", 0, 0.0);
    watched.broker.logged_after(" ERROR ");
    let (status, body) = watched.get("/readyz");
    assert!(status == 503 && body.contains("\"check\":\"disk\""), "{status} {body}");
    assert_eq!(watched.get("/readyz?exclude=partitions&exclude=disk").0, 200);
    assert_eq!(watched.get("/healthz").0, 200);
    watched.scrape().has(&[("corelog_check_failing{check='disk'}", 1.0)]);
    let output = watched.watch("status --since-start");
    let page = text(&output.stdout);
    assert_eq!(output.status.code(), Some(10), "{page}");
    assert!(page.starts_with("unhealthy\n") && page.contains("refused: make room"), "{page}");
}

#[test]
fn a_directory_that_is_gone_is_named_with_its_partitions() {
    let (first, second) = (Directory::new(), Directory::new());
    let both = Directory(format!("{},{}", first.0.display(), second.0.display()).into());
    let watched = Watched::start(&both, &[]);
    watched.ask("topic create t --partitions 2");
    let bytes = (0..8).map(|number| watched.produce("t", number % 2, 0.0)).sum();
    let scraped = watched.scrape();
    assert_eq!(scraped.series("corelog_connections"), 2, "a shard for each directory");
    scraped.has(&[("corelog_topic_produced_bytes_total{topic='t'}", bytes)]);
    watched.broker.terminate();

    let reason = format!("{} is offline", second.0.display());
    drop(second);
    let watched = Watched::start(&both, &[]);
    let (status, body) = watched.get("/readyz");
    assert!(status == 503 && body.contains(&reason) && body.contains("partition t-"), "{body}");
    watched.scrape().has(&[
        ("corelog_partitions_offline", 1.0),
        ("kafka_log_logmanager_offlinelogdirectorycount", 1.0),
    ]);
}
