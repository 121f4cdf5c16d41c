//! Who may give a topic a target, on a single node and on a controller. The scheduler reads the
//! topic and writes the target with its node's rights, so the sender needs both of those itself.
//!
//! The metadata check which topics may be targets.

use corelog_core::metadata::alter::new_target;
use corelog_core::metadata::command::Alteration;
use corelog_core::metadata::name;
use corelog_core::schedule::TARGET;
use corelog_wire::messages::create_topics::CreatableTopic;

use crate::mirror_rules::Sender;
use crate::translate::ApiError;

/// Whether a topic config belongs to scheduled delivery.
pub(crate) fn is_delivery_config(name: &str) -> bool {
    name.starts_with("delivery.")
}

/// Returns the change of configs, if the sender may set the target that it sets.
pub(crate) fn check_alteration(
    sender: &impl Sender,
    alteration: Alteration,
) -> Result<Alteration, ApiError> {
    if let Some((topic, target)) = new_target(&alteration) {
        check(sender, topic, target)?;
    }
    Ok(alteration)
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
