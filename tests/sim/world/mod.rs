//! Shards, disks and clients in virtual time, under one seed.
//!
//! Everything that happens is in one queue, by time. A shard takes some of the events that have
//! come for it, ends its turn, and has its effects carried out in their order; the world may end
//! between any two of them. Messages of a pair of shards arrive in order, everything else in any.
//!
//! A [`Node`] is one broker's machine. The [`World`] has the clients, the model and the operator,
//! and lends the node the [`Env`] that all share.

pub(crate) mod directories;
pub(crate) mod env;
mod erasure;
mod leftovers;
mod mirrors;
pub(crate) mod node;
mod queues;
mod replies;
mod restores;
mod run;
mod tiers;
mod transactions;
mod verify;

use std::mem::take;

use corelog_core::id::{DirectoryIndex, ShardId, Ticket, TopicPartition};
use corelog_core::io::effect::{Effects, Notice, SnapshotFault};
use corelog_core::io::event::Event;
use corelog_core::io::handover::{HandoverMessage, HandoverStep};
use corelog_core::io::message::{Message, Pressure};
use corelog_core::limits::Limit;
use corelog_core::metadata::record::BrokerId;
use corelog_core::share::state::Loss;

use self::directories::Directories;
use self::env::Env;
use self::node::orders::Orders;
use self::node::{Clock, Node, NodeDue};
use self::replies::Delivery;
use crate::sim::excuse::Excuse;
use crate::sim::model::{Excuses, Model};
use crate::sim::rng::Rng;
use crate::sim::scenario::{BatchSizes, Geometry, Plan, Scenario};
use crate::sim::tiers::{Flight, Restore};
use crate::sim::trace::Detail;
use crate::sim::workload::{Answer, Setting, Workload};

pub use self::node::loans::LoanPath;
pub use self::run::{Broken, Summary, run, run_with};

/// The directory that has the metadata.
pub(crate) const FIRST: DirectoryIndex = DirectoryIndex(0);

/// Microseconds between two looks at the free space.
const SPACE_EVERY: u64 = 1_000_000;

/// Events of one run after which it is taken to hang.
const MOST_EVENTS: u64 = 5_000_000;

/// Why a life of the broker has ended early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Halt {
    /// The world has ended it.
    Crash,
    /// A promise is broken.
    Broken(String),
}

pub(crate) type Step<T> = Result<T, Halt>;

pub(crate) fn broken<T>(why: impl Into<String>) -> Step<T> {
    Err(Halt::Broken(why.into()))
}

fn check(result: Result<(), String>) -> Step<()> {
    result.map_err(Halt::Broken)
}

/// Something that will happen.
#[derive(Debug)]
pub(crate) enum Due {
    Node(BrokerId, NodeDue),
    Deliver(Ticket, Delivery),
    Client,
    Store(Box<Flight>),
}

/// The world.
#[derive(Debug)]
struct World {
    plan: Plan,
    /// Those of the batches of all lives.
    sizes: BatchSizes,
    env: Env,
    node: Node,
    events: u64,
    model: Model,
    workload: Workload,
    orders: Orders,
    restoring: Option<Restore>,
    /// What clients still do in this life.
    steps: u64,
    /// Microseconds between what clients do.
    pace: u64,
    /// When an operator restarts a broker that is ill.
    restart_at: Option<u64>,
    /// The shards were told to stop, which ends their moves.
    is_stopping: bool,
    direct: Option<Answer>,
    asked: u64,
    notices: u64,
    /// Moves that have ended well.
    moves: u64,
    /// Logs that were sent to another shard.
    handovers: u64,
}

impl World {
    fn new(seed: u64, scenario: Scenario, detail: Detail) -> World {
        let mut setup = Rng::stream(seed, "setup");
        let plan = Plan::draw(scenario, &mut setup);
        let sizes = BatchSizes::draw(&mut setup);
        let geometry = Geometry::draw(sizes, &mut setup);
        let directories = Directories::draw(Rng::stream(seed, "directories"));
        let full = plan.faults.fills;
        let errors = plan.faults.errors.any();
        World {
            moves: 0,
            handovers: 0,
            sizes,
            env: Env::new(seed, setup, plan.faults, detail),
            node: Node::new(BrokerId(1), Clock::default(), geometry, directories),
            events: 0,
            model: Model::new(Excuses { offline: errors, full, ..Excuses::default() }),
            workload: Workload::new(seed, sizes.largest()),
            orders: Orders::new(seed),
            restoring: None,
            steps: 0,
            pace: 1000,
            restart_at: None,
            is_stopping: false,
            direct: None,
            asked: 0,
            notices: 0,
            plan,
        }
    }

    /// Lets happen what happens next.
    fn advance(&mut self) -> Step<()> {
        let Some(((at, _), due)) = self.env.queue.pop_first() else {
            return broken("nothing will ever happen again");
        };
        // Operations of the store become due while the broker is down.
        self.env.now = self.env.now.max(at);
        self.model.wall = self.node.time(&self.env).wall.0;
        self.events += 1;
        if self.events > MOST_EVENTS {
            return broken("it goes on and on");
        }
        match due {
            Due::Node(id, due) => {
                assert_eq!(id, self.node.id, "the world has one node");
                let turn = self.node.on_due(&mut self.env, due)?;
                self.model.excuses.lost |= self.node.has_failed_barrier();
                turn.map_or(Ok(()), |shard| self.turn(shard))
            }
            Due::Deliver(ticket, delivery) => self.deliver(ticket, delivery),
            Due::Client => self.client(),
            Due::Store(flight) => self.env.with_tiering(|all, env| all.perform(&flight, env)),
        }
    }

    /// A shard takes some events and ends its turn.
    fn turn(&mut self, id: ShardId) -> Step<()> {
        let (effects, only_time) = self.node.take_turn(&mut self.env, id)?;
        self.perform(id, effects)?;
        if self.restart_at.is_none() && !self.is_stopping && !self.node.is_moving() {
            check(self.model.moves_ended())?;
        }
        self.node.end_turn(&mut self.env, id, only_time)
    }

    /// Carries out the effects of a turn: the node does all but what clients and the model hear of.
    fn perform(&mut self, shard: ShardId, mut effects: Effects) -> Step<()> {
        let (replies, notices) = (take(&mut effects.replies), take(&mut effects.notices));
        notices.iter().for_each(|notice| self.excuse_errors(notice));
        if let Some(image) = effects.published.take() {
            self.model.published(&image);
            self.workload.learn(image);
        }
        let steps = handover_steps(&effects);
        self.handovers +=
            steps.filter(|(_, step)| matches!(step, HandoverStep::Log(..))).count() as u64;
        self.node.perform(&mut self.env, shard, effects)?;
        for (ticket, reply) in replies {
            self.node.burn()?;
            self.reply(shard, ticket, reply)?;
        }
        for notice in notices {
            self.notice(shard, &notice)?;
        }
        Ok(())
    }

    fn setting(&self) -> Setting {
        let open = self.node.hosts.iter().all(|host| host.shard.pressure() == Pressure::Open);
        Setting {
            now: self.env.now,
            wall: self.node.time(&self.env).wall,
            shards: self.node.hosts.len() as u16,
            directories: self.node.directories.count(),
            bytes: open || !self.plan.heeds_pressure,
        }
    }

    /// One client does something.
    fn client(&mut self) -> Step<()> {
        self.steps = self.steps.saturating_sub(1);
        let setting = self.setting();
        if let Some(asking) = self.workload.next(&mut self.model, setting) {
            let event = match asking.request {
                Some(request) => Event::Request(asking.ticket, request),
                None => Event::Cancel(asking.ticket),
            };
            self.node.arrive(&mut self.env, asking.home, event, Vec::new());
        }
        self.orders.give(&mut self.node, &mut self.env);
        if self.env.rng.schedule.one_in(50) {
            self.pace = self.env.rng.schedule.pick(&[100, 300, 3_000, 50_000]);
        }
        let rests = self.env.rng.schedule.one_in(300);
        let gap = if rests { 7_000_000 } else { self.env.rng.schedule.spread(1..=2 * self.pace) };
        if self.steps > 0 {
            self.env.schedule(self.env.now + gap, Due::Client);
        }
        Ok(())
    }

    /// A partition that goes offline has its unwritten records in a rescue file.
    fn excuse_errors(&mut self, notice: &Notice) {
        if let Notice::PartitionOffline(segment, _) = notice {
            self.model.excuses.rescued.insert(segment.partition);
        }
    }

    fn notice(&mut self, shard: ShardId, notice: &Notice) -> Step<()> {
        self.notices += 1;
        let is_throttled = matches!(notice, Notice::LimitReached(_, Limit::CompactionBacklog(_)));
        self.node.loan_paths.extend(is_throttled.then_some(LoanPath::Throttled));
        self.env.trace.note(self.env.now, "notice", &[u64::from(shard.0)], notice);
        let has_faults = self.node.directories[shard].has_faults;
        let excused = match notice {
            Notice::ShardOffline(..)
            | Notice::DirectoryOffline(..)
            | Notice::PartitionOffline(..) => {
                let at = self.env.now + self.env.rng.crash.spread(1_000..=8_000_000);
                self.restart_at.get_or_insert(at);
                Excuse::DiskFaultNotice.covers(has_faults && self.model.excuses.offline)
            }
            Notice::DiskFull(_) => Excuse::FullDisk.covers(has_faults && self.model.excuses.full),
            Notice::DiskFreed { .. } => true,
            Notice::IndexRebuilt(..) => true,
            Notice::Damaged(..) => {
                Excuse::DiskFaultNotice.covers(has_faults && self.model.excuses.lost)
            }
            Notice::Cluster(_) | Notice::ShareLoss(Loss::Records(..)) => false,
            Notice::ShareLoss(Loss::LogEnd { key, .. }) => {
                Excuse::CachedWrites.covers(self.workload.queue(key.partition).reuses_offsets)
            }
            Notice::Rebalanced(..) | Notice::Expired(_) | Notice::MoreExpired { .. } => true,
            Notice::LimitReached(..) | Notice::Pin(_) | Notice::Remote(..) => true,
            Notice::Discarded(..) | Notice::Balanced(_) | Notice::Disks(_) => true,
            Notice::Moved(partition, _) => {
                self.moves += 1;
                self.model.was_moving(*partition, self.model.wall)
            }
            Notice::NotMoved(partition, to, _) => {
                self.model.not_moved(*partition, *to) || self.is_stopping
            }
            Notice::LateTransaction(_) | Notice::Repair(..) | Notice::DeadLetters(_) => false,
            Notice::NoSnapshot(SnapshotFault::Wrong(_)) => false,
            Notice::Uncleanable(..) | Notice::NoSnapshot(SnapshotFault::Unwritten(_)) => {
                let excuses = &self.model.excuses;
                let fails = self.env.faults.errors.any();
                let fails = fails || excuses.full || excuses.lost || excuses.offline;
                Excuse::DiskFaultNotice.covers(has_faults && fails)
            }
            Notice::CoordinatorUnreadable(..) => {
                self.model.excuses.groups = true;
                let Excuses { offline, lost, rescued, .. } = &self.model.excuses;
                Excuse::DiskFaultNotice.covers(*offline || *lost || !rescued.is_empty())
            }
        };
        if excused { Ok(()) } else { broken(format!("{notice:?} of shard {}", shard.0)) }
    }
}

/// The steps of handovers that a turn sends, with their partitions.
pub(crate) fn handover_steps(
    effects: &Effects,
) -> impl Iterator<Item = (TopicPartition, &HandoverStep)> {
    effects.messages.iter().filter_map(|(_, message)| match message {
        Message::Handover(HandoverMessage::Step { partition, step, .. }) => {
            Some((*partition, step))
        }
        _ => None,
    })
}
