//! `/api/sso`: the two halves of a login through the OpenID provider.
//!
//! The provider sends the browser back to the page, and the page posts the code. So both requests
//! come from the console's own origin, carry its strict cookies, and pass the guard like any other.
//! The page alone remembers the view to return to, so no response redirects.

use std::sync::Arc;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::SET_COOKIE;
use axum::response::Response;
use corelog_http_listener::{ApiError, Visitor, read_body};
use serde_json::json;

use super::reply::json_response;
use super::session;
use crate::console::{Console, random_id};
use crate::limits::LOGIN_BYTES;
use crate::sessions::Credentials;
use crate::sso::Sso;
use crate::{cookie, guard};

/// Responds with the provider's URL, and binds the login to this browser.
pub(super) async fn start(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    read_body(body, LOGIN_BYTES).await?;
    let (sso, origin) = check(&console, &headers)?;
    let (url, ticket) = sso.start(origin, &random_id()).await?;
    let mut response = json_response(&json!({"url": url}));
    let cookie = cookie::set(cookie::SIGN_ON, &headers, visitor.scheme(), Some(&ticket));
    response.headers_mut().insert(SET_COOKIE, cookie);
    Ok(response)
}

/// Takes the provider's answer, and opens a session.
pub(super) async fn finish(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    let body = read_body(body, LOGIN_BYTES).await?;
    let (sso, origin) = check(&console, &headers)?;
    let answer = serde_json::from_slice(&body)
        .map_err(|_| ApiError::new(400, r#"Send {"code": ..., "state": ...}"#))?;
    let ticket = cookie::get(cookie::SIGN_ON, &headers).unwrap_or_default();
    let (principal, grant) = sso.finish(origin, ticket, answer).await?;
    let credentials = Credentials::Grant(grant);
    let mut response = session::open(&console, &visitor, &headers, &principal, credentials);
    let cookie = cookie::set(cookie::SIGN_ON, &headers, visitor.scheme(), None);
    response.headers_mut().append(SET_COOKIE, cookie);
    Ok(response)
}

fn check<'a>(
    console: &'a Console,
    headers: &'a HeaderMap,
) -> Result<(&'a Arc<Sso>, &'a str), ApiError> {
    guard::require_json(headers)?;
    let off = || ApiError::new(404, "This console has no single sign-on; see console.oidc.issuer");
    let unknown = || ApiError::new(400, "Single sign-on needs the header Origin; use a browser");
    Ok((console.sso.as_ref().ok_or_else(off)?, session::origin(headers).ok_or_else(unknown)?))
}
