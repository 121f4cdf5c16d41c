//! Reads records only from a caller who may write them.
//!
//! A small body takes nothing from the budget. It is read anyway, because Confluent's clients
//! expect a denial for each record.

use axum::body::HttpBody;
use corelog_http_listener::{ApiError, Charged, FREE_BYTES, Right, read_body};
use corelog_metadata::acl::Operation;

use crate::call::Call;
use crate::error::{self, Result, brief};
use crate::limits::RECORDS_BODY;

/// The body of a produce to the path's topic.
pub(crate) async fn read(call: &Call) -> Result<Charged> {
    let (body, caller) = (call.take_body(), &call.context.caller);
    let declared = body.size_hint().exact();
    match declared {
        Some(length) if length > FREE_BYTES as u64 => require_write(call).await?,
        None if call.proxy.rights.filter(caller, vec![write(call)]).await? != [true] => {
            let small = read_body(body, FREE_BYTES).await;
            if small.is_err() {
                require_write(call).await?;
            }
            return small;
        }
        Some(_) | None => {}
    }
    read_body(body, RECORDS_BODY).await
}

/// Refuses a caller without Write on the path's topic, and audits the denial.
pub(crate) async fn require_write(call: &Call) -> Result<()> {
    let caller = &call.context.caller;
    if call.proxy.rights.check(caller, write(call)).await? {
        return Ok(());
    }
    let (user, topic) = (&caller.principal, brief(call.path("topic_name")));
    let message = format!("{user} lacks Write on the topic `{topic}`; see `corelog acl add`");
    Err(ApiError::new(error::NOT_AUTHORIZED, message))
}

fn write(call: &Call) -> Right {
    Right { operation: Operation::Write, topic: Some(call.path("topic_name").to_owned()) }
}
