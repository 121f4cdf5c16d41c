//! The quotas of one connection, and how long it is muted for them (KIP-219). Without quotas
//! no request reads the clock here, or touches what shards share.

use std::cell::{Cell, Ref, RefCell};
use std::net::IpAddr;
use std::sync::Arc;

use corelog_core::id::Instant;
use corelog_core::metadata::Image;
use corelog_core::metadata::record::QuotaEntity;
use corelog_drive::{Close, ConnectionContext, ShardHandle};
use corelog_security::principal::Principal;

use crate::acting::Actor;
use crate::broker::Broker;
use crate::quotas::bucket::Bucket;
use crate::quotas::buckets::Buckets;
use crate::quotas::connections::{Counted, ListenerLimits};
use crate::quotas::entity;
use crate::quotas::kind::QuotaKind;
use crate::quotas::mute::Mute;
use corelog_config::broker::Connections;

/// Milliseconds after which a muted connection looks whether its quotas have changed.
const RECHECK_MS: u64 = 500;

/// Milliseconds that a new connection waits for its turn, at most.
const LONGEST_HOLD_MS: u64 = 10_000;

/// A fetch may overdraw its quota by that of so many seconds.
const FETCH_AHEAD: f64 = 0.25;

/// The quotas of a connection.
pub(crate) struct Throttle {
    pub(super) shard: ShardHandle,
    shared: Arc<Buckets>,
    /// Of the image that the buckets were looked up in.
    version: Cell<u64>,
    /// `None` until the client has authenticated.
    user: RefCell<Option<Principal>>,
    /// Whom they were looked up for; `None` if nobody has quotas.
    client_id: RefCell<Option<String>>,
    /// By kind.
    buckets: RefCell<[Option<Arc<Bucket>>; QuotaKind::OF_CLIENTS.len()]>,
    mute: Cell<Mute>,
    /// Whether its last fetch was left empty.
    has_waited: Cell<bool>,
    hold: Cell<Option<Hold>>,
    counted: Cell<Option<Counted>>,
}

/// The same on its way to another shard. Buckets and instants are the same on all shards.
pub(crate) struct MovedThrottle {
    version: u64,
    user: Option<Principal>,
    client_id: Option<String>,
    buckets: [Option<Arc<Bucket>>; QuotaKind::OF_CLIENTS.len()],
    mute: Mute,
    has_waited: bool,
    hold: Option<Hold>,
    counted: Option<Counted>,
}

/// A new connection is not read for a while.
#[derive(Clone, Copy)]
struct Hold {
    until: Instant,
    /// Why it is closed then, if it is.
    refusal: Option<&'static str>,
}

impl Throttle {
    /// Of a new connection from this address.
    pub(crate) fn new(
        broker: &Broker,
        shared: Arc<Buckets>,
        context: &ConnectionContext,
        actor: Option<&Actor>,
    ) -> Throttle {
        let mut throttle = Throttle {
            shard: broker.shard.clone(),
            shared,
            version: Cell::new(0),
            user: RefCell::default(),
            client_id: RefCell::default(),
            buckets: RefCell::default(),
            mute: Cell::default(),
            has_waited: Cell::new(false),
            hold: Cell::new(None),
            counted: Cell::new(None),
        };
        let (config, address) = (broker.live_config(), context.peer.ip().to_canonical());
        // As in Kafka, clients of other listeners cannot use up the inter-broker listener.
        let is_protected = match actor {
            Some(actor) => matches!(actor, Actor::Node(_)),
            None => {
                config.listeners.len() > 1
                    && broker.is_inter_broker(&config.listeners[context.listener.index].name)
            }
        };
        let limits = &config.connections;
        let unlimited =
            is_protected.then(|| Connections { max: u32::MAX, per_second: None, ..limits.clone() });
        let index = context.listener.index;
        let [max, per_second] = config.settings().listener_limits(&config.listeners[index].name);
        let own = ListenerLimits { index, max, per_second };
        throttle.hold = throttle.connect(address, unlimited.as_ref().unwrap_or(limits), own).into();
        throttle
    }

    /// Takes the state of a connection that leaves this shard.
    pub(crate) fn take_moved(&self) -> MovedThrottle {
        let Throttle {
            shard: _,
            shared: _,
            version,
            user,
            client_id,
            buckets,
            mute,
            has_waited,
            hold,
            counted,
        } = self;
        MovedThrottle {
            version: version.get(),
            user: user.take(),
            client_id: client_id.take(),
            buckets: buckets.take(),
            mute: mute.get(),
            has_waited: has_waited.get(),
            hold: hold.get(),
            counted: counted.take(),
        }
    }

    /// Continues it on this broker's shard. The connection is not counted again.
    pub(crate) fn adopt(broker: &Broker, shared: Arc<Buckets>, moved: MovedThrottle) -> Throttle {
        Throttle {
            shard: broker.shard.clone(),
            shared,
            version: moved.version.into(),
            user: moved.user.into(),
            client_id: moved.client_id.into(),
            buckets: moved.buckets.into(),
            mute: moved.mute.into(),
            has_waited: moved.has_waited.into(),
            hold: moved.hold.into(),
            counted: moved.counted.into(),
        }
    }

    /// Counts the connection. As in Kafka, one that is beyond its address's quota is held without
    /// an answer until there is room for another, and closed then.
    fn connect(
        &mut self,
        address: IpAddr,
        limits: &Connections,
        own: ListenerLimits,
    ) -> Option<Hold> {
        let (image, kind, now) = (self.shard.image(), QuotaKind::Connections, self.shard.instant());
        let refuse = |ms, why| Some(Hold { until: now.plus_ms(ms), refusal: Some(why) });
        match self.shared.connections.add(address, limits, own) {
            Ok(counted) => self.counted.set(Some(counted)),
            Err(why) => return refuse(0, why),
        }
        if image.quotas().count() > 0
            && let Some((_, value)) = strongest(&image, &entity::of_address(address), kind)
        {
            let bucket = self.shared.get(kind, value, address, now);
            match bucket.debt_ms(now) {
                0 => bucket.take(1, now),
                ms => return refuse(ms, "its address is beyond its connection_creation_rate"),
            }
        }
        let rates = [(limits.per_second, None), (own.per_second, Some(own.index))];
        let buckets = rates.map(|(rate, listener)| {
            Some(self.shared.get(kind, rate?.max(1).into(), listener, now))
        });
        let debt_ms = || buckets.iter().flatten().map(|bucket| bucket.debt_ms(now)).max();
        if debt_ms()? > LONGEST_HOLD_MS {
            return refuse(0, "too many wait because of max.connection.creation.rate");
        }
        buckets.iter().flatten().for_each(|bucket| bucket.take(1, now));
        Some(Hold { until: now.plus_ms(debt_ms()?), refusal: None })
    }

    /// Makes the quotas of this principal's name count from the next request on.
    pub(crate) fn set_user(&self, principal: &Principal) {
        self.user.replace(Some(principal.clone()));
        self.version.set(u64::MAX);
    }

    /// Takes up the quotas that count for a request of this client id.
    pub(crate) fn select(&self, client_id: &str) {
        let is_other = self.client_id.borrow().as_ref().is_some_and(|known| known != client_id);
        if is_other || self.version.get() != self.shard.image_version() {
            self.look_up(client_id);
        }
    }

    /// Exempts the next request from all quotas, as a follower's fetches are in Kafka.
    pub(crate) fn select_none(&self) {
        self.buckets.take();
        self.client_id.take();
        self.mute.take();
        self.version.set(u64::MAX);
    }

    fn look_up(&self, client_id: &str) {
        let image = self.shard.image();
        let id = (image.quotas().count() > 0).then_some(client_id);
        let user = self.user.borrow();
        let user = user.as_ref().map_or(entity::ANONYMOUS, Principal::name);
        let entities = id.map(|id| entity::of_client(user, id)).unwrap_or_default();
        let buckets = QuotaKind::OF_CLIENTS.map(|kind| {
            client_bucket(&self.shared, &image, (user, client_id, &entities[..]), kind, || {
                self.shard.now().instant
            })
        });
        // A mute ends with the quota that it was for.
        if self.mute.get().until().is_some() {
            let now = self.shard.now().instant;
            let debt_ms = buckets.iter().flatten().map(|bucket| bucket.debt_ms(now)).max();
            self.mute.set(self.mute.get().with_new_quotas(debt_ms.map(|ms| now.plus_ms(ms))));
        }
        self.buckets.replace(buckets);
        self.client_id.replace(id.map(str::to_owned));
        self.version.set(image.version());
    }

    pub(super) fn bucket(&self, kind: QuotaKind) -> Option<Ref<'_, Arc<Bucket>>> {
        Ref::filter_map(self.buckets.borrow(), |all| all.get(kind as usize)?.as_ref()).ok()
    }

    /// Counts so much if there is such a quota, and mutes the connection while that is overdrawn.
    pub(crate) fn record(&self, kind: QuotaKind, amount: impl FnOnce() -> u64) {
        let Some(bucket) = self.bucket(kind) else { return };
        let now = self.shard.now().instant;
        bucket.take(amount(), now);
        if let ms @ 1.. = bucket.debt_ms(now) {
            self.mute.set(self.mute.get().with_debt(now.plus_ms(ms)));
        }
    }

    /// Mutes the connection for at least so long, whatever its quotas.
    pub(crate) fn mute(&self, ms: u16) {
        if ms > 0 {
            let until = self.shard.instant().plus_ms(ms.into());
            self.mute.set(self.mute.get().with_fixed(until));
        }
    }

    /// The most bytes that a fetch should return, so that pauses are short. `None` while its quota
    /// is overdrawn: then the connection is muted. Never twice in a row, or a quicker consumer of
    /// the same quota would take all of it.
    pub(crate) fn fetch_bytes(&self) -> Option<u32> {
        let Some(bucket) = self.bucket(QuotaKind::Fetch) else { return Some(u32::MAX) };
        let balance = bucket.balance(self.shard.instant());
        self.has_waited.set(balance < 0.0 && !self.has_waited.get());
        if self.has_waited.get() {
            self.record(QuotaKind::Fetch, || 0);
            return None;
        }
        Some((balance + bucket.per_second() * FETCH_AHEAD).max(1.0) as u32)
    }

    /// Counts the bytes of a fetch. If they overdraw the quota, the next one is throttled.
    pub(crate) fn fetched(&self, bytes: impl FnOnce() -> u64) {
        if let Some(bucket) = self.bucket(QuotaKind::Fetch) {
            bucket.take(bytes(), self.shard.instant());
        }
    }

    /// The `throttle_time_ms` of a response that is made now.
    pub(crate) fn time_ms(&self) -> i32 {
        self.record(QuotaKind::RequestTime, || 0);
        let ms = self.mute.get().until().map_or(0, |until| self.ms_until(until));
        i32::try_from(ms).unwrap_or(i32::MAX)
    }

    /// As [`corelog_drive::Session::muted_ms`].
    pub(crate) fn muted_ms(&self) -> Result<u64, Close> {
        if let Some(Hold { until, refusal }) = self.hold.get() {
            match (self.ms_until(until), refusal) {
                (0, Some(why)) => return Err(Close::because(why)),
                (0, None) => self.hold.set(None),
                (ms, _) => return Ok(ms),
            }
        }
        if self.mute.get().until().is_some() && self.version.get() != self.shard.image_version() {
            self.look_up(&self.client_id.take().unwrap_or_default());
        }
        let ms = self.mute.get().until().map_or(0, |until| self.ms_until(until));
        if ms == 0 {
            self.mute.take();
        }
        Ok(ms.min(RECHECK_MS))
    }

    fn ms_until(&self, then: Instant) -> u64 {
        then.0.saturating_sub(self.shard.now().instant.0).div_ceil(1000)
    }
}

/// The bucket of a user and client id with these entities, if one of them has such a quota.
pub(super) fn client_bucket(
    buckets: &Buckets,
    image: &Image,
    (user, client_id, entities): (&str, &str, &[QuotaEntity]),
    kind: QuotaKind,
    now: impl FnOnce() -> Instant,
) -> Option<Arc<Bucket>> {
    let (entity, value) = strongest(image, entities, kind)?;
    // All clients that agree in the entity's types share a quota, also if the entity is a default.
    let owner = [(entity::USER, user), (entity::CLIENT_ID, client_id)]
        .map(|(part, name)| entity.contains_key(part).then_some(name));
    Some(buckets.get(kind, value, owner, now()))
}

/// The first of these entities that has such a quota, and its value.
fn strongest<'a>(
    image: &Image,
    entities: &'a [QuotaEntity],
    kind: QuotaKind,
) -> Option<(&'a QuotaEntity, f64)> {
    entities.iter().find_map(|entity| Some((entity, image.quotas().of(entity)?.get(kind.key())?.0)))
}
