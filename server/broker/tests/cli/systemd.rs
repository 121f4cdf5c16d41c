//! The notifications to systemd, received on a socket of the test.

use std::io::{BufRead, BufReader};
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};
use std::{env, fs, process, thread};

use crate::broker::{BrokerProcess, Directory, run, start_command};
use crate::{printed, refused};

const DEADLINE: Duration = Duration::from_secs(120);

/// Stops the threads of a process that have a name prefix, until its input ends: PID PREFIX.
const FREEZE: &str = r#"
import ctypes, pathlib, os, sys
SEIZE, INTERRUPT, WAIT_ALL = 0x4206, 0x4207, 0x40000000
ptrace = ctypes.CDLL(None).ptrace
ptrace.argtypes = [ctypes.c_long] * 4
def name(task):
    try:
        return (task / "comm").read_text()
    except OSError:  # An idle helper thread has exited.
        return ""
tasks = pathlib.Path(f"/proc/{sys.argv[1]}/task").iterdir()
ids = [int(task.name) for task in tasks if name(task).startswith(sys.argv[2])]
assert ids
for id in ids:
    if ptrace(SEIZE, id, 0, 0) != 0:
        print("denied")
        sys.exit()
    assert ptrace(INTERRUPT, id, 0, 0) == 0
    os.waitpid(id, WAIT_ALL)
print("frozen", flush=True)
sys.stdin.read()
"#;

/// The receiving end of `NOTIFY_SOCKET`.
pub(crate) struct Manager {
    socket: UnixDatagram,
    path: PathBuf,
}

impl Manager {
    /// Not in the target directory: the path of a socket has at most 107 bytes.
    pub(crate) fn new() -> Manager {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let path = env::temp_dir().join(format!("corelog-notify-{}-{number}", process::id()));
        let socket = UnixDatagram::bind(&path).expect("a socket");
        socket.set_read_timeout(Some(DEADLINE)).expect("a timeout");
        Manager { socket, path }
    }

    /// Gives a node this socket and a watchdog.
    pub(crate) fn supervise(&self, mut command: Command) -> Command {
        command.env("NOTIFY_SOCKET", &self.path).env("WATCHDOG_USEC", "400000");
        command.env_remove("WATCHDOG_PID");
        command
    }

    /// The messages up to and including the first with this text.
    #[track_caller]
    pub(crate) fn until(&self, text: &str) -> String {
        let (started, mut messages) = (Instant::now(), String::new());
        loop {
            let mut buffer = [0; 4096];
            let received = self.socket.recv(&mut buffer);
            assert!(received.is_ok() && started.elapsed() < DEADLINE, "no {text} in {messages}");
            let message = crate::text(&buffer[..received.expect("it is checked")]);
            messages.push_str(message);
            if message.contains(text) {
                return messages;
            }
        }
    }

    fn discard_queued(&self) {
        self.socket.set_nonblocking(true).expect("a socket");
        while self.socket.recv(&mut [0]).is_ok() {}
        self.socket.set_nonblocking(false).expect("a socket");
    }

    /// Stops a node, and checks that it says so.
    pub(crate) fn stop(&self, node: BrokerProcess) {
        thread::scope(|scope| {
            let stopping = scope.spawn(|| node.terminate());
            self.until("STOPPING=1\nSTATUS=\n");
            let (status, log) = stopping.join().expect("the node ends");
            assert!(status.success(), "{status}: {log}");
        });
    }
}

impl Drop for Manager {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// `None` if this user may not trace the node.
fn freeze(node: &BrokerProcess, prefix: &str) -> Option<Child> {
    let mut command = Command::new("python3");
    command.args(["-c", FREEZE, &node.pid().to_string(), prefix]);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("Python");
    let line = BufReader::new(child.stdout.take().expect("piped")).lines().next();
    if line.expect("a line").expect("UTF-8") == "frozen" {
        return Some(child);
    }
    child.wait().expect("it ends");
    eprintln!("skipped: freezing a thread needs ptrace");
    None
}

/// Checks that the watchdog is fed before and after a freeze of these threads, but not during it.
pub(crate) fn check_watchdog(manager: &Manager, node: &BrokerProcess, prefix: &str, name: &str) {
    manager.until("WATCHDOG=1");
    let Some(mut freezer) = freeze(node, prefix) else { return };
    manager.discard_queued();
    let report = format!("STATUS=no response from {name} for ");
    let frozen: String = (0..5).map(|_| manager.until(&report)).collect();
    // One message may have been on its way, and one ping have had its response before the freeze.
    assert!(frozen.matches("WATCHDOG=1").count() <= 2, "{frozen}");
    drop(freezer.stdin.take());
    assert!(freezer.wait().expect("it ends").success());
    manager.until("WATCHDOG=1\nSTATUS=serving on ");
}

#[test]
fn a_single_node_is_ready_and_feeds_the_watchdog_only_while_every_shard_runs() {
    let (manager, directory) = (Manager::new(), Directory::new());
    let command = manager.supervise(start_command(&directory.two(), "127.0.0.1:0"));
    let broker = BrokerProcess::spawn(command);
    let start = manager.until(&format!("READY=1\nSTATUS=serving on {}\n", broker.address()));
    assert!(start.contains("STATUS=recovering") && !start.contains("WATCHDOG"), "{start}");
    printed(broker.ask(&["topic", "create", "t"]));
    check_watchdog(&manager, &broker, "corelog-1-", "shard 1");
    printed(broker.feed(&["produce", "t"], b"after the freeze"));
    manager.stop(broker);
}

#[test]
fn a_start_that_fails_is_never_ready() {
    let (manager, directory) = (Manager::new(), Directory::new());
    let _holder = BrokerProcess::start(&directory);
    let second = manager.supervise(start_command(&directory, "127.0.0.1:0"));
    let second = thread::spawn(|| run(second, b""));
    let messages = manager.until("STOPPING=1");
    refused(&second.join().expect("it ends"), 1, &["is in use by process"]);
    assert!(!messages.contains("READY"), "{messages}");
}

#[test]
fn a_missing_socket_is_logged_once_and_the_broker_serves() {
    let directory = Directory::new();
    let mut command = start_command(&directory, "127.0.0.1:0");
    command.env("NOTIFY_SOCKET", directory.0.join("missing"));
    let broker = BrokerProcess::spawn(command);
    printed(broker.ask(&["topic", "create", "t"]));
    let (status, log) = broker.terminate();
    assert!(status.success() && log.matches("cannot notify systemd").count() == 1, "{log}");
}
