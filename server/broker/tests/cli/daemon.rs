//! The broker as a process on a host: its environment, signals, sockets, log and system calls.

use std::fs;
use std::net::TcpStream;
use std::process::{Command, Output};
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::broker::{BrokerProcess, Directory, run, start_command};
use crate::large_hosts::wrapped;
use crate::member::GroupMember;
use crate::{printed, refused, text};

#[test]
fn kafka_variables_are_settings_or_are_ignored() {
    let directory = Directory::new();
    let mut command = start_command(&directory, "127.0.0.1:0");
    command.arg("--strict").envs([
        ("KAFKA_NUM_PARTITIONS", "3"),
        ("CLUSTER_ID", "5L6g3nShT-eMCtK--X86sw"),
        ("KAFKA_HEAP_OPTS", "-Xmx1G"),
        ("KAFKA_PORT", "tcp://127.0.0.1:1"),
        ("KAFKA_BOOTSTRAP_SERVERS", "127.0.0.1:1"),
    ]);
    let broker = BrokerProcess::spawn(command);
    assert!(broker.line.ends_with("cluster 5L6g3nShT-eMCtK--X86sw"), "{}", broker.line);
    assert!(printed(broker.ask(&["topic", "create", "t"])).contains("with 3 partitions"));
    let (_, log) = broker.terminate();
    for said in ["num.partitions (KAFKA_NUM_PARTITIONS)", "ignored: KAFKA_BOOTSTRAP_SERVERS;"] {
        assert!(log.contains(said), "{said}: {log}");
    }
}

#[test]
fn sighup_neither_stops_the_broker_nor_counts_as_a_first_signal() {
    let directory = Directory::new();
    let mut broker = BrokerProcess::start(&directory);
    let pid = Pid::from_raw(broker.pid().cast_signed()).expect("a process");
    kill_process(pid, Signal::HUP).expect("it runs");
    broker.logged_after("SIGHUP is ignored");
    printed(broker.ask(&["topic", "list"]));
    assert_eq!(broker.terminate().0.code(), Some(0));
}

/// Whether the kernel runs its keepalive timer for the broker's end of this connection.
fn has_keepalive(client: &TcpStream) -> bool {
    let ends = [client.peer_addr(), client.local_addr()];
    let [local, remote] = ends.map(|end| format!(":{:04X}", end.expect("connected").port()));
    fs::read_to_string("/proc/net/tcp").expect("Linux").lines().any(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        fields[1].ends_with(&local) && fields[2].ends_with(&remote) && fields[5].starts_with("02:")
    })
}

#[test]
fn accepted_sockets_have_keepalive() {
    let directory = Directory::new();
    let mut broker = BrokerProcess::start_with(&directory, &["http.listener=127.0.0.1:0"]);
    let http = broker.logged_after("are at http://");
    for address in [broker.address(), &http] {
        let client = TcpStream::connect(address).expect("it listens");
        // The table is no snapshot, and the handshake ends later on the broker's side.
        let again = |_| {
            thread::sleep(Duration::from_millis(10));
            has_keepalive(&client)
        };
        assert!((0..200).any(again), "{address}");
    }
}

#[test]
fn a_group_id_cannot_forge_a_log_line() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    let id = "g\u{1b}[31m\n2026-01-01T00:00:00Z ERROR forged";
    GroupMember::classic(broker.address(), id, b"").leave();
    let (_, log) = broker.terminate();
    assert!(log.contains("[31m\\n2026-01-01T00:00:00Z ERROR forged"), "{log}");
    assert!(!log.contains("\n2026-01-01T00:00:00Z") && !log.contains('\u{1b}'), "{log}");
}

/// Runs a command under a seccomp filter.
pub(crate) const SECCOMP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/seccomp");

const EPERM: u32 = 1;
const ENOSYS: u32 = 38;

fn run_denied(mut start: Command, number: u32, errno: u32) -> Output {
    start.args(["--set", "io.backend=io_uring"]);
    run(wrapped(&[SECCOMP, &format!("{number}:{errno}")], start), b"")
}

#[test]
fn a_denied_system_call_is_named_with_its_remedy() {
    let (set_affinity, fsync) = if cfg!(target_arch = "x86_64") { (203, 74) } else { (122, 82) };
    for (number, errno, said) in [
        (set_affinity, EPERM, "sched_setaffinity fails"),
        (set_affinity + 1, EPERM, "allow sched_getaffinity"),
        (425, EPERM, "io_uring is forbidden"),
        (425, ENOSYS, "allows io_uring_setup"),
        (426, EPERM, "io_uring_enter is denied"),
        (426, ENOSYS, "io_uring_enter is denied"),
        (427, EPERM, "io_uring_register is denied"),
        (fsync, EPERM, "syncing "),
    ] {
        let directory = Directory::new();
        let output = run_denied(start_command(&directory, "127.0.0.1:0"), number, errno);
        let code = if number == set_affinity + 1 { 2 } else { 1 };
        refused(&output, code, &[said, "seccomp"]);
        let log = text(&output.stderr);
        assert!(!log.contains("chown") && !log.contains("panicked"), "{log}");
        let is_untouched = fs::read_dir(&directory.0).expect("a directory").next().is_none();
        assert_eq!(is_untouched, number != fsync, "{said}");
    }
}

#[test]
fn a_denied_listener_is_not_blamed_on_its_address() {
    let (bind, listen) = if cfg!(target_arch = "x86_64") { (49, 50) } else { (200, 201) };
    for (number, errno, http, said) in [
        (bind, EPERM, "127.0.0.1:0", "cannot be served"),
        (listen, ENOSYS, "127.0.0.1:0", "cannot be served"),
        (bind, EPERM, "off", "cannot listen"),
    ] {
        let directory = Directory::new();
        let mut start = start_command(&directory, "127.0.0.1:0");
        start.args(["--set", &format!("http.listener={http}")]);
        let output = run_denied(start, number, errno);
        refused(&output, 1, &[said, "seccomp"]);
        assert!(!text(&output.stderr).contains("another address"), "{output:?}");
    }
}
