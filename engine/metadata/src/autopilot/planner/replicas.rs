//! Moves replicas for racks, load, bytes and counts. A plan is whole, so that it copies little, and
//! its moves begin as the limits allow.

use std::collections::{BTreeMap, BTreeSet};

use super::flights::{Flights, is_moving};
use super::launch::{Launcher, Obstacle, Wish, substituted};
use super::leaders;
use super::round::{PERSISTENT, Round};
use super::survey::Survey;
use super::watch::{Seen, Watch};
use super::words::{justified, without};
use crate::autopilot::history::{Line, Stance};
use crate::autopilot::space::BALANCE_LIMIT;
use crate::balance::stage::{self, Shares, Stage, Staged};
use crate::balance::thresholds::{Band, NOISE_LOAD, Threshold, Thresholds};
use crate::balance::{Broker, Cause, Move, Partition};
use crate::metadata::image::Reason;
use crate::metadata::record::BrokerId;

/// The rounds between plans that find nothing double up to this.
const LONGEST_PAUSE: u64 = 100;

/// The moves that have not begun after so many rounds are planned again.
const LIFETIME: u64 = 480;

/// A difference of bytes must exceed this part of the mean disk, within these bounds.
const FLOOR: (u64, u64, u64) = (1000, 4 << 20, 1 << 30);

const COUNT: Threshold = Threshold { begin: 15, end: 4, floor: 3 };

/// A new controller has noisier figures than its predecessor, which allow a few moves that the load
/// has forbidden so far. So until it has seen a day or a change, a plan must alter a broker's bytes
/// or replicas by this percentage of the mean.
const WORTHWHILE: f64 = 15.0;

/// Until a whole day has been seen, a wave cannot be told from a lasting load. So only a gross
/// imbalance begins moves for load, only if leaderships cannot correct it, and only in a cluster
/// that has changed.
const GROSS: [Band; 2] =
    [Band { above: 25, below: 25, apart: 40 }, Band { above: 8, below: 15, apart: 15 }];

/// Below this mean load a cluster is idle, and its leaders are evened out by their number.
const QUIET: u64 = 4 * NOISE_LOAD;

#[derive(Debug, Default)]
pub(super) struct Replicas {
    /// The moves of the plan that have not begun, the highest cause first.
    queue: Vec<Wish>,
    /// The round of that plan, its causes, and the brokers that it had.
    planned: (u64, BTreeSet<Cause>, Vec<BrokerId>),
    /// Whether a correction has been interrupted. It then goes on to its lower thresholds.
    is_unfinished: bool,
    /// Whether the last plan had moves. Only a second plan in a row begins any.
    is_confirming: bool,
    /// The numbers of brokers and of partitions.
    size: Option<(usize, u64)>,
    /// Whether this planner has seen those change, or a replica move.
    has_changed: bool,
    next_plan: u64,
    pause: u64,
    lines: Vec<Line>,
}

impl Replicas {
    /// Drops a plan that no longer fits the cluster.
    pub(super) fn observe(
        &mut self,
        round: Round<'_>,
        watch: &Watch,
        flights: &Flights,
        has_copied: bool,
    ) {
        let size = (watch.brokers.len(), round.image.partition_count());
        self.has_changed |= has_copied || self.size.replace(size).is_some_and(|old| old != size);
        let candidates = watch.those(|_, seen| seen.is_candidate());
        let is_old = round.number >= self.planned.0 + LIFETIME
            || !round.acts()
            || flights.has_operator(round, 1);
        if candidates != self.planned.2 || (is_old && !self.queue.is_empty()) {
            self.planned.2 = candidates;
            self.interrupt(round);
        }
    }

    /// Drops the moves that have not begun, and plans again soon.
    pub(super) fn interrupt(&mut self, round: Round<'_>) {
        (self.is_unfinished, self.is_confirming) = (self.is_unfinished || self.is_busy(), false);
        self.queue.clear();
        self.wake(round);
    }

    /// Whether moves wait to begin.
    pub(super) fn is_busy(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Counts the queue as done, so that leaderships correct only what it will leave uneven.
    pub(super) fn anticipate(&self, survey: &mut Survey) {
        for wish in &self.queue {
            let is_unchanged = |at: &usize| survey.traits[*at].is_free;
            if let Some(position) = survey.positions.get(wish.id).filter(is_unchanged) {
                survey.place(position, wish.after.clone());
            }
        }
    }

    /// Plans again soon.
    pub(super) fn wake(&mut self, round: Round<'_>) {
        (self.pause, self.next_plan) = (0, self.next_plan.min(round.number + PERSISTENT));
    }

    /// A plan needs reports that show the end of every move.
    pub(super) fn wants_survey(
        &self,
        round: Round<'_>,
        watch: &Watch,
        flights: &Flights,
        knows_day: bool,
    ) -> bool {
        let is_ready = |seen: &Seen| seen.is_current && (knows_day || seen.is_steady());
        round.number >= self.next_plan
            && self.queue.is_empty()
            && (self.is_unfinished || flights.all.values().all(|flight| !flight.is_ours()))
            && watch.brokers.values().all(|seen| !seen.is_present() || is_ready(seen))
    }

    pub(super) fn run(
        &mut self,
        cx: &mut Launcher<'_>,
        survey: Option<&mut Survey>,
        leaders_are_exhausted: bool,
    ) {
        let is_due = self.wants_survey(cx.round, cx.watch, cx.flights, cx.day.is_complete());
        if let Some(survey) = survey.filter(|_| is_due && cx.out.moves.is_empty()) {
            self.plan(cx, survey, leaders_are_exhausted);
        }
        if !self.queue.is_empty() {
            self.launch(cx);
        }
        cx.out.lines.extend(cx.backlog(&self.queue));
        cx.out.lines.extend_from_slice(&self.lines);
    }

    fn plan(&mut self, cx: &mut Launcher<'_>, survey: &mut Survey, leaders_are_exhausted: bool) {
        let round = cx.round;
        let resting = cx.flights.resting(round, true);
        survey.open(|it| it.is_free && !it.is_hot, &resting);
        let mut brokers = cx.brokers(survey, Reason::Bytes, Seen::is_candidate);
        let emptied = Flights::emptied(round);
        brokers.iter_mut().for_each(|one| one.is_available &= !emptied.contains(&one.id));
        let may_gather = survey.may_gather(&resting);
        let stage =
            Stage::Replicas(self.thresholds(cx, &brokers, leaders_are_exhausted, may_gather));
        let mut staged = if cx.day.is_complete() {
            let mut partitions = survey.partitions.clone();
            cx.day.average(&mut brokers, &mut partitions);
            stage::plan(&brokers, &partitions, stage)
        } else {
            stage::plan(&brokers, &survey.partitions, stage)
        };
        // Replicas that have only traded places change the leader, which is not this plan's matter.
        let copies = |one: &Move| {
            one.replicas.iter().any(|id| !survey.partitions[one.partition].replicas.contains(id))
        };
        staged.moves.retain(copies);
        let is_sure = cx.day.is_complete() || self.has_changed || self.is_unfinished;
        if !is_sure && !is_worthwhile(survey, &staged.moves, brokers.len()) {
            staged.moves.retain(|one| one.cause <= Cause::Racks);
        }
        staged.moves.sort_by_key(|one| one.cause);
        let mut wishes = Vec::from_iter(staged.moves.iter().map(|it| wish(survey, &staged, it)));
        self.lines.clear();
        if wishes.is_empty() {
            self.is_unfinished = false;
            self.lines.extend(refusal(cx, &brokers, &staged));
            if is_quiet(cx.watch) {
                let thresholds =
                    Thresholds { load: None, bytes: None, count: Some(COUNT), may_gather: false };
                wishes = leaders::wishes(cx, survey, thresholds, &[]);
            }
        }
        let is_wanted = round.acts() && !wishes.is_empty();
        self.pause = if is_wanted { 0 } else { self.pause * 2 }.clamp(PERSISTENT, LONGEST_PAUSE);
        self.next_plan = round.number + self.pause;
        let is_confirmed = self.is_confirming && is_wanted;
        self.is_confirming = is_wanted && !is_confirmed;
        if !round.acts() {
            self.lines.extend(cx.advice(&wishes));
        } else if is_confirmed && staged.moves.is_empty() {
            leaders::begin(cx, survey, &wishes);
        } else if is_confirmed {
            (self.planned.0, self.queue, self.is_unfinished) = (round.number, wishes, false);
            self.planned.1 = staged.moves.iter().map(|one| one.cause).collect();
        }
    }

    fn thresholds(
        &self,
        cx: &Launcher<'_>,
        brokers: &[Broker],
        leaders_are_exhausted: bool,
        may_gather: bool,
    ) -> Thresholds {
        let goes_on = |cause| self.is_unfinished && self.planned.1.contains(&cause);
        let resumed = |cause, it: Threshold| Threshold {
            begin: if goes_on(cause) { it.end + 2 } else { it.begin },
            ..it
        };
        let spaces = brokers.iter().filter(|one| one.is_available).map(|one| one.resources.space);
        let space = spaces.clone().fold(0, u64::saturating_add) / spaces.count().max(1) as u64;
        let floor = (space / FLOOR.0).clamp(FLOOR.1, FLOOR.2);
        let is_gross = leaders_are_exhausted && self.has_changed;
        let (load, begin, end) = match cx.day.is_complete() {
            true => (Some([Band::BEGIN, Band::END]), 8, 3),
            false => ((is_gross || goes_on(Cause::Load)).then_some(GROSS), 20, 5),
        };
        let bytes = Some(resumed(Cause::Bytes, Threshold { begin, end, floor }));
        Thresholds { load, bytes, count: Some(resumed(Cause::Count, COUNT)), may_gather }
    }

    /// Begins what it can. A move is dropped if its partition has changed, or its target is full.
    fn launch(&mut self, cx: &mut Launcher<'_>) {
        let (round, planned_at) = (cx.round, self.planned.0);
        self.queue.retain_mut(|wish| {
            let state = round.image.partition(wish.id).filter(|state| {
                !is_moving(state)
                    && state.replicas.len() == wish.before.len()
                    && wish.before.iter().all(|id| state.isr.contains(id))
                    && state.leader != BrokerId::NONE
            });
            let is_claimed = || {
                round.image.last_move(wish.id).is_some_and(|last| {
                    last.reason == Reason::Operator
                        && round.age(last.at) <= round.number - planned_at + PERSISTENT
                })
            };
            let is_barred = || !Survey::may_move(round, wish.id.topic);
            let Some(state) = state.filter(|_| !is_claimed() && !is_barred()) else { return false };
            if wish.before != state.replicas || round.number == planned_at {
                wish.after = substituted(state.replicas, &wish.after);
                wish.before = state.replicas.to_vec();
            }
            cx.begin(wish) == Err(Obstacle::Busy)
        });
    }
}

fn is_worthwhile(survey: &Survey, moves: &[Move], brokers: usize) -> bool {
    let weights: [fn(&Partition) -> f64; 2] = [|it| it.bytes as f64, |_| 1.0];
    weights.into_iter().any(|weight| {
        let mut changes: BTreeMap<BrokerId, f64> = BTreeMap::new();
        for one in moves {
            let partition = &survey.partitions[one.partition];
            for (ids, sign) in [(&partition.replicas, -1.0), (&one.replicas, 1.0)] {
                ids.iter()
                    .for_each(|id| *changes.entry(*id).or_default() += sign * weight(partition));
            }
        }
        let sum: f64 =
            survey.partitions.iter().map(|it| weight(it) * it.replicas.len() as f64).sum();
        changes.values().any(|change| change.abs() * 100.0 > WORTHWHILE * sum / brokers as f64)
    })
}

fn is_quiet(watch: &Watch) -> bool {
    let loads = watch.brokers.values().filter(|it| it.is_candidate()).map(|it| it.usual.load);
    loads.clone().fold(0, u64::saturating_add) < QUIET * loads.count() as u64
}

fn wish(survey: &Survey, staged: &Staged, one: &Move) -> Wish {
    let (before, after) = (survey.partitions[one.partition].replicas.clone(), one.replicas.clone());
    let figures = |what: &str, of: fn(&Shares) -> u64| {
        let shares = |ids: Vec<BrokerId>| ids.into_iter().map(|id| of(&staged.shares[&id]));
        let from = shares(without(&before, &after)).max().unwrap_or(0);
        let to = shares(without(&after, &before)).min().unwrap_or(0);
        format!("they had {from}% and {to}% of the mean {what}")
    };
    let (reason, why) = match one.cause {
        Cause::Required | Cause::Racks => (Reason::Rack, "its replicas shared a rack".to_owned()),
        Cause::Load => (Reason::Load, figures("load", |it| it.load)),
        Cause::Bytes => (Reason::Bytes, figures("disk use", |it| it.bytes)),
        Cause::Count => (Reason::Bytes, figures("number of replicas", |it| it.count)),
    };
    let why = justified(why, one.gathers);
    Wish { id: survey.ids[one.partition], before, after, reason, why }
}

/// Says why a plan is empty although the disks are uneven.
fn refusal(cx: &Launcher<'_>, brokers: &[Broker], staged: &Staged) -> Option<Line> {
    let available = brokers.iter().filter(|one| one.is_available);
    let shares = available.map(|one| (staged.shares[&one.id].bytes, one.id));
    let ((least, emptiest), (most, fullest)) = (shares.clone().min()?, shares.max()?);
    (most > 120 && cx.watch.brokers[&fullest].usual.bytes > FLOOR.2).then(|| {
        let text = format!(
            "Moves no replica, although broker {} has {most}% of the mean disk use and broker {} \
             has {least}%: the partitions rest or are too large, or a move would make racks or \
             load uneven, or fill a disk beyond {BALANCE_LIMIT}%.",
            fullest.0, emptiest.0
        );
        cx.round.line(Stance::Declines, Reason::Bytes.name(), text)
    })
}
