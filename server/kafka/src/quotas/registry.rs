//! The quota on a user's changes of the schema registry. The node writes those records in its own
//! name, so no connection of the user counts them.

use corelog_core::id::Instant;
use corelog_core::metadata::Image;

use crate::quotas::buckets::Buckets;
use crate::quotas::entity;
use crate::quotas::kind::QuotaKind;
use crate::quotas::throttle::client_bucket;

const CLIENT_ID: &str = "corelog-registry";

/// What each user has used of its `producer_byte_rate` in this node's registry.
#[derive(Default)]
pub struct RegistryQuotas(Buckets);

impl RegistryQuotas {
    /// Counts written bytes. Returns the milliseconds for which the quota is overdrawn.
    pub fn charge(&self, image: &Image, user: &str, bytes: u64, now: Instant) -> u64 {
        let client = (user, CLIENT_ID, &entity::of_client(user, CLIENT_ID)[..]);
        client_bucket(&self.0, image, client, QuotaKind::Produce, || now).map_or(0, |bucket| {
            bucket.take(bytes, now);
            bucket.debt_ms(now)
        })
    }
}
