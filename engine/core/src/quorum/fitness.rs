//! The active controller's knowledge of declined leaderships and broken links, from heartbeats.
//!
//! A follower cannot tell a broken link from a leader that is dead or paused, which is a matter for
//! its session. So a stalled link counts as *cut* only while both brokers send regular heartbeats.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::id::{Instant, TopicPartition};
use crate::io::fitness::Fitness;
use crate::metadata::image::RegisteredBroker;
use crate::metadata::record::BrokerId;

/// A follower's broker, and the broker that it fetches from.
type Link = (BrokerId, BrokerId);

/// The inputs of elections.
#[derive(Clone, Debug, Default)]
pub(super) struct Reports {
    /// Only reports that say anything.
    by_broker: BTreeMap<BrokerId, Arc<Fitness>>,
    cuts: BTreeSet<Link>,
}

impl Reports {
    pub(super) fn declines(&self, broker: BrokerId, partition: TopicPartition) -> bool {
        let report = self.by_broker.get(&broker);
        report.is_some_and(|report| report.declines_all || report.declined.contains(&partition))
    }

    /// A broker's `replica.memory.bytes`. It has no limit until it reports one.
    pub(super) fn replica_memory(&self, broker: BrokerId) -> u64 {
        self.by_broker.get(&broker).and_then(|one| one.replica_memory).unwrap_or(u64::MAX)
    }

    /// True unless `from` has said otherwise.
    pub(super) fn reaches(&self, from: BrokerId, to: BrokerId) -> bool {
        from == to || self.by_broker.get(&from).is_none_or(|one| !one.unreachable.contains(&to))
    }

    /// Unlike [`reaches`](Self::reaches), it ignores a link that works again and is on probation.
    pub(super) fn is_stalled(&self, follower: BrokerId, leader: BrokerId) -> bool {
        self.by_broker.get(&follower).is_some_and(|report| report.stalled.contains(&leader))
    }

    pub(super) fn is_cut(&self, follower: BrokerId, leader: BrokerId) -> bool {
        self.cuts.contains(&(follower, leader))
    }

    /// Whether any partition may need another leader or a smaller ISR.
    pub(super) fn has_work(&self) -> bool {
        let declines = |report: &Arc<Fitness>| report.declines_all || !report.declined.is_empty();
        !self.cuts.is_empty() || self.by_broker.values().any(declines)
    }
}

/// The times of one broker's heartbeats.
#[derive(Clone, Copy, Debug)]
struct Rhythm {
    last: Instant,
    /// From here on the broker has run for long enough to have responded, and been responded to.
    steady_from: Instant,
    session_ms: u64,
}

/// Collects the [`Reports`].
#[derive(Debug, Default)]
pub(super) struct FitnessTracker {
    reports: Arc<Reports>,
    rhythms: BTreeMap<BrokerId, Rhythm>,
    stalled_since: BTreeMap<Link, Instant>,
}

impl FitnessTracker {
    pub(super) fn reports(&self) -> &Arc<Reports> {
        &self.reports
    }

    /// Returns whether the reports have changed.
    pub(super) fn on_heartbeat(
        &mut self,
        broker: &RegisteredBroker,
        report: &Fitness,
        session_ms: u64,
        now: Instant,
    ) -> bool {
        let (id, gap_ms) = (broker.id, session_ms / 2);
        let steady_from = match self.rhythms.get(&id) {
            _ if broker.is_fenced => now.plus_ms(gap_ms),
            Some(before) if now.ms_since(before.last) > gap_ms => now.plus_ms(gap_ms),
            Some(before) => before.steady_from,
            None => now,
        };
        self.rhythms.insert(id, Rhythm { last: now, steady_from, session_ms });
        self.stalled_since.retain(|(from, to), _| *from != id || report.stalled.contains(to));
        for to in report.stalled.iter().filter(|to| **to != id && self.rhythms.contains_key(to)) {
            self.stalled_since.entry((id, *to)).or_insert(now);
        }
        let cuts = self.stalled_since.iter().filter(|(link, at)| self.is_cut(**link, **at, now));
        let cuts: BTreeSet<Link> = cuts.map(|(link, _)| *link).collect();
        let report = Some(report).filter(|report| **report != Fitness::default());
        if cuts == self.reports.cuts && report == self.reports.by_broker.get(&id).map(Arc::as_ref) {
            return false;
        }
        let reports = Arc::make_mut(&mut self.reports);
        reports.cuts = cuts;
        match report {
            Some(report) => reports.by_broker.insert(id, Arc::new(report.clone())),
            None => reports.by_broker.remove(&id),
        };
        true
    }

    /// The wait of over one heartbeat interval also lets the leader's other followers report.
    fn is_cut(&self, (from, to): Link, stalled_since: Instant, now: Instant) -> bool {
        let ends = [self.rhythms[&from], self.rhythms[&to]];
        let since = stalled_since.max(ends[0].steady_from).max(ends[1].steady_from);
        let runs = |end: &Rhythm| end.last > since && now.ms_since(end.last) <= end.session_ms / 2;
        ends.iter().all(runs) && now.ms_since(since) >= ends[0].session_ms / 5
    }
}
