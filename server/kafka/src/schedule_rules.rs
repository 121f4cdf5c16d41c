//! Who may give a topic a target, on a single node and on a controller. The scheduler reads the
//! topic and writes the target with its node's rights, so the sender needs both of those itself.
//!
//! The metadata check which topics may be targets.

use corelog_core::metadata::alter::new_target;
use corelog_core::metadata::command::{Alteration, Configured};
use corelog_core::metadata::name;
use corelog_core::mirror::{FAILOVERS, NAME, SEALED};
use corelog_core::schedule::{PAUSED, TARGET, target_in};
use corelog_core::tiered::is_true;
use corelog_wire::messages::create_topics::CreatableTopic;

use crate::mirror_rules::Sender;
use crate::translate::ApiError;

/// Whether a topic config belongs to scheduled delivery.
pub(crate) fn is_delivery_config(name: &str) -> bool {
    name.starts_with("delivery.")
}

/// Returns the change of configs, if the sender may use the target that it sets or resumes.
pub(crate) fn check_alteration(
    sender: &impl Sender,
    alteration: Alteration,
) -> Result<Alteration, ApiError> {
    if let Some((topic, target)) = new_target(&alteration) {
        check(sender, topic, target)?;
    } else if let Some((topic, target)) = resumed_copy(&alteration) {
        check(sender, topic, target).map_err(|error| {
            let why = format!(
                "The topic {topic} comes from a mirror or a backup, so ending its pause needs READ \
                 on it, and WRITE on its {TARGET}."
            );
            ApiError::new(error.code, why)
        })?;
    }
    Ok(alteration)
}

/// The sealed or restored topic whose pause a change ends, and its target. It got that target
/// without a check of any user's rights here, and may have been paused for that reason.
fn resumed_copy(Alteration { of, from, to }: &Alteration) -> Option<(&str, &str)> {
    let Configured::Topic(topic) = of else { return None };
    let is_copy = from.contains_key(SEALED) || from.contains_key(FAILOVERS);
    let resumes = is_true(from.get(PAUSED)) && !is_true(to.get(PAUSED));
    // While the topic is mirrored nothing is sent, and the seal decides about the pause.
    let target = target_in(to).filter(|_| is_copy && resumes && !from.contains_key(NAME))?;
    Some((&**topic, target))
}

/// Checks that the sender may set a new topic's target.
pub(crate) fn check_creation(
    sender: &impl Sender,
    wanted: &CreatableTopic,
) -> Result<(), ApiError> {
    let targets = wanted.configs.iter().filter(|config| *config.name == *TARGET);
    let mut targets = targets.filter_map(|config| config.value.as_deref());
    targets.try_for_each(|target| check(sender, &wanted.name, target.trim()))
}

/// The metadata refuse a name that no topic can have, and say why.
fn check(sender: &impl Sender, topic: &str, target: &str) -> Result<(), ApiError> {
    if name::check(target).is_ok() { sender.check_target_rights(topic, target) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use corelog_core::metadata::image::Configs;

    use super::*;

    fn configs(pairs: &[&str]) -> Configs {
        let pairs = pairs.iter().flat_map(|some| some.split(' '));
        let pairs = pairs.filter_map(|pair| pair.split_once('='));
        Arc::new(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    #[test]
    fn only_the_end_of_a_copys_pause_needs_the_rights_of_its_target() {
        let (paused, target) = ("delivery.paused=true", "delivery.target.topic=jobs");
        for (marks, before, after, is_checked) in [
            ("mirror.sealed=m:promoted", paused, "", true),
            ("mirror.failovers=1", paused, "delivery.paused=false", true),
            ("mirror.failovers=1", paused, paused, false),
            ("mirror.failovers=1", "", paused, false),
            ("mirror.failovers=1", "", "retention.ms=1", false),
            ("mirror.failovers=1 mirror.name=m", paused, "", false),
            ("", paused, "", false),
        ] {
            let [from, to] = [before, after].map(|own| configs(&[target, marks, own]));
            let change = Alteration { of: Configured::Topic("later".into()), from, to };
            let expected = is_checked.then_some(("later", "jobs"));
            assert_eq!(resumed_copy(&change), expected, "{marks}: {before} to {after}");
        }
    }
}
