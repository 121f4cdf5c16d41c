//! The paths, and what each answers. None changes anything.

use std::sync::{Arc, Once};

use axum::Router;
use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use serde::Serialize;

use corelog_metrics::collect::Collector;
use corelog_metrics::prometheus;
use corelog_metrics::report::{Check, Health, Problem};
use corelog_metrics::version::{VERSION, commit};

const PATHS: &str = "Corelog serves /metrics, /healthz, /readyz, /version, /status and /traffic.\n";

/// Paths that need no credentials.
pub(super) const OPEN: [&str; 2] = ["/healthz", "/readyz"];

type Shared = State<Arc<Collector>>;

/// If the listener `authenticates`, the open paths name no partition and no directory.
pub(super) fn router(collector: Collector, authenticates: bool) -> Router {
    Router::new()
        .route("/metrics", get(metrics))
        .route("/healthz", get(alive))
        .route("/readyz", get(move |state, query| ready(state, query, authenticates)))
        .route("/version", get(version))
        .route("/status", get(status))
        .route("/traffic", get(traffic))
        .fallback(|| async { (StatusCode::NOT_FOUND, PATHS) })
        .with_state(Arc::new(collector))
}

async fn metrics(State(collector): Shared) -> Result<Response, Unhealthy> {
    let text = prometheus::text(&collector.scrape_node().await?);
    Ok(([(CONTENT_TYPE, prometheus::CONTENT_TYPE)], text).into_response())
}

/// Fails only for what a restart may cure: a long recovery or stop must not be cut short.
async fn alive(State(collector): Shared) -> Response {
    let stuck = collector
        .ping()
        .await
        .err()
        .filter(|problem| matches!(problem.check, Check::Shards | Check::Controller));
    verdict(stuck.into_iter().collect())
}

async fn ready(
    State(collector): Shared,
    RawQuery(query): RawQuery,
    hides_names: bool,
) -> Result<Response, Unhealthy> {
    let query = query.unwrap_or_default();
    let values = |key: &'static str| query.split('&').filter_map(move |one| one.strip_prefix(key));
    // A probe that was written for an earlier release may have any parameter, and must still pass.
    if values("include=").any(|included| included != Check::Replicas.name()) {
        static WARNING: Once = Once::new();
        WARNING.call_once(|| tracing::warn!("/readyz ignores any `include` but `replicas`"));
    }
    let mut problems = collector.problems().await?;
    if values("include=").any(|included| included == Check::Replicas.name()) {
        problems.extend(collector.replicas_problem().await?);
    }
    for excluded in values("exclude=") {
        problems.retain(|problem| problem.check.name() != excluded);
    }
    if hides_names {
        problems.iter_mut().for_each(hide_names);
    }
    Ok(verdict(problems))
}

fn hide_names(problem: &mut Problem) {
    let fault = match problem.check {
        Check::Directories => "a data directory is offline",
        Check::Disk => "a disk is full, and producers are refused",
        Check::Partitions => "a partition is offline",
        Check::Replicas => {
            problem.reason = "a replica is not in sync yet".to_owned();
            return;
        }
        Check::Running | Check::Shards | Check::Controller | Check::Quorum | Check::Unfenced => {
            return;
        }
    };
    problem.reason = format!("{fault}; `corelog status` names it");
}

async fn version() -> Response {
    let body = serde_json::json!({"name": "corelog", "version": VERSION, "commit": commit()});
    json(StatusCode::OK, &body)
}

async fn status(State(collector): Shared) -> Response {
    json(StatusCode::OK, &collector.status().await)
}

async fn traffic(State(collector): Shared) -> Result<Response, Unhealthy> {
    Ok(json(StatusCode::OK, &collector.traffic().await?))
}

/// A problem that ends a request.
#[derive(Debug)]
struct Unhealthy(Problem);

impl From<Problem> for Unhealthy {
    fn from(problem: Problem) -> Unhealthy {
        Unhealthy(problem)
    }
}

impl IntoResponse for Unhealthy {
    fn into_response(self) -> Response {
        verdict(vec![self.0])
    }
}

fn verdict(problems: Vec<Problem>) -> Response {
    let health = Health::of(problems);
    json(if health.healthy { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }, &health)
}

fn json(status: StatusCode, body: &impl Serialize) -> Response {
    match serde_json::to_string(body) {
        Ok(text) => (status, [(CONTENT_TYPE, "application/json")], text + "\n").into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

#[cfg(test)]
mod tests {
    use corelog_drive::Stop;

    use super::*;
    use corelog_metrics::monitor::Monitor;

    #[test]
    fn a_broker_that_recovers_is_alive_and_not_ready() {
        let state = State(Arc::new(Collector::new(Monitor::new(Stop::new()), "groups", 1)));
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        assert_eq!(runtime.block_on(alive(state.clone())).status(), StatusCode::OK);
        let problem = runtime.block_on(ready(state, RawQuery(None), false)).expect_err("not ready");
        assert_eq!(problem.0.check, Check::Running);
    }
}
