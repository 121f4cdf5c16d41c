//! How the tasks of connections use their shard: requests are submitted at once and in order,
//! replies come back as futures. All of it stays on the shard's thread.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use corelog_core::id::{DirectoryIndex, Instant, Now, ShardId, Ticket, TopicPartition};
use corelog_core::io::event::Event;
use corelog_core::io::request::{Reply, Request};
use corelog_core::log::Piece;
use corelog_core::metadata::Image;
use corelog_core::placement::affinity::{Affinity, ShardView, Shards};
use corelog_os::process::thread_cpu_time;
use futures_lite::future;

use crate::connection::local::LocalAcceptor;
use crate::memory::budget::{Budget, Charge};
use crate::memory::budgets::Payer;
use crate::memory::response_memory::response_memory;
use crate::shard::state::ShardState;
use crate::shard::usage::{MemoryUsage, Usage};
use crate::storage::identity::{Identity, random};
use crate::threads::authentication::AuthQueue;
use crate::threads::bulk::BulkThread;
use crate::threads::bulk::file_range::FileRange;

/// Submits requests to a shard's core. Cheap to clone; stays on the shard's thread.
#[derive(Clone)]
pub struct ShardHandle(Rc<ShardState>, Payer);

impl ShardHandle {
    pub(crate) fn new(state: Rc<ShardState>) -> ShardHandle {
        ShardHandle(state, Payer::Clients)
    }

    /// The same shard with the memory of another payer.
    #[must_use]
    pub fn paid_by(&self, payer: Payer) -> ShardHandle {
        ShardHandle(self.0.clone(), payer)
    }

    /// The thread that loads a range: that of the partition's owner in the file's directory. So
    /// readers on all shards share their loads, and no load queues behind another disk's.
    pub(super) fn bulk_for(&self, range: &FileRange) -> &BulkThread {
        let (directory, segment) = range.segment;
        let owner = self.0.placement.borrow().owner_in(directory, segment.partition);
        &self.0.bulks[usize::from(owner.0)]
    }

    fn work_budget(&self) -> &Arc<Budget> {
        self.0.budgets.all_work()[self.1 as usize]
    }

    fn records_budget(&self) -> &Arc<Budget> {
        match self.1 {
            Payer::Clients | Payer::Transactions => &self.0.budgets.records,
            Payer::Followers => &self.0.budgets.reserve.records,
        }
    }

    /// Resolves at `deadline`.
    pub fn sleep_until(&self, deadline: Instant) -> impl Future<Output = ()> + use<> {
        self.0.timers.sleep_ms(deadline.0.saturating_sub(self.instant().0).div_ceil(1_000))
    }

    /// Awaits a future; `None` if it is not ready at `deadline`.
    pub async fn until<T>(&self, deadline: Instant, work: impl Future<Output = T>) -> Option<T> {
        let late = async {
            self.sleep_until(deadline).await;
            None
        };
        future::or(async { Some(work.await) }, late).await
    }

    /// Hands a request to the core: now, not when the future is first polled, and behind whatever
    /// was submitted before. Dropping the future cancels the request; what it appends, or has begun
    /// to change of the metadata, takes effect all the same.
    #[must_use = "dropping the reply cancels the request"]
    pub fn submit(&self, request: Request) -> PendingReply {
        if let Request::Produce(appends) = &request {
            appends.iter().for_each(|append| self.0.tasks.count_copy(append.batch.len()));
        }
        let ticket = self.0.open_ticket();
        self.0.push(Event::Request(ticket, request));
        PendingReply { state: self.0.clone(), ticket }
    }

    /// As [`submit`](Self::submit), for a request that may wait long. If others wait for memory
    /// meanwhile, it is cancelled and `fallback` is submitted in its place.
    pub async fn submit_with_fallback(&self, request: Request, fallback: Request) -> Reply {
        let hurried = self.next_shortage();
        let instead = async {
            hurried.await;
            self.submit(fallback).await
        };
        future::or(self.submit(request), instead).await
    }

    /// As [`submit`](Self::submit), for a request that may wait long and whose reply must not be
    /// lost. If others wait for memory meanwhile, the request [expires](PendingReply::expire).
    pub async fn submit_until_shortage(&self, request: Request) -> Reply {
        let (shortage, mut pending) = (self.next_shortage(), self.submit(request));
        let hurried = async {
            shortage.await;
            None
        };
        if let Some(reply) = future::or(async { Some((&mut pending).await) }, hurried).await {
            return reply;
        }
        pending.expire();
        pending.await
    }

    /// Ends at the next shortage of memory.
    fn next_shortage(&self) -> impl Future<Output = ()> {
        let before = self.0.budgets.shortages.get();
        poll_fn(move |_| match self.0.budgets.shortages.get() == before {
            // Whoever counts them wakes the connections.
            true => Poll::Pending,
            false => Poll::Ready(()),
        })
    }

    /// Both clocks.
    #[must_use]
    pub fn now(&self) -> Now {
        self.0.clock.now()
    }

    /// The monotonic clock alone: microseconds since the run began.
    #[must_use]
    pub fn instant(&self) -> Instant {
        self.0.clock.instant()
    }

    /// What the shard uses of the machine.
    #[must_use]
    pub fn usage(&self) -> Usage {
        let all = &self.0.budgets;
        let sum = |class: &'static str, budgets: &[&Arc<Budget>]| MemoryUsage {
            class,
            used: budgets.iter().map(|budget| budget.usage().0).sum(),
            limit: budgets.iter().map(|budget| budget.usage().1).sum(),
        };
        let frames = Vec::from_iter(all.all_frames().into_iter().chain(all.logins.values()));
        let (used, limit) = self.0.lending.usage();
        Usage {
            cpu_time: thread_cpu_time(),
            poll_time: Duration::from_micros(self.0.polled_us.get()),
            crossings: *self.0.crossings.borrow(),
            commits: self.0.commits.get(),
            segments: self.0.spares.begun(),
            spare_bytes: self.0.spares.reclaimable(),
            erased_bytes: self.0.spares.erased_bytes.load(std::sync::atomic::Ordering::Relaxed),
            stalls: self.0.tasks.stalls(),
            holds_back_appends: self.0.backpressure.is_on(),
            memory: [
                sum("frames", &frames),
                sum("work", &all.all_work()),
                sum("fetches", &[&all.records, &all.reserve.records]),
                MemoryUsage { class: "lent", used, limit },
            ],
            lent_bytes: self.0.lending.sent_bytes(),
        }
    }

    /// The metadata as this shard knows it.
    #[must_use]
    pub fn image(&self) -> Arc<Image> {
        self.0.placement.borrow().image().clone()
    }

    /// The version of that image.
    #[must_use]
    pub fn image_version(&self) -> u64 {
        self.0.placement.borrow().image().version()
    }

    /// The shard that has a partition, as far as this one knows.
    #[must_use]
    pub fn owner_of(&self, partition: TopicPartition) -> ShardId {
        self.0.placement.borrow().owner(partition)
    }

    /// Counts a request of a connection on this listener. Returns the shard that the connection is
    /// to move to now, if any.
    pub fn destination(&self, affinity: &mut Affinity, listener: usize) -> Option<ShardId> {
        if !affinity.count_request() {
            return None;
        }
        let (now, placement, loads) = (self.instant(), self.0.placement.borrow(), &self.0.loads);
        let view = |shard: ShardId| {
            let (is_open, load) = loads.of(shard, now);
            let listeners = &self.0.identity.shards[usize::from(shard.0)].listeners;
            let is_reserved =
                placement.image().pins().reserved().contains(placement.core_of(shard));
            ShardView { accepts: is_open && listeners.contains(&listener), is_reserved, load }
        };
        let shards = Shards { home: self.shard(), count: self.shards(), view };
        let order = self.0.connection_loads.borrow_mut().count(affinity, listener);
        let handoff = affinity.decide(now, &shards, order).filter(|one| loads.admit(*one, now))?;
        affinity.moved(now, shards.home, handoff);
        Some(handoff.to)
    }

    /// Lets other threads hand this shard connections.
    #[must_use]
    pub fn local_acceptor(&self) -> LocalAcceptor {
        LocalAcceptor(self.0.mailbox().clone())
    }

    /// Facts about the directory and the run.
    #[must_use]
    pub fn identity(&self) -> &Identity {
        &self.0.identity
    }

    /// Which shard this is.
    #[must_use]
    pub fn shard(&self) -> ShardId {
        self.0.id()
    }

    /// The directory that has its journal and its partitions.
    #[must_use]
    pub fn directory(&self) -> DirectoryIndex {
        self.0.directory
    }

    /// How many shards there are.
    #[must_use]
    pub fn shards(&self) -> u16 {
        self.0.shards()
    }

    /// Charges what working on a request takes, its answer included, to the shard's budget. `None`
    /// when there is no room: keep no more than the request's frame, wait for
    /// [`work_released`](Self::work_released), and ask again.
    #[must_use]
    pub fn charge_work(&self, bytes: u64) -> Option<Charge> {
        if self.1 == Payer::Transactions {
            // Markers can wait long for their ISR, so the small reserve is the last resort.
            let mut charge = self.0.budgets.work.charge(bytes);
            if charge.grow_within(bytes) {
                return Some(charge);
            }
        }
        let mut charge = self.work_budget().charge(bytes);
        charge.grow(bytes).then_some(charge)
    }

    /// Charges `more` for a request that is being worked on, as soon as there is room. One that has
    /// the right to exceed the budget has it to its end, so that those who wait here do not wait
    /// for each other.
    pub async fn grow_work(&self, charge: &mut Charge, more: u64) {
        while !charge.grow(more) {
            self.work_released().await;
        }
    }

    /// A permit for what takes memory before it is known how much, as soon as there is one: one at
    /// a time has it, until it is dropped.
    pub async fn permit(&self) -> Charge {
        let permits = &self.0.budgets.permits;
        loop {
            let mut permit = permits.charge(0);
            if permit.grow(1) {
                return permit;
            }
            permits.released().await;
        }
    }

    /// Resolves when memory of class *work* has been released since the last refusal.
    pub fn work_released(&self) -> impl Future<Output = ()> + use<> {
        self.work_budget().released()
    }

    /// Charges the memory that an answer takes on its way to the shard's budget for records.
    /// `None` when there is no room: drop the answer, so that it holds nothing, wait for
    /// [`records_released`](Self::records_released), and ask again.
    #[must_use]
    pub(super) fn charge_answer<'a>(
        &self,
        pieces: impl IntoIterator<Item = &'a Piece>,
    ) -> Option<Charge> {
        let bytes = response_memory(pieces);
        if self.1 == Payer::Followers {
            // Replication may need more than the reserve, and takes what consumers leave.
            let mut charge = self.0.budgets.records.charge(bytes);
            if charge.grow_within(bytes) {
                return Some(charge);
            }
        }
        let mut charge = self.records_budget().charge(bytes);
        charge.grow(bytes).then_some(charge)
    }

    /// Resolves when memory of class *records* has been released since the last refusal.
    pub(super) fn records_released(&self) -> impl Future<Output = ()> + use<> {
        self.records_budget().released()
    }

    /// Lets the event loop and other tasks run if this one has run for a millisecond. To be called
    /// between pieces of work whose number a client chooses.
    pub async fn yield_if_needed(&self) {
        self.0.tasks.yield_if_needed().await;
    }

    /// Maps a list of any length in pieces, between which others run. What an element held is freed
    /// with it: freeing very many in one go is a long step, too.
    pub async fn map<T, U>(&self, list: Vec<T>, mut map: impl FnMut(T) -> U) -> Vec<U> {
        let mut mapped = Vec::with_capacity(list.len());
        for element in list {
            self.yield_if_needed().await;
            mapped.push(map(element));
        }
        mapped
    }

    /// Frees a list of any length in pieces.
    pub async fn free<T>(&self, list: Vec<T>) {
        for element in list {
            self.yield_if_needed().await;
            drop(element);
        }
    }

    /// Runs a function on the work thread: for what takes milliseconds in one piece. It is queued
    /// at once. If the future is dropped before it has begun, it does not run; once begun it runs
    /// to its end, so it must own the charge for its memory.
    pub fn offload<T, W>(&self, work: W) -> impl Future<Output = T> + use<T, W>
    where
        T: Send + 'static,
        W: FnOnce() -> T + Send + 'static,
    {
        self.0.work.call(work)
    }

    /// As [`offload`](Self::offload), for a step of a TLS handshake or a login. It may block, and
    /// delays only the later steps in its queue.
    pub fn authenticate<T, W>(
        &self,
        queue: AuthQueue,
        step: W,
    ) -> impl Future<Output = T> + use<T, W>
    where
        T: Send + 'static,
        W: FnOnce() -> T + Send + 'static,
    {
        self.0.auth.call(queue, step)
    }

    /// Names what this task does from now on, for the log if it takes too long.
    pub fn label_task(&self, what: &'static str) {
        self.0.tasks.set_label(what);
    }

    /// Random bytes fit for ids and keys.
    #[must_use]
    pub fn random(&self) -> [u8; 16] {
        random()
    }

    /// Resolves when there is room for appends. Wait for it before submitting one, so that a client
    /// that is faster than the disk is slowed down, not refused.
    pub fn ready_for_appends(&self) -> impl Future<Output = ()> + use<> {
        let state = self.0.clone();
        poll_fn(move |cx| state.backpressure.poll(cx.waker()))
    }
}

/// A request's reply to come.
pub struct PendingReply {
    state: Rc<ShardState>,
    ticket: Ticket,
}

impl PendingReply {
    /// Ends the wait of a produce for its followers, or of an acquisition for records. The reply
    /// follows soon.
    pub fn expire(&self) {
        self.state.push(Event::Expire(self.ticket));
    }
}

impl Future for PendingReply {
    type Output = Reply;

    /// # Panics
    /// When polled again after it has answered.
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Reply> {
        self.state.replies.borrow_mut().poll(self.ticket, cx.waker())
    }
}

impl Drop for PendingReply {
    fn drop(&mut self) {
        if self.state.replies.borrow_mut().close(self.ticket) {
            self.state.push(Event::Cancel(self.ticket));
        }
    }
}
