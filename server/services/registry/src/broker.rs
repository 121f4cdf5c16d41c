//! What the registry needs of its node's broker, beside rights and Kafka requests.

use std::pin::Pin;
use std::time::Duration;

use corelog_base::finding::Finding;
use corelog_client::nonblocking::Caller;

/// The broker's quotas and its status.
pub trait Broker: Send + Sync + 'static {
    /// Counts written bytes for the caller's quota. Resolves to the time for which that quota is
    /// overdrawn.
    fn charge(
        &self,
        caller: &Caller,
        bytes: usize,
    ) -> Pin<Box<dyn Future<Output = Duration> + Send + '_>>;

    /// Replaces what `corelog cluster status` says of the registry's memory.
    fn report(&self, finding: Option<Finding>);
}
