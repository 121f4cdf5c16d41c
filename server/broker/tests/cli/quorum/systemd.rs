//! The notifications of each role to systemd.

use std::thread;

use super::nodes::Cluster;
use crate::broker::BrokerProcess;
use crate::systemd::{Manager, check_watchdog};

#[test]
fn a_cluster_node_extends_its_start_until_it_has_a_quorum() {
    let cluster = Cluster::new();
    // The roles, the status without a quorum, and a thread with its name in a report.
    let table = [
        ("controller", "waiting for a leader of the quorum", "controller\n", "the controller"),
        ("broker,controller", "waiting for a leader of the quorum", "corelog-0-", "shard 0"),
        ("broker", "waiting for a controller", "corelog-0-", "shard 0"),
    ];
    let managers = table.map(|_| Manager::new());
    // Voter 3 starts last.
    for (node, roles) in [(1, table[0].0), (2, table[1].0), (3, "controller"), (4, table[2].0)] {
        cluster.configure(node, roles, &cluster.voters(3));
    }
    thread::scope(|scope| {
        let starting = [(1, 0), (2, 1), (4, 2)].map(|(node, row)| {
            let command = managers[row].supervise(cluster.command(node, &["start"]));
            scope.spawn(move || BrokerProcess::spawn(command))
        });
        // A failure must not keep the last voter from starting: the scope waits for the others.
        let waits = [0, 1, 2].map(|row| {
            let (manager, status) = (&managers[row], table[row].1);
            scope.spawn(move || manager.until(status) + &manager.until(status))
        });
        let waits = waits.map(|waiting| waiting.join().unwrap_or_default());
        let [_third] = cluster.start([3]);
        let nodes = starting.map(|node| node.join().expect("the node starts"));
        for (waiting, (roles, ..)) in waits.iter().zip(table) {
            assert!(waiting.ends_with("EXTEND_TIMEOUT_USEC=60000000\n"), "{roles}: {waiting}");
            assert!(!waiting.contains("READY") && !waiting.contains("WATCHDOG"), "{waiting}");
        }
        for ((manager, node), (.., prefix, name)) in managers.iter().zip(nodes).zip(table).rev() {
            manager.until(&format!("READY=1\nSTATUS=serving on {}\n", node.address()));
            check_watchdog(manager, &node, prefix, name);
            manager.stop(node);
        }
    });
}
