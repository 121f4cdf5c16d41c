//! The nodes of one test's cluster, on a loopback address of their own.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};
use std::thread;
use std::time::{Duration, Instant};

use corelog_live::addresses::free_host;

use crate::broker::{BrokerProcess, Directory, corelog, first_core, run};
use crate::printed;

pub(crate) const ID: &str = "5L6g3nShT-eMCtK--X86sw";
/// Node N listens on this port plus N, and its controller 100 above.
pub(crate) const PORTS: u16 = 21_090;

/// Little memory and disk.
pub(crate) const SMALL: [&str; 4] =
    ["memory.per.core=128MiB", "journal.file.bytes=4MiB", "journal.files=2", "http.listener=off"];

pub(crate) const NO_AUTO_JOIN: &str = "controller.quorum.auto.join.enable=false";

pub(crate) struct Cluster {
    pub(crate) root: Directory,
    /// Voters need fixed ports, so no other test has this address.
    pub(crate) host: String,
}

impl Cluster {
    pub(crate) fn new() -> Cluster {
        let host = free_host().expect("an address").to_string();
        Cluster { root: Directory::new(), host }
    }

    pub(crate) fn controller(&self, node: u16) -> String {
        format!("{}:{}", self.host, PORTS + 100 + node)
    }

    /// The line for a static quorum of the nodes from 1 to `count`.
    pub(crate) fn voters(&self, count: u16) -> String {
        let all = Vec::from_iter((1..=count).map(|id| format!("{id}@{}", self.controller(id))));
        format!("controller.quorum.voters={}", all.join(","))
    }

    /// The same for a dynamic one.
    pub(crate) fn servers(&self, count: u16) -> String {
        let all = Vec::from_iter((1..=count).map(|id| self.controller(id)));
        format!("controller.quorum.bootstrap.servers={}", all.join(","))
    }

    pub(crate) fn data(&self, node: u16) -> PathBuf {
        self.root.0.join(node.to_string())
    }

    /// Writes a node's file. `more` has its controllers, and may replace other lines.
    pub(crate) fn configure(&self, node: u16, roles: &str, more: &str) {
        let listener = |role: &str| match role {
            "broker" => format!("PLAINTEXT://{}:{}", self.host, PORTS + node),
            _ => format!("CONTROLLER://{}", self.controller(node)),
        };
        let text = format!(
            "process.roles={roles}\nnode.id={node}\nlisteners={}\nlog.dirs={}\ncores={}\n{}\n\
             controller.listener.names=CONTROLLER\n{more}\n",
            Vec::from_iter(roles.split(',').map(listener)).join(","),
            self.data(node).display(),
            first_core(),
            SMALL.join("\n"),
        );
        fs::write(self.data(node).with_extension("properties"), text).expect("writable");
    }

    /// Three combined nodes with these controllers.
    pub(crate) fn configure_three(&self, controllers: &str) {
        (1..=3).for_each(|node| self.configure(node, "broker,controller", controllers));
    }

    pub(crate) fn command(&self, node: u16, arguments: &[&str]) -> Command {
        let mut command = corelog();
        command.args(arguments).arg("--config").arg(self.data(node).with_extension("properties"));
        command
    }

    pub(crate) fn run(&self, node: u16, arguments: &[&str]) -> Output {
        run(self.command(node, arguments), b"")
    }

    pub(crate) fn format(&self, node: u16, flags: &[&str]) -> Output {
        self.run(node, &[&["format", "--cluster-id", ID], flags].concat())
    }

    /// Starts a node that need not become ready.
    pub(crate) fn launch(&self, node: u16) -> BrokerProcess {
        BrokerProcess::launch(self.command(node, &["start"]))
    }

    /// Starts the nodes together, and waits until all are ready.
    pub(crate) fn start<const N: usize>(&self, nodes: [u16; N]) -> [BrokerProcess; N] {
        nodes.map(|node| self.launch(node)).map(BrokerProcess::ready)
    }

    /// A value of a node's `meta.properties`.
    pub(crate) fn meta(&self, node: u16, key: &str) -> String {
        let text = fs::read_to_string(self.data(node).join("meta.properties")).expect("formatted");
        let value = text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
        value.expect(key).to_owned()
    }
}

/// Repeats a command that may fail while leaders change, and returns its output.
#[track_caller]
pub(crate) fn eventually(mut command: impl FnMut() -> Output) -> String {
    let deadline = Instant::now() + Duration::from_secs(120);
    loop {
        let output = command();
        if output.status.success() || Instant::now() > deadline {
            return printed(output);
        }
        thread::sleep(Duration::from_millis(100));
    }
}

/// Creates a topic with one record, its name. It needs an active controller.
#[track_caller]
pub(crate) fn create(broker: &BrokerProcess, topic: &str, replicas: u16) {
    let create = ["topic", "create", topic, "--replication-factor", &replicas.to_string()];
    eventually(|| {
        // An attempt that has failed may have created it.
        let created = broker.ask(&create);
        if created.status.success() { created } else { broker.ask(&["topic", "describe", topic]) }
    });
    eventually(|| broker.feed(&["produce", topic], topic.as_bytes()));
    has(broker, topic);
}

/// That a topic of [`create`] has its record.
#[track_caller]
pub(crate) fn has(broker: &BrokerProcess, topic: &str) {
    let first = eventually(|| broker.ask(&["consume", topic, "-n", "1", "--follow"]));
    assert_eq!(first, format!("{topic}\n"));
}

/// Runs the command that a node logs while it is no voter.
pub(crate) fn add_as_logged(node: &mut BrokerProcess) {
    let line = node.logged_after("`corelog cluster add-voter ");
    let (arguments, _) = line.split_once('`').expect("the end of the command");
    eventually(|| {
        let mut command = corelog();
        command.args(["cluster", "add-voter"]).args(arguments.split(' '));
        run(command, b"")
    });
}

/// Stops the nodes together, and returns their logs, which have no error.
pub(crate) fn stop<const N: usize>(nodes: [BrokerProcess; N]) -> String {
    let ended = thread::scope(|scope| {
        let stopping = nodes.map(|node| scope.spawn(|| node.terminate()));
        stopping.map(|node| node.join().expect("the node ends"))
    });
    for (status, log) in &ended {
        assert!(status.success() && !log.contains(" ERROR "), "{status}: {log}");
    }
    ended.map(|(_, log)| log).concat()
}
