//! The choices of a seed for tiered storage. Objects, pages and intervals are tiny.

use std::collections::BTreeMap;

use corelog_core::io::remote::RemoteLimits;
use corelog_core::tiered::{DELETE_ON_DISABLE, ENABLE};

use crate::sim::rng::Rng;

pub(super) const COPY_DISABLE: &str = "remote.log.copy.disable";

/// The configs of a topic.
pub(super) type Configs = BTreeMap<String, String>;

pub(super) fn is_set(configs: &Configs, name: &str) -> bool {
    configs.get(name).is_some_and(|value| value == "true")
}

/// Whether the operator may turn tiering on.
pub(crate) fn may_tier(configs: &Configs) -> bool {
    configs.contains_key(ENABLE)
}

/// Whether the operator may turn tiering off, which deletes the remote records.
pub(crate) fn may_drop(configs: &Configs) -> bool {
    is_set(configs, DELETE_ON_DISABLE)
}

/// The configs of a topic that is tiered from its creation, or from some later time.
pub(crate) fn draw_configs(may_drop: bool, rng: &mut Rng) -> Configs {
    let configs = [
        (ENABLE, rng.pick(&["true", "true", "true", "false"])),
        (DELETE_ON_DISABLE, if may_drop { "true" } else { "false" }),
        ("segment.ms", rng.pick(&["50", "300"])),
        rng.pick(&[
            ("local.retention.ms", "1"),
            ("local.retention.ms", "400"),
            ("local.retention.bytes", "1"),
            ("local.retention.bytes", "1000"),
        ]),
    ];
    configs.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
}

/// The operator's next change of a topic, if any.
pub(crate) fn draw_change(configs: &Configs, rng: &mut Rng) -> Option<(&'static str, bool)> {
    match rng.below(8) {
        _ if !may_tier(configs) => None,
        _ if !is_set(configs, ENABLE) => Some((ENABLE, true)),
        _ if is_set(configs, COPY_DISABLE) => Some((COPY_DISABLE, false)),
        0 => Some((COPY_DISABLE, true)),
        1..4 if may_drop(configs) => Some((ENABLE, false)),
        _ => None,
    }
}

/// The limits of one life of a broker. `pace_ms` is the shortest task interval.
pub(super) fn draw_limits(pace_ms: u64, has_backups: bool, rng: &mut Rng) -> RemoteLimits {
    RemoteLimits {
        object_bytes: rng.pick(&[400, 2_000, 100_000]),
        interval_bytes: rng.pick(&[1, 500, 10_000]),
        page_entries: rng.pick(&[2, 3, 16]),
        listed_keys: rng.pick(&[10, 1_000, 1_000]),
        task_interval_ms: pace_ms * rng.pick(&[1, 3]),
        backup_interval_ms: has_backups.then_some(4 * pace_ms),
        sweep_interval_ms: 30 * pace_ms,
        manifest_interval_ms: rng.pick(&[0, 20]),
        copy_bytes_per_second: rng.pick(&[0, 0, 5_000_000]),
        fetch_bytes_per_second: rng.pick(&[0, 0, 5_000_000]),
        upload_bytes: rng.pick(&[1, 10_000, 1 << 20]),
        read_bytes: rng.pick(&[256 << 10, 4 << 20]),
        fetch_wait_ms: rng.pick(&[20, 200]),
        list_offsets_timeout_ms: 400,
        follows_from_last_tiered: rng.one_in(2),
        ..RemoteLimits::new(rng.id())
    }
}
