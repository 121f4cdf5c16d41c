//! What becomes of a request to give topics more partitions. The rules are those of Kafka's
//! `ReplicationControlManager.createPartitions`, but that internal topics never grow: Kafka lets
//! them, and loses what they keep.

use crate::id::PartitionIndex;
use crate::metadata::command::{Assignment, Cordoned, CreatePartitions, Growth, MAX_RECORDS};
use crate::metadata::create::check_assignments;
use crate::metadata::image::Image;
use crate::metadata::placer::Placer;
use crate::metadata::record::{BrokerId, Record};
use crate::metadata::refusal::{AssignmentFault, GrowRefusal};

/// Records of the new partitions, and what became of each topic.
pub fn decide(
    placer: &mut dyn Placer,
    image: &Image,
    command: &CreatePartitions,
) -> (Vec<Record>, Vec<Result<(), GrowRefusal>>) {
    let mut records = Vec::new();
    let grow = |growth| {
        let new = grow(placer, image, command, growth, records.len())?;
        records.extend(new);
        Ok(())
    };
    let results = command.topics.iter().map(grow).collect();
    (records, results)
}

/// The records of one topic's new partitions; `before` are those of topics before it.
fn grow(
    placer: &mut dyn Placer,
    image: &Image,
    command: &CreatePartitions,
    growth: &Growth,
    before: usize,
) -> Result<Vec<Record>, GrowRefusal> {
    let topic = image.topic(&growth.name).ok_or(GrowRefusal::UnknownTopic)?;
    if topic.is_internal() {
        return Err(GrowRefusal::Internal);
    }
    let (present, wanted) = (topic.partitions, growth.partitions);
    let all = u32::try_from(wanted).ok().filter(|all| *all > present);
    let all = all.ok_or(GrowRefusal::NoIncrease { present, wanted })?;
    let (partitions, factor) = (all - present, placer.replication_factor(topic));
    if let Some(assignments) = &growth.assignments {
        check_new(placer, assignments, partitions, factor)?;
    }
    if command.limits.cordoned == Cordoned::All {
        return Err(match growth.assignments {
            None => GrowRefusal::Cordoned,
            Some(_) => GrowRefusal::Assignment(AssignmentFault::Cordoned),
        });
    }
    if before + partitions as usize > MAX_RECORDS {
        return Err(GrowRefusal::TooMany(MAX_RECORDS));
    }
    let (there, limit) = (image.partition_count() + before as u64, command.limits.partitions);
    if there + u64::from(partitions) > limit {
        return Err(GrowRefusal::NoRoom { wanted: partitions, present: there, limit });
    }
    let replicas = match &growth.assignments {
        Some(assignments) => assignments.clone(),
        None => placer.place(topic.id, partitions, factor).map_err(GrowRefusal::Placement)?,
    };
    placer.reserve(&replicas).map_err(GrowRefusal::Placement)?;
    let state = |(index, replicas)| placer.record(topic.id, PartitionIndex(index), replicas);
    Ok((present..all).zip(replicas).map(state).map(Record::Partition).collect())
}

fn check_new(
    placer: &dyn Placer,
    assignments: &[Vec<BrokerId>],
    partitions: u32,
    factor: u16,
) -> Result<(), GrowRefusal> {
    if assignments.len() != partitions as usize {
        let assignments = assignments.len();
        return Err(GrowRefusal::AssignmentCount { partitions, assignments });
    }
    let numbered = (0..).zip(assignments);
    let numbered: Vec<_> = numbered
        .map(|(partition, brokers)| Assignment { partition, brokers: brokers.clone() })
        .collect();
    check_assignments(placer, &numbered, factor).map_err(GrowRefusal::Assignment)
}
