//! What the reports of all brokers prove about a topic's use.
//!
//! Only a broker with a replica serves a topic. So a topic was unused for a span if no broker has
//! seen a use in it, and each broker that had a replica in it has watched all that time.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use corelog_wire::messages::usage::TopicUsage;
use serde::Serialize;

use crate::output::duration;

/// A broker's report of one topic.
pub(super) struct Seen<'a> {
    pub(super) usage: &'a TopicUsage,
    /// See `UsageReport`.
    pub(super) unbroken_ms: i64,
}

impl Seen<'_> {
    /// The span since the last use here. A crash also loses the time that the broker has run since
    /// its last save, so only the wall clock tells the age of an earlier use. That clock may jump,
    /// and must never prove a topic unused.
    fn age_ms(&self, now_ms: i64) -> Option<i64> {
        let idle_ms = known(self.usage.idle_ms)?;
        let last_ms = self.usage.last_write_ms.max(self.usage.last_read_ms);
        let precedes_crash = known(self.unbroken_ms).is_some_and(|span| span <= idle_ms);
        Some(if precedes_crash { idle_ms.max(now_ms.saturating_sub(last_ms)) } else { idle_ms })
    }
}

/// Why nothing is certain before some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::topic) enum Doubt {
    Unmetered,
    Silent(i32),
    Left(i32),
    Crashed(i32),
    Young,
    /// No use is known, but one may be scheduled.
    Awaited,
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Doubt::Unmetered => f.write_str("brokers write dead letters there without a record"),
            Doubt::Silent(id) => {
                write!(f, "broker {id} has a replica, and does not report its use")
            }
            Doubt::Left(id) => write!(f, "broker {id} had a replica, and its record is missing"),
            Doubt::Crashed(id) => {
                write!(f, "broker {id} has stopped without saving the last uses")
            }
            Doubt::Young => f.write_str("the topic, or a broker's record of it, is too new"),
            Doubt::Awaited => f.write_str("scheduled records may wait in the topic, or for it"),
        }
    }
}

/// A topic's use in the whole cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(in crate::topic) struct Verdict {
    /// In milliseconds since 1970, by the broker's clock; null if none is known.
    last_write_ms: Option<i64>,
    last_read_ms: Option<i64>,
    /// Whether there may be later ones, which a missing report has, or a crash has lost.
    is_use_partial: bool,
    /// For how long every use has been recorded; null if that is unknown.
    watched_ms: Option<i64>,
    /// For how long the topic was certainly not used; null if that is unknown.
    idle_ms: Option<i64>,
    /// `is_use_partial` for the write and for the read.
    #[serde(skip)]
    may_be_later: [bool; 2],
    /// The span since the last known use, by [`Seen::age_ms`].
    #[serde(skip)]
    age_ms: Option<i64>,
    /// What limits `watched_ms`.
    #[serde(skip)]
    doubt: Doubt,
}

fn known(number: i64) -> Option<i64> {
    (number >= 0).then_some(number)
}

impl Verdict {
    /// `hosts` are the brokers with replicas, and `seen` has the brokers that know the topic.
    pub(super) fn new(
        hosts: &BTreeSet<i32>,
        seen: &BTreeMap<i32, Seen<'_>>,
        now_ms: i64,
    ) -> Verdict {
        let usages = || seen.values().map(|it| it.usage);
        let used_ms = usages().filter_map(|it| known(it.idle_ms)).min();
        let current = hosts.iter().map(|id| watched(*id, seen).unwrap_or((0, Doubt::Silent(*id))));
        // What happened after a broker had left is no matter of that broker's.
        let former = usages().flat_map(|it| &it.former_hosts).map(|host| {
            let own = watched(host.broker_id, seen).filter(|(span, _)| *span >= host.left_ms);
            own.unwrap_or((host.left_ms, Doubt::Left(host.broker_id)))
        });
        let unmetered = usages().any(|it| it.is_unmetered).then_some((0, Doubt::Unmetered));
        let certain = current.chain(former).chain(unmetered).min().unwrap_or((0, Doubt::Young));
        let is_blind = hosts.is_empty() || matches!(certain.1, Doubt::Unmetered | Doubt::Silent(_));
        let is_lost =
            matches!(certain.1, Doubt::Left(_)) && used_ms.is_none_or(|ms| ms > certain.0);
        let watched_ms = (!is_blind).then_some(certain.0);
        let last_write_ms = usages().filter_map(|it| known(it.last_write_ms)).max();
        let last_read_ms = usages().filter_map(|it| known(it.last_read_ms)).max();
        let left = usages().flat_map(|it| &it.former_hosts).map(|host| &host.broker_id);
        let crash_ms =
            hosts.iter().chain(left).filter_map(|id| known(seen.get(id)?.unbroken_ms)).min();
        let may_be_later = [last_write_ms, last_read_ms].map(|last| {
            let age_ms = last.map(|ms| now_ms.saturating_sub(ms).max(used_ms.unwrap_or(0)));
            is_blind || is_lost || age_ms.zip(crash_ms).is_some_and(|(age, crash)| age >= crash)
        });
        Verdict {
            last_write_ms,
            last_read_ms,
            is_use_partial: may_be_later.contains(&true),
            watched_ms,
            idle_ms: watched_ms.map(|span| used_ms.map_or(span, |ms| ms.min(span))),
            may_be_later,
            age_ms: seen.values().filter_map(|it| it.age_ms(now_ms)).min(),
            doubt: certain.1,
        }
    }

    /// Whether the topic was unused for so long, or why that cannot be said.
    pub(in crate::topic) fn is_unused(&self, period_ms: i64) -> Result<bool, Doubt> {
        if self.age_ms.is_some_and(|ms| ms < period_ms) {
            return Ok(false);
        }
        self.idle_ms.filter(|ms| *ms >= period_ms).map(|_| true).ok_or(self.doubt)
    }

    /// The last write and the last read.
    pub(in crate::topic) fn words(&self, now_ms: i64) -> [String; 2] {
        let [write, read] = self.may_be_later.map(|may| if may { " or later" } else { "" });
        let uses = [(self.last_write_ms, write), (self.last_read_ms, read)];
        uses.map(|(last, later)| match (last, self.watched_ms) {
            (Some(ms), _) => format!("{} ago{later}", duration(now_ms.saturating_sub(ms).max(0))),
            (None, Some(span)) => format!("none in {}", duration(span)),
            (None, None) => "?".to_owned(),
        })
    }
}

/// The span in which a broker has seen every use on itself.
fn watched(id: i32, seen: &BTreeMap<i32, Seen<'_>>) -> Option<(i64, Doubt)> {
    let Seen { usage, unbroken_ms } = seen.get(&id)?;
    // The two are equal if the last save before the crash was the first that had the topic.
    let crashed = known(*unbroken_ms).filter(|span| *span <= usage.watched_ms);
    Some(crashed.map_or((usage.watched_ms, Doubt::Young), |span| (span, Doubt::Crashed(id))))
}

#[cfg(test)]
mod tests {
    use corelog_wire::messages::usage::FormerHost;

    use super::Doubt::{Crashed, Left, Silent, Unmetered, Young};
    use super::*;

    const DAY: i64 = 86_400_000;
    const NOW: i64 = 1_000 * DAY;

    /// A broker, and the days since its last write, the start of its record and its last crash.
    type Row = (i32, i64, i64, i64);

    /// Brokers 1 and 2 have the replicas, and broker 3 had one so many days ago.
    fn verdict(rows: &[Row], left: Option<i64>, is_unmetered: bool) -> Verdict {
        let usage = |&(_, idle, watched, _): &Row| TopicUsage {
            last_write_ms: if idle < 0 { -1 } else { NOW - idle * DAY },
            idle_ms: idle * DAY,
            watched_ms: watched * DAY,
            is_unmetered,
            former_hosts: Vec::from_iter(
                left.map(|days| FormerHost { broker_id: 3, left_ms: days * DAY }),
            ),
            ..TopicUsage::default()
        };
        let usages = Vec::from_iter(rows.iter().map(usage));
        let seen = rows.iter().zip(&usages);
        let seen = seen.map(|(row, usage)| (row.0, Seen { usage, unbroken_ms: row.3 * DAY }));
        Verdict::new(&[1, 2].into(), &seen.collect(), NOW)
    }

    #[test]
    fn a_topic_is_unused_only_if_every_broker_that_had_it_says_so() {
        let [one, two, three] = [1, 2, 3].map(|id| (id, -1, 90, -1));
        let rows: [(&[Row], _, _, _); 16] = [
            (&[one, two], None, Ok(true), "none in 90 d"),
            (&[one, (2, 30, 90, -1)], None, Ok(true), "30 d ago"),
            (&[(1, 50, 90, -1), (2, 29, 90, -1)], None, Ok(false), "29 d ago"),
            (&[one, (2, -1, 29, -1)], None, Err(Young), "none in 29 d"),
            (&[one, (2, 50, 90, 3)], None, Err(Crashed(2)), "50 d ago or later"),
            (&[one, (2, -1, 3, 3)], None, Err(Crashed(2)), "none in 3 d"),
            (&[one, (2, -1, 90, 31)], None, Ok(true), "none in 31 d"),
            (&[one, three], None, Err(Silent(2)), "?"),
            (&[(1, 2, 90, -1)], None, Ok(false), "2 d ago or later"),
            (&[], None, Err(Silent(1)), "?"),
            // Broker 3 matters only if it had a replica, or has seen a use.
            (&[one, two, (3, -1, 1, 0)], None, Ok(true), "none in 90 d"),
            (&[one, two, (3, 5, 90, -1)], Some(4), Ok(false), "5 d ago"),
            (&[one, two, three], Some(4), Ok(true), "none in 90 d"),
            (&[one, (2, 50, 90, -1)], Some(4), Err(Left(3)), "50 d ago or later"),
            (&[one, two, (3, -1, 1, -1)], Some(4), Err(Left(3)), "none in 4 d"),
            (&[one, two], Some(31), Ok(true), "none in 31 d"),
        ];
        for (reports, left, expected, written) in rows {
            let found = verdict(reports, left, false);
            assert_eq!(found.is_unused(30 * DAY), expected, "{reports:?} {left:?}");
            assert_eq!(found.words(NOW)[0], written, "{reports:?} {left:?}");
        }
        assert_eq!(verdict(&[one, two], None, true).is_unused(DAY), Err(Unmetered));
    }

    #[test]
    fn a_use_before_a_crash_is_marked_and_has_its_age_by_the_clock() {
        // Days since the write and the read, and idle days by a broker that crashed 3 days ago.
        for (write, read, idle, expected, words) in [
            (50, 60, 3, Err(Crashed(1)), ["50 d ago or later", "60 d ago or later"]),
            (50, 5, 4, Ok(false), ["50 d ago or later", "5 d ago or later"]),
            (2, 60, 2, Ok(false), ["2 d ago", "60 d ago or later"]),
            (2, 2, 2, Ok(false), ["2 d ago", "2 d ago"]),
        ] {
            let usage = TopicUsage {
                last_write_ms: NOW - write * DAY,
                last_read_ms: NOW - read * DAY,
                idle_ms: idle * DAY,
                watched_ms: 90 * DAY,
                ..TopicUsage::default()
            };
            let seen = [(1, Seen { usage: &usage, unbroken_ms: 3 * DAY })];
            let found = Verdict::new(&[1].into(), &seen.into(), NOW);
            assert_eq!(found.is_unused(30 * DAY), expected, "{words:?}");
            assert_eq!(found.words(NOW), words);
            assert_eq!(found.is_use_partial, words[1].ends_with("or later"));
        }
    }
}
