//! Slow, full and broken disks, and a follower that needs a snapshot.

use super::cluster::{simulate, sleep};
use super::register;

#[test]
fn syncs_that_take_longer_than_the_lease_cause_no_election() {
    simulate(async |cluster| {
        let (leader, _) = cluster.formed().await;
        (1..=3).for_each(|node| cluster.disk(node).state().latency_ms = 900);
        cluster.write(leader, 0..20).await;
        assert_eq!(cluster.world().leaderships.len(), 1);
    });
}

#[test]
fn a_leader_whose_disk_hangs_hands_over() {
    simulate(async |cluster| {
        let (leader, _) = cluster.formed().await;
        cluster.disk(leader).state().latency_ms = 10_000;
        sleep(7_000).await;
        let next = cluster.active_within(200).await;
        assert_ne!(next, leader);
        cluster.write(next, 0..10).await;
        cluster.disk(leader).state().latency_ms = 2;
        sleep(5_000).await;
        cluster.expect(leader, 0..10).await;
        assert_eq!(cluster.world().leaderships.len(), 2);
    });
}

#[test]
fn an_election_succeeds_with_slow_syncs() {
    for latency_ms in [100, 300, 450] {
        simulate(async |cluster| {
            let (leader, _) = cluster.formed().await;
            (1..=3).for_each(|node| cluster.disk(node).state().latency_ms = latency_ms);
            cluster.kill(leader);
            cluster.active_within(8 * latency_ms).await;
        });
    }
}

#[test]
fn a_leader_with_a_full_disk_hands_over_and_votes_and_catches_up_later() {
    simulate(async |cluster| {
        let (full, _) = cluster.formed().await;
        cluster.disk(full).state().is_full = true;
        let mut written = 0;
        while cluster.call(full, register(written)).await.is_ok() {
            written += 1;
        }
        assert!(written > 20, "the reserve took {written} commits");
        let leader = cluster.active_within(100).await;
        assert_ne!(leader, full);
        cluster.write(leader, written..100).await;
        cluster.kill(leader);
        sleep(100).await;
        // Only the full node's vote can have ended the old epoch with a leader.
        assert!(cluster.status(full).await.leader.voter.is_some_and(|it| it.id.node.0 != leader));
        cluster.disk(full).state().is_full = false;
        cluster.active_within(2_000).await;
        sleep(100).await;
        cluster.expect(full, 0..100).await;
        assert_eq!(cluster.world().failures, []);
    });
}

#[test]
fn an_io_error_stops_only_its_controller() {
    simulate(async |cluster| {
        let (leader, _) = cluster.formed().await;
        cluster.disk(leader).state().is_broken = true;
        drop(cluster.call(leader, register(0)).await);
        assert_ne!(cluster.active_within(100).await, leader);
        let failures = cluster.world().failures.clone();
        assert!(
            matches!(&failures[..], [(node, it)] if *node == leader && it.fault.contains("broken"))
        );
    });
}

#[test]
fn a_follower_behind_the_purged_log_gets_a_snapshot_and_restarts_from_it() {
    simulate(async |cluster| {
        let (leader, [behind, _]) = cluster.formed().await;
        cluster.kill(behind);
        for start in [0, 50, 100] {
            cluster.write(leader, start..start + 50).await;
            sleep(500).await;
        }
        let names: Vec<String> = cluster.disk(leader).state().files.keys().cloned().collect();
        assert_eq!(names.iter().filter(|name| name.ends_with(".checkpoint")).count(), 1);
        assert!(!names.contains(&format!("{:020}.segment", 0)), "{names:?}");
        for _ in 0..2 {
            cluster.start(behind).await;
            sleep(1_000).await;
            cluster.expect(behind, 0..150).await;
            cluster.kill(behind);
            sleep(100).await;
        }
        assert_eq!(cluster.world().leaderships.len(), 1);
    });
}
