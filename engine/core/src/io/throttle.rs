//! A replication throttle (KIP-73). The rate is the broker's, and partitions may be spread unevenly
//! over shards. So every shard keeps a copy of one token bucket and tells the others its spending.
//! Bytes that exceed the credit become a debt, which keeps the long-term rate exact. The shards
//! whose replicas are catching up divide the credit, so that they do not all spend the same bytes.
//!
//! The new replicas of an operator's throttled move share the bucket. It has the rate of those
//! moves unless Kafka's config sets one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::id::{Instant, PartitionIndex, ShardId, TopicId, TopicPartition};
use crate::io::context::Context;
use crate::io::message::{Message, Spent};
use crate::map::Map;
use crate::metadata::image::Configs;
use crate::metadata::record::BrokerId;

/// Credit is counted in millionths of a byte: a rate of 1 earns one per microsecond.
const UNIT: i128 = 1_000_000;

/// Microseconds for which unused credit accumulates.
const BURST_US: i128 = 500_000;

/// Microseconds of debt that in-sync replicas, which never wait, can cause.
const IN_SYNC_DEBT_US: i128 = 1_000_000;

/// Milliseconds between two broadcasts of a shard's spending, unless it starts to catch up.
const BROADCAST_MS: u64 = 50;

/// Milliseconds for which a shard that has spent counts as active, at least.
const ACTIVE_MS: u64 = 1_000;

/// A shard's copy of a throttle.
#[derive(Debug)]
pub(crate) struct Throttle {
    rate_config: &'static str,
    replicas_config: &'static str,
    message: fn(Spent) -> Message,
    /// A rate that does not depend on the image.
    fixed_rate: Option<u64>,
    /// Whether `rate_config` is set.
    is_configured: bool,
    /// The image version from which `bucket` has its rate.
    version: Option<u64>,
    /// `None` while no rate is set.
    bucket: Option<Bucket>,
    /// The parsed list of each topic, with the configs that it was parsed from.
    topics: Map<TopicId, (Configs, Replicas)>,
    /// Bytes that the other shards have not been told.
    unreported: Spent,
    next_broadcast: Instant,
    /// The shards that have spent lately.
    active: ActiveShards,
    /// Those of them that have spent for a replica that is out of sync.
    catching_up: ActiveShards,
    next_expiry: Instant,
}

/// Shards, each with the end of its activity.
#[derive(Debug, Default)]
struct ActiveShards(BTreeMap<ShardId, Instant>);

impl ActiveShards {
    /// This shard's bytes of a credit, assuming that every active shard has as many unreported
    /// bytes. A shard that becomes active assumes that all others do too.
    fn share_of(&self, credit: i128, unreported: u64, cx: &Context<'_>) -> i128 {
        let is_active = self.0.contains_key(&cx.shard);
        let shards = if is_active { self.0.len() } else { cx.placement.shards().len() };
        let shards = shards as i128;
        (credit / UNIT - i128::from(unreported) * (shards - 1)).div_euclid(shards)
    }

    fn note(&mut self, shard: ShardId, bytes: u64, now: Instant) {
        if bytes > 0 {
            self.0.insert(shard, now.plus_ms(ACTIVE_MS));
        }
    }

    fn expire(&mut self, now: Instant) {
        self.0.retain(|_, until| *until > now);
    }
}

#[derive(Clone, Copy, Debug)]
struct Bucket {
    /// Bytes per second, at least 1.
    rate: i128,
    credit: i128,
    refilled: Instant,
}

/// The partitions of a topic whose replicas on this broker are throttled.
#[derive(Debug, PartialEq, Eq)]
enum Replicas {
    All,
    Listed(BTreeSet<PartitionIndex>),
}

impl Replicas {
    /// Parses `*`, or a list of `partition:broker`.
    fn parse(text: &str, broker: BrokerId) -> Replicas {
        if text.trim() == "*" {
            return Replicas::All;
        }
        let own = text.split(',').filter_map(|replica| {
            let (index, id) = replica.trim().split_once(':')?;
            (id.parse() == Ok(broker.0)).then_some(PartitionIndex(index.parse().ok()?))
        });
        Replicas::Listed(own.collect())
    }
}

impl Throttle {
    /// The throttle with these broker and topic configs. `message` reports spent bytes to another
    /// shard, which passes them to [`on_spent`](Self::on_spent).
    pub(crate) fn new(
        rate_config: &'static str,
        replicas_config: &'static str,
        message: fn(Spent) -> Message,
    ) -> Throttle {
        Throttle {
            rate_config,
            replicas_config,
            message,
            fixed_rate: None,
            is_configured: false,
            version: None,
            bucket: None,
            topics: Map::default(),
            unreported: Spent::default(),
            next_broadcast: Instant::default(),
            active: ActiveShards::default(),
            catching_up: ActiveShards::default(),
            next_expiry: Instant::default(),
        }
    }

    /// A bucket that earns so many units a second, and that no config names.
    pub(crate) fn fixed(rate: u64, message: fn(Spent) -> Message) -> Throttle {
        Throttle { fixed_rate: Some(rate), ..Throttle::new("", "", message) }
    }

    /// Whether a replica that is out of sync waits for credit: a throttled move adds it, or the
    /// throttle [applies](Self::applies) to the partition.
    pub(crate) fn holds(
        &mut self,
        partition: TopicPartition,
        replica: BrokerId,
        cx: &Context<'_>,
    ) -> bool {
        let last = cx.placement.image().move_to(partition, replica);
        last.is_some_and(|last| last.rate.is_some()) || self.applies(partition, cx)
    }

    /// Whether a rate is set, and the topic lists this broker's replica of the partition.
    pub(crate) fn applies(&mut self, partition: TopicPartition, cx: &Context<'_>) -> bool {
        if self.refill(cx).is_none() || !self.is_configured {
            return false;
        }
        let Some(topic) = cx.placement.image().topic_by_id(partition.topic) else { return false };
        let Some(text) = topic.configs.get(self.replicas_config) else { return false };
        let parse = || (topic.configs.clone(), Replicas::parse(text, cx.placement.broker()));
        let parsed = self.topics.entry(topic.id).or_insert_with(parse);
        if !Arc::ptr_eq(&parsed.0, &topic.configs) {
            *parsed = parse();
        }
        match &parsed.1 {
            Replicas::All => true,
            Replicas::Listed(indexes) => indexes.contains(&partition.index),
        }
    }

    /// The bytes that this shard may transfer now, or the time at which the debt is repaid.
    pub(crate) fn allowance(&mut self, cx: &Context<'_>) -> Result<u64, Instant> {
        let Some(Bucket { rate, credit, refilled }) = self.refill(cx).copied() else {
            return Ok(u64::MAX);
        };
        if credit < 0 {
            let wait = u64::try_from((rate - 1 - credit) / rate).unwrap_or(u64::MAX);
            return Err(Instant(refilled.0.saturating_add(wait)));
        }
        let share = self.catching_up.share_of(credit, self.unreported.out_of_sync, cx);
        if share < 0 {
            return Err(self.next_broadcast.max(cx.now.instant.plus_ms(1)));
        }
        // If all shards start at once, they borrow a quarter of a second together.
        let loan = rate / 4 / cx.placement.shards().len() as i128;
        Ok(u64::try_from(share.max(loan).max(1)).unwrap_or(u64::MAX))
    }

    /// Charges bytes that this shard has transferred for a replica that is out of sync.
    pub(crate) fn spend(&mut self, bytes: u64, cx: &mut Context<'_>) {
        if bytes > 0 && !self.catching_up.0.contains_key(&cx.shard) {
            // Shards that start together must hear of each other before their next transfers.
            self.next_broadcast = cx.now.instant;
        }
        self.charge(Spent::out_of_sync(bytes), cx);
    }

    fn charge(&mut self, spent: Spent, cx: &mut Context<'_>) {
        self.on_spent(cx.shard, spent, cx);
        if self.bucket.is_some() && cx.placement.shards().len() > 1 {
            let Spent { bytes, out_of_sync } = &mut self.unreported;
            *bytes = bytes.saturating_add(spent.bytes);
            *out_of_sync = out_of_sync.saturating_add(spent.out_of_sync);
            self.on_tick(cx);
        }
    }

    /// Charges the bytes of an in-sync replica. They count, as in Kafka, but their debt is bounded.
    pub(crate) fn spend_in_sync(&mut self, bytes: u64, cx: &mut Context<'_>) {
        let Some(bucket) = self.refill(cx).copied() else { return };
        let credit = bucket.credit + bucket.rate * IN_SYNC_DEBT_US;
        let most = self.active.share_of(credit, self.unreported.bytes, cx).max(0);
        let bytes = bytes.min(u64::try_from(most).unwrap_or(u64::MAX));
        self.charge(Spent { bytes, out_of_sync: 0 }, cx);
    }

    /// Charges bytes that a shard has transferred.
    pub(crate) fn on_spent(&mut self, shard: ShardId, spent: Spent, cx: &Context<'_>) {
        if let Some(bucket) = self.refill(cx) {
            bucket.credit -= i128::from(spent.bytes) * UNIT;
            self.active.note(shard, spent.bytes, cx.now.instant);
            self.catching_up.note(shard, spent.out_of_sync, cx.now.instant);
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        (self.unreported.bytes > 0).then_some(self.next_broadcast)
    }

    /// Broadcasts the shard's spending when that is due.
    pub(crate) fn on_tick(&mut self, cx: &mut Context<'_>) {
        if self.next_deadline().is_none_or(|due| due > cx.now.instant) {
            return;
        }
        self.next_broadcast = cx.now.instant.plus_ms(BROADCAST_MS);
        let (spent, own) = (std::mem::take(&mut self.unreported), cx.shard);
        for shard in cx.placement.shards().filter(|shard| *shard != own) {
            cx.send(shard, (self.message)(spent));
        }
    }

    /// The bucket, with the image's rate and the credit earned up to now.
    fn refill(&mut self, cx: &Context<'_>) -> Option<&mut Bucket> {
        let (image, now) = (cx.placement.image(), cx.now.instant);
        if self.next_expiry <= now {
            self.next_expiry = now.plus_ms(ACTIVE_MS);
            self.active.expire(now);
            self.catching_up.expire(now);
        }
        if let Some(bucket) = &mut self.bucket {
            let elapsed = i128::from(now.0.saturating_sub(bucket.refilled.0));
            let credit = bucket.credit.saturating_add(elapsed.saturating_mul(bucket.rate));
            (bucket.credit, bucket.refilled) = (credit.min(bucket.rate * BURST_US), now);
        }
        if self.version.replace(image.version()) != Some(image.version()) {
            let rate = [Some(cx.placement.broker()), None].into_iter().find_map(|broker| {
                image.broker_configs(broker).get(self.rate_config)?.trim().parse::<i64>().ok()
            });
            let rate = rate.filter(|rate| *rate < i64::MAX).map(|rate| rate.max(1).unsigned_abs());
            self.is_configured = rate.is_some();
            let rate = self.fixed_rate.or(rate).or_else(|| Some(image.move_rate()?.0));
            let credit = self.bucket.map_or(0, |bucket| bucket.credit);
            self.bucket = rate.map(|rate| {
                let rate = i128::from(rate.max(1));
                Bucket { rate, credit: credit.min(rate * BURST_US), refilled: now }
            });
            if !self.is_configured || self.topics.len() > image.topic_count() {
                self.topics = Map::default();
            }
        }
        self.bucket.as_mut()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{BrokerEpoch, Now};
    use crate::io::effect::Effects;
    use crate::io::setup::ShardSetup;

    const RATE: u64 = 10_000_000;

    /// The bytes that so many of 128 shards transfer in a second, starting with a full bucket. A
    /// transfer takes 10 ms, and so does a message. The first `in_sync` shards also serve replicas
    /// that are in sync, with a tenth of the rate together.
    fn transferred(catching_up: u16, in_sync: u16) -> u64 {
        let placement = Arc::new(ShardSetup { shards: 128, ..ShardSetup::small([]) }.placement());
        let full = |_| Throttle {
            version: Some(placement.image().version()),
            bucket: Some(Bucket {
                rate: RATE.into(),
                credit: i128::from(RATE) * BURST_US,
                refilled: Instant(0),
            }),
            ..Throttle::new("", "", Message::LeaderThrottle)
        };
        let mut throttles: Vec<Throttle> = (0..catching_up.max(in_sync)).map(full).collect();
        let (mut total, mut sent) = (0, Vec::new());
        for ms in (0..1_000).step_by(10) {
            let arrived: Vec<(ShardId, Spent)> = std::mem::take(&mut sent);
            for (shard, throttle) in (0..).map(ShardId).zip(&mut throttles) {
                let cx = &mut Context {
                    shard,
                    placement: placement.clone(),
                    is_fenced: false,
                    broker_epoch: BrokerEpoch(1),
                    now: Now { instant: Instant(0).plus_ms(ms), ..Now::default() },
                    fx: &mut Effects::default(),
                    own: Default::default(),
                    gates: Default::default(),
                    names: Default::default(),
                };
                for (from, spent) in arrived.iter().filter(|(from, _)| *from != shard) {
                    throttle.on_spent(*from, *spent, cx);
                }
                if shard.0 < in_sync {
                    let bytes = RATE / 1_000 / u64::from(in_sync);
                    throttle.spend_in_sync(bytes, cx);
                    total += bytes;
                }
                if shard.0 < catching_up {
                    let bytes = throttle.allowance(cx).unwrap_or(0);
                    throttle.spend(bytes, cx);
                    total += bytes;
                }
                // Each broadcast has a message for all 127 other shards.
                for (_, message) in cx.fx.messages.iter().step_by(127) {
                    let Message::LeaderThrottle(spent) = message else { panic!("{message:?}") };
                    sent.push((shard, *spent));
                }
            }
        }
        total
    }

    #[test]
    fn any_number_of_active_shards_keeps_the_rate() {
        for row in [(1, 0), (2, 0), (64, 0), (128, 0), (1, 1), (1, 128), (4, 64), (128, 128)] {
            let bytes = transferred(row.0, row.1);
            assert!((RATE * 5 / 4..=2 * RATE).contains(&bytes), "{row:?} shards: {bytes} bytes");
        }
    }

    #[test]
    fn the_messages_of_a_second_do_not_depend_on_the_transfers() {
        let setup = ShardSetup { shards: 2, ..ShardSetup::small([]) };
        for transfers in [100, 10_000] {
            let mut effects = Effects::default();
            let mut throttle = Throttle {
                version: Some(setup.image.version()),
                bucket: Some(Bucket { rate: RATE.into(), credit: 0, refilled: Instant(0) }),
                ..Throttle::new("", "", Message::LeaderThrottle)
            };
            let cx = &mut Context::of(&setup, &mut effects);
            for number in 0..transfers {
                cx.now.instant = Instant(number * 1_000_000 / transfers);
                throttle.spend(RATE / transfers, cx);
            }
            assert_eq!(effects.messages.len() as u64, 1_000 / BROADCAST_MS, "{transfers}");
        }
    }

    #[test]
    fn a_list_names_the_replicas_of_one_broker() {
        let rows: &[(&str, Option<&[u32]>)] = &[
            ("*", None),
            (" * ", None),
            ("", Some(&[])),
            ("0:1,1:2, 7:1", Some(&[0, 7])),
            ("0:11,x:1,3,4:1:1,5:1", Some(&[5])),
        ];
        for (text, own) in rows {
            let listed = |own: &[u32]| own.iter().copied().map(PartitionIndex).collect();
            let expected = own.map_or(Replicas::All, |own| Replicas::Listed(listed(own)));
            assert_eq!(Replicas::parse(text, BrokerId(1)), expected, "{text}");
        }
    }
}
