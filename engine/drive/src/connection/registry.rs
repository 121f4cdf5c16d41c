//! The connections of a shard: counts them, closes silent ones, ends them at shutdown.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::clock::Clock;
use crate::connection::close::Close;
use crate::connection::state::{Availability, ConnectionState, MemoryAvailability};
use crate::memory::budget::Budget;
use crate::memory::budgets::Budgets;
use crate::runtime::mailbox::Mailbox;
use crate::runtime::notify::Notify;
use crate::runtime::timers::Timers;

/// Milliseconds between two checks for silent connections, at least and at most.
const CHECK_MS: (u64, u64) = (50, 1_000);

/// Limits the connections of all shards together.
#[derive(Debug)]
pub(crate) struct ConnectionLimit {
    taken: AtomicUsize,
    most: usize,
}

impl ConnectionLimit {
    pub(crate) fn new(most: usize) -> ConnectionLimit {
        ConnectionLimit { taken: AtomicUsize::new(0), most }
    }
}

/// A connection counts towards the limit until this is dropped, on whichever shard.
pub(crate) struct ConnectionSlot(Arc<ConnectionLimit>);

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.0.taken.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A shard's connections.
pub(crate) struct Connections {
    connections: RefCell<BTreeMap<u64, Rc<ConnectionState>>>,
    next: Cell<u64>,
    draining: Cell<bool>,
    added: Notify,
    limit: Arc<ConnectionLimit>,
    budgets: Budgets,
    clock: Clock,
    idle_ms: u64,
    /// Woken when the last connection has ended.
    mailbox: Arc<Mailbox>,
    timers: Rc<Timers>,
}

/// Removes a connection from the registry when it is dropped.
pub(crate) struct ConnectionEntry {
    connections: Rc<Connections>,
    number: u64,
}

impl ConnectionEntry {
    /// Removes the connection and leaves its socket open, for another shard.
    pub(crate) fn hand_off(self) {
        self.connections.connections.borrow_mut().remove(&self.number);
    }
}

impl Drop for ConnectionEntry {
    fn drop(&mut self) {
        let state = self.connections.connections.borrow_mut().remove(&self.number);
        if let Some(state) = state {
            state.shut_down();
        }
        if self.connections.is_empty() {
            self.connections.mailbox.wake();
        }
    }
}

impl Connections {
    pub(crate) fn new(
        limit: Arc<ConnectionLimit>,
        budgets: Budgets,
        clock: Clock,
        idle_ms: u64,
        mailbox: Arc<Mailbox>,
        timers: Rc<Timers>,
    ) -> Connections {
        Connections {
            connections: RefCell::default(),
            next: Cell::new(0),
            draining: Cell::new(false),
            added: Notify::default(),
            limit,
            budgets,
            clock,
            idle_ms,
            mailbox,
            timers,
        }
    }

    /// Counts a new connection, unless there are too many.
    pub(crate) fn take_slot(&self) -> Option<ConnectionSlot> {
        let before = self.limit.taken.fetch_add(1, Ordering::Relaxed);
        let slot = ConnectionSlot(self.limit.clone());
        (before < self.limit.most).then_some(slot)
    }

    /// Adds a connection.
    pub(crate) fn register(self: &Rc<Self>, state: Rc<ConnectionState>) -> ConnectionEntry {
        let number = self.next.replace(self.next.get() + 1);
        self.connections.borrow_mut().insert(number, state);
        self.added.notify();
        ConnectionEntry { connections: self.clone(), number }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.connections.borrow().is_empty()
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.draining.get()
    }

    /// Asks every connection to end once nothing is in flight.
    pub(crate) fn drain(&self) {
        self.draining.set(true);
        self.for_each(|state| state.drain());
    }

    /// Ends every connection.
    pub(crate) fn close_all(&self) {
        self.draining.set(true);
        self.for_each(|state| state.close(Close::because("the broker stops")));
    }

    /// Closes connections that are silent for too long.
    pub(crate) async fn close_silent(self: Rc<Self>) {
        let check_ms = (self.idle_ms / 4).clamp(CHECK_MS.0, CHECK_MS.1);
        loop {
            self.added.wait_until(|| !self.is_empty()).await;
            self.timers.sleep_ms(check_ms).await;
            let now = self.clock.instant();
            let availability = self.availability();
            self.for_each(|state| {
                if let Some(why) = state.timed_out(now, self.idle_ms, availability) {
                    state.close(why);
                }
            });
        }
    }

    fn availability(&self) -> MemoryAvailability {
        let memory = |budget: &Budget| {
            if budget.was_short() { Availability::Short } else { Availability::Ample }
        };
        let Budgets { frames, work, records, shortages, reserve, transactions, .. } = &self.budgets;
        let frames = memory(frames).min(memory(&reserve.frames)).min(memory(&transactions.frames));
        let work = memory(work).min(memory(&reserve.work)).min(memory(&transactions.work));
        let records = memory(records).min(memory(&reserve.records));
        if frames.min(work) == Availability::Short {
            // Requests that only wait are replaced by their fallback (`submit_with_fallback`).
            shortages.update(|count| count + 1);
            self.for_each(ConnectionState::wake);
        }
        MemoryAvailability::of(frames, work, records)
    }

    fn for_each(&self, mut act: impl FnMut(&ConnectionState)) {
        self.connections.borrow().values().for_each(|state| act(state));
    }
}
