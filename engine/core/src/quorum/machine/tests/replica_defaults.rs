//! Topics without a replication factor, and partitions without a `min.insync.replicas`.

use super::*;
use crate::metadata::replica_defaults::DEFAULT_MIN_ISR;
use crate::quorum::request::Reassignments;
use crate::settings::controller::MIN_ISR;

fn unset() -> ControllerSettings {
    ControllerSettings { min_insync_replicas: None, ..settings() }
}

/// The brokers 1 to 4, of which `other` does not apply the default.
fn cluster(other: i32, replicas: &[i32]) -> Rig {
    let mut rig = Rig::active(unset());
    for id in 1..=4 {
        let mut request = registration(id, 1);
        request.features.extend((id != other).then(|| (DEFAULT_MIN_ISR.to_owned(), 0..=1)));
        rig.join(request);
    }
    rig.admin(create_topic(1, &[replicas]));
    rig
}

fn fence(rig: &mut Rig, brokers: &[i32]) {
    for id in brokers {
        rig.beat(*id, |heartbeat| heartbeat.wants_fence = true);
    }
}

fn reassign(rig: &mut Rig, to: &[i32]) {
    let targets = vec![(PARTITION, Some(to.iter().copied().map(BrokerId).collect()))];
    rig.call(Request::Reassign(Reassignments { targets, may_change_factor: true, rate: None }))
        .unwrap();
}

#[test]
fn a_new_topic_waits_for_the_first_brokers() {
    // The brokers that register after the request, and the topic's replicas.
    for (later, replicas) in [(&[][..], 1), (&[2], 2), (&[2, 3], 3), (&[2, 3, 4], 3)] {
        let mut rig = Rig::active(unset());
        rig.join(registration(1, 1));
        let Command::CreateTopics(mut command) = create_topic(1, &[]) else { unreachable!() };
        command.defaults.replication_factor = None;
        let call = rig.send(Request::Admin(Command::CreateTopics(command)));
        rig.admin(create_topic(2, &[&[1]]));
        rig.run(2_000, &[1]);
        assert!(rig.is_waiting(call), "{later:?}");
        later.iter().for_each(|id| rig.join(registration(*id, 1)));
        assert_eq!(rig.is_waiting(call), later.len() < 2, "{later:?}");
        rig.run(10_500, &[&[1][..], later].concat());
        assert!(rig.response(call).is_ok());
        assert_eq!(rig.image().topic("t1").unwrap().replication_factor, replicas, "{later:?}");
    }
}

/// A request for a mirrored or tiered topic comes with the features of the voters.
#[test]
fn a_new_topic_waits_for_the_first_brokers_also_with_reports_of_features() {
    let mut rig = Rig::active(unset());
    rig.join(registration(1, 1));
    let Command::CreateTopics(mut command) = create_topic(1, &[]) else { unreachable!() };
    command.defaults.replication_factor = None;
    let call = rig.send(Request::AdminWithFeatures(Command::CreateTopics(command), Vec::new()));
    rig.run(2_000, &[1]);
    assert!(rig.is_waiting(call));
    [2, 3].into_iter().for_each(|id| rig.join(registration(id, 1)));
    rig.run(10_500, &[1, 2, 3]);
    assert!(rig.response(call).is_ok());
    assert_eq!(rig.image().topic("t1").unwrap().replication_factor, 3);
}

#[test]
fn an_elr_rests_on_the_default_minimum_only_if_every_replica_applies_it() {
    // The broker that does not, the replicas, and the ELR once broker 1 is alone in the ISR.
    type Row<'a> = (i32, &'a [i32], &'a [i32]);
    let rows: [Row<'_>; 5] = [
        (0, &[1, 2, 3], &[2]),
        (4, &[1, 2, 3], &[2]),
        (1, &[1, 2, 3], &[]),
        (3, &[1, 2, 3], &[]),
        (0, &[1, 2], &[]),
    ];
    for (other, replicas, elr) in rows {
        let mut rig = cluster(other, replicas);
        fence(&mut rig, &[3, 2]);
        assert_eq!(rig.partition(), (1, vec![1], elr.to_vec()), "{other} {replicas:?}");
    }
}

#[test]
fn replicas_that_are_being_added_do_not_raise_the_default_minimum() {
    let mut rig = cluster(0, &[1, 2]);
    reassign(&mut rig, &[1, 2, 3]);
    fence(&mut rig, &[2]);
    assert_eq!(rig.partition(), (1, vec![1], vec![]));
}

#[test]
fn a_controllers_file_gives_a_cluster_its_first_minimum() {
    for value in [None, Some(1), Some(3)] {
        let foundation = Foundation::new_cluster(&unset(), &[], Timestamp(1)).unwrap();
        let mut rig =
            Rig::founded(foundation, ControllerSettings { min_insync_replicas: value, ..unset() });
        rig.lead();
        rig.commit();
        let stored = rig.image().broker_configs(None).get(MIN_ISR).cloned();
        assert_eq!(stored, value.map(|value| value.to_string()));
    }
}
