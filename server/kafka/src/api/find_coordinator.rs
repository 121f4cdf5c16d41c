//! FindCoordinator: it is this broker. Creates the topic that the coordinators write when it is
//! first needed.

use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::find_coordinator::{
    Coordinator, FindCoordinatorRequest, FindCoordinatorResponse,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::broker::Broker;
use crate::call::Call;
use crate::{groups, transactions};

/// Kafka's `CoordinatorType`.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;
const SHARE_FROM_VERSION: i16 = 6;

const NO_SHARES: &str = "This broker does not serve share groups; use a consumer group.";
const NOT_NOW: &str = "The topic that the coordinators write cannot be made now; try again.";

/// A coordinator, or why there is none.
type Found = Result<(), (ErrorCode, &'static str)>;

impl Handler for FindCoordinatorRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let found = find(call.header.version, &call.broker, self.key_type).await;
        let response = answer(&call, self, found).await;
        call.respond(response).await
    }
}

async fn find(version: i16, broker: &Broker, key_type: i8) -> Found {
    let unavailable = ErrorCode::CoordinatorNotAvailable;
    match key_type {
        GROUP => {
            if groups::topic(&broker.image()).is_none() {
                groups::create_topic(broker).await;
            }
            let there = groups::topic(&broker.image()).is_some();
            there.then_some(()).ok_or((unavailable, NOT_NOW))
        }
        TRANSACTION => {
            if transactions::topic(&broker.image()).is_none() {
                transactions::create_topic(broker).await;
            }
            let there = transactions::topic(&broker.image()).is_some();
            there.then_some(()).ok_or((unavailable, NOT_NOW))
        }
        SHARE if version >= SHARE_FROM_VERSION => Err((unavailable, NO_SHARES)),
        _ => Err((ErrorCode::InvalidRequest, "There are key types 0, 1 and 2.")),
    }
}

async fn answer(
    call: &Call,
    request: FindCoordinatorRequest,
    found: Found,
) -> FindCoordinatorResponse {
    let broker = &call.broker;
    let (node_id, host, port) = match found {
        Ok(()) => {
            let at = &call.client.advertised;
            (broker.id(), Str::from(at.host.clone()), i32::from(at.port))
        }
        Err(_) => (-1, Str::new(), -1),
    };
    let error_code = found.err().map_or(ErrorCode::None, |(code, _)| code);
    let why = found.err().map(|(_, why)| Str::from_static(why));
    if call.header.version < 4 {
        // Kafka says "NONE" where there is no error.
        let error_message = Some(why.unwrap_or(Str::from_static("NONE")));
        return FindCoordinatorResponse {
            error_code,
            error_message,
            node_id,
            host,
            port,
            ..FindCoordinatorResponse::default()
        };
    }
    let mut coordinators = Vec::with_capacity(request.coordinator_keys.len());
    for key in request.coordinator_keys {
        broker.shard.yield_if_needed().await;
        let (host, error_message) = (host.clone(), Some(why.clone().unwrap_or_default()));
        coordinators.push(Coordinator { key, node_id, host, port, error_code, error_message });
    }
    FindCoordinatorResponse { coordinators, ..FindCoordinatorResponse::default() }
}
