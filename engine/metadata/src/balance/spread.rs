//! The optional moves, which even out replicas or preferred leaders.
//!
//! A sweep visits every partition once and moves its replicas to less loaded brokers. Sweeps for
//! bytes start with the largest partitions, which takes the fewest moves. Sweeps for counts start
//! with the smallest, and those for load with the most load for their bytes, which copies the
//! fewest bytes. Load has priority: no move for bytes or counts makes it uneven.
//!
//! No sweep takes a broker beyond its even share of a topic, unless the source was as far beyond
//! its own. If that leaves load or bytes uneven, further sweeps allow it, by as little as suffices.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;

use super::Cause;
use super::effort::Effort;
use super::layout::{Layout, Order};
use super::loads::{Amounts, Loads, Measure, Subject};
use super::ranking::{RACKS, Ranking};
use super::thresholds::{Band, GATHERING_BYTES, NOISE_BYTES, NOISE_LOAD, Threshold, Thresholds};
use super::topics::Topics;

/// Moves for load can make bytes uneven again. The two alternate at most so often.
const TURNS: usize = 3;

/// Where load counts, sweeps are repeated at most so often. Each makes room for a few more moves in
/// the next, and without a bound their number would grow with the partitions.
const REPEATS: usize = 2;

/// A unit of load is worth the copy of so many bytes. It repays that work within a week.
const BYTES_PER_LOAD: i128 = 1 << 20;

/// A partition moves for load only if the mean replica has at most so many times its load.
const LIGHTEST: i128 = 8;

/// The steps by which a topic's spread yields to load or bytes.
const SLACKS: [i64; 4] = [1, 3, 16, i64::MAX];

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
    /// How far a move may gather its topic.
    slack: i64,
}

impl Sweep {
    fn new(measure: Measure, tolerance: i128) -> Sweep {
        Sweep {
            measure,
            tolerance,
            band: None,
            crosses_mean: false,
            spreads_topic: false,
            evens_sizes: measure != Measure::Load,
            is_strict: false,
            slack: 0,
        }
    }

    /// The same without regard to the topics.
    fn loose(self) -> Sweep {
        Sweep { slack: i64::MAX, ..self }
    }
}

struct Spreader<'a, 'b> {
    layout: &'a mut Layout<'b>,
    subject: Subject,
    loads: Loads,
    /// By the measure of the current sweep.
    ranking: Ranking,
    /// Each broker's level by that measure, and a lower bound of the available ones.
    levels: Vec<i128>,
    least: i128,
    topics: Topics,
    efforts: Vec<RefCell<Effort>>,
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
    let (loads, topics) = (Loads::new(layout, subject), Topics::new(layout, subject));
    let mut spreader = Spreader {
        layout,
        subject,
        loads,
        ranking: Ranking::default(),
        levels: Vec::new(),
        least: 0,
        topics,
        efforts: Vec::new(),
        has_refused: Cell::new(false),
    };
    for _ in 0..TURNS {
        spreader.even_sizes(order, thresholds);
        let evens_load = |bands| spreader.even_load(order, bands, thresholds.may_gather);
        if !thresholds.load.is_some_and(evens_load) {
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
        let (mut sweeps, mut last_resort, mut is_uneven) = (Vec::new(), None, false);
        for (measure, threshold) in
            [(Measure::Bytes, thresholds.bytes), (Measure::Count, thresholds.count)]
        {
            let Some(threshold) = threshold else { continue };
            let [begin, end] =
                self.tolerances(measure, threshold).map(|it| Sweep::new(measure, it));
            // The leaders' bytes only stand in for a load that is not known.
            let may_gather = thresholds.may_gather
                && measure == Measure::Bytes
                && (self.subject == Subject::Replicas || !self.loads.has_load());
            let loose = |tolerance: i128| {
                may_gather
                    .then(|| Sweep::new(measure, tolerance.max(GATHERING_BYTES.into())).loose())
            };
            let mut tests = [Some(begin), loose(begin.tolerance)].into_iter().flatten();
            let begins = tests.any(|it| self.has_move(order, Sweep { is_strict: true, ..it }));
            let sweep = if begins { end } else { begin };
            last_resort = last_resort.or(loose(begin.tolerance.midpoint(sweep.tolerance)));
            sweeps.push(sweep);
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
        let has_load = self.loads.has_load();
        let [repeats, resorts] = if has_load { [REPEATS, 1] } else { [usize::MAX; 2] };
        self.repeat(order, &sweeps, repeats);
        for _ in 0..resorts {
            if !last_resort.is_some_and(|sweep| self.gather(order, sweep)) {
                break;
            }
            self.repeat(order, &sweeps, repeats);
        }
    }

    /// Sweeps until nothing moves, but at most so often. Returns whether anything has moved.
    fn repeat(&mut self, order: &Order, sweeps: &[Sweep], most: usize) -> bool {
        let moves = |_: &usize| sweeps.iter().filter(|it| self.sweep(order, **it)).count() > 0;
        (0..most).take_while(moves).count() > 0
    }

    /// Lets the topics' spread yield, a step at a time. Returns whether anything has moved.
    fn gather(&mut self, order: &Order, sweep: Sweep) -> bool {
        let mut has_moved = false;
        for slack in SLACKS {
            if !self.has_move(order, sweep.loose()) {
                break;
            }
            has_moved |= self.repeat(order, &[Sweep { slack, ..sweep }], REPEATS);
        }
        has_moved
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
    fn even_load(&mut self, order: &Order, [begin, end]: [Band; 2], may_gather: bool) -> bool {
        let (mean, part) =
            (self.loads.mean(Measure::Load), |percent| self.loads.part(Measure::Load, percent));
        let sweeps = |band: Band, floor: u64| {
            [band, band.for_gathering()].map(|band| Sweep {
                band: Some([mean - part(band.below), mean + part(band.above)]),
                ..Sweep::new(Measure::Load, part(band.apart).max(floor.into()))
            })
        };
        let ([begin, demand], [end, last_resort]) =
            (sweeps(begin, NOISE_LOAD), sweeps(end, NOISE_LOAD / 4));
        if !self.rank(begin) {
            return false;
        }
        let order = self.worth_moving(order);
        if !(self.has_move(&order, begin) || may_gather && self.has_move(&order, demand.loose())) {
            return false;
        }
        for (crosses_mean, evens_sizes) in [(true, true), (true, false), (false, true)] {
            if !evens_sizes || self.subject == Subject::Replicas {
                self.sweep(&order, Sweep { crosses_mean, evens_sizes, ..end });
            }
        }
        self.repeat(&order, &[end], REPEATS);
        if may_gather {
            self.gather(&order, last_resort);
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
        let nodes = 0..self.layout.nodes.len();
        self.levels = nodes.map(|node| self.loads.get(node, sweep.measure)).collect();
        self.ranking = Ranking::new(self.layout, |node| self.levels[node]);
        self.efforts = vec![RefCell::default(); self.levels.len()];
        let (least, most) = self.ranking.range();
        self.least = least;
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
        for group in directed(groups, sweep.measure) {
            for &partition in directed(group, sweep.measure) {
                while let Some((position, to)) = self.find(partition, sweep) {
                    self.shift(partition, position, to, sweep.measure);
                    has_moved = true;
                }
            }
        }
        has_moved
    }

    /// The position of the replica to move and its new broker, across the widest difference.
    fn find(&self, partition: usize, sweep: Sweep) -> Option<(usize, usize)> {
        let mean = if sweep.crosses_mean { self.loads.mean(sweep.measure) } else { 0 };
        let (lowest, mut best) = (mean.max(self.least + sweep.tolerance), None);
        for (position, &from) in
            self.subject.of(&self.layout.replicas[partition]).iter().enumerate()
        {
            if self.levels[from] > lowest
                && let Some(to) = self.search(partition, from, sweep)
            {
                best = best.max(Some((self.levels[from] - self.levels[to], position, to)));
            }
        }
        best.map(|(_, position, to)| (position, to))
    }

    /// The new broker of a replica, unless the search is not worth its effort.
    fn search(&self, partition: usize, from: usize, sweep: Sweep) -> Option<usize> {
        let (amounts, mut effort) =
            (self.loads.amounts(self.layout, partition), self.efforts[from].borrow_mut());
        if (sweep.slack > 0 && !self.is_worth_gathering(partition, sweep.measure))
            || !effort.admits(amounts[Measure::Load])
        {
            return None;
        }
        let ceiling = self.ceiling(from, amounts, sweep).filter(|most| *most >= self.least)?;
        let to = self.destination(partition, from, ceiling, sweep);
        if self.has_refused.take() && to.is_none() {
            effort.refuse(amounts[Measure::Load]);
        }
        if self.subject == Subject::Replicas && self.loads.has_load() {
            effort.note(to.is_some());
        }
        to
    }

    /// Whether a partition is known to weigh enough. Where the load holds all large ones in place,
    /// the small ones would otherwise all go to the emptiest broker, and change nothing.
    fn is_worth_gathering(&self, partition: usize, measure: Measure) -> bool {
        let size = self.layout.size(partition);
        let replicas = self.loads.mean(Measure::Count).max(1);
        let is_small = || i128::from(size.bytes) * 2 * replicas < self.loads.mean(Measure::Bytes);
        !size.is_guessed && (measure == Measure::Load || !is_small())
    }

    /// The least loaded broker, up to a `ceiling`, that may take over from this one.
    fn destination(
        &self,
        partition: usize,
        from: usize,
        ceiling: i128,
        sweep: Sweep,
    ) -> Option<usize> {
        let (layout, topic) = (&*self.layout, self.layout.topic(partition));
        let (replicas, amounts) =
            (&layout.replicas[partition], self.loads.amounts(layout, partition));
        let ranked = |to: usize| (self.levels[to], to);
        let fits = |&(load, to): &(i128, usize)| {
            load <= ceiling
                && layout.nodes[to].is_available
                && (!sweep.spreads_topic
                    || self.topics.count(topic, to) + 1 < self.topics.count(topic, from))
                && self.is_better(from, to, amounts, sweep)
                && self.topics.gathering(layout, partition, [from, to]) <= sweep.slack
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
        sweep.band.map_or_else(keeps_load, evens_load)
            && (!sweep.evens_sizes || loads.improves(from, to, amounts, margin))
    }

    /// Whether a broker is above a sweep's band, so that any less loaded one may relieve it.
    fn is_busy(&self, node: usize, sweep: Sweep) -> bool {
        sweep
            .band
            .is_none_or(|[_, high]| self.layout.nodes[node].is_in_focus && self.levels[node] > high)
    }

    /// The greatest load of a broker to which a partition of this size may move from this one.
    fn ceiling(&self, from: usize, amounts: Amounts, sweep: Sweep) -> Option<i128> {
        let step = self.loads.step(from, amounts, sweep.measure).max(1);
        let (load, mean) = (self.levels[from], self.loads.mean(sweep.measure));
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
        if self.topics.gathering(self.layout, partition, [from, to]) > 0 {
            self.layout.note_gathering(partition);
        }
        self.topics.remove(self.layout, partition, from);
        self.topics.add(self.layout, partition, to);
        [from, to].into_iter().for_each(|node| self.levels[node] = self.loads.get(node, measure));
        // A new leader is one of the replicas, so its choice needs no ranking. No move takes its
        // source below the least load, so that stays a lower bound.
        if self.subject == Subject::Replicas {
            for node in [from, to] {
                self.ranking.set(self.layout, node, self.levels[node]);
            }
            self.least = self.ranking.racks().next().map_or(0, |(least, _)| least);
        }
    }
}
