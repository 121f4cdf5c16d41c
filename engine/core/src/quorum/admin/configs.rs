//! Config changes in a cluster. The controller stores the configs of brokers unchecked, except for
//! those that it reads itself.
//!
//! An eligible leader replica has every committed record only if all leaders and the controller
//! agree on `min.insync.replicas` (KIP-966). So while the feature is enabled, that config has a
//! cluster-wide value and no value per broker, and lowering it clears the ELRs. Kafka also clears
//! them when it rises, which can leave an offline partition without a clean leader.

use crate::metadata::command::{AlterConfigs, Alteration, Altered, Configured};
use crate::metadata::record::{ConfigRecord, ConfigResource};
use crate::metadata::refusal::AlterRefusal;
use crate::metadata::{Image, Record, alter, clear_elr};
use crate::quorum::partitions::{ELR_VERSION, has_elr};
use crate::quorum::settings::{DRAINED_NODES, MIN_ISR};

/// The records, and the result of each alteration.
pub(super) fn decide(
    image: &Image,
    command: &AlterConfigs,
) -> (Vec<Record>, Vec<Result<Altered, AlterRefusal>>) {
    let has_elr = has_elr(image);
    let (mut records, results) = alter::decide(image, command, |one| check(one, has_elr));
    // ELRs outlast their feature.
    let mut clearing =
        clear_elrs(image, if image.knows_feature(ELR_VERSION) { &records } else { &[] });
    records.append(&mut clearing);
    for (alteration, result) in command.alterations.iter().zip(&results) {
        records.extend(reload(alteration).filter(|_| *result == Ok(Altered::Done)));
    }
    (records, results)
}

fn check(Alteration { of, from, to }: &Alteration, has_elr: bool) -> Result<(), AlterRefusal> {
    let Configured::Broker(broker) = of else { return Ok(()) };
    let new_value = |name: &str| to.get(name).filter(|value| from.get(name) != Some(*value));
    let refuse = |config, why| Err(AlterRefusal::ClusterRule(config, why));
    match new_value(DRAINED_NODES) {
        Some(_) if broker.is_some() => {
            return refuse(DRAINED_NODES, "cannot be set per broker; set it cluster-wide");
        }
        Some(list) if !is_id_list(list) => {
            return refuse(DRAINED_NODES, "is not a list of node ids; give one such as 1,2");
        }
        _ => {}
    }
    let is_removed = from.contains_key(MIN_ISR) && !to.contains_key(MIN_ISR);
    match new_value(MIN_ISR) {
        Some(_) if has_elr && broker.is_some() => refuse(
            MIN_ISR,
            "cannot be set per broker while eligible leader replicas are enabled; set it \
             cluster-wide or per topic",
        ),
        Some(value) if !is_at_least(value, 1) => {
            refuse(MIN_ISR, "is not a positive integer; give 1 or more")
        }
        None if has_elr && broker.is_none() && is_removed => refuse(
            MIN_ISR,
            "must keep a cluster-wide value while eligible leader replicas are enabled; set \
             another value instead",
        ),
        _ => Ok(()),
    }
}

fn is_id_list(list: &str) -> bool {
    list.trim().is_empty() || list.split(',').all(|id| is_at_least(id, 0))
}

fn is_at_least(text: &str, min: i32) -> bool {
    text.trim().parse::<i32>().is_ok_and(|number| number >= min)
}

/// The records that clear the ELRs of the topics whose `min.insync.replicas` these records may
/// lower.
pub(super) fn clear_elrs(image: &Image, records: &[Record]) -> Vec<Record> {
    let number = |text: Option<&String>| text.and_then(|text| text.trim().parse::<i32>().ok());
    let default = number(image.broker_configs(None).get(MIN_ISR));
    let may_fall = |old: Option<i32>, new: Option<i32>| old.is_none() || new < old;
    let mut clearing = Vec::new();
    for record in records {
        if let Record::Config(ConfigRecord { resource, resource_name, name, value }) = record
            && name == MIN_ISR
        {
            let new = number(value.as_ref());
            let own = image.topic(resource_name).and_then(|it| number(it.configs.get(MIN_ISR)));
            match resource {
                ConfigResource::Topic if may_fall(own.or(default), new.or(default)) => {
                    clearing.push(clear_elr::record(Some(resource_name)));
                }
                ConfigResource::Broker if !resource_name.is_empty() || may_fall(default, new) => {
                    return vec![clear_elr::record(None)];
                }
                _ => {}
            }
        }
    }
    clearing
}

/// A Java broker reloads its key stores at any record about its own configs. Operators rely on
/// that when they set an unchanged path after replacing the file (KAFKA-14136).
fn reload(Alteration { of, from, to }: &Alteration) -> Option<Record> {
    let Configured::Broker(Some(broker)) = of else { return None };
    let (name, value) = to.first_key_value().filter(|_| from == to)?;
    Some(Record::Config(ConfigRecord {
        resource: ConfigResource::Broker,
        resource_name: broker.0.to_string(),
        name: name.clone(),
        value: Some(value.clone()),
    }))
}
