//! Connections between brokers, controllers and clients. A request and its response are delayed,
//! held while their link is cut, or lost with their connection. A request may arrive long after its
//! sender has given the connection up.

use std::collections::{BTreeMap, BTreeSet};

use corelog_core::connection::late_requests::Coordinator;
use corelog_core::id::{EffectId, ShardId};
use corelog_core::io::event::Event;
use corelog_core::io::peer::{Channel, PeerFailure, PeerResponse};
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::BrokerId;

use super::arrivals::Arrivals;
use super::front::{Ask, Response};
use super::links::HalfBroken;
use super::slowness::Slow;
use super::{Action, Cluster, Path, Timer, ensure};
use crate::sim::rng::Rng;
use crate::sim::world::Step;

/// The machine of all clients.
pub(super) const CLIENTS: BrokerId = BrokerId(0);

pub(super) type PeerResult = Result<PeerResponse, PeerFailure>;

/// The number of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CallId(pub(super) u64);

/// The owner of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Caller {
    Shard(BrokerId, ShardId, Channel),
    Client(usize),
}

/// The permanent faults of the network.
#[derive(Clone, Copy, Debug)]
pub(super) struct Weather {
    /// The longest usual delay.
    delay_us: u64,
    /// One packet in so many takes up to a second; 0 is none.
    stalls: u64,
    /// One packet in so many resets its connection; 0 is none.
    resets: u64,
    /// One fetch in so many loses its session; 0 is none.
    pub(super) evictions: u64,
}

/// A request on its way.
#[derive(Debug)]
pub(super) struct Packet {
    pub(super) call: CallId,
    pub(super) from: BrokerId,
    pub(super) to: BrokerId,
    /// The start of the process that has accepted the connection.
    pub(super) start: u32,
    /// The shard that serves the connection, modulo the number of shards.
    pub(super) home: u64,
    pub(super) ask: Ask,
}

#[derive(Clone, Copy, Debug)]
struct Connection {
    to: BrokerId,
    start: u32,
    home: u64,
}

/// A request whose sender still waits.
#[derive(Debug)]
struct Call {
    caller: Caller,
    effect: EffectId,
    to: BrokerId,
    timeout: Timer,
}

/// The state of the network.
#[derive(Debug)]
pub(super) struct Network {
    pub(super) weather: Weather,
    rng: Rng,
    next_call: u64,
    calls: BTreeMap<CallId, Call>,
    connections: BTreeMap<Caller, Connection>,
    pub(super) arrivals: Arrivals,
    /// Directed links that pass nothing.
    cuts: BTreeSet<(BrokerId, BrokerId)>,
    /// By the host that connects, and the host that accepts.
    pub(super) half_broken: BTreeMap<(BrokerId, BrokerId), HalfBroken>,
    pub(super) slow: Option<Slow>,
    /// Packets that TCP retransmits when their link is back.
    held: Vec<Action>,
}

pub(super) fn address(host: BrokerId) -> Address {
    Address { host: "sim".into(), port: host.0 as u16 }
}

impl Caller {
    fn host(self) -> BrokerId {
        match self {
            Caller::Shard(broker, ..) => broker,
            Caller::Client(_) => CLIENTS,
        }
    }
}

impl Weather {
    pub(super) const CALM: Weather =
        Weather { delay_us: 1_000, stalls: 0, resets: 0, evictions: 0 };

    pub(super) fn draw(rng: &mut Rng) -> Weather {
        Weather {
            delay_us: rng.pick(&[500, 5_000, 30_000]),
            stalls: rng.pick(&[0, 0, 30, 300]),
            resets: rng.pick(&[0, 0, 30, 300]),
            evictions: rng.pick(&[0, 3, 100]),
        }
    }
}

impl Network {
    pub(super) fn new(weather: Weather, rng: Rng) -> Network {
        let (calls, connections, arrivals, cuts, half_broken, held) = Default::default();
        Network {
            weather,
            rng,
            next_call: 0,
            calls,
            connections,
            arrivals,
            cuts,
            half_broken,
            slow: None,
            held,
        }
    }

    pub(super) fn cut(&mut self, links: &[(BrokerId, BrokerId)]) {
        self.cuts.extend(links);
    }

    /// Whether no connection can be made between two hosts.
    pub(super) fn is_cut(&self, one: BrokerId, other: BrokerId) -> bool {
        self.cuts.contains(&(one, other)) || self.cuts.contains(&(other, one))
    }

    pub(super) fn is_awaited(&self, call: CallId) -> bool {
        self.calls.contains_key(&call)
    }

    fn delay(&mut self) -> u64 {
        match self.rng.one_in(self.weather.stalls) {
            true => self.rng.spread(10_000..=1_000_000),
            false => self.rng.spread(50..=self.weather.delay_us),
        }
    }
}

impl Cluster {
    /// Sends a request. Its caller gets exactly one response or failure.
    pub(super) fn send(
        &mut self,
        (caller, effect): (Caller, EffectId),
        to: BrokerId,
        timeout_ms: u64,
        ask: Ask,
    ) -> Step<CallId> {
        let is_busy = self.network.calls.values().any(|call| call.caller == caller);
        ensure!(!is_busy, "{caller:?} has two requests in flight");
        self.network.next_call += 1;
        let (call, from) = (CallId(self.network.next_call), caller.host());
        self.env.trace.note(self.env.now, "send", &[call.0, from.0 as u64, to.0 as u64], &ask);
        let timeout = self.after(timeout_ms * 1000, Action::Fail(call, PeerFailure::TimedOut));
        self.network.calls.insert(call, Call { caller, effect, to, timeout });
        let Some(Connection { start, home, .. }) = self.connect(call, caller, to) else {
            return Ok(call);
        };
        let mut delay =
            self.network.delay() + self.network.slow.map_or(0, |it| it.delay_us(from, to));
        if self.network.rng.one_in(self.network.weather.resets) {
            self.reset(call);
            if self.network.rng.one_in(2) {
                return Ok(call);
            }
            delay = self.network.rng.spread(1_000..=3_000_000);
        }
        self.after(delay, Action::Request(Box::new(Packet { call, from, to, start, home, ask })));
        Ok(call)
    }

    /// The caller's connection to a host; `None` if none can be made.
    fn connect(&mut self, call: CallId, caller: Caller, to: BrokerId) -> Option<Connection> {
        let network = &mut self.network;
        if let Some(connection) = network.connections.get(&caller).filter(|one| one.to == to) {
            return Some(*connection);
        }
        if network.is_cut(caller.host(), to) {
            return None;
        }
        let start = match self.plan.is_voter(to) {
            true => self.controller.start_of(to),
            false => Some(self.broker(to)).filter(|one| one.accepts()).map(|one| one.node.start),
        };
        let Some(start) = start else {
            let delay = self.network.delay();
            self.after(delay, Action::Fail(call, PeerFailure::Unreachable("refused".into())));
            return None;
        };
        let connection = Connection { to, start, home: self.network.rng.bits() };
        // Under Kafka's controllers, the other brokers pass for Java's.
        let sender =
            if self.plan.quorum.is_some() { Coordinator::Other } else { Coordinator::Java };
        self.network.arrivals.open(connection.home, sender, self.env.now);
        self.close(caller);
        self.network.connections.insert(caller, connection);
        Some(connection)
    }

    /// The caller closes its connection, which a controller notices unless the link is cut.
    fn close(&mut self, caller: Caller) {
        let closed = self.network.connections.remove(&caller);
        if let Some(Connection { to, start, home }) = closed
            && self.plan.is_voter(to)
            && !self.network.cuts.contains(&(caller.host(), to))
            && let Some(quorum) = self.controller.quorum()
        {
            quorum.on_closed(&self.env, to, start, home);
        }
    }

    /// Ends the connection of a call.
    pub(super) fn reset(&mut self, call: CallId) {
        let delay = self.network.delay();
        self.after(delay, Action::Fail(call, PeerFailure::Disconnected("reset".into())));
    }

    pub(super) fn on_request(&mut self, packet: Box<Packet>) -> Step<()> {
        let link = (packet.from, packet.to);
        let fault = self.network.half_broken.get(&link);
        if self.network.cuts.contains(&link) || fault.is_some_and(|one| one.drops_requests()) {
            self.network.held.push(Action::Request(packet));
            return Ok(());
        }
        let is_late = !self.network.is_awaited(packet.call);
        if is_late {
            self.counters.count(Path::LateRequest);
        }
        match &packet.ask {
            Ask::Peer(request) if self.plan.is_voter(packet.to) => {
                self.controller.serve(&mut self.env, &packet, request, is_late);
                self.after_controller()
            }
            _ if self.turn_away(&packet) => Ok(()),
            _ => {
                self.accept(*packet);
                Ok(())
            }
        }
    }

    pub(super) fn respond(&mut self, call: CallId, response: Response) {
        if self.network.rng.one_in(self.network.weather.resets) {
            self.reset(call);
        } else if let Some(awaited) = self.network.calls.get(&call) {
            if let Some(connection) = self.network.connections.get(&awaited.caller) {
                self.network.arrivals.on_response(connection.home, self.env.now);
            }
            let slow = self.network.slow.map(|it| it.delay_us(awaited.to, awaited.caller.host()));
            let delay = self.network.delay() + slow.unwrap_or(0);
            self.after(delay, Action::Response(call, Box::new(response)));
        }
    }

    pub(super) fn on_response(&mut self, id: CallId, response: Box<Response>) -> Step<()> {
        let Some(call) = self.network.calls.get(&id) else { return Ok(()) };
        let fault = self.network.half_broken.get(&(call.caller.host(), call.to));
        let is_dropped = fault.is_some_and(|one| one.drops(&response));
        if is_dropped || self.network.cuts.contains(&(call.to, call.caller.host())) {
            self.network.held.push(Action::Response(id, response));
            return Ok(());
        }
        self.complete(id, Ok(*response))
    }

    /// Gives a caller its response or failure, unless it has had one.
    pub(super) fn complete(
        &mut self,
        id: CallId,
        result: Result<Response, PeerFailure>,
    ) -> Step<()> {
        let Some(call) = self.network.calls.remove(&id) else { return Ok(()) };
        self.agenda.remove(&call.timeout);
        if result.is_err() {
            self.close(call.caller);
            self.abandon(id, call.to);
        }
        self.audit.transactions.on_call_ended(id, result.is_ok());
        match call.caller {
            Caller::Client(client) => self.on_client_response(client, result.ok()),
            Caller::Shard(broker, shard, _) => {
                let result = result.and_then(|response| match response {
                    Response::Peer(result) => result,
                    other => panic!("a peer gets {other:?}"),
                });
                self.counters.count_response(&result);
                if self.broker(broker).refetch.is_some() {
                    return self.on_refetched(broker, result);
                }
                self.deliver(broker, shard, Event::Peer(call.effect, result));
                Ok(())
            }
        }
    }

    /// A process has ended. Its peers learn that only if its kernel still runs.
    pub(super) fn disconnect(&mut self, host: BrokerId, kernel_runs: bool) {
        let own = self.network.connections.keys().filter(|caller| caller.host() == host);
        for caller in Vec::from_iter(own.copied().filter(|_| kernel_runs)) {
            self.close(caller);
        }
        let network = &mut self.network;
        network.connections.retain(|caller, _| caller.host() != host);
        let own = network.calls.extract_if(.., |_, call| call.caller.host() == host);
        for (id, call) in Vec::from_iter(own) {
            self.agenda.remove(&call.timeout);
            self.audit.transactions.on_call_ended(id, false);
            self.abandon(id, call.to);
        }
        let served = self.network.calls.iter().filter(|(_, call)| kernel_runs && call.to == host);
        for id in Vec::from_iter(served.map(|(id, _)| *id)) {
            self.reset(id);
        }
    }

    /// Restores some links, or all.
    pub(super) fn restore(&mut self, links: Option<&[(BrokerId, BrokerId)]>) {
        self.network.cuts.retain(|cut| links.is_some_and(|links| !links.contains(cut)));
        for packet in std::mem::take(&mut self.network.held) {
            let delay = self.network.rng.spread(100..=200_000);
            self.after(delay, packet);
        }
    }
}
