//! A broker's record of when each topic was last used, and of how far that record can be trusted.
//!
//! Spans are measured by the *watch*: the milliseconds that the broker has run, summed over its
//! starts. So neither a jump of the wall clock nor an outage makes a topic look idle.

use std::collections::{BTreeMap, BTreeSet};

use corelog_core::id::TopicId;
use corelog_wire::messages::usage::{FormerHost, TopicUsage};
use corelog_wire::uuid::Uuid;
use serde::{Deserialize, Serialize};

use super::marks::Use;
use crate::activity::signed;

/// A topic in constant use is saved this often.
const FRESH_MS: u64 = 60_000;

/// The pause between two saves for each topic, which bounds the bytes written per second.
const PAUSE_PER_TOPIC_MS: u64 = 5;

/// A used topic that the metadata lack is kept so long: a shard may have newer metadata.
const GRACE_MS: u64 = 60_000;

/// Former hosts that are kept for a topic.
const MOST_FORMER_HOSTS: usize = 32;

/// Milliseconds since 1970, and the watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Moment(pub(super) i64, pub(super) u64);

/// A topic as the metadata have it.
pub(super) struct Placed {
    pub(super) id: TopicId,
    /// The brokers with replicas.
    pub(super) hosts: BTreeSet<i32>,
    pub(super) is_unmetered: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    /// The watch from which this record is complete.
    since: u64,
    /// Indexed by [`Use`].
    last: [Option<Moment>; 2],
    hosts: BTreeSet<i32>,
    /// Former hosts, each with the watch at which it was found gone.
    left: BTreeMap<i32, u64>,
    unmetered: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Ledger {
    node: i32,
    /// The number of the broker's start.
    start: u32,
    /// Whether that start has ended, and all its uses are here.
    closed: bool,
    /// At the last save.
    watch: u64,
    /// The watch at the last start whose predecessor has left no closed ledger.
    gap: Option<u64>,
    topics: BTreeMap<u128, Entry>,
    /// The watch at which the unsaved uses should be saved.
    #[serde(skip)]
    due: Option<u64>,
}

fn key(topic: TopicId) -> u128 {
    u128::from_be_bytes(topic.0)
}

impl Ledger {
    /// The ledger of a start, which continues the stored one if that is this node's.
    pub(super) fn resume(stored: Option<Ledger>, node: i32, start: u32) -> Ledger {
        let Some(stored) = stored.filter(|stored| stored.node == node) else {
            return Ledger { node, start, ..Ledger::default() };
        };
        // A start in between has crashed before its first save, or was of an earlier release.
        let is_seamless = stored.closed && stored.start.checked_add(1) == Some(start);
        let gap = if is_seamless { stored.gap } else { Some(stored.watch) };
        Ledger { start, closed: false, gap, ..stored }
    }

    /// The watch at the last save.
    pub(super) fn watch(&self) -> u64 {
        self.watch
    }

    pub(super) fn note(&mut self, topic: TopicId, kind: Use, now: Moment) {
        let new = || Entry { since: now.1, ..Entry::default() };
        let last = &mut self.topics.entry(key(topic)).or_insert_with(new).last[kind as usize];
        let is_news = last.replace(now).is_none_or(|it| now.1.saturating_sub(it.1) >= FRESH_MS);
        let due = if is_news { now.1 } else { now.1.saturating_add(FRESH_MS) };
        self.due = Some(self.due.map_or(due, |earlier| earlier.min(due)));
    }

    /// Takes in the metadata: all topics that exist.
    pub(super) fn place(&mut self, all: impl Iterator<Item = Placed>, watch: u64) {
        let mut earlier = std::mem::take(&mut self.topics);
        for placed in all {
            let id = key(placed.id);
            let entry = earlier.remove(&id).unwrap_or(Entry { since: watch, ..Entry::default() });
            self.topics.insert(id, entry.placed(placed, watch));
        }
        earlier.retain(|_, entry| entry.idle_ms(watch).is_some_and(|idle| idle < GRACE_MS));
        self.topics.append(&mut earlier);
    }

    /// Whether to save now. Without uses that is never.
    pub(super) fn is_due(&self, watch: u64) -> bool {
        let pause = self.topics.len() as u64 * PAUSE_PER_TOPIC_MS;
        self.due.is_some_and(|due| due <= watch) && watch.saturating_sub(self.watch) >= pause
    }

    /// Prepares a save. If that fails, the next use or the stop brings another.
    pub(super) fn stamp(&mut self, watch: u64) {
        (self.watch, self.due) = (watch, None);
    }

    /// No client is served any more.
    pub(super) fn close(&mut self) {
        self.closed = true;
    }

    /// The span since uses may have been lost, or -1.
    pub(super) fn unbroken_ms(&self, watch: u64) -> i64 {
        self.gap.map_or(-1, |gap| signed(watch.saturating_sub(gap)))
    }

    pub(super) fn report(&self, topic: TopicId, watch: u64) -> Option<TopicUsage> {
        let entry = self.topics.get(&key(topic))?;
        let span = |then: u64| signed(watch.saturating_sub(then));
        let [last_write_ms, last_read_ms] = entry.last.map(|last| last.map_or(-1, |it| it.0));
        let host = |(id, left): (&i32, &u64)| FormerHost { broker_id: *id, left_ms: span(*left) };
        Some(TopicUsage {
            id: Uuid(topic.0),
            last_write_ms,
            last_read_ms,
            idle_ms: entry.idle_ms(watch).map_or(-1, signed),
            watched_ms: span(entry.since),
            is_unmetered: entry.unmetered,
            former_hosts: entry.left.iter().map(host).collect(),
        })
    }
}

impl Entry {
    fn idle_ms(&self, watch: u64) -> Option<u64> {
        self.last.iter().flatten().map(|last| watch.saturating_sub(last.1)).min()
    }

    fn placed(mut self, Placed { hosts, is_unmetered, .. }: Placed, watch: u64) -> Entry {
        self.left.extend(self.hosts.difference(&hosts).map(|host| (*host, watch)));
        self.left.retain(|host, _| !hosts.contains(host));
        while self.left.len() > MOST_FORMER_HOSTS
            && let Some((&host, &left)) = self.left.iter().min_by_key(|(_, left)| **left)
        {
            self.left.remove(&host);
            self.since = self.since.max(left);
        }
        if self.unmetered && !is_unmetered {
            self.since = watch;
        }
        Entry { hosts, unmetered: is_unmetered, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOPIC: TopicId = TopicId([7; 16]);

    fn place(ledger: &mut Ledger, hosts: impl IntoIterator<Item = i32>, watch: u64) {
        let placed = Placed { id: TOPIC, hosts: hosts.into_iter().collect(), is_unmetered: false };
        ledger.place([placed].into_iter(), watch);
    }

    #[test]
    fn only_a_closed_ledger_of_the_start_before_leaves_no_gap() {
        // Whether it was closed, the next node and start; the spans a second after that start.
        for (is_closed, node, start, unbroken, idle) in [
            (true, 1, 5, -1, Some(3_000)),
            (false, 1, 5, 1_000, Some(3_000)),
            (true, 1, 6, 1_000, Some(3_000)),
            (true, 1, 4, 1_000, Some(3_000)),
            (true, 2, 5, -1, None),
        ] {
            let mut ledger = Ledger::resume(None, 1, 4);
            ledger.note(TOPIC, Use::Read, Moment(99, 7_000));
            ledger.stamp(9_000);
            ledger.closed = is_closed;
            let next = Ledger::resume(Some(ledger), node, start);
            let watch = next.watch() + 1_000;
            assert_eq!(next.unbroken_ms(watch), unbroken);
            assert_eq!(next.report(TOPIC, watch).map(|it| it.idle_ms), idle);
            assert!(!next.closed);
        }
    }

    #[test]
    fn news_are_saved_at_once_constant_use_each_minute_and_idleness_never() {
        let mut ledger = Ledger::default();
        place(&mut ledger, [1], 0);
        let mut saves = Vec::new();
        for second in (5..1_000).step_by(5) {
            if (100..=200).contains(&second) || second == 600 {
                ledger.note(TOPIC, Use::Write, Moment(0, second * 1_000));
            }
            if ledger.is_due(second * 1_000) {
                ledger.stamp(second * 1_000);
                saves.push(second);
            }
        }
        assert_eq!(saves, [100, 165, 230, 600]);
    }

    #[test]
    fn many_topics_are_saved_less_often() {
        let mut ledger = Ledger::default();
        for number in 0..20_000_u128 {
            ledger.note(TopicId(number.to_be_bytes()), Use::Read, Moment(0, 0));
        }
        assert_eq!([99_999, 100_000].map(|watch| ledger.is_due(watch)), [false, true]);
    }

    #[test]
    fn former_hosts_are_kept_until_they_return_or_are_too_many() {
        let mut ledger = Ledger::default();
        let mut moved = |hosts: std::ops::Range<i32>, watch| {
            place(&mut ledger, hosts, watch);
            let found = ledger.report(TOPIC, 100).expect("it exists");
            let former = found.former_hosts.iter().map(|host| (host.broker_id, host.left_ms));
            (found.watched_ms, former.collect::<Vec<_>>())
        };
        assert_eq!(moved(1..3, 10), (90, vec![]));
        assert_eq!(moved(2..4, 20), (90, vec![(1, 80)]));
        assert_eq!(moved(1..3, 30), (90, vec![(3, 70)]));
        moved(10..40, 40);
        let (watched, former) = moved(50..51, 50);
        assert_eq!((watched, former.len(), former[0]), (70, MOST_FORMER_HOSTS, (1, 60)));
    }

    #[test]
    fn a_deleted_topic_is_forgotten_and_one_that_was_unmetered_starts_over() {
        let mut ledger = Ledger::default();
        let unmetered = Placed { id: TOPIC, hosts: [1].into(), is_unmetered: true };
        ledger.place([unmetered].into_iter(), 0);
        place(&mut ledger, [1], 30);
        assert_eq!(ledger.report(TOPIC, 100).map(|it| it.watched_ms), Some(70));
        ledger.note(TOPIC, Use::Write, Moment(5, 100));
        for (watch, is_kept) in [(200, true), (100 + GRACE_MS, false)] {
            ledger.place(std::iter::empty(), watch);
            assert_eq!(ledger.report(TOPIC, watch).is_some(), is_kept);
        }
    }
}
