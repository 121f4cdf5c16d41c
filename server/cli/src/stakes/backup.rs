//! What a cluster's backup does with the records that are deleted.

use corelog_core::metadata::image::KRAFT_VERSION;
use corelog_core::settings::cluster::{CORELOG_VERSION, HISTORY_LEVEL};
use serde::Serialize;

use super::count::Count;
use crate::client::{Cluster, Config, Resource, feature_levels};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub(super) enum Backup {
    /// The user may not see whether there is one.
    Unknown,
    /// The cluster makes none.
    Off,
    /// It makes none any more, but the store still has the history of earlier ones.
    Ended,
    /// It has no history, and so deletes them too.
    Follows,
    /// It keeps them. The time is null if the user may not see it.
    Kept { keep_ms: Option<i64> },
}

impl Backup {
    pub(super) fn of(cluster: &mut Cluster, count: &Count) -> Backup {
        let node = cluster.brokers().ok().and_then(|brokers| brokers.first().copied());
        let configs = node.and_then(|node| cluster.configs(&Resource::broker(node)).ok());
        let number = |configs: &[Config], name: &str| {
            let config = configs.iter().find(|config| config.name == name);
            config.and_then(|config| config.text()?.parse().ok()).unwrap_or(0)
        };
        let times = configs.as_deref().map(|configs| {
            ["remote.log.backup.interval.ms", "remote.log.backup.keep.ms"]
                .map(|name| number(configs, name))
        });
        Backup::judge(times, count, has_level(cluster))
    }

    /// `times` are the interval and the keep time, if the user may see the brokers' settings.
    fn judge(times: Option<[i64; 2]>, count: &Count, has_level: bool) -> Backup {
        let off = if count.has_history { Backup::Ended } else { Backup::Off };
        match times {
            Some([..=0, _]) => off,
            None if count.saved.is_none() => Backup::Unknown,
            None if !count.has_backups => off,
            Some([_, ..=0]) => Backup::Follows,
            _ if !has_level => Backup::Follows,
            _ => Backup::Kept { keep_ms: times.map(|[_, keep_ms]| keep_ms) },
        }
    }
}

/// A cluster keeps no history until all its nodes are upgraded. A single node needs no level.
fn has_level(cluster: &mut Cluster) -> bool {
    let Some(levels) = cluster.any().ok().and_then(|broker| feature_levels(broker).ok()) else {
        return false;
    };
    let level = |name: &str| levels.get(name).copied().unwrap_or(0);
    let is_single = !cluster.has_several_brokers() && level(KRAFT_VERSION) == 0;
    is_single || level(CORELOG_VERSION) >= HISTORY_LEVEL
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_backup_with_a_history_keeps_deleted_records() {
        let seen = |has_backups| Count { saved: Some(0), has_backups, ..Count::default() };
        let ended = Count { has_history: true, ..seen(false) };
        for (times, count, has_level, expected) in [
            (Some([-1, 9]), seen(true), true, Backup::Off),
            (Some([5, 9]), Count::default(), true, Backup::Kept { keep_ms: Some(9) }),
            (Some([5, 9]), seen(true), false, Backup::Follows),
            (Some([5, 0]), seen(true), true, Backup::Follows),
            (None, Count::default(), true, Backup::Unknown),
            (None, seen(false), true, Backup::Off),
            (None, ended, true, Backup::Ended),
            (Some([-1, 9]), ended, true, Backup::Ended),
            (None, seen(true), true, Backup::Kept { keep_ms: None }),
        ] {
            assert_eq!(Backup::judge(times, &count, has_level), expected, "{times:?} {count:?}");
        }
    }
}
