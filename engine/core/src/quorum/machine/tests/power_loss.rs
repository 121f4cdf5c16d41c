//! All machines lose power, and their brokers return in different states.

use super::*;

/// A new leader of the quorum, for brokers of which the last in the ISR is the only eligible one.
fn after_power_loss() -> Rig {
    let mut rig = Rig::cluster(ControllerSettings { min_insync_replicas: Some(1), ..settings() });
    rig.fail_over();
    rig
}

fn clean_return(rig: &Rig, id: i32) -> BrokerRegistration {
    BrokerRegistration { previous_epoch: Some(rig.broker_epoch(id)), ..registration(id, 2) }
}

#[test]
fn intact_brokers_lead_without_one_that_stays_away_or_has_doubts() {
    for (resumes, has_doubts) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut rig = after_power_loss();
        rig.wait(500);
        let calls = [1, 2].map(|id| match resumes {
            true => rig.send(rig.heartbeat(id, |beat| beat.wants_fence = true)),
            false => rig.send(Request::Register(Box::new(clean_return(&rig, id)))),
        });
        assert!(!has_doubts || rig.register(registration(3, 2)).is_err());
        rig.wait(2_400);
        assert!(calls.iter().all(|call| rig.is_waiting(*call)) && rig.fenced().is_empty());
        rig.wait(100);
        assert!(calls.iter().all(|call| rig.response(*call).is_ok()));
        if has_doubts {
            rig.join(registration(3, 2));
        }
        for id in [1, 2] {
            rig.beat(id, |_| {});
        }
        let unclean = rig.status().counters.unclean_elections;
        assert_eq!((rig.partition(), unclean), ((1, vec![1], vec![]), 0), "{resumes} {has_doubts}");
    }
}

#[test]
fn rebooted_brokers_stay_eligible_beside_a_java_broker_with_a_longer_session() {
    let mut rig = Rig::active(ControllerSettings { min_insync_replicas: Some(1), ..settings() });
    let mut java = registration(3, 1);
    java.features.retain(|(name, _)| name != CORELOG_VERSION);
    for request in [registration(1, 1), registration(2, 1), java] {
        rig.join(request);
    }
    rig.admin(create_topic(1, &[&[1, 2, 3]]));
    rig.fail_over();
    for _ in 0..settings().session_ms / 500 {
        for id in [1, 2] {
            let request = clean_return(&rig, id);
            let rebooted = BrokerRegistration { has_previous_ended: false, ..request };
            assert!(rig.register(rebooted).is_err());
        }
        rig.wait(500);
    }
    assert_eq!(rig.partition(), (-1, vec![], vec![1, 2, 3]));
}

#[test]
fn a_departure_waits_only_until_the_other_brokers_are_heard_from() {
    let mut rig = after_power_loss();
    let [first, retry] =
        [(); 2].map(|()| rig.send(rig.heartbeat(1, |beat| beat.wants_fence = true)));
    rig.beat(2, |_| {});
    assert!(rig.response(first).is_err() && rig.is_waiting(retry));
    rig.beat(3, |_| {});
    assert!(rig.response(retry).is_ok() && rig.fenced() == [1]);
}

#[test]
fn a_waiting_departure_ends_with_its_connection_or_the_leadership() {
    let ends: [fn(&mut Rig); 2] =
        [|rig| rig.step(Event::Disconnected(ConnectionId(1))), |rig| rig.follow(None)];
    for end in ends {
        let mut rig = after_power_loss();
        let call = rig.send(rig.heartbeat(1, |beat| beat.wants_fence = true));
        end(&mut rig);
        assert!(rig.response(call).is_err());
    }
}

#[test]
fn any_of_the_brokers_that_expired_together_is_elected_cleanly() {
    for first in 1..=3 {
        let mut rig = after_power_loss();
        rig.wait(3_000);
        assert_eq!(rig.partition(), (-1, vec![], vec![1, 2, 3]));
        rig.join(clean_return(&rig, first));
        // Its ISR has the minimum, so the others lack the next committed record.
        let unclean = rig.status().counters.unclean_elections;
        assert_eq!((rig.partition(), unclean), ((first, vec![first], vec![]), 0));
    }
}

#[test]
fn sessions_begin_when_the_controller_is_active() {
    let mut rig = Rig::cluster(settings());
    rig.follow(None);
    rig.lead();
    for _ in 0..50 {
        rig.ms += 100;
        rig.step(Event::Timer);
    }
    rig.commit();
    rig.wait(2_900);
    assert_eq!(rig.fenced(), []);
    rig.wait(100);
    assert_eq!(rig.fenced(), [1, 2, 3]);
}

#[test]
fn refused_registrations_do_not_extend_the_previous_session() {
    let mut rig = Rig::cluster(settings());
    for _ in 0..6 {
        let invalid = BrokerRegistration { directories: Vec::new(), ..clean_return(&rig, 1) };
        assert!(rig.register(invalid).is_err());
        rig.run(500, &[2, 3]);
    }
    assert_eq!(rig.fenced(), [1]);
}
