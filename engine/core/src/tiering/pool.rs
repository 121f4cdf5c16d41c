//! What the partitions of a shard share: requests in flight, upload memory and the copy rate.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, OnceLock};

use crate::id::{CallId, EffectId, Instant, TopicPartition};
use crate::io::context::Context;
use crate::io::event::Event;
use crate::io::message::Message;
use crate::io::remote::RemoteLimits;
use crate::io::unannounced::Unannounced;
use crate::remote::store::StoreError;

/// Requests of a shard in flight: so many uploads, and so many others.
const REQUESTS: usize = 32;

/// After a failure, the shard's next request waits so long.
const PAUSE_MS: u64 = 20;

/// The name of an effect or a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Awaited {
    Effect(EffectId),
    Call(CallId),
}

/// Receives one result. Dropping the receiver abandons the result.
#[derive(Debug, Default)]
pub(super) struct Receiver(Option<Arc<OnceLock<Event>>>);

impl Receiver {
    pub(super) fn is_idle(&self) -> bool {
        self.0.is_none()
    }

    /// The result, if it has arrived. The receiver is then idle.
    pub(super) fn take(&mut self) -> Option<Event> {
        let event = Arc::get_mut(self.0.as_mut()?)?.take();
        self.0 = None;
        event
    }
}

/// Upload memory, which is free again when the last clone is dropped.
#[derive(Clone, Debug)]
pub(super) struct Charge(Arc<u64>);

impl Charge {
    fn is_held(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }
}

#[derive(Debug)]
struct Wait {
    partition: TopicPartition,
    result: Arc<OnceLock<Event>>,
    /// An effect without a charge counts towards [`REQUESTS`].
    charge: Option<Charge>,
}

/// Partitions in the order of their arrival.
#[derive(Debug, Default)]
struct Queue {
    order: VecDeque<TopicPartition>,
    members: BTreeSet<TopicPartition>,
}

impl Queue {
    fn push(&mut self, partition: TopicPartition, is_urgent: bool) {
        match (self.members.insert(partition), is_urgent) {
            (true, true) => self.order.push_front(partition),
            (true, false) => self.order.push_back(partition),
            (false, _) => {}
        }
    }

    fn pop(&mut self) -> Option<TopicPartition> {
        self.order.pop_front().inspect(|partition| _ = self.members.remove(partition))
    }
}

#[derive(Debug)]
pub(super) struct Pool {
    limits: RemoteLimits,
    waits: BTreeMap<Awaited, Wait>,
    requests: usize,
    paused_until: Instant,
    requesters: Queue,
    charges: Vec<Charge>,
    uploaders: Queue,
    /// The partition that has just left `uploaders`.
    admitted: Option<TopicPartition>,
    /// When the uploads of all shards so far are within the copy rate.
    paid_at: Instant,
    /// The same without what others have uploaded while this shard waited, so that none starves.
    turn_at: Instant,
    unannounced: Unannounced,
}

impl Pool {
    pub(super) fn new(limits: RemoteLimits) -> Pool {
        Pool {
            limits,
            waits: BTreeMap::new(),
            requests: 0,
            paused_until: Instant(0),
            requesters: Queue::default(),
            charges: Vec::new(),
            uploaders: Queue::default(),
            admitted: None,
            paid_at: Instant(0),
            turn_at: Instant(0),
            unannounced: Unannounced::default(),
        }
    }

    pub(super) fn limits(&self) -> &RemoteLimits {
        &self.limits
    }

    /// A new rate ends the pause that followed from the old one.
    pub(super) fn set_limits(&mut self, limits: RemoteLimits) {
        if limits.copy_bytes_per_second != self.limits.copy_bytes_per_second {
            (self.paid_at, self.turn_at) = (Instant(0), Instant(0));
        }
        self.limits = limits;
    }

    pub(super) fn receiver(
        &mut self,
        awaited: Awaited,
        partition: TopicPartition,
        charge: Option<Charge>,
    ) -> Receiver {
        let result = Arc::new(OnceLock::new());
        self.requests += usize::from(charge.is_none());
        self.waits.insert(awaited, Wait { partition, result: result.clone(), charge });
        Receiver(Some(result))
    }

    pub(super) fn awaits(&self, awaited: Awaited) -> bool {
        self.waits.contains_key(&awaited)
    }

    /// Passes a result to its receiver, and returns the receiver's partition.
    pub(super) fn deliver(&mut self, to: Awaited, event: Event, now: Instant) -> TopicPartition {
        let wait = self.waits.remove(&to).expect("the result is awaited");
        self.requests -= usize::from(wait.charge.is_none());
        if matches!(event, Event::Stored(_, Err(StoreError::Unavailable(..)))) {
            self.paused_until = self.paused_until.max(now).plus_ms(PAUSE_MS);
        }
        wait.result.get_or_init(|| event);
        wait.partition
    }

    /// Whether a request may be sent now. Otherwise the partition is queued.
    pub(super) fn admits(&mut self, of: TopicPartition, is_urgent: bool, now: Instant) -> bool {
        let admits = self.requests < REQUESTS && self.paused_until <= now;
        if !admits {
            self.requesters.push(of, is_urgent);
        }
        admits
    }

    /// Memory for one object of at most `bytes`. Without it the partition is queued.
    pub(super) fn charge(
        &mut self,
        of: TopicPartition,
        bytes: u64,
        now: Instant,
    ) -> Option<Charge> {
        let is_next = self.admitted.take() == Some(of) || self.uploaders.order.is_empty();
        if !is_next || self.upload_at().is_none_or(|at| at > now) {
            self.uploaders.push(of, false);
            return None;
        }
        self.charges.retain(Charge::is_held);
        self.charges.push(Charge(Arc::new(bytes)));
        self.charges.last().cloned()
    }

    /// When another object may begin; `None` while memory is short.
    fn upload_at(&self) -> Option<Instant> {
        let held = || self.charges.iter().filter(|charge| charge.is_held());
        let (count, bytes) = (held().count(), held().map(|charge| *charge.0).sum::<u64>());
        let fits = bytes + u64::from(self.limits.object_bytes) <= self.limits.upload_bytes;
        (count == 0 || (fits && count < REQUESTS)).then_some(self.turn_at.max(self.paused_until))
    }

    /// This shard uploads so many bytes.
    pub(super) fn spend(&mut self, bytes: u64, cx: &mut Context<'_>) {
        let rate = self.limits.copy_bytes_per_second;
        if rate == 0 {
            return;
        }
        self.on_spent(bytes, cx.now.instant);
        self.turn_at = self.paid_at;
        self.unannounced.add(bytes, rate, Message::Uploaded, cx);
    }

    /// Any shard uploads so many bytes. Up to 100 ms of unused rate pay for them.
    pub(super) fn on_spent(&mut self, bytes: u64, now: Instant) {
        let us = bytes.saturating_mul(1_000_000).checked_div(self.limits.copy_bytes_per_second);
        let from = self.paid_at.0.max(now.0.saturating_sub(100_000));
        self.paid_at = Instant(from.saturating_add(us.unwrap_or(0)));
        if self.uploaders.order.is_empty() {
            self.turn_at = self.paid_at;
        }
    }

    /// When the first requester, and the first uploader, may continue.
    pub(super) fn deadlines(&self) -> [Option<Instant>; 2] {
        let requester = self.requesters.order.front().filter(|_| self.requests < REQUESTS);
        let uploader = self.uploaders.order.front();
        [requester.map(|_| self.paused_until), uploader.and_then(|_| self.upload_at())]
    }

    /// A queued partition that may continue now.
    pub(super) fn next_due(&mut self, now: Instant) -> Option<TopicPartition> {
        match self.deadlines().map(|at| at.is_some_and(|at| at <= now)) {
            [_, true] => {
                self.admitted = self.uploaders.pop();
                self.admitted
            }
            [true, false] => self.requesters.pop(),
            [false, false] => None,
        }
    }
}
