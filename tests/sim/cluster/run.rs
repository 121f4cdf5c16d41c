//! The phases of a run: faults, healing, rest, and a clean stop of all brokers.

use corelog_core::id::ShardId;
use corelog_core::metadata::record::BrokerId;

use super::controller::Admin;
use super::{Action, Cluster, Counters, Path, ensure};
use crate::sim::scenario::Workloads;
use crate::sim::trace::Detail;
use crate::sim::world::{Broken, Halt, Step, broken};

/// The time that a healed cluster has to come to rest.
const PATIENCE_US: u64 = 40_000_000;

/// The time between two looks at a healed cluster.
const LOOK_US: u64 = 100_000;

/// Events after which a run is taken to spin.
const MOST_EVENTS: u64 = 1_500_000;

/// The result of a run that has passed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The run as a number: the same for the same seed.
    pub hash: u64,
    /// The number of events.
    pub events: u64,
    /// The virtual milliseconds that it took.
    pub ms: u64,
    /// The paths that it has reached.
    pub counters: Counters,
}

/// Runs a seed.
///
/// # Errors
/// A check has failed.
pub fn run(seed: u64, detail: Detail) -> Result<Summary, Broken> {
    run_with(seed, Workloads::default(), detail)
}

/// Runs a seed, with these workloads.
///
/// # Errors
/// A check has failed.
pub fn run_with(seed: u64, workloads: Workloads, detail: Detail) -> Result<Summary, Broken> {
    let mut cluster = Cluster::new(seed, workloads, detail);
    cluster.env.trace.note(0, "plan", &[], &(&cluster.plan.faults, &cluster.plan.controller));
    cluster.env.trace.note(0, "plan", &[], &cluster.plan.quorum);
    let result = cluster.run();
    let Cluster { env, events, mut counters, .. } = cluster;
    let paths = env.tiering.into_iter().flat_map(|tiering| tiering.into_paths());
    paths.for_each(|path| counters.count(Path::Tier(path)));
    let hash = env.trace.hash();
    match result {
        Ok(()) => Ok(Summary { hash, events, ms: env.now / 1000, counters }),
        Err(Halt::Broken(why)) => {
            Err(Broken { why, hash, lines: env.trace.lines().map(str::to_owned).collect() })
        }
        Err(Halt::Crash) => unreachable!("a crash ends only its broker"),
    }
}

impl Cluster {
    pub(super) fn run(&mut self) -> Step<()> {
        for id in self.plan.brokers.clone() {
            self.after(0, Action::Start(id));
        }
        for number in 0..self.clients.count() {
            self.after(0, Action::Client(number));
        }
        self.begin_slowly()?;
        let first_fault = self.env.rng.faults.below(1_500_000);
        self.after(first_fault, Action::Fault);
        self.run_until(self.plan.heal_at)?;
        self.finish()
    }

    /// Heals the cluster, checks it at rest, and stops it.
    pub(super) fn finish(&mut self) -> Step<()> {
        self.heal();
        self.wait_for(Cluster::unrest)?;
        self.audit.check_rest(&self.brokers)?;
        self.is_over = true;
        for id in self.plan.brokers.clone() {
            self.stop(id);
        }
        self.wait_for(|cluster| {
            let running = cluster.brokers.iter().find(|broker| broker.is_running())?;
            Some(format!("{:?} does not stop", running.node.id))
        })
    }

    pub(super) fn run_until(&mut self, time: u64) -> Step<()> {
        while self.env.now < time {
            self.advance()?;
            ensure!(self.events < MOST_EVENTS, "K14: the cluster spins");
        }
        Ok(())
    }

    /// K14: runs until `obstacle` finds none.
    fn wait_for(&mut self, obstacle: fn(&mut Cluster) -> Option<String>) -> Step<()> {
        let deadline = self.env.now + PATIENCE_US;
        while let Some(why) = obstacle(self) {
            if self.env.now > deadline {
                return broken(format!("K14: after the healing, {why}"));
            }
            self.run_until(self.env.now + LOOK_US)?;
        }
        Ok(())
    }

    /// Why the cluster is not at rest, if it is not.
    fn unrest(&mut self) -> Option<String> {
        self.elect_past_offline_candidates();
        let state = self.controller.state();
        let mut ids = self.brokers.iter().map(|broker| (broker.node.id, broker.is_healthy()));
        if let Some((id, _)) = ids.find(|(id, is_healthy)| !is_healthy || !state.is_active(*id)) {
            return Some(format!("{id:?} does not serve"));
        }
        if let Some(broker) = self.brokers.iter().find(|broker| broker.node.is_moving()) {
            return Some(format!("{:?} has a log that is not on its owner", broker.node.id));
        }
        if let Some(why) = self.brokers.iter().find_map(|broker| broker.node.misrouted()) {
            return Some(why);
        }
        let mut brokers = self.brokers.iter();
        if let Some(one) =
            brokers.find(|one| !one.shard(ShardId(0)).placement().anchors().is_empty())
        {
            return Some(format!(
                "{:?} has a replica that is not where it is recorded",
                one.node.id
            ));
        }
        // A late request may delete a topic.
        if state.topics.len() < self.plan.topics.len() {
            self.recall_operator();
            return Some("a topic is missing".to_owned());
        }
        self.elect_where_records_are_lost();
        self.reclaim_diverged();
        self.restart_only_candidate();
        self.skip_only_copies();
        let may_hang = || self.audit.has_lost_transactions();
        let mut ledgers = self.audit.ledgers.iter();
        let partition =
            ledgers.find_map(|(id, one)| Some((id, one.topic.name, one.unrest(may_hang)?)));
        if let Some((id, name, why)) = partition {
            return Some(format!("{id:?} of {name} is not at rest: {why}"));
        }
        if let Some(why) = self.unrepaired().or_else(|| self.unrest_of_quorum()) {
            return Some(why);
        }
        let nodes = self.brokers.iter().map(|broker| &broker.node);
        if let Some(why) = self.env.tiering.as_ref().and_then(|tiering| tiering.unrest(nodes)) {
            return Some(why);
        }
        if let Some(client) = self.clients.unfinished() {
            return Some(format!("a client does not succeed: {client:?}"));
        }
        let mut brokers = self.brokers.iter();
        let open = brokers.find_map(|one| Some((one.node.id, one.front.stuck(self.env.now)?)));
        open.map(|(id, request)| format!("{id:?} does not respond to {request:?}"))
    }

    /// K16: Corelog's controllers give each partition to its preferred replica, unless that is
    /// drained, and to a drained one only if all are.
    fn unrest_of_quorum(&mut self) -> Option<String> {
        if let Some(why) = self.controller.quorum()?.unrest(self.env.now) {
            return Some(why);
        }
        let (state, drained) = (self.controller.state(), self.controller.state().drained());
        let misplaced = state.partitions.iter().find(|(_, one)| match one.replicas[0] {
            first if !drained.contains(&first) => one.leader != first,
            _ => drained.contains(&one.leader) && one.isr.iter().any(|id| !drained.contains(id)),
        });
        misplaced.map(|(id, one)| format!("K16: {drained:?} are drained, and {id:?} is {one:?}"))
    }

    /// The operator's part: an unclean election for a partition whose last candidate was wiped, or
    /// was reassigned away while it was eligible. If all replicas are wiped, one broker is
    /// restarted with its old directory in `lost.log.dirs`.
    fn elect_where_records_are_lost(&mut self) {
        let mut restarts = Vec::new();
        for (id, ledger) in &self.audit.ledgers {
            let state = &ledger.state;
            if state.leader == BrokerId::NONE && !ledger.wiped.is_empty() {
                self.controller.execute_directly(&mut self.env, Admin::ElectUnclean(*id));
                let mut replicas = state.replicas.iter().zip(&state.directories);
                if replicas
                    .all(|(id, directory)| !self.controller.state().is_online(*id, *directory))
                {
                    restarts.push((state.replicas[0], state.directories[0]));
                }
            }
        }
        for (id, directory) in restarts {
            if !self.broker(id).node.lost.contains(&directory) {
                self.broker(id).node.lost.push(directory);
                self.stop(id);
            }
        }
    }
}
