//! Connections in memory. Each delivers its packets in order, like TCP: a lost packet is late.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::poll_fn;
use std::task::{Poll, Waker};

use bytes::Bytes;
use corelog_core::metadata::image::Address;
use corelog_core::quorum::io::ConnectionId;
use corelog_core::quorum::request::{Refused, Request, Response};
use corelog_quorum::platform::NetworkError;

use crate::machine;
use crate::runtime::{ProcessId, now, sleep, spawn};
use crate::world::{Host, World, world};

pub(crate) fn address(host: Host, port: u16) -> Address {
    Address { host: host.to_string().into(), port }
}

pub(crate) enum Packet {
    /// A request or a response between controllers.
    Frame(Bytes),
    Request(Box<Request>),
    Response(Box<Result<Response, Refused>>),
    Close,
}

/// A fault of the link from one host to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cut {
    /// Every packet is dropped.
    Packets,
    /// Handshakes pass, and data does not.
    Data,
    /// The connections that the first host opens get no packet through.
    Firewall,
    /// They are refused, as if the second host's process had ended.
    Reject,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Open,
    Closed,
    /// Its machine has lost power, and has told the peer nothing.
    Vanished,
}

struct End {
    process: ProcessId,
    host: Host,
    state: State,
    /// Each with the earliest time of its arrival.
    inbox: VecDeque<(u64, Packet)>,
    reader: Option<Waker>,
}

impl End {
    fn push(&mut self, at: u64, packet: Packet) {
        self.inbox.push_back((at, packet));
        self.reader.take().into_iter().for_each(Waker::wake);
    }
}

#[derive(Default)]
pub(crate) struct Network {
    /// The client's end, then the server's.
    connections: BTreeMap<ConnectionId, [End; 2]>,
    opened: u64,
    /// Each with the time until which it accepts connections.
    listeners: BTreeMap<Address, (ProcessId, u64)>,
    /// The end of each cut.
    pub(crate) cuts: BTreeMap<(Host, Host, Cut), u64>,
    powerless: BTreeSet<Host>,
}

impl Network {
    pub(crate) fn listen(&mut self, address: Address, process: ProcessId) {
        self.listeners.insert(address, (process, u64::MAX));
    }

    fn is_cut(&self, from: Host, to: Host, cut: Cut) -> bool {
        self.cuts.get(&(from, to, cut)).is_some_and(|until| now() < *until)
    }

    /// Resets the connections from one host to another.
    pub(crate) fn reset(&mut self, from: Host, to: Host) {
        let between = |ends: &&mut [End; 2]| (ends[0].host, ends[1].host) == (from, to);
        let ends = self.connections.values_mut().filter(between).flatten();
        ends.for_each(|end| end.push(now(), Packet::Close));
    }

    /// The kernel closes the sockets of a process; its port after so many microseconds.
    pub(crate) fn close_all(&mut self, process: ProcessId, linger_us: u64) {
        let listeners = self.listeners.values_mut().filter(|(owner, _)| *owner == process);
        listeners.for_each(|(_, until)| *until = now() + linger_us);
        for ends in self.connections.values_mut() {
            for side in [0, 1] {
                if ends[side].process == process && ends[side].state == State::Open {
                    ends[side].state = State::Closed;
                    ends[1 - side].push(now() + 100, Packet::Close);
                }
            }
        }
        self.connections.retain(|_, ends| ends.iter().any(|end| end.state == State::Open));
    }

    /// Packets that have not left the machine are lost.
    pub(crate) fn power_off(&mut self, host: Host) {
        self.powerless.insert(host);
        self.listeners.retain(|address, _| host_of(address) != host);
        for ends in self.connections.values_mut() {
            for side in [0, 1] {
                if ends[side].host == host {
                    ends[side].state = State::Vanished;
                    ends[1 - side].inbox.retain(|(at, _)| *at <= now() + 200);
                }
            }
        }
    }

    /// Peers that are still retransmitting get a reset.
    pub(crate) fn power_on(&mut self, host: Host) {
        self.powerless.remove(&host);
        for ends in self.connections.values_mut() {
            for side in [0, 1] {
                let end = &mut ends[side];
                if end.host == host && end.state == State::Vanished && !end.inbox.is_empty() {
                    end.state = State::Closed;
                    ends[1 - side].push(now() + 1_000, Packet::Close);
                }
            }
        }
    }
}

fn host_of(address: &Address) -> Host {
    address.host.parse().expect("a host's name is its number")
}

/// One end of a connection. Dropping it closes it.
pub(crate) struct Socket {
    pub(crate) id: ConnectionId,
    side: usize,
}

impl World {
    fn retransmission_us(&mut self) -> u64 {
        self.rng.spread(self.plan.unit / 10..=self.plan.unit)
    }

    fn transit_us(&mut self) -> u64 {
        let mut us = self.rng.spread(20..=self.weather.latency_us);
        while self.rng.one_in(self.weather.loss) {
            us += self.retransmission_us();
        }
        us
    }

    fn send(&mut self, socket: &Socket, packet: Packet) {
        let us = self.transit_us();
        let (at, resets) = (self.disturb_for(us), self.rng.one_in(self.weather.reset));
        let Some(ends) = self.network.connections.get_mut(&socket.id) else { return };
        let (own, peer) = (socket.side, 1 - socket.side);
        if ends[own].state != State::Open {
            return;
        }
        if matches!(packet, Packet::Close) {
            ends[own].state = State::Closed;
        }
        let is_unknown = ends[peer].state == State::Vanished
            && !self.network.powerless.contains(&ends[peer].host);
        if !resets || self.rng.one_in(2) {
            ends[peer].push(at, packet);
        }
        if resets || is_unknown {
            ends.iter_mut().for_each(|end| end.push(at, Packet::Close));
        }
        if ends.iter().all(|end| end.state != State::Open) {
            self.network.connections.remove(&socket.id);
        }
    }

    /// The next packet, unless it is not due or its link is cut. The end of the stream stays.
    fn take_packet(&mut self, socket: &Socket) -> Option<Packet> {
        let ends = self.network.connections.get(&socket.id)?;
        let (from, to) = (ends[1 - socket.side].host, ends[socket.side].host);
        let is_cut = self.network.is_cut(from, to, Cut::Packets)
            || self.network.is_cut(from, to, Cut::Data)
            || self.network.is_cut(ends[0].host, ends[1].host, Cut::Firewall);
        let retry_at = is_cut.then(|| now() + self.retransmission_us());
        let inbox = &mut self.network.connections.get_mut(&socket.id)?[socket.side].inbox;
        match (inbox.front_mut().filter(|(at, _)| *at <= now())?, retry_at) {
            ((at, _), Some(retry_at)) => {
                *at = retry_at;
                None
            }
            ((_, Packet::Close), None) => Some(Packet::Close),
            (_, None) => inbox.pop_front().map(|(_, packet)| packet),
        }
    }

    /// The result of a handshake, unless a packet of it is lost.
    fn handshake(&mut self, client: ProcessId, to: &Address) -> Option<Result<ConnectionId, ()>> {
        let (network, from, host) = (&mut self.network, self.processes[client].host, host_of(to));
        if network.is_cut(from, host, Cut::Reject) {
            return Some(Err(()));
        } else if network.powerless.contains(&host)
            || network.is_cut(from, host, Cut::Packets)
            || network.is_cut(host, from, Cut::Packets)
            || network.is_cut(from, host, Cut::Firewall)
        {
            return None;
        }
        let Some(&(server, until)) = network.listeners.get(to).filter(|it| now() < it.1) else {
            return Some(Err(()));
        };
        network.opened += 1;
        let id = ConnectionId(network.opened);
        let mut ends = [(client, from), (server, host)].map(|(process, host)| End {
            process,
            host,
            state: State::Open,
            inbox: VecDeque::new(),
            reader: None,
        });
        if self.processes[server].is_alive {
            spawn(server, async move { machine::serve(server, Socket { id, side: 1 }).await });
        } else {
            ends[1].state = State::Closed;
            ends[0].push(until, Packet::Close);
        }
        network.connections.insert(id, ends);
        Some(Ok(id))
    }
}

/// Waits for as long as the handshake gets no response.
pub(crate) async fn connect(process: ProcessId, to: Address) -> Result<Socket, NetworkError> {
    loop {
        sleep(world(World::transit_us)).await;
        if let Some(result) = world(|w| w.handshake(process, &to)) {
            let socket = result.map(|id| Socket { id, side: 0 });
            sleep(world(World::transit_us)).await;
            return socket.map_err(|()| NetworkError::Refused);
        }
        sleep(world(World::retransmission_us)).await;
    }
}

impl Socket {
    pub(crate) fn send(&self, packet: Packet) {
        world(|w| w.send(self, packet));
    }

    /// The next packet. Cancelling this loses none.
    pub(crate) async fn receive(&self) -> Packet {
        loop {
            let arrival = poll_fn(|cx| {
                world(|w| {
                    // Only the task of a process that has just been killed finds no connection.
                    let ends = w.network.connections.get_mut(&self.id);
                    let Some(end) = ends.map(|it| &mut it[self.side]) else { return Poll::Pending };
                    end.reader = end.inbox.is_empty().then(|| cx.waker().clone());
                    end.inbox.front().map_or(Poll::Pending, |(at, _)| Poll::Ready(*at))
                })
            });
            sleep(arrival.await.saturating_sub(now())).await;
            if let Some(packet) = world(|w| w.take_packet(self)) {
                return packet;
            }
        }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.send(Packet::Close);
    }
}
