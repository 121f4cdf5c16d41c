//! Voters that are wiped, added, removed and moved.

use corelog_core::id::Timestamp;
use corelog_core::io::peer::PeerError;
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::DirectoryId;
use corelog_core::quorum::foundation::Foundation;
use corelog_core::quorum::request::{
    ControllerError, QuorumDescription, Request, Response, VoterChange,
};

use super::cluster::{Cluster, simulate, sleep};
use super::{address, empty_format, options, voter};
use crate::options::Format;
use crate::store::create;

async fn change(cluster: &Cluster, leader: i32, change: VoterChange) -> Option<ControllerError> {
    cluster.call(leader, Request::ChangeVoters(change, 3_000)).await.err().map(|it| it.error)
}

/// Adds the node at the address of `at`, whatever its directory id is.
fn add(node: i32, at: i32) -> VoterChange {
    let mut voter = voter(node);
    (voter.id.directory, voter.endpoints[0].1) = (DirectoryId([0; 16]), address(at));
    VoterChange::Add(voter)
}

async fn describe(cluster: &Cluster, leader: i32) -> QuorumDescription {
    match cluster.call(leader, Request::DescribeQuorum).await {
        Ok(Response::DescribeQuorum(description)) => *description,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_wiped_voter_waits_and_redirects_until_it_is_replaced() {
    simulate(async |cluster| {
        let (leader, [wiped, other]) = cluster.formed().await;
        cluster.write(leader, 0..30).await;
        let former = cluster.node(wiped).id();
        cluster.kill(wiped);
        sleep(100).await;
        cluster.disk(wiped).state().files.clear();
        cluster.start_with(crate::Options { auto_join: Some(false), ..options(wiped) }).await;
        sleep(1_000).await;
        let status = cluster.status(wiped).await;
        assert_eq!((status.voters.len(), status.leader.voter.unwrap().id.node.0), (0, leader));
        assert!(describe(&cluster, leader).await.observers.iter().any(|it| it.id == status.id));
        let duplicate = Some(ControllerError::DuplicateVoter);
        assert_eq!(change(&cluster, leader, add(wiped, wiped)).await, duplicate);
        assert_eq!(change(&cluster, leader, VoterChange::Remove(former)).await, None);
        for _ in 0..2 {
            assert_eq!(change(&cluster, leader, add(wiped, wiped)).await, None);
        }
        cluster.kill(other);
        cluster.write(leader, 30..33).await;
        sleep(20).await;
        cluster.expect(wiped, 0..33).await;
        let description = describe(&cluster, leader).await;
        for (voter, progress) in &description.voters {
            let is_current = progress.end == description.high_watermark;
            assert_eq!(is_current, voter.id.node.0 != other, "{description:?}");
        }
    });
}

#[test]
fn a_node_with_a_single_nodes_foundation_is_not_added_and_keeps_it() {
    simulate(async |cluster| {
        let (leader, _) = cluster.formed().await;
        let mut options = options(4);
        options.voters.push((options.node, address(4)));
        let foundation = Foundation::new_cluster(&options.controller, &[], Timestamp(1)).ok();
        let format = Format { foundation, ..empty_format(200) };
        create(&cluster.disk(4), &options, format, false, 16).await.unwrap();
        let before = cluster.disk(4).state().files["seed"].clone();
        cluster.start_with(options).await;
        sleep(1_000).await;
        let invalid = Some(ControllerError::Peer(PeerError::InvalidRequest));
        assert_eq!(change(&cluster, leader, add(4, 4)).await, invalid);
        assert_eq!(cluster.disk(4).state().files["seed"], before);
    });
}

#[test]
fn two_wiped_nodes_form_no_second_quorum() {
    simulate(async |cluster| {
        cluster.formed().await;
        (1..=2).for_each(|node| cluster.kill(node));
        sleep(100).await;
        for node in 1..=2 {
            cluster.disk(node).state().files.clear();
            cluster.start(node).await;
        }
        sleep(2_000).await;
        // They have seen the cluster, so they do not form one with a wiped third node either.
        cluster.kill(3);
        sleep(100).await;
        cluster.disk(3).state().files.clear();
        cluster.start(3).await;
        sleep(3_000).await;
        assert_eq!(cluster.world().leaderships.len(), 1);
    });
}

#[test]
fn a_change_that_cannot_work_is_refused() {
    simulate(async |cluster| {
        let (leader, [down, up]) = cluster.formed().await;
        cluster.start(4).await;
        cluster.start_with(crate::Options { cluster_id: Some("other".into()), ..options(5) }).await;
        cluster.kill(down);
        sleep(1_000).await;
        let rows = [
            (add(6, 6), PeerError::RequestTimedOut),
            (add(6, 4), PeerError::InvalidRequest),
            (VoterChange::Add(voter(4)), PeerError::InvalidRequest),
            (add(5, 5), PeerError::InconsistentClusterId),
            (VoterChange::Remove(cluster.node(up).id()), PeerError::InvalidRequest),
        ];
        for (row, error) in rows {
            let refusal = change(&cluster, leader, row.clone()).await;
            assert_eq!(refusal, Some(ControllerError::Peer(error)), "{row:?}");
        }
        assert_eq!(describe(&cluster, leader).await.voters.len(), 3);
    });
}

#[test]
fn a_learner_that_does_not_catch_up_is_dropped() {
    simulate(async |cluster| {
        let (leader, _) = cluster.formed().await;
        cluster.start(4).await;
        cluster.disk(4).state().is_full = true;
        let late = Some(ControllerError::Peer(PeerError::RequestTimedOut));
        assert_eq!(change(&cluster, leader, add(4, 4)).await, late);
        cluster.kill(4);
        sleep(6_000).await;
        let description = describe(&cluster, leader).await;
        assert_eq!((description.voters.len(), description.observers.len()), (3, 0));
    });
}

#[test]
fn a_new_leader_completes_or_undoes_an_interrupted_change() {
    for delay_ms in (0..60).step_by(4) {
        simulate(async |cluster| {
            let (leader, _) = cluster.formed().await;
            cluster.start(4).await;
            let request = Request::ChangeVoters(add(4, 4), 3_000);
            let connection = corelog_core::quorum::io::ConnectionId(0);
            drop(cluster.node(leader).client().call(connection, request));
            sleep(delay_ms).await;
            cluster.kill(leader);
            let next = cluster.active_within(2_000).await;
            sleep(200).await;
            assert_eq!(change(&cluster, next, add(4, 4)).await, None, "after {delay_ms} ms");
            assert_eq!(describe(&cluster, next).await.voters.len(), 4);
        });
    }
}

#[test]
fn a_removed_leader_hands_over_and_then_only_redirects() {
    simulate(async |cluster| {
        let (removed, _) = cluster.formed().await;
        let removal = VoterChange::Remove(cluster.node(removed).id());
        let moved = Some(ControllerError::Peer(PeerError::NotController));
        assert_eq!(change(&cluster, removed, removal.clone()).await, moved);
        let leader = cluster.active_within(50).await;
        assert_eq!(change(&cluster, leader, removal).await, None);
        sleep(5_000).await;
        let status = cluster.status(removed).await;
        assert_eq!((status.voters.len(), status.leader.voter.unwrap().id.node.0), (2, leader));
        assert_eq!(cluster.world().leaderships.len(), 2);
    });
}

#[test]
fn voters_that_restart_at_other_addresses_are_followed() {
    for moving in [1..=1, 1..=3] {
        simulate(async |cluster| {
            cluster.formed().await;
            let at =
                |node| Address { port: 9093 + u16::from(moving.contains(&node)), ..address(node) };
            moving.clone().for_each(|node| cluster.kill(node));
            sleep(200).await;
            for node in moving.clone() {
                let mut options = options(node);
                options.endpoints[0].1 = at(node);
                options.voters.iter_mut().for_each(|(id, address)| *address = at(id.0));
                cluster.start_with(options).await;
            }
            sleep(1_000).await;
            for node in 1..=3 {
                let voters = cluster.status(node).await.voters;
                assert!(
                    voters.iter().all(|it| it.endpoints[0].1 == at(it.id.node.0)),
                    "{voters:?}"
                );
            }
        });
    }
}

#[test]
fn the_leader_knows_a_controller_that_does_not_vote_while_it_runs() {
    simulate(async |cluster| {
        let (leader, [removed, _]) = cluster.formed().await;
        let knows = async |node: i32| {
            sleep(6_000).await;
            let all = cluster.node(leader).client().controllers().await;
            all.iter().any(|it| it.id.node.0 == node && it.endpoints[0].1 == address(node))
        };
        cluster.start(4).await;
        let removal = VoterChange::Remove(cluster.node(removed).id());
        assert_eq!(change(&cluster, leader, removal).await, None);
        for node in [4, removed] {
            assert!(knows(node).await, "{node} runs");
            cluster.kill(node);
            assert!(!knows(node).await, "{node} has stopped");
        }
    });
}
