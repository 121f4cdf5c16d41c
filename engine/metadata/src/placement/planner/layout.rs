//! Chooses the moves of one plan, on a model of the shards' loads.
//!
//! Every move leaves its target below the load that its source had, by a margin that is larger than
//! the noise of a measurement. So the loads become more even with each plan, and the moves end.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::id::ShardId;
use crate::placement::load::{Item, Move, Plan, Report, Tie};

/// Percent of the mean to which an overloaded shard is relieved.
const GOAL: u64 = 108;

/// Percent of the mean above which a shard is worth an exchange, or the parting of connections.
const EXCESSIVE: u64 = 120;

/// Percent of its source's load that a move may leave its target with.
const MARGIN: u64 = 90;

/// Percent of a shard's load that its moves must take away together.
const LEAST_GAIN: u64 = 2;

/// Percent of its capacity from which a shard parts with connections whose traffic it owns, and
/// below which it gets them back in any case.
const PARTS_FROM: u64 = 25;
const REJOINS_BELOW: u64 = 12;

/// Parting nearly doubles the cost of a small request, so one other shard gains nothing by it.
const SHARDS_TO_PART: usize = 3;

/// The bounds of one plan: its moves, the shards that it relieves, those of them for which it tries
/// exchanges, and the items and the targets that it tries for each.
const MOST_MOVES: usize = 128;
const MOST_SOURCES: usize = 32;
const MOST_EXCHANGES: usize = 8;
const TRIED: usize = 3;

pub(super) fn percent(load: u64, percent: u64) -> u64 {
    load * percent / 100
}

/// A shard that takes part in a plan.
pub(super) struct Site {
    shard: ShardId,
    /// Its items are in descending order.
    report: Report,
    /// After the moves so far.
    load: u64,
    is_overloaded: bool,
    /// For each item.
    has_left: Vec<bool>,
}

impl Site {
    pub(super) fn new(shard: ShardId, mut report: Report, is_overloaded: bool) -> Site {
        report.items.sort_by_key(|item| Reverse(item.weight));
        let (load, has_left) = (report.load, vec![false; report.items.len()]);
        Site { shard, report, load, is_overloaded, has_left }
    }

    pub(super) fn is_overloaded(&self) -> bool {
        self.is_overloaded
    }

    /// The part of the reported load that work of this weight has caused.
    fn cost(&self, weight: u64) -> u64 {
        let Report { load, weight: total, .. } = self.report;
        (u128::from(load) * u128::from(weight.min(total)) / u128::from(total.max(1))) as u64
    }

    fn takes(&self, item: &Item, from: &Site) -> bool {
        let directory = self.report.directory;
        let is_possible = match item.attachment {
            Some(attachment) => self.report.listeners.contains(&attachment.listener),
            None => directory.is_some() && directory == from.report.directory,
        };
        is_possible && self.shard != from.shard
    }
}

/// An item that is still on its site, by their positions.
#[derive(Clone, Copy)]
struct Candidate {
    site: usize,
    at: usize,
    item: Item,
    /// The load that its site loses with it, and that its target gets.
    relief: u64,
    burden: u64,
}

/// The shards with the moves that have been chosen so far.
pub(super) struct Layout {
    sites: Vec<Site>,
    /// The load and the position of each site.
    by_load: BTreeSet<(u64, usize)>,
    mean: u64,
    /// With their targets.
    moves: Vec<(Candidate, usize)>,
}

fn is_tied(item: &Item) -> bool {
    item.attachment.is_some_and(|attachment| matches!(attachment.tie, Tie::Home(_)))
}

impl Layout {
    /// There must be a site.
    pub(super) fn new(sites: Vec<Site>) -> Layout {
        let mean = sites.iter().map(|site| site.load).sum::<u64>() / sites.len() as u64;
        let by_load = sites.iter().enumerate().map(|(at, site)| (site.load, at)).collect();
        Layout { sites, by_load, mean, moves: Vec::new() }
    }

    pub(super) fn plan(mut self) -> Option<Plan> {
        let &(highest, busiest) = self.by_load.last()?;
        let sources = self.by_load.iter().rev().map(|(_, at)| *at);
        let sources = Vec::from_iter(sources.filter(|at| self.sites[*at].is_overloaded));
        for (rank, source) in sources.into_iter().take(MOST_SOURCES).enumerate() {
            self.relieve(source, rank < MOST_EXCHANGES);
        }
        let is_return = self.moves.is_empty();
        if is_return {
            (0..self.sites.len()).for_each(|site| self.rejoin(site));
        }
        let shard = |site: usize| self.sites[site].shard;
        let moves = Vec::from_iter(self.moves.iter().map(|(one, to)| Move {
            subject: one.item.subject,
            from: shard(one.site),
            to: shard(*to),
        }));
        let (busiest, percent_of_mean) = (shard(busiest), 100 * highest / self.mean.max(1));
        (!moves.is_empty()).then_some(Plan { moves, busiest, percent_of_mean, is_return })
    }

    /// Tries the cheapest remedy first: moves that overload no target, then those that leave the
    /// target less overloaded, then an exchange, and last the parting of connections.
    fn relieve(&mut self, source: usize, may_exchange: bool) {
        let (before, first) = (self.sites[source].load, self.moves.len());
        let goal = percent(self.mean, GOAL);
        self.unload(source, goal, |load| goal.min(percent(load, MARGIN)));
        self.unload(source, goal, |load| percent(load, MARGIN));
        if may_exchange && self.sites[source].load > percent(self.mean, EXCESSIVE) {
            self.exchange(source);
        }
        let has_gained = |it: &Layout| it.sites[source].load <= percent(before, 100 - LEAST_GAIN);
        if !has_gained(self) {
            self.undo(first);
            self.part(source, goal);
        }
        if !has_gained(self) {
            self.undo(first);
        }
    }

    /// Moves items until the site's load is at most `goal`. From that load, `limit` gives the most
    /// that a target may get to.
    fn unload(&mut self, site: usize, goal: u64, limit: impl Fn(u64) -> u64) {
        for candidate in self.candidates(site, false) {
            let load = self.sites[site].load;
            if load <= goal {
                break;
            }
            self.place(candidate, limit(load));
        }
    }

    /// Moves an item that fits nowhere, to a target that makes room by passing on its own.
    fn exchange(&mut self, source: usize) {
        let (limit, first) = (percent(self.sites[source].load, MARGIN), self.moves.len());
        let needed = self.sites[source].load - limit;
        let useful = self.candidates(source, false).into_iter().rev();
        for candidate in useful.filter(|one| (needed..=limit).contains(&one.burden)).take(TRIED) {
            let targets = self.by_load.iter().map(|(_, at)| *at).filter(|at| {
                let target = &self.sites[*at];
                !target.is_overloaded && target.takes(&candidate.item, &self.sites[source])
            });
            for target in Vec::from_iter(targets.take(TRIED)) {
                self.shift(candidate, target);
                self.unload(target, limit, |_| limit);
                if self.sites[target].load <= limit {
                    return;
                }
                self.undo(first);
            }
        }
    }

    /// Has other shards decode for the source's logs. That costs processor time in all, so it is
    /// not done for logs that are too heavy by themselves.
    fn part(&mut self, source: usize, goal: u64) {
        let site = &self.sites[source];
        let untied = site.load.saturating_sub(site.cost(site.report.tied_weight));
        let excessive = percent(self.mean, EXCESSIVE);
        let goal = goal.max(percent(site.report.capacity, PARTS_FROM));
        if self.sites.len() < SHARDS_TO_PART || site.load <= excessive || untied > excessive {
            return;
        }
        for candidate in self.candidates(source, true) {
            let load = self.sites[source].load;
            if load <= goal {
                break;
            }
            self.place(candidate, percent(load, MARGIN).min(load.saturating_sub(candidate.relief)));
        }
    }

    /// Returns parted connections to the owners of their traffic, where those have room.
    fn rejoin(&mut self, site: usize) {
        for candidate in self.candidates(site, false) {
            let Some(Tie::Parted(owner)) = candidate.item.attachment.map(|it| it.tie) else {
                continue;
            };
            let Ok(at) = self.sites.binary_search_by_key(&owner, |site| site.shard) else {
                continue;
            };
            let owner = &self.sites[at];
            let limit = self.mean.max(percent(owner.report.capacity, REJOINS_BELOW));
            if owner.load + candidate.burden <= limit
                && owner.takes(&candidate.item, &self.sites[site])
            {
                self.shift(candidate, at);
            }
        }
    }

    /// A site's tied connections or its other items, heaviest first. If a tied connection leaves,
    /// both shards pay for the messages between them.
    fn candidates(&self, site: usize, are_tied: bool) -> Vec<Candidate> {
        let own = &self.sites[site];
        let items = own.report.items.iter().enumerate();
        let items = items.filter(|(at, item)| !own.has_left[*at] && is_tied(item) == are_tied);
        let candidates = items.map(|(at, item)| {
            let cost = own.cost(item.weight);
            let crossing = if are_tied { cost / 2 } else { 0 };
            Candidate { site, at, item: *item, relief: cost - crossing, burden: cost + crossing }
        });
        candidates.filter(|one| one.relief > 0).collect()
    }

    /// Moves an item to the least loaded site that takes it, unless that would exceed `limit`.
    fn place(&mut self, candidate: Candidate, limit: u64) {
        let from = &self.sites[candidate.site];
        let mut roomy =
            self.by_load.iter().take_while(|(load, _)| load + candidate.burden <= limit);
        if let Some(&(_, to)) = roomy.find(|(_, at)| self.sites[*at].takes(&candidate.item, from)) {
            self.shift(candidate, to);
        }
    }

    /// Does nothing if the plan is full, or if the report's weights add up to more than its load.
    fn shift(&mut self, candidate: Candidate, to: usize) {
        let rest = self.sites[candidate.site].load.checked_sub(candidate.relief);
        let Some(rest) = rest.filter(|_| self.moves.len() < MOST_MOVES) else { return };
        self.set_load(candidate.site, rest);
        self.set_load(to, self.sites[to].load + candidate.burden);
        self.sites[candidate.site].has_left[candidate.at] = true;
        self.moves.push((candidate, to));
    }

    /// Takes back the moves from this position on.
    fn undo(&mut self, first: usize) {
        for (candidate, to) in self.moves.split_off(first).into_iter().rev() {
            self.set_load(to, self.sites[to].load - candidate.burden);
            self.set_load(candidate.site, self.sites[candidate.site].load + candidate.relief);
            self.sites[candidate.site].has_left[candidate.at] = false;
        }
    }

    fn set_load(&mut self, site: usize, load: u64) {
        self.by_load.remove(&(std::mem::replace(&mut self.sites[site].load, load), site));
        self.by_load.insert((load, site));
    }
}
