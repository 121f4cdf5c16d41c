//! Metrics that clients push (KIP-714), from their requests to a scrape. The rules are those of
//! Kafka's `ClientMetricsManager`.
//!
//! Work threads and the control thread call this, never a shard: it locks, and takes milliseconds.

mod instances;
mod otlp;
mod protobuf;
mod subscriptions;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use corelog_core::id::Instant;
use corelog_core::record::Codec;
use corelog_core::record::compress::{Decoder, DecompressError};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::push_telemetry::PushTelemetryRequest;

use corelog_config::broker::TelemetryLimits;
use instances::Instances;
use subscriptions::{Subscriptions, Wanted};

pub(super) use otlp::Pushed;
pub use subscriptions::Caller;

/// The clients of the whole broker.
#[derive(Default)]
pub struct Telemetry {
    subscriptions: Mutex<Subscriptions>,
    instances: Mutex<Instances>,
}

impl Telemetry {
    /// What a client is to push.
    pub fn subscribe(&self, caller: &Caller) -> Result<Wanted, ErrorCode> {
        let wanted = lock(&self.subscriptions).wanted_of(caller);
        lock(&self.instances).hear(caller, &wanted, false).subscribe(caller.now, &wanted)?;
        Ok(wanted)
    }

    /// Takes a client's metrics in place of its earlier ones.
    pub fn push(
        &self,
        caller: &Caller,
        request: &PushTelemetryRequest,
        limits: TelemetryLimits,
    ) -> Result<(), ErrorCode> {
        // Kafka reserves these two ids.
        if u128::from_be_bytes(caller.instance.0) <= 1 {
            return Err(ErrorCode::InvalidRequest);
        }
        let wanted = lock(&self.subscriptions).wanted_of(caller);
        let codec = lock(&self.instances)
            .hear(caller, &wanted, request.terminating)
            .push(caller.now, &wanted, request)?;
        let data = decompressed(codec, &request.metrics, limits.bytes.into())?;
        let pushed = otlp::read(&data, caller, &wanted).ok_or(ErrorCode::InvalidRecord)?;
        lock(&self.instances).keep(caller.instance, pushed, limits.series);
        Ok(())
    }

    /// The last push of each client that is still there.
    pub(super) fn pushed(&self, now: Instant) -> Vec<Arc<Pushed>> {
        lock(&self.instances).pushed(now)
    }
}

fn decompressed(codec: Codec, bytes: &[u8], most: u64) -> Result<Vec<u8>, ErrorCode> {
    if bytes.len() as u64 > most {
        return Err(ErrorCode::TelemetryTooLarge);
    }
    if bytes.is_empty() {
        return Ok(Vec::new());
    }
    Decoder::new(codec, bytes, most).and_then(Decoder::read_to_end).map_err(|error| match error {
        DecompressError::TooLarge { .. } => ErrorCode::TelemetryTooLarge,
        _ => ErrorCode::InvalidRecord,
    })
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}
