//! The checker must find each kind of wrong decision. The plants corrupt real decisions of a run.

use corelog_metadata::autopilot::history::{Line, Stance};
use corelog_metadata::autopilot::round::{Decision, Move};
use corelog_metadata::metadata::image::Reason;

use crate::checker::{Allowed, Checker, Rule};
use crate::events::Shape;
use crate::month::prepare;
use crate::traffic::{DAY, Topic};
use crate::world::{Part, World, ids, without};

/// Returns `None` if this round gives no occasion.
type Plant = fn(&World, &mut Decision) -> Option<()>;

fn push(world: &World, to: &mut Decision, part: &Part, after: Option<&[usize]>, reason: Reason) {
    let text = format!("Moved t{}-{}.", part.topic, part.id.index.0);
    let line = Line { at: world.now().wall, stance: Stance::Did, kind: reason.name(), text };
    let (partition, partition_epoch, replicas) = (part.id, part.epoch, after.map(ids));
    to.moves.retain(|one| one.partition != partition);
    to.moves.push(Move { partition, partition_epoch, replicas, reason, line });
}

/// Moves one replica: the first for which a test of its partition, source and target holds.
fn shift(
    world: &World,
    decision: &mut Decision,
    reason: Reason,
    test: impl Fn(&Part, usize, usize) -> bool,
) -> Option<()> {
    let (part, from, to) = world.parts.iter().find_map(|part| {
        let from = *part.replicas.first().filter(|_| !part.is_moving())?;
        let is_free = |to: &usize| world.nodes[*to].is_up && !part.replicas.contains(to);
        Some((part, from, (0..world.nodes.len()).filter(is_free).find(|to| test(part, from, *to))?))
    })?;
    push(
        world,
        decision,
        part,
        Some(&[without(&part.replicas, &[from]), vec![to]].concat()),
        reason,
    );
    Some(())
}

/// Changes the first partition for which there is a result.
fn change(
    world: &World,
    decision: &mut Decision,
    to: impl Fn(&Part) -> Option<Option<Vec<usize>>>,
) -> Option<()> {
    let (part, after) = world.parts.iter().find_map(|part| Some((part, to(part)?)))?;
    push(world, decision, part, after.as_deref(), Reason::Load);
    Some(())
}

/// Gives node 0 a replica of each partition of a topic, or else each leadership that it can have.
fn gather(world: &World, decision: &mut Decision, of_leaders: bool) -> Option<()> {
    let topic = world.round as usize % world.topics.len();
    let parts = world.parts.iter().filter(|part| part.topic == topic);
    decision.moves.clear();
    for part in parts.filter(|part| part.replicas.contains(&0) == of_leaders) {
        let others = without(&part.replicas, &[0]);
        let after = [&[0], &others[usize::from(!of_leaders)..]].concat();
        push(world, decision, part, Some(&after), Reason::Bytes);
    }
    decision.moves.first().map(drop)
}

/// Drops all moves if one has this in its line.
fn withhold(decision: &mut Decision, text: &str) -> Option<()> {
    decision.moves.iter().any(|one| one.line.text.contains(text)).then(|| decision.moves.clear())
}

fn is_recent(world: &World, at: Option<u64>) -> bool {
    at.is_some_and(|at| world.round < at + 20)
}

fn absent(world: &World) -> usize {
    world.nodes.iter().filter(|node| !node.is_up && !node.held.is_empty()).count()
}

#[rustfmt::skip]
const PLANTS: [(Rule, Plant); 28] = [
    (Rule::WellFormed, |_, it| it.moves.first_mut().map(|one| one.partition_epoch -= 1)),
    (Rule::NeedsLeader, |w, it| shift(w, it, Reason::Repair, |part, _, _| part.leader.is_none())),
    (Rule::CleanElection, |w, it| change(w, it, |part| {
        let lagging = without(&part.replicas, &part.isr);
        let lags = !part.is_moving() && !lagging.is_empty();
        lags.then(|| Some([lagging, part.isr.clone()].concat()))
    })),
    (Rule::CleanCancel, |w, it| change(w, it, |part| (!part.is_moving()).then_some(None))),
    (Rule::KeepsFactor, |_, it| it.moves.first_mut()?.replicas.as_mut()?.pop().map(drop)),
    (Rule::BelowMinimum, |w, it| {
        shift(w, it, Reason::Bytes, |part, _, _| part.replicas.len() < w.min_isr(part))
    }),
    (Rule::CurrentReport, |w, it| {
        shift(w, it, Reason::Bytes, |_, _, to| w.nodes[to].moved_at == w.image.version())
    }),
    (Rule::Rest, |w, it| shift(w, it, Reason::Bytes, |part, _, _| is_recent(w, part.copied_at))),
    (Rule::HotStays, |w, it| shift(w, it, Reason::Load, |part, _, _| w.loads(part)[0] > 4.5e8)),
    (Rule::WaitsForAbsent, |w, it| shift(w, it, Reason::Repair, |_, from, _| {
        !w.nodes[from].is_up && w.round == w.nodes[from].since + 29
    })),
    (Rule::LeavesDrained, |w, it| {
        shift(w, it, Reason::Repair, |_, from, _| w.drained.contains(&from))
    }),
    (Rule::Retargets, |_, it| withhold(it, "Cancelled")),
    (Rule::Repairs, |_, it| withhold(it, "has been absent")),
    (Rule::ThirdAbsent, |w, it| shift(w, it, Reason::Repair, |_, _, _| absent(w) > 4)),
    (Rule::Room, |w, it| shift(w, it, Reason::Repair, |_, _, to| w.nodes[to].foreign > 0.0)),
    (Rule::Racks, |w, it| shift(w, it, Reason::Bytes, |part, from, to| {
        part.replicas.iter().any(|other| *other != from && w.nodes[*other].rack == w.nodes[to].rack)
    })),
    (Rule::Spread, |w, it| gather(w, it, false)),
    (Rule::Spread, |w, it| gather(w, it, true)),
    (Rule::Calm, |w, it| shift(w, it, Reason::Bytes, |_, _, _| absent(w) == 1)),
    (Rule::Calm, |w, it| shift(w, it, Reason::Bytes, |_, _, _| w.nodes[0].is_java)),
    (Rule::Operator, |w, it| {
        shift(w, it, Reason::Bytes, |part, _, _| is_recent(w, part.operated_at))
    }),
    (Rule::Operator, |w, it| change(w, it, |part| {
        (part.is_moving() && part.reason == Some(Reason::Operator)).then_some(None)
    })),
    (Rule::OptOut, |w, it| {
        shift(w, it, Reason::Bytes, |part, _, _| w.topics[part.topic].0.opts_out)
    }),
    (Rule::Cordon, |w, it| shift(w, it, Reason::Repair, |_, _, to| w.nodes[to].is_cordoned)),
    (Rule::Paused, |_, it| withhold(it, "autopilot is now")),
    (Rule::Limits, |w, it| {
        let to = w.nodes.len() - 1;
        for part in w.parts.iter().filter(|part| !part.replicas.contains(&to)).take(65) {
            push(w, it, part, Some(&[&part.replicas[1..], &[to]].concat()), Reason::Bytes);
        }
        Some(())
    }),
    (Rule::Explains, |w, it| (absent(w) > 0).then(|| it.lines.clear())),
    (Rule::Steady, |_, it| it.moves.first().map(drop)),
];

/// Leaves the plants that the checker has not found in a run.
fn try_plants(seed: u64, unfound: &mut Vec<(Rule, Plant)>) {
    let shape = Shape { brokers: 12, racks: 4, partitions: 300, has_waves: true };
    let (mut run, mut script) = prepare(seed, shape, [0, 3, 3, 3]);
    let topic = Topic::plain(2, 1e9, 0.0);
    run.world.add_topic(Topic { opts_out: true, ..topic });
    run.world.add_topic(Topic { min_isr: Some(4), ..topic });
    run.world.add_placed(Topic::plain(1, 2e10, 0.0), vec![vec![0, 1, 2]]);
    run.world.reassign(run.world.parts.len() - 1, Some(&[0, 1, 3]), Reason::Operator);
    while !unfound.is_empty() && run.world.round < 3 * DAY {
        script.play(&mut run);
        run.round(|Checker { world, .. }, decision| {
            unfound.retain(|(rule, plant)| {
                let allowed = if *rule == Rule::Steady { Allowed::Nothing } else { Allowed::All };
                let mut wrong = decision.clone();
                plant(world, &mut wrong).is_none()
                    || !Checker { world, allowed }.check(&wrong).contains(rule)
            });
        });
    }
}

#[test]
fn each_planted_violation_is_found() {
    let mut unfound = PLANTS.to_vec();
    (0..8).for_each(|seed| try_plants(seed, &mut unfound));
    assert_eq!(Vec::from_iter(unfound.iter().map(|(rule, _)| *rule)), []);
}
