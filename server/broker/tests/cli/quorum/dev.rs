//! `corelog start --dev --nodes 3`.

use std::fs;
use std::process::Command;

use rustix::process::{Pid, Signal, kill_process};

use super::nodes::{Cluster, PORTS, SMALL, eventually};
use crate::broker::{BrokerProcess, corelog, run};
use crate::waits::PATIENCE;
use crate::{printed, refused};

fn command(cluster: &Cluster, nodes: &str) -> Command {
    let mut command = corelog();
    let listen = format!("{}:{PORTS}", cluster.host);
    command.args(["start", "--dev", "--nodes", nodes, "--listen", &listen, "--data-dir"]);
    command.arg(&cluster.root.0).args(SMALL.iter().flat_map(|setting| ["--set", setting]));
    command.args(["--set=schema.registry.listener=off", "--set=rest.listener=off"]);
    command.arg("--set=console.listener=off");
    command
}

/// Returns the parent of the nodes, and the lines that it prints when all of them are ready.
fn start(cluster: &Cluster) -> (BrokerProcess, Vec<String>) {
    let supervisor = BrokerProcess::spawn(command(cluster, "3"));
    supervisor.wait_printed(&["with: "], PATIENCE).expect("the last line");
    let lines = supervisor.output().lines().map(str::to_owned).collect();
    (supervisor, lines)
}

fn is_running(pid: i32) -> bool {
    fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|command| !command.is_empty())
}

#[test]
fn three_nodes_outlive_one_of_them_stop_together_and_keep_their_data() {
    let cluster = Cluster::new();
    let client = |arguments: &[&str], input: &[u8]| {
        let mut command = corelog();
        command.args(arguments).args(["--bootstrap", &format!("{}:{}", cluster.host, PORTS + 1)]);
        run(command, input)
    };
    let (mut supervisor, lines) = start(&cluster);
    assert!(lines[0].starts_with(&format!("corelog ready on {}:{PORTS},", cluster.host)));
    let pid = |line: &String| line.split_once("pid ")?.1.split(',').next()?.parse().ok();
    let pids: Vec<i32> = lines.iter().filter_map(pid).collect();
    assert_eq!(pids.len(), 3, "{lines:?}");
    refused(&run(command(&cluster, "3"), b""), 1, &["is in use by process"]);
    assert!(printed(client(&["topic", "create", "t"], b"")).contains("replication factor 3"));

    kill_process(Pid::from_raw(pids[0]).expect("a pid"), Signal::KILL).expect("our own node");
    eventually(|| client(&["produce", "t"], b"kept\n"));
    let mut restart = Command::new("sh");
    restart.args(["-c", &format!("exec {}", lines[4].split_once("with: ").expect("a command").1)]);
    let mut restarted = BrokerProcess::spawn(restart);
    assert!(supervisor.end(Signal::INT, PATIENCE).expect("it ends").success());
    assert!(!pids.iter().any(|pid| is_running(*pid)));
    restarted.logged_after("INFO stopped");

    refused(&run(command(&cluster, "5"), b""), 2, &["give --nodes and --listen as before"]);
    let (mut supervisor, _) = start(&cluster);
    assert_eq!(eventually(|| client(&["consume", "t", "-n", "1", "--follow"], b"")), "kept\n");
    supervisor.stop();
}
