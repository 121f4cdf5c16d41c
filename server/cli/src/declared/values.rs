//! Which topics and configs a file may have, and when two values of a config are the same.

use std::collections::BTreeSet;

use corelog_config::security::is_secret;
use corelog_config::setting::{self, Setting};
use corelog_config::value::{Dialect, Raw, Value};
use corelog_config::{table, units};
use corelog_core::autopilot::settings::MODE;
use corelog_core::metadata::protection::SCHEMAS;
use corelog_core::mirror::is_reserved_group;
use corelog_core::settings::throttle::{TEMPORARY_THROTTLE, THROTTLED_RATES, THROTTLED_REPLICAS};
use corelog_core::{schedule, tiered};

use super::model::{Id, Kind};
use crate::client::plain_value;

/// Whether brokers or their services create and own this topic or group.
pub(super) fn is_internal(id: &Id) -> bool {
    match id {
        Id::Topic(name) => name.starts_with("__") || name == SCHEMAS,
        Id::Group(name) => is_reserved_group(name) || name == schedule::GROUP,
        _ => false,
    }
}

/// Why a config belongs into no file. Most of these hold the state of a running operation.
pub(super) fn exclusion(kind: Kind, name: &str) -> Option<&'static str> {
    let is_throttle = THROTTLED_REPLICAS.contains(&name)
        || THROTTLED_RATES.contains(&name)
        || name == TEMPORARY_THROTTLE;
    Some(match (kind, name) {
        (Kind::Quotas | Kind::Acls, _) => return None,
        _ if name.starts_with("mirror.") => "mirrors and restores set it",
        _ if is_throttle => "reassignments set it",
        (Kind::Topics, "pinned.cores") => "it names a machine's cores; use `corelog topic alter`",
        (Kind::Topics, schedule::PAUSED) => "an operator sets it with `corelog topic alter`",
        (Kind::Brokers, "drained.nodes") => "`corelog cluster drain` sets it",
        (Kind::Brokers, MODE) => "`corelog cluster autopilot` sets it",
        (Kind::Brokers, _) if tiered::is_reserved(name) => "tiered storage sets it",
        (Kind::Brokers, _) if is_secret(name) => "it is a secret; use `corelog config set --file`",
        _ => return None,
    })
}

fn setting(kind: Kind, name: &str) -> Option<&'static Setting> {
    match kind {
        Kind::Topics => table::find_topic(name),
        Kind::Groups => table::find_group(name),
        Kind::Brokers => table::find_dynamic(name),
        Kind::Quotas | Kind::Acls => None,
    }
}

/// Whether a broker that is sent one of these values may report the other, such as `0.5` for `.50`.
pub(super) fn is_same(kind: Kind, name: &str, one: &str, other: &str) -> bool {
    if one == other {
        return true;
    }
    let parsed =
        |text: &str| setting(kind, name)?.parse(&Raw::Plain(text.to_owned()), Dialect::Digits).ok();
    match parsed(one).zip(parsed(other)) {
        // The order of other lists may be a preference.
        Some((Value::List(one), Value::List(other))) if name.ends_with("cleanup.policy") => {
            BTreeSet::from_iter(one) == BTreeSet::from_iter(other)
        }
        Some((one, other)) => one == other,
        None => one.split(',').map(plain_item).eq(other.split(',').map(plain_item)),
    }
}

/// For a config whose type is not known here.
fn plain_item(text: &str) -> String {
    let text = text.trim();
    let whole = text.parse::<i64>().map(|number| number.to_string());
    let truth = text.to_ascii_lowercase().parse::<bool>().map(|truth| truth.to_string());
    let number = text.parse::<f64>().map(|number| number.to_string());
    whole.ok().or(truth.ok()).or(number.ok()).unwrap_or_else(|| text.to_owned())
}

/// The value for a reader: `7d` for 604800000, and otherwise unchanged.
pub(super) fn readable(kind: Kind, name: &str, text: &str) -> String {
    let unit = match setting(kind, name).map(|setting| setting.kind) {
        Some(setting::Kind::Number(number)) => Some(number.unit),
        _ => (kind == Kind::Quotas && name.ends_with("_byte_rate")).then_some(setting::Unit::Bytes),
    };
    let pretty = unit.zip(text.parse().ok()).map(|(unit, number)| units::pretty(number, unit));
    let is_better = |pretty: &String| {
        pretty.strip_prefix(text).is_none()
            && (kind == Kind::Quotas || plain_value(name, pretty).is_ok_and(|plain| plain == text))
    };
    pretty.filter(is_better).unwrap_or_else(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_brokers_spelling_is_the_same_value() {
        for (name, one, other, expected) in [
            ("min.cleanable.dirty.ratio", ".50", "0.5", true),
            ("min.cleanable.dirty.ratio", "1", "1.0", true),
            ("min.cleanable.dirty.ratio", "0.0001", "1.0E-4", true),
            ("cleanup.policy", "compact, delete", "compact,delete", true),
            ("cleanup.policy", "compact,compact", "compact", true),
            ("cleanup.policy", "compact", "compact,delete", false),
            ("cleanup.policy", "delete,compact", "compact,delete", true),
            ("vendor.list", "a,b", "b,a", false),
            ("preallocate", "TRUE", "true", true),
            ("retention.ms", " +05", "5", true),
            ("retention.ms", "9223372036854775806", "9223372036854775807", false),
            ("segment.bytes", "014", "14", true),
            ("vendor.ratio", "1", "1.0", true),
            ("vendor.list", "a, True", "a,true", true),
            ("vendor.text", "a", "A", false),
        ] {
            assert_eq!(is_same(Kind::Topics, name, one, other), expected, "{name} {one} {other}");
        }
        assert!(is_same(Kind::Brokers, "log.cleanup.policy", "delete,compact", "compact,delete"));
        assert!(!is_same(Kind::Groups, "errors.deadletterqueue.topic.name", "007", "7"));
    }

    #[test]
    fn whole_sizes_and_times_get_their_unit() {
        for (kind, name, text, expected) in [
            (Kind::Topics, "retention.ms", "604800000", "7d"),
            (Kind::Topics, "retention.ms", "1500", "1500"),
            (Kind::Topics, "retention.ms", "-1", "-1"),
            (Kind::Topics, "max.message.bytes", "1048588", "1048588"),
            (Kind::Topics, "min.insync.replicas", "2", "2"),
            (Kind::Topics, "vendor.ms", "1000", "1000"),
            (Kind::Brokers, "log.segment.bytes", "1073741824", "1GiB"),
            (Kind::Quotas, "producer_byte_rate", "1048576", "1MiB"),
        ] {
            assert_eq!(readable(kind, name, text), expected);
        }
    }
}
