//! The creation, growth and deletion of topics.

use super::State::{Active, Cordoned, Drained, Fenced, ShuttingDown, TwoDirectories};
use super::{Cluster, directory, ids, topic_id};
use crate::id::PartitionIndex;
use crate::metadata::Refusal;
use crate::metadata::command::{
    Assignment, Clamp, Command, CreatePartitions, CreateTopics, Created, Defaults, Growth, Limits,
    MAX_RECORDS, Mode, NewTopic, Outcome, TopicRef,
};
use crate::metadata::record::BrokerId;
use crate::metadata::refusal::{AssignmentFault, CreateRefusal, GrowRefusal, PlacementFault};
use crate::placement::UNASSIGNED;

fn topic(partitions: i32, replication_factor: i16) -> NewTopic {
    let (assignments, configs) = Default::default();
    NewTopic {
        name: "t".into(),
        id: topic_id(0),
        partitions,
        replication_factor,
        assignments,
        configs,
    }
}

/// The partitions are listed in descending order.
fn assigned(partitions: &[&[i32]]) -> NewTopic {
    let assignment = |(partition, brokers): (usize, &&[i32])| Assignment {
        partition: partition as i32,
        brokers: ids(brokers),
    };
    let assignments = partitions.iter().enumerate().rev().map(assignment).collect();
    NewTopic { assignments, ..topic(-1, -1) }
}

fn creation(topics: Vec<NewTopic>, clamp: Clamp, mode: Mode) -> Command {
    let defaults = Defaults { partitions: 2, replication_factor: Some(3) };
    Command::CreateTopics(CreateTopics { topics, mode, defaults, clamp, limits: Limits::of(100) })
}

fn create(cluster: &mut Cluster, topic: NewTopic, clamp: Clamp) -> Result<Created, CreateRefusal> {
    match cluster.run(&creation(vec![topic], clamp, Mode::Apply)).0 {
        Ok(Outcome::Topics(mut results)) => results.remove(0).result,
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_replication_factor_is_bounded_by_the_uncordoned_brokers() {
    let too_few = |factor, brokers| Err(PlacementFault::TooFewBrokers { factor, brokers });
    // The brokers, the requested factor, the clamp, and the factor with the one before clamping.
    for (brokers, factor, clamp, expected) in [
        (vec![Active, Fenced, ShuttingDown], -1, Clamp::Off, Ok((3, None))),
        (vec![Active, Active, Cordoned], 3, Clamp::Off, too_few(3, 2)),
        (vec![Active, Fenced, Cordoned], 3, Clamp::On, Ok((2, Some(3)))),
        (vec![Drained], 1, Clamp::Off, Ok((1, None))),
        (vec![], 1, Clamp::On, too_few(1, 0)),
        (vec![Fenced, ShuttingDown, Cordoned], 1, Clamp::Off, Err(PlacementFault::NoActiveBroker)),
    ] {
        let mut cluster = Cluster::without_racks(&brokers);
        let created = create(&mut cluster, topic(-1, factor), clamp);
        let found = created.map(|one| (one.replication_factor, one.clamped_from));
        assert_eq!(found, expected.clone().map_err(CreateRefusal::Placement), "{brokers:?}");
        let stored = cluster.image.topic("t").map(|one| (one.partitions, one.replication_factor));
        assert_eq!(stored, expected.ok().map(|(factor, _)| (2, factor)), "{brokers:?}");
    }
}

#[test]
fn without_a_default_a_topic_gets_up_to_three_replicas() {
    for (brokers, replicas) in [
        (vec![Active], 1),
        (vec![Active, Active], 2),
        (vec![Active, Fenced, Active], 3),
        (vec![Active; 5], 3),
    ] {
        let mut cluster = Cluster::without_racks(&brokers);
        let command = creation(vec![topic(-1, -1)], Clamp::Off, Mode::Apply);
        let Command::CreateTopics(mut command) = command else { unreachable!() };
        command.defaults.replication_factor = None;
        cluster.run(&Command::CreateTopics(command)).0.unwrap();
        assert_eq!(cluster.image.topic("t").unwrap().replication_factor, replicas, "{brokers:?}");
    }
}

fn mixed() -> Cluster {
    Cluster::without_racks(&[Active, TwoDirectories, Fenced, ShuttingDown, Drained, Cordoned])
}

#[test]
fn a_manual_assignment_starts_with_its_active_brokers_in_sync() {
    // The replicas, the ISR and the leader of each partition.
    let table: [(&[i32], &[i32], i32); 4] = [
        (&[1, 0, 4], &[1, 0, 4], 1),
        (&[2, 3, 0], &[0], 0),
        (&[4, 2, 1], &[4, 1], 1),
        (&[3, 4, 2], &[4], 4),
    ];
    let mut cluster = mixed();
    let created = create(&mut cluster, assigned(&table.map(|row| row.0)), Clamp::Off).unwrap();
    assert_eq!((created.partitions, created.replication_factor), (4, 3));
    for (index, (replicas, isr, leader)) in (0..).zip(table) {
        let state = cluster.partition("t", index);
        let found = (state.replicas.to_vec(), state.isr.to_vec(), state.leader);
        assert_eq!(found, (ids(replicas), ids(isr), BrokerId(leader)));
    }
    let replicas = cluster.image.topic("t").unwrap().replicas(PartitionIndex(0));
    let directories: Vec<_> = replicas.filter_map(|(_, directory)| directory).collect();
    assert_eq!(directories, [UNASSIGNED, directory(0, 0), directory(4, 0)]);
}

#[test]
fn an_invalid_manual_assignment_is_refused() {
    use AssignmentFault::*;
    let table: [(&[&[i32]], AssignmentFault); 6] = [
        (&[&[0, 6]], UnknownBroker { partition: 0, broker: BrokerId(6) }),
        (&[&[0, 5]], CordonedBroker { partition: 0, broker: BrokerId(5) }),
        (&[&[0, 1, 0]], BrokerTwice { partition: 0, broker: BrokerId(0) }),
        (&[&[0], &[0, 1]], ReplicaCount { partition: 0, replicas: 1, factor: 2 }),
        (&[&[0, 1], &[2, 3]], NoActiveBroker { partition: 1 }),
        (&[&[]], NoBrokers { partition: 0 }),
    ];
    for (partitions, expected) in table {
        let refusal = create(&mut mixed(), assigned(partitions), Clamp::On).unwrap_err();
        assert_eq!(refusal, CreateRefusal::Assignment(expected));
    }
}

#[test]
fn new_partitions_get_the_target_replication_factor() {
    let count = AssignmentFault::ReplicaCount { partition: 0, replicas: 1, factor: 2 };
    let too_few = PlacementFault::TooFewBrokers { factor: 4, brokers: 3 };
    // The first partition's replicas, those that leave, a manual assignment, and the result.
    for (replicas, removing, manual, expected) in [
        (vec![0, 1], vec![], None, Ok(2)),
        (vec![2, 1, 0], vec![0], None, Ok(2)),
        (vec![0, 1], vec![], Some(vec![2, 0]), Ok(2)),
        (vec![0, 1], vec![], Some(vec![2]), Err(GrowRefusal::Assignment(count))),
        (vec![0, 1, 2, 3], vec![], None, Err(GrowRefusal::Placement(too_few))),
    ] {
        let mut cluster = Cluster::without_racks(&[Active; 3]);
        cluster.add_topic("t", |state| {
            (state.replicas, state.removing) = (ids(&replicas), ids(&removing));
        });
        let assignments = manual.map(|brokers| vec![ids(&brokers)]);
        let topics = vec![Growth { name: "t".into(), partitions: 2, assignments }];
        let command = CreatePartitions { topics, mode: Mode::Apply, limits: Limits::of(100) };
        let (outcome, _) = cluster.run(&Command::CreatePartitions(command));
        let Ok(Outcome::Grown(mut results)) = outcome else { panic!("{outcome:?}") };
        let found = results.remove(0).map(|()| cluster.partition("t", 1));
        assert_eq!(found.clone().map(|state| state.replicas.len()), expected, "{replicas:?}");
        assert!(found.iter().all(|state| state.leader != BrokerId(replicas[0])), "{found:?}");
    }
}

#[test]
fn a_validation_or_an_oversized_command_writes_nothing() {
    // Topics of 20 records each, the mode, and the number of records or the refusal.
    for (count, mode, expected) in [
        (MAX_RECORDS / 20, Mode::Apply, Ok(MAX_RECORDS)),
        (MAX_RECORDS / 20, Mode::ValidateOnly, Ok(0)),
        (MAX_RECORDS / 20 + 1, Mode::Apply, Err(Refusal::RecordsPerCommand(MAX_RECORDS))),
    ] {
        let numbered = |number: usize| NewTopic {
            name: number.to_string().into(),
            id: topic_id(number as u64),
            configs: (0..18).map(|key| (key.to_string(), Some(String::new()))).collect(),
            ..topic(1, 1)
        };
        let mut command = creation((0..count).map(numbered).collect(), Clamp::Off, mode);
        let Command::CreateTopics(create) = &mut command else { panic!("{command:?}") };
        create.limits = Limits::of(2_000);
        let (outcome, records) = mixed().run(&command);
        assert!(outcome.is_ok() || records.is_empty());
        assert_eq!(outcome.map(|_| records.len()), expected, "{count} {mode:?}");
    }
}

#[test]
fn a_topic_is_deleted_while_its_brokers_are_fenced() {
    let mut cluster = Cluster::without_racks(&[Fenced; 2]);
    cluster.add_topic("t", |_| {});
    let (_, records) = cluster.run(&Command::DeleteTopics(vec![TopicRef::ByName("t".into())]));
    assert_eq!((records.len(), cluster.image.topic_count()), (1, 0));
}
