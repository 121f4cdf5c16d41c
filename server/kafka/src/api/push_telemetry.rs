//! PushTelemetry: takes a client's metrics, for `/metrics` (KIP-714).

use corelog_drive::{Answer, Close};
use corelog_wire::messages::push_telemetry::{PushTelemetryRequest, PushTelemetryResponse};

use crate::api::Handler;
use crate::call::Call;
use crate::cost::Cost;
use crate::telemetry;

impl Handler for PushTelemetryRequest {
    const COST: Cost<Self> = Cost { extra: telemetry::memory, ..Cost::DEFAULT };

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let caller = telemetry::caller(&call, self.client_instance_id);
        let (all, limits) = (call.broker.telemetry.clone(), call.broker.config.telemetry);
        call.respond_offloaded(move || {
            let error_code = all.push(&caller, &self, limits).err().unwrap_or_default();
            PushTelemetryResponse { error_code, ..Default::default() }
        })
        .await
    }
}
