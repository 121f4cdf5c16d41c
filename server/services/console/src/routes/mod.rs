//! The console's routes. Only the page's files, `/api/session` and `/api/sso` need no login.

mod command;
mod export;
mod jobs;
mod sign_on;

mod session;

mod reply;

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::{HeaderMap, Method, Uri};
use axum::response::Response;
use axum::routing::{delete, get, post};
use axum::{Router, middleware};
use corelog_http_listener::ApiError;
use tokio::time::sleep;

use crate::console::{Console, Host, Settings};
use crate::{assets, guard};

/// The time for which an ended session may still hold its credentials.
const SWEEP_PAUSE: Duration = Duration::from_secs(60);

/// The console's routes. Each request must have a `Visitor` among its extensions.
///
/// # Panics
/// The calling thread has no runtime.
pub fn router(settings: Settings, host: Host) -> Router {
    let console = Console::new(settings, host);
    tokio::spawn(sweep(console.clone()));
    Router::new()
        .route("/api/session", get(session::show).post(session::log_in).delete(session::log_out))
        .route("/api/sso/start", post(sign_on::start))
        .route("/api/sso/finish", post(sign_on::finish))
        .route("/api/command", post(command::run))
        .route("/api/export", get(export::run))
        .route("/api/export/{ticket}", get(export::outcome))
        .route("/api/jobs", get(jobs::list))
        .route("/api/jobs/{id}", delete(jobs::cancel))
        .method_not_allowed_fallback(async |method: Method| wrong_method(&method))
        .fallback(file)
        .layer(middleware::from_fn(guard::protect))
        .with_state(console)
}

async fn sweep(console: Arc<Console>) {
    loop {
        sleep(SWEEP_PAUSE).await;
        console.sessions().expire(Instant::now());
    }
}

/// Every view of the page has a URL, so every path that is no file and no API is the page.
async fn file(method: Method, uri: Uri, headers: HeaderMap) -> Result<Response, ApiError> {
    let path = uri.path();
    let unknown = || ApiError::new(404, format!("The console has nothing at {path}"));
    if path == "/api" || path.starts_with("/api/") {
        return Err(unknown());
    }
    if method != Method::GET && method != Method::HEAD {
        return Err(wrong_method(&method));
    }
    let name = path.strip_prefix("/assets/").unwrap_or("index.html");
    assets::respond(name, &headers).ok_or_else(unknown)
}

fn wrong_method(method: &Method) -> ApiError {
    ApiError::new(405, format!("This path does not take {method}"))
}
