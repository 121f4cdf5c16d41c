//! What the event loop of a shard and the tasks of its connections share.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use corelog_core::id::{DirectoryIndex, Instant, ShardId, Ticket};
use corelog_core::io::event::Event;
use corelog_core::io::request::Reply;
use corelog_core::metadata::Image;
use corelog_core::placement::Placement;
use corelog_core::placement::connections::ConnectionLoads;
use corelog_os::process::thread_cpu_time;

use crate::clock::Clock;
use crate::memory::budgets::Budgets;
use crate::runtime::mailbox::Mailbox;
use crate::runtime::tasks::Tasks;
use crate::runtime::timers::Timers;
use crate::shard::backpressure::{Backpressure, FullShards};
use crate::shard::loads::Loads;
use crate::shard::replies::Replies;
use crate::shard::retired::Retired;
use crate::shard::rounds::Rounds;
use crate::shard::usage::Crossings;
use crate::storage::identity::Identity;
use crate::storage::spares::Spares;
use crate::threads::authentication::AuthThreads;
use crate::threads::bulk::BulkThread;
use crate::threads::work::WorkThread;
use crate::transport::lending::Lending;

/// State that the event loop shares with the tasks.
pub(crate) struct ShardState {
    id: ShardId,
    shards: u16,
    pub(super) directory: DirectoryIndex,
    pub(super) identity: Arc<Identity>,
    pub(super) clock: Clock,
    mailbox: Arc<Mailbox>,
    /// What the core has not seen yet, in order.
    inbox: RefCell<Vec<Event>>,
    pub(super) replies: RefCell<Replies>,
    /// With the published image.
    pub(super) placement: RefCell<Placement>,
    /// On shard 0, for all shards.
    retired: Option<RefCell<Retired>>,
    pub(super) loads: Loads,
    rounds: RefCell<Rounds>,
    pub(super) connection_loads: RefCell<ConnectionLoads>,
    pub(super) backpressure: Backpressure,
    /// Microseconds spent polling before sleeps.
    pub(super) polled_us: Cell<u64>,
    pub(super) crossings: RefCell<Crossings>,
    pub(super) commits: Cell<u64>,
    pub(super) budgets: Budgets,
    pub(super) lending: Rc<Lending>,
    pub(super) work: WorkThread,
    /// By shard id.
    pub(super) bulks: Arc<[BulkThread]>,
    pub(super) spares: Arc<Spares>,
    pub(super) auth: Rc<AuthThreads>,
    pub(super) tasks: Rc<Tasks>,
    pub(super) timers: Rc<Timers>,
}

/// What it is made of.
pub(crate) struct ShardStateSetup {
    pub(crate) id: ShardId,
    pub(crate) shards: u16,
    pub(crate) directory: DirectoryIndex,
    pub(crate) identity: Arc<Identity>,
    pub(crate) clock: Clock,
    pub(crate) mailbox: Arc<Mailbox>,
    pub(crate) placement: Placement,
    pub(crate) loads: Loads,
    pub(crate) full_shards: Arc<FullShards>,
    pub(crate) balance_interval_ms: Option<u64>,
    pub(crate) budgets: Budgets,
    pub(crate) work: WorkThread,
    pub(crate) bulks: Arc<[BulkThread]>,
    pub(crate) spares: Arc<Spares>,
    pub(crate) tasks: Rc<Tasks>,
    pub(crate) timers: Rc<Timers>,
}

impl ShardState {
    pub(crate) fn new(setup: ShardStateSetup) -> ShardState {
        let ShardStateSetup {
            id,
            shards,
            identity,
            clock,
            mailbox,
            placement,
            budgets,
            work,
            tasks,
            ..
        } = setup;
        ShardState {
            id,
            shards,
            directory: setup.directory,
            timers: setup.timers,
            bulks: setup.bulks,
            spares: setup.spares,
            identity,
            clock,
            backpressure: Backpressure::new(setup.full_shards, mailbox.clone()),
            mailbox,
            inbox: RefCell::default(),
            replies: RefCell::default(),
            placement: RefCell::new(placement.with(own_copy(placement.image()))),
            retired: (id == ShardId(0)).then(|| Retired::new(placement.image().clone()).into()),
            loads: setup.loads,
            rounds: Rounds::new(setup.balance_interval_ms.filter(|_| shards > 1)).into(),
            connection_loads: ConnectionLoads::new(id).into(),
            lending: Rc::new(Lending::new(shards.into(), budgets.records.usage().1, clock)),
            polled_us: Cell::new(0),
            crossings: RefCell::default(),
            commits: Cell::new(0),
            budgets,
            auth: Rc::new(AuthThreads::new(work.clone())),
            work,
            tasks,
        }
    }

    /// Opens a ticket that something of the core's will be answered to.
    pub(crate) fn open_ticket(&self) -> Ticket {
        self.replies.borrow_mut().open()
    }

    /// Hands the core an event in its next turn.
    pub(crate) fn push(&self, event: Event) {
        self.inbox.borrow_mut().push(event);
    }

    pub(crate) fn has_events(&self) -> bool {
        !self.inbox.borrow().is_empty()
    }

    /// Moves what waits behind what `events` has.
    pub(crate) fn take_events(&self, events: &mut Vec<Event>) {
        events.append(&mut self.inbox.borrow_mut());
    }

    pub(crate) fn reply(&self, ticket: Ticket, reply: Reply) {
        let waker = self.replies.borrow_mut().answer(ticket, reply);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    pub(crate) fn is_answered(&self, ticket: Ticket) -> bool {
        self.replies.borrow_mut().is_answered(ticket)
    }

    pub(crate) fn publish(&self, image: &Arc<Image>) {
        self.placement.replace_with(|placement| placement.with(own_copy(image)));
        if self.retired.as_ref().is_some_and(|all| all.borrow_mut().replace(image.clone())) {
            self.free_images();
        }
    }

    pub(crate) fn has_images_to_free(&self) -> bool {
        self.retired.as_ref().is_some_and(|all| all.borrow().wants_round())
    }

    pub(crate) fn free_images(&self) {
        let unused = self.retired.as_ref().map(|all| all.borrow_mut().next_round());
        unused.into_iter().filter(|all| !all.is_empty()).for_each(|all| self.work.free(all));
    }

    /// Tells the other shards and the balancer how busy this one is, if that is due.
    pub(crate) fn publish_load(&self, now: Instant) {
        if self.loads.is_due(now) {
            let Budgets { frames, work, records, .. } = &self.budgets;
            let lacks_memory = frames.is_short() || work.is_short() || records.is_short();
            self.loads.publish(now, self.busy_time(), lacks_memory);
        }
        if self.rounds.borrow().is_due(now) && self.loads.is_open() {
            let (round, load) = self.rounds.borrow_mut().begin(now, self.busy_time());
            let (accepts, _) = self.loads.of(self.id, now);
            let listeners = &self.identity.shards[usize::from(self.id.0)].listeners;
            let listeners = if accepts { listeners.clone() } else { Vec::new() };
            let usage = self.connection_loads.borrow_mut().end_round(round, load, listeners);
            self.push(Event::Usage(Box::new(usage)));
        }
    }

    fn busy_time(&self) -> Duration {
        thread_cpu_time().saturating_sub(Duration::from_micros(self.polled_us.get()))
    }

    pub(crate) fn id(&self) -> ShardId {
        self.id
    }

    pub(crate) fn shards(&self) -> u16 {
        self.shards
    }

    pub(crate) fn mailbox(&self) -> &Arc<Mailbox> {
        &self.mailbox
    }
}

/// Each request counts a reference to the image: a count that shards shared would travel between
/// their caches. The copy shares all that is large.
fn own_copy(image: &Image) -> Arc<Image> {
    Arc::new(image.clone())
}
