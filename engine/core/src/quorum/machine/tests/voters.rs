//! Changes of the voters, their description, and the hand-over of the leadership.

use super::*;
use crate::quorum::records;
use crate::quorum::request::{ReplicaProgress, VoterChange};
use crate::settings::controller::DRAINED_NODES;

const TIMED_OUT: ControllerError = ControllerError::Peer(PeerError::RequestTimedOut);

impl Rig {
    fn change(&mut self, change: VoterChange) -> CallId {
        self.send(Request::ChangeVoters(change, 2_500))
    }

    /// The node ids of the successors in each new transfer.
    fn transfers(&mut self) -> Vec<Vec<i32>> {
        self.take(|effect| match effect {
            Effect::TransferLeadership(to) => Some(to.iter().map(|id| id.node.0).collect()),
            _ => None,
        })
    }
}

fn with_directory(node: i32, directory: DirectoryId) -> Voter {
    Voter { id: VoterId { node: BrokerId(node), directory }, ..voter(node) }
}

#[test]
fn a_change_of_the_voters_is_checked() {
    use ControllerError::{DuplicateVoter, VoterNotFound};
    use VoterChange::{Add, Remove};
    let invalid = ControllerError::Peer(PeerError::InvalidRequest);
    let rows = [
        (&[1, 2][..], Add(voter(4)), None),
        (&[1, 2], Add(with_directory(2, DirectoryId([0; 16]))), None),
        (&[1, 2], Add(with_directory(2, directory(8))), Some(DuplicateVoter)),
        (&[1, 2], Add(Voter { endpoints: Vec::new(), ..voter(4) }), Some(invalid)),
        (&[1, 2], Remove(voter(2).id), None),
        (&[1, 2], Remove(voter(4).id), Some(VoterNotFound)),
        (&[1, 2], Remove(with_directory(2, directory(8)).id), Some(VoterNotFound)),
        (&[1], Remove(voter(1).id), Some(VoterNotFound)),
    ];
    for (nodes, change, expected) in rows {
        let mut rig = Rig::active(settings());
        rig.step(Event::Voters(voter_set(nodes)));
        let call = rig.change(change.clone());
        let is_started = matches!(rig.effects.last(), Some(Effect::ChangeVoters(..)));
        assert_eq!(is_started, expected.is_none(), "{change:?}");
        assert_eq!(rig.responses.remove(&call).and_then(error), expected, "{change:?}");
    }
}

#[test]
fn one_change_runs_at_a_time_and_ends_when_its_record_is_committed() {
    let mut rig = Rig::active(settings());
    let [first, second] = [4, 5].map(|node| rig.change(VoterChange::Add(voter(node))));
    assert_eq!(error(rig.response(second)), Some(TIMED_OUT));
    rig.step(Event::Voters(voter_set(&[1, 2, 3, 4])));
    rig.step(Event::VotersChanged(Ok(())));
    assert!(rig.is_waiting(first) && rig.proposed.len() == 1);
    rig.commit();
    assert!(matches!(rig.response(first), Ok(Response::ChangeVoters)));

    // The driver's change outlasts the leadership that has asked for it.
    let third = rig.change(VoterChange::Add(voter(5)));
    rig.fail_over();
    assert_eq!(error(rig.response(third)), Some(NOT_CONTROLLER));
    let fourth = rig.change(VoterChange::Add(voter(5)));
    assert_eq!(error(rig.response(fourth)), Some(TIMED_OUT));
    rig.step(Event::VotersChanged(Err(PeerError::NotController.into())));
    let fifth = rig.change(VoterChange::Add(voter(5)));
    rig.step(Event::VotersChanged(Err(PeerError::InconsistentClusterId.into())));
    let expected = ControllerError::Peer(PeerError::InconsistentClusterId);
    assert_eq!(error(rig.response(fifth)), Some(expected));
}

#[test]
fn a_leader_hands_over_so_that_the_next_one_removes_it() {
    let mut rig = Rig::active(settings());
    let call = rig.change(VoterChange::Remove(voter(1).id));
    rig.wait(10_000);
    assert_eq!(
        (rig.transfers(), error(rig.response(call))),
        (vec![vec![2, 3]; 3], Some(TIMED_OUT))
    );
    let call = rig.change(VoterChange::Remove(voter(1).id));
    rig.follow(Some(2));
    assert_eq!(error(rig.response(call)), Some(NOT_CONTROLLER));
}

#[test]
fn a_drained_leader_keeps_handing_over_to_undrained_voters() {
    let rows: [(&str, &[i32]); 4] = [("1", &[2, 3]), ("2,1", &[3]), ("1,2,3", &[]), ("2", &[])];
    for (drained, successors) in rows {
        let mut rig = Rig::active(settings());
        rig.configure(DRAINED_NODES, drained);
        rig.wait(1_000);
        let expected = vec![successors.to_vec(); if successors.is_empty() { 0 } else { 2 }];
        assert_eq!(rig.transfers(), expected, "{drained}");
        rig.fail_over();
        rig.wait(999);
        assert!(rig.transfers().is_empty(), "{drained}: it must be able to remove its predecessor");
        rig.wait(1_001);
        assert_eq!(rig.transfers(), expected, "{drained}, when it is elected again");
        rig.configure(DRAINED_NODES, "9");
        rig.wait(5_000);
        assert!(rig.transfers().is_empty());
    }
}

#[test]
fn a_leader_that_no_broker_reaches_hands_over_once_before_sessions_expire() {
    let nothing: Action = |_| {};
    let fetch: Action = |rig| _ = rig.fetch(rig.fetch_at(rig.end(), rig.epoch));
    let fence: Action = |rig| _ = rig.beat(3, |beat| beat.wants_fence = true);
    let shrink: Action = |rig| rig.step(Event::Voters(voter_set(&[1])));
    let grow: Action = |rig| _ = rig.change(VoterChange::Add(voter(4)));
    // What happens first; what happens every 500 ms; and the number of transfers.
    let rows: [(&str, Action, Action, usize); 8] = [
        ("all are silent", nothing, nothing, 1),
        ("only its own broker is heard", nothing, |rig| _ = rig.beat(1, |_| {}), 1),
        ("another broker is heard", nothing, |rig| _ = rig.beat(3, |_| {}), 0),
        ("fetches arrive", nothing, fetch, 0),
        ("only one other broker is unfenced", fence, nothing, 0),
        ("a successor has heard no broker", Rig::fail_over, nothing, 0),
        ("the only voter", shrink, nothing, 0),
        ("the voters are changing", grow, nothing, 0),
    ];
    for (name, first, repeated, transfers) in rows {
        let mut rig = Rig::cluster(settings());
        first(&mut rig);
        for ms in (500..=6_000).step_by(500) {
            repeated(&mut rig);
            rig.wait(500);
            let expected = vec![vec![2, 3]; if ms == 2_000 { transfers } else { 0 }];
            assert_eq!(rig.transfers(), expected, "{name}, at {ms} ms");
            assert_eq!(rig.fenced().contains(&2), ms >= 3_000, "{name}, at {ms} ms");
        }
    }
}

#[test]
fn a_pause_of_the_leader_does_not_count_as_silence_of_the_brokers() {
    let mut rig = Rig::cluster(settings());
    rig.ms += 10_000;
    rig.wait(1_499);
    assert!(rig.transfers().is_empty());
    rig.wait(1);
    assert_eq!(rig.transfers(), [[2, 3]]);
}

#[test]
fn the_description_lists_each_node_once_and_forgets_silent_observers() {
    let mut rig = Rig::active(settings());
    let (end, now) = (rig.end(), Timestamp(rig.ms as i64));
    let progress = |node| ReplicaProgress {
        id: voter(node).id,
        end: Offset(7),
        last_contact: now,
        last_caught_up: now,
    };
    rig.step(Event::Progress(vec![progress(2), progress(4)]));
    for (node, offset, epoch) in
        [(-1, end, 2), (2, end, 2), (4, end, 2), (7, end, 2), (8, Offset(8), 1)]
    {
        rig.send(Request::Fetch(BrokerId(node), rig.fetch_at(offset, LeaderEpoch(epoch))));
    }
    let summary = |one: &ReplicaProgress| (one.id.node.0, one.end.0, one.last_caught_up == now);
    let describe = |rig: &mut Rig| match rig.call(Request::DescribeQuorum) {
        Ok(Response::DescribeQuorum(quorum)) => (
            Vec::from_iter(quorum.voters.iter().map(|(_, progress)| summary(progress))),
            Vec::from_iter(quorum.observers.iter().map(summary)),
        ),
        other => panic!("{other:?}"),
    };
    let (voters, observers) = describe(&mut rig);
    assert_eq!(voters, [(1, end.0, true), (2, 7, true), (3, -1, false)]);
    assert_eq!(observers, [(4, 7, true), (7, end.0, true), (8, 8, false)]);
    rig.wait(300_000);
    assert_eq!(describe(&mut rig).1, [(4, 7, true)]);
}

#[test]
fn a_higher_feature_level_needs_a_report_from_every_voter() {
    use crate::metadata::command::{FeatureUpdate, Mode, Outcome};
    use crate::metadata::refusal::FeatureFault::{Controller, SilentVoter};
    // The update; the highest level that voters 8 and 9 and non-voter 10 report; and the fault.
    for (name, level, highest, expected) in [
        ("share.version", 1, [Some(1), Some(1), None], None),
        ("share.version", 1, [Some(1), Some(1), Some(1)], None),
        ("share.version", 1, [Some(1), Some(1), Some(0)], Some(Controller(BrokerId(10), 0..=0))),
        ("share.version", 1, [Some(1), Some(0), None], Some(Controller(BrokerId(9), 0..=0))),
        ("share.version", 1, [None, Some(1), Some(1)], Some(SilentVoter(BrokerId(8)))),
        ("group.version", 1, [None; 3], None),
        ("group.version", 0, [None; 3], None),
    ] {
        let foundation =
            Foundation::new_cluster(&settings(), &[("share.version".to_owned(), 0)], Timestamp(1));
        let mut rig = Rig::founded(foundation.expect("a foundation"), settings());
        rig.lead();
        rig.commit();
        let own = rig.status().id.node.0;
        rig.step(Event::Voters(voter_set(&[own, 8, 9])));
        let report =
            |(id, max): (i32, Option<i16>)| Some((BrokerId(id), vec![(name.into(), 0..=max?)]));
        let reports = [8, 9, 10].into_iter().zip(highest).filter_map(report).collect();
        let update = FeatureUpdate { name: name.to_owned(), level, is_downgrade: level == 0 };
        let command = Command::UpdateFeatures(vec![update], Mode::Apply);
        let response = rig.call(Request::AdminWithFeatures(command, reports));
        let Ok(Response::Admin(Ok(Outcome::Features(result)))) = response else {
            panic!("{response:?}")
        };
        let is_set = rig.image().features().get(name).copied().unwrap_or(0) == level;
        assert_eq!(is_set, expected.is_none());
        assert_eq!(result.err().map(|refusal| refusal.fault), expected, "{name} {highest:?}");
    }
}

#[test]
fn a_controller_other_than_the_active_one_can_be_unregistered_at_level_33() {
    for (level, node, expected) in [
        (33, 4, None),
        (32, 4, Some(ControllerError::Peer(PeerError::UnsupportedVersion))),
        (33, 1, Some(ControllerError::Peer(PeerError::InvalidRequest))),
        (33, 5, Some(ControllerError::ControllerIdNotRegistered)),
    ] {
        let mut image = Image::default();
        image.replay(&records::feature_level("metadata.version", level)).unwrap();
        image.replay(&records::register_controller(&voter(4), &[0], [4; 16])).unwrap();
        let mut rig =
            Rig::founded(Foundation::new(image, LeaderEpoch(1), Timestamp(1)), settings());
        rig.lead();
        rig.commit();
        assert_eq!(error(rig.call(Request::UnregisterController(BrokerId(node)))), expected);
        assert_eq!(rig.image().controller(BrokerId(4)).is_some(), expected.is_some());
        assert_eq!(rig.image().metadata_version(), Some(level));
    }
}
