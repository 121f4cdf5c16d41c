//! Names the brokers that stay slow, sidelines one of them, and lets it return.

use std::collections::BTreeMap;

use super::evidence::{self, Evidence, Member};
use super::stored::{Relays, Return, Sidelining};
use super::timings::{Timings, WATCHED};
use crate::autopilot::history::{Line, Stance};
use crate::autopilot::settings::{Mode, Settings};
use crate::finding::Finding;
use crate::id::{BrokerEpoch, Instant, Now, Timestamp};
use crate::metadata::record::BrokerId;
use crate::metadata::{Image, Record};

/// The following times are multiples of the *patience*, for which a broker must be slow to be
/// named. A broker counts as just started for so long after it was first unfenced.
const WARM_UP: u64 = 2;

/// A sidelined broker must not be slow for so long, and twice as long after each relapse.
const QUIET: u64 = 6;
const MAX_DOUBLINGS: u32 = 6;

/// A broker that is sidelined within so long of its return has relapsed.
const RELAPSE: u64 = 720;

/// After so many relays, the slowness comes with the load, and sidelining only passes it on. For
/// the time of a relapse, only a broker that is so many times slower than then is sidelined.
const MOST_RELAYS: u32 = 3;
const WORSE: u32 = 3;

/// A broker that is fenced for so long is absent, and no longer sidelined.
const ABSENCE: u64 = 12;

/// A controller that has not led for so long knows nothing of the present.
const MEMORY: u64 = 2;

/// The kind of the findings.
const SLOW: &str = "broker_slow";

/// A controller's knowledge of slowness. A new one begins with the metadata alone.
#[derive(Debug)]
pub struct Judge {
    patience_ms: u64,
    reports: BTreeMap<BrokerId, (Instant, Timings)>,
    /// Of the registrations that have been active.
    cases: BTreeMap<BrokerId, Case>,
    reviewed_at: Option<Instant>,
    /// For how long the sidelined broker has not been slow.
    quiet_ms: u64,
    /// For how long it has been fenced.
    absent_ms: u64,
    /// Whether the slowest broker is not sidelined, as that would only make another slow.
    is_futile: bool,
}

#[derive(Debug)]
struct Case {
    epoch: BrokerEpoch,
    is_active: bool,
    new_until: Instant,
    /// Rises up to the patience while the broker looks slow, and otherwise falls twice as fast.
    score_ms: u64,
    /// From when the score has reached the patience until it is 0: that time, the latest figures.
    verdict: Option<(Timestamp, Evidence)>,
    is_logged: bool,
}

/// The result of a review.
#[derive(Debug, Default)]
pub struct Ruling {
    /// Sideline a broker, or end that.
    pub records: Vec<Record>,
    /// What those records do.
    pub action: Option<Line>,
    /// The sentences about brokers that are newly named, but not sidelined.
    pub warnings: Vec<String>,
}

/// What is said of a broker that is named.
struct Statement {
    broker: BrokerId,
    line: Line,
    evidence: Evidence,
}

fn line(at: Timestamp, stance: Stance, text: String) -> Line {
    Line { at, stance, kind: "slow", text }
}

impl Judge {
    /// It names a broker that has been slow for `patience_ms`.
    #[must_use]
    pub fn new(patience_ms: u64) -> Judge {
        let (reports, cases, reviewed_at, quiet_ms, absent_ms) = Default::default();
        let (patience_ms, is_futile) = (patience_ms.max(1), false);
        Judge { patience_ms, reports, cases, reviewed_at, quiet_ms, absent_ms, is_futile }
    }

    /// This controller begins to lead. A slow one loses its lease again and again, and would never
    /// reach a verdict about its own node if it forgot its suspicions each time.
    pub fn on_leading(&mut self, now: Instant) {
        if self.reviewed_at.is_some_and(|at| now.ms_since(at) > MEMORY * self.patience_ms) {
            *self = Judge::new(self.patience_ms);
        }
        (self.quiet_ms, self.absent_ms) = (0, 0);
    }

    /// Takes the measurements in a heartbeat of a registered broker.
    pub fn on_report(&mut self, broker: BrokerId, timings: &Timings, now: Instant) {
        let delays = timings.delays.iter().copied().take(WATCHED).collect();
        self.reports.insert(broker, (now, Timings { delays, effort: timings.effort }));
    }

    /// Compares the brokers, unless it has just done so. Its cost depends only on their number.
    pub fn review(&mut self, image: &Image, now: Now) -> Option<Ruling> {
        let since_ms = self.reviewed_at.map(|at| now.instant.ms_since(at));
        if since_ms.is_some_and(|ms| ms < self.patience_ms / 12) {
            return None;
        }
        // Little is known of a time without reviews, in which this controller may have been paused.
        let step_ms = since_ms.unwrap_or(0).min(self.patience_ms.div_ceil(4));
        let mode = Settings::of(image).mode;
        self.follow(image, mode, now.instant);
        self.weigh(image.sidelined(), step_ms, now);
        self.is_futile = self.relays(image, now.wall, RELAPSE).is_some_and(|relays| {
            let is_worse = |(.., it): (_, _, Evidence)| it.us / WORSE > relays.us;
            relays.count >= MOST_RELAYS && !self.slowest().is_some_and(is_worse)
        });
        let mut ruling = match Sidelining::of(image) {
            Some(stored) => self.end(&stored, image, mode, now.wall),
            None if mode == Mode::On && !self.is_futile => self.sideline(image, now.wall),
            None => None,
        }
        .unwrap_or_default();
        if ruling.records.is_empty() {
            for Statement { broker, line, .. } in self.statements(image) {
                let case = self.cases.get_mut(&broker).filter(|case| case.verdict.is_some());
                let is_news = case.is_some_and(|it| !std::mem::replace(&mut it.is_logged, true));
                if is_news && line.stance != Stance::Does {
                    ruling.warnings.push(line.text);
                }
            }
        }
        Some(ruling)
    }

    /// Keeps a case for each registration. It outlasts a fencing, which a slow broker is prone to.
    fn follow(&mut self, image: &Image, mode: Mode, now: Instant) {
        let is_first = self.reviewed_at.replace(now).is_none();
        let new_until = now.plus_ms(if is_first { 0 } else { WARM_UP * self.patience_ms });
        let mut earlier = std::mem::take(&mut self.cases);
        for broker in image.brokers().filter(|_| mode != Mode::Off) {
            let (epoch, is_active, verdict) = (broker.epoch, broker.is_active(), None);
            let new = Case { epoch, is_active, new_until, score_ms: 0, verdict, is_logged: false };
            let case = earlier.remove(&broker.id).filter(|case| case.epoch == epoch);
            let case = case.or(is_active.then_some(new));
            self.cases.extend(case.map(|case| (broker.id, Case { is_active, ..case })));
        }
        self.reports.retain(|_, (at, _)| now.ms_since(*at) <= self.patience_ms / 2);
    }

    fn weigh(&mut self, sidelined: Option<BrokerId>, step_ms: u64, now: Now) {
        let members = self.cases.iter().filter(|(_, case)| case.is_active).map(|(id, case)| {
            let timings = self.reports.get(id).map(|(_, timings)| timings);
            let (is_new, is_sidelined) = (now.instant < case.new_until, sidelined == Some(*id));
            (*id, Member { timings, is_new, is_sidelined })
        });
        let found = evidence::gather(&members.collect());
        for (id, case) in &mut self.cases {
            let Some(evidence) = found.get(id) else {
                case.score_ms = case.score_ms.saturating_sub(2 * step_ms);
                if case.score_ms == 0 {
                    (case.verdict, case.is_logged) = (None, false);
                }
                continue;
            };
            case.score_ms = self.patience_ms.min(case.score_ms + step_ms);
            let since = case.verdict.map(|(since, _)| since);
            let since = since.or((case.score_ms == self.patience_ms).then_some(now.wall));
            case.verdict = since.map(|since| (since, *evidence));
        }
        // A moment of slowness does not begin the quiet time again.
        let present = sidelined.and_then(|id| self.cases.get(&id)).filter(|case| case.is_active);
        let is_quiet = present.is_some_and(|case| case.score_ms <= self.patience_ms / 4);
        let is_absent = sidelined.is_some() && present.is_none();
        self.quiet_ms = if is_quiet { self.quiet_ms + step_ms } else { 0 };
        self.absent_ms = if is_absent { self.absent_ms + step_ms } else { 0 };
    }

    /// The slowest of the brokers that are named and still look slow.
    fn slowest(&self) -> Option<(BrokerId, BrokerEpoch, Evidence)> {
        let certain = self.cases.iter().filter(|(_, case)| case.score_ms == self.patience_ms);
        let named = certain.filter_map(|(id, case)| Some((*id, case.epoch, case.verdict?.1)));
        named.max_by_key(|(.., evidence)| evidence.us)
    }

    /// The relays, if the last was within so many times the patience.
    fn relays(&self, image: &Image, now: Timestamp, within: u64) -> Option<Relays> {
        Relays::of(image).filter(|last| now.0.abs_diff(last.at.0) < within * self.patience_ms)
    }

    fn sideline(&self, image: &Image, at: Timestamp) -> Option<Ruling> {
        let (broker, epoch, evidence) = self.slowest()?;
        let is_recent = |last: &Return| at.0.abs_diff(last.at.0) < RELAPSE * self.patience_ms;
        let last = Return::of(image, broker).filter(is_recent);
        let relapses = last.map_or(0, |last| last.relapses.saturating_add(1));
        let text = format!("broker {} is sidelined because it is slow: {evidence}", broker.0);
        Some(Ruling {
            records: vec![Sidelining { broker, epoch, at, relapses, evidence }.record()],
            action: Some(line(at, Stance::Did, text)),
            warnings: Vec::new(),
        })
    }

    fn quiet_time_ms(&self, stored: &Sidelining) -> u64 {
        (QUIET * self.patience_ms) << stored.relapses.min(MAX_DOUBLINGS)
    }

    fn end(&self, stored: &Sidelining, image: &Image, mode: Mode, at: Timestamp) -> Option<Ruling> {
        let mut records = stored.end(at);
        let why = if mode != Mode::On {
            format!("autopilot is set to {}", mode.name())
        } else if !stored.is_current(image) {
            "its registration has ended".to_owned()
        } else if self.quiet_ms >= self.quiet_time_ms(stored) {
            format!("it has not been slow for {} s", self.quiet_ms / 1_000)
        } else if self.absent_ms >= ABSENCE * self.patience_ms {
            format!("it has been fenced for {} s", self.absent_ms / 1_000)
        } else {
            // This wait doubles too, since slowness that comes with a load follows its leaderships.
            let has_recovered = self.quiet_ms >= self.quiet_time_ms(stored) / QUIET;
            let is_free = has_recovered || self.absent_ms >= self.patience_ms;
            let (other, _, evidence) = self.slowest().filter(|_| is_free)?;
            let is_new = self.cases[&other].verdict.is_some_and(|(since, _)| since > stored.at);
            if has_recovered && is_new {
                let earlier = self.relays(image, at, 2 * RELAPSE).map_or(0, |last| last.count);
                let (count, us) = (earlier.saturating_add(1), evidence.us.max(stored.evidence.us));
                records.push(Relays { at, count, us }.record());
            }
            let state = if has_recovered { "has recovered" } else { "is fenced" };
            format!("it {state}, and broker {} is slow now", other.0)
        };
        let text = format!("broker {} is no longer sidelined: {why}", stored.broker.0);
        let action = Some(line(at, Stance::Did, text));
        Some(Ruling { records, action, warnings: Vec::new() })
    }

    fn statements(&self, image: &Image) -> Vec<Statement> {
        let stored = Sidelining::of(image).filter(|_| image.sidelined().is_some());
        let mut all = Vec::from_iter(stored.map(|stored| self.of_sidelined(&stored)));
        let (stance, consequence) = match (Settings::of(image).mode, stored) {
            (Mode::Off, _) => return all,
            (Mode::Advise, _) => (Stance::Advises, "with autopilot=on it would be sidelined"),
            (Mode::On, Some(_)) => (Stance::Declines, "only one broker is sidelined at a time"),
            (Mode::On, None) if self.is_futile => (
                Stance::Declines,
                "it is not sidelined, since the slowness has followed the leaderships from broker \
                 to broker: the cluster may be overloaded",
            ),
            (Mode::On, None) => (Stance::Declines, "it is sidelined if that goes on"),
        };
        for (&broker, case) in &self.cases {
            let is_other = stored.is_none_or(|stored| stored.broker != broker);
            if let Some((since, evidence)) = case.verdict.filter(|_| is_other) {
                let text = format!("broker {} is slow: {evidence}; {consequence}", broker.0);
                all.push(Statement { broker, line: line(since, stance, text), evidence });
            }
        }
        all
    }

    fn of_sidelined(&self, stored: &Sidelining) -> Statement {
        let latest = self.cases.get(&stored.broker).and_then(|case| case.verdict);
        let evidence = latest.map_or(stored.evidence, |(_, evidence)| evidence);
        let (broker, wanted_ms) = (stored.broker, self.quiet_time_ms(stored));
        let id = broker.0;
        let text = match self.quiet_ms / 1_000 {
            0 => format!(
                "broker {id} is sidelined because it is slow: {evidence}; it returns once it has \
                 been fast for {} s",
                wanted_ms / 1_000
            ),
            _ => format!(
                "broker {id} is sidelined because it was slow ({evidence}); it returns in {} s \
                 unless it is slow again",
                wanted_ms.saturating_sub(self.quiet_ms).div_ceil(1_000)
            ),
        };
        Statement { broker, line: line(stored.at, Stance::Does, text), evidence }
    }

    /// One line for each broker that is slow or sidelined.
    #[must_use]
    pub fn lines(&self, image: &Image) -> Vec<Line> {
        self.statements(image).into_iter().map(|statement| statement.line).collect()
    }

    /// The same as findings.
    #[must_use]
    pub fn findings(&self, image: &Image) -> Vec<Finding> {
        let finding = |Statement { line, evidence, .. }| {
            let more = match line.stance {
                Stance::Does => "; its partitions have one in-sync replica less meanwhile",
                Stance::Advises => "; `corelog config set broker all autopilot=on` sidelines it",
                Stance::Declines | Stance::Did => "",
            };
            Finding::fault(SLOW, line.text, format!("{}{more}", evidence.remedy()))
        };
        self.statements(image).into_iter().map(finding).collect()
    }
}
