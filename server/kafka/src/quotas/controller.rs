//! The mutation quota (KIP-599) and the log of limits on a cluster's controller.

use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use corelog_core::id::Instant;
use corelog_core::metadata::Image;

use crate::limits::{Limit, LimitLog};
use crate::quotas::bucket::Bucket;
use crate::quotas::buckets::Buckets;
use crate::quotas::entity;
use crate::quotas::kind::QuotaKind;
use crate::quotas::mutations::Allowance;
use crate::quotas::throttle::client_bucket;
use crate::translate::ApiError;

/// Shared by all connections of a controller.
#[derive(Default)]
pub(crate) struct ControllerLimits {
    buckets: Buckets,
    log: Mutex<LimitLog>,
}

impl ControllerLimits {
    /// Logs a refusal of this client id and peer.
    pub(crate) fn log(
        &self,
        now: Instant,
        limit: Limit,
        client: (&str, SocketAddr),
        why: impl Display,
    ) {
        let log = self.log.lock().unwrap_or_else(PoisonError::into_inner);
        log.log(now, limit, Some(client), why);
    }

    /// Begins a request. It is strict if its version has THROTTLING_QUOTA_EXCEEDED.
    pub(crate) fn mutations(
        &self,
        image: &Image,
        (user, client_id): (&str, &str),
        is_strict: bool,
        now: Instant,
    ) -> ControllerMutations {
        let client = (user, client_id, &entity::of_client(user, client_id)[..]);
        let bucket = client_bucket(&self.buckets, image, client, QuotaKind::Mutations, || now);
        let balance = bucket.as_ref().map(|bucket| bucket.balance(now));
        ControllerMutations { bucket, allowance: Allowance::new(balance, is_strict) }
    }
}

/// The partitions that one request creates or deletes.
pub(crate) struct ControllerMutations {
    bucket: Option<Arc<Bucket>>,
    allowance: Allowance,
}

impl ControllerMutations {
    /// Admits a topic with so many partitions, unless the quota is overdrawn.
    pub(crate) fn admit(&mut self, partitions: u32) -> Result<(), ApiError> {
        self.allowance.spend(partitions)
    }

    /// Charges the committed mutations, and returns the response's throttle time. The connection
    /// is not muted, since it is usually a broker's.
    pub(crate) fn end(self, partitions: u64, now: Instant) -> i32 {
        let Some(bucket) = self.bucket else { return 0 };
        bucket.take(partitions, now);
        let debt_ms = if self.allowance.throttles() { bucket.debt_ms(now) } else { 0 };
        i32::try_from(debt_ms).unwrap_or(i32::MAX)
    }
}
