//! The admin APIs of a controller: topics, configs, quotas, features, elections and reassignments.
//! They share their checks and responses with the single node's handlers in [`crate::api`].

mod alter_configs;
mod cluster;
mod describe_configs;
mod partitions;
mod security;
mod topics;

#[cfg(test)]
mod tests;

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use corelog_config::broker::Config;
use corelog_core::io::dynamic::DynamicConfigs;
use corelog_core::metadata::command::Mode;
use corelog_core::metadata::record::BrokerId;
use corelog_core::metadata::{Command, Image, Outcome};
use corelog_core::quorum::request::{Request, Response};

use crate::controller::call::ControllerCall;
use crate::limits::{Limit, LogLimit};
use crate::translate::{self, ApiError};

/// Has the controller decide a command, and logs a refusal by one of its limits.
async fn decide(call: &ControllerCall, command: Command) -> Result<Outcome, ApiError> {
    let result = match call.ask(Request::Admin(command)).await? {
        Response::Admin(result) => result,
        other => unreachable!("a command has the response {other:?}"),
    };
    if let Some((limit, why)) = result.as_ref().map_or_else(Limit::of_refusal, Limit::of_outcome) {
        call.log_limit(limit, why);
    }
    result.map_err(|refusal| translate::command(&refusal))
}

/// The controller's settings with the dynamic configs over them.
fn live_config(call: &ControllerCall, image: &Image) -> Arc<Config> {
    let dynamic = DynamicConfigs::of(image, BrokerId(call.config.node_id));
    Arc::new(call.config.restore_dynamic(&dynamic.cluster, &dynamic.own).0)
}

fn mode(validate_only: bool) -> Mode {
    if validate_only { Mode::ValidateOnly } else { Mode::Apply }
}

/// Lets the executor run other tasks, such as heartbeats, between the elements of a long request.
async fn yield_now() {
    let mut has_yielded = false;
    poll_fn(move |context| {
        if has_yielded {
            return Poll::Ready(());
        }
        has_yielded = true;
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
