//! Moves leaderships off brokers that stay too busy. It goes by the present load, since such a move
//! copies nothing.

use std::collections::BTreeMap;

use super::launch::{Launcher, Wish};
use super::round::{PERSISTENT, Round};
use super::survey::Survey;
use super::watch::{Seen, Watch};
use super::words::justified;
use crate::autopilot::history::{Line, Stance};
use crate::balance::stage::{self, Stage};
use crate::balance::thresholds::{Band, NOISE_LOAD, Thresholds};
use crate::balance::{Cause, Move};
use crate::metadata::image::Reason;
use crate::metadata::record::BrokerId;

/// Percentages of the mean load. A broker above the first or below the last begins a correction.
/// That also relieves those above the second, so that none stays just below the first.
const BUSY: u64 = 108;
const WARM: u64 = 104;
const IDLE: u64 = 80;

/// For so many rounds after a correction or a move of replicas, the second of those begins one too.
const SETTLING: u64 = 60;

/// The rounds between plans that find nothing double up to this.
const LONGEST_PAUSE: u64 = 40;

#[derive(Debug, Default)]
pub(super) struct Leaders {
    /// The reports in a row in which each broker was busy, warm and idle.
    streaks: BTreeMap<BrokerId, [u64; 3]>,
    /// The least and the greatest load, in percent of the mean.
    range: [(u64, i32); 2],
    next_plan: u64,
    pause: u64,
    /// The rounds that are left of [`SETTLING`].
    settling: u64,
    /// Whether the load is uneven although the last plan found no move.
    pub(super) are_exhausted: bool,
    lines: Vec<Line>,
}

fn counts(seen: &Seen) -> bool {
    seen.is_trusted() && seen.is_candidate()
}

impl Leaders {
    /// Compares the totals of the latest reports.
    pub(super) fn observe(&mut self, watch: &Watch) {
        let counted = || watch.brokers.iter().filter(|(_, seen)| counts(seen));
        let (load, shards) = counted().fold((0.0, 0.0), |(load, shards), (_, seen)| {
            (load + seen.usual.load as f64, shards + seen.usual.shards as f64)
        });
        self.streaks.retain(|id, _| watch.is(*id, counts));
        (self.range, self.settling) = ([(u64::MAX, 0), (0, 0)], self.settling.saturating_sub(1));
        for (id, seen) in counted() {
            let (own, fair) = (seen.latest.load as f64, load * seen.usual.shards as f64 / shards);
            let percent = own * 100.0 / fair.max(1.0);
            let it = (percent as u64, id.0);
            self.range = [self.range[0].min(it), self.range[1].max(it)];
            if seen.has_news {
                let matters = (own - fair).abs() > (NOISE_LOAD / 2) as f64;
                let tests = [percent > BUSY as f64, percent > WARM as f64, percent < IDLE as f64];
                for (streak, holds) in self.streaks.entry(*id).or_default().iter_mut().zip(tests) {
                    *streak = if holds && matters { *streak + 1 } else { 0 };
                }
            }
        }
        if !self.is_uneven() {
            (self.pause, self.are_exhausted) = (0, false);
            self.lines.clear();
        }
    }

    fn is_uneven(&self) -> bool {
        let above = usize::from(self.settling > 0);
        self.streaks.values().any(|streaks| streaks[above].max(streaks[2]) >= PERSISTENT)
    }

    pub(super) fn wants_survey(&self, round: Round<'_>) -> bool {
        round.number >= self.next_plan && self.is_uneven()
    }

    /// Plans again soon, since other replicas allow other leaders.
    pub(super) fn wake(&mut self, round: Round<'_>) {
        self.settling = SETTLING;
        (self.pause, self.next_plan) = (0, self.next_plan.min(round.number + PERSISTENT));
    }

    pub(super) fn run(&mut self, cx: &mut Launcher<'_>, survey: Option<&mut Survey>) {
        if let Some(survey) = survey.filter(|_| self.wants_survey(cx.round)) {
            self.plan(cx, survey);
        }
        cx.out.lines.extend_from_slice(&self.lines);
    }

    fn plan(&mut self, cx: &mut Launcher<'_>, survey: &mut Survey) {
        let stays = |(id, [_, warm, idle]): (&BrokerId, &[u64; 3])| {
            (*warm.max(idle) >= PERSISTENT).then_some(*id)
        };
        let focus = Vec::from_iter(self.streaks.iter().filter_map(stays));
        let thresholds =
            Thresholds { load: Some([Band::END; 2]), bytes: None, count: None, may_gather: true };
        let wishes = wishes(cx, survey, thresholds, &focus);
        self.lines.clear();
        let is_gross = |[busy, _, idle]: &[u64; 3]| *busy.max(idle) >= PERSISTENT;
        let is_gross = self.streaks.values().any(is_gross);
        self.are_exhausted = wishes.is_empty() && is_gross;
        if self.are_exhausted {
            let [(least, idlest), (most, busiest)] = self.range;
            let text = format!(
                "Moves no leadership, as none that may move would even out the load: broker \
                 {busiest} has {most}% of the mean, and broker {idlest} has {least}%."
            );
            self.lines.push(cx.round.line(Stance::Declines, Reason::Load.name(), text));
        } else if !cx.round.acts() {
            self.lines = cx.advice(&wishes);
        }
        let has_moved = cx.round.acts() && !wishes.is_empty();
        self.pause = if has_moved { 0 } else { self.pause * 2 }.clamp(PERSISTENT, LONGEST_PAUSE);
        self.next_plan = cx.round.number + self.pause;
        if has_moved {
            self.settling = if is_gross { SETTLING } else { self.settling };
            begin(cx, survey, &wishes);
        }
    }
}

pub(super) fn begin(cx: &mut Launcher<'_>, survey: &mut Survey, wishes: &[Wish]) {
    for wish in wishes.iter().filter(|wish| cx.begin(wish).is_ok()) {
        if let Some(position) = survey.positions.get(wish.id) {
            survey.partitions[position].replicas.clone_from(&wish.after);
            survey.traits[position].is_free = false;
        }
    }
}

/// The changes of leader that meet some thresholds, the heaviest first.
pub(super) fn wishes(
    cx: &Launcher<'_>,
    survey: &mut Survey,
    thresholds: Thresholds,
    focus: &[BrokerId],
) -> Vec<Wish> {
    let resting = cx.flights.resting(cx.round, false);
    survey.open(|it| it.is_free && it.is_led_by_preferred && !it.is_hot, &resting);
    let may_gather = thresholds.may_gather && survey.may_gather(&resting);
    let thresholds = Thresholds { may_gather, ..thresholds };
    let is_available = |seen: &Seen| counts(seen) && seen.is_steady() && seen.is_current;
    let brokers = cx.brokers(survey, Reason::Load, is_available);
    let mut staged =
        stage::plan(&brokers, &survey.partitions, Stage::Leaders { thresholds, focus });
    staged.moves.sort_by_key(|one| std::cmp::Reverse(survey.partitions[one.partition].leader_load));
    let wish = |Move { partition, replicas: after, cause, gathers }| {
        let before: Vec<BrokerId> = survey.partitions[partition].replicas.clone();
        let [from, to] = [before[0], after[0]].map(|id| staged.shares[&id]);
        let (reason, what, [from, to]) = match cause {
            Cause::Load => (Reason::Load, "load", [from.load, to.load]),
            _ => (Reason::Bytes, "number of leaders", [from.count, to.count]),
        };
        let why = justified(format!("they have {from}% and {to}% of the mean {what}"), gathers);
        Wish { id: survey.ids[partition], before, after, reason, why }
    };
    staged.moves.into_iter().map(wish).collect()
}
