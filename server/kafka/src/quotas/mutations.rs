//! Counts the partitions that a request creates or deletes (`controller_mutation_rate`, KIP-599).

use std::collections::BTreeMap;

use corelog_core::metadata::Image;
use corelog_core::metadata::command::TopicRef;
use corelog_wire::error_code::ErrorCode;

use crate::quotas::kind::QuotaKind;
use crate::quotas::throttle::Throttle;
use crate::translate::ApiError;

/// The part of its client's quota that a request may still use.
pub(super) struct Allowance {
    /// Whether the client understands a refusal. Older ones are only muted.
    is_strict: bool,
    /// What the admitted topics leave of the quota, if there is one.
    balance: Option<f64>,
    has_refused: bool,
}

impl Allowance {
    pub(super) fn new(balance: Option<f64>, is_strict: bool) -> Allowance {
        Allowance { is_strict, balance, has_refused: false }
    }

    /// Admits a topic with so many mutations, unless the quota is overdrawn.
    pub(super) fn spend(&mut self, cost: u32) -> Result<(), ApiError> {
        let Some(balance) = &mut self.balance else { return Ok(()) };
        if cost > 0 && self.is_strict && *balance < 0.0 {
            self.has_refused = true;
            let why = "The client is beyond its controller_mutation_rate; try again after the \
                       throttle time, or have the quota raised.";
            return Err(ApiError::new(ErrorCode::ThrottlingQuotaExceeded, why));
        }
        *balance -= f64::from(cost);
        Ok(())
    }

    /// Whether the client is told to wait until the quota's debt is paid.
    pub(super) fn throttles(&self) -> bool {
        self.has_refused || !self.is_strict
    }
}

/// The mutations of one request.
pub(crate) struct Mutations<'a> {
    throttle: &'a Throttle,
    allowance: Allowance,
    /// With the partitions that they had.
    admitted: BTreeMap<TopicRef, u32>,
}

impl Mutations<'_> {
    /// A request is strict if its version has THROTTLING_QUOTA_EXCEEDED.
    pub(crate) fn begin(throttle: &Throttle, is_strict: bool) -> Mutations<'_> {
        let bucket = throttle.bucket(QuotaKind::Mutations);
        let balance = bucket.map(|bucket| bucket.balance(throttle.shard.now().instant));
        Mutations {
            throttle,
            allowance: Allowance::new(balance, is_strict),
            admitted: BTreeMap::new(),
        }
    }

    /// Admits a topic unless the quota is overdrawn. `cost` makes its mutations of the partitions
    /// that it has, which are 0 if it does not exist.
    pub(crate) fn admit(
        &mut self,
        topic: TopicRef,
        cost: impl FnOnce(u32) -> u32,
    ) -> Result<(), ApiError> {
        if self.allowance.balance.is_none() {
            return Ok(());
        }
        let before = self.partitions(&topic);
        if let cost @ 1.. = cost(before) {
            self.allowance.spend(cost)?;
            self.admitted.insert(topic, before);
        }
        Ok(())
    }

    /// Counts what the controller has done: what it has refused costs nothing.
    pub(crate) async fn end(mut self) {
        let throttle = self.throttle;
        let mut done = 0;
        while let Some((topic, before)) = self.admitted.pop_first() {
            throttle.shard.yield_if_needed().await;
            done += u64::from(self.partitions(&topic).abs_diff(before));
        }
        if self.allowance.throttles() {
            throttle.record(QuotaKind::Mutations, || done);
        } else if let Some(bucket) = throttle.bucket(QuotaKind::Mutations) {
            bucket.take(done, throttle.shard.now().instant);
        }
    }

    fn partitions(&self, topic: &TopicRef) -> u32 {
        partitions(&self.throttle.shard.image(), topic)
    }
}

/// The partitions of a topic; 0 if it does not exist.
pub(crate) fn partitions(image: &Image, topic: &TopicRef) -> u32 {
    let topic = match topic {
        TopicRef::ByName(name) => image.topic(name),
        TopicRef::ById(id) => image.topic_by_id(*id),
    };
    topic.map_or(0, |topic| topic.partitions)
}
