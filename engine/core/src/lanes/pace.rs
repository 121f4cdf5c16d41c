//! The pace of the copies that the autopilot orders (docs/design/replication.md).
//!
//! No rate in bytes suits every machine and every load. So a broker limits the *time* that those
//! fetches take, from the request until their batches are durable. A busy leader, network or disk
//! makes them slower, and their pauses longer. The shards share the time through a [`Throttle`].

use crate::autopilot::settings::Settings;
use crate::id::{Instant, ShardId};
use crate::io::context::Context;
use crate::io::message::{Message, Spent};
use crate::io::throttle::Throttle;
use crate::metadata::image::Reason;

const SECOND_US: u64 = 1_000_000;

/// A broker has a second of fetches in each second for so many shards.
const SHARDS_PER_FETCH: u64 = 4;

/// Under `autopilot.copy.rate`, a response has the bytes of this part of a second.
const RESPONSES_PER_SECOND: u64 = 4;

/// One response of a paced lane.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transfer {
    sent: Instant,
    bytes: u64,
    /// The bytes of the replicas that have gained on their leaders. The others only keep up with
    /// their producers, and cost nothing, or else their copies might never end.
    gained: u64,
    /// The same, each times the inverse of its move's share of the time.
    weighted: u64,
}

impl Transfer {
    pub(super) fn new(sent: Instant) -> Transfer {
        Transfer { sent, bytes: 0, gained: 0, weighted: 0 }
    }

    /// Adds the bytes of one replica, with the reason of its move if it has gained on its leader.
    pub(super) fn add(&mut self, bytes: u64, gaining: Option<Reason>) {
        let weight = match gaining {
            None => 0,
            Some(Reason::Repair | Reason::Disk) => 1,
            Some(_) => 4,
        };
        self.bytes += bytes;
        self.gained += gaining.map_or(0, |_| bytes);
        self.weighted += weight * bytes;
    }

    /// The microseconds that it uses up. A long wait says nothing about the work.
    fn cost(&self, rate: Option<u64>, cx: &Context<'_>) -> u64 {
        let elapsed = cx.now.instant.0.saturating_sub(self.sent.0).min(SECOND_US);
        let fetches = (cx.placement.shards().len() as u64).div_ceil(SHARDS_PER_FETCH);
        let by_time = elapsed.saturating_mul(self.weighted) / self.bytes.max(1) / fetches;
        by_time.max(rate.map_or(0, |rate| self.gained.saturating_mul(SECOND_US) / rate))
    }
}

/// A shard's copy of the broker's pace.
#[derive(Debug)]
pub(super) struct Pace {
    /// In microseconds.
    time: Throttle,
    /// The image version from which `rate` is.
    version: Option<u64>,
    /// `autopilot.copy.rate`
    rate: Option<u64>,
}

impl Pace {
    pub(super) fn new() -> Pace {
        Pace { time: Throttle::fixed(SECOND_US, Message::FollowerPace), version: None, rate: None }
    }

    /// The bytes that a lane may ask for now, or the end of the pause.
    pub(super) fn allowance(&mut self, cx: &Context<'_>) -> Result<u64, Instant> {
        self.refresh(cx);
        self.time.allowance(cx)?;
        Ok(self.rate.map_or(u64::MAX, |rate| rate / RESPONSES_PER_SECOND))
    }

    /// The batches of a response are durable.
    pub(super) fn charge(&mut self, transfer: Transfer, cx: &mut Context<'_>) {
        self.refresh(cx);
        let cost = transfer.cost(self.rate, cx);
        self.time.spend(cost, cx);
    }

    pub(super) fn on_spent(&mut self, shard: ShardId, spent: Spent, cx: &Context<'_>) {
        self.refresh(cx);
        self.time.on_spent(shard, spent, cx);
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.time.next_deadline()
    }

    pub(super) fn on_tick(&mut self, cx: &mut Context<'_>) {
        self.time.on_tick(cx);
    }

    /// A new rate ends the pause that the old one has caused.
    fn refresh(&mut self, cx: &Context<'_>) {
        let image = cx.placement.image();
        if self.version.replace(image.version()) != Some(image.version()) {
            let rate = Settings::of(image).copy_rate;
            if rate != self.rate {
                *self = Pace { version: self.version, rate, ..Pace::new() };
            }
        }
    }
}
