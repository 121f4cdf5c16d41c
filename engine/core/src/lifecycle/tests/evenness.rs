//! How even a broker's directories are, for the replicas of any cluster.

use std::sync::Arc;

use proptest::prelude::*;

use super::controller::{Controller, INCARNATION, ME, first_start};
use crate::id::{Instant, PartitionIndex, TopicId};
use crate::lifecycle::directories::Directories;
use crate::lifecycle::{Action, Step};
use crate::metadata::record::{Broker, BrokerId, DirectoryId, PartitionChange, PartitionRecord};
use crate::metadata::{Record, first_state};
use crate::placement::{Placement, UNASSIGNED};

struct Run {
    machine: Directories,
    controller: Controller,
    ids: Vec<DirectoryId>,
    now: Instant,
}

impl Run {
    fn new(directories: u8) -> Run {
        let ids = Vec::from_iter((0..directories).map(|id| DirectoryId([100 + id; 16])));
        let mut controller = Controller::new();
        controller.admit(ME, INCARNATION, &ids);
        let machine = Directories::new(&Arc::new(first_start()), Vec::new(), None, None);
        Run { machine, controller, ids, now: Instant(0) }
    }

    /// Gives a topic further partitions, whose replicas go round the brokers.
    fn grow(&mut self, number: u8, more: u32, (brokers, factor): (u32, u32)) {
        let id = TopicId([number; 16]);
        let known = self.controller.image.topic_by_id(id).map(|topic| topic.partitions);
        if known.is_none() {
            self.controller.append(Record::Topic { name: number.to_string().into(), id });
        }
        for index in known.unwrap_or(0)..known.unwrap_or(0) + more {
            let broker = |n: u32| BrokerId((1 + (u32::from(number) + index + n) % brokers) as i32);
            let replicas = Vec::from_iter((0..factor).map(broker));
            let leader = Broker { id: replicas[0], directory: UNASSIGNED };
            self.controller.append(Record::Partition(PartitionRecord {
                directories: vec![UNASSIGNED; replicas.len()],
                isr: replicas.clone(),
                replicas,
                ..first_state(leader, id, PartitionIndex(index))
            }));
        }
    }

    /// Runs the machine until it rests. The metadata show its choices only if they `are_recorded`.
    fn assign(&mut self, are_recorded: bool) {
        let (image, shards) = (self.controller.image.clone(), self.ids.len() as u16);
        let placement = Placement::new(ME, shards, self.ids.clone().into(), image.clone());
        let placement = placement.in_cluster(true);
        loop {
            let mut step = Step::at(self.now);
            self.machine.advance(&image, &placement, &mut step);
            match (step.actions.pop(), step.wake) {
                (Some(Action::Assign(replicas)), _) => {
                    for (at, id) in replicas.into_iter().filter(|_| are_recorded) {
                        let all = image.partition(at).unwrap().replicas.iter();
                        let all = all.map(|one| if *one == ME { id } else { UNASSIGNED });
                        let change = PartitionChange::of(at.topic, at.index);
                        let change = PartitionChange { directories: Some(all.collect()), ..change };
                        self.controller.append(Record::PartitionChange(change));
                    }
                    self.machine.on_assigned(Ok(()), &mut step);
                }
                (_, Some(wake)) => self.now = wake,
                (_, None) => return,
            }
        }
    }

    /// The greatest differences between two directories: of their leaders, and of their replicas.
    fn spreads(&self, of: impl Fn(TopicId) -> bool) -> [usize; 2] {
        let mut counts = [vec![0; self.ids.len()], vec![0; self.ids.len()]];
        for topic in self.controller.image.topics().filter(|topic| of(topic.id)) {
            for index in (0..topic.partitions).map(PartitionIndex) {
                let own = topic.replicas(index).enumerate().find(|(_, (one, _))| *one == ME);
                let Some((position, (_, id))) = own else { continue };
                let at = self.ids.iter().position(|one| Some(*one) == id).expect("it is assigned");
                counts[0][at] += usize::from(position == 0);
                counts[1][at] += 1;
            }
        }
        counts.map(|all| all.iter().max().unwrap() - all.iter().min().unwrap())
    }
}

fn cluster() -> impl Strategy<Value = (u32, u32)> {
    (1..7u32).prop_flat_map(|brokers| (Just(brokers), 1..=brokers.min(4)))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn the_leaders_and_the_replicas_of_a_topic_differ_by_one_however_it_has_grown(
        (directories, cluster) in (1..7u8, cluster()),
        steps in prop::collection::vec((10..14u8, 1..40u32, any::<bool>()), 1..8),
    ) {
        let mut run = Run::new(directories);
        for (number, more, is_recorded) in steps.into_iter().chain([(9, 1, true)]) {
            run.grow(number, more, cluster);
            run.assign(is_recorded);
        }
        for topic in run.controller.image.topics() {
            let spreads = run.spreads(|id| id == topic.id);
            prop_assert!(spreads.iter().all(|spread| *spread <= 1), "{:?}", spreads);
        }
    }

    #[test]
    fn many_small_topics_are_even_together(
        (directories, cluster, largest) in (1..7u8, cluster(), 1..6u32),
        sizes in prop::collection::vec(0..60u32, 100),
        at_once in 1..8usize,
    ) {
        let sizes = sizes.into_iter().map(|size| 1 + size % largest);
        let spreads = spreads_after(directories, cluster, sizes, at_once);
        prop_assert!(spreads.iter().all(|spread| *spread <= 1), "{:?}", spreads);
    }
}

/// The spreads of new topics with these numbers of partitions, of which a pass finds `at_once`.
fn spreads_after(
    directories: u8,
    cluster: (u32, u32),
    sizes: impl Iterator<Item = u32>,
    at_once: usize,
) -> [usize; 2] {
    let mut run = Run::new(directories);
    for topics in Vec::from_iter((10..).zip(sizes)).chunks(at_once) {
        topics.iter().for_each(|(number, size)| run.grow(*number, *size, cluster));
        run.assign(true);
    }
    run.spreads(|_| true)
}

/// If each replica is placed by itself, these make one directory's leaders drift from another's.
#[test]
fn no_series_of_small_topics_makes_leaders_drift() {
    let mixed = [
        "14432111221112211132114522234444212513231154521541",
        "11434235525251135544343433315414453532445215511423",
    ];
    // Directories, brokers and replication factor, and a digit for each topic's partitions.
    let rows =
        [(2, (5, 3), mixed.concat()), (2, (3, 3), "545".repeat(20)), (3, (3, 3), "354".repeat(20))];
    for (directories, cluster, sizes) in rows {
        let digits = sizes.bytes().map(|digit| u32::from(digit - b'0'));
        let spreads = spreads_after(directories, cluster, digits, 1);
        assert!(spreads.iter().all(|spread| *spread <= 1), "{spreads:?} for {sizes}");
    }
}
