//! The rules of a leader, one table each.

use super::*;
use crate::io::notice::replica::ReplicaNotice;
use crate::io::peer::PeerError;
use crate::replica::leader::BACKOFF_MS;
use crate::replica::{IsrReport, Replica, ReplicaCounts};

type Step = fn(&mut Rig);

#[test]
fn the_high_watermark_is_the_lowest_offset_in_the_isr() {
    // The log ends at 10. The ISR, its minimum, the durable offset, and the followers' offsets.
    type Row<'a> = (&'a str, &'a [i32], u32, i64, &'a [(i32, i64)], i64);
    let rows: &[Row] = &[
        ("the slowest follower", &[1, 2, 3], 2, 10, &[(2, 9), (3, 7)], 7),
        ("the leader's disk", &[1, 2, 3], 2, 6, &[(2, 10), (3, 10)], 6),
        ("a member has not fetched", &[1, 2, 3], 2, 10, &[(2, 10)], 0),
        ("it never moves back", &[1, 2], 2, 10, &[(2, 8), (2, 3)], 8),
        ("a follower outside the ISR", &[1, 2], 2, 10, &[(2, 5), (3, 1), (2, 10)], 10),
        ("the leader alone", &[1], 1, 10, &[], 10),
        ("below the minimum", &[1, 2], 3, 10, &[(2, 10)], 0),
        ("a minimum above the replicas", &[1, 2, 3], 5, 10, &[(2, 10), (3, 10)], 10),
    ];
    for (name, isr, min_isr, durable, fetches, high) in rows {
        let mut rig = Rig::new(isr, *min_isr, 0, *durable);
        rig.facts.end = 10;
        fetches.iter().for_each(|(id, offset)| rig.fetch(*id, *offset));
        assert_eq!(rig.facts.high, *high, "{name}");
    }
}

#[test]
fn a_follower_that_is_about_to_join_holds_the_high_watermark() {
    let rows: [(&str, Step, i64); 4] = [
        ("caught up", |_| {}, 10),
        ("it lags", |rig| rig.pass(LAG_MS + 1), 15),
        ("fenced", |rig| rig.facts.brokers[2].is_fenced = true, 15),
        ("shutting down", |rig| rig.facts.brokers[2].is_shutting_down = true, 15),
    ];
    for (name, step, high) in rows {
        let mut rig = Rig::new(&[1, 2], 1, 0, 10);
        rig.fetch(3, 10);
        let change = rig.proposals.remove(0);
        rig.leader.on_response(&change, Err(PeerError::OperationNotAttempted), &rig.facts.view());
        rig.append(5);
        rig.fetch(2, 15);
        step(&mut rig);
        rig.fetch(2, 14);
        rig.fetch(2, 15);
        assert_eq!(rig.facts.high, high, "{name}");
    }
}

#[test]
fn a_fetch_of_an_earlier_incarnation_is_refused() {
    // Broker 2 is registered with epoch 10. Whether it is fenced, and the epochs of its fetches.
    let rows: &[(bool, &[i64], Result<(), ReadError>)] = &[
        (false, &[10], Ok(())),
        (false, &[11], Ok(())),
        (false, &[10, -1], Ok(())),
        (false, &[9], Err(ReadError::NotLeader)),
        (true, &[9], Ok(())),
        (false, &[11, 10], Err(ReadError::NotLeader)),
    ];
    for (is_fenced, epochs, expected) in rows {
        let mut rig = Rig::new(&[1, 2], 1, 0, 10);
        rig.facts.brokers[1].is_fenced = *is_fenced;
        let results: Vec<_> = epochs.iter().map(|epoch| rig.receive(fetch(2, *epoch, 5))).collect();
        assert_eq!(results.last(), Some(expected), "{is_fenced} {epochs:?}");
    }
    assert_eq!(Rig::new(&[1], 1, 0, 0).receive(fetch(4, 10, 0)), Err(ReadError::UnknownEpoch));
}

#[test]
fn a_follower_joins_when_it_has_all_committed_records() {
    let lose: Step =
        |rig| _ = rig.leader.update((&state(&ids(&[1, 2]), 0), &ids(&[3])), &rig.facts.view());
    // The epoch starts at 4 and the log ends at 10. The broker epoch and offset of broker 3.
    let rows: [(&str, Step, i64, i64, bool); 12] = [
        ("at the high watermark", |rig| rig.fetch(2, 6), 10, 6, true),
        ("below it", |rig| rig.fetch(2, 6), 10, 5, false),
        ("at the epoch's start", |_| {}, 10, 4, true),
        ("below that", |_| {}, 10, 3, false),
        ("without a broker epoch", |_| {}, -1, 10, true),
        ("a registration that is not known yet", |_| {}, 11, 10, false),
        ("fenced", |rig| rig.facts.brokers[2].is_fenced = true, 10, 10, false),
        ("shutting down", |rig| rig.facts.brokers[2].is_shutting_down = true, 10, 10, false),
        ("unregistered", |rig| rig.facts.brokers.truncate(2), 10, 10, false),
        ("a lost directory", lose, 10, 10, false),
        ("below the minimum ISR, lagging", |rig| rig.facts.min_isr = 3, 10, 9, false),
        ("below the minimum ISR, at the end", |rig| rig.facts.min_isr = 3, 10, 10, true),
    ];
    for (name, step, epoch, offset, joins) in rows {
        let mut rig = Rig::new(&[1, 2], 2, 4, 10);
        step(&mut rig);
        rig.receive(fetch(3, epoch, offset)).expect(name);
        assert_eq!(rig.proposed(), Vec::from_iter(joins.then(|| ids(&[1, 2, 3]))), "{name}");
    }
}

#[test]
fn a_follower_joins_only_without_records_that_the_leader_cannot_confirm() {
    // The log ends at 10. The log start offsets of the leader and of broker 3.
    for (start, theirs, joins) in [(10, 4, false), (10, 10, true), (9, 4, true)] {
        let mut rig = Rig::new(&[1, 2], 2, 4, 10);
        rig.fetch(2, 10);
        rig.facts.start = start;
        rig.receive(FollowerFetch { log_start: Offset(theirs), ..fetch(3, 10, 10) })
            .expect("current");
        assert_eq!(!rig.proposed().is_empty(), joins, "{start} {theirs}");
    }
}

#[test]
fn one_proposal_is_pending_and_it_names_the_broker_epochs() {
    let mut rig = Rig::new(&[1, 2], 2, 0, 10);
    (0..2).for_each(|_| rig.fetch(3, 10));
    let isr = [(1, 10), (2, -1), (3, 10)].map(|(id, epoch)| (BrokerId(id), BrokerEpoch(epoch)));
    let expected = IsrChange {
        partition: TopicPartition::METADATA,
        leader_epoch: EPOCH,
        partition_epoch: 0,
        isr: isr.into(),
        recovery: LeaderRecovery::Recovered,
    };
    assert_eq!(rig.proposals, [expected]);
    rig.pass(10 * LAG_MS);
    assert_eq!(rig.proposals.len(), 1, "broker 2 lags, but the expansion is pending");
}

#[test]
fn a_follower_leaves_when_it_has_lagged_for_too_long() {
    // Each round appends and takes a third of the lag time. Broker 2 keeps up; broker 3 fetches:
    type Fetches = fn(i64) -> Option<i64>;
    let rows: [(&str, i64, Fetches, bool); 6] = [
        ("at the end", 10, Some, false),
        ("at the end of its previous fetch", 10, |end| Some(end - 10), false),
        ("always behind that", 10, |end| Some(end / 2), true),
        ("once, and the log grows", 10, |end| (end == 10).then_some(end), true),
        ("never, on an idle partition", 0, |_| None, true),
        ("on an idle partition", 0, Some, false),
    ];
    for (name, records, offset, leaves) in rows {
        let mut rig = Rig::new(&[1, 2, 3], 1, 0, 0);
        for round in 0..6 {
            assert!(round > 3 || rig.proposals.is_empty(), "{name}: too early");
            rig.append(records);
            rig.fetch(2, rig.facts.end);
            offset(rig.facts.end).into_iter().for_each(|offset| rig.fetch(3, offset));
            rig.pass(LAG_MS / 3);
        }
        assert_eq!(rig.proposed(), Vec::from_iter(leaves.then(|| ids(&[1, 2]))), "{name}");
        assert_eq!(rig.leader.maximal_isr(), REPLICAS, "{name}: until the controller has decided");
    }
}

#[test]
fn an_idle_partition_has_no_timer() {
    let mut rig = Rig::new(&[1, 2, 3], 2, 0, 10);
    [2, 3].into_iter().for_each(|id| rig.fetch(id, 10));
    rig.pass(10 * LAG_MS);
    assert_eq!((rig.proposed(), rig.timers), (vec![], vec![]));
}

#[test]
fn only_a_certain_refusal_ends_a_proposal() {
    use PeerError::*;
    // Whether broker 3 stays in the maximal ISR, and whether the proposal is sent again.
    let rows = [
        (IneligibleReplica, false, false),
        (OperationNotAttempted, false, false),
        (FencedLeaderEpoch, true, false),
        (InvalidUpdateVersion, true, false),
        (UnknownTopicId, true, false),
        (UnknownTopicOrPartition, true, false),
        (InvalidRequest, true, false),
        (NewLeaderElected, true, false),
        (NotController, true, true),
        (UnknownServerError, true, true),
    ];
    for (error, stays, is_resent) in rows {
        let mut rig = Rig::new(&[1], 1, 0, 10);
        rig.fetch(3, 10);
        let change = rig.proposals.remove(0);
        rig.leader.on_response(&change, Err(error), &rig.facts.view());
        rig.fetch(3, 10);
        assert!(rig.proposals.is_empty(), "{error:?}: it backs off");
        rig.pass(BACKOFF_MS);
        assert_eq!(rig.leader.maximal_isr().contains(&BrokerId(3)), stays, "{error:?}");
        assert_eq!(rig.proposals, Vec::from_iter(is_resent.then_some(change)), "{error:?}");
    }
}

#[test]
fn the_higher_partition_epoch_wins() {
    let mut rig = Rig::new(&[1], 1, 0, 10);
    rig.fetch(2, 10);
    let change = rig.proposals.remove(0);
    rig.update(&ids(&[1]), 0);
    assert_eq!(rig.leader.maximal_isr(), ids(&[1, 2]), "the same epoch decides nothing");
    let other = CommittedIsr { leader_epoch: EPOCH.next(), ..accepted(&change) };
    assert_eq!(rig.leader.on_response(&change, Ok(other), &rig.facts.view()), None);
    assert!(!rig.leader.is_in_isr(BrokerId(2)), "the state of another leader epoch");
    let notice = rig.leader.on_response(&change, Ok(accepted(&change)), &rig.facts.view());
    assert!(matches!(notice, Some(ReplicaNotice::IsrExpanded { added: BrokerId(2), .. })));
    rig.update(&ids(&[1]), 0);
    assert!(rig.leader.is_in_isr(BrokerId(2)), "the metadata are behind the response");
    rig.fetch(3, 10);
    let change = rig.proposals.remove(0);
    rig.update(&ids(&[1]), 3);
    assert_eq!(rig.leader.on_response(&change, Ok(accepted(&change)), &rig.facts.view()), None);
    assert_eq!(rig.leader.maximal_isr(), ids(&[1]), "the response is behind the metadata");
}

#[test]
fn the_low_watermark_waits_for_live_replicas() {
    // The leader's log starts at 8. The log start offset of broker 3, and whether it is fenced.
    for (start, is_fenced, low) in
        [(None, false, 0), (Some(5), false, 5), (Some(9), false, 8), (Some(5), true, 8)]
    {
        let mut rig = Rig::new(&[1, 2], 1, 0, 10);
        (rig.facts.start, rig.facts.brokers[2].is_fenced) = (8, is_fenced);
        for (id, start) in [(2, 8)].into_iter().chain(start.map(|start| (3, start))) {
            rig.receive(FollowerFetch { log_start: Offset(start), ..fetch(id, 10, 10) })
                .expect("current");
        }
        assert_eq!(
            rig.leader.low_watermark(&rig.facts.view()),
            Offset(low),
            "{start:?} {is_fenced}"
        );
    }
}

#[test]
fn a_consumer_is_sent_to_a_member_of_the_isr_in_its_rack() {
    // Broker 2 has the offsets up to 6, and broker 3 up to 8. The consumer is in rack a.
    type Row = (&'static str, &'static str, &'static [i32], i64, Option<i32>);
    let rows: &[Row] = &[
        ("the leader is there", "aaa", &[1, 2, 3], 5, None),
        ("one follower is", "bab", &[1, 2, 3], 5, Some(2)),
        ("the more advanced", "baa", &[1, 2, 3], 5, Some(3)),
        ("it is not in the ISR", "baa", &[1, 2], 5, Some(2)),
        ("it lacks the offset", "bab", &[1, 2, 3], 7, None),
        ("nobody is there", "bbc", &[1, 2, 3], 5, None),
    ];
    for (name, racks, isr, offset, expected) in rows {
        let mut rig = Rig::new(isr, 1, 0, 10);
        for (broker, rack) in rig.facts.brokers.iter_mut().zip(racks.chars()) {
            broker.rack = Some(rack.to_string().into());
        }
        rig.fetch(2, 6);
        rig.fetch(3, 8);
        let preferred = rig.leader.preferred_replica("a", Offset(*offset), &rig.facts.view());
        assert_eq!(preferred, expected.map(BrokerId), "{name}");
    }
}

#[test]
fn a_follower_takes_the_leaders_high_watermark_as_far_as_it_is_durable() {
    for (leaders, own, expected) in [(7, 3, 7), (15, 3, 10), (2, 3, 3)] {
        let facts = Facts { high: own, ..Rig::new(&[1], 1, 0, 10).facts };
        let follower =
            Replica::Follower { leader: BrokerId(2), epoch: EPOCH, leaders_high: Offset(leaders) };
        assert_eq!(follower.high_watermark(&facts.view()), Offset(expected), "{leaders}");
    }
}

#[test]
fn the_counts_have_the_largest_lag() {
    let mut rig = Rig::new(&[1, 2], 5, 0, 10);
    rig.fetch(2, 9);
    rig.fetch(3, 4);
    let expected = ReplicaCounts { replicas: 3, adding: 0, isr: 2, min_isr: 3, max_lag: 6 };
    assert_eq!(rig.leader.counts(&rig.facts.view()), expected);
}

#[test]
fn notices_beyond_a_few_are_summed_up() {
    let (partition, error) = (TopicPartition::METADATA, PeerError::IneligibleReplica);
    let notice = ReplicaNotice::IsrChangeFailed { partition, error };
    let (mut report, now) = (IsrReport::default(), Instant(1));
    assert_eq!((0..5).filter_map(|_| report.add(notice.clone(), now)).count(), 2);
    assert_eq!(report.end_window(now), None);
    let end = report.next_deadline().expect("a summary is due");
    let summary = ReplicaNotice::MoreIsrChanges { shrinks: 0, expansions: 0, failures: 3 };
    assert_eq!(report.end_window(end), Some(summary));
    assert_eq!(report.add(notice.clone(), end), Some(notice));
}

#[test]
fn a_follower_that_the_controller_removes_is_neither_awaited_nor_added_at_once() {
    for (min_isr, is_held) in [(2, true), (3, false)] {
        let mut rig = Rig::new(&[1, 2, 3], min_isr, 0, 10);
        [2, 3].into_iter().for_each(|id| rig.fetch(id, 10));
        rig.update(&ids(&[1, 2]), 1);
        rig.fetch(3, 10);
        assert_eq!(rig.proposed().is_empty(), is_held);
        if is_held {
            for end in [11, 12] {
                rig.append(1);
                rig.fetch(2, end);
                assert_eq!(rig.facts.high, end);
                rig.pass(LAG_MS / 10);
            }
            rig.fetch(3, 12);
            assert_eq!(rig.proposed(), [ids(&[1, 2, 3])]);
        }
    }
}
