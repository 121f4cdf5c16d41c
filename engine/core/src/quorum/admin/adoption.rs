//! Starts new leader epochs for a mirrored topic whose leaders are about to set records aside.
//! Followers then find the truncation as they do after an unclean election.

use crate::id::PartitionIndex;
use crate::metadata::command::{Alteration, Configured};
use crate::metadata::record::{BrokerId, PartitionChange};
use crate::metadata::{Image, Record};
use crate::mirror::{ADOPTED, NAME};

/// The records that follow an accepted change of configs.
pub(super) fn new_epochs(image: &Image, Alteration { of, from, to }: &Alteration) -> Vec<Record> {
    let stays_mirrored = from.contains_key(NAME) && to.contains_key(NAME);
    let topic = match of {
        Configured::Topic(name) if stays_mirrored && from.get(ADOPTED) != to.get(ADOPTED) => {
            image.topic(name)
        }
        _ => None,
    };
    let Some(topic) = topic else { return Vec::new() };
    let changes = (0..topic.partitions).map(PartitionIndex).filter_map(|index| {
        let leader = topic.partition(index)?.leader;
        let change =
            PartitionChange { leader: Some(leader), ..PartitionChange::of(topic.id, index) };
        (leader != BrokerId::NONE).then_some(Record::PartitionChange(change))
    });
    changes.collect()
}
