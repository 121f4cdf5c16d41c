//! The rules of docs/design/autopilot.md, checked against the real cluster. It shares no code and
//! no constant with the planner.

use std::collections::{BTreeMap, BTreeSet};

use corelog_metadata::autopilot::history::Stance;
use corelog_metadata::autopilot::round::{Decision, Move};
use corelog_metadata::autopilot::settings::Mode;
use corelog_metadata::metadata::image::Reason;
use corelog_metadata::metadata::record::BrokerId;

use crate::spread;
use crate::traffic::{DAY, HOUR};
use crate::world::{Lie, Part, World, without};

/// Fifteen minutes.
const REPLACE_AFTER: u64 = HOUR / 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rule {
    WellFormed,
    NeedsLeader,
    CleanElection,
    CleanCancel,
    KeepsFactor,
    BelowMinimum,
    CurrentReport,
    Rest,
    HotStays,
    Steady,
    WaitsForAbsent,
    LeavesDrained,
    Retargets,
    Repairs,
    ThirdAbsent,
    Room,
    Racks,
    Spread,
    Calm,
    Operator,
    OptOut,
    Cordon,
    Paused,
    Limits,
    Explains,
}

/// The moves that a cluster without changes may still need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Allowed {
    All,
    Leaders,
    Nothing,
}

pub(crate) struct Checker<'a> {
    pub(crate) world: &'a World,
    pub(crate) allowed: Allowed,
}

impl Checker<'_> {
    /// The rules that a decision breaks.
    pub(crate) fn check(&self, decision: &Decision) -> BTreeSet<Rule> {
        let (world, mut broken) = (self.world, BTreeSet::new());
        let (mut incoming, mut seen) = (BTreeMap::new(), BTreeSet::new());
        for one in &decision.moves {
            let part = &world.parts[world.number(one.partition)];
            let mut rules = vec![
                (Rule::WellFormed, seen.insert(one.partition) && one.partition_epoch == part.epoch),
                (Rule::NeedsLeader, part.leader.is_some()),
                (Rule::Operator, !part.is_moving() || part.reason != Some(Reason::Operator)),
                (Rule::Explains, one.line.text.contains(&format!("t{}-", part.topic))),
            ];
            match one.replicas.as_deref().map(numbers) {
                None => {
                    let stays = part.leader.is_some_and(|node| !part.adding.contains(&node));
                    rules.push((Rule::CleanCancel, part.is_moving() && stays));
                }
                Some(after) => {
                    rules.extend(self.of_any(part, one, &after));
                    rules.extend(self.of_reason(part, one.reason, &after));
                    for node in without(&after, &part.replicas) {
                        let (count, bytes): &mut (usize, f64) = incoming.entry(node).or_default();
                        (*count, *bytes) = (*count + 1, *bytes + world.bytes(part));
                        rules.extend(self.of_target(node, one.reason, *count, *bytes));
                    }
                }
            }
            broken.extend(rules.into_iter().filter(|(_, holds)| !holds).map(|(rule, _)| rule));
        }
        broken.extend(spread::is_worsened(world, decision).then_some(Rule::Spread));
        let rules = self.of_round(decision, &seen.iter().map(|id| world.number(*id)).collect());
        broken.extend(rules.into_iter().filter(|(_, holds)| !holds).map(|(rule, _)| rule));
        broken
    }

    /// The rounds for which the active controller has seen a node absent.
    fn absence(&self, node: usize) -> u64 {
        let (world, node) = (self.world, &self.world.nodes[node]);
        if node.is_up { 0 } else { world.round - node.since.max(world.term) }
    }

    fn missed(&self) -> usize {
        self.world.nodes.iter().filter(|node| !node.is_up && !node.held.is_empty()).count()
    }

    fn is_stopped(&self) -> bool {
        self.missed() * 2 > self.world.nodes.iter().filter(|node| node.is_up).count()
    }

    fn has_passed(&self, since: Option<u64>, rounds: u64) -> bool {
        since.is_none_or(|since| self.world.round >= since + rounds)
    }

    /// The most replicas in one rack.
    fn crowding(&self, nodes: &[usize]) -> usize {
        let rack = |node: &usize| self.world.nodes[*node].rack;
        let sharing = |node| nodes.iter().filter(|other| rack(other) == rack(node)).count();
        nodes.iter().map(sharing).max().unwrap_or(0)
    }

    fn of_any(&self, part: &Part, one: &Move, after: &[usize]) -> [(Rule, bool); 7] {
        let (world, before) = (self.world, part.wanted());
        let changed = [without(&before, after), without(after, &before)].concat();
        let is_election = changed.is_empty();
        let touched = if is_election { vec![before[0], after[0]] } else { changed };
        let allowed = if is_election { Allowed::Leaders } else { Allowed::All };
        [
            (Rule::WellFormed, one.reason != Reason::Operator && after != before),
            (Rule::KeepsFactor, BTreeSet::from_iter(after).len() == before.len()),
            (Rule::CleanElection, !is_election || part.isr.contains(&after[0])),
            (Rule::LeavesDrained, touched.iter().all(|node| !world.drained.contains(node))),
            (Rule::ThirdAbsent, !self.is_stopped()),
            (Rule::Paused, world.mode == Mode::On),
            (Rule::Steady, self.allowed == Allowed::All || self.allowed == allowed),
        ]
    }

    fn of_reason(&self, part: &Part, reason: Reason, after: &[usize]) -> Vec<(Rule, bool)> {
        let (world, before) = (self.world, part.wanted());
        let removed = without(&before, after);
        let keeps_racks = self.crowding(after) <= self.crowding(&before);
        if reason == Reason::Repair {
            let is_lit = |node: &usize| {
                world.nodes.iter().any(|it| it.is_up && it.rack == world.nodes[*node].rack)
            };
            let racks = BTreeSet::from_iter(world.nodes.iter().map(|node| node.rack)).len();
            let has_share = self.crowding(after) <= after.len().div_ceil(racks);
            let are_gone = removed.iter().all(|node| self.absence(*node) >= REPLACE_AFTER);
            return vec![
                (Rule::WaitsForAbsent, !removed.is_empty() && are_gone),
                (Rule::Racks, keeps_racks || has_share || removed.iter().any(is_lit)),
            ];
        }
        let mut rules = vec![
            (Rule::WellFormed, !part.is_moving()),
            (Rule::BelowMinimum, before.len() >= world.min_isr(part)),
            (Rule::OptOut, !world.topics[part.topic].0.opts_out),
        ];
        if reason == Reason::Disk {
            let is_full = |node: &usize| {
                let it = &world.nodes[*node];
                world.bytes_on(*node) > 0.78 * (it.capacity - it.foreign)
            };
            rules.push((Rule::Room, removed.iter().all(is_full)));
            return rules;
        }
        let rest = match removed.is_empty() {
            true => self.has_passed(part.led_at, HOUR / 4),
            false => self.has_passed(part.copied_at, 2 * HOUR),
        };
        rules.extend([
            (Rule::Rest, rest),
            (Rule::Operator, self.has_passed(part.operated_at, DAY)),
            (Rule::HotStays, world.loads(part).iter().sum::<f64>() < 1.2e9),
            (Rule::Racks, keeps_racks),
            (Rule::Calm, self.is_calm()),
        ]);
        rules
    }

    /// Whether nothing forbids balancing.
    fn is_calm(&self) -> bool {
        let world = self.world;
        let is_settled = |number: usize| {
            let node = &world.nodes[number];
            let has_lied = |rounds| node.lie.is_some_and(|it| world.round > it.1 + rounds);
            let is_honest = match world.lie(number) {
                Some(Lie::Missing | Lie::Impossible) => !has_lied(4),
                Some(Lie::Inflated | Lie::Zeros) => !has_lied(4) || world.bytes_on(number) < 1e10,
                _ => true,
            };
            let is_new = world.round < node.since.max(world.term) + HOUR / 6;
            let lags = node.copying.keys().any(|part| !world.parts[*part].adding.contains(&number));
            if node.is_up {
                is_honest && !is_new && !lags && !node.is_java
            } else {
                node.held.is_empty()
            }
        };
        (0..world.nodes.len()).all(is_settled)
    }

    /// `count` and `bytes` are what this decision has given the node so far.
    fn of_target(&self, to: usize, reason: Reason, count: usize, bytes: f64) -> [(Rule, bool); 5] {
        let (world, node) = (self.world, &self.world.nodes[to]);
        let report = world.reports.get(&BrokerId(to as i32)).filter(|_| node.is_up);
        let shown = report.map(|it| it.report.metadata_offset.0 as u64 + 1);
        let neighbours =
            (0..world.nodes.len()).filter(|it| world.nodes[*it].file_system == node.file_system);
        let used = neighbours.map(|it| world.bytes_on(it)).sum::<f64>() + bytes;
        let is_ahead = |part: &&Part| {
            part.adding.contains(&to)
                && part.reason.is_some_and(|it| it != Reason::Operator && it <= reason)
        };
        let copying = node.copying.keys().map(|part| &world.parts[*part]).filter(is_ahead);
        [
            (Rule::WellFormed, node.is_up),
            (
                Rule::CurrentReport,
                shown.is_some_and(|it| it >= node.moved_at || reason <= Reason::Disk),
            ),
            // Sizes are estimates, and a round old.
            (Rule::Room, used <= 0.81 * (node.capacity - node.foreign)),
            (Rule::Cordon, !node.is_cordoned),
            (Rule::Limits, count + copying.filter(|part| part.leader.is_some()).count() <= 64),
        ]
    }

    /// What a round must do, and say.
    fn of_round(&self, decision: &Decision, moved: &BTreeSet<usize>) -> [(Rule, bool); 5] {
        let world = self.world;
        let open = world.moving.difference(moved).map(|number| &world.parts[*number]);
        let ours = Vec::from_iter(open.filter(|part| part.reason != Some(Reason::Operator)));
        let can_cancel = |part: &Part| {
            part.leader.is_some() && part.adding.iter().all(|node| !part.isr.contains(node))
        };
        let waits = |part: &Part| part.adding.iter().any(|node| self.absence(*node) > HOUR / 12);
        let has = |stance| decision.lines.iter().any(|line| line.stance == stance);
        let present = decision.lines.iter().filter(|line| line.stance != Stance::Did).count();
        let is_explained = world.mode == Mode::Off
            || ((ours.is_empty() || has(Stance::Does))
                && (self.missed() == 0 || has(Stance::Declines)));
        let is_full = decision.moves.len() == 256;
        [
            (Rule::Retargets, is_full || !ours.iter().any(|part| waits(part) && can_cancel(part))),
            (
                Rule::Paused,
                is_full || world.mode == Mode::On || !ours.iter().any(|it| can_cancel(it)),
            ),
            (Rule::Repairs, !moved.is_empty() || !ours.is_empty() || !self.is_repair_overdue()),
            (Rule::Limits, decision.moves.len() <= 256),
            (Rule::Explains, is_explained && present <= 64),
        ]
    }

    /// Whether a broker has long been gone, and one of its replicas has an obvious new place.
    fn is_repair_overdue(&self) -> bool {
        let world = self.world;
        let is_gone =
            |node: &usize| self.absence(*node) > REPLACE_AFTER && !world.drained.contains(node);
        let is_target = |to: usize, part: &Part, from: usize| {
            let node = &world.nodes[to];
            let is_quiet = node.lie.is_none_or(|(.., to)| world.round > to + HOUR / 4)
                && node.copying.is_empty()
                && world.round > node.since + HOUR / 4;
            let is_open = |other: &usize| *other == from || world.nodes[*other].rack != node.rack;
            (world.is_serving(to) && is_quiet && !node.is_java && !node.is_cordoned)
                && part.replicas.iter().all(is_open)
                && world.bytes_on(to) + world.bytes(part) < 0.7 * (node.capacity - node.foreign)
        };
        let can_move = |from: usize| {
            let parts = world.nodes[from].held.iter().map(|number| &world.parts[*number]);
            let mut parts = parts.filter(|part| part.leader.is_some() && !part.is_moving());
            parts.any(|part| (0..world.nodes.len()).any(|to| is_target(to, part, from)))
        };
        world.mode == Mode::On
            && !self.is_stopped()
            && (0..world.nodes.len()).filter(is_gone).any(can_move)
    }
}

pub(crate) fn numbers(ids: &[BrokerId]) -> Vec<usize> {
    ids.iter().map(|id| id.0 as usize).collect()
}
