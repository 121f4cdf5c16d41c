//! The phases of a run, with the checks that the quorum makes progress.

use corelog_core::quorum::io::ConnectionId;
use corelog_core::quorum::request::Request;
use corelog_sim_runtime::SimRuntime;
use corelog_tests::sim::excuse::Excuse;
use corelog_tests::sim::trace::Detail;
use openraft::AsyncRuntime;

use crate::broker::broker_id;
use crate::client::ADMIN_HOST;
use crate::counters::{Counters, Path};
use crate::nemesis::{self, Fault};
use crate::plan::{Plan, Style};
use crate::runtime::{HARNESS, now, sleep, spawn, within};
use crate::world::{self, Host, World, check, fail, has_failed, world};

/// The time to come to rest: so many election timeouts, and the product's fixed retry intervals.
const REST_UNITS: u64 = 30;
const REST_US: u64 = 6_000_000;

/// The time from a leader's death to the activation of the next, with the fastest election timeout
/// at 100 ms. It does not depend on that timeout.
const FAILOVER_US: u64 = 70_000;

/// The outcome of a run.
pub(crate) struct Report {
    pub(crate) failure: Option<String>,
    pub(crate) hash: u64,
    /// The last steps.
    pub(crate) lines: Vec<String>,
    pub(crate) plan: Plan,
    pub(crate) ms: u64,
    pub(crate) counters: Counters,
}

pub(crate) fn run(seed: u64, detail: Detail) -> Report {
    world::begin(seed, detail);
    let mut runtime = SimRuntime::with_seed(seed);
    let phases = async {
        let (mut phases, unit) = (spawn(HARNESS, phases()), world(|w| w.plan.unit));
        while within(unit, &mut phases).await.is_none() && !has_failed() {}
        now() / 1_000
    };
    // A panic ends the run; the hook has recorded why.
    let block = std::panic::AssertUnwindSafe(|| runtime.block_on(phases));
    let ms = std::panic::catch_unwind(block).unwrap_or(0);
    let failure = world::failure();
    drop(runtime);
    let World { trace, plan, counters, .. } = world::end();
    let lines = trace.lines().map(str::to_owned).collect();
    Report { failure, hash: trace.hash(), lines, plan, ms, counters }
}

/// Waits until there is no obstacle, or fails the run with the last one.
async fn expect(limit_us: u64, step_us: u64, obstacle: impl Fn(&mut World) -> Result<(), String>) {
    let deadline = now() + limit_us;
    while let Err(why) = world(&obstacle) {
        if now() >= deadline {
            fail(format!("after {} ms, {why}", limit_us / 1_000));
        }
        sleep(step_us).await;
    }
}

async fn phases() {
    let (style, unit) = world(|w| (w.plan.style, w.plan.unit));
    let rest_us = REST_UNITS * unit + REST_US;
    world(World::start_all);
    spawn(HARNESS, ask_statuses());
    let mut victim = None;
    if style != Style::Storm {
        expect(rest_us, unit / 7, |w| w.leader().map(drop)).await;
        world(|w| w.audit.forbids_elections = true);
    }
    if style == Style::OneFollower {
        expect(rest_us, unit / 7, World::voters_at_rest).await;
        victim = world(|w| w.active().map(|leader| leader % w.plan.voters + 1));
    }
    nemesis::run(victim).await;

    world(World::heal);
    sleep(world(|w| w.disturbed_until) - now()).await;
    expect(rest_us + world(|w| w.wait_for_lost_voter_us()), unit / 7, World::at_rest).await;
    world(World::check_rest);
    sleep(3 * unit).await;

    if let Some(former) = world(World::remove_leader) {
        let has_successor = |w: &mut World| w.active().is_some_and(|leader| leader != former);
        let obstacle = || format!("node {former} has no successor");
        expect(FAILOVER_US, FAILOVER_US / 10, |w| require(has_successor(w), obstacle)).await;
    }
    world(|w| w.plan.hosts().for_each(|host| w.stop(host, None)));
    expect(4 * unit, unit / 7, |w| {
        let running = w.machines.iter().find(|(_, machine)| machine.process.is_some());
        running.map_or(Ok(()), |(host, _)| Err(format!("node {host} has not stopped")))
    })
    .await;
    world(|w| w.plan.hosts().for_each(|host| drop(w.stored(host))));
}

/// Makes the nodes show their images to the audit.
async fn ask_statuses() {
    loop {
        sleep(world(|w| 2 * w.plan.unit)).await;
        world(World::ask_statuses);
    }
}

fn require(holds: bool, obstacle: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(obstacle()) }
}

impl World {
    fn start_all(&mut self) {
        let is_staggered = self.rng.one_in(2);
        for host in self.plan.hosts() {
            let us = if is_staggered { self.some_units(3) } else { self.rng.below(2_000) };
            self.start_after(host, us);
        }
        (1..=self.rng.pick(&[1, 2])).for_each(|broker| self.start_broker(ADMIN_HOST + broker));
        self.start_admin_clients();
        self.start_operator();
        self.disturb_forming();
    }

    fn ask_statuses(&mut self) {
        for node in self.machines.values().flat_map(|machine| &machine.node) {
            drop(node.client().call(ConnectionId(0), Request::Status));
        }
    }

    /// A voter that has lost its directory and has moved never responds at its recorded address.
    /// Voters that have restarted then go on only after their restart wait.
    fn wait_for_lost_voter_us(&self) -> u64 {
        let mut voters = self.audit.history().into_iter().flat_map(|history| history.voters.iter());
        let is_gone = voters.any(|voter| {
            let has_moved = voter.endpoints[0].1 != self.address(voter.id.node.0 as Host);
            has_moved && !self.is_intact(voter.id)
        });
        if Excuse::SilentVoter.covers(is_gone) { 1_000 * self.plan.restart_wait_ms() } else { 0 }
    }

    fn leader(&self) -> Result<Host, String> {
        self.active().ok_or_else(|| "no controller is active".to_owned())
    }

    /// The voters are those that the operator wants, and all have the leader's term and log.
    fn voters_at_rest(&mut self) -> Result<(), String> {
        let leader = self.leader()?;
        let task = self.next_task();
        require(task.is_none() && !self.intent.is_busy, || {
            format!("the operator cannot {task:?}")
        })?;
        let history = self.audit.history().expect("there is a leader");
        let (end, voters) = (history.end(), history.voters.clone());
        let vote = self.stored(leader).and_then(|stored| stored.vote);
        for voter in &*voters {
            let host = voter.id.node.0 as Host;
            let is_current =
                self.controller(host).is_some_and(|it| (it.end, &it.voters) == (end, &voters));
            require(is_current, || {
                format!("node {host} has not applied offset {end} and its voters")
            })?;
            let node = self.machines[&host].node.as_ref();
            let is_ready = node.is_some_and(|node| !node.client().awaits_vote());
            require(is_ready, || format!("node {host} is not ready"))?;
            let is_at_address = voter.endpoints[0].1 == self.address(host);
            require(is_at_address, || format!("the voters have node {host}'s former address"))?;
            let stored = self.stored(host).ok_or("a voter has no directory")?;
            require(stored.vote == vote, || format!("node {host} has the vote {:?}", stored.vote))?;
            let members = stored.memberships.last();
            let is_plain = members.is_some_and(|it| it.voters.len() == 1 && it.learners.is_empty());
            require(is_plain, || format!("node {host} has the membership {members:?}"))?;
        }
        Ok(())
    }

    fn at_rest(&mut self) -> Result<(), String> {
        self.voters_at_rest()?;
        let (leader, history) = (self.leader()?, self.audit.history().expect("there is a leader"));
        for (host, machine) in &self.machines {
            let controller = self.controller(*host).filter(|_| machine.node.is_some());
            let controller = controller.ok_or_else(|| format!("node {host} has not started"))?;
            let is_stuck =
                controller.calls.values().any(|since| since + 2 * self.plan.unit < now());
            require(!is_stuck, || format!("node {host} has not responded to a request"))?;
            let followed = controller.followed.as_ref().and_then(|it| it.voter.as_ref());
            // A node that is no voter may know only former addresses.
            let knows_leader = followed.is_some_and(|it| it.id.node.0 == i32::from(leader))
                || *host == leader
                || Excuse::FormerAddresses.covers(
                    self.plan.faults.contains(&Fault::Move) && !self.intent.voters.contains(host),
                );
            require(knows_leader, || format!("node {host} follows {:?}", controller.followed))?;
        }
        for (host, broker) in &self.brokers {
            let end = broker.image.version();
            require(end == history.image().version(), || {
                format!("broker {host} is at offset {end}")
            })?;
            let is_unfenced =
                history.image().broker(broker_id(*host)).is_some_and(|it| !it.is_fenced);
            require(is_unfenced, || format!("broker {host} is fenced"))?;
        }
        require(self.ledger.waiting == 0, || "an admin client has not succeeded".to_owned())
    }

    fn check_rest(&mut self) {
        self.note("at rest", &[], &());
        let history = self.audit.history().expect("there is a leader");
        let (named, epoch) = (history.named, history.leaders.keys().next_back());
        check!(
            Some(&named) <= epoch,
            "observers were told {named:?}, but the leader has {epoch:?}"
        );
        if !Excuse::LostMajority.covers(self.audit.retired.is_some()) {
            self.ledger.check(history.image());
        }
        self.brokers.values().for_each(|it| history.check_image(&it.image, "a broker's image"));
        self.ask_statuses();
        self.audit.forbids_elections = true;
    }

    /// Kills the leader or stops it, if a majority remains.
    fn remove_leader(&mut self) -> Option<Host> {
        self.audit.forbids_elections = false;
        let leader = self.leader().inspect_err(|why| fail(format!("at rest, {why}"))).ok();
        let leader = leader.filter(|_| self.intent.voters.len() >= 3)?;
        self.count(Path::TimedFailover);
        if self.rng.one_in(3) {
            self.stop(leader, None)
        } else {
            self.kill(leader)
        }
        Some(leader)
    }
}
