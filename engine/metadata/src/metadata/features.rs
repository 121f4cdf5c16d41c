//! What becomes of a request to change the levels of features. The rules are those of Kafka's
//! `FeatureControlManager`.

use std::ops::RangeInclusive;

use crate::metadata::command::FeatureUpdate;
use crate::metadata::image::{Image, KRAFT_VERSION, METADATA_VERSION};
use crate::metadata::record::Record;
use crate::metadata::refusal::{FeatureFault, FeatureRefusal};
use crate::metadata::registration::SUPPORTED;

/// Kafka's features that can only be off here.
const ALWAYS_OFF: [&str; 2] = [KRAFT_VERSION, "eligible.leader.replicas.version"];

/// A record for each level that changes, if all of them can.
pub(super) fn decide(
    image: &Image,
    updates: &[FeatureUpdate],
) -> (Vec<Record>, Result<(), FeatureRefusal>) {
    let level = |name: &str| image.features().get(name).copied().unwrap_or(0);
    decide_with(updates, level, |update, now| check(update, now, supported(&update.name)))
}

/// The same with the caller's current levels, and its check of an update from such a level.
pub fn decide_with(
    updates: &[FeatureUpdate],
    current: impl Fn(&str) -> i16,
    check: impl Fn(&FeatureUpdate, i16) -> Result<(), FeatureFault>,
) -> (Vec<Record>, Result<(), FeatureRefusal>) {
    let mut records = Vec::new();
    for update in updates {
        let (name, level) = (update.name.clone(), update.level);
        let now = current(&name);
        if let Err(fault) = check(update, now) {
            return (Vec::new(), Err(FeatureRefusal { name, level, fault }));
        }
        if level != now {
            records.push(Record::FeatureLevel { name, level });
        }
    }
    (records, Ok(()))
}

/// Checks an update against the current level and the supported ones.
pub fn check(
    update: &FeatureUpdate,
    now: i16,
    supported: Option<RangeInclusive<i16>>,
) -> Result<(), FeatureFault> {
    let levels = supported.ok_or(FeatureFault::Unknown)?;
    match update.level {
        level if !levels.contains(&level) => Err(FeatureFault::Unsupported(levels)),
        level if level > now && update.is_downgrade => Err(FeatureFault::Higher(now)),
        level if level < now && !update.is_downgrade => Err(FeatureFault::Lower(now)),
        // Level 31 has changed no record.
        30 if now == 31 && update.name == METADATA_VERSION => Ok(()),
        level if level < now && update.name == METADATA_VERSION => Err(FeatureFault::LosesMetadata),
        _ => Ok(()),
    }
}

fn supported(name: &str) -> Option<RangeInclusive<i16>> {
    let levels = SUPPORTED.into_iter().find(|(other, _)| *other == name).map(|(_, levels)| levels);
    levels.or(ALWAYS_OFF.contains(&name).then_some(0..=0))
}
