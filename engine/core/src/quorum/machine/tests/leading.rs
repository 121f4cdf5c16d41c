//! Activation, commits, the end of a leadership, its bounds and its periodic tasks.

use super::*;
use crate::io::peer::IsrChange;
use crate::metadata::batch;
use crate::metadata::record::LeaderRecovery;
use crate::quorum::machine::pipeline::FULL_BATCHES;
use crate::record::Records;
use crate::settings::controller::DRAINED_NODES;

/// Puts a broker back into the ISR of [`PARTITION`].
fn rejoin(rig: &mut Rig, id: i32) {
    rig.beat(id, |_| {});
    let state = rig.image().partition(PARTITION).expect("the partition exists");
    let isr = state.isr.iter().copied().chain([BrokerId(id)]);
    let change = IsrChange {
        partition: PARTITION,
        leader_epoch: state.epochs.leader,
        partition_epoch: state.epochs.partition,
        isr: isr.map(|id| (id, rig.broker_epoch(id.0))).collect(),
        recovery: LeaderRecovery::Recovered,
    };
    let request =
        Request::AlterPartition(state.leader, rig.broker_epoch(state.leader.0), vec![change]);
    rig.call(request).expect("the epoch is current");
    assert!(rig.partition().1.contains(&id));
}

#[test]
fn a_leader_is_active_once_its_first_decision_is_committed_and_requests_wait_for_that() {
    let foundation = Foundation::new_cluster(&settings(), &[], Timestamp(1)).expect("a foundation");
    let start = foundation.metadata.id;
    let mut rig = Rig::founded(foundation, settings());
    assert_eq!(error(rig.call(Request::Image)), Some(NOT_CONTROLLER));
    rig.lead();
    let (header, first) = batch::first(&rig.proposed[0]).expect("a batch");
    let records = Records::open(&header, first, 1 << 20).expect("records");
    let keys = Vec::from_iter(records.iter().map(|one| one.expect("a record").key.map(|k| k[3])));
    assert_eq!((header.is_control(), keys), (true, vec![Some(2), Some(5), Some(6)]));
    drop(records);

    let register = rig.send(Request::Register(Box::new(registration(1, 1))));
    let fetch = rig.send(Request::Fetch(BrokerId(9), rig.fetch_at(start.end, start.epoch)));
    rig.commit_one();
    let status = rig.status();
    assert!(rig.is_waiting(fetch) && !status.is_active && status.leader.voter.is_none());
    rig.commit_one();
    assert!(
        matches!(rig.fetched(fetch).1, Ok(MetadataFetched::Records(end, _)) if end == rig.end())
    );
    assert_eq!(rig.status().leader, Leader { epoch: rig.epoch, voter: Some(voter(1)) });
    assert!(rig.is_waiting(register));
    rig.commit();
    assert!(matches!(rig.response(register), Ok(Response::Register(_))));

    let own = rig.image().controller(BrokerId(1)).expect("it has registered");
    assert!(own.features.contains(&(CORELOG_VERSION.into(), 0..=7)));
    let end = rig.end();
    rig.fail_over();
    assert_eq!(rig.end(), end.plus(3), "an equal registration is not written again");
    assert_eq!(rig.status().counters.leader_changes, 2);
}

#[test]
fn decisions_see_those_in_flight_and_each_response_waits_for_its_commit() {
    let mut rig = Rig::cluster(settings());
    let calls = [rig.allocate(), rig.allocate(), rig.send(Request::Image)];
    rig.commit_one();
    assert_eq!(calls.map(|call| rig.is_waiting(call)), [false, true, true]);
    rig.commit_one();
    for (call, expected) in calls.into_iter().zip([0, 1_000]) {
        let response = rig.response(call);
        let is_next =
            matches!(response, Ok(Response::AllocateProducerIds(id, 1_000)) if id.0 == expected);
        assert!(is_next, "{response:?}");
    }
    let Ok(Response::Image(image)) = rig.response(calls[2]) else { panic!("no image") };
    assert_eq!(*image, *rig.image(), "the decided image equals the replayed one");
}

#[test]
fn the_end_of_a_leadership_refuses_every_request_that_waits() {
    let ends: [(&str, Action); 3] = [
        ("another leader", |rig| rig.follow(Some(2))),
        ("another leader's batch", |rig| {
            let mut other = Rig::cluster(settings());
            other.follow(None);
            other.lead();
            rig.step(Event::Committed(other.proposed[0].clone()));
        }),
        ("a damaged batch", |rig| {
            let mut bytes = rig.proposed[0].to_vec();
            *bytes.last_mut().expect("bytes") ^= 1;
            rig.step(Event::Committed(bytes.into()));
            assert!(matches!(rig.effects.last(), Some(Effect::Fail(_))));
            assert_eq!(rig.controller.next_deadline(), None);
        }),
    ];
    for (name, end) in ends {
        let mut rig = Rig::cluster(settings());
        let poll = MetadataFetch { max_wait_ms: 500, ..rig.fetch_at(rig.end(), rig.epoch) };
        let poll = rig.send(Request::Fetch(BrokerId(9), poll));
        let calls = Vec::from_iter((0..FULL_BATCHES + 2).map(|_| rig.allocate()));
        end(&mut rig);
        for call in calls {
            assert_eq!(error(rig.response(call)), Some(NOT_CONTROLLER), "{name}");
        }
        assert!(rig.fetched(poll).1.is_err() && !rig.status().is_active, "{name}");
    }
}

#[test]
fn a_batch_after_a_refused_one_is_void_and_the_same_epoch_begins_again() {
    let mut rig = Rig::cluster(settings());
    let (end, _) = (rig.end(), [rig.allocate(), rig.allocate()]);
    rig.proposed.pop_front();
    rig.step(Event::Following(Leader { epoch: rig.epoch, voter: None }));
    rig.commit();
    assert_eq!((rig.end(), rig.image().next_producer_id().0), (end, 0));
    rig.step(Event::Leading(rig.epoch));
    let call = rig.allocate();
    rig.commit();
    assert!(matches!(rig.response(call), Ok(Response::AllocateProducerIds(id, _)) if id.0 == 0));
    assert_eq!(rig.status().counters.leader_changes, 1);
}

#[test]
fn work_in_flight_and_waiting_requests_are_bounded() {
    let mut rig = Rig::cluster(settings());
    let calls = Vec::from_iter((0..17).map(|_| rig.allocate()));
    assert_eq!(rig.proposed.len(), FULL_BATCHES);
    let timed_out = Some(ControllerError::Peer(PeerError::RequestTimedOut));
    assert_eq!(error(rig.response(calls[16])), timed_out);
    rig.commit_one();
    assert_eq!(rig.proposed.len(), FULL_BATCHES, "the next request has taken the room");

    // A heartbeat passes the backlog, unless its broker's own change is in it.
    let unchanged = rig.send(rig.heartbeat(2, |_| {}));
    let fencing = rig.send(rig.heartbeat(3, |beat| beat.wants_fence = true));
    rig.commit_one();
    let repeated = rig.send(rig.heartbeat(3, |beat| beat.wants_fence = true));
    assert_eq!(
        [unchanged, fencing, repeated].map(|call| rig.is_waiting(call)),
        [false, true, true]
    );

    rig.step(Event::Disconnected(ConnectionId(0)));
    assert_eq!(
        error(rig.response(calls[15])),
        timed_out,
        "a closed connection's request is dropped"
    );
    rig.commit();
    assert!(calls[..15].iter().chain([&fencing, &repeated]).all(|call| !rig.is_waiting(*call)));
}

#[test]
fn a_decision_too_large_for_a_batch_changes_nothing() {
    let mut rig = Rig::active(settings());
    let request = BrokerRegistration { rack: Some("r".repeat(5_000)), ..registration(1, 1) };
    assert_eq!(rig.register(request), Err(ControllerError::PolicyViolation));
    rig.join(registration(1, 1));
}

#[test]
fn a_new_leader_completes_a_decision_that_was_committed_in_part() {
    let mut rig = Rig::active(ControllerSettings { batch_records: 1, ..settings() });
    rig.join(registration(1, 1));
    rig.admin(create_topic(1, &[&[1]]));
    rig.beat(1, |beat| beat.wants_fence = true);
    rig.send(rig.heartbeat(1, |_| {}));
    rig.commit_one();
    assert_eq!((rig.fenced(), rig.partition().0), (vec![], -1));
    rig.fail_over();
    assert_eq!(rig.partition().0, 1, "the unfencing is completed");

    let mut rig = Rig::cluster(ControllerSettings { batch_records: 1, ..settings() });
    rig.send(rig.heartbeat(1, |beat| beat.wants_shutdown = true));
    rig.commit_one();
    assert_eq!(rig.partition().0, 1);
    rig.fail_over();
    assert_eq!(rig.partition().0, 2, "the controlled shutdown is completed");
}

#[test]
fn an_idle_leader_writes_no_ops() {
    let mut rig = Rig::active(ControllerSettings { idle_interval_ms: Some(500), ..settings() });
    let end = rig.end();
    rig.wait(2_000);
    assert_eq!(rig.end(), end.plus(4));
}

#[test]
fn a_leadership_returns_to_the_preferred_replica_if_balancing_is_on() {
    for (balance_interval_ms, leader) in [(Some(10_000), 1), (None, 2)] {
        let mut rig = Rig::cluster(ControllerSettings { balance_interval_ms, ..settings() });
        rig.run(20_000, &[1, 2, 3]);
        rig.beat(1, |beat| beat.wants_fence = true);
        rejoin(&mut rig, 1);
        rig.run(9_500, &[1, 2, 3]);
        assert_eq!(rig.partition().0, 2);
        rig.run(500, &[1, 2, 3]);
        assert_eq!(rig.partition().0, leader);
    }
}

#[test]
fn a_drained_broker_loses_its_leadership_at_once_or_when_another_replica_is_in_sync() {
    let mut rig = Rig::cluster(settings());
    rig.configure(DRAINED_NODES, "1");
    rig.wait(0);
    assert_eq!(rig.partition().0, 2);
    rig.beat(3, |beat| beat.wants_fence = true);
    rig.beat(2, |beat| beat.wants_fence = true);
    rig.run(5_000, &[1]);
    assert_eq!(rig.partition().0, 1);
    rejoin(&mut rig, 3);
    rig.run(1_000, &[1, 3]);
    assert_eq!(rig.partition().0, 3);
}

#[test]
fn allowing_unclean_elections_starts_them() {
    let mut rig = Rig::cluster(settings());
    for id in [3, 2, 1] {
        rig.beat(id, |beat| beat.wants_fence = true);
    }
    rig.run(10_000, &[3]);
    assert_eq!(rig.partition().0, -1);
    rig.configure("unclean.leader.election.enable", "true");
    rig.wait(0);
    assert_eq!((rig.partition().0, rig.status().counters.unclean_elections), (3, 1));
}

#[test]
fn a_leader_stores_a_decoy_key_once_there_is_a_scram_user() {
    use crate::metadata::image::StoredCredential;
    use crate::metadata::security::{CredentialChange, SecurityCommand};
    let decoy_key = Some(vec![0xab].into());
    let mut rig = Rig::active(ControllerSettings { decoy_key, ..settings() });
    assert_eq!(rig.image().decoy_key(), None);
    let ([salt, stored_key, server_key], user) = (Default::default(), "a".into());
    let new =
        StoredCredential { user, mechanism: 1, salt, stored_key, server_key, iterations: 4096 };
    let changes = vec![CredentialChange::Set(new)];
    rig.admin(Command::Security(SecurityCommand::AlterCredentials(changes)));
    rig.wait(1);
    assert_eq!(rig.image().decoy_key(), Some("ab"));
}

#[test]
fn every_leader_removes_expired_delegation_tokens() {
    use crate::metadata::security::{NewToken, SecurityCommand};
    let mut rig = Rig::active(ControllerSettings { token_check_ms: 1_000, ..settings() });
    for (id, period_ms) in [("expired", 1), ("valid", i64::MAX)] {
        let (id, owner, requester) = (id.into(), "User:a".into(), "User:a".into());
        let (renewers, now, lifetime_ms) = (Vec::new(), Timestamp(0), i64::MAX);
        let login_salt = None;
        let token =
            NewToken { id, owner, requester, login_salt, renewers, now, lifetime_ms, period_ms };
        rig.admin(Command::Security(SecurityCommand::CreateToken(Box::new(token))));
    }
    rig.fail_over();
    assert_eq!(rig.image().token_count(), 2);
    rig.wait(2_000);
    assert!(rig.image().tokens().map(|token| token.id.as_str()).eq(["valid"]));
}
