//! Parses the names of per-core settings, such as `core.8-15.memory`.

use super::form;
use super::rows::core_settings::CoreKey;

/// Splits `core.8-15.memory` into `8-15` and `memory`; `None` for a name of another form.
pub(super) fn split(name: &str) -> Option<(&str, &str)> {
    let rest = name.strip_prefix("core.")?;
    let (cores, key) = rest.split_once('.').unwrap_or((rest, ""));
    cores.starts_with(|first: char| first.is_ascii_digit()).then_some((cores, key))
}

/// The cores and the key of a valid name.
pub(super) fn parse_name(name: &str) -> Option<(Vec<u16>, CoreKey)> {
    let (cores, key) = split(name)?;
    Some((form::cores(cores)?, CoreKey::named(key)?))
}

/// The name for the part of a variable after `CORELOG_`: `CORE_8_15_POLL_US` is
/// `core.8-15.poll.us`.
pub(super) fn name_of_variable(variable: &str) -> Option<String> {
    let words: Vec<&str> = variable.strip_prefix("CORE_")?.split('_').collect();
    let numbers = words.iter().take_while(|word| word.parse::<u32>().is_ok()).count();
    let (cores, key) = words.split_at(numbers);
    (numbers > 0).then(|| format!("core.{}.{}", cores.join("-"), key.join(".").to_lowercase()))
}
