//! Throttles new replicas. Where the controller and all brokers know that, the rate is a part of
//! each reassignment, and ends with it. Elsewhere this uses Kafka's four configs (KIP-73), and
//! removes only its own values.
//!
//! The rates are defaults of all brokers, so they can be removed while a broker is down. A third
//! default records our rate. In a topic's lists, our entries stand between two that name no
//! partition. A later run therefore recognizes the throttle of one that was killed.

use std::collections::{BTreeMap, BTreeSet};

use corelog_core::settings::throttle::{BEGIN, END, unmarked};

use crate::client::Cluster;
use crate::cluster::configs::{
    self, Change, Configs, Kind, Operation, TEMPORARY_THROTTLE, THROTTLED_RATES, THROTTLED_REPLICAS,
};
use crate::cluster::reassignments::{self, Move};
use crate::cluster::survey::Survey;
use crate::cluster::{ids, nodes};
use crate::failure::Failure;
use crate::progress;

/// So many entries of one list stay within the 32,767 bytes of a config.
pub(super) const MOST_ENTRIES: usize = 1_500;

/// Our entries in the two lists of a topic.
type Lists = [Vec<String>; 2];

/// The throttle as this run knows it.
#[derive(Debug)]
pub(in crate::cluster) struct Throttle {
    rate: Option<i64>,
    /// The topics that have entries of ours, with the entries if this run has written them.
    topics: BTreeMap<String, Option<Lists>>,
    rates: Rates,
    /// Brokers with rates of their own, which override the defaults.
    overriding: Vec<i32>,
}

/// The state of the default rates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rates {
    Unset,
    Operators,
    /// An earlier run has set them.
    Leftover,
    /// An earlier run has set them, and an operator has changed one since.
    Changed,
    /// This run has set them to this rate. An operator may change them while it lasts.
    Ours(i64),
}

impl Rates {
    fn is_marked(self) -> bool {
        matches!(self, Rates::Leftover | Rates::Changed | Rates::Ours(_))
    }

    /// The defaults to delete, given their current values.
    fn removable(self, current: &Configs) -> Vec<&'static str> {
        let is_ours = |name: &&str| match (current.get(TEMPORARY_THROTTLE), self) {
            (Some(_), _) => !is_changed(current, name),
            (None, Rates::Ours(rate)) => current.get(name).is_none_or(|it| it.parse() == Ok(rate)),
            (None, _) => self == Rates::Leftover && current.has(TEMPORARY_THROTTLE),
        };
        THROTTLED_RATES.into_iter().filter(is_ours).chain([TEMPORARY_THROTTLE]).collect()
    }
}

/// Whether a rate differs from the recorded one.
fn is_changed(defaults: &Configs, name: &str) -> bool {
    defaults.get(TEMPORARY_THROTTLE).zip(defaults.get(name)).is_some_and(|(ours, set)| ours != set)
}

impl Throttle {
    pub(in crate::cluster) fn new(survey: &Survey, rate: Option<i64>) -> Throttle {
        let is_marked = |configs: &Configs| {
            THROTTLED_REPLICAS.iter().any(|name| configs.list(name).any(|entry| entry == BEGIN))
        };
        let topics = survey.topic_configs.iter().filter(|(_, configs)| is_marked(configs));
        let rates = match survey.defaults().next() {
            Some(all) if THROTTLED_RATES.iter().any(|name| is_changed(all, name)) => Rates::Changed,
            Some(all) if all.has(TEMPORARY_THROTTLE) => Rates::Leftover,
            Some(all) if THROTTLED_RATES.iter().any(|name| all.has(name)) => Rates::Operators,
            _ => Rates::Unset,
        };
        let overriding = survey.reports().filter(|(.., report)| {
            THROTTLED_RATES.iter().any(|name| report.configs.is_per_broker(name))
        });
        let mut overriding: Vec<i32> = overriding.map(|(id, ..)| id).collect();
        overriding.sort_unstable();
        Throttle {
            rate,
            topics: topics.map(|(name, _)| (name.clone(), None)).collect(),
            rates,
            overriding,
        }
    }

    /// Whether a `--throttle` is in force.
    pub(in crate::cluster) fn is_set(&self) -> bool {
        !self.topics.is_empty() || self.rates.is_marked()
    }

    /// The brokers whose rates an operator has set, if there are any.
    pub(in crate::cluster) fn operators_rates(&self) -> Option<String> {
        match self.rates {
            Rates::Operators | Rates::Changed => Some("all brokers".to_owned()),
            _ if self.overriding.is_empty() => None,
            _ => Some(format!("broker {}", ids(self.overriding.iter().copied()))),
        }
    }

    /// Warns if the requested rate does not apply everywhere.
    pub(super) fn warn(&self) {
        if let Some(brokers) = self.operators_rates().filter(|_| self.rate.is_some()) {
            progress::warn(format_args!(
                "the replication rates that are set for {brokers} stay, and apply there \
                 in place of --throttle"
            ));
        }
    }

    /// The rate that goes with each new reassignment.
    pub(super) fn rate(&self) -> Option<i64> {
        self.rate
    }

    /// Throttles these moves. Without a rate it removes the throttle of an earlier run. It asks the
    /// controller each time, since that may change during an upgrade.
    pub(super) fn cover(&mut self, cluster: &mut Cluster, moves: &[Move]) -> Result<(), Failure> {
        let wanted = lists(moves);
        let is_applied = !wanted.is_empty()
            && cluster.persisting(|cluster| reassignments::set_rate(cluster.any()?, self.rate))?;
        let Some(rate) = self.rate.filter(|_| !is_applied) else { return self.remove(cluster) };
        if matches!(self.rates, Rates::Ours(_)) && !wanted.is_empty() {
            // Corelog's controller removes them if it finds no reassignment between two batches.
            let current = cluster.persisting(|cluster| nodes::defaults(cluster.any()?))?;
            if !THROTTLED_RATES.iter().any(|name| current.has(name)) {
                self.rates = Rates::Leftover;
            }
        }
        if !wanted.is_empty() && matches!(self.rates, Rates::Unset | Rates::Leftover) {
            set_rates(cluster, rate)?;
            self.rates = Rates::Ours(rate);
        }
        self.set_lists(cluster, wanted)
    }

    pub(in crate::cluster) fn remove(&mut self, cluster: &mut Cluster) -> Result<(), Failure> {
        if !self.is_set() {
            return Ok(());
        }
        let last = self.topics.keys().next_back().cloned();
        self.set_lists(cluster, BTreeMap::new())?;
        if self.rates.is_marked() {
            for name in cluster.persisting(|cluster| remove_rates(cluster, self.rates))? {
                progress::warn(format_args!(
                    "{name} was changed for all brokers, and stays; remove it with \
                     `corelog config set broker all --unset {name}`"
                ));
            }
            self.rates = Rates::Unset;
        }
        cluster.await_brokers(|_, broker| {
            let last = Vec::from_iter(last.as_deref());
            let topics = configs::describe(broker, Kind::Topic, &last, &THROTTLED_REPLICAS)?;
            let is_marked = |one: &Configs| one.list(THROTTLED_REPLICAS[0]).any(|at| at == BEGIN);
            Ok(!topics.values().any(is_marked) && !nodes::defaults(broker)?.has(TEMPORARY_THROTTLE))
        });
        Ok(())
    }

    fn set_lists(
        &mut self,
        cluster: &mut Cluster,
        wanted: BTreeMap<String, Option<Lists>>,
    ) -> Result<(), Failure> {
        let names = self.topics.keys().chain(wanted.keys()).map(String::as_str);
        let changed: BTreeSet<&str> =
            names.filter(|name| self.topics.get(*name) != wanted.get(*name)).collect();
        let changed = Vec::from_iter(changed);
        cluster.persisting(|cluster| {
            let broker = cluster.any()?;
            let current = configs::describe(broker, Kind::Topic, &changed, &THROTTLED_REPLICAS)?;
            let resources = current.iter().map(|(name, configs)| {
                (name.as_str(), changes(configs, wanted.get(name).and_then(Option::as_ref)))
            });
            configs::alter(broker, Kind::Topic, &resources.collect::<Vec<_>>())
        })?;
        self.topics = wanted;
        Ok(())
    }
}

/// Sets the rates and their record, atomically.
fn set_rates(cluster: &mut Cluster, rate: i64) -> Result<(), Failure> {
    let names = THROTTLED_RATES.into_iter().chain([TEMPORARY_THROTTLE]);
    let changes: Vec<Change> = names.map(|name| (name, Operation::Set, rate.to_string())).collect();
    let resources = [("", changes)];
    cluster.persisting(|cluster| configs::alter(cluster.any()?, Kind::Broker, &resources))
}

/// Deletes our rates and their record, atomically. Returns the rates that stay.
fn remove_rates(cluster: &mut Cluster, rates: Rates) -> Result<Vec<&'static str>, Failure> {
    let broker = cluster.any()?;
    let current = nodes::defaults(broker)?;
    let names = rates.removable(&current);
    let changes = names.iter().map(|name| (*name, Operation::Delete, String::new()));
    configs::alter(broker, Kind::Broker, &[("", changes.collect())])?;
    let stays = |name: &&'static str| current.has(name) && !names.contains(name);
    Ok(THROTTLED_RATES.into_iter().filter(stays).collect())
}

/// Any old replica may be the leader that sends, and each new one fetches.
fn lists(moves: &[Move]) -> BTreeMap<String, Option<Lists>> {
    let mut topics: BTreeMap<String, Option<Lists>> = BTreeMap::new();
    for one in moves.iter().filter(|one| one.adding().next().is_some()) {
        let [leaders, followers] =
            topics.entry(one.topic.clone()).or_default().get_or_insert_default();
        let entry = |broker: i32| format!("{}:{broker}", one.partition);
        if leaders.len().max(followers.len()) < MOST_ENTRIES {
            leaders.extend(one.from.iter().copied().map(entry));
            followers.extend(one.adding().map(entry));
        }
    }
    topics
}

/// Replaces our entries in a topic's lists.
fn changes(current: &Configs, ours: Option<&Lists>) -> Vec<Change> {
    let change = |side: usize| {
        let name = THROTTLED_REPLICAS[side];
        let value = merged(current.list(name), ours.map_or(&[][..], |lists| &lists[side][..]));
        (name, if value.is_empty() { Operation::Delete } else { Operation::Set }, value)
    };
    vec![change(0), change(1)]
}

fn merged<'a>(current: impl Iterator<Item = &'a str>, ours: &[String]) -> String {
    let entries = unmarked(current);
    // `*` covers every replica, and must stand alone.
    let is_missing = |entry: &&str| entries != ["*"] && !entries.contains(entry);
    let missing: Vec<&str> = ours.iter().map(String::as_str).filter(is_missing).collect();
    if missing.is_empty() {
        return entries.join(",");
    }
    [&entries[..], &[BEGIN], &missing[..], &[END]].concat().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operators_entries_survive() {
        let marked = |text: &str| text.replace('<', BEGIN).replace('>', END);
        for (current, ours, expected) in [
            ("", "0:1", "<,0:1,>"),
            ("<,0:1,>", "1:1,1:2", "<,1:1,1:2,>"),
            ("<,0:1,>", "", ""),
            ("5:1", "0:1", "5:1,<,0:1,>"),
            ("5:1,<,0:1,>,6:1", "", "5:1,6:1"),
            ("0:1", "0:1,0:2", "0:1,<,0:2,>"),
            ("0:1", "0:1", "0:1"),
            ("*", "0:1", "*"),
        ] {
            let ours: Vec<String> = ours.split_terminator(',').map(str::to_owned).collect();
            let found = merged(marked(current).split_terminator(','), &ours);
            assert_eq!(found, marked(expected), "{current}");
        }
    }

    #[test]
    fn only_marked_rates_are_ours() {
        let rate = (THROTTLED_RATES[1], "5");
        for (defaults, expected) in [
            (&[][..], Rates::Unset),
            (&[rate], Rates::Operators),
            (&[rate, (TEMPORARY_THROTTLE, "5")], Rates::Leftover),
            (&[rate, (TEMPORARY_THROTTLE, "6")], Rates::Changed),
        ] {
            let mut survey = Survey::healthy();
            survey.set_defaults(defaults);
            assert_eq!(Throttle::new(&survey, None).rates, expected);
        }
    }

    #[test]
    fn the_longest_list_fits_a_config() {
        let brokers = |first: i32| (first..first + 3).collect::<Vec<_>>();
        let moved = |partition| Move {
            partition,
            from: brokers(i32::MAX - 9),
            to: brokers(i32::MAX - 6),
            ..Move::default()
        };
        let moves: Vec<Move> = (990_000..992_000).map(moved).collect();
        for (.., value) in changes(&Configs::default(), lists(&moves)[""].as_ref()) {
            assert!((20_000..=32_767).contains(&value.len()), "{}", value.len());
        }
    }

    #[test]
    fn a_run_deletes_only_the_recorded_rate() {
        let ([leader, follower], mark) = (THROTTLED_RATES, TEMPORARY_THROTTLE);
        let changed = [(leader, "5"), (follower, "9"), (mark, "5")];
        for (rates, current, expected) in [
            (Rates::Leftover, &changed[..], &[leader, mark][..]),
            (Rates::Changed, &changed[..], &[leader, mark][..]),
            (Rates::Leftover, &changed[..2], &[mark][..]),
            (Rates::Ours(5), &changed[..], &[leader, mark][..]),
            // A Java broker hides the record.
            (Rates::Ours(5), &changed[..2], &[leader, mark][..]),
            // A broker that lags has no rates yet.
            (Rates::Ours(5), &changed[..0], &[leader, follower, mark][..]),
        ] {
            assert_eq!(rates.removable(&Configs::of(current)), expected, "{rates:?}");
        }
    }
}
