//! The optional moves, which even out replicas or preferred leaders.
//!
//! A sweep visits every partition once and moves its replicas to less loaded brokers. Sweeps for
//! bytes start with the largest partitions, which takes the fewest moves. Sweeps for counts start
//! with the smallest, which copies the fewest bytes.

use super::layout::{Layout, Order};
use super::loads::{Loads, Measure, Subject};
use super::ranking::{RACKS, Ranking};

/// Brokers are uneven if they differ by this percentage of the mean.
const UNEVEN_PERCENT: i128 = 10;
/// Uneven brokers are brought this close, so that they stay even while partitions grow.
const EVEN_PERCENT: i128 = 2;

#[derive(Clone, Copy, Debug)]
struct Sweep {
    measure: Measure,
    /// The difference between two brokers that needs no move.
    tolerance: i128,
    /// Only moves from above the mean to below it, so that no broker both gives and takes.
    crosses_mean: bool,
    /// Only moves that spread their own topic too.
    spreads_topic: bool,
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
}

/// Moves until no move is worthwhile.
pub(super) fn even_out(layout: &mut Layout<'_>, order: &Order, subject: Subject) {
    let (loads, topic_counts) = (Loads::new(layout, subject), vec![0; layout.nodes.len()]);
    let mut spreader = Spreader {
        layout,
        subject,
        loads,
        ranking: Ranking::default(),
        range: (0, 0),
        topic_counts,
    };
    let mut is_uneven = false;
    let sweeps = [Measure::Bytes, Measure::Count].map(|measure| {
        let tolerance = spreader.loads.tolerance(measure, UNEVEN_PERCENT);
        let mut sweep = Sweep { measure, tolerance, crosses_mean: false, spreads_topic: false };
        if spreader.rank(sweep) && order.all.iter().any(|one| spreader.find(*one, sweep).is_some())
        {
            is_uneven = true;
            sweep.tolerance = spreader.loads.tolerance(measure, EVEN_PERCENT);
        }
        sweep
    });
    if !is_uneven {
        return;
    }
    for sweep in sweeps {
        for (crosses_mean, spreads_topic) in
            [(true, true), (true, false), (false, true), (false, false)]
        {
            spreader.sweep(order, Sweep { crosses_mean, spreads_topic, ..sweep });
        }
    }
    while sweeps.map(|sweep| spreader.sweep(order, sweep)).contains(&true) {}
}

/// Items that are sorted largest first, in the order of a sweep.
fn directed<T>(items: &[T], measure: Measure) -> impl Iterator<Item = &T> {
    (0..items.len()).map(move |at| match measure {
        Measure::Bytes => &items[at],
        Measure::Count => &items[items.len() - 1 - at],
    })
}

impl Spreader<'_, '_> {
    /// Sorts the brokers for a sweep. Returns whether any two differ by more than its tolerance.
    fn rank(&mut self, sweep: Sweep) -> bool {
        self.ranking = Ranking::new(self.layout, |node| self.loads.get(node, sweep.measure));
        self.range = self.ranking.range();
        self.range.1 - self.range.0 > sweep.tolerance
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
        let sources = self.subject.of(&self.layout.replicas[partition]).iter().copied().enumerate();
        let moves = sources.filter_map(|(position, from)| {
            let to = self.destination(partition, from, sweep)?;
            Some((load(from) - load(to), position, to))
        });
        moves.max().map(|(_, position, to)| (position, to))
    }

    /// The least loaded broker that may take over from this one.
    fn destination(&self, partition: usize, from: usize, sweep: Sweep) -> Option<usize> {
        let layout = &*self.layout;
        let (replicas, bytes) = (&layout.replicas[partition], layout.bytes(partition));
        // No move takes its source below the least load, so that stays a lower bound.
        let ceiling = self.ceiling(from, bytes, sweep).filter(|most| *most >= self.range.0)?;
        let is_better = |to: usize| {
            (!sweep.spreads_topic || self.topic_counts[to] + 1 < self.topic_counts[from])
                && self.loads.improves(from, to, bytes)
        };
        let ranked = |to: usize| (self.loads.get(to, sweep.measure), to);
        let fits = |&(load, to): &(i128, usize)| {
            load <= ceiling && layout.nodes[to].is_available && is_better(to)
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
            self.ranking.free_in(rack, replicas).take_while(|(load, _)| *load <= ceiling).find(fits)
        };
        // The least loaded brokers by one measure may all be full by the other. So that they hide
        // no other broker, each partition also has one candidate of its own.
        let own_candidate = || {
            let hash = (layout.position(partition) as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let to = ((hash >> 32) as usize + from) % layout.nodes.len();
            let is_free = || !replicas.contains(&to) && is_open(layout.nodes[to].rack);
            Some(ranked(to)).filter(|one| fits(one) && is_free())
        };
        racks.take(RACKS).filter_map(best_in).min().or_else(own_candidate).map(|(_, to)| to)
    }

    /// The greatest load of a broker to which a partition of this size may move from this one.
    fn ceiling(&self, from: usize, bytes: i128, sweep: Sweep) -> Option<i128> {
        let step = match sweep.measure {
            Measure::Bytes => bytes,
            Measure::Count => 1,
        };
        let (load, mean) = (self.loads.get(from, sweep.measure), self.loads.mean(sweep.measure));
        // A move may reverse the difference, but only to a third of it.
        let ceiling = load - (sweep.tolerance + 1).max(step * 3 / 2);
        match sweep.crosses_mean {
            _ if step == 0 || !self.layout.nodes[from].is_available => None,
            true => (load - step / 2 > mean).then_some(ceiling.min(mean - step / 2)),
            false => Some(ceiling),
        }
    }

    fn shift(&mut self, partition: usize, position: usize, to: usize, measure: Measure) {
        let bytes = self.layout.bytes(partition);
        let replicas = &mut self.layout.replicas[partition];
        let from = replicas[position];
        match replicas.iter().position(|node| *node == to) {
            Some(follower) => replicas.swap(position, follower),
            None => replicas[position] = to,
        }
        self.loads.remove(from, bytes);
        self.loads.add(to, bytes);
        // A new leader is one of the replicas, so its choice needs no ranking.
        for node in [from, to].into_iter().filter(|_| self.subject == Subject::Replicas) {
            self.ranking.set(self.layout, node, self.loads.get(node, measure));
        }
        self.topic_counts[from] -= 1;
        self.topic_counts[to] += 1;
    }
}
