//! Runs the planner on the cluster, one checked round after another.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use corelog_metadata::autopilot::planner::Planner;
use corelog_metadata::autopilot::report::Figures;
use corelog_metadata::autopilot::round::{Decision, Situation};
use corelog_metadata::metadata::record::BrokerId;

use crate::checker::{Allowed, Checker, Rule, numbers};
use crate::spread::EXCUSE;
use crate::world::World;

/// What the autopilot has done.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tally {
    /// By reason, and as `leader` and `cancel`.
    pub(crate) moves: BTreeMap<&'static str, u64>,
    pub(crate) bytes: f64,
    /// The moves of plans that have gathered their topics.
    pub(crate) gathering: u64,
}

pub(crate) struct Run {
    pub(crate) world: World,
    pub(crate) allowed: Allowed,
    pub(crate) tally: Tally,
    /// That of the last round, and the time that it took.
    pub(crate) decision: Decision,
    pub(crate) took: Duration,
    planner: Planner,
    truths: Vec<Figures>,
    /// The rounds in a row in which a repair was overdue.
    overdue: u64,
}

impl Run {
    pub(crate) fn new(world: World) -> Run {
        let (tally, decision, took, planner, truths) = Default::default();
        Run { world, allowed: Allowed::All, tally, decision, took, planner, truths, overdue: 0 }
    }

    pub(crate) fn fail_over(&mut self) {
        self.planner = Planner::default();
        self.world.term = self.world.round;
        self.world.reports.clear();
    }

    pub(crate) fn rounds(&mut self, count: u64) {
        (0..count).for_each(|_| self.round(|_, _| {}));
    }

    /// `inspect` sees the decision before it is carried out.
    pub(crate) fn round(&mut self, inspect: impl FnOnce(&Checker<'_>, &Decision)) {
        let world = &mut self.world;
        world.report(&mut self.truths);
        world.advance();
        let situation = Situation {
            now: world.now(),
            image: world.image.clone(),
            reports: world.reports.clone(),
            drained: world.drained.iter().map(|node| BrokerId(*node as i32)).collect(),
            sidelined: None,
            replica_memory: BTreeMap::new(),
        };
        let started = Instant::now();
        self.decision = self.planner.decide(&situation);
        self.took = started.elapsed();
        drop(situation);
        let checker = Checker { world, allowed: self.allowed };
        let mut broken = checker.check(&self.decision);
        // A repair may wait for its target's next reports.
        self.overdue = if broken.remove(&Rule::Repairs) { self.overdue + 1 } else { 0 };
        broken.extend((self.overdue > 25).then_some(Rule::Repairs));
        assert!(broken.is_empty(), "round {}: {broken:?}\n{}", world.round, text(&self.decision));
        inspect(&checker, &self.decision);
        for one in &self.decision.moves {
            let (number, after) =
                (world.number(one.partition), one.replicas.as_deref().map(numbers));
            self.tally.bytes += world.reassign(number, after.as_deref(), one.reason);
            let kind = match after {
                None => "cancel",
                Some(_) if world.parts[number].is_moving() => one.reason.name(),
                Some(_) => "leader",
            };
            *self.tally.moves.entry(kind).or_default() += 1;
            self.tally.gathering += u64::from(one.line.text.contains(EXCUSE));
        }
    }

    /// The load per shard of each serving node, against the mean.
    pub(crate) fn loads(&self) -> Vec<f64> {
        self.shares(|node| [self.world.load_on(node), self.world.nodes[node].shards.into()])
    }

    /// The same for the use of its disk.
    pub(crate) fn uses(&self) -> Vec<f64> {
        self.shares(|node| [self.world.bytes_on(node), self.world.nodes[node].capacity])
    }

    fn shares(&self, of: impl Fn(usize) -> [f64; 2]) -> Vec<f64> {
        let nodes = (0..self.world.nodes.len()).filter(|node| self.world.is_serving(*node));
        let all = Vec::from_iter(nodes.map(of));
        let [sum, sizes] = [0, 1].map(|at| all.iter().map(|one| one[at]).sum::<f64>());
        all.iter().map(|[own, size]| own / size / (sum / sizes)).collect()
    }
}

pub(crate) fn most(values: &[f64]) -> f64 {
    values.iter().copied().fold(f64::MIN, f64::max)
}

/// The lines of the first moves, the other lines, and the findings.
pub(crate) fn text(decision: &Decision) -> String {
    let lines = decision.moves.iter().take(20).map(|one| &one.line).chain(&decision.lines);
    let lines = lines.map(|line| format!("{:?} {}: {}\n", line.stance, line.kind, line.text));
    lines
        .chain(decision.findings.iter().map(|it| format!("{}: {}\n", it.kind, it.problem)))
        .collect()
}
