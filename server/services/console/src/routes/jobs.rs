//! `/api/jobs`: a user's own changes, and their cancellation.

use std::sync::Arc;
use std::time::Instant;

use axum::Extension;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::response::Response;
use corelog_http_listener::{ApiError, Visitor};
use serde_json::{Value, json};

use super::reply::json_response;
use crate::console::Console;
use crate::jobs::{self, Job};
use crate::run::Run;
use crate::user::{Presence, User};

pub(super) async fn list(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let user = User::require(&console, &visitor, &headers, Presence::Passive).await?;
    let all = console.jobs();
    let own = Vec::from_iter(all.of(&user.caller.principal, Instant::now()).map(describe));
    Ok(json_response(&json!({"jobs": own})))
}

/// Responds with the job as it was. A job that has ended stays as it is.
pub(super) async fn cancel(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let user = User::require(&console, &visitor, &headers, Presence::Active).await?;
    let all = console.jobs();
    let job = all.of(&user.caller.principal, Instant::now()).find(|job| job.id == id);
    let job = job.ok_or_else(|| ApiError::new(404, "You have no such job on this node"))?;
    if let jobs::State::Running(run) = &job.state {
        run.cancel("Cancelled; what the command has changed so far stays changed");
    }
    Ok(json_response(&describe(job)))
}

fn describe(job: &Job<Arc<Run>>) -> Value {
    let mut value = json!({"id": job.id, "args": job.args, "started": job.started_ms});
    match &job.state {
        jobs::State::Running(run) => value["progress"] = json!(run.last_progress()),
        jobs::State::Ended { exit, progress, .. } => {
            value["progress"] = json!(progress);
            value["exit"] = json!(exit.code);
            if let Some(error) = &exit.error {
                value["error"] = json!(error.message);
                value["kind"] = json!(error.kind);
            }
        }
    }
    value
}
