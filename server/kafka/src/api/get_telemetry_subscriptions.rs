//! GetTelemetrySubscriptions: which of its metrics a client is to push (KIP-714).

use corelog_core::record::Codec;
use corelog_drive::{Answer, Close};
use corelog_wire::messages::get_telemetry_subscriptions::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::api::Handler;
use crate::call::Call;
use crate::cost::Cost;
use crate::telemetry;

/// The preferred one first.
const CODECS: [Codec; 4] = [Codec::Zstd, Codec::Lz4, Codec::Gzip, Codec::Snappy];

impl Handler for GetTelemetrySubscriptionsRequest {
    const COST: Cost<Self> = Cost { extra: telemetry::memory, ..Cost::DEFAULT };

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let own = Some(self.client_instance_id).filter(|id| !id.is_zero());
        let caller =
            telemetry::caller(&call, own.unwrap_or_else(|| Uuid(call.broker.shard.random())));
        let (all, limits) = (call.broker.telemetry.clone(), call.broker.config.telemetry);
        call.respond_offloaded(move || match all.subscribe(&caller) {
            Ok(wanted) => GetTelemetrySubscriptionsResponse {
                client_instance_id: caller.instance,
                subscription_id: wanted.id,
                accepted_compression_types: CODECS.map(|codec| codec as i8).into(),
                push_interval_ms: wanted.interval_ms,
                telemetry_max_bytes: limits.bytes as i32,
                // Totals are what Prometheus wants, and a lost push takes nothing from them.
                delta_temporality: false,
                requested_metrics: wanted.metrics.into_iter().map(Str::from).collect(),
                ..Default::default()
            },
            Err(error_code) => {
                GetTelemetrySubscriptionsResponse { error_code, ..Default::default() }
            }
        })
        .await
    }
}
