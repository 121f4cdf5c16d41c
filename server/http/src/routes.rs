//! The paths, and what each answers. None changes anything.

use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use serde::Serialize;

use corelog_client::escape;
use corelog_metrics::collect::Collector;
use corelog_metrics::names::Names;
use corelog_metrics::prometheus;
use corelog_metrics::report::{Check, Health, Problem};
use corelog_metrics::version::{VERSION, commit};

const PATHS: &str = "Corelog serves /metrics, /healthz, /readyz, /version, /status and /traffic.\n";

/// Paths that need no credentials.
pub(super) const OPEN: [&str; 2] = ["/healthz", "/readyz"];

type Shared = State<Arc<Collector>>;
type Caller = Extension<Names>;

/// On a node that `is_secured`, the open paths name no partition and no directory. Requests for the
/// other paths carry [`Names`] as an extension.
pub(super) fn router(collector: Collector, is_secured: bool) -> Router {
    Router::new()
        .route("/metrics", get(metrics))
        .route("/healthz", get(alive))
        .route("/readyz", get(move |state, query| ready(state, query, is_secured)))
        .route("/version", get(version))
        .route("/status", get(status))
        .route("/traffic", get(traffic))
        .fallback(|| async { (StatusCode::NOT_FOUND, PATHS) })
        .with_state(Arc::new(collector))
}

async fn metrics(
    State(collector): Shared,
    Extension(names): Caller,
) -> Result<Response, Unhealthy> {
    let text = prometheus::text(&collector.scrape_node().await?, names);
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
    // Ignoring a misspelt check would let a rolling restart go on too early.
    if values("include=").any(|included| included != Check::Replicas.name()) {
        return Ok((StatusCode::BAD_REQUEST, "`include` takes only `replicas`.\n").into_response());
    }
    let mut problems = collector.problems().await?;
    if values("include=").next().is_some() {
        problems.extend(collector.replicas_problem().await?);
    }
    for excluded in values("exclude=") {
        problems.retain(|problem| problem.check.name() != excluded);
    }
    if hides_names {
        problems.iter_mut().for_each(Problem::hide_names);
    }
    Ok(verdict(problems))
}

async fn version() -> Response {
    let body = serde_json::json!({"name": "corelog", "version": VERSION, "commit": commit()});
    json(StatusCode::OK, &body)
}

async fn status(State(collector): Shared, Extension(names): Caller) -> Response {
    let mut status = collector.status().await;
    if names == Names::Hidden {
        status.hide_names();
    }
    json(StatusCode::OK, &status)
}

async fn traffic(
    State(collector): Shared,
    Extension(names): Caller,
) -> Result<Response, Unhealthy> {
    let mut traffic = collector.traffic().await?;
    if names == Names::Hidden {
        traffic.hide_names();
    }
    Ok(json(StatusCode::OK, &traffic))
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
    match serde_json::to_string(body).map(|text| escape::json(&text)) {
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
