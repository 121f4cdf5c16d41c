//! Tiered storage, for both simulators: the object store, and each broker's catalog with its gate.
//!
//! - `plan`: the choices of a seed; `store`: the store's faults
//! - `audit`: the checks, on each partition's `history` and on the `listing` of its manifest
//! - `past`: the checks on its earlier states; `restore`: the load of one of them

mod audit;
mod history;
mod listing;
mod past;
pub(crate) mod plan;
mod restore;
mod store;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::id::{EffectId, Instant, LeaderEpoch, ShardId, Ticket, TopicPartition};
use corelog_core::io::effect::Effects;
use corelog_core::io::event::Event;
use corelog_core::io::remote::{RemoteLimits, StoreRequest};
use corelog_core::io::request::{Reply, Request};
use corelog_core::metadata::record::BrokerId;
use corelog_core::metadata::tiering::TieringCommand;
use corelog_core::metadata::{Command, Image, Outcome};
use corelog_core::remote::catalog::{Catalog, Input, Output, Settings, encode_snapshot};
use corelog_core::remote::memory::MemoryStore;
use corelog_core::remote::store::{Operation, Outage, StoreError, StoreResult};
use corelog_core::shard::registration::Standing;

use self::audit::Audit;
pub use self::audit::TierPath;
use self::past::Promise;
pub(crate) use self::restore::{Attempt, Restore};
pub use self::store::Fate;
use self::store::{LATEST_US, StoreFaults};
use crate::sim::rng::Rng;
use crate::sim::world::env::Env;
use crate::sim::world::node::{Node, NodeDue};
use crate::sim::world::{Due, Halt, Step};

/// The highest byte of the tickets of a catalog's commands.
const CATALOG_TICKET: u64 = 3;
const TICKET_BITS: u32 = 56;

/// Who waits for the result of an operation.
#[derive(Clone, Copy, Debug)]
struct Sender {
    broker: BrokerId,
    incarnation: [u8; 16],
    /// `None` for the catalog.
    shard: Option<ShardId>,
    id: EffectId,
}

/// An operation on its way to the store. It outlives its sender.
#[derive(Debug)]
pub(crate) struct Flight {
    operation: Operation,
    sender: Sender,
    is_awaited: bool,
}

/// A keep time that outlasts every seed, in task intervals.
const ENDLESS_KEEP: u64 = 1_000_000;

/// The part of a running broker that its shards do not have.
#[derive(Debug)]
struct Host {
    catalog: Catalog,
    incarnation: [u8; 16],
    /// The catalog gets no image before the broker has caught up.
    image: Option<Arc<Image>>,
    tick: Option<Instant>,
    is_stopping: bool,
}

/// The store, its users and their audit.
#[derive(Debug)]
pub(crate) struct Tiering {
    store: MemoryStore,
    faults: StoreFaults,
    hosts: BTreeMap<BrokerId, Host>,
    audit: Audit,
    pace_ms: u64,
    has_backups: bool,
    keep_ms: u64,
    restore_rng: Rng,
    rng: Rng,
}

fn failure(outage: Outage) -> StoreResult {
    Err(StoreError::Unavailable(outage, "injected".into()))
}

fn describe(operation: &Operation) -> String {
    match operation {
        Operation::Put { key, mode, .. } => format!("Put {key} {mode:?}"),
        other => format!("{other:?}"),
    }
}

impl Tiering {
    /// `pace_ms` is the shortest task interval.
    pub(crate) fn new(seed: u64, pace_ms: u64) -> Box<Tiering> {
        let mut rng = Rng::stream(seed, "tiering");
        Box::new(Tiering {
            store: MemoryStore { update_creates: rng.one_in(2), ..MemoryStore::default() },
            faults: StoreFaults::draw(Rng::stream(seed, "store")),
            hosts: BTreeMap::new(),
            audit: Audit::default(),
            pace_ms,
            has_backups: rng.one_in(2),
            keep_ms: pace_ms * Rng::stream(seed, "keep").pick(&[0, 10, 40, ENDLESS_KEEP]),
            restore_rng: Rng::stream(seed, "restores"),
            rng,
        })
    }

    /// Ends the store's faults. Delayed operations still arrive.
    pub(crate) fn heal(&mut self) {
        self.faults.heal();
    }

    /// The fate of a download of a restore.
    pub(crate) fn fate(&mut self, now: u64, broker: BrokerId) -> Fate {
        self.faults.fate(now, broker)
    }

    pub(crate) fn into_paths(self) -> Vec<TierPath> {
        self.audit.reached
    }

    /// A broker starts. Returns the limits of its shards.
    pub(crate) fn start(&mut self, broker: BrokerId) -> RemoteLimits {
        let limits = plan::draw_limits(self.pace_ms, self.has_backups, &mut self.rng);
        // Each start may have another keep time, which must not shorten an earlier one.
        let keep_ms = self.keep_ms + self.keep_ms * u64::from(limits.incarnation[0] % 3) / 2;
        let limits = RemoteLimits { backup_keep_ms: keep_ms, ..limits };
        if let Some(interval_ms) = limits.backup_interval_ms.filter(|_| keep_ms > 0) {
            let [keep_ms, least_ms, spacing_ms] =
                [keep_ms, self.keep_ms, interval_ms / 2].map(u64::cast_signed);
            self.audit
                .promises
                .insert(limits.incarnation, Promise { keep_ms, least_ms, spacing_ms });
        }
        let mut settings = Settings::new(broker, "simulated".to_owned());
        settings.keep_ms = self.keep_ms;
        settings.backup_interval_ms = limits.backup_interval_ms;
        (settings.settle_ms, settings.retry_ms) = (self.pace_ms, self.pace_ms / 2);
        (settings.check_ms, settings.audit_ms) = (10 * self.pace_ms, 3 * LATEST_US / 1_000);
        let catalog = Catalog::new(settings, u128::from_be_bytes(self.rng.id()));
        let incarnation = limits.incarnation;
        let host = Host { catalog, incarnation, image: None, tick: None, is_stopping: false };
        self.hosts.insert(broker, host);
        limits
    }

    pub(crate) fn end(&mut self, broker: BrokerId) {
        self.hosts.remove(&broker);
        self.audit.on_end(broker);
    }

    /// A leader of this partition may lack uploaded records without being held.
    pub(crate) fn excuse_divergence(&mut self, partition: TopicPartition) {
        self.audit.histories.entry(partition).and_modify(|one| one.was_rolled_back = true);
    }

    pub(crate) fn stop_catalog(&mut self, broker: BrokerId) {
        self.host(broker).is_stopping = true;
    }

    /// The operator is about to drop damaged records of this partition.
    pub(crate) fn on_skip(&mut self, partition: TopicPartition) {
        self.audit.histories.entry(partition).and_modify(|one| one.was_skipped = true);
    }

    /// Whether a replica has reported an excused divergence from the store in this epoch.
    pub(crate) fn needs_reclaim(&self, partition: TopicPartition, epoch: LeaderEpoch) -> bool {
        let history = self.audit.histories.get(&partition);
        history.is_some_and(|one| one.may_diverge() && one.diverged_in == Some(epoch))
    }

    /// A shard is about to take this event.
    pub(crate) fn on_event(&mut self, broker: BrokerId, event: &Event) {
        match event {
            Event::Request(_, Request::Delete(delete)) => self.audit.on_delete(&delete.parts),
            Event::Stop(_) => self.stop_catalog(broker),
            _ => {}
        }
    }

    /// Audits a shard's logs, and takes the catalog's part of the effects.
    pub(crate) fn after_turn(
        &mut self,
        (node, shard): (&Node, ShardId),
        effects: &mut Effects,
        env: &mut Env,
    ) -> Step<()> {
        let mut inputs = Vec::new();
        if shard.0 == 0 {
            let has_caught_up = *node.hosts[0].shard.standing() == Standing::Registered;
            let image = &mut self.host(node.id).image;
            *image = effects.published.clone().or(image.take());
            inputs.extend(image.take_if(|_| has_caught_up).map(Input::Image));
        }
        let is_ours = |(ticket, _): &mut (Ticket, Reply)| ticket.0 >> TICKET_BITS == CATALOG_TICKET;
        for (ticket, reply) in effects.replies.extract_if(.., is_ours) {
            let result = match reply {
                Reply::Metadata(Ok(Outcome::Tiering(result))) => result,
                other => Err(format!("{other:?}")),
            };
            inputs.push(Input::Configured(EffectId(ticket.0 % (1 << TICKET_BITS)), result));
        }
        for input in inputs {
            node.schedule(env, env.now, NodeDue::Catalog(input));
        }
        self.audit.after_turn((node, shard), effects, env).map_err(Halt::Broken)
    }

    pub(crate) fn on_input(&mut self, node: &mut Node, input: Input, env: &mut Env) {
        let (now, host) = (node.time(env), self.host(node.id));
        if host.is_stopping {
            return;
        }
        host.tick.take_if(|at| *at <= now.instant);
        let outputs = host.catalog.handle(now, input);
        let at = host.catalog.deadline().clamp(now.instant.plus_ms(1), now.instant.plus_ms(60_000));
        if host.tick.is_none_or(|tick| at < tick) {
            host.tick = Some(at);
            node.schedule(env, env.now + (at.0 - now.instant.0), NodeDue::Catalog(Input::Tick));
        }
        for output in outputs {
            match output {
                Output::Store(id, operation) => {
                    self.send((node.id, None), StoreRequest { id, operation }, env);
                }
                Output::Configure(id, configs) => {
                    let command = Command::Tiering(TieringCommand::SetConfigs(configs));
                    let ticket = Ticket(CATALOG_TICKET << TICKET_BITS | id.0);
                    let event = Event::Request(ticket, Request::Metadata(command));
                    node.arrive(env, ShardId(0), event, Vec::new());
                }
                Output::Encode(id, image) => {
                    let input = Input::Encoded(id, encode_snapshot(&image, now.wall));
                    node.schedule(env, env.now + self.faults.latency(), NodeDue::Catalog(input));
                }
            }
        }
    }

    /// Sends the request of a shard, or else of the catalog.
    pub(crate) fn send(
        &mut self,
        (broker, shard): (BrokerId, Option<ShardId>),
        StoreRequest { id, operation }: StoreRequest,
        env: &mut Env,
    ) {
        let host = self.host(broker);
        let sender = Sender { broker, incarnation: host.incarnation, shard, id };
        let is_read = matches!(operation, Operation::Get { .. });
        if !is_read && shard.is_some() && !host.catalog.is_open() {
            self.audit.reached.push(TierPath::Gated);
            return self.respond(sender, failure(Outage::Unverified), 0, env);
        }
        let fate = self.faults.fate(env.now, broker);
        let (soon, late) = (self.faults.latency(), self.faults.delay());
        self.audit.reached.push(TierPath::Store(fate));
        env.trace.note(env.now, "send", &[id.0], &(fate, describe(&operation)));
        let (unseen, awaited) = match fate {
            Fate::Served => (None, Some(soon)),
            Fate::Slow => (None, Some(late)),
            Fate::Outage | Fate::Lost => (None, None),
            Fate::ResultLost => (Some(soon), None),
            Fate::Late => (Some(late), None),
            Fate::Retried => (Some(soon), Some(2 * soon)),
            Fate::Repeated => (Some(late), Some(soon)),
        };
        for (delay, is_awaited) in [(unseen, false), (awaited, true)] {
            let Some(delay) = delay else { continue };
            let flight = Flight { operation: operation.clone(), sender, is_awaited };
            env.schedule(env.now + delay, Due::Store(Box::new(flight)));
        }
        if awaited.is_none() {
            self.respond(sender, failure(Outage::Unreachable), soon, env);
        }
    }

    /// An operation reaches the store.
    pub(crate) fn perform(&mut self, flight: &Flight, env: &mut Env) -> Step<()> {
        let Flight { operation, sender, is_awaited } = flight;
        let result = self.store.perform(operation);
        let about = (result.as_ref().err(), describe(operation));
        env.trace.note(env.now, "store", &[sender.broker.0 as u64, sender.id.0], &about);
        match (&result, operation) {
            (Ok(_), Operation::Put { .. }) if self.host_of(*sender).is_none() => {
                self.audit.reached.push(TierPath::WriteAfterCrash);
            }
            (Err(StoreError::Conflict), Operation::Put { key, parts, .. }) => {
                let path = self.audit.conflict(key, &parts.concat());
                self.audit.reached.extend(path);
            }
            _ => {}
        }
        if result.is_ok() {
            self.audit.on_performed(operation, &self.store, env).map_err(Halt::Broken)?;
        }
        if *is_awaited {
            self.respond(*sender, result, 0, env);
        }
        Ok(())
    }

    /// T6: why tiering is not at rest on these nodes, if it is not.
    pub(crate) fn unrest<'a>(&self, mut nodes: impl Iterator<Item = &'a Node>) -> Option<String> {
        let keeps_topics = self.has_backups && self.keep_ms >= self.pace_ms * ENDLESS_KEEP;
        let why = nodes.find_map(|node| {
            let problems = self.hosts.get(&node.id)?.catalog.problems();
            match problems.first() {
                Some(problem) => Some(format!("{:?} reports: {problem}", node.id)),
                None => self.audit.lag(node, self.has_backups).or_else(|| {
                    (!keeps_topics).then(|| self.audit.unexpired(node, &self.store))?
                }),
            }
        });
        why.or_else(|| self.audit.leftover(&self.store, keeps_topics))
            .map(|why| format!("T6: {why}"))
    }

    fn respond(&mut self, to: Sender, result: StoreResult, delay: u64, env: &mut Env) {
        let Some(host) = self.host_of(to) else { return };
        let due = match to.shard {
            None => NodeDue::Catalog(Input::Stored(to.id, result)),
            Some(shard) if result == Err(StoreError::NotFound) && !host.catalog.is_open() => {
                NodeDue::Arrive(shard, Event::Stored(to.id, failure(Outage::Unverified)))
            }
            Some(shard) => NodeDue::Arrive(shard, Event::Stored(to.id, result)),
        };
        env.schedule(env.now + delay + self.faults.latency(), Due::Node(to.broker, due));
    }

    fn host(&mut self, broker: BrokerId) -> &mut Host {
        self.hosts.get_mut(&broker).expect("the broker runs")
    }

    /// `None` if the sender's process has ended.
    fn host_of(&self, sender: Sender) -> Option<&Host> {
        self.hosts.get(&sender.broker).filter(|host| host.incarnation == sender.incarnation)
    }
}
