//! Voters that return with a rolled-back disk, or with an empty one.

use corelog_core::quorum::request::{Request, VoterChange};

use super::cluster::{Cluster, simulate, sleep};
use super::{address, options, register};
use crate::options::Options;

async fn is_voter(cluster: &Cluster, leader: i32, node: i32) -> bool {
    let id = cluster.node(node).id();
    cluster.status(leader).await.voters.iter().any(|voter| voter.id == id)
}

#[test]
fn a_rolled_back_voter_and_a_lagging_one_wait_for_the_third() {
    for is_leader_restored in [false, true] {
        simulate(async |cluster| {
            let (leader, [follower, lagging]) = cluster.formed().await;
            let [restored, intact] =
                if is_leader_restored { [leader, follower] } else { [follower, leader] };
            let copy = cluster.disk(restored).state().files.clone();
            cluster.kill(lagging);
            cluster.write(leader, 0..5).await;
            [restored, intact].into_iter().for_each(|node| cluster.kill(node));
            sleep(100).await;
            cluster.disk(restored).state().files = copy;
            cluster.start(restored).await;
            // The wait begins only with a majority.
            sleep(11_000).await;
            cluster.start(lagging).await;
            sleep(9_000).await;
            cluster.start(intact).await;
            assert_eq!(cluster.active_within(200).await, intact);
            sleep(500).await;
            cluster.expect(restored, 0..5).await;
        });
    }
}

#[test]
fn a_majority_goes_on_without_a_longest_log_that_cannot_campaign() {
    simulate(async |cluster| {
        let (longest, followers) = cluster.formed().await;
        cluster.write(longest, 0..3).await;
        sleep(100).await;
        followers.into_iter().for_each(|node| cluster.kill(node));
        tokio::select! {
            biased;
            _ = cluster.call(longest, register(9)) => {}
            () = sleep(100) => {}
        }
        cluster.kill(longest);
        sleep(100).await;
        cluster.world().firewalled.insert(longest);
        for node in 1..=3 {
            cluster.start(node).await;
        }
        sleep(19_000).await;
        assert_eq!(cluster.active().await, None);
        let leader = cluster.active_within(10_000).await;
        cluster.expect(leader, 0..3).await;
    });
}

#[test]
fn a_voter_that_has_forgotten_an_election_does_not_revive_the_former_leader() {
    simulate(async |cluster| {
        let (former, followers) = cluster.formed().await;
        let copies = followers.map(|node| (node, cluster.disk(node).state().files.clone()));
        cluster.world().silent.insert(former);
        let leader = cluster.active_within(1_000).await;
        cluster.write(leader, 0..3).await;
        let (restored, copy) = copies.into_iter().find(|(node, _)| *node != leader).unwrap();
        cluster.kill(restored);
        sleep(100).await;
        cluster.disk(restored).state().files = copy;
        cluster.world().silent = [leader].into();
        cluster.start(restored).await;
        sleep(5_000).await;
        assert!(cluster.call(former, register(9)).await.is_err());
        assert_eq!(cluster.active().await, None);
        cluster.world().silent.clear();
        sleep(5_000).await;
        cluster.expect(restored, 0..3).await;
    });
}

#[test]
fn a_leader_with_a_majority_of_its_own_refills_a_rolled_back_follower() {
    simulate(async |cluster| {
        let (leader, [restored, down]) = cluster.formed().await;
        for node in 4..=5 {
            cluster.start_with(Options { auto_join: Some(true), ..options(node) }).await;
        }
        sleep(2_000).await;
        let copy = cluster.disk(restored).state().files.clone();
        cluster.write(leader, 0..5).await;
        [restored, down].into_iter().for_each(|node| cluster.kill(node));
        sleep(100).await;
        cluster.disk(restored).state().files = copy;
        cluster.start(restored).await;
        sleep(2_500).await;
        cluster.expect(restored, 0..5).await;
        assert_eq!(cluster.world().leaderships.len(), 1);
    });
}

#[test]
fn a_node_joins_by_itself_unless_an_operator_has_decided_otherwise() {
    // The setting; whether the voter is removed, and wiped; and whether it returns.
    let rows = [
        (None, false, true, true),
        (Some(false), false, true, false),
        (None, true, true, false),
        (Some(true), true, false, false),
        (Some(true), true, true, true),
    ];
    for row @ (auto_join, is_removed, is_wiped, returns) in rows {
        simulate(async |cluster| {
            let (leader, [node, _]) = cluster.formed().await;
            if is_removed {
                let removal = VoterChange::Remove(cluster.node(node).id());
                cluster.call(leader, Request::ChangeVoters(removal, 3_000)).await.unwrap();
            }
            cluster.kill(node);
            sleep(100).await;
            cluster.disk(node).state().files.retain(|_, _| !is_wiped);
            cluster.start_with(Options { auto_join, ..options(node) }).await;
            assert!(cluster.node(node).client().awaits_vote(), "{row:?}");
            sleep(2_000).await;
            assert_eq!(is_voter(&cluster, leader, node).await, returns, "{row:?}");
            assert!(!cluster.node(node).client().awaits_vote(), "{row:?}");
        });
    }
}

#[test]
fn a_second_node_with_the_id_of_a_running_voter_does_not_replace_it() {
    simulate(async |cluster| {
        let (leader, [node, _]) = cluster.formed().await;
        let mut twin = options(node);
        twin.endpoints[0].1 = address(4);
        cluster.start_with(twin).await;
        sleep(3_000).await;
        assert!(is_voter(&cluster, leader, node).await && cluster.node(4).client().awaits_vote());
        cluster.kill(node);
        sleep(3_000).await;
        assert!(is_voter(&cluster, leader, 4).await);
    });
}

#[test]
fn a_clone_of_a_running_voter_stops() {
    for clones_leader in [false, true] {
        simulate(async |cluster| {
            let (leader, [follower, _]) = cluster.formed().await;
            let node = if clones_leader { leader } else { follower };
            let (mut clone, files) = (options(node), cluster.disk(node).state().files.clone());
            (clone.endpoints[0].1, cluster.disk(4).state().files) = (address(4), files);
            cluster.start_with(clone).await;
            sleep(3_000).await;
            let failures = cluster.world().failures.clone();
            assert!(
                matches!(&failures[..], [(4, it)] if it.fault.contains("a copy")),
                "{failures:?}"
            );
            assert_eq!(cluster.world().leaderships.len(), 1);
        });
    }
}
