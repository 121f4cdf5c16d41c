//! Config changes in a cluster. The controller stores the configs of brokers unchecked, except for
//! those that it reads itself.
//!
//! An eligible leader replica has every committed record only if all leaders and the controller
//! agree on `min.insync.replicas` (KIP-966). So while the feature is enabled, that config has no
//! value per broker, and lowering it clears the ELRs. That is refused while it would leave an
//! offline partition without a clean leader. Kafka accepts it, and also clears them when it rises.

use std::collections::{BTreeMap, BTreeSet};

use crate::autopilot::settings as autopilot;
use crate::id::PartitionIndex;
use crate::metadata::changes;
use crate::metadata::command::{AlterConfigs, Alteration, Altered, Configured, Mode};
use crate::metadata::image::Configs;
use crate::metadata::record::{BrokerId, ConfigRecord, ConfigResource};
use crate::metadata::refusal::AlterRefusal;
use crate::metadata::replica_defaults::{self, REPLICAS};
use crate::metadata::{Image, Record, alter, clear_elr};
use crate::quorum::admin::adoption::new_epochs;
use crate::quorum::draft::Draft;
use crate::quorum::partitions::{ELR_VERSION, has_elr};
use crate::settings::controller::{DRAINED_NODES, MIN_ISR};

/// The records, and the result of each alteration.
pub(super) fn decide(
    draft: &Draft<'_>,
    command: &AlterConfigs,
) -> (Vec<Record>, Vec<Result<Altered, AlterRefusal>>) {
    let image = draft.image();
    let (mut records, results) = alter::decide(image, command, |one| {
        check(draft, one)?;
        cleared(image, command, one).map(drop)
    });
    for (one, result) in command.alterations.iter().zip(&results) {
        if *result == Ok(Altered::Done) {
            let scopes = cleared(image, command, one).unwrap_or_default();
            records.extend(scopes.into_iter().map(clear_elr::record));
            records.extend(reload(one));
            records.extend(new_epochs(image, one));
        }
    }
    (records, results)
}

fn check(draft: &Draft<'_>, Alteration { of, from, to }: &Alteration) -> Result<(), AlterRefusal> {
    let (has_elr, in_file) = (has_elr(draft.image()), draft.settings().min_insync_replicas);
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
    for name in autopilot::CONFIGS.into_iter().chain(changes::CONFIGS) {
        let value = new_value(name);
        let fault =
            if changes::CONFIGS.contains(&name) { changes::fault } else { autopilot::fault };
        let per_broker =
            value.and(*broker).map(|_| "cannot be set per broker; set it cluster-wide");
        if let Some(why) = per_broker.or_else(|| fault(name, value?)) {
            return refuse(name, why);
        }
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
        None if has_elr && broker.is_none() && is_removed && in_file.is_some() => refuse(
            MIN_ISR,
            "must keep a cluster-wide value while the active controller's file has one; set \
             another value instead, or remove it from the nodes' files first",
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

/// Whether an alteration may lower the minimum that the controller applies to some partition.
fn may_lower(image: &Image, Alteration { of, from, to }: &Alteration) -> bool {
    // ELRs outlast their feature.
    if from.get(MIN_ISR) == to.get(MIN_ISR) || !image.knows_feature(ELR_VERSION) {
        return false;
    }
    let number = |configs: &Configs| configs.get(MIN_ISR)?.trim().parse::<u32>().ok();
    let inherited = match of {
        Configured::Topic(_) => number(&image.broker_configs(None)),
        Configured::Broker(None) => None,
        Configured::Broker(Some(_)) => return true,
        Configured::Group(_) | Configured::ClientMetrics(_) => return false,
    };
    let most = if has_elr(image) { replica_defaults::min_isr(REPLICAS.into()) } else { u32::MAX };
    number(to).or(inherited).unwrap_or(1) < number(from).or(inherited).unwrap_or(most)
}

/// The topics whose ELRs one alteration of a command clears; `None` stands for all. If a partition
/// depends on its ELR, a cluster-wide change clears only the topics whose minimum it may lower.
fn cleared<'a>(
    image: &'a Image,
    command: &AlterConfigs,
    one: &'a Alteration,
) -> Result<Vec<Option<&'a str>>, AlterRefusal> {
    if !may_lower(image, one) {
        return Ok(Vec::new());
    }
    let checked = check_offline(image, scope(one));
    if checked.is_ok() || one.of != Configured::Broker(None) || !has_elr(image) {
        return checked.map(|()| vec![scope(one)]);
    }
    let altered = BTreeSet::from_iter(command.alterations.iter().filter_map(scope));
    let mut scopes = Vec::new();
    for topic in image.topics() {
        let name: &str = &topic.name;
        let mut states = (0..topic.partitions).filter_map(|at| topic.partition(PartitionIndex(at)));
        let may_fall = states.any(|state| {
            let has_eligible = state.eligible_leaders.len() + state.last_eligible_leaders.len() > 0;
            has_eligible
                && (one.from.contains_key(MIN_ISR) || replica_defaults::min_isr_of(&state) > 1)
        });
        if may_fall && (!topic.configs.contains_key(MIN_ISR) || altered.contains(name)) {
            check_offline(image, Some(name))?;
            scopes.push(Some(name));
        }
    }
    Ok(scopes)
}

/// The records that clear the ELRs whose minimum these records of a restore may lower.
pub(super) fn clear_elrs(image: &Image, records: &[Record]) -> Vec<Record> {
    let clear = |record: &Record| {
        let Record::Config(config) = record else { return None };
        let (of, from) = match config.resource {
            _ if config.name != MIN_ISR => return None,
            ConfigResource::Broker => (Configured::Broker(None), image.broker_configs(None)),
            _ => {
                let topic = image.topic(&config.resource_name)?;
                (Configured::Topic(topic.name.clone()), topic.configs.clone())
            }
        };
        let to = BTreeMap::from_iter(config.value.clone().map(|it| (MIN_ISR.to_owned(), it)));
        let alteration = Alteration { of, from, to: to.into() };
        may_lower(image, &alteration).then(|| clear_elr::record(scope(&alteration)))
    };
    records.iter().filter_map(clear).collect()
}

/// The topic whose ELRs a lower minimum clears; `None` for all topics.
fn scope(alteration: &Alteration) -> Option<&str> {
    if let Configured::Topic(name) = &alteration.of { Some(name) } else { None }
}

/// Refuses to clear the ELRs of one topic, or of all, while a partition depends on them. A sole
/// replica is elected without them.
fn check_offline(image: &Image, scope: Option<&str>) -> Result<(), AlterRefusal> {
    let all = scope.is_none().then(|| image.topics()).into_iter().flatten();
    for topic in all.chain(scope.and_then(|name| image.topic(name))) {
        let depends = |index: &u32| {
            topic.partition(PartitionIndex(*index)).is_some_and(|state| {
                let eligible = state.eligible_leaders.len() + state.last_eligible_leaders.len();
                state.leader == BrokerId::NONE && state.replicas.len() > 1 && eligible > 0
            })
        };
        if let Some(index) = (0..topic.partitions).find(depends) {
            return Err(AlterRefusal::Offline(topic.name.clone(), index));
        }
    }
    Ok(())
}

/// Makes the value of this controller's file that of a cluster without one, as in a new cluster.
/// If that must be refused, the next leader of the quorum tries again.
pub(crate) fn adopt_min_isr(draft: &mut Draft<'_>) {
    let from = draft.image().broker_configs(None);
    let Some(value) = draft.settings().min_insync_replicas else { return };
    if has_elr(draft.image()) && !from.contains_key(MIN_ISR) {
        let mut to = BTreeMap::clone(&from);
        to.insert(MIN_ISR.to_owned(), value.to_string());
        let alterations = vec![Alteration { of: Configured::Broker(None), from, to: to.into() }];
        let command = AlterConfigs { alterations, mode: Mode::Apply, max_groups: 0 };
        let (records, _) = decide(draft, &command);
        draft.write_together(records);
    }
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
