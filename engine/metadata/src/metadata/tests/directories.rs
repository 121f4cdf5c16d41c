//! The directories of a single node's new partitions.

use proptest::prelude::*;

use super::decide::{controller, create, id, topic};
use crate::id::PartitionIndex;
use crate::metadata::command::{Command, CreatePartitions, Growth, Limits, Mode, NewTopic};
use crate::metadata::controller::Controller;
use crate::metadata::record::DirectoryId;

fn apply(controller: &mut Controller, mut command: Command) {
    if let Command::CreateTopics(creation) = &mut command {
        creation.limits = Limits::of(10_000);
    }
    let decision = controller.decide(&command);
    assert!(!decision.records.is_empty(), "{decision:?}");
    controller.replay(&decision.records).unwrap();
}

fn spread(counts: impl Iterator<Item = u64> + Clone) -> u64 {
    counts.clone().max().unwrap() - counts.min().unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn each_topic_and_all_together_are_even(
        (directories, old) in (1..7u8, 0..20i32),
        topics in prop::collection::vec((1..14i32, 0..4i32), 1..20),
    ) {
        let ids = Vec::from_iter((0..directories).map(|id| DirectoryId([100 + id; 16])));
        // The first directory has these from before the others were added.
        let mut controller = controller().using(ids[..1].to_vec());
        if old > 0 {
            apply(&mut controller, create(vec![NewTopic { partitions: old, ..topic("old", 3) }]));
        }
        let mut controller = controller.using(ids.clone());
        for (number, (partitions, _)) in (10..).zip(&topics) {
            let new = NewTopic { partitions: *partitions, ..topic(&format!("t{number}"), number) };
            apply(&mut controller, create(vec![new]));
        }
        let totals = controller.image().directories();
        let totals = spread(ids.iter().map(|id| totals.get(id).copied().unwrap_or(0)));
        prop_assert!(totals <= old.max(1) as u64);
        for (number, (partitions, more)) in (10..).zip(topics) {
            if more > 0 {
                let (name, partitions) = (format!("t{number}").into(), partitions + more);
                let topics = vec![Growth { name, partitions, assignments: None }];
                let limits = Limits::of(10_000);
                let growth = CreatePartitions { topics, mode: Mode::Apply, limits };
                apply(&mut controller, Command::CreatePartitions(growth));
            }
            let topic = controller.image().topic_by_id(id(number)).unwrap();
            let all = (0..topic.partitions).map(|index| topic.directory(PartitionIndex(index)));
            let count = |id| all.clone().filter(|one| one.as_ref() == Some(id)).count() as u64;
            prop_assert!(spread(ids.iter().map(count)) <= 1);
        }
    }
}
