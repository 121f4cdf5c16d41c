//! Decides which shard serves a connection (docs/design/connections.md).
//!
//! Traffic is counted in windows of requests, in constant space: a weighted majority vote in one
//! window names a candidate, and the next window counts that candidate's share exactly.

#[cfg(test)]
mod tests;

use std::mem;

use crate::id::{Instant, ShardId, TopicPartition};
use crate::placement::load::{ConnectionId, Tie};
use crate::placement::meter::{Mark, REQUEST_WEIGHT, transfer_weight};

/// Requests between two decisions. Each window is a multiple.
const STEP: u32 = 8;

/// A decision is also due after work of this weight, so that few large requests count in time.
const STEP_WEIGHT: u64 = 100_000;

/// Requests of a window. It doubles each time the connection follows its traffic, so a producer
/// that keeps switching partitions soon counts as evenly spread.
const MIN_WINDOW: u32 = 64;
const MAX_WINDOW: u32 = 16_384;

/// Milliseconds without a move after which the window halves. A connection that was shed does not
/// follow its traffic for as long.
const CALM_MS: u64 = 60_000;

/// The fixed cost of a partition in a request, in bytes of records.
const PARTITION_WEIGHT: u64 = 1 << 10;

/// Up to this mean weight, crossing cores is a large part of a request's cost.
const SMALL_REQUEST_WEIGHT: u64 = 2 << 10;

/// Loads, in percent of a core: the most at which a shard has spare time for others, the least at
/// which it takes no connections from less busy shards, and the least at which it sheds them.
const SPARE_LOAD: u8 = 75;
const BUSY_LOAD: u8 = 85;
const SATURATED_LOAD: u8 = 95;

/// Loads that differ by no more than this count as equal.
const LOAD_TOLERANCE: u8 = 10;

/// Spare percent of other shards from which it pays to decode small requests there. That nearly
/// doubles their cost, so one idle core gains nothing.
const SPARE_FOR_SMALL_REQUESTS: u32 = 150;

/// A shard, as a connection sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardView {
    /// Whether it accepts the connection's listener, is not stopping, and has memory.
    pub accepts: bool,
    /// Whether a topic is pinned to its core.
    pub is_reserved: bool,
    /// Its thread's recent processor time without polling, in percent of a core.
    pub load: u8,
}

/// All shards.
pub struct Shards<V> {
    /// The shard that serves the connection now.
    pub home: ShardId,
    /// How many there are.
    pub count: u16,
    /// Looks at one. Most decisions need only the home.
    pub view: V,
}

/// Why a connection moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// To the owner of most of its traffic.
    Follow,
    /// Away from that owner, which is saturated while other shards could decode for it.
    Shed,
    /// Away from a core that is reserved for topics that it does not use.
    Vacate,
    /// Where the balancer has ordered it.
    Balance,
}

/// A move that a connection should make.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Handoff {
    /// The new home.
    pub to: ShardId,
    /// Why.
    pub reason: Reason,
}

/// The weights of one window.
#[derive(Clone, Copy, Debug, Default)]
struct Window {
    requests: u32,
    total: u64,
    home: u64,
    /// The winner of the previous window's vote, and its weight in this one.
    candidate: Option<(ShardId, u64)>,
    /// The leader of this window's vote, and its margin.
    leader: Option<(ShardId, u64)>,
    /// The same of a vote among the partitions.
    partition: Option<(TopicPartition, u64)>,
}

/// The leader of a majority vote and its margin, after one more vote.
fn vote<T: PartialEq>(before: Option<(T, u64)>, choice: T, weight: u64) -> (T, u64) {
    match before {
        Some((leader, margin)) if leader == choice => (leader, margin + weight),
        Some((leader, margin)) if margin >= weight => (leader, margin - weight),
        Some((_, margin)) => (choice, weight - margin),
        None => (choice, weight),
    }
}

/// A connection's work that the balancer has yet to count.
#[derive(Clone, Debug, Default)]
pub(super) struct Work {
    pub(super) id: Option<ConnectionId>,
    pub(super) mark: Mark,
    pub(super) weight: u64,
}

impl Window {
    fn is_most(&self, weight: u64) -> bool {
        weight > 0 && weight >= self.total - self.total / 4
    }

    fn has_small_requests(&self) -> bool {
        self.total <= SMALL_REQUEST_WEIGHT * u64::from(self.requests)
    }
}

/// The traffic and the earlier moves of one connection.
#[derive(Clone, Debug)]
pub struct Affinity {
    window: Window,
    window_len: u32,
    /// When `window_len` last changed.
    resized: Instant,
    /// Whether the previous window had traffic for the home.
    had_home_traffic: bool,
    /// Until then it does not follow its traffic.
    held_until: Instant,
    /// Chooses among equally loaded shards.
    seed: u16,
    /// By the previous window, and the moves since.
    tie: Tie,
    /// The partition that had most of the previous window's traffic.
    anchor: Option<TopicPartition>,
    /// The new owner of that partition, if the home was its owner.
    anchor_at: Option<ShardId>,
    /// The shard that the balancer has taken it from. It does not follow its traffic there.
    parted_from: Option<ShardId>,
    work: Work,
}

impl Affinity {
    /// For a new connection. `seed` should differ between connections.
    #[must_use]
    pub fn new(seed: u16) -> Affinity {
        Affinity {
            window: Window::default(),
            window_len: MIN_WINDOW,
            resized: Instant(0),
            had_home_traffic: false,
            held_until: Instant(0),
            seed,
            tie: Tie::Loose,
            anchor: None,
            anchor_at: None,
            parted_from: None,
            work: Work::default(),
        }
    }

    /// Counts the records that were written to or read from a partition of `owner`.
    pub fn count_traffic(
        &mut self,
        home: ShardId,
        (partition, owner): (TopicPartition, ShardId),
        bytes: u32,
    ) {
        self.work.weight += transfer_weight(bytes.into());
        if self.tie == Tie::Home(Some(partition)) {
            self.anchor_at = (owner != home).then_some(owner);
        }
        let (window, weight) = (&mut self.window, PARTITION_WEIGHT + u64::from(bytes));
        window.total += weight;
        if owner == home {
            window.home += weight;
        }
        if let Some((_, sum)) = window.candidate.as_mut().filter(|(shard, _)| *shard == owner) {
            *sum += weight;
        }
        window.leader = Some(vote(window.leader, owner, weight));
        window.partition = Some(vote(window.partition, partition, weight));
    }

    /// Counts a request of any kind. Returns whether [`decide`](Self::decide) is due.
    pub fn count_request(&mut self) -> bool {
        self.window.requests += 1;
        self.work.weight += REQUEST_WEIGHT;
        self.window.requests.is_multiple_of(STEP)
            || self.work.weight >= STEP_WEIGHT
            || self.anchor_at.is_some()
    }

    pub(super) fn tie(&self) -> Tie {
        self.tie
    }

    pub(super) fn work(&mut self) -> &mut Work {
        &mut self.work
    }

    /// The move to make now, if any. One that is not made is proposed again later, unless it is the
    /// balancer's `order`.
    pub fn decide(
        &mut self,
        now: Instant,
        shards: &Shards<impl Fn(ShardId) -> ShardView>,
        order: Option<ShardId>,
    ) -> Option<Handoff> {
        let accepts = |to: &ShardId| *to != shards.home && (shards.view)(*to).accepts;
        // The balancer has counted on its going with the log, however busy the new owner is.
        self.anchor_at = self.anchor_at.filter(accepts);
        if let Some(to) = self.anchor_at {
            return Some(Handoff { to, reason: Reason::Follow });
        }
        if let Some(to) = order.filter(|to| accepts(to) && !(shards.view)(*to).is_reserved) {
            return Some(Handoff { to, reason: Reason::Balance });
        }
        let ended = (self.window.requests >= self.window_len).then(|| self.end_window(now));
        let followed = ended.filter(|_| now >= self.held_until).and_then(|w| follow(&w, shards));
        let is_barred = |to| self.parted_from == Some(to) && !(shards.view)(to).is_reserved;
        if let Some(to) = followed.filter(|to| !is_barred(*to)) {
            return Some(Handoff { to, reason: Reason::Follow });
        }
        let home = (shards.view)(shards.home);
        let has_seen_enough = ended.is_some() || self.window.requests >= STEP;
        let is_stranger = has_seen_enough && !self.had_home_traffic && self.window.home == 0;
        let reason = if home.is_reserved && is_stranger {
            Reason::Vacate
        } else if ended.is_some_and(|window| sheds(&window, home, shards)) {
            Reason::Shed
        } else {
            return None;
        };
        Some(Handoff { to: self.least_loaded(shards)?, reason })
    }

    /// Notes that the connection moves away from `home`.
    pub fn moved(&mut self, now: Instant, home: ShardId, Handoff { to, reason }: Handoff) {
        self.window = Window::default();
        self.had_home_traffic = reason == Reason::Follow;
        let goes_with_log = self.anchor_at.take().is_some();
        (self.tie, self.parted_from) = match (reason, self.tie) {
            (Reason::Follow, _) => (Tie::Home(self.anchor), None),
            (Reason::Shed | Reason::Vacate, _) => (Tie::Loose, None),
            (Reason::Balance, Tie::Parted(owner)) if owner == to => (Tie::Home(self.anchor), None),
            (Reason::Balance, Tie::Parted(owner)) => (self.tie, Some(owner)),
            (Reason::Balance, Tie::Home(_)) => (Tie::Parted(home), Some(home)),
            // Its traffic may be on the verge of drawing it back.
            (Reason::Balance, Tie::Loose) => (Tie::Loose, Some(home)),
        };
        match reason {
            Reason::Follow if !goes_with_log => {
                (self.window_len, self.resized) = (MAX_WINDOW.min(2 * self.window_len), now);
            }
            Reason::Shed => self.held_until = now.plus_ms(CALM_MS),
            Reason::Follow | Reason::Vacate | Reason::Balance => {}
        }
    }

    fn end_window(&mut self, now: Instant) -> Window {
        let candidate = self.window.leader.map(|(leader, _)| (leader, 0));
        let ended = mem::replace(&mut self.window, Window { candidate, ..Window::default() });
        self.had_home_traffic = ended.home > 0;
        let anchor = ended.partition.filter(|(_, margin)| ended.is_most(*margin));
        self.anchor = anchor.map(|(partition, _)| partition);
        if let Some((shard, weight)) = ended.candidate {
            self.parted_from.take_if(|from| *from != shard || weight < ended.total / 2);
        }
        self.tie = match self.parted_from {
            _ if ended.is_most(ended.home) => Tie::Home(self.anchor),
            Some(owner) if ended.candidate.is_some() || self.tie == Tie::Parted(owner) => {
                Tie::Parted(owner)
            }
            _ => Tie::Loose,
        };
        if now.ms_since(self.resized) >= CALM_MS {
            (self.window_len, self.resized) = (MIN_WINDOW.max(self.window_len / 2), now);
        }
        ended
    }

    fn least_loaded(&self, shards: &Shards<impl Fn(ShardId) -> ShardView>) -> Option<ShardId> {
        let mut free: Vec<_> = free_shards(shards, shards.home).collect();
        let least = free.iter().map(|(_, load)| *load).min()?;
        free.retain(|(_, load)| load - least <= LOAD_TOLERANCE);
        Some(free[usize::from(self.seed) % free.len()].0)
    }
}

/// The owner of most of a window's traffic, unless it is better off with others decoding for it.
fn follow(window: &Window, shards: &Shards<impl Fn(ShardId) -> ShardView>) -> Option<ShardId> {
    let (to, _) =
        window.candidate.filter(|(to, weight)| *to != shards.home && window.is_most(*weight))?;
    let (owner, home) = ((shards.view)(to), (shards.view)(shards.home));
    let is_busier = owner.load >= BUSY_LOAD.max(home.load.saturating_add(LOAD_TOLERANCE));
    let needs_help = is_busier
        && (!window.has_small_requests() || spare(shards, to) >= SPARE_FOR_SMALL_REQUESTS);
    (owner.accepts && !needs_help).then_some(to)
}

fn sheds(window: &Window, home: ShardView, shards: &Shards<impl Fn(ShardId) -> ShardView>) -> bool {
    let needed = if window.has_small_requests() { SPARE_FOR_SMALL_REQUESTS } else { 1 };
    home.load >= SATURATED_LOAD
        && window.is_most(window.home)
        && spare(shards, shards.home) >= needed
}

/// Percent of a core that other shards could spend on decoding for `owner`.
fn spare(shards: &Shards<impl Fn(ShardId) -> ShardView>, owner: ShardId) -> u32 {
    let loads = free_shards(shards, owner).map(|(_, load)| load);
    loads.filter(|load| *load <= SPARE_LOAD).map(|load| u32::from(100 - load)).sum()
}

/// The shards, with their loads, that take connections whose traffic they do not own.
fn free_shards(
    shards: &Shards<impl Fn(ShardId) -> ShardView>,
    except: ShardId,
) -> impl Iterator<Item = (ShardId, u8)> {
    (0..shards.count).map(ShardId).filter(move |shard| *shard != except).filter_map(move |shard| {
        let view = (shards.view)(shard);
        (view.accepts && !view.is_reserved).then_some((shard, view.load))
    })
}
