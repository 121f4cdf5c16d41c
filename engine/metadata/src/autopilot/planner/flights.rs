//! The moves in progress, those that have ended, and the rests that follow. All of it comes from
//! the image, so a new controller goes on where the last has stopped.

use std::collections::{BTreeMap, BTreeSet};

use super::round::{DAY, EXAMPLES, Round};
use super::words::{self, without};
use crate::autopilot::history::{KEPT, Line, Stance};
use crate::autopilot::round::Decision;
use crate::finding::Finding;
use crate::id::{PartitionIndex, Timestamp, TopicPartition};
use crate::metadata::image::{LastMove, PartitionState, Reason};
use crate::metadata::record::BrokerId;

/// The rounds for which a partition's replicas are not balanced after one of them has moved, its
/// leadership after any move, and neither after an operator's.
const REPLICA_REST: u64 = 240;
const LEADER_REST: u64 = 30;
const OPERATOR_REST: u64 = DAY;

/// A reassignment in progress.
#[derive(Clone, Debug)]
pub(super) struct Flight {
    /// [`Reason::Operator`] unless the autopilot has begun it.
    pub(super) reason: Reason,
    at: Timestamp,
    pub(super) leader: BrokerId,
    pub(super) adding: Vec<BrokerId>,
    before: Vec<BrokerId>,
    wanted: Vec<BrokerId>,
}

impl Flight {
    pub(super) fn is_ours(&self) -> bool {
        self.reason != Reason::Operator
    }
}

/// The brokers that the moves since the last round have touched.
#[derive(Debug, Default)]
pub(super) struct Ended {
    /// Each with the partitions that it has got.
    pub(super) brokers: BTreeMap<BrokerId, Vec<TopicPartition>>,
    /// Whether any of those moves was of a replica.
    pub(super) has_copied: bool,
}

#[derive(Debug, Default)]
pub(super) struct Flights {
    /// The image's `topics_version` at the last scan, and the time of the last round.
    seen: Option<(u64, Timestamp)>,

    pub(super) all: BTreeMap<TopicPartition, Flight>,
    /// Each broker's replicas outside the ISR, without those that are being added.
    pub(super) lagging: BTreeMap<BrokerId, usize>,
    /// When the reassignments ended that still cause a rest, and whether they were ours.
    rests: BTreeMap<TopicPartition, (Timestamp, bool)>,
    /// When an operator's reassignment has last ended.
    operated_at: Option<Timestamp>,
}

pub(super) fn is_moving(state: &PartitionState<'_>) -> bool {
    !state.adding.is_empty() || !state.removing.is_empty()
}

fn has_same_members(a: &[BrokerId], b: &[BrokerId]) -> bool {
    a.len() == b.len() && a.iter().all(|id| b.contains(id))
}

impl Flights {
    pub(super) fn update(&mut self, round: Round<'_>, out: &mut Decision) -> Ended {
        let (version, mut ended) = (round.image.topics_version(), Ended::default());
        match self.seen.replace((version, round.wall())) {
            None => {
                self.inherit(round);
                self.scan(round);
                self.recall(round, out);
            }
            Some((seen, _)) if seen == version => {}
            Some((_, since)) => {
                let earlier = self.scan(round);
                self.note_ends(round, &earlier, since, &mut ended, out);
            }
        }
        for (id, flight) in &mut self.all {
            // An earlier release begins a reassignment without replacing the record.
            let is_about_it = |last: &&LastMove| {
                last.before
                    .iter()
                    .all(|id| flight.before.contains(id) || flight.wanted.contains(id))
            };
            (flight.reason, flight.at) = match round.image.last_move(*id).filter(is_about_it) {
                Some(last) => (last.reason, last.at),
                None => (Reason::Operator, flight.at),
            };
        }
        ended
    }

    /// Reads the partitions. Returns the moves that were in progress before.
    fn scan(&mut self, round: Round<'_>) -> BTreeMap<TopicPartition, Flight> {
        let earlier = std::mem::take(&mut self.all);
        self.lagging.clear();
        for topic in round.image.topics_by_id() {
            for index in (0..topic.partitions).map(PartitionIndex) {
                let Some(state) = topic.partition(index) else { continue };
                if state.isr.len() != state.replicas.len() {
                    let lags =
                        |id: &&BrokerId| !state.isr.contains(id) && !state.adding.contains(id);
                    for id in state.replicas.iter().filter(lags) {
                        *self.lagging.entry(*id).or_default() += 1;
                    }
                }
                if is_moving(&state) {
                    let id = TopicPartition { topic: topic.id, index };
                    let flight = Flight {
                        reason: Reason::Operator,
                        at: earlier.get(&id).map_or(round.wall(), |flight| flight.at),
                        leader: state.leader,
                        adding: state.adding.to_vec(),
                        before: without(state.replicas, state.adding),
                        wanted: without(state.replicas, state.removing),
                    };
                    self.all.insert(id, flight);
                }
            }
        }
        earlier
    }

    /// Finds the moves that have ended, also those that began after the last round.
    fn note_ends(
        &mut self,
        round: Round<'_>,
        earlier: &BTreeMap<TopicPartition, Flight>,
        since: Timestamp,
        ended: &mut Ended,
        out: &mut Decision,
    ) {
        self.rests.retain(|_, (at, is_ours)| round.age(*at) < rest_after(*is_ours));
        let seen = earlier.iter().map(|(id, it)| (*id, it.reason, it.at, &it.before));
        let unseen = round.image.last_moves().filter(|(id, last)| {
            let is_noted = || self.rests.get(id).is_some_and(|(at, _)| *at > last.at);
            last.at >= since && !earlier.contains_key(id) && !is_noted()
        });
        let unseen = Vec::from_iter(unseen.map(|(id, it)| (id, it.reason, it.at, &it.before)));
        for (id, reason, at, before) in seen.chain(unseen) {
            let Some(state) = round.image.partition(id).filter(|it| !is_moving(it)) else {
                continue;
            };
            for broker in before.iter().chain(state.replicas) {
                let got = ended.brokers.entry(*broker).or_default();
                got.extend((!before.contains(broker)).then_some(id));
            }
            let has_copied = !has_same_members(before, state.replicas);
            if has_copied || earlier.contains_key(&id) {
                ended.has_copied = true;
                let last = round.image.last_move(id).map_or(reason, |last| last.reason);
                let is_ours = reason != Reason::Operator && last != Reason::Operator;

                self.rests.insert(id, (round.wall(), is_ours));
                self.operated_at = if is_ours { self.operated_at } else { Some(round.wall()) };
                if is_ours && has_copied && out.lines.len() < KEPT {
                    let took = words::duration(round.wall().ms_since(at).unsigned_abs());
                    let (name, route) = (round.name(id), words::route(before, state.replicas));
                    let text = format!("Finished moving {name} {route}, in {took}.");
                    out.lines.push(round.line(Stance::Did, reason.name(), text));
                }
            }
        }
    }

    /// Takes over the rests of earlier controllers, before new records replace theirs. The record
    /// of a leadership may already have replaced that of a replica, so it counts as one.
    fn inherit(&mut self, round: Round<'_>) {
        let all = round.image.last_moves();
        self.rests.extend(all.map(|(id, last)| (id, (last.at, last.reason != Reason::Operator))));
    }

    /// The actions of earlier controllers in the last day.
    fn recall(&self, round: Round<'_>, out: &mut Decision) {
        let is_recent = |(_, last): &(_, &LastMove)| {
            last.reason != Reason::Operator && round.age(last.at) < DAY
        };
        let mut recent = Vec::from_iter(round.image.last_moves().filter(is_recent));
        recent.sort_by_key(|(_, last)| last.at);
        for (id, last) in &recent[recent.len().saturating_sub(KEPT)..] {
            let Some(state) = round.image.partition(*id) else { continue };
            let (name, why) = (round.name(*id), words::purpose(last.reason));
            let after = without(state.replicas, state.removing);
            let route = words::route(&last.before, &after);
            let text = match (last.before.first(), after.first()) {
                _ if is_moving(&state) => format!("Began to move {name} {route}, {why}."),
                _ if !has_same_members(&last.before, &after) => {
                    format!("Moved {name} {route}, {why}.")
                }
                (Some(from), Some(to)) if from != to => {
                    let route = words::route(&[*from], &[*to]);
                    format!("Moved the leadership of {name} {route}, {why}.")
                }
                _ => format!("Cancelled the move of {name}."),
            };
            out.lines.push(Line {
                at: last.at,
                stance: Stance::Did,
                kind: last.reason.name(),
                text,
            });
        }
    }

    /// The partitions whose replicas, or else whose leaders, rest.
    pub(super) fn resting(&self, round: Round<'_>, of_replicas: bool) -> Vec<TopicPartition> {
        let recorded = round.image.last_moves().filter(|(_, last)| match last.reason {
            Reason::Operator => round.age(last.at) < OPERATOR_REST,
            _ => !of_replicas && round.age(last.at) < LEADER_REST,
        });
        let seen = self.rests.iter().filter(|(_, (at, is_ours))| {
            (of_replicas || !is_ours) && round.age(*at) < rest_after(*is_ours)
        });
        let mut all = Vec::from_iter(recorded.map(|(id, _)| id).chain(seen.map(|(id, _)| *id)));
        // A finished reassignment is both recorded and seen.
        all.sort_unstable();
        all.dedup();
        all
    }

    /// Whether an operator's move is in progress, or has ended within so many rounds.
    pub(super) fn has_operator(&self, round: Round<'_>, rounds: u64) -> bool {
        self.all.values().any(|flight| !flight.is_ours())
            || self.operated_at.is_some_and(|at| round.age(at) < rounds)
    }

    /// The brokers that operators have emptied, while those moves rest.
    pub(super) fn emptied(round: Round<'_>) -> Vec<BrokerId> {
        let is_recent = |last: &&LastMove| {
            last.reason == Reason::Operator && round.age(last.at) < OPERATOR_REST
        };
        let recent = round.image.last_moves().map(|(_, last)| last).filter(is_recent);
        let before = BTreeSet::from_iter(recent.flat_map(|last| last.before.iter().copied()));
        before.into_iter().filter(|id| round.image.replica_load(*id).replicas == 0).collect()
    }

    /// Says what is in progress, the oldest moves first.
    pub(super) fn describe(
        &self,
        round: Round<'_>,
        bytes: impl Fn(TopicPartition) -> u64,
        out: &mut Decision,
    ) {
        let mut ours = Vec::from_iter(self.all.iter().filter(|(_, flight)| flight.is_ours()));
        ours.sort_by_key(|(_, flight)| flight.at);
        for &(id, flight) in ours.iter().take(EXAMPLES) {
            let (name, size) = (round.name(*id), words::bytes(bytes(*id)));
            let route = words::route(&flight.before, &flight.wanted);
            let text = format!("Moves {name} ({size}) {route}, {}.", words::purpose(flight.reason));
            let kind = flight.reason.name();
            out.lines.push(Line { at: flight.at, stance: Stance::Does, kind, text });
            if round.age(flight.at) >= DAY {
                let took = words::duration(round.wall().ms_since(flight.at).unsigned_abs());
                let problem = format!("the move of {name} {route} has not ended in {took}");
                let remedy = "check that its brokers are in sync, and that no throttle is below \
                              the rate at which it is written";
                out.findings.push(Finding::note("move_stalled", problem, remedy).of(*id));
            }
        }
        if let Some(others @ [(_, first), ..]) = ours.get(EXAMPLES..) {
            let sum = others.iter().map(|(id, _)| bytes(**id)).fold(0, u64::saturating_add);
            let count = words::counted(others.len(), "more partition");
            let text = format!("Moves {count} ({}).", words::bytes(sum));
            out.lines.push(Line { at: first.at, stance: Stance::Does, kind: "moves", text });
        }
        if self.all.len() > ours.len() {
            let count = words::counted(self.all.len() - ours.len(), "partition");
            round.decline(out, "operator", format!("Leaves {count} alone that an operator moves."));
        }
    }
}

fn rest_after(is_ours: bool) -> u64 {
    if is_ours { REPLICA_REST } else { OPERATOR_REST }
}
