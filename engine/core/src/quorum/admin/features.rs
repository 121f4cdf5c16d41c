//! Feature levels in a cluster. A new level needs the support of every voter, every other
//! running controller and every registered broker, fenced or not.

use std::ops::RangeInclusive;

use crate::metadata::command::FeatureUpdate;
use crate::metadata::image::{Features, KRAFT_VERSION, METADATA_VERSION};
use crate::metadata::protection::{PROTECTION, is_protected};
use crate::metadata::record::{BrokerId, ConfigRecord, ConfigResource};
use crate::metadata::refusal::{FeatureFault, FeatureRefusal};
use crate::metadata::registration::cluster_features;
use crate::metadata::{Image, Record, clear_elr, features};
use crate::quorum::draft::Draft;
use crate::quorum::partitions::ELR_VERSION;
use crate::settings::cluster::{
    COPIES_LEVEL, CORELOG_HISTORY, CORELOG_LEVELS, CORELOG_VERSION, HISTORY_LEVEL, SCHEDULE_LEVEL,
    finalized_level,
};
use crate::settings::controller::{KRAFT_LEVEL, MIN_ISR};
use crate::{mirror, schedule, tiered};

/// The other controllers, each with the features that it has reported for this decision; `None`
/// for a silent voter. Registrations would not do: a controller registers only when it leads, and
/// may run another release since.
pub(crate) type VoterFeatures<'a> = [(BrokerId, Option<&'a Features>)];

/// The lowest `metadata.version` with the versions of the records that a controller writes.
const OLDEST_WRITTEN: i16 = 30;

/// The features that a controller can finalize, with their levels.
pub fn controller_features() -> impl Iterator<Item = (&'static str, RangeInclusive<i16>)> {
    cluster_features().map(|(name, levels)| match name {
        METADATA_VERSION => (name, OLDEST_WRITTEN..=*levels.end()),
        KRAFT_VERSION => (name, KRAFT_LEVEL..=KRAFT_LEVEL),
        _ => (name, levels),
    })
}

/// Enables eligible leader replicas, and writes the configs that they need.
pub fn enable_elr(draft: &mut Draft<'_>) {
    let mut records = elr_preconditions(draft);
    records.push(Record::FeatureLevel { name: ELR_VERSION.to_owned(), level: 1 });
    draft.write_together(records);
}

/// The records of all updates, or none.
pub(super) fn decide(
    draft: &Draft<'_>,
    updates: &[FeatureUpdate],
    voters: &VoterFeatures<'_>,
) -> (Vec<Record>, Result<(), FeatureRefusal>) {
    let image = draft.image();
    let current = |name: &str| match name {
        KRAFT_VERSION => KRAFT_LEVEL,
        _ => image.features().get(name).copied().unwrap_or(0),
    };
    let purges = updates.iter().any(|update| update.name == CORELOG_HISTORY);
    let (levels, result) = features::decide_with(updates, current, |update, now| {
        let own = [(CORELOG_VERSION, CORELOG_LEVELS), (CORELOG_HISTORY, 0..=0)];
        let mut all = controller_features().chain(own);
        let supported = all.find(|(name, _)| *name == update.name);
        features::check(update, now, supported.map(|(_, levels)| levels))?;
        if update.level == now {
            return Ok(());
        } else if update.name == CORELOG_VERSION {
            check_own_level(image, update.level)?;
            check_history(image, update.level, purges)?;
        }
        let asked = voters.iter().filter(|(_, report)| report.is_some() || !update.is_downgrade);
        check_nodes(image, &Vec::from_iter(asked.copied()), &update.name, update.level)
    });
    let enables_elr = levels.iter().any(
        |record| matches!(record, Record::FeatureLevel { name, level: 1.. } if name == ELR_VERSION),
    );
    let mut records = if enables_elr { elr_preconditions(draft) } else { Vec::new() };
    records.extend(levels);
    (records, result)
}

/// What an older broker would harm: it would let clients write to a mirrored topic, and take the
/// local start of a tiered log for the log start.
pub(crate) fn in_use(image: &Image) -> Option<String> {
    let mut topics = image.topics_by_id();
    match topics.find(|topic| mirror::mirror_of(topic).is_some() || tiered::is_tiered(topic)) {
        Some(topic) => Some(format!("the topic {} is mirrored or tiered", topic.name)),
        None => tiered::is_restoring(image).then(|| "the cluster is being restored".to_owned()),
    }
}

fn check_own_level(image: &Image, level: i16) -> Result<(), FeatureFault> {
    if level < SCHEDULE_LEVEL.min(finalized_level(image))
        && let Some(topic) = schedule::any_holding(image)
    {
        return Err(FeatureFault::InUse(format!(
            "the topic {topic} has {}; let its records be sent, and then unset that",
            schedule::TARGET
        )));
    }
    if level < HISTORY_LEVEL.min(finalized_level(image))
        && let Some(topic) = image.topics_by_id().find(|topic| is_protected(topic))
    {
        let why = format!("the topic {} has {PROTECTION}; first unset that", topic.name);
        return Err(FeatureFault::InUse(why));
    }
    match level {
        0 => in_use(image).map_or(Ok(()), |why| {
            Err(FeatureFault::InUse(format!(
                "{why}, which needs the present level; first promote mirrored topics, turn tiering \
                 off, and let a restore finish"
            )))
        }),
        COPIES_LEVEL if finalized_level(image) > level => Err(FeatureFault::InUse(
            "the brokers would raise it again; to admit older nodes, lower it to 0".to_owned(),
        )),
        COPIES_LEVEL.. => Ok(()),
        _ => Err(FeatureFault::Unsupported(COPIES_LEVEL..=*CORELOG_LEVELS.end())),
    }
}

/// Below [`HISTORY_LEVEL`] the brokers delete the history. Kafka's "unsafe" downgrade is no order
/// for that: it speaks of metadata, and scripts pass it without knowing of a history.
fn check_history(image: &Image, level: i16, purges: bool) -> Result<(), FeatureFault> {
    let ends_it = level < HISTORY_LEVEL && finalized_level(image) >= HISTORY_LEVEL;
    if ends_it && tiered::has_backup_objects(image) && !purges {
        return Err(FeatureFault::InUse(format!(
            "that would delete the history of the backups; first restore what you need from \
             `corelog topic history`, then run `corelog feature downgrade {CORELOG_VERSION}=0 \
             --purge-history`"
        )));
    }
    Ok(())
}

pub(super) fn check_nodes(
    image: &Image,
    voters: &VoterFeatures<'_>,
    feature: &str,
    level: i16,
) -> Result<(), FeatureFault> {
    // A node that does not name a feature supports it only at level 0.
    let other_levels = |features: &Features| {
        let named = features.iter().find(|(name, _)| **name == *feature);
        let levels = named.map_or(0..=0, |(_, levels)| levels.clone());
        (!levels.contains(&level)).then_some(levels)
    };
    for broker in image.brokers() {
        if let Some(levels) = other_levels(&broker.features) {
            return Err(FeatureFault::Broker(broker.id, levels));
        }
    }
    for &(id, features) in voters {
        if let Some(levels) = features.and_then(other_levels) {
            return Err(FeatureFault::Controller(id, levels));
        } else if features.is_none() {
            return Err(FeatureFault::SilentVoter(id));
        }
    }
    Ok(())
}

/// Sets `min.insync.replicas` of all brokers.
pub(crate) fn min_isr_record(value: String) -> Record {
    Record::Config(ConfigRecord {
        resource: ConfigResource::Broker,
        resource_name: String::new(),
        name: MIN_ISR.to_owned(),
        value: Some(value),
    })
}

/// The records that give `min.insync.replicas` at most one value for all brokers. They also clear
/// the ELRs that remain from before the feature was disabled, whose members may have missed records
/// since.
fn elr_preconditions(draft: &Draft<'_>) -> Vec<Record> {
    let (image, mut records) = (draft.image(), Vec::new());
    if let Some(value) = draft.settings().min_insync_replicas
        && !image.broker_configs(None).contains_key(MIN_ISR)
    {
        records.push(min_isr_record(value.to_string()));
    }
    // An unregistered broker keeps its configs. Those of brokers precede the first topic.
    for record in image.records().take_while(|record| !matches!(record, Record::Topic { .. })) {
        if let Record::Config(config) = record
            && config.resource == ConfigResource::Broker
            && !config.resource_name.is_empty()
            && config.name == MIN_ISR
        {
            records.push(Record::Config(ConfigRecord { value: None, ..config }));
        }
    }
    if has_elrs(image) {
        records.push(clear_elr::record(None));
    }
    records
}

fn has_elrs(image: &Image) -> bool {
    let partitions = image.topics().flat_map(|topic| topic.partitions_from(0));
    let mut states = partitions.filter_map(|partition| image.partition(partition));
    states.any(|one| !one.eligible_leaders.is_empty() || !one.last_eligible_leaders.is_empty())
}
