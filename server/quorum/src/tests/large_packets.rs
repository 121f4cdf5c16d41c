//! Paths between voters that pass heartbeats, and drop large entries.

use corelog_core::quorum::io::ConnectionId;
use corelog_core::quorum::request::Request;

use super::cluster::{Cluster, simulate, sleep};
use super::register;
use crate::message::Message;

/// Registers a broker by a large entry, without waiting for the commit.
fn propose_large(cluster: &Cluster, leader: i32, broker: i32) {
    let Request::Register(mut registration) = register(broker) else { unreachable!() };
    registration.rack = Some("r".repeat(2_000));
    drop(cluster.node(leader).client().call(ConnectionId(0), Request::Register(registration)));
}

#[test]
fn a_probe_is_an_ordinary_request() {
    assert_eq!(Message::of_frame(Message::large_probe()), (0, Ok(Message::Status(None))));
}

#[test]
fn a_leader_whose_entries_reach_nobody_is_replaced_once() {
    simulate(async |cluster| {
        let (leader, _) = cluster.formed().await;
        cluster.world().small_mtu.insert(leader);
        propose_large(&cluster, leader, 0);
        sleep(4_000).await;
        let next = cluster.active_within(200).await;
        assert_ne!(next, leader);
        propose_large(&cluster, next, 1);
        sleep(30_000).await;
        cluster.expect(next, 1..2).await;
        cluster.world().small_mtu.clear();
        sleep(5_000).await;
        cluster.expect(leader, 1..2).await;
        assert_eq!(cluster.world().leaderships.len(), 2);
    });
}

#[test]
fn a_leader_continues_if_the_others_cannot_elect() {
    // A follower dies before the probes, during them, or while the leader is silent.
    for death_ms in [0, 1_500, 2_600] {
        simulate(async |cluster| {
            let (leader, [dead, _]) = cluster.formed().await;
            cluster.world().small_mtu.insert(leader);
            propose_large(&cluster, leader, 0);
            sleep(death_ms).await;
            cluster.kill(dead);
            sleep(10_000).await;
            assert!(death_ms > 0 || cluster.world().leaderships.len() == 1);
            cluster.world().small_mtu.clear();
            assert_eq!(cluster.active_within(5_000).await, leader);
            cluster.write(leader, 1..2).await;
        });
    }
}

#[test]
fn followers_with_stalled_disks_pass_the_probes() {
    simulate(async |cluster| {
        let (leader, followers) = cluster.formed().await;
        followers.iter().for_each(|node| cluster.disk(*node).state().latency_ms = 4_000);
        cluster.write(leader, 0..2).await;
        assert_eq!(cluster.world().leaderships.len(), 1);
    });
}
