//! What the object store has of a partition, a topic or a broker, as the leaders report it.

use std::fmt;

use corelog_metrics::activity::signed;
use corelog_metrics::report::RemoteLogs;
use corelog_wire::messages::describe_log_dirs::{RemoteLogFacts, StoreCosts};
use serde::Serialize;

use crate::output::{Table, counted, duration, size};

const UNKNOWN: &str = "\n? is unknown until the partition has a leader that has read the store; \
                       see `corelog cluster status`";

/// Null stands for a figure that is unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Remote {
    /// Whether objects are part of a log. Otherwise they are a backup.
    pub(crate) tiered: bool,
    /// Whether a leader serves nobody until it has compared its log with the store.
    pub(crate) held: bool,
    /// Of the current records.
    pub(crate) bytes: Option<i64>,
    /// Of all objects, and of those that only the history needs. A broker's and a cluster's include
    /// the deleted topics and the snapshots of the metadata.
    stored_bytes: Option<i64>,
    history_bytes: Option<i64>,
    /// The deleted topics that the store keeps.
    #[serde(skip_serializing_if = "Option::is_none")]
    deleted: Option<Deleted>,
    /// Of both tiers, each byte counted once.
    total_bytes: Option<i64>,
    objects: Option<i64>,
    /// What is due for upload, and the longest wait.
    lag_bytes: Option<i64>,
    lag_ms: Option<i64>,
    /// The age of the oldest record that the store lacks; also null without backups.
    unsaved_ms: Option<i64>,
    /// Only of one partition.
    #[serde(flatten)]
    offsets: Option<Offsets>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
struct Deleted {
    topics: i64,
    bytes: i64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
struct Offsets {
    /// The first offset on the leader's disk.
    local_start: Option<i64>,
    /// The first offset that is not uploaded.
    end: Option<i64>,
}

impl Remote {
    pub(crate) fn new(facts: &RemoteLogFacts) -> Remote {
        // A follower's figures may be old.
        let known = |number: i64| (facts.is_leader && number >= 0).then_some(number);
        Remote {
            tiered: !facts.is_backup,
            held: facts.is_held,
            bytes: known(facts.remote_bytes),
            // An earlier release reports neither.
            stored_bytes: known(facts.stored_bytes.max(facts.remote_bytes)),
            history_bytes: known(facts.remote_bytes).map(|_| facts.history_bytes.max(0)),
            deleted: None,
            total_bytes: known(facts.total_bytes),
            objects: known(facts.objects),
            lag_bytes: known(facts.lag_bytes),
            lag_ms: known(facts.lag_ms),
            unsaved_ms: known(facts.unsaved_ms),
            offsets: Some(Offsets {
                local_start: known(facts.local_start_offset),
                end: known(facts.remote_end_offset),
            }),
        }
    }

    /// What the keeper reports besides its partitions.
    pub(crate) fn of_keeper(costs: &StoreCosts) -> Remote {
        Remote {
            bytes: Some(0),
            stored_bytes: Some(costs.deleted_bytes.saturating_add(costs.snapshot_bytes)),
            history_bytes: Some(costs.deleted_bytes.saturating_add(costs.old_snapshot_bytes)),
            deleted: Some(Deleted { topics: costs.deleted_topics, bytes: costs.deleted_bytes }),
            total_bytes: Some(0),
            objects: Some(0),
            lag_bytes: Some(0),
            ..Remote::default()
        }
    }

    /// Whether this offset of a partition is known to be uploaded.
    pub(crate) fn has(&self, offset: i64) -> bool {
        self.offsets.and_then(|offsets| offsets.end).is_some_and(|end| offset < end)
    }

    /// A sum is unknown if one of its parts is. `None` if no part uses the store.
    pub(crate) fn total(parts: impl Iterator<Item = Option<Remote>> + Clone) -> Option<Remote> {
        parts.clone().flatten().next()?;
        let all = || parts.clone().map(Option::unwrap_or_default);
        let sum = |figure: fn(Remote) -> Option<i64>| {
            all().try_fold(0_i64, |sum, one| Some(sum.saturating_add(figure(one)?)))
        };
        Some(Remote {
            tiered: all().any(|one| one.tiered),
            held: all().any(|one| one.held),
            bytes: sum(|one| one.bytes),
            stored_bytes: sum(|one| one.stored_bytes),
            history_bytes: sum(|one| one.history_bytes),
            // For a moment two brokers may act as the keeper.
            deleted: all().find_map(|one| one.deleted),
            total_bytes: sum(|one| one.total_bytes),
            objects: sum(|one| one.objects),
            lag_bytes: sum(|one| one.lag_bytes),
            lag_ms: all().filter_map(|one| one.lag_ms).max(),
            unsaved_ms: all().filter_map(|one| one.unsaved_ms).max(),
            offsets: None,
        })
    }
}

/// `none`, or `16 MiB for 3 min`.
fn lag(bytes: Option<i64>, ms: Option<i64>) -> String {
    match (bytes, ms) {
        (Some(0), _) => "none".to_owned(),
        (_, Some(ms @ 1_000..)) => format!("{} for {}", known_size(bytes), duration(ms)),
        _ => known_size(bytes),
    }
}

pub(crate) fn known_size(bytes: Option<i64>) -> String {
    bytes.map_or_else(|| "?".to_owned(), size)
}

impl From<&RemoteLogs> for Remote {
    fn from(logs: &RemoteLogs) -> Remote {
        Remote {
            bytes: logs.bytes.map(signed),
            stored_bytes: logs.stored_bytes.or(logs.bytes).map(signed),
            history_bytes: logs.history_bytes.map(signed),
            deleted: Some(Deleted {
                topics: signed(logs.deleted_topics),
                bytes: signed(logs.deleted_bytes),
            }),
            lag_bytes: logs.lag_bytes.map(signed),
            lag_ms: Some(signed(logs.lag_ms)),
            unsaved_ms: Some(signed(logs.unsaved_ms)),
            ..Remote::default()
        }
    }
}

/// One line, for a status page.
impl fmt::Display for Remote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.stored_bytes.map_or_else(|| "size unknown".to_owned(), size))?;
        if let Some(bytes @ 1..) = self.history_bytes {
            write!(f, ", of which {} is history", size(bytes))?;
        }
        if let Some(Deleted { topics: topics @ 1.., bytes }) = self.deleted {
            write!(f, " ({} in {})", size(bytes), counted(topics as usize, "deleted topic"))?;
        }
        write!(f, ", upload lag {}", lag(self.lag_bytes, self.lag_ms))?;
        let unsaved = self.unsaved_ms.filter(|ms| *ms >= 1_000);
        unsaved.map_or(Ok(()), |ms| write!(f, ", oldest unsaved change {} ago", duration(ms)))
    }
}

/// The section of a topic's page: each partition with its local bytes. Empty without a store.
pub(crate) struct Tiers(pub(crate) Vec<(i32, Option<i64>, Option<Remote>)>);

impl fmt::Display for Tiers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(total) = Remote::total(self.0.iter().map(|row| row.2)) else { return Ok(()) };
        let columns = [
            ("partition", true),
            ("local", true),
            ("remote", true),
            ("total", total.tiered),
            ("local from", total.tiered),
            ("uploaded before", true),
            ("upload lag", true),
            ("unsaved for", total.unsaved_ms.is_some()),
            ("history", total.history_bytes > Some(0)),
            ("", total.held),
        ];
        let shown = |words: [String; 10]| -> Vec<String> {
            words.into_iter().zip(columns).filter(|(_, column)| column.1).map(|it| it.0).collect()
        };
        let mut rows = vec![shown(columns.map(|column| column.0.to_owned()))];
        for (partition, local, remote) in &self.0 {
            rows.push(shown(words(*partition, *local, remote.unwrap_or_default())));
        }
        let title = if total.tiered { "tiered storage" } else { "backup" };
        let note = if total.bytes.is_none() { UNKNOWN } else { "" };
        write!(f, "\n\n{title}:\n{}{note}", Table(rows))
    }
}

fn words(partition: i32, local: Option<i64>, remote: Remote) -> [String; 10] {
    let known = |word: Option<String>| word.unwrap_or_else(|| "?".to_owned());
    let offsets = remote.offsets.unwrap_or_default();
    [
        partition.to_string(),
        known_size(local),
        known_size(remote.bytes),
        known_size(remote.total_bytes),
        known(offsets.local_start.map(|offset| offset.to_string())),
        known(offsets.end.map(|offset| offset.to_string())),
        lag(remote.lag_bytes, remote.lag_ms),
        known(remote.unsaved_ms.map(duration)),
        known_size(remote.history_bytes),
        if remote.held { "the leader waits for the store" } else { "" }.to_owned(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read() -> RemoteLogFacts {
        RemoteLogFacts {
            local_start_offset: 70,
            remote_end_offset: 90,
            remote_bytes: 900,
            total_bytes: 1_000,
            objects: 2,
            lag_bytes: 0,
            lag_ms: 0,
            ..unread()
        }
    }

    fn unread() -> RemoteLogFacts {
        RemoteLogFacts { is_leader: true, lag_ms: 5_000, ..Default::default() }
    }

    #[test]
    fn a_row_has_only_the_figures_that_the_leader_knows() {
        for (facts, expected) in [
            (read(), "0 300 B 900 B 1000 B 70 90 none"),
            (RemoteLogFacts { lag_bytes: 50, lag_ms: 60_000, ..read() }, "90 50 B for 1 min"),
            (RemoteLogFacts { is_backup: true, unsaved_ms: 2_000, ..read() }, "900 B 90 none 2 s"),
            (RemoteLogFacts { is_leader: false, ..read() }, "0 300 B ? ? ? ? ? ? is unknown"),
            (RemoteLogFacts { is_held: true, ..unread() }, "? for 5 s the leader waits"),
        ] {
            let text = Tiers(vec![(0, Some(300), Some(Remote::new(&facts)))]).to_string();
            assert!(Vec::from_iter(text.split_whitespace()).join(" ").contains(expected), "{text}");
        }
        assert_eq!(Tiers(vec![(0, Some(300), None)]).to_string(), "");
    }

    #[test]
    fn a_sum_with_an_unknown_part_is_unknown() {
        let [read, unread] = [read(), unread()].map(|facts| Some(Remote::new(&facts)));
        let (deleted_topics, deleted_bytes, snapshot_bytes) = (2, 60, 40);
        let costs =
            StoreCosts { deleted_topics, deleted_bytes, snapshot_bytes, ..Default::default() };
        let history =
            "1000 B, of which 60 B is history (60 B in 2 deleted topics), upload lag none";
        for (parts, expected) in [
            ([read, Some(Remote::of_keeper(&costs))], Some(history)),
            ([read, read], Some("1.8 KiB, upload lag none")),
            ([read, unread], Some("size unknown, upload lag ? for 5 s")),
            ([None, read], Some("size unknown, upload lag ?")),
            ([None, None], None),
        ] {
            let total = Remote::total(parts.into_iter());
            assert_eq!(total.map(|total| total.to_string()).as_deref(), expected);
        }
    }
}
