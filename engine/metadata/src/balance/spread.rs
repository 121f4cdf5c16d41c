//! The optional moves, which even out replicas or preferred leaders.
//!
//! A sweep visits every partition once and moves its replicas to less loaded brokers. Sweeps for
//! bytes start with the largest partitions, which takes the fewest moves. Sweeps for counts start
//! with the smallest, and those for load with the most load for their bytes, which copies the
//! fewest bytes. Load has priority: no move for bytes or counts makes it uneven.

use std::cell::Cell;
use std::cmp::Reverse;

use super::Cause;
use super::layout::{Layout, Order};
use super::loads::{Amounts, Loads, Measure, Subject};
use super::ranking::{RACKS, Ranking};
use super::thresholds::{Band, NOISE_BYTES, NOISE_LOAD, Threshold, Thresholds};

/// Moves for load can make bytes uneven again. The two alternate at most so often.
const TURNS: usize = 3;

/// Where load counts, sweeps are repeated at most so often. Each makes room for a few more moves in
/// the next, and without a bound their number would grow with the partitions.
const REPEATS: usize = 2;

/// A unit of load is worth the copy of so many bytes. It repays that work within a week.
const BYTES_PER_LOAD: i128 = 1 << 20;

/// A partition moves for load only if the mean replica has at most so many times its load.
const LIGHTEST: i128 = 8;

#[derive(Clone, Copy, Debug)]
struct Sweep {
    measure: Measure,
    /// The difference between two brokers that needs no move.
    tolerance: i128,
    /// A move needs a source above the second level, or a target below the first.
    band: Option<[i128; 2]>,
    /// Only moves from above the mean to below it, so that no broker both gives and takes.
    crosses_mean: bool,
    /// Only moves that spread their own topic too.
    spreads_topic: bool,
    /// Only moves that lower the imbalance of bytes and counts.
    evens_sizes: bool,
    /// Only moves that are clearly worthwhile, so that no noise in the figures allows one.
    is_strict: bool,
}

impl Sweep {
    fn new(measure: Measure, tolerance: i128) -> Sweep {
        let (crosses_mean, spreads_topic, evens_sizes) = (false, false, measure != Measure::Load);
        let (band, is_strict) = (None, false);
        Sweep { measure, tolerance, band, crosses_mean, spreads_topic, evens_sizes, is_strict }
    }
}

/// The replicas that could not leave a broker in this sweep, because the load would become uneven.
/// Heavier ones could not either, so they are not tried.
#[derive(Clone, Copy, Debug, Default)]
struct Refusals {
    /// The number and the load of the latest ones.
    count: i128,
    sum: i128,
    /// The mean load of those before.
    bar: Option<i128>,
}

impl Refusals {
    /// Partitions differ in the targets that they allow, so it takes so many to set the bar.
    const BATCH: i128 = 16;

    fn with(self, load: i128) -> Refusals {
        match (self.count + 1, self.sum + load) {
            (Refusals::BATCH, sum) => {
                Refusals { bar: Some(sum / Refusals::BATCH), ..Refusals::default() }
            }
            (count, sum) => Refusals { count, sum, ..self },
        }
    }
}

struct Spreader<'a, 'b> {
    layout: &'a mut Layout<'b>,
    subject: Subject,
    loads: Loads,
    /// By the measure of the current sweep.
    ranking: Ranking,
    /// The least and the greatest load in the ranking when the sweep began.
    range: (i128, i128),
    /// Each broker's share of the current topic.
    topic_counts: Vec<i64>,
    refusals: Vec<Cell<Refusals>>,
    /// Whether the search for a target has met one that only the load forbids.
    has_refused: Cell<bool>,
}

/// Moves until no move is worthwhile.
pub(super) fn even_out(
    layout: &mut Layout<'_>,
    order: &Order,
    subject: Subject,
    thresholds: Thresholds,
) {
    let (loads, topic_counts) = (Loads::new(layout, subject), vec![0; layout.nodes.len()]);
    let mut spreader = Spreader {
        layout,
        subject,
        loads,
        ranking: Ranking::default(),
        range: (0, 0),
        topic_counts,
        refusals: Vec::new(),
        has_refused: Cell::new(false),
    };
    for _ in 0..TURNS {
        spreader.even_sizes(order, thresholds);
        if !thresholds.load.is_some_and(|bands| spreader.even_load(order, bands)) {
            break;
        }
    }
}

/// Items that are sorted largest first, in the order of a sweep.
fn directed<T>(items: &[T], measure: Measure) -> impl Iterator<Item = &T> {
    (0..items.len()).map(move |at| match measure {
        Measure::Bytes | Measure::Load => &items[at],
        Measure::Count => &items[items.len() - 1 - at],
    })
}

impl Spreader<'_, '_> {
    fn even_sizes(&mut self, order: &Order, thresholds: Thresholds) {
        let (mut sweeps, mut is_uneven) = (Vec::new(), false);
        for (measure, threshold) in
            [(Measure::Bytes, thresholds.bytes), (Measure::Count, thresholds.count)]
        {
            let Some(threshold) = threshold else { continue };
            let [begin, end] =
                self.tolerances(measure, threshold).map(|it| Sweep::new(measure, it));
            let begins = self.has_move(order, Sweep { is_strict: true, ..begin });
            sweeps.push(if begins { end } else { begin });
            is_uneven |= begins;
        }
        if !is_uneven {
            return;
        }
        for &sweep in &sweeps {
            for (crosses_mean, spreads_topic) in
                [(true, true), (true, false), (false, true), (false, false)]
            {
                self.sweep(order, Sweep { crosses_mean, spreads_topic, ..sweep });
            }
        }
        for _ in 0..if self.loads.has_load() { REPEATS } else { usize::MAX } {
            if sweeps.iter().filter(|sweep| self.sweep(order, **sweep)).count() == 0 {
                break;
            }
        }
    }

    /// The differences at which moves begin and end.
    fn tolerances(&self, measure: Measure, threshold: Threshold) -> [i128; 2] {
        let (floor, noise) = match (measure, i128::from(threshold.floor)) {
            // An empty broker gets its share of however few replicas.
            (Measure::Count, floor) => (floor.min(self.loads.mean(measure)), 1),
            (_, floor) => (floor, NOISE_BYTES.into()),
        };
        [(threshold.begin, floor), (threshold.end, floor / 4)]
            .map(|(percent, floor)| self.loads.part(measure, percent).max(floor).max(noise))
    }

    /// Returns whether anything has moved.
    fn even_load(&mut self, order: &Order, [begin, end]: [Band; 2]) -> bool {
        let (mean, part) =
            (self.loads.mean(Measure::Load), |percent| self.loads.part(Measure::Load, percent));
        let [begin, end] =
            [(begin, NOISE_LOAD), (end, NOISE_LOAD / 4)].map(|(band, floor)| Sweep {
                band: Some([mean - part(band.below), mean + part(band.above)]),
                ..Sweep::new(Measure::Load, part(band.apart).max(floor.into()))
            });
        if !self.rank(begin) {
            return false;
        }
        let order = self.worth_moving(order);
        if !self.has_move(&order, begin) {
            return false;
        }
        for (crosses_mean, evens_sizes) in [(true, true), (true, false), (false, true)] {
            if !evens_sizes || self.subject == Subject::Replicas {
                self.sweep(&order, Sweep { crosses_mean, evens_sizes, ..end });
            }
        }
        for _ in 0..REPEATS {
            if !self.sweep(&order, end) {
                break;
            }
        }
        true
    }

    /// The partitions whose load repays a move, the best bargain first.
    fn worth_moving(&self, order: &Order) -> Order {
        let count = self.loads.mean(Measure::Count).max(1);
        let lightest = self.loads.mean(Measure::Load) / count / LIGHTEST;
        // Each move has a cost of its own, besides its bytes.
        let overhead = (self.loads.mean(Measure::Bytes) / count / 4).max(NOISE_BYTES.into());
        let bargain = |&partition: &usize| {
            let amounts = self.loads.amounts(self.layout, partition);
            let copied = if self.subject == Subject::Leaders { 0 } else { amounts[Measure::Bytes] };
            let load = amounts[Measure::Load];
            (load > lightest && load * BYTES_PER_LOAD >= copied)
                .then(|| (Reverse((load << 48) / (copied + overhead)), partition))
        };
        let mut all = Vec::from_iter(order.all.iter().filter_map(bargain));
        all.sort_unstable();
        Order { all: all.into_iter().map(|(_, partition)| partition).collect(), topics: Vec::new() }
    }

    fn has_move(&mut self, order: &Order, sweep: Sweep) -> bool {
        self.rank(sweep) && order.all.iter().any(|one| self.find(*one, sweep).is_some())
    }

    /// Sorts the brokers for a sweep. Returns whether any two are uneven enough for it.
    fn rank(&mut self, sweep: Sweep) -> bool {
        self.ranking = Ranking::new(self.layout, |node| self.loads.get(node, sweep.measure));
        self.range = self.ranking.range();
        self.refusals = vec![Cell::default(); self.layout.nodes.len()];
        let (least, most) = self.range;
        most - least > sweep.tolerance
            && sweep.band.is_none_or(|[low, high]| least < low || most > high)
    }

    /// Returns whether anything has moved.
    fn sweep(&mut self, order: &Order, sweep: Sweep) -> bool {
        if !self.rank(sweep) {
            return false;
        }
        let groups =
            if sweep.spreads_topic { &order.topics[..] } else { std::slice::from_ref(&order.all) };
        let mut has_moved = false;
        self.topic_counts.fill(0);
        for group in directed(groups, sweep.measure) {
            if sweep.spreads_topic {
                self.count_topic(group, 1);
            }
            for &partition in directed(group, sweep.measure) {
                while let Some((position, to)) = self.find(partition, sweep) {
                    self.shift(partition, position, to, sweep.measure);
                    has_moved = true;
                }
            }
            if sweep.spreads_topic {
                self.count_topic(group, -1);
            }
        }
        has_moved
    }

    fn count_topic(&mut self, partitions: &[usize], sign: i64) {
        for partition in partitions {
            for node in self.subject.of(&self.layout.replicas[*partition]) {
                self.topic_counts[*node] += sign;
            }
        }
    }

    /// The position of the replica to move and its new broker, across the widest difference.
    fn find(&self, partition: usize, sweep: Sweep) -> Option<(usize, usize)> {
        let load = |node: usize| self.loads.get(node, sweep.measure);
        let amounts = self.loads.amounts(self.layout, partition);
        let sources = self.subject.of(&self.layout.replicas[partition]).iter().copied().enumerate();
        let moves = sources.filter_map(|(position, from)| {
            let (weight, refusals) = (amounts[Measure::Load], &self.refusals[from]);
            if refusals.get().bar.is_some_and(|bar| weight >= bar) {
                return None;
            }
            let to = self.destination(partition, from, sweep);
            if self.has_refused.take() && to.is_none() {
                refusals.set(refusals.get().with(weight));
            }
            let to = to?;
            Some((load(from) - load(to), position, to))
        });
        moves.max().map(|(_, position, to)| (position, to))
    }

    /// The least loaded broker that may take over from this one.
    fn destination(&self, partition: usize, from: usize, sweep: Sweep) -> Option<usize> {
        let layout = &*self.layout;
        let (replicas, amounts) =
            (&layout.replicas[partition], self.loads.amounts(layout, partition));
        // No move takes its source below the least load, so that stays a lower bound.
        let ceiling = self.ceiling(from, amounts, sweep).filter(|most| *most >= self.range.0)?;
        let ranked = |to: usize| (self.loads.get(to, sweep.measure), to);
        let fits = |&(load, to): &(i128, usize)| {
            load <= ceiling
                && layout.nodes[to].is_available
                && self.is_better(from, to, amounts, sweep)
        };
        if self.subject == Subject::Leaders {
            return replicas.iter().copied().map(ranked).filter(fits).min().map(|(_, to)| to);
        }
        let own_rack = layout.nodes[from].rack;
        let crowding = layout.in_rack(partition, own_rack);
        let is_open = |rack: usize| rack == own_rack || layout.in_rack(partition, rack) < crowding;
        let racks = self.ranking.racks().take_while(|(load, _)| *load <= ceiling);
        let mut racks = racks.map(|(_, rack)| rack).filter(|rack| is_open(*rack)).peekable();
        racks.peek()?;
        let best_in = |rack: usize| {
            let free = self.ranking.free_in(rack, layout, partition);
            free.take_while(|(load, _)| *load <= ceiling).find(fits)
        };
        // The least loaded brokers by one measure may all be full by another. So that they hide no
        // other broker, each partition also has one candidate of its own.
        let own_candidate = || {
            let hash = (layout.position(partition) as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let to = ((hash >> 32) as usize + from) % layout.nodes.len();
            let is_free = || !replicas.contains(&to) && is_open(layout.nodes[to].rack);
            Some(ranked(to)).filter(|one| fits(one) && is_free() && layout.has_room(to, partition))
        };
        racks.take(RACKS).filter_map(best_in).min().or_else(own_candidate).map(|(_, to)| to)
    }

    /// Whether a move serves a sweep, and undoes no higher goal.
    fn is_better(&self, from: usize, to: usize, amounts: Amounts, sweep: Sweep) -> bool {
        let loads = &self.loads;
        // The smaller margin is for rounding.
        let (kept, margin) = if sweep.is_strict { (Band::SAFE, 0.02) } else { (Band::KEPT, 1e-12) };
        let keeps_load = || {
            let keeps = loads.keeps_load(from, to, amounts, kept);
            self.has_refused.set(self.has_refused.get() || !keeps);
            keeps
        };
        let evens_load = |[low, _]: [i128; 2]| {
            let [source, target] = [from, to].map(|node| loads.get(node, Measure::Load));
            let steps = [from, to].map(|node| loads.step(node, amounts, Measure::Load));
            let is_idle = self.layout.nodes[to].is_in_focus && target < low;
            (is_idle || self.is_busy(from, sweep))
                && (source - target) * 4 >= (steps[0] + steps[1]) * 3
        };
        (!sweep.spreads_topic || self.topic_counts[to] + 1 < self.topic_counts[from])
            && sweep.band.map_or_else(keeps_load, evens_load)
            && (!sweep.evens_sizes || loads.improves(from, to, amounts, margin))
    }

    /// Whether a broker is above a sweep's band, so that any less loaded one may relieve it.
    fn is_busy(&self, node: usize, sweep: Sweep) -> bool {
        sweep.band.is_none_or(|[_, high]| {
            self.layout.nodes[node].is_in_focus && self.loads.get(node, sweep.measure) > high
        })
    }

    /// The greatest load of a broker to which a partition of this size may move from this one.
    fn ceiling(&self, from: usize, amounts: Amounts, sweep: Sweep) -> Option<i128> {
        let step = self.loads.step(from, amounts, sweep.measure).max(1);
        let (load, mean) = (self.loads.get(from, sweep.measure), self.loads.mean(sweep.measure));
        // A move may reverse the difference, but only to a third of it.
        let mut ceiling = load - (sweep.tolerance + 1).max(step * 3 / 2);
        if let Some([low, _]) = sweep.band.filter(|_| !self.is_busy(from, sweep)) {
            ceiling = ceiling.min(low);
        }
        match sweep.crosses_mean {
            _ if amounts[sweep.measure] == 0 || !self.layout.nodes[from].is_available => None,
            true => (load - step / 2 > mean).then_some(ceiling.min(mean - step / 2)),
            false => Some(ceiling),
        }
    }

    fn shift(&mut self, partition: usize, position: usize, to: usize, measure: Measure) {
        let amounts = self.loads.amounts(self.layout, partition);
        let replicas = &mut self.layout.replicas[partition];
        let from = replicas[position];
        match replicas.iter().position(|node| *node == to) {
            Some(follower) => replicas.swap(position, follower),
            None => {
                replicas[position] = to;
                self.layout.occupy(to, partition);
            }
        }
        let cause = match measure {
            Measure::Load => Cause::Load,
            Measure::Bytes => Cause::Bytes,
            Measure::Count => Cause::Count,
        };
        self.layout.explain(partition, cause);
        self.loads.remove(from, amounts);
        self.loads.add(to, amounts);
        // A new leader is one of the replicas, so its choice needs no ranking.
        for node in [from, to].into_iter().filter(|_| self.subject == Subject::Replicas) {
            self.ranking.set(self.layout, node, self.loads.get(node, measure));
        }
        self.topic_counts[from] -= 1;
        self.topic_counts[to] += 1;
    }
}
