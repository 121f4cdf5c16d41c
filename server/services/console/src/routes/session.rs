//! `/api/session`: who the user is, the login, and the logout.

use std::sync::Arc;
use std::time::Instant;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::{ORIGIN, SET_COOKIE};
use axum::response::Response;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use corelog_client::nonblocking::Caller;
use corelog_http_listener::{ApiError, LogGate, Visitor, read_body};
use corelog_security::principal::Principal;
use corelog_security::secret::Secret;
use serde::Deserialize;
use serde_json::{Value, json};

use super::reply::json_response;
use crate::console::{Console, random_id};
use crate::limits::LOGIN_BYTES;
use crate::sessions::Credentials;
use crate::user::{Presence, User};
use crate::{cookie, guard};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Login {
    user: Option<String>,
    password: Option<String>,
    token: Option<String>,
}

pub(super) async fn show(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let user = User::find(&console, &visitor, &headers, Presence::Passive).await?;
    Ok(json_response(&describe(&console, &visitor, user.as_ref().map(|user| &user.caller))))
}

pub(super) async fn log_in(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    let body = read_body(body, LOGIN_BYTES).await?;
    guard::require_json(&headers)?;
    if visitor.principal().is_some() {
        return Err(ApiError::new(400, "This console has no login; send the request without one"));
    }
    let credentials = authorization(&body)?;
    let principal = visitor.log_in(credentials.expose()).await?;
    let principal =
        principal.ok_or_else(|| ApiError::new(40101, "The user, password or token is wrong"))?;
    Ok(open(&console, &visitor, &headers, &principal, Credentials::Header(Arc::new(credentials))))
}

/// Replaces the browser's session with a new one.
pub(super) fn open(
    console: &Console,
    visitor: &Visitor,
    headers: &HeaderMap,
    principal: &Principal,
    credentials: Credentials,
) -> Response {
    static LOG: LogGate = LogGate::new();
    let (id, caller) = (random_id(), visitor.admit(principal));
    let mut response = json_response(&describe(console, visitor, Some(&caller)));
    let cookie = cookie::set(cookie::SESSION, headers, visitor.scheme(), Some(&id));
    response.headers_mut().insert(SET_COOKIE, cookie);
    close(console, headers);
    let evicted = console.sessions().open(id, caller.principal, credentials, Instant::now());
    if let Some(principal) = evicted.as_deref().filter(|_| LOG.opens()) {
        tracing::warn!(principal, "ended a session of the console, since too many are open");
    }
    response
}

pub(super) async fn log_out(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    headers: HeaderMap,
) -> Response {
    let caller = visitor.principal().map(|principal| visitor.admit(&principal));
    let mut description = describe(&console, &visitor, caller.as_ref());
    if let Some(Credentials::Grant(grant)) = close(&console, &headers) {
        description["logout_url"] = grant.log_out(origin(&headers)).into();
    }
    let mut response = json_response(&description);
    let cookie = cookie::set(cookie::SESSION, &headers, visitor.scheme(), None);
    response.headers_mut().insert(SET_COOKIE, cookie);
    response
}

fn close(console: &Console, headers: &HeaderMap) -> Option<Credentials> {
    Some(console.sessions().close(cookie::session_id(headers)?)?.credentials)
}

/// The console's URL as the browser has it. The listener has compared it with an allowed `Host`.
pub(super) fn origin(headers: &HeaderMap) -> Option<&str> {
    let origin = headers.get(ORIGIN)?.to_str().ok()?;
    ["http://", "https://"].iter().any(|scheme| origin.starts_with(scheme)).then_some(origin)
}

/// A login as an `Authorization` header. The parser's error is not shown: it may quote a password.
fn authorization(body: &[u8]) -> Result<Secret, ApiError> {
    match serde_json::from_slice(body) {
        Ok(Login { user: Some(user), .. }) if user.contains(':') => {
            Err(ApiError::new(400, "A user whose name has a colon cannot log in over HTTP"))
        }
        Ok(Login { user: Some(user), password: Some(password), token: None }) => {
            Ok(format!("Basic {}", STANDARD.encode(format!("{user}:{password}"))).into())
        }
        Ok(Login { user: None, password: None, token: Some(token) }) => {
            Ok(format!("Bearer {}", token.trim()).into())
        }
        _ => Err(ApiError::new(400, r#"Send {"user": ..., "password": ...} or {"token": ...}"#)),
    }
}

/// A visitor without a login learns only how to log in.
fn describe(console: &Console, visitor: &Visitor, caller: Option<&Caller>) -> Value {
    let (settings, has_login) = (&console.settings, visitor.principal().is_none());
    let (takes_tokens, has_sso) = (visitor.takes_tokens(), console.sso.is_some());
    match caller {
        None => json!({
            "principal": null,
            "has_login": has_login,
            "takes_tokens": takes_tokens,
            "has_sso": has_sso,
        }),
        Some(caller) => json!({
            "principal": &*caller.principal,
            "groups": caller.groups.principals(),
            "has_login": has_login,
            "takes_tokens": takes_tokens,
            "has_sso": has_sso,
            "read_only": settings.is_read_only,
            "may_export": settings.may_export,
            "node_id": settings.node_id,
            "version": settings.version,
            "bootstrap": settings.bootstrap,
            "registry": settings.registry_url,
            "connect": Vec::from_iter(settings.connect_clusters.iter().map(|(name, _)| name)),
        }),
    }
}
