//! PushTelemetry: takes a client's metrics, for `/metrics` (KIP-714).

use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::push_telemetry::{PushTelemetryRequest, PushTelemetryResponse};

use crate::api::Handler;
use crate::call::Call;
use crate::cost::Cost;
use crate::limits::Limit;
use crate::telemetry;

impl Handler for PushTelemetryRequest {
    const COST: Cost<Self> = Cost { extra: telemetry::memory, ..Cost::DEFAULT };

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let caller = telemetry::caller(&call, self.client_instance_id);
        let (all, limits) = (call.broker.telemetry.clone(), call.broker.config.telemetry);
        let (call, pushed) = call.offload(move || all.push(&caller, &self, limits)).await;
        let error_code = pushed.err().unwrap_or_default();
        if error_code == ErrorCode::TelemetryTooLarge {
            let why = "a client's metrics exceed telemetry.max.bytes; subscribe to fewer";
            call.log_limit(Limit::TelemetrySize, why);
        }
        call.respond(PushTelemetryResponse { error_code, ..Default::default() }).await
    }
}
