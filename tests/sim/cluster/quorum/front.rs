//! Translates the requests of brokers and of the operator for a controller, and checks that its
//! responses report only committed state.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::id::{self, TopicId, TopicPartition};
use corelog_core::io::peer::{
    Heartbeat, PeerError, PeerFailure, PeerRequest, PeerResponse, QuorumLeader, Register,
    SnapshotFetch,
};
use corelog_core::metadata::command::{
    AlterConfigs, Alteration, Assignment, Clamp, Configured, CreateTopics, Defaults, Limits, Mode,
    NewTopic, TopicRef,
};
use corelog_core::metadata::image::Features;
use corelog_core::metadata::record::BrokerId;
use corelog_core::metadata::{Command, Image, Outcome};
use corelog_core::quorum::io::{ConnectionId, Event};
use corelog_core::quorum::request::{
    BrokerRegistration, ControllerError, Election, Leader, Reassignments, Refused, Request,
    Response,
};
use corelog_core::settings::cluster::{CORELOG_LEVELS, CORELOG_VERSION};

use super::{Due, Output, Quorum};
use crate::sim::cluster::Path;
use crate::sim::cluster::controller::Admin;
use crate::sim::cluster::network::{CallId, Packet};
use crate::sim::cluster::plan::TopicPlan;
use crate::sim::world::env::Env;

/// The longest time that a controller of a healed cluster may take for a request.
const PATIENCE_US: u64 = 2_000_000;

/// A request that a controller has not answered.
#[derive(Debug)]
pub(super) struct Open {
    /// `None` if the operator has asked the controller directly.
    pub(super) call: Option<CallId>,
    from: BrokerId,
    since: u64,
    /// The partitions that the request names, in its order.
    partitions: Vec<TopicPartition>,
    envelope: Option<Bytes>,
}

impl Quorum {
    pub(crate) fn seal(&mut self, request: Admin) -> Bytes {
        self.sealed.push(request);
        Bytes::copy_from_slice(&(self.sealed.len() - 1).to_be_bytes())
    }

    pub(crate) fn serve(
        &mut self,
        env: &mut Env,
        packet: &Packet,
        ask: &PeerRequest,
        is_late: bool,
    ) {
        let (call, from, node) = (packet.call, packet.from, self.on_host(packet.to));
        if self.start_of(packet.to) != Some(packet.start) {
            return self.output.push(Output::Reset(call));
        }
        let (partitions, envelope) = Default::default();
        let mut open = Open { call: Some(call), from, since: env.now, partitions, envelope };
        let request = match ask.clone() {
            PeerRequest::FetchMetadata(fetch) => Request::Fetch(from, fetch),
            PeerRequest::FetchSnapshot(fetch) => {
                let max_bytes = fetch.max_bytes.min(self.rng.spread(500..=8_000) as u32);
                Request::FetchSnapshot(SnapshotFetch { max_bytes, ..fetch })
            }
            PeerRequest::Register(request) => {
                Request::Register(registration(from, *request).into())
            }
            PeerRequest::Heartbeat(heartbeat) => {
                Request::Heartbeat(from, with_memory(heartbeat, env))
            }
            PeerRequest::AlterPartition(epoch, changes) => {
                open.partitions.extend(changes.iter().map(|change| change.partition));
                Request::AlterPartition(from, epoch, changes)
            }
            PeerRequest::Tiering(_, command) => Request::Admin(Command::Tiering(command)),
            PeerRequest::AllocateProducerIds(epoch) => Request::AllocateProducerIds(from, epoch),
            PeerRequest::AssignDirectories(epoch, all) => {
                open.partitions.extend(all.iter().map(|(partition, _)| *partition));
                Request::AssignDirectories(from, epoch, all)
            }
            PeerRequest::Envelope(envelope) => {
                let number = envelope.request[..].try_into().expect("an unchanged envelope");
                let admin = self.sealed[usize::from_be_bytes(number)].clone();
                let Some(request) = self.translate(node, &admin) else {
                    return self
                        .output
                        .push(Output::Respond(call, Ok(opened(&envelope.request, false))));
                };
                open.envelope = Some(envelope.request);
                request
            }
            other => panic!("broker {} sends {other:?} to a controller", from.0),
        };
        // The controller may have seen the end of a late request's connection already.
        let connection = ConnectionId(if is_late { call.0 } else { packet.home });
        self.request(env, node, (open, connection), request);
        if is_late {
            self.on_closed(env, packet.to, packet.start, connection.0);
        }
    }

    /// The peer has closed a connection to this start of a controller.
    pub(crate) fn on_closed(&mut self, env: &Env, host: BrokerId, start: u32, connection: u64) {
        let event = Event::Disconnected(ConnectionId(connection));
        self.soon(env, 20_000, Due::Event(self.on_host(host), start, event));
    }

    pub(crate) fn execute_directly(&mut self, env: &mut Env, admin: &Admin) {
        if let Some(request) = self.leader.and_then(|leader| self.translate(leader, admin)) {
            self.ask(env, request);
        }
    }

    /// The operator asks the leader, if there is one.
    pub(super) fn ask(&mut self, env: &mut Env, request: Request) {
        let Some(leader) = self.leader else { return };
        let (partitions, envelope) = Default::default();
        let open = Open { call: None, from: BrokerId::NONE, since: env.now, partitions, envelope };
        self.request(env, leader, (open, ConnectionId(0)), request);
    }

    fn request(&mut self, env: &mut Env, node: usize, on: (Open, ConnectionId), request: Request) {
        let features = Features::from_iter([(CORELOG_VERSION.into(), CORELOG_LEVELS)]);
        let reports = self.nodes.iter().map(|node| (node.voter.id.node, features.clone()));
        let request = match request {
            Request::Admin(command) => Request::AdminWithFeatures(command, reports.collect()),
            other => other,
        };
        self.serial += 1;
        let (call, (open, connection)) = (id::CallId(self.serial), on);
        self.process(node).open.insert(call, open);
        self.step(env, node, Event::Request(call, connection, request));
    }

    /// K14: why the controllers of a healed cluster are not at rest, if they are not.
    pub(crate) fn unrest(&self, now: u64) -> Option<String> {
        let processes = self.nodes.iter().filter_map(|node| node.process.as_ref());
        let mut open = processes.flat_map(|process| process.open.values());
        if let Some(open) = open.find(|open| open.since + PATIENCE_US < now) {
            return Some(format!("a controller does not respond to {open:?}"));
        }
        let Some(leader) = self.leader else { return Some("the quorum has no leader".to_owned()) };
        let drained = self.history.state().drained();
        let has_successor = self.voters.iter().any(|voter| !drained.contains(&voter.id.node));
        if has_successor && drained.contains(&self.nodes[leader].voter.id.node) {
            return Some(format!("controller {leader} is drained, and leads the quorum"));
        }
        self.history.lacks_voters.then(|| "the log lacks the current voters".to_owned())
    }

    /// `None` if the request handler refuses it by itself.
    fn translate(&mut self, node: usize, admin: &Admin) -> Option<Request> {
        let reassign = |id: &TopicPartition, replicas| {
            Request::Reassign(Reassignments {
                targets: vec![(*id, replicas)],
                may_change_factor: true,
                rate: self.settings.move_rate,
            })
        };
        Some(match admin {
            // The handler draws the id itself, so a late request cannot revive a deleted topic.
            Admin::Create(id, ..) if self.history.has_had_topic(*id) => return None,
            Admin::Create(id, topic, replicas) => Request::Admin(create(*id, topic, replicas)),
            Admin::Delete(id) => Request::Admin(Command::DeleteTopics(vec![TopicRef::ById(*id)])),
            Admin::Reassign(id, replicas) => reassign(id, Some(replicas.clone())),
            Admin::CancelReassignment(id) => {
                // There it may put any replica into the ISR, and no record tells the audit so.
                self.history
                    .state()
                    .topics
                    .get(&id.topic)
                    .filter(|t| !t.allows_unclean_election())?;
                reassign(id, None)
            }
            Admin::ElectPreferred(id) => {
                Request::ElectLeaders(Election::Preferred, Some(vec![*id]))
            }
            Admin::ElectUnclean(id) => Request::ElectLeaders(Election::Unclean, Some(vec![*id])),
            Admin::Configure(topic, name, value) => {
                Request::Admin(configure(self.process(node).machine.image(), *topic, name, value)?)
            }
        })
    }

    pub(super) fn respond(
        &mut self,
        node: usize,
        call: id::CallId,
        result: Result<Response, Refused>,
    ) {
        let Some(open) = self.process(node).open.remove(&call) else {
            let why = format!("K14: controller {node} responds twice, with {result:?}");
            return self.output.push(Output::Broken(why));
        };
        if let Some(response) =
            result.as_ref().ok().filter(|it| !self.is_committed(node, &open, it))
        {
            let why = format!("K12: controller {node} responds {response:?} to {open:?} too early");
            return self.output.push(Output::Broken(why));
        }
        if let Ok(Response::Reassign(results)) = &result
            && let [Err(Refused { error: ControllerError::PolicyViolation, .. })] = results[..]
        {
            self.output.push(Output::Reached(Path::ReplicaRefused));
        }
        let result = match (result, &open.envelope) {
            (Err(Refused { error: ControllerError::Peer(error), .. }), None)
            | (
                Err(Refused {
                    error: ControllerError::Peer(error @ PeerError::NotController), ..
                }),
                _,
            ) => Err(PeerFailure::Refused(error)),
            (result, Some(envelope)) => Ok(opened(envelope, result.is_ok_and(|it| is_done(&it)))),
            (Ok(Response::ChangeVoters), _) => {
                return self.output.push(Output::Reached(Path::VoterChange));
            }
            _ if open.call.is_none() => return,
            (result, None) => {
                Ok(peer_response(result.expect("brokers know the error"), open.partitions))
            }
        };
        self.output.extend(open.call.map(|call| Output::Respond(call, result)));
    }

    /// K12: whether the state that a response reports is committed.
    fn is_committed(&mut self, node: usize, open: &Open, response: &Response) -> bool {
        let image = self.process(node).machine.image().clone();
        let state = self.history.state();
        match response {
            Response::Register(epoch) => {
                state.brokers.get(&open.from).is_some_and(|it| it.epoch >= *epoch)
            }
            Response::Heartbeat(reply) => {
                image.broker(open.from).is_some_and(|it| it.is_fenced == reply.is_fenced)
            }
            Response::AlterPartition(results) => {
                open.partitions.iter().zip(results).all(|(id, result)| {
                    let both = state.partitions.get(id).zip(result.as_ref().ok());
                    both.is_none_or(|(committed, reported)| {
                        committed.epoch >= reported.partition_epoch
                    })
                })
            }
            Response::AllocateProducerIds(first, len) => {
                first.0 + i64::from(*len) <= state.next_producer_id
            }
            _ => true,
        }
    }
}

/// Some brokers report now and then that they have memory for only a few replicas.
fn with_memory(mut heartbeat: Heartbeat, env: &Env) -> Heartbeat {
    let is_short = heartbeat.epoch.0 % 8 == 0 && env.now / 500_000 % 4 == 3;
    heartbeat.fitness.replica_memory = is_short.then_some(40 << 10);
    heartbeat
}

fn registration(id: BrokerId, request: Register) -> BrokerRegistration {
    let Register { registration, incarnation, features, directories, previous_epoch, .. } = request;
    BrokerRegistration {
        id,
        incarnation,
        endpoints: registration.endpoints.into_iter().map(|endpoint| (endpoint, 0)).collect(),
        rack: registration.rack,
        features: features.into_iter().map(|(name, levels)| (name.to_owned(), levels)).collect(),
        directories,
        previous_epoch,
        has_previous_ended: request.has_previous_ended,
    }
}

fn create(id: TopicId, topic: &TopicPlan, replicas: &[Vec<BrokerId>]) -> Command {
    let assignments = (0..).zip(replicas.iter().cloned());
    let topic = NewTopic {
        name: topic.name.into(),
        id,
        partitions: -1,
        replication_factor: -1,
        assignments: assignments
            .map(|(partition, brokers)| Assignment { partition, brokers })
            .collect(),
        configs: topic
            .configs
            .iter()
            .map(|(name, value)| (name.clone(), Some(value.clone())))
            .collect(),
    };
    Command::CreateTopics(CreateTopics {
        topics: vec![topic],
        mode: Mode::Apply,
        defaults: Defaults { partitions: 1, replication_factor: Some(1) },
        clamp: Clamp::Off,
        limits: Limits::of(u64::MAX),
    })
}

fn configure(
    image: &Image,
    topic: Option<TopicId>,
    name: &str,
    value: &Option<String>,
) -> Option<Command> {
    let (of, from) = match topic {
        Some(id) => {
            let topic = image.topic_by_id(id)?;
            (Configured::Topic(topic.name.clone()), topic.configs.clone())
        }
        None => (Configured::Broker(None), image.broker_configs(None)),
    };
    let mut to = BTreeMap::clone(&from);
    match value {
        Some(value) => to.insert(name.to_owned(), value.clone()),
        None => to.remove(name),
    };
    let alterations = vec![Alteration { of, from, to: Arc::new(to) }];
    Some(Command::AlterConfigs(AlterConfigs { alterations, mode: Mode::Apply, max_groups: 0 }))
}

fn opened(envelope: &[u8], is_done: bool) -> PeerResponse {
    PeerResponse::Envelope([envelope, &[is_done.into()]].concat().into())
}

/// Whether a topic was created or deleted; the operator checks no other result.
fn is_done(response: &Response) -> bool {
    match response {
        Response::Admin(Ok(Outcome::Topics(results))) => results[0].result.is_ok(),
        Response::Admin(Ok(Outcome::Deleted(results))) => results[0].result.is_ok(),
        _ => false,
    }
}

fn peer_response(response: Response, partitions: Vec<TopicPartition>) -> PeerResponse {
    let named = |Leader { epoch, voter }| QuorumLeader {
        id: voter.as_ref().map_or(BrokerId::NONE, |voter| voter.id.node),
        epoch,
        address: voter.map(|voter| voter.endpoints[0].1.clone()),
    };
    let partitions = partitions.into_iter();
    match response {
        Response::Fetch(leader, result) => PeerResponse::FetchMetadata(named(leader), result),
        Response::FetchSnapshot(leader, result) => {
            PeerResponse::FetchSnapshot(named(leader), result)
        }
        Response::Register(epoch) => PeerResponse::Register(epoch),
        Response::Heartbeat(reply) => PeerResponse::Heartbeat(reply),
        Response::AlterPartition(all) => {
            PeerResponse::AlterPartition(partitions.zip(all).collect())
        }
        Response::AllocateProducerIds(first, len) => PeerResponse::AllocateProducerIds(first, len),
        Response::AssignDirectories(all) => {
            PeerResponse::AssignDirectories(partitions.zip(all).collect())
        }
        Response::Admin(Ok(Outcome::Tiering(result))) => PeerResponse::Tiering(result),
        other => panic!("a broker gets {other:?}"),
    }
}
