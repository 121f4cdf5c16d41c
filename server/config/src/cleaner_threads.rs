//! `log.cleaner.threads`. As in Kafka, a node that starts with 0 compacts nothing, and no dynamic
//! config changes the number to 0 or from 0.

use super::notice::Notice;
use super::origin::Source;
use super::problem::Wrong;
use super::settings::Settings;
use super::value::Value;

pub(super) const NAME: &str = "log.cleaner.threads";

fn starts_with_none(settings: &Settings) -> bool {
    settings.at(NAME, Source::Static).is_some_and(|set| set.value == Value::Number(0))
}

/// Whether the node compacts logs.
pub(super) fn compacts(settings: &Settings) -> bool {
    settings.bool("log.cleaner.enable") && !starts_with_none(settings)
}

pub(super) fn warning(settings: &Settings) -> Option<Notice> {
    let why = "is 0, so no log is compacted, and internal topics grow without a limit; remove it";
    starts_with_none(settings).then(|| Notice::warning(settings.origin(NAME), NAME, why.to_owned()))
}

pub(super) fn check_dynamic(settings: &Settings, threads: i64) -> Result<(), Wrong> {
    if threads == 0 || starts_with_none(settings) {
        let fault = format!("`{NAME}` cannot change to 0 or from 0 while the broker runs");
        return Err(Wrong::Unusable { fault, remedy: "set it in the broker's file, and restart" });
    }
    Ok(())
}
