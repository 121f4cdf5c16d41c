//! The controllers of a run, Kafka's or Corelog's, and their connection to the rest of the cluster.

use bytes::Bytes;
use corelog_core::io::peer::PeerRequest;
use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::io::Reachability;

use super::controller::{Admin, Batch, Controller, State};
use super::front::Response;
use super::network::Packet;
use super::plan::Plan;
use super::quorum::{Output, Quorum};
use super::{Cluster, Path};
use crate::sim::rng::Rng;
use crate::sim::world::env::Env;
use crate::sim::world::{Step, broken};

/// The controllers.
#[derive(Debug)]
pub(super) enum Controllers {
    /// A model of Kafka's.
    Kafka(Box<Controller>),
    /// The real ones, on a model of consensus.
    Corelog(Box<Quorum>),
}

impl Controllers {
    pub(super) fn new(plan: &Plan, rng: Rng) -> Controllers {
        match &plan.quorum {
            None => Controllers::Kafka(Box::new(Controller::new(plan.controller.clone(), rng))),
            Some(settings) => Controllers::Corelog(Box::new(Quorum::new(plan, settings, rng))),
        }
    }

    /// The committed batches.
    pub(super) fn committed(&self) -> &[Batch] {
        match self {
            Controllers::Kafka(model) => model.committed(),
            Controllers::Corelog(quorum) => quorum.history.batches(),
        }
    }

    /// The committed metadata.
    pub(super) fn state(&self) -> &State {
        &self.committed().last().expect("the first metadata are committed").state
    }

    pub(super) fn quorum(&mut self) -> Option<&mut Quorum> {
        match self {
            Controllers::Kafka(_) => None,
            Controllers::Corelog(quorum) => Some(quorum),
        }
    }

    /// The start of the controller's process on this host, if it runs.
    pub(super) fn start_of(&self, host: BrokerId) -> Option<u32> {
        match self {
            Controllers::Kafka(_) => Some(0),
            Controllers::Corelog(quorum) => quorum.start_of(host),
        }
    }

    /// When [`Controllers::tick`] is due.
    pub(super) fn deadline(&self) -> u64 {
        match self {
            Controllers::Kafka(model) => model.deadline,
            Controllers::Corelog(quorum) => quorum.deadline(),
        }
    }

    pub(super) fn tick(&mut self, env: &mut Env) {
        match self {
            Controllers::Kafka(model) => model.tick(env.now),
            Controllers::Corelog(quorum) => quorum.tick(env),
        }
    }

    /// Takes a request. `is_late`: its sender has given the connection up.
    pub(super) fn serve(
        &mut self,
        env: &mut Env,
        packet: &Packet,
        request: &PeerRequest,
        is_late: bool,
    ) {
        match self {
            Controllers::Kafka(model) => {
                model.serve(env.now, packet.call, (packet.from, packet.to), request);
            }
            Controllers::Corelog(quorum) => quorum.serve(env, packet, request, is_late),
        }
    }

    /// The content of an envelope with this request.
    pub(super) fn seal(&mut self, request: Admin) -> Bytes {
        match self {
            Controllers::Kafka(model) => model.seal(request),
            Controllers::Corelog(quorum) => quorum.seal(request),
        }
    }

    /// Executes a request that no broker has forwarded.
    pub(super) fn execute_directly(&mut self, env: &mut Env, request: Admin) {
        match self {
            Controllers::Kafka(model) => model.execute_directly(env.now, request),
            Controllers::Corelog(quorum) => quorum.execute_directly(env, &request),
        }
    }

    /// Replaces the active controller after an election that takes this long.
    pub(super) fn fail_over(&mut self, env: &mut Env, election_us: u64) -> Option<Path> {
        match self {
            Controllers::Kafka(model) => {
                return model.fail_over(env.now, election_us).then_some(Path::QuorumTruncation);
            }
            Controllers::Corelog(quorum) => quorum.cut_off_leader(env, election_us),
        }
        None
    }

    fn take_output(&mut self) -> Vec<Output> {
        match self {
            Controllers::Kafka(model) => {
                let responses = model.responses.drain(..);
                responses.map(|(call, result)| Output::Respond(call, result)).collect()
            }
            Controllers::Corelog(quorum) => std::mem::take(&mut quorum.output),
        }
    }
}

impl Cluster {
    /// Audits the controllers' commits, and performs their output.
    pub(super) fn after_controller(&mut self) -> Step<()> {
        let trace = &mut self.env.trace;
        self.audit.follow(self.controller.committed(), &mut self.counters, |id, state| {
            trace.note(self.env.now, "partition", &[state.epoch as u64], &(id, state));
        })?;
        if let Some(tiering) = &mut self.env.tiering {
            let rolled_back = self.audit.ledgers.iter().filter(|(_, one)| one.was_rolled_back);
            rolled_back.for_each(|(partition, _)| tiering.excuse_divergence(*partition));
        }
        for output in self.controller.take_output() {
            match output {
                Output::Respond(call, result) => self.respond(call, Response::Peer(result)),
                Output::Reset(call) => self.reset(call),
                Output::Probe(probe) => {
                    let result = self.reachability(probe.from, probe.broker);
                    let quorum =
                        self.controller.quorum().expect("only Corelog's controllers probe");
                    quorum.on_probed(&mut self.env, probe, result);
                }
                Output::Reached(path) => self.counters.count(path),
                Output::Broken(why) => return broken(why),
            }
        }
        Ok(())
    }

    /// The result of a probe, which is false now and then if the plan says so.
    fn reachability(&mut self, from: BrokerId, broker: BrokerId) -> Reachability {
        let lies = self.plan.quorum.as_ref().filter(|_| !self.is_healed).map_or(0, |it| it.lies);
        if self.env.rng.faults.one_in(lies) {
            return self.env.rng.faults.pick(&[Reachability::Refused, Reachability::Open]);
        }
        let is_cut = self.network.is_cut(from, broker);
        match self.broker(broker) {
            _ if is_cut => Reachability::Unknown,
            broker if broker.is_running() => Reachability::Open,
            broker if broker.has_power => Reachability::Refused,
            _ => Reachability::Unknown,
        }
    }
}
