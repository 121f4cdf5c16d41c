//! AlterPartition and AssignReplicasToDirs.

use super::*;
use crate::io::peer::PeerError::{
    FencedLeaderEpoch, IneligibleReplica, InvalidRequest, InvalidUpdateVersion, NewLeaderElected,
    NotController, NotLeaderOrFollower, UnknownTopicId, UnknownTopicOrPartition,
};
use crate::io::peer::{CommittedIsr, IsrChange};
use crate::placement::{MIGRATING, UNASSIGNED, offline_id};
use crate::quorum::partitions::{alter_isr, assign_directory, elect_for_leaderless};

const ONE: BrokerId = BrokerId(1);

/// `stale` and `unknown` name members with an older broker epoch and with none.
fn change(words: &str) -> IsrChange {
    let number = |name| value(words, name).map_or(0, |number| number.parse().unwrap());
    let member = |id| match list(words, "unknown").contains(&id) {
        true => (id, BrokerEpoch::NONE),
        false => (id, BrokerEpoch(epoch(id).0 - i64::from(list(words, "stale").contains(&id)))),
    };
    IsrChange {
        partition: id(0),
        leader_epoch: LeaderEpoch(number("epoch")),
        partition_epoch: number("version"),
        isr: list(words, "isr").into_iter().map(member).collect(),
        recovery: recovery(words),
    }
}

#[test]
fn a_leader_changes_its_isr() {
    #[rustfmt::skip]
    let rows = [
        ("", "123 isr=123 leader=1", "isr=13", "123 isr=13 leader=1"),
        ("", "123 isr=1 leader=1", "isr=12 unknown=2", "123 isr=12 leader=1"),
        ("", "123 isr=12 leader=1", "isr=12", ""),
        ("min=2", "123 isr=123 leader=1", "isr=1", "123 isr=1 leader=1 elr=23"),
        ("min=2", "123 isr=1 leader=1 elr=2", "isr=13", "123 isr=13 leader=1"),
        ("min=3", "123 isr=1 leader=1 elr=23", "isr=13", "123 isr=13 leader=1 elr=2"),
        ("", "12 isr=1 leader=1 recovering", "isr=1", "12 isr=1 leader=1"),
        ("", "12 isr=1 leader=1 recovering", "isr=1 recovering", ""),
("tiered min=2", "12 isr=1 leader=1 elr=2 recovering", "isr=1", "12 isr=1 leader=1 epoch=1"),
("tiered", "12 isr=1 leader=1", "isr=12", "12 isr=12 leader=1"),
        ("", "123 isr=12 leader=1 add=3", "isr=123", "123 isr=123 leader=1"),
        ("", "132 isr=12 leader=1 add=3 remove=2", "isr=123", "13 isr=13 leader=1 epoch=1"),
        ("", "1342 isr=1 leader=1 add=34 remove=2", "isr=13",
            "1342 isr=13 leader=1 add=34 remove=2"),
        // The response is NEW_LEADER_ELECTED.
        ("", "321 isr=12 leader=1 add=3 remove=1", "isr=123", "32 isr=23 leader=3 epoch=1"),
        ("drained=1", "123 isr=1 leader=1", "isr=13", "123 isr=13 leader=3 epoch=1"),
        // A reassignment waits until the ISR that remains has its minimum.
        ("min=2", "321 isr=1 leader=1 add=3 remove=1", "isr=13",
            "321 isr=13 leader=1 add=3 remove=1"),
        ("min=2", "321 isr=13 leader=1 add=3 remove=1", "isr=13", ""),
        ("min=2", "321 isr=13 leader=1 add=3 remove=1", "isr=123", "32 isr=23 leader=3 epoch=1"),
        ("min=2", "1423 isr=1 leader=1 elr=2 add=4 remove=3", "isr=14",
            "142 isr=14 leader=1 epoch=1"),
        // The minimum is capped by the replicas that remain.
        ("min=3", "312 isr=12 leader=1 add=3 remove=12", "isr=123", "3 isr=3 leader=3 epoch=1"),
    ];
    for (words, before, request, after) in rows {
        let case = format!("{words}, {before}, {request}");
        let mut cluster = Cluster::new(words, &[before]);
        let response = cluster.decide(|draft| alter_isr(draft, ONE, &change(request)));
        cluster.expect(before, after, &case);
        let state = cluster.show(0);
        let is_released = has(words, "tiered") && has(before, "recovering");
        let committed = CommittedIsr {
            leader: ONE,
            leader_epoch: change(&state).leader_epoch,
            partition_epoch: i32::from(!after.is_empty()),
            isr: list(&state, "isr"),
            recovery: if is_released { LeaderRecovery::Released } else { recovery(&state) },
        };
        let wanted = if has(&state, "leader=1") { Ok(committed) } else { Err(NewLeaderElected) };
        assert_eq!(response, wanted, "{case}");
    }
}

#[test]
fn an_isr_change_is_checked_in_kafkas_order() {
    let (led, recovering) = ("12346 isr=1 leader=1 epoch=5", "12 isr=1 leader=1 recovering");
    // Each request also has faults that are checked later.
    let rows = [
        (led, 2, "epoch=6 version=4", NotController),
        (led, 2, "epoch=4 version=6", NotController),
        (led, 2, "epoch=4 version=4", FencedLeaderEpoch),
        (led, 2, "epoch=5 version=4 isr=12", InvalidRequest),
        (led, 1, "epoch=5 version=4", InvalidUpdateVersion),
        (led, 1, "epoch=5 version=5", InvalidRequest),
        (led, 1, "epoch=5 version=5 isr=135", InvalidRequest),
        (led, 1, "epoch=5 version=5 isr=133", InvalidRequest),
        (led, 1, "epoch=5 version=5 isr=23", InvalidRequest),
        (led, 1, "epoch=5 version=5 isr=1 stale=1 recovering", InvalidRequest),
        (recovering, 1, "isr=12 stale=2 recovering", InvalidRequest),
        (led, 1, "epoch=5 version=5 isr=12 stale=2", IneligibleReplica),
        (led, 1, "epoch=5 version=5 isr=13 unknown=3", IneligibleReplica),
        (led, 1, "epoch=5 version=5 isr=14", IneligibleReplica),
        (led, 1, "epoch=5 version=5 isr=16 unknown=6", IneligibleReplica),
    ];
    for (before, sender, request, error) in rows {
        let mut cluster = Cluster::new("fenced=3 stopping=4", &[before]);
        let response = cluster.decide(|draft| alter_isr(draft, BrokerId(sender), &change(request)));
        assert_eq!(response, Err(error), "{request}");
        cluster.expect(before, if error == IneligibleReplica { before } else { "" }, request);
    }
}

#[test]
fn a_refused_addition_cannot_be_accepted_later() {
    // A late removal is harmless: its leader waits for more replicas than it must.
    for (before, request, late) in [
        ("123 isr=12 leader=1", "isr=123", Err(InvalidUpdateVersion)),
        ("123 isr=123 leader=1", "isr=13", Ok(())),
    ] {
        let (mut cluster, change) = (Cluster::new("fenced=3", &[before]), change(request));
        assert_eq!(cluster.decide(|draft| alter_isr(draft, ONE, &change)), Err(IneligibleReplica));
        assert_eq!(cluster.show(0), before);
        cluster.set_fenced(BrokerId(3), false);
        let result = cluster.decide(|draft| alter_isr(draft, ONE, &change));
        assert_eq!(result.map(drop), late, "{request}");
    }
}

#[test]
fn requests_about_other_partitions_are_refused() {
    let mut cluster = Cluster::new("", &["23 isr=23 leader=2"]);
    let rows = [
        (TopicPartition::default(), UnknownTopicId, UnknownTopicId),
        (id(1), UnknownTopicOrPartition, UnknownTopicOrPartition),
        (id(0), InvalidRequest, NotLeaderOrFollower),
    ];
    for (partition, of_isr, of_directory) in rows {
        let change = IsrChange { partition, ..change("isr=1") };
        assert_eq!(cluster.decide(|draft| alter_isr(draft, ONE, &change)), Err(of_isr));
        let result = cluster.decide(|draft| assign_directory(draft, ONE, partition, UNASSIGNED));
        assert_eq!(result, Err(of_directory));
    }
    assert_eq!(cluster.records, 0);
}

#[test]
fn a_replica_that_is_assigned_to_an_offline_directory_leaves_the_isr() {
    let (second, unknown) = (DirectoryId([8; 16]), DirectoryId([9; 16]));
    let (lost, led) = (DirectoryId(2u128.to_be_bytes()), "21 isr=21 leader=1");
    let rows = [
        (led, directory(ONE), led, 0),
        (led, second, led, 1),
        (led, UNASSIGNED, led, 1),
        (led, MIGRATING, led, 1),
        (led, unknown, "21 isr=2 leader=2 epoch=1", 2),
        (led, lost, "21 isr=2 leader=2 epoch=1", 2),
        ("21 isr=1 leader=1", lost, "21 elr=1 last=1 epoch=1", 2),
        ("21 isr=2 leader=2", lost, "21 isr=2 leader=2", 1),
    ];
    for row @ (before, assigned, after, records) in rows {
        let mut cluster = Cluster::new("", &[before]);
        cluster.register(ONE, "", &[directory(ONE), second]);
        assert_eq!(cluster.decide(|draft| assign_directory(draft, ONE, id(0), assigned)), Ok(()));
        assert_eq!((cluster.show(0).as_str(), cluster.records), (after, records), "{row:?}");
        assert_eq!(cluster.directories(0), [directory(BrokerId(2)), assigned], "{row:?}");
    }
}

#[test]
fn a_replica_that_waits_for_its_rebuild_is_eligible_only_without_a_leader() {
    let (offline, failed) = (offline_id(directory(ONE)), DirectoryId([9; 16]));
    // The state before the assignment, and after the return of broker 3.
    let rows = [
        ("124 isr=124 leader=2", offline, "124 isr=24 leader=2"),
        ("124 isr=124 leader=1", offline, "124 isr=24 leader=2 epoch=1"),
        ("123 isr=2 leader=2 elr=13", offline, "123 isr=2 leader=2 elr=3"),
        ("123 isr=1 leader=1 elr=3", offline, "123 isr=3 leader=3 epoch=2"),
        ("123 isr=1 leader=1", offline, "123 elr=1 last=1 epoch=1"),
        ("124 isr=124 leader=2", failed, "124 isr=24 leader=2 elr=1"),
    ];
    for (before, assigned, after) in rows {
        let mut cluster = Cluster::new("min=3 fenced=3", &[before]);
        assert_eq!(cluster.decide(|draft| assign_directory(draft, ONE, id(0), assigned)), Ok(()));
        cluster.set_fenced(BrokerId(3), false);
        cluster.decide(elect_for_leaderless);
        assert_eq!(cluster.show(0), after, "{before}");
    }
}
