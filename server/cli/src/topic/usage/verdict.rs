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

/// Why nothing is certain before some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::topic) enum Doubt {
    Unmetered,
    Silent(i32),
    Left(i32),
    Crashed(i32),
    Young,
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
        }
    }
}

/// A topic's use in the whole cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(in crate::topic) struct Verdict {
    /// In milliseconds since 1970, by the broker's clock; null if none is known.
    last_write_ms: Option<i64>,
    last_read_ms: Option<i64>,
    /// Whether there may be later ones, which a missing report would have.
    is_use_partial: bool,
    /// For how long every use has been recorded; null if that is unknown.
    watched_ms: Option<i64>,
    /// For how long the topic was certainly not used; null if that is unknown.
    idle_ms: Option<i64>,
    /// The span since the last known use.
    #[serde(skip)]
    used_ms: Option<i64>,
    /// What limits `watched_ms`.
    #[serde(skip)]
    doubt: Doubt,
}

fn known(number: i64) -> Option<i64> {
    (number >= 0).then_some(number)
}

impl Verdict {
    /// `hosts` are the brokers with replicas, and `seen` has the brokers that know the topic.
    pub(super) fn new(hosts: &BTreeSet<i32>, seen: &BTreeMap<i32, Seen<'_>>) -> Verdict {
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
        Verdict {
            last_write_ms: usages().filter_map(|it| known(it.last_write_ms)).max(),
            last_read_ms: usages().filter_map(|it| known(it.last_read_ms)).max(),
            is_use_partial: is_blind || is_lost,
            watched_ms,
            idle_ms: watched_ms.map(|span| used_ms.map_or(span, |ms| ms.min(span))),
            used_ms,
            doubt: certain.1,
        }
    }

    /// Whether the topic was unused for so long, or why that cannot be said.
    pub(in crate::topic) fn is_unused(&self, period_ms: i64) -> Result<bool, Doubt> {
        if self.used_ms.is_some_and(|ms| ms < period_ms) {
            return Ok(false);
        }
        self.idle_ms.filter(|ms| *ms >= period_ms).map(|_| true).ok_or(self.doubt)
    }

    /// The last write and the last read.
    pub(in crate::topic) fn words(&self, now_ms: i64) -> [String; 2] {
        let later = if self.is_use_partial { " or later" } else { "" };
        [self.last_write_ms, self.last_read_ms].map(|last| match (last, self.watched_ms) {
            (Some(ms), _) => format!("{} ago{later}", duration(now_ms.saturating_sub(ms).max(0))),
            (None, Some(span)) => format!("none in {}", duration(span)),
            (None, None) => "?".to_owned(),
        })
    }
}

/// The span in which a broker has seen every use on itself.
fn watched(id: i32, seen: &BTreeMap<i32, Seen<'_>>) -> Option<(i64, Doubt)> {
    let Seen { usage, unbroken_ms } = seen.get(&id)?;
    let crashed = known(*unbroken_ms).filter(|span| *span < usage.watched_ms);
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
        Verdict::new(&[1, 2].into(), &seen.collect())
    }

    #[test]
    fn a_topic_is_unused_only_if_every_broker_that_had_it_says_so() {
        let [one, two, three] = [1, 2, 3].map(|id| (id, -1, 90, -1));
        let rows: [(&[Row], _, _, _); 15] = [
            (&[one, two], None, Ok(true), "none in 90 d"),
            (&[one, (2, 30, 90, -1)], None, Ok(true), "30 d ago"),
            (&[(1, 50, 90, -1), (2, 29, 90, -1)], None, Ok(false), "29 d ago"),
            (&[one, (2, -1, 29, -1)], None, Err(Young), "none in 29 d"),
            (&[one, (2, 50, 90, 3)], None, Err(Crashed(2)), "50 d ago"),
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
}
