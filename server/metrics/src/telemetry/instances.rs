//! The clients that have asked lately: when each may ask again, and what it has pushed.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::net::SocketAddr;
use std::sync::Arc;

use corelog_core::id::Instant;
use corelog_core::record::Codec;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::push_telemetry::PushTelemetryRequest;
use corelog_wire::uuid::Uuid;

use super::otlp::Pushed;
use super::subscriptions::{Caller, Wanted};

/// Beyond so many, the one is forgotten that would be next.
const MAX_INSTANCES: usize = if cfg!(test) { 4 } else { 16_384 };

/// A client is forgotten after three intervals of silence, but no sooner than this.
const KEPT_MS: u64 = 60_000;

#[derive(Default)]
pub(super) struct Instances {
    by_id: BTreeMap<Uuid, Instance>,
    by_expiry: BTreeSet<(Instant, Uuid)>,
    /// Of all of them.
    series: usize,
}

#[derive(Default)]
struct Instance {
    /// The connection and the subscription id that the dialogue is of.
    of: Option<(SocketAddr, i32)>,
    dialogue: Dialogue,
    expires: Instant,
    pushed: Arc<Pushed>,
}

/// Holds a client to its interval.
#[derive(Default)]
pub(super) struct Dialogue {
    next_subscribe: Instant,
    next_push: Instant,
    has_ended: bool,
}

impl Instances {
    /// Notes that a client is there, maybe for the last time.
    pub(super) fn hear(
        &mut self,
        caller: &Caller,
        wanted: &Wanted,
        is_last: bool,
    ) -> &mut Dialogue {
        let mut instance = self.remove(caller.instance).unwrap_or_default();
        self.forget(caller.now, MAX_INSTANCES - 1);
        let of = Some((caller.peer, wanted.id));
        if mem::replace(&mut instance.of, of) != of {
            (instance.dialogue, instance.pushed) = Default::default();
        }
        // Those that are to push nothing must not outlast those that do.
        let is_done = is_last || wanted.metrics.is_empty();
        let silence_ms = if is_done { 0 } else { 3 * wanted.interval_ms as u64 };
        instance.expires = caller.now.plus_ms(silence_ms.max(KEPT_MS));
        self.by_expiry.insert((instance.expires, caller.instance));
        self.series += instance.pushed.series.len();
        &mut self.by_id.entry(caller.instance).or_insert(instance).dialogue
    }

    /// Keeps as much of a push as other clients leave of so many series.
    pub(super) fn keep(&mut self, id: Uuid, mut pushed: Pushed, most: usize) {
        let Some(instance) = self.by_id.get_mut(&id) else { return };
        self.series -= instance.pushed.series.len();
        while self.series + pushed.series.len() > most && pushed.series.pop_last().is_some() {
            pushed.omitted += 1;
        }
        self.series += pushed.series.len();
        instance.pushed = Arc::new(pushed);
    }

    pub(super) fn pushed(&mut self, now: Instant) -> Vec<Arc<Pushed>> {
        self.forget(now, MAX_INSTANCES);
        self.by_id.values().map(|instance| instance.pushed.clone()).collect()
    }

    fn forget(&mut self, now: Instant, most: usize) {
        while let Some(&(expires, id)) = self.by_expiry.first()
            && (expires <= now || self.by_id.len() > most)
        {
            self.remove(id);
        }
    }

    fn remove(&mut self, id: Uuid) -> Option<Instance> {
        let instance = self.by_id.remove(&id)?;
        self.by_expiry.remove(&(instance.expires, id));
        self.series -= instance.pushed.series.len();
        Some(instance)
    }
}

impl Dialogue {
    /// The first push may come at any time after this: clients spread theirs.
    pub(super) fn subscribe(&mut self, now: Instant, wanted: &Wanted) -> Result<(), ErrorCode> {
        if now < self.next_subscribe {
            return Err(ErrorCode::ThrottlingQuotaExceeded);
        }
        (self.next_subscribe, self.next_push) = (next(now, wanted), now);
        Ok(())
    }

    /// The codec of a push that is taken.
    pub(super) fn push(
        &mut self,
        now: Instant,
        wanted: &Wanted,
        request: &PushTelemetryRequest,
    ) -> Result<Codec, ErrorCode> {
        if self.has_ended {
            return Err(ErrorCode::InvalidRequest);
        }
        if now < self.next_push && !request.terminating {
            return Err(ErrorCode::ThrottlingQuotaExceeded);
        }
        // After one of the next two errors a client subscribes anew at once.
        *self = Dialogue {
            next_subscribe: now,
            next_push: next(now, wanted),
            has_ended: request.terminating,
        };
        if request.subscription_id != wanted.id {
            return Err(ErrorCode::UnknownSubscriptionId);
        }
        let codec = Codec::from_id(request.compression_type as u8);
        let codec = codec.map_err(|_| ErrorCode::UnsupportedCompressionType)?;
        self.next_subscribe = self.next_push;
        Ok(codec)
    }
}

/// A little less than an interval later: a client that counts whole milliseconds is not early.
fn next(now: Instant, wanted: &Wanted) -> Instant {
    now.plus_ms(wanted.interval_ms as u64 - 2)
}
