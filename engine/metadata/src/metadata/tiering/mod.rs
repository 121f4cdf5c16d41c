//! Decides the commands that brokers send for tiered storage, backups and a restore.

mod command;
mod restore;
mod restored_topic;

use std::collections::BTreeMap;

use crate::id::LeaderEpoch;
use crate::metadata::image::{Image, tiered};
use crate::metadata::placer::Placer;
use crate::metadata::record::{MAX_STRING, Record};
use crate::metadata::{changes, holds};

pub use command::{LeaderHold, RestoredTopic, TieringCommand};
pub use restore::is_restorable;
pub use restored_topic::name_fault;

/// The highest epoch that a command may ask for, which leaves room for later elections.
const MAX_EPOCH: i32 = 2_000_000_000;

/// The refusal of an operator's [`LeaderHold`] whose epoch is over.
pub const STALE_EPOCH: &str = "a leader has changed meanwhile; run the command again";

/// The records of a command, or none and the reason with its remedy.
pub fn decide(
    placer: &mut dyn Placer,
    image: &Image,
    command: &TieringCommand,
) -> (Vec<Record>, Result<(), String>) {
    let records = match command {
        TieringCommand::SetConfigs(configs) => set_configs(image, configs),
        TieringCommand::Hold(all) => hold(image, all),
        TieringCommand::Release(partition, epoch) => {
            Ok(Vec::from_iter(holds::release(image, *partition, *epoch)))
        }
        TieringCommand::BeginRestore { owner, marker } => restore::begin(image, owner, marker),
        TieringCommand::BeginTopic(topic, origin) => check_epoch(topic.leader_epoch)
            .and_then(|()| restored_topic::begin(placer, image, topic, origin)),
        TieringCommand::OpenTopic(id, configs) => restored_topic::open(image, *id, configs),
        TieringCommand::RecordChanges(pages) => Ok(changes::add_once(image, pages)),
        _ if !tiered::is_restoring(image) => {
            Err("no restore is running; start one with `corelog cluster restore`".to_owned())
        }
        TieringCommand::RestoreTopic(topic) => {
            check_epoch(topic.leader_epoch).and_then(|()| restore::topic(placer, image, topic))
        }
        TieringCommand::Restore(records) => restore::records(image, records),
    };
    match records {
        Ok(records) if records.iter().any(is_too_long) => {
            (Vec::new(), Err(format!("a config has more than {MAX_STRING} bytes")))
        }
        Ok(records) => (records, Ok(())),
        Err(why) => (Vec::new(), Err(why)),
    }
}

fn is_too_long(record: &Record) -> bool {
    let Record::Config(config) = record else { return false };
    config.value.iter().chain([&config.name]).any(|text| text.len() > MAX_STRING)
}

fn set_configs(image: &Image, configs: &[(String, Option<String>)]) -> Result<Vec<Record>, String> {
    let mut records = Vec::new();
    for (name, value) in BTreeMap::from_iter(configs.iter().cloned()) {
        let present = image.tiering_configs().get(&name);
        if !tiered::is_reserved(&name) {
            return Err(format!("{name:?} is no reserved config; use IncrementalAlterConfigs"));
        } else if present == value.as_ref() {
            continue;
        } else if name == tiered::OWNER && present.is_some() {
            return Err("the cluster already has another name in its store".to_owned());
        } else if name == tiered::RESTORING && present.is_none() {
            return Err("the restore has ended".to_owned());
        }
        records.push(tiered::config_record(&name, value.as_deref()));
    }
    Ok(records)
}

fn hold(image: &Image, all: &[LeaderHold]) -> Result<Vec<Record>, String> {
    all.iter().try_for_each(|one| check_epoch(one.least))?;
    // An operator could not tell later elections from the hold and the release.
    let is_stale = |one: &LeaderHold| {
        image.partition(one.partition).is_some_and(|it| it.epochs.leader != one.epoch)
    };
    if all.iter().all(|one| one.least == LeaderEpoch(0)) && all.iter().any(is_stale) {
        return Err(STALE_EPOCH.to_owned());
    }
    let distinct = BTreeMap::from_iter(all.iter().map(|one| (one.partition, one))).into_values();
    Ok(distinct.filter_map(|one| holds::hold(image, one.partition, one.epoch, one.least)).collect())
}

fn check_epoch(LeaderEpoch(epoch): LeaderEpoch) -> Result<(), String> {
    match epoch {
        0..=MAX_EPOCH => Ok(()),
        _ => Err(format!("the leader epoch {epoch} is not between 0 and {MAX_EPOCH}")),
    }
}
