//! K10: a published image is the controller's state at a committed offset.

use std::collections::BTreeMap;

use corelog_core::metadata::Image;
use corelog_core::metadata::image::PartitionEpochs;

use crate::sim::cluster::controller::{Batch, State};
use crate::sim::cluster::ensure;
use crate::sim::world::{Step, broken};

pub(crate) fn check_image(image: &Image, log: &[Batch]) -> Step<()> {
    let version = image.version() as i64;
    match log.binary_search_by_key(&version, |batch| batch.end.0) {
        Ok(at) => {
            let (state, features) = (&log[at].state, image.features().iter());
            let features =
                features.filter(|(name, level)| state.features.contains(&(name, **level)));
            ensure!(features.count() == state.features.len(), "K10: features differ at {version}");
            check_brokers(image, state)?;
            check_topics(image, state)
        }
        Err(_) if version == 0 => Ok(()),
        Err(_) => broken(format!("K10: no committed batch ends at offset {version}")),
    }
}

fn check_brokers(image: &Image, state: &State) -> Step<()> {
    ensure!(image.brokers().count() == state.brokers.len(), "K10: the brokers differ");
    for (id, expected) in &state.brokers {
        let found = image.broker(*id);
        let is_same = found.is_some_and(|found| {
            (found.epoch, found.incarnation) == (expected.epoch, expected.request.incarnation)
                && found.is_fenced == expected.is_fenced
                && found.is_shutting_down == expected.is_shutting_down
                && found.directories == expected.request.directories
        });
        ensure!(is_same, "K10: the image has {found:?}, the controller {expected:?}");
    }
    let mut configs = BTreeMap::clone(&image.broker_configs(None));
    configs.extend(image.tiering_configs().iter().map(|(name, it)| (name.clone(), it.clone())));
    ensure!(configs == state.configs, "K10: the brokers' configs differ");
    ensure!(image.next_producer_id().0 == state.next_producer_id, "K10: the producer ids differ");
    Ok(())
}

fn check_topics(image: &Image, state: &State) -> Step<()> {
    ensure!(image.partition_count() == state.partitions.len() as u64, "K10: the partitions differ");
    for (id, expected) in &state.topics {
        let found = image.topic(expected.name).map(|topic| (topic.id, &*topic.configs));
        ensure!(found == Some((*id, &expected.configs)), "K10: {found:?} is not {expected:?}");
    }
    for (id, expected) in &state.partitions {
        let found = image.partition(*id);
        let epochs = PartitionEpochs { leader: expected.leader_epoch, partition: expected.epoch };
        let replicas =
            image.topic_by_id(id.topic).into_iter().flat_map(|one| one.replicas(id.index));
        let directories = replicas.filter_map(|(_, directory)| directory);
        let is_same = found.is_some_and(|found| {
            (found.leader, found.epochs, found.recovery)
                == (expected.leader, epochs, expected.recovery)
                && (found.replicas, found.isr) == (&expected.replicas, &expected.isr)
                && (found.adding, found.removing) == (&expected.adding, &expected.removing)
                && found.eligible_leaders == expected.eligible
                && found.last_eligible_leaders == expected.last_leader.as_slice()
                && directories.eq(expected.directories.iter().copied())
        });
        ensure!(is_same, "K10: the image has {found:?} for {id:?}, the controller {expected:?}");
    }
    Ok(())
}
