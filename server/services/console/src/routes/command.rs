//! `POST /api/command`: runs a command, and streams its output as lines of JSON.

use std::sync::Arc;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use corelog_http_listener::{ApiError, Visitor, read_body};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::console::Console;
use crate::guard;
use crate::launch::{self, Prepared};
use crate::limits::{COMMAND_BYTES, TEXT_BYTES, shortened};
use crate::output::Form;
use crate::user::{Presence, User};

/// The second header keeps nginx from holding back a live view.
const HEADERS: [(&str, &str); 2] =
    [("content-type", "application/x-ndjson"), ("x-accel-buffering", "no")];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Asked<'a> {
    #[serde(borrow)]
    args: &'a RawValue,
    input: Option<String>,
    #[serde(default)]
    is_background: bool,
}

pub(super) async fn run(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    let user = User::require(&console, &visitor, &headers, Presence::Passive).await?;
    let body = read_body(body, COMMAND_BYTES).await?;
    guard::require_json(&headers)?;
    let (prepared, input, is_background) =
        launch::on_thread(&console, &user, move |console| parse(console, &body)).await?;
    if !is_background {
        user.renew(&console);
    }
    let reader = launch::start(console, user, prepared, input, Form::Lines).await?;
    Ok((HEADERS, reader.into_body()).into_response())
}

/// The command, its input, and whether the page has sent the command by itself.
fn parse(console: &Console, body: &[u8]) -> Result<(Prepared, Bytes, bool), ApiError> {
    let Asked { args, input, is_background } = serde_json::from_slice(body).map_err(|error| {
        let error = shortened(&error.to_string(), TEXT_BYTES);
        ApiError::new(400, format!(r#"Send {{"args": [...], "input": "..."}}: {error}"#))
    })?;
    let prepared = Prepared::parse(console, args.get())?;
    if prepared.args.iter().take_while(|word| *word != "--").any(|word| word == "--csv") {
        return Err(ApiError::new(400, "This route sends only JSON; use /api/export for --csv"));
    }
    Ok((prepared, input.unwrap_or_default().into(), is_background))
}
