//! A pass over the changed topics against one over all.

use std::collections::{BTreeMap, BTreeSet};

use super::controller::{Controller, DIRECTORY, ME};
use crate::id::{PartitionIndex, TopicId, TopicPartition};
use crate::lifecycle::survey::{Local, Survey, Surveyor};
use crate::metadata::record::{Broker, BrokerId, DirectoryId, PartitionRecord};
use crate::metadata::{Record, first_state};
use crate::placement::{Placement, UNASSIGNED};

const SECOND: DirectoryId = DirectoryId([4; 16]);

fn topic_id(number: u16) -> TopicId {
    TopicId((u128::from(number) << 112).to_be_bytes())
}

#[derive(Default)]
struct Run {
    controller: Controller,
    surveyor: Surveyor,
    offline: BTreeSet<TopicPartition>,
}

impl Run {
    /// Creates or changes a topic on brokers 1 and 2, of which so many are in the ISR.
    fn set(&mut self, number: u16, directory: DirectoryId, in_sync: usize) {
        let id = topic_id(number);
        if self.controller.image.topic_by_id(id).is_none() {
            self.controller.append(Record::Topic { name: number.to_string().into(), id });
        }
        let state = first_state(Broker { id: ME, directory }, id, PartitionIndex(0));
        let replicas = vec![ME, BrokerId(2)];
        let isr = replicas[..in_sync].to_vec();
        self.controller.append(Record::Partition(PartitionRecord { replicas, isr, ..state }));
    }

    fn fail(&mut self, number: u16) {
        let partition = TopicPartition { topic: topic_id(number), index: PartitionIndex(0) };
        self.offline.insert(partition);
        self.surveyor.revisit(partition);
    }

    /// The findings of the next pass, and those of a first one.
    fn passes(&mut self) -> [Survey; 2] {
        let image = &self.controller.image;
        let placement = Placement::new(ME, 2, [DIRECTORY, SECOND].into(), image.clone());
        let local = Local {
            offline: &self.offline,
            chosen: &BTreeMap::new(),
            lost: &[],
            has_unusable_directories: false,
            placement: &placement.in_cluster(true),
            recovered: None,
        };
        [&mut self.surveyor, &mut Surveyor::default()].map(|surveyor| {
            let mut survey = Survey::default();
            surveyor.begin(image, 2, Some(1));
            while !surveyor.next_piece(&mut survey, local) {}
            survey.misplaced.sort();
            survey
        })
    }
}

#[test]
fn a_pass_after_one_change_is_short_and_finds_the_same() {
    let mut run = Run::default();
    (1..2000).for_each(|number| run.set(number, DIRECTORY, 2));
    run.passes();
    type Change = fn(&mut Run);
    let changes: [(&str, Change); 8] = [
        ("a new topic", |it| it.set(2000, UNASSIGNED, 2)),
        ("a smaller ISR", |it| it.set(7, DIRECTORY, 1)),
        ("nothing", |_| {}),
        ("an assignment", |it| it.set(2000, SECOND, 2)),
        ("an offline log", |it| it.fail(7)),
        ("a replaced disk", |it| it.set(90, DirectoryId([5; 16]), 2)),
        ("a deletion", |it| it.controller.append(Record::RemoveTopic(topic_id(7)))),
        ("an offline log of no topic", |it| it.fail(7)),
    ];
    for (name, change) in changes {
        change(&mut run);
        let [next, first] = run.passes();
        assert!(next.pieces * 20 < first.pieces, "{name}: {next:?}");
        let findings = |it: Survey| (it.counts, it.misplaced, it.waiting, it.is_dispensable);
        assert_eq!(findings(next), findings(first), "{name}");
    }
}
