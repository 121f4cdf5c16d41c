//! Registrations, heartbeats and sessions.

use super::*;
use crate::io::peer::PeerError::{
    BrokerIdNotRegistered, DuplicateBrokerRegistration, InvalidRegistration, StaleBrokerEpoch,
    UnsupportedVersion,
};

fn without(request: &mut BrokerRegistration, feature: &str) {
    request.features.retain(|(name, _)| name != feature);
}

#[test]
fn a_registration_is_checked() {
    type Change = fn(&mut BrokerRegistration);
    let rows: &[(&str, Change, Option<PeerError>)] = &[
        ("as it is", |_| {}, None),
        ("no listener", |it| it.endpoints.clear(), None),
        ("no share.version", |it| without(it, "share.version"), Some(UnsupportedVersion)),
        ("an unknown feature at 0", |it| it.features.push(("x".into(), 0..=4)), None),
        (
            "an unknown feature above 0",
            |it| it.features.push(("x".into(), 1..=4)),
            Some(UnsupportedVersion),
        ),
        ("no kraft.version", |it| without(it, "kraft.version"), Some(UnsupportedVersion)),
        ("no group.version", |it| without(it, "group.version"), Some(UnsupportedVersion)),
        ("no metadata.version", |it| without(it, "metadata.version"), Some(InvalidRegistration)),
        (
            "an old broker",
            |it| it.features = vec![("metadata.version".into(), 7..=29)],
            Some(UnsupportedVersion),
        ),
        ("no directory", |it| it.directories.clear(), Some(InvalidRegistration)),
        ("a directory twice", |it| it.directories.push(directory(4)), Some(InvalidRegistration)),
        ("another's directory", |it| it.directories.push(directory(2)), Some(InvalidRegistration)),
        (
            "a reserved directory",
            |it| it.directories[0].0 = 99u128.to_be_bytes(),
            Some(InvalidRegistration),
        ),
        ("a negative id", |it| it.id = BrokerId(-2), Some(InvalidRegistration)),
        ("an unknown protocol", |it| it.endpoints[0].1 = 4, Some(InvalidRegistration)),
        ("a nameless listener", |it| it.endpoints[0].0.name.clear(), Some(InvalidRegistration)),
        ("a huge rack", |it| it.rack = Some("r".repeat(40_000)), Some(InvalidRegistration)),
    ];
    for (name, change, expected) in rows {
        let (mut rig, mut request) = (Rig::cluster(settings()), registration(4, 1));
        change(&mut request);
        let end = rig.end();
        let expected =
            expected.map_or(Ok(BrokerEpoch(end.0)), |one| Err(ControllerError::Peer(one)));
        assert_eq!(rig.register(request), expected, "{name}");
        assert_eq!(rig.end() > end, expected.is_ok(), "{name}");
    }
    let mut rig = Rig::cluster(settings());
    let accepted = [4, 5, 6, 5].map(|id| rig.register(registration(id, 1)).is_ok());
    assert_eq!(accepted, [true, true, false, true], "the number of brokers is bounded");
}

#[test]
fn a_returning_broker_keeps_as_much_as_it_can_prove() {
    #[derive(Debug, PartialEq)]
    enum Outcome {
        Resumed,
        Eligible,
        Removed,
        Duplicate,
    }
    // Its incarnation; its previous epoch minus the registered one; whether its session is over.
    let rows = [
        (1, None, false, Outcome::Resumed),
        (2, Some(0), false, Outcome::Eligible),
        (2, Some(0), true, Outcome::Eligible),
        (2, None, false, Outcome::Duplicate),
        (2, Some(-1), false, Outcome::Duplicate),
        (2, None, true, Outcome::Removed),
        (2, Some(-1), true, Outcome::Removed),
    ];
    for (incarnation, claim, has_expired, expected) in rows {
        let mut rig = Rig::cluster(settings());
        rig.beat(3, |beat| beat.wants_fence = true);
        rig.run(if has_expired { 3_000 } else { 2_500 }, &[2]);
        let (old, mut request) = (rig.broker_epoch(1), registration(1, incarnation));
        request.previous_epoch = claim.map(|delta| BrokerEpoch(old.0 + delta));
        request.rack = Some("new".into());
        let outcome = match (rig.register(request), rig.partition()) {
            (Ok(epoch), (1, ..)) if epoch == old && rig.fenced() == [3] => Outcome::Resumed,
            (Ok(epoch), (2, _, elr)) if epoch > old && rig.fenced() == [1, 3] => {
                if elr == [1] {
                    Outcome::Eligible
                } else {
                    Outcome::Removed
                }
            }
            (Err(ControllerError::Peer(DuplicateBrokerRegistration)), (1, ..)) => {
                Outcome::Duplicate
            }
            other => panic!("{other:?}"),
        };
        assert_eq!(outcome, expected, "{incarnation} {claim:?} {has_expired}");
        let rack = &rig.image().broker(BrokerId(1)).expect("it is registered").rack;
        assert_eq!(rack.is_some(), expected != Outcome::Duplicate);
    }
}

#[test]
fn a_registration_has_no_session_before_its_first_heartbeat() {
    let mut rig = Rig::active(settings());
    assert!(rig.register(registration(1, 1)).is_ok() && rig.register(registration(1, 2)).is_ok());
    rig.beat(1, |beat| beat.wants_fence = true);
    assert!(rig.register(registration(1, 3)).is_err());
    rig.fail_over();
    assert!(rig.register(registration(1, 3)).is_ok(), "a fenced broker gets no fresh session");
}

#[test]
fn a_heartbeat_moves_a_broker_between_states() {
    // The broker, of which 1 leads, 2 follows and 4 is fenced; whether it wants fencing, wants to
    // shut down, and has caught up; then whether it is fenced, may shut down, and the leader.
    let rows = [
        (4, [false, false, true], (false, false, 1)),
        (4, [false, false, false], (true, false, 1)),
        (4, [true, false, true], (true, false, 1)),
        (4, [false, true, true], (true, true, 1)),
        (1, [false, false, false], (false, false, 1)),
        (1, [true, false, true], (true, false, 2)),
        (1, [true, true, true], (true, true, 2)),
        (1, [false, true, true], (false, false, 2)),
        (2, [false, true, true], (true, true, 1)),
    ];
    for (id, [wants_fence, wants_shutdown, is_caught_up], expected) in rows {
        let mut rig = Rig::cluster(settings());
        rig.register(registration(4, 1)).expect("it is accepted");
        let reply = rig.beat(id, |beat| {
            (beat.wants_fence, beat.wants_shutdown) = (wants_fence, wants_shutdown);
            beat.metadata_offset = Offset(beat.epoch.0 - i64::from(!is_caught_up));
        });
        let row = format!("{id} {wants_fence} {wants_shutdown} {is_caught_up}");
        assert_eq!((reply.is_fenced, reply.should_shut_down, rig.partition().0), expected, "{row}");
        assert_eq!(
            (reply.is_caught_up, reply.is_fenced),
            (is_caught_up, rig.fenced().contains(&id))
        );
    }
}

#[test]
fn a_controlled_shutdown_ends_when_all_other_brokers_know_the_new_leaders() {
    let mut rig = Rig::cluster(settings());
    let may_stop = |rig: &mut Rig| rig.beat(1, |beat| beat.wants_shutdown = true).should_shut_down;
    for other in [2, 3] {
        assert!(!may_stop(&mut rig) && !may_stop(&mut rig));
        rig.beat(other, |_| {});
    }
    assert!(may_stop(&mut rig));
    assert_eq!((rig.fenced(), rig.partition().1), (vec![1], vec![2, 3]));
}

#[test]
fn failed_and_cordoned_directories_are_recorded_once() {
    let (first, second) = (directory(1), directory(11));
    let mut rig = Rig::cluster(settings());
    let request = BrokerRegistration { directories: vec![first, second], ..registration(1, 1) };
    rig.register(request).expect("it is amended");
    // The offline and the cordoned directories; then those recorded as online and as cordoned, and
    // the leader.
    let rows = [
        (vec![], None, (vec![first, second], None, 1)),
        (vec![], Some(vec![]), (vec![first, second], Some(vec![]), 1)),
        (vec![], Some(vec![directory(7), second]), (vec![first, second], Some(vec![second]), 1)),
        (vec![first], None, (vec![second], Some(vec![second]), 2)),
        (vec![first, second], None, (vec![second], Some(vec![second]), 2)),
    ];
    for (offline, cordoned, expected) in rows {
        let request = rig.heartbeat(1, |beat| {
            (beat.offline_directories, beat.cordoned_directories) = (offline, cordoned);
        });
        rig.call(request.clone()).expect("a reply");
        let own = rig.image().broker(BrokerId(1)).expect("it is registered").clone();
        assert_eq!((own.directories, own.cordoned_directories, rig.partition().0), expected);
        rig.send(request);
        assert!(rig.proposed.is_empty());
    }
}

#[test]
fn requests_need_the_registered_epoch() {
    let mut rig = Rig::cluster(settings());
    let (stale, epoch) = (BrokerEpoch(rig.broker_epoch(2).0 - 1), rig.broker_epoch(1));
    assert!(matches!(rig.call(Request::Unregister(BrokerId(1))), Ok(Response::Unregister)));
    assert_eq!((rig.image().broker(BrokerId(1)), rig.partition().1), (None, vec![2, 3]));
    let again = rig.call(Request::Unregister(BrokerId(1)));
    assert_eq!(error(again), Some(ControllerError::Peer(BrokerIdNotRegistered)));
    for (id, epoch) in [(BrokerId(1), epoch), (BrokerId(2), stale)] {
        for request in [
            rig.heartbeat(id.0, |beat| beat.epoch = epoch),
            Request::AlterPartition(id, epoch, Vec::new()),
            Request::AllocateProducerIds(id, epoch),
            Request::AssignDirectories(id, epoch, Vec::new()),
        ] {
            assert_eq!(error(rig.call(request)), Some(ControllerError::Peer(StaleBrokerEpoch)));
        }
    }
    assert!(rig.register(registration(1, 2)).is_ok(), "its session has ended too");
}

#[test]
fn the_length_of_a_session_depends_on_the_broker() {
    for fails_over in [false, true] {
        let (mut rig, mut java) = (Rig::cluster(settings()), registration(4, 1));
        without(&mut java, CORELOG_VERSION);
        rig.join(java);
        if fails_over {
            rig.wait(2_000);
            rig.fail_over();
        }
        for (ms, fenced) in [(2_500, &[][..]), (500, &[1]), (5_500, &[1]), (500, &[1, 4])] {
            rig.run(ms, &[2, 3]);
            assert_eq!(rig.fenced(), fenced);
        }
        assert_eq!((rig.partition().0, rig.status().counters.expired_sessions), (2, 2));
    }
}

#[test]
fn a_controller_does_not_fence_brokers_for_its_own_absence() {
    for first_event in [|| Event::Timer, || Event::Disconnected(ConnectionId(0))] {
        let mut rig = Rig::cluster(settings());
        rig.ms += 60_000;
        rig.step(first_event());
        rig.run(2_000, &[]);
        assert_eq!(rig.fenced(), []);
        rig.run(500, &[2, 3]);
        assert_eq!(rig.fenced(), [1]);
    }
    // One that is always late still finds a dead broker.
    let mut rig = Rig::cluster(settings());
    for _ in 0..6 {
        rig.ms += 2_000;
        rig.beat(2, |_| {});
        rig.step(Event::Timer);
    }
    rig.commit();
    assert_eq!(rig.fenced(), [1, 3]);
}

#[test]
fn the_broker_of_a_silent_leader_gets_a_shorter_first_session() {
    // Milliseconds without a commit before the election, and of the first session.
    for (silent_ms, session_ms) in [(0, 3_000), (1_000, 2_000), (2_500, 1_500), (3_500, 3_000)] {
        let mut rig = Rig::cluster(settings());
        rig.follow(Some(2));
        rig.wait(silent_ms);
        rig.fail_over();
        rig.run(session_ms - 500, &[1]);
        assert_eq!(rig.fenced(), [], "{silent_ms}");
        rig.run(500, &[1]);
        let expected: &[i32] = if session_ms < 3_000 { &[2] } else { &[2, 3] };
        assert_eq!(rig.fenced(), expected, "{silent_ms}");
    }
}

#[test]
fn an_unfenced_broker_that_applies_no_metadata_is_a_finding() {
    // The records that broker 1 lacks, and whether it asks to be fenced.
    for (lag, wants_fence, is_found) in [(0, false, false), (1, false, true), (1, true, false)] {
        let mut rig = Rig::cluster(settings());
        let applied = rig.end().plus(-1 - lag);
        for round in 0..64 {
            assert!(round > 58 || comparisons::findings(&mut rig).is_empty(), "too early");
            rig.beat(1, |beat| {
                beat.wants_fence = wants_fence;
                beat.metadata_offset = if lag > 0 { applied } else { beat.metadata_offset };
            });
            rig.run(500, &[2, 3]);
        }
        let expected = Vec::from_iter(is_found.then_some("metadata_stalled"));
        assert_eq!(comparisons::findings(&mut rig), expected, "{lag} {wants_fence}");
        rig.beat(1, |_| {});
        assert!(comparisons::findings(&mut rig).is_empty(), "it has caught up");
    }
}
