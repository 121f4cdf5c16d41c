//! One visit of a partition. Its duties are polled: each runs until it lacks a result.

use bytes::Bytes;

use crate::id::{AgingTime, CallId, EffectId, Instant, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::event::Event;
use crate::io::notice::remote::Stall;
use crate::io::remote::RemoteLimits;
use crate::io::role::Role;
use crate::log::Log;
use crate::partition::Partitions;
use crate::position::mix;
use crate::remote::store::{Operation, Outage, Response, StoreError, StoreResult};
use crate::remote::{Malformed, keys};
use crate::storage::LogSlot;
use crate::tiering::policy::Policy;
use crate::tiering::pool::{Awaited, Charge, Pool, Receiver};

/// Milliseconds between two looks at a log that is about to change.
pub(super) const POLL_MS: u64 = 100;

/// Why a duty does not continue.
#[derive(Debug)]
pub(super) enum Halt {
    /// A result, a turn or a timer will bring another visit.
    Wait,
    /// The duty is retried after a backoff.
    Stall(Stall),
}

pub(super) type Step<T> = Result<T, Halt>;

/// The halt for a result that a request for this key must not have.
pub(super) fn failure(key: &str, result: StoreResult) -> Halt {
    let unusable = |why: &str| Stall::Object(key.to_owned(), why.to_owned());
    Halt::Stall(match result {
        Err(StoreError::Unavailable(outage, text)) => Stall::Store(outage, text),
        Err(StoreError::NotFound) => unusable("it is missing"),
        Err(StoreError::TooShort) => unusable("it is truncated"),
        Err(StoreError::TooLong(excess, _)) => unusable(&excess.to_string()),
        Err(StoreError::Conflict) => {
            Stall::Store(Outage::Unreachable, "it rejects a conditional write".into())
        }
        Ok(response) => unreachable!("a request for {key} gets {response:?}"),
    })
}

pub(super) fn malformed(key: &str, why: Malformed) -> Halt {
    Halt::Stall(Stall::Object(key.to_owned(), why.to_string()))
}

/// What the duties of a partition work with.
pub(super) struct Visit<'a, 'b> {
    pub(super) partition: TopicPartition,
    pub(super) slot: LogSlot,
    pub(super) policy: Policy,
    pub(super) time: AgingTime,
    /// Whether this is the periodic visit.
    pub(super) is_round: bool,
    /// The time of the next visit.
    pub(super) wake: Instant,
    pub(super) partitions: &'a mut Partitions,
    pub(super) pool: &'a mut Pool,
    pub(super) cx: &'a mut Context<'b>,
}

impl Visit<'_, '_> {
    pub(super) fn log(&self) -> &Log {
        self.partitions.storage().log(self.slot).expect("a visited log is online")
    }

    pub(super) fn close_segment(&mut self) {
        self.partitions.close_segment(self.slot, self.cx.now);
    }

    pub(super) fn local_start(&self) -> Offset {
        self.log().watermarks().log_start()
    }

    pub(super) fn limits(&self) -> &RemoteLimits {
        self.pool.limits()
    }

    pub(super) fn now(&self) -> Instant {
        self.cx.now.instant
    }

    pub(super) fn is_held(&self) -> bool {
        matches!(self.partitions.role(self.partition), Role::Held { .. })
    }

    pub(super) fn wake_at(&mut self, at: Instant) {
        self.wake = self.wake.min(at);
    }

    pub(super) fn wake_in(&mut self, ms: u64) {
        self.wake_at(self.now().plus_ms(ms));
    }

    pub(super) fn wait_until(&mut self, at: Instant) -> Step<()> {
        if at > self.now() {
            self.wake_at(at);
            return Err(Halt::Wait);
        }
        Ok(())
    }

    /// A number that no shard of this run has had.
    pub(super) fn nonce(&mut self) -> u64 {
        let run = u128::from_le_bytes(self.limits().incarnation);
        let count = (u64::from(self.cx.shard.0) << 48) ^ self.cx.next_effect().0;
        mix(count ^ mix(run as u64 ^ mix((run >> 64) as u64)))
    }

    pub(super) fn await_effect(&mut self, id: EffectId, charge: Option<Charge>) -> Receiver {
        self.pool.receiver(Awaited::Effect(id), self.partition, charge)
    }

    pub(super) fn await_call(&mut self, id: CallId) -> Receiver {
        self.pool.receiver(Awaited::Call(id), self.partition, None)
    }

    /// Sends a request in the partition's turn, and returns the result at a later visit.
    pub(super) fn request(
        &mut self,
        receiver: &mut Receiver,
        operation: impl FnOnce() -> Operation,
    ) -> Step<StoreResult> {
        if !self.policy.has_store {
            let text = "this broker has no store configured".into();
            return Err(Halt::Stall(Stall::Store(Outage::NotConfigured, text)));
        }
        if let Some(Event::Stored(_, result)) = receiver.take() {
            return Ok(result);
        }
        let (is_urgent, now) = (self.is_held(), self.now());
        if receiver.is_idle() && self.pool.admits(self.partition, is_urgent, now) {
            let id = self.cx.store(operation());
            *receiver = self.await_effect(id, None);
        }
        Err(Halt::Wait)
    }

    /// Reads an object that must exist.
    pub(super) fn get(
        &mut self,
        receiver: &mut Receiver,
        key: &str,
        range: Option<std::ops::Range<u64>>,
    ) -> Step<Bytes> {
        match self.request(receiver, || Operation::get(key.to_owned(), range))? {
            Ok(Response::Object(bytes, _)) => Ok(bytes),
            other => Err(failure(key, other)),
        }
    }

    /// Lists some of the partition's keys. A listing with fewer than `listed_keys` is the last.
    pub(super) fn list(
        &mut self,
        receiver: &mut Receiver,
        after: &str,
    ) -> Step<Vec<(String, u64)>> {
        let (folder, after) = (keys::folder(self.partition), Some(after.to_owned()));
        let limit = self.limits().listed_keys;
        let list = || Operation::List { folder: folder.clone(), after, limit };
        match self.request(receiver, list)? {
            Ok(Response::Objects(objects)) => Ok(objects),
            other => Err(failure(&folder, other)),
        }
    }

    /// The text that sorts just before the keys of the objects from this base on.
    pub(super) fn key_before(&self, base: Offset) -> String {
        format!("{}/{:020}", keys::folder(self.partition), base.0)
    }
}
