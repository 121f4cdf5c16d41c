//! Forming, restarts and failover, with their times.

use corelog_core::quorum::io::ConnectionId;

use super::cluster::{now_ms, simulate, sleep};
use super::options;
use crate::message::{Envelope, Message, Rpc};
use crate::store::{Summary, load};
use crate::types::{NodeId, Vote, term_of};

#[test]
fn a_quorum_forms_at_once_when_its_last_voter_starts() {
    for order in [[1, 2, 3], [3, 2, 1], [1, 3, 2]] {
        simulate(async |cluster| {
            cluster.start(order[0]).await;
            cluster.start(order[1]).await;
            sleep(5_000).await;
            assert_eq!(cluster.node(order[0]).client().cluster_id(), None);
            cluster.start(order[2]).await;
            cluster.active_within(100).await;
            sleep(200).await;
            let cluster_id = cluster.node(1).client().cluster_id().unwrap();
            for node in 1..=3 {
                assert_eq!(cluster.status(node).await.voters.len(), 3);
                assert_eq!(cluster.node(node).client().cluster_id().as_ref(), Some(&cluster_id));
            }
        });
    }
}

#[test]
fn a_restarted_majority_elects_after_its_wait_and_a_standby_catches_up_at_once() {
    simulate(async |cluster| {
        let (leader, _) = cluster.formed().await;
        cluster.write(leader, 0..60).await;
        (1..=3).for_each(|node| cluster.kill(node));
        sleep(100).await;
        cluster.start(3).await;
        sleep(3_000).await;
        cluster.start(2).await;
        sleep(options(2).restart_wait_ms).await;
        let leader = cluster.active_within(600).await;
        cluster.expect(leader, 0..60).await;
        sleep(3_000).await;
        cluster.start(1).await;
        sleep(50).await;
        cluster.expect(1, 0..60).await;
    });
}

#[test]
fn a_killed_leader_is_replaced_at_once_also_if_a_follower_is_behind() {
    for behind in [None, Some(0), Some(1)] {
        simulate(async |cluster| {
            let (leader, followers) = cluster.formed().await;
            cluster.world().silent.extend(behind.map(|index: usize| followers[index]));
            cluster.write(leader, 0..3).await;
            cluster.world().silent.clear();
            cluster.kill(leader);
            let next = cluster.active_within(100).await;
            assert_ne!(Some(next), behind.map(|index| followers[index]));
            cluster.expect(next, 0..3).await;
        });
    }
}

#[test]
fn a_leader_that_restarts_at_once_is_replaced_at_once() {
    simulate(async |cluster| {
        let (leader, _) = cluster.formed().await;
        cluster.kill(leader);
        cluster.disk(leader).state().latency_ms = 0;
        cluster.start(leader).await;
        cluster.active_within(100).await;
    });
}

#[test]
fn a_silent_leader_resigns_and_is_replaced_after_its_lease() {
    simulate(async |cluster| {
        let (leader, _) = cluster.formed().await;
        cluster.world().silent.insert(leader);
        let start = now_ms();
        let next = cluster.active_within(1_000).await;
        assert!(now_ms() - start >= options(1).election_timeout_ms);
        assert_eq!(cluster.status(leader).await.leader.voter, None);
        cluster.write(next, 0..3).await;
        cluster.world().silent.clear();
        sleep(3_000).await;
        cluster.expect(leader, 0..3).await;
        assert_eq!(cluster.world().leaderships.len(), 2);
    });
}

#[test]
fn a_leader_resumes_when_its_followers_return() {
    for is_bare_majority in [false, true] {
        simulate(async move |cluster| {
            let (leader, followers) = cluster.formed().await;
            followers.into_iter().for_each(|node| cluster.kill(node));
            assert!(cluster.call(leader, super::register(0)).await.is_err());
            sleep(300).await;
            cluster.start(followers[0]).await;
            match is_bare_majority {
                true => sleep(options(leader).restart_wait_ms).await,
                false => cluster.start(followers[1]).await,
            }
            // A leader without a majority is quiet for two leases, so that others could elect.
            let next = cluster.active_within(1_800).await;
            cluster.write(next, 1..3).await;
        });
    }
}

#[test]
fn false_evidence_on_one_follower_causes_no_election() {
    simulate(async |cluster| {
        let (leader, [follower, _]) = cluster.formed().await;
        cluster.world().firewalled.insert(follower);
        for connection in 0..2_000 {
            cluster.node(follower).disconnected(ConnectionId(connection));
        }
        sleep(20).await;
        cluster.world().firewalled.clear();
        sleep(3_000).await;
        assert_eq!(cluster.world().leaderships.len(), 1);
        assert_eq!(cluster.status(follower).await.leader.voter.unwrap().id.node.0, leader);
    });
}

#[test]
fn brokers_are_not_told_the_epoch_of_a_campaign_without_a_winner() {
    simulate(async |cluster| {
        let (leader, [follower, _]) = cluster.formed().await;
        let epoch = cluster.status(leader).await.leader.epoch;
        let stored = async || load(&cluster.disk(follower)).await.unwrap().summary();
        let Summary { cluster_id, quorum, .. } = stored().await;
        let [from, to] = [leader, follower].map(|node| NodeId(cluster.node(node).id()));
        let envelope =
            Envelope { cluster_id: cluster_id.unwrap(), quorum: quorum.unwrap(), from, to };
        let transfer = Rpc::Transfer(Vote::new_committed(term_of(epoch), from), to, None);
        cluster.world().silent.insert(follower);
        let frame = Message::Raft(envelope, transfer).frame(0);
        cluster.node(follower).receive(ConnectionId(u64::MAX), frame).await;
        sleep(3_000).await;
        assert_eq!(stored().await.vote, Some((term_of(epoch) + 1, to.0)));
        assert_eq!(cluster.status(follower).await.leader.epoch, epoch);
    });
}

#[test]
fn a_stopping_leader_hands_over() {
    simulate(async |cluster| {
        let (leader, [down, up]) = cluster.formed().await;
        cluster.kill(down);
        let start = now_ms();
        cluster.node(leader).stop().await;
        cluster.kill(leader);
        assert!(now_ms() - start < 50);
        assert_eq!(cluster.world().leaderships[1].1, up);
    });
}

#[test]
fn a_seed_gives_the_same_run_twice() {
    let runs = std::cell::RefCell::new(Vec::new());
    for _ in 0..2 {
        simulate(async |cluster| {
            let (leader, _) = cluster.formed().await;
            cluster.world().silent.insert(leader);
            let next = cluster.active_within(1_000).await;
            cluster.write(next, 0..20).await;
            let leaderships = cluster.world().leaderships.clone();
            runs.borrow_mut().push((leaderships, cluster.disk(next).state().files.clone()));
        });
    }
    let runs = runs.into_inner();
    assert!(runs[..runs.len() / 2] == runs[runs.len() / 2..]);
}
