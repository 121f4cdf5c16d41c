//! What the two requests about metrics of clients have in common (KIP-714).

use corelog_core::metadata::Image;
use corelog_wire::uuid::Uuid;

use crate::call::Call;
use crate::cost::ExtraMemory;
use corelog_metrics::telemetry::Caller;

/// Memory for a byte of a subscription: a name in its list may have just two.
const PER_BYTE: u64 = 64;

/// As if all subscriptions were for this client.
pub(crate) fn memory<R>(image: &Image, _: &R) -> ExtraMemory {
    let values = image.client_metrics().values().flat_map(|configs| configs.values());
    ExtraMemory { request: 0, state: values.map(|value| value.len() as u64 * PER_BYTE).sum() }
}

/// What the work thread has to know of a request.
pub(crate) fn caller(call: &Call, instance: Uuid) -> Caller {
    Caller {
        instance,
        client_id: call.client_id.clone(),
        software: call.client.software(),
        peer: call.client.peer,
        now: call.broker.shard.instant(),
        configs: call.broker.image().client_metrics().clone(),
    }
}
