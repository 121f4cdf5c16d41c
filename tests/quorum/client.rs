//! Connections to the controllers, and admin clients with a ledger of their topic changes.

use std::collections::BTreeMap;

use corelog_core::id::TopicId;
use corelog_core::io::peer::PeerError;
use corelog_core::metadata::command::{
    Clamp, CreateTopics, Defaults, Limits, Mode, NewTopic, TopicRef,
};
use corelog_core::metadata::image::Address;
use corelog_core::metadata::{Command, Image, Outcome};
use corelog_core::quorum::request::{ControllerError, Request, Response};

use crate::counters::Path;
use crate::network::{Packet, Socket, connect};
use crate::runtime::{current, sleep, spawn, within};
use crate::world::{Host, World, check, world};

/// The host of the admin clients and of the operator.
pub(crate) const ADMIN_HOST: Host = 100;

/// The topics from which on the clients only delete.
const MAX_TOPICS: usize = 5;

/// A connection that looks for the active controller.
#[derive(Default)]
pub(crate) struct Session {
    socket: Option<Socket>,
    /// The address to try next, in place of a random one.
    hint: Option<Address>,
}

impl Session {
    /// Waits for so many election timeouts. The error is `None` if there was no response.
    pub(crate) async fn call(
        &mut self,
        request: Request,
        units: u64,
    ) -> Result<Response, Option<ControllerError>> {
        let unit = world(|w| w.plan.unit);
        let (open, hint) = (self.socket.take(), self.hint.take());
        let exchange = async {
            let socket = match open {
                Some(socket) => socket,
                None => {
                    let to = hint.unwrap_or_else(|| world(World::any_address));
                    within(unit, connect(current(), to)).await?.ok()?
                }
            };
            socket.send(Packet::Request(Box::new(request)));
            let Packet::Response(response) = socket.receive().await else { return None };
            Some((socket, *response))
        };
        let error = match within(units * unit, exchange).await.flatten() {
            Some((socket, Ok(response))) => {
                self.socket = Some(socket);
                return Ok(response);
            }
            Some((socket, Err(refused))) => {
                let is_active = refused.error != ControllerError::Peer(PeerError::NotController);
                self.socket = is_active.then_some(socket);
                Some(refused.error)
            }
            None => None,
        };
        sleep(unit / 5).await;
        Err(error)
    }

    /// Goes to another controller.
    pub(crate) fn redirect(&mut self, to: Option<Address>) {
        (self.socket, self.hint) = (None, to);
    }
}

/// The last acknowledged change of a topic.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Created,
    /// A deletion was sent, and not acknowledged.
    Unknown,
    Deleted,
}

#[derive(Default)]
pub(crate) struct Ledger {
    topics: BTreeMap<TopicId, Fate>,
    /// The clients that have not succeeded since the faults have ended.
    pub(crate) waiting: u32,
}

impl Ledger {
    pub(crate) fn check(&self, image: &Image) {
        for (id, fate) in &self.topics {
            let exists = image.topic_by_id(*id).is_some();
            check!(exists || *fate != Fate::Created, "the acknowledged topic {id} is lost");
            check!(!exists || *fate != Fate::Deleted, "the deleted topic {id} is back");
        }
    }

    /// Returns whether the outcome is a change.
    fn record(&mut self, outcome: &Outcome) -> bool {
        let change = match outcome {
            Outcome::Topics(all) => all[0].result.as_ref().ok().map(|it| (it.id, Fate::Created)),
            Outcome::Deleted(all) if all[0].result.is_ok() => all[0].id.zip(Some(Fate::Deleted)),
            _ => None,
        };
        if let Some((id, fate)) = change {
            // A late response must not hide another client's deletion.
            let known = self.topics.entry(id).or_insert(fate);
            *known = if fate == Fate::Deleted { fate } else { *known };
        }
        change.is_some()
    }
}

/// The creation of a topic with one replica, and with a config of so many bytes.
pub(crate) fn create_topic(id: TopicId, partitions: i32, config_bytes: usize) -> Command {
    let config =
        ("leader.replication.throttled.replicas".to_owned(), Some("0:1,".repeat(config_bytes / 4)));
    let topic = NewTopic {
        name: format!("t{:x}", u128::from_be_bytes(id.0) >> 64).into(),
        id,
        partitions,
        replication_factor: 1,
        assignments: Vec::new(),
        configs: BTreeMap::from_iter((config_bytes > 0).then_some(config)),
    };
    Command::CreateTopics(CreateTopics {
        topics: vec![topic],
        mode: Mode::Apply,
        defaults: Defaults { partitions: 1, replication_factor: Some(1) },
        clamp: Clamp::Off,
        limits: Limits::of(1_000),
    })
}

impl World {
    /// Mostly that of the active controller, as a broker would forward to.
    fn any_address(&mut self) -> Address {
        let any = self.rng.within(1..=self.plan.nodes.into()) as Host;
        let host = self.active().filter(|_| self.rng.one_in(2)).unwrap_or(any);
        self.address(host)
    }

    pub(crate) fn start_admin_clients(&mut self) {
        let (process, clients) = (self.new_process(ADMIN_HOST), self.rng.pick(&[1, 2, 3]));
        self.ledger.waiting = clients;
        (0..clients).for_each(|_| drop(spawn(process, admin())));
    }

    fn next_request(&mut self) -> Request {
        let topics = self.audit.history().into_iter().flat_map(|it| it.image().topics_by_id());
        let topics = Vec::from_iter(topics.map(|topic| topic.id));
        match self.rng.below(8) {
            0 => Request::Image,
            1 => Request::DescribeQuorum,
            _ if topics.len()
                > self.rng.below(2 * MAX_TOPICS as u64).min(MAX_TOPICS as u64) as usize =>
            {
                let id = self.rng.pick(&topics);
                let fate = self.ledger.topics.entry(id).or_insert(Fate::Unknown);
                *fate = if *fate == Fate::Created { Fate::Unknown } else { *fate };
                Request::Admin(Command::DeleteTopics(vec![TopicRef::ById(id)]))
            }
            _ => {
                let (partitions, bytes) =
                    (self.rng.pick(&[1, 3]), self.rng.pick(&[0, 0, 600, 2_000]));
                Request::Admin(create_topic(TopicId(self.rng.id()), partitions, bytes))
            }
        }
    }
}

/// Changes topics until one change has begun and succeeded after the faults.
async fn admin() {
    let mut session = Session::default();
    loop {
        sleep(world(|w| w.rng.spread(w.plan.unit / 20..=2 * w.plan.unit))).await;
        let (request, is_last) = world(|w| (w.next_request(), w.is_healed));
        if let Ok(Response::Admin(Ok(outcome))) = session.call(request, 4).await
            && world(|w| w.ledger.record(&outcome))
        {
            world(|w| w.count(Path::Acknowledged));
            if is_last {
                return world(|w| w.ledger.waiting -= 1);
            }
        }
    }
}
