//! Reports this broker's recent activity to `corelog cluster activity`, which asks in
//! DescribeLogDirs.

use corelog_core::acl::Operation;
use corelog_core::metadata::Image;
use corelog_metrics::activity::{RESPONSE_BYTES, listed_topics};
use corelog_wire::messages::activity::{ActivityQuery, BrokerActivity};

use crate::call::Call;

/// Memory for a topic of the response and its encoding, with the longest name.
const TOPIC: u64 = 768;

/// Bytes of memory for the response to a query.
fn memory(image: &Image, query: &ActivityQuery) -> u64 {
    RESPONSE_BYTES + listed_topics(query).min(image.topic_count()) as u64 * TOPIC
}

/// Waits for the rates if the query says so. The work thread is to call the result.
pub(crate) async fn prepare(
    call: &mut Call,
    query: ActivityQuery,
) -> impl FnOnce() -> BrokerActivity + Send + use<> {
    let (monitor, access) = (call.broker.monitor.clone(), call.access());
    let rates = monitor.activity.rates(&query).await;
    // Not before the wait, in which other requests need the memory.
    let bytes = memory(&call.broker.image(), &query);
    call.grow(bytes).await;
    move || {
        monitor.activity.report(&query, rates.as_deref(), |kind, name| {
            access.allows_quietly(Operation::Describe, kind, name)
        })
    }
}
