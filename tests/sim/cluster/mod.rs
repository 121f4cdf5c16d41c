//! A cluster under one seed: three to five brokers that run the core on simulated disks, their
//! controllers, a network, clients and faults. After the faults everything is healed, and the
//! cluster must come to rest. `docs/design/simulator.md` lists the checks.
//!
//! - `plan`, `share`: the choices of a seed; `faults`, `rollback`, `salvage`, `slowness`: their
//!   execution
//! - `broker`: a process and its machine; `arrivals`, `front`, `sessions`, `errors`: its handlers
//! - `controllers`: either `quorum`, which runs Corelog's, or `controller`, a model of Kafka's
//! - `reclaims`: the operator's remedy for a leader that differs from the object store
//! - `network`, with its half-broken `links`; `clients`; `mover`: moves between directories
//! - `audit`: the checks; `run`: the phases of a run; `counters`: the paths that it has reached

mod arrivals;
mod audit;
mod autopilot;
mod broker;
mod clients;
mod controller;
mod controllers;
mod counters;
mod defects;
mod errors;
mod faults;
mod front;
mod links;
mod mover;
mod network;
mod plan;
mod quorum;
mod reclaims;
mod rollback;
mod routes;
mod run;
mod salvage;
#[cfg(test)]
mod scripted;
mod sessions;
mod share;
mod slowness;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use corelog_core::io::peer::PeerFailure;
use corelog_core::metadata::record::BrokerId;

use self::audit::Audit;
use self::broker::Broker;
use self::clients::Clients;
use self::controllers::Controllers;
pub use self::counters::{Counters, Incident, Path, ShareRole};
use self::front::Response;
use self::mover::Mover;
use self::network::{CallId, Network, Packet};
use self::plan::Plan;
pub use self::run::{Summary, run, run_with};
use crate::sim::rng::Rng;
use crate::sim::scenario::{Faults, Workloads};
use crate::sim::tiers::Tiering;
use crate::sim::trace::Detail;
use crate::sim::world::env::Env;
use crate::sim::world::node::orders::Orders;
use crate::sim::world::{Due, Step};

/// Fails the run unless the condition holds.
macro_rules! ensure {
    ($holds:expr, $($why:tt)+) => {
        let holds: bool = $holds;
        if !holds {
            return crate::sim::world::broken(format!($($why)+));
        }
    };
}
use ensure;

/// The shortest task interval of tiered storage.
const TIERING_PACE_MS: u64 = 80;

/// The time of an action, and its place among those of that time.
type Timer = (u64, u64);

/// Something that will happen outside the nodes.
#[derive(Debug)]
enum Action {
    Request(Box<Packet>),
    Response(CallId, Box<Response>),
    Fail(CallId, PeerFailure),
    Client(usize),
    Start(BrokerId),
    /// This start of a broker sends the next request of its salvage.
    Refetch(BrokerId, u32),
    /// The operator stops this start of a broker.
    Stop(BrokerId, u32),
    /// The operator kills this start of a broker, which has not stopped in time.
    Kill(BrokerId, u32),
    Fault,
    Rollback(rollback::Rollback),
    Repair(BrokerId),
    /// The slow broker freezes, or goes on.
    Stutter(slowness::Slow, bool),
    Cut(Vec<(BrokerId, BrokerId)>),
    Restore(Vec<(BrokerId, BrokerId)>),
}

/// The state of a run.
#[derive(Debug)]
struct Cluster {
    plan: Plan,
    /// Has the time and the events of the nodes.
    env: Env,
    agenda: BTreeMap<Timer, Action>,
    actions: u64,
    events: u64,
    brokers: Vec<Broker>,
    controller: Controllers,
    network: Network,
    clients: Clients,
    orders: Orders,
    mover: Option<Mover>,
    audit: Audit,
    counters: Counters,
    /// The broker whose files get defects.
    defective: Option<BrokerId>,
    is_healed: bool,
    /// Brokers that stop are not started again.
    is_over: bool,
}

impl Cluster {
    fn new(seed: u64, workloads: Workloads, detail: Detail) -> Cluster {
        let mut setup = Rng::stream(seed, "cluster");
        // Kafka's controllers allow no tiering.
        let plan = match workloads.has_tiers {
            true => Plan::draw_own(&mut setup),
            false => Plan::draw(seed, &mut setup),
        };
        let plan = if seed % 4 == 3 { plan.with_rollbacks() } else { plan };
        let plan = if seed % 8 == 5 { plan.with_damaged_files() } else { plan };
        let plan = if seed % 4 == 2 { plan.with_defects(&mut setup) } else { plan };
        let plan = if workloads.has_queues {
            plan.with_queues(seed, &mut Rng::stream(seed, "queues"))
        } else {
            plan
        };
        let plan = if workloads.has_mirrors { plan.with_mirrors(seed) } else { plan };
        let plan = if workloads.has_tiers { plan.with_tiers(seed) } else { plan };
        // Not with damage, which needs two copies even after a reassignment to two replicas.
        let plan = if matches!(seed % 8, 1 | 3 | 4) { plan.with_default_minimum() } else { plan };
        let plan = if seed % 7 == 4 { plan.with_slow_brokers(seed) } else { plan };
        let plan = if workloads.has_moves { plan.with_moves() } else { plan };
        let plan = if seed % 5 == 2 { plan.with_short_rounds(seed) } else { plan };
        let mut cluster = Cluster::with_plan(plan, (seed, setup), detail);
        cluster.mover = workloads.has_moves.then(|| Mover::new(seed));
        cluster.env.tiering = workloads.has_tiers.then(|| Tiering::new(seed, TIERING_PACE_MS));
        cluster
    }

    fn with_plan(plan: Plan, (seed, mut setup): (u64, Rng), detail: Detail) -> Cluster {
        Cluster {
            brokers: plan.brokers.iter().map(|id| Broker::new(*id, &plan, &mut setup)).collect(),
            controller: Controllers::new(&plan, Rng::stream(seed, "controller")),
            network: Network::new(plan.weather, Rng::stream(seed, "network")),
            clients: Clients::draw(&plan, Rng::stream(seed, "clients")),
            orders: Orders::new(seed),
            mover: None,
            env: Env::new(seed, setup, Faults::default(), detail),
            plan,
            agenda: BTreeMap::new(),
            actions: 0,
            events: 0,
            audit: Audit::default(),
            counters: Counters::default(),
            defective: None,
            is_healed: false,
            is_over: false,
        }
    }

    fn broker(&mut self, id: BrokerId) -> &mut Broker {
        &mut self.brokers[id.0 as usize - 1]
    }

    fn after(&mut self, delay_us: u64, action: Action) -> Timer {
        self.actions += 1;
        let timer = (self.env.now + delay_us, self.actions);
        self.agenda.insert(timer, action);
        timer
    }

    /// Lets the next thing happen: on a node, on the agenda, or in the controller.
    fn advance(&mut self) -> Step<()> {
        let node = self.env.queue.first_key_value().map_or(u64::MAX, |((at, _), _)| *at);
        let agenda = self.agenda.first_key_value().map_or(u64::MAX, |((at, _), _)| *at);
        let first = node.min(agenda).min(self.controller.deadline());
        // A recovery takes time of its own, in which other events become due.
        self.env.now = self.env.now.max(first);
        self.events += 1;
        if first == node {
            match self.env.queue.pop_first().expect("it has a first time").1 {
                Due::Node(id, due) => self.on_node(id, due),
                Due::Store(flight) => self.env.with_tiering(|all, env| all.perform(&flight, env)),
                other => unreachable!("{other:?} is scheduled only for a single node"),
            }
        } else if first == agenda {
            let (_, action) = self.agenda.pop_first().expect("it has a first time");
            self.act(action)
        } else {
            self.controller.tick(&mut self.env);
            self.after_controller()
        }
    }

    /// Until the healing, a step of a client may come with orders to one broker's shards.
    fn order_moves(&mut self, client: usize) {
        let at = (client + self.events as usize) % self.brokers.len();
        if !self.is_healed && self.brokers[at].is_running() {
            self.orders.give(&mut self.brokers[at].node, &mut self.env);
        }
    }

    fn act(&mut self, action: Action) -> Step<()> {
        match action {
            Action::Request(packet) => self.on_request(packet)?,
            Action::Response(call, response) => self.on_response(call, response)?,
            Action::Fail(call, failure) => self.complete(call, Err(failure))?,
            Action::Client(number) => {
                self.order_moves(number);
                self.ask_for_move();
                self.step_client(number)?;
            }
            Action::Start(id) => self.start(id)?,
            Action::Stop(id, start) if self.broker(id).node.start == start => self.stop_ill(id),
            Action::Kill(id, start) if self.broker(id).node.start == start => {
                self.kill_stuck(id)?
            }
            Action::Rollback(rollback) => self.roll_back(rollback),
            Action::Refetch(id, start) if self.broker(id).node.start == start => {
                self.send_refetch(id)?
            }
            Action::Fault => self.inject()?,
            Action::Repair(id) => self.repair(id),
            Action::Stutter(slow, freezes) => self.stutter(slow, freezes)?,
            Action::Cut(links) if !self.is_healed => self.network.cut(&links),
            Action::Restore(links) => self.restore(Some(&links)),
            Action::Stop(..) | Action::Kill(..) | Action::Refetch(..) | Action::Cut(_) => {}
        }
        Ok(())
    }
}
