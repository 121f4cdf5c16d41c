//! The changes that a request makes to the configs of one resource.

use std::collections::BTreeMap;

use corelog_config::alteration::{self, AlterOp};
use corelog_config::setting::{Effect, Setting};
use corelog_config::table;
use corelog_core::metadata::image::Configs;
use corelog_core::metadata::protection::PROTECTION;
use corelog_wire::error_code::ErrorCode;

use crate::mirror_rules::is_mirror_config;
use crate::schedule_rules::is_delivery_config;
use crate::translate::ApiError;

/// Changes of a resource's settings.
pub(crate) enum Changes {
    /// Changes these, and keeps the others.
    Some(Vec<(String, AlterOp)>),
    /// Replaces all settings by these.
    All(Vec<(String, String)>),
}

impl Changes {
    /// The configs that get a new value as a whole.
    pub(crate) fn assignments(&self) -> Vec<(&str, &str)> {
        match self {
            Changes::Some(some) => Vec::from_iter(some.iter().filter_map(|(name, op)| match op {
                AlterOp::Set(value) => Some((name.as_str(), value.as_str())),
                _ => None,
            })),
            Changes::All(all) => all.iter().map(|(name, value)| (&**name, &**value)).collect(),
        }
    }

    /// The answer has no place for it, so the log says it, as of the settings of a start.
    pub(crate) fn warn_of_no_effect(&self) {
        let names: Vec<&String> = match self {
            Changes::Some(some) => {
                some.iter().filter(|(_, op)| *op != AlterOp::Delete).map(|(name, _)| name).collect()
            }
            Changes::All(all) => all.iter().map(|(name, _)| name).collect(),
        };
        for setting in names.into_iter().filter_map(|name| table::find_dynamic(name)) {
            if let Effect::Later(why) | Effect::Never(why) = setting.effect {
                tracing::warn!("the dynamic config {} has no effect: {why}", setting.name);
            }
        }
    }

    pub(crate) fn names(&self) -> Vec<&str> {
        match self {
            Changes::Some(some) => some.iter().map(|(name, _)| name.as_str()).collect(),
            Changes::All(all) => all.iter().map(|(name, _)| name.as_str()).collect(),
        }
    }
}

/// The configs after the changes. `find` looks a setting up by its name.
pub(crate) fn after(
    find: impl Fn(&str) -> Option<&'static Setting>,
    from: &Configs,
    changes: &Changes,
) -> Result<BTreeMap<String, String>, ApiError> {
    match changes {
        Changes::Some(changes) => alteration::apply(find, from, changes)
            .map_err(|error| ApiError::new(ErrorCode::InvalidConfig, error.to_string())),
        // A tool that omits what it does not know must end no mirror, protection or schedule.
        Changes::All(configs) => {
            let mut kept = BTreeMap::clone(from);
            kept.retain(|name, _| {
                is_mirror_config(name) || is_delivery_config(name) || name == PROTECTION
            });
            Ok(kept.into_iter().chain(configs.iter().cloned()).collect())
        }
    }
}
