//! What this planner has itself seen of each broker: its absence, and how far its reports deserve
//! trust.

use std::collections::{BTreeMap, VecDeque};

use super::round::{PERSISTENT, Round};
use crate::autopilot::figures::{self, Rest};
use crate::autopilot::report::{Received, Report};
use crate::autopilot::space::{self, BALANCE_LIMIT, FILLING, LIMIT, Pool};
use crate::balance::thresholds::NOISE_LOAD;
use crate::id::{BrokerEpoch, Instant};
use crate::metadata::image::RegisteredBroker;
use crate::metadata::record::{BrokerId, DirectoryId};

/// A report is stale if it lacks a change from so many rounds ago, and at least so many ms.
const STALE: (u64, u64) = (12, 40_000);

/// The reports whose median a new one is compared with.
const RECENT: usize = 9;

/// A broker keeps its place in a repair's plan for so many rounds without a good report.
const PATIENCE: u64 = 10;

/// A change of fewer bytes is no jump.
const JUMP_BYTES: u64 = 256 << 20;

/// Why a broker's figures are not used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Doubt {
    Missing,
    Impossible,
    Contradicted,
}

/// The totals of one report.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Totals {
    pub(super) bytes: u64,
    pub(super) load: u64,
    pub(super) space: u64,
    pub(super) shards: u64,
    /// Up to [`LIMIT`].
    pub(super) room: u64,
    /// Up to [`BALANCE_LIMIT`].
    pub(super) spare_room: u64,
    /// Above [`LIMIT`].
    excess: u64,
}

#[derive(Debug, Default)]
pub(super) struct Seen {
    epoch: Option<BrokerEpoch>,
    absent_since: Option<Instant>,
    /// The rounds for which it has been present, in this registration.
    pub(super) up_rounds: u64,
    /// Whether it has been absent for long enough to be replaced.
    pub(super) is_gone: bool,
    /// Drained, or sidelined as slow.
    pub(super) is_avoided: bool,
    pub(super) is_cordoned: bool,
    pub(super) doubt: Option<Doubt>,
    doubted_rounds: u64,
    is_contradicted: bool,
    /// Whether its bytes have jumped since they were last compared.
    has_jumped: bool,
    /// Its reports must show the image of this version, in which its last move had ended.
    horizon: u64,
    /// Whether its report does.
    pub(super) is_current: bool,
    /// The bytes of the copies that its report does not show yet, by the version of their end.
    arrivals: VecDeque<(u64, u64)>,
    reported_at: Option<Instant>,
    /// Whether its report has come since the last round.
    pub(super) has_news: bool,
    recent: VecDeque<Totals>,
    pub(super) latest: Totals,
    /// The medians of its recent reports.
    pub(super) usual: Totals,
    pub(super) pool: Pool,
    /// The reports in a row in which its disks were filling.
    filling: u64,
    /// From the start of a relief to its end.
    pub(super) is_filling: bool,
}

impl Seen {
    pub(super) fn is_present(&self) -> bool {
        self.absent_since.is_none()
    }

    pub(super) fn absent_ms(&self, round: Round<'_>) -> u64 {
        self.absent_since.map_or(0, |since| round.situation.now.instant.ms_since(since))
    }

    pub(super) fn is_trusted(&self) -> bool {
        self.is_present() && self.doubt.is_none()
    }

    /// Whether a plan may give it replicas. A move still waits for a current report.
    pub(super) fn is_candidate(&self) -> bool {
        let is_known = !self.recent.is_empty() && self.doubted_rounds < PATIENCE;
        self.is_present() && !self.is_avoided && !self.is_cordoned && is_known
    }

    /// Whether its report is trusted, and within a factor of two of its recent ones.
    pub(super) fn is_steady(&self) -> bool {
        self.is_trusted()
            && is_near(self.latest.load, self.usual.load, NOISE_LOAD)
            && is_near(self.latest.bytes, self.usual.bytes, JUMP_BYTES)
    }

    /// Whether its report must now be compared with its peers' figures.
    pub(super) fn needs_comparison(&self) -> bool {
        self.has_jumped && self.is_current
    }

    /// Whether a move may begin to give it a replica. An urgent one cannot wait for a pause in the
    /// other moves.
    pub(super) fn is_ready(&self, is_urgent: bool) -> bool {
        let is_known = self.is_current || (is_urgent && !self.has_jumped);
        self.is_candidate() && self.is_trusted() && is_known
    }

    /// The bytes that it has got since its report.
    pub(super) fn unreported(&self) -> u64 {
        self.arrivals.iter().map(|(_, bytes)| *bytes).fold(0, u64::saturating_add)
    }

    /// The bytes that a relief must take off it.
    pub(super) fn excess(&self) -> u64 {
        self.latest.excess.min(self.usual.excess)
    }

    fn see(&mut self, round: Round<'_>, id: BrokerId) {
        let broker = round.image.broker(id);
        let epoch = broker.filter(|one| one.is_active()).map(|one| one.epoch);
        if std::mem::replace(&mut self.epoch, epoch) != epoch {
            (self.up_rounds, self.filling, self.is_filling) = (0, 0, false);
            self.arrivals.clear();
            self.recent.clear();
        }
        self.up_rounds += u64::from(epoch.is_some());
        let since = self.absent_since.unwrap_or(round.situation.now.instant);
        self.absent_since = epoch.is_none().then_some(since);
        let is_drained = round.situation.drained.contains(&id);
        self.is_avoided = is_drained || round.situation.sidelined == Some(id);
        self.is_gone = epoch.is_none()
            && !is_drained
            && self.absent_ms(round) >= round.settings.replace_after_ms;
        self.is_cordoned = broker.is_some_and(|one| {
            !one.directories.is_empty() && one.directories.iter().all(|id| is_cordoned(one, *id))
        });
    }

    /// Returns the report, unless it is missing or impossible.
    fn judge<'a>(
        &mut self,
        round: Round<'_>,
        it: Option<&'a Received>,
        oldest: u64,
    ) -> Option<&'a Report> {
        let now = round.situation.now.instant;
        let it = it.filter(|it| Some(it.epoch) == self.epoch && it.is_fresh(now, round.settings));
        let shown = |it: &Received| u64::try_from(it.report.metadata_offset.0.saturating_add(1));
        let it = it.filter(|it| shown(it).ok().is_none_or(|version| version >= oldest));
        let good = it.filter(|it| {
            shown(it).is_ok_and(|version| version <= round.image.version())
                && figures::is_plausible(&it.report)
        });
        self.doubt = match (it, good) {
            (None, _) => Some(Doubt::Missing),
            (_, None) => Some(Doubt::Impossible),
            _ => self.is_contradicted.then_some(Doubt::Contradicted),
        };
        self.doubted_rounds = if self.doubt.is_some() { self.doubted_rounds + 1 } else { 0 };
        self.is_current = good.is_some_and(|it| shown(it).is_ok_and(|it| it >= self.horizon));
        if let Some(Ok(shown)) = good.map(shown) {
            self.arrivals.retain(|(version, _)| *version > shown);
        }
        self.has_news = good.is_some_and(|it| self.reported_at.replace(it.at) != Some(it.at));
        good.map(|it| &*it.report)
    }

    fn measure(&mut self, report: &Report, pool: Pool) {
        let total = figures::total(report);
        self.latest = Totals {
            bytes: total.bytes,
            load: total.whole_load(),
            space: pool.space,
            shards: figures::shards(report),
            room: pool.room(LIMIT),
            spare_room: pool.room(BALANCE_LIMIT),
            excess: pool.excess(LIMIT),
        };
        if self.has_news || self.recent.is_empty() {
            let is_far = |before: &Totals| !is_near(total.bytes, before.bytes, JUMP_BYTES);
            self.has_jumped |= self.recent.front().is_none_or(is_far);
            self.recent.truncate(RECENT - 1);
            self.recent.push_front(self.latest);
            let median = |of: fn(&Totals) -> u64| {
                let mut all = [u64::MAX; RECENT];
                all.iter_mut().zip(&self.recent).for_each(|(slot, totals)| *slot = of(totals));
                all.sort_unstable();
                all[(self.recent.len() - 1) / 2]
            };
            self.usual = Totals {
                bytes: median(|it| it.bytes),
                load: median(|it| it.load),
                space: median(|it| it.space),
                shards: median(|it| it.shards),
                room: median(|it| it.room),
                spare_room: median(|it| it.spare_room),
                excess: median(|it| it.excess),
            };
            self.filling = if pool.excess(FILLING) > 0 { self.filling + 1 } else { 0 };
            self.is_filling =
                self.filling >= PERSISTENT || (self.is_filling && pool.excess(LIMIT) > 0);
        }
        self.pool = pool;
    }
}

fn is_near(a: u64, b: u64, floor: u64) -> bool {
    a.max(b) / 2 <= a.min(b).saturating_add(floor)
}

fn is_cordoned(broker: &RegisteredBroker, directory: DirectoryId) -> bool {
    broker.cordoned_directories.as_ref().is_some_and(|all| all.contains(&directory))
}

/// The registered brokers, and the others that still have replicas.
#[derive(Debug, Default)]
pub(super) struct Watch {
    pub(super) brokers: BTreeMap<BrokerId, Seen>,
    /// Two earlier versions of the topics. Reports must show the older one.
    versions: [(Instant, u64); 2],
}

impl Watch {
    /// `lagging` brokers have replicas outside the ISR, and a move of the `moved` ones has ended,
    /// which has brought each so many bytes.
    pub(super) fn update(
        &mut self,
        round: Round<'_>,
        lagging: impl Iterator<Item = BrokerId>,
        moved: impl Iterator<Item = (BrokerId, u64)>,
    ) {
        let (image, horizon) = (round.image, round.image.topics_version());
        for id in image.brokers().map(|one| one.id).chain(lagging) {
            self.brokers.entry(id).or_insert_with(|| Seen { horizon, ..Seen::default() });
        }
        for (id, bytes) in moved {
            let seen = self.brokers.entry(id).or_default();
            seen.horizon = horizon;
            seen.arrivals.extend((bytes > 0).then_some((horizon, bytes)));
        }
        self.brokers
            .retain(|id, _| image.broker(*id).is_some() || image.replica_load(*id).replicas > 0);
        let now = round.situation.now.instant;
        let stale_ms = round.settings.interval_ms.saturating_mul(STALE.0).max(STALE.1);
        if now.ms_since(self.versions[1].0) >= stale_ms {
            self.versions = [self.versions[1], (now, horizon)];
        }
        let (mut reports, oldest) = (BTreeMap::new(), self.versions[0].1);
        for (id, seen) in &mut self.brokers {
            seen.see(round, *id);
            reports.extend(
                seen.judge(round, round.situation.reports.get(id), oldest).map(|it| (*id, it)),
            );
        }
        let is_cordoned =
            |id, directory| image.broker(id).is_some_and(|one| is_cordoned(one, directory));
        for (id, pool) in space::pools(&reports, is_cordoned) {
            self.brokers.get_mut(&id).expect("it has been judged").measure(reports[&id], pool);
        }
    }

    /// The reports that are fresh and possible.
    pub(super) fn reports<'a>(&self, round: Round<'a>) -> BTreeMap<BrokerId, &'a Report> {
        let is_usable = |seen: &Seen| matches!(seen.doubt, None | Some(Doubt::Contradicted));
        let usable = self.brokers.iter().filter(|(_, seen)| is_usable(seen));
        usable
            .filter_map(|(id, _)| Some((*id, &*round.situation.reports.get(id)?.report)))
            .collect()
    }

    /// Takes the result of comparing the reports with each other.
    pub(super) fn compare(&mut self, rests: &BTreeMap<BrokerId, Rest>) {
        for (id, seen) in &mut self.brokers {
            if let Some(rest) = rests.get(id).filter(|_| seen.is_current) {
                (seen.is_contradicted, seen.has_jumped) = (rest.is_contradicted, false);
                seen.doubt = rest.is_contradicted.then_some(Doubt::Contradicted);
            }
        }
    }

    pub(super) fn those(&self, are: impl Fn(BrokerId, &Seen) -> bool) -> Vec<BrokerId> {
        self.brokers.iter().filter(|(id, seen)| are(**id, seen)).map(|(id, _)| *id).collect()
    }

    pub(super) fn is(&self, id: BrokerId, test: impl Fn(&Seen) -> bool) -> bool {
        self.brokers.get(&id).is_some_and(test)
    }
}
