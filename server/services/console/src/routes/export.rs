//! `GET /api/export`: the output of a command that reads records or prints an archive, as a
//! download, and how that download has ended.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::{Path, Query, State};
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::http::{HeaderMap, Uri};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use corelog_http_listener::{ApiError, Visitor};
use serde::Deserialize;
use serde_json::json;

use super::reply::json_response;
use crate::commands::Effect;
use crate::console::Console;
use crate::exports::Report;
use crate::launch::{self, Prepared};
use crate::limits::refusal;
use crate::output::Form;
use crate::run::Reader;
use crate::user::{Presence, User};

/// How long the response's head waits for a failure, which can then have a status and a message.
const PATIENCE: Duration = Duration::from_secs(2);
const NAME_CHARS: usize = 255;
const TICKET_BYTES: usize = 64;

#[derive(Deserialize)]
struct Asked {
    args: String,
    #[serde(default)]
    name: String,
    /// The name by which the page asks for the outcome.
    ticket: Option<String>,
}

pub(super) async fn run(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let user = User::require(&console, &visitor, &headers, Presence::Active).await?;
    let Query(Asked { args, name, ticket }) = Query::try_from_uri(&uri)
        .map_err(|error| ApiError::new(400, format!("Send ?args=JSON_ARRAY&name=FILE: {error}")))?;
    let report = match ticket {
        Some(ticket) if ticket.len() > TICKET_BYTES => {
            return Err(ApiError::new(400, format!("A ticket has at most {TICKET_BYTES} bytes")));
        }
        Some(ticket) => console.exports().begin(user.caller.principal.clone(), ticket),
        None => Report::default(),
    };
    let started = start(console, user, args).await;
    let (reader, is_archive) = started.inspect_err(|error| report.end(Err(&error.message)))?;
    let name = if is_archive { archive_name(&name) } else { file_name(&name) };
    let disposition = format!("attachment; filename=\"{name}\"");
    let head = [(CONTENT_TYPE, "application/octet-stream"), (CONTENT_DISPOSITION, &*disposition)];
    Ok((head, reader.into_download(report)).into_response())
}

/// Also returns whether the output is an archive.
async fn start(
    console: Arc<Console>,
    user: User,
    args: String,
) -> Result<(Reader, bool), ApiError> {
    let prepared =
        launch::on_thread(&console, &user, move |console| Prepared::parse(console, &args)).await?;
    let is_archive = prepared.command.is_archive();
    if !is_archive && !console.settings.may_export {
        return Err(refusal(40301, "Exports are off (console.export.enable)".to_owned()));
    }
    if !is_archive && prepared.command.effect() != Effect::ReadsRecords {
        return Err(ApiError::new(400, "Only a command that reads records can be exported"));
    }
    let reader = launch::start(console, user, prepared, Bytes::new(), Form::Raw).await?;
    match reader.early_failure(PATIENCE).await {
        Some(why) => Err(ApiError::new(422, why)),
        None => Ok((reader, is_archive)),
    }
}

/// A ticket is unknown until the browser has begun its download.
pub(super) async fn outcome(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Path(ticket): Path<String>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let user = User::require(&console, &visitor, &headers, Presence::Passive).await?;
    let exports = console.exports();
    Ok(json_response(&match exports.find(&user.caller.principal, &ticket).map(|it| it.get()) {
        None => json!({"state": "unknown"}),
        Some(None) => json!({"state": "running"}),
        Some(Some(Ok(()))) => json!({"state": "complete"}),
        Some(Some(Err(why))) => json!({"state": "failed", "error": why}),
    }))
}

/// Records are anyone's text, so no link may have them saved as a page or a script.
fn file_name(asked: &str) -> String {
    let (stem, extension) = match asked.rsplit_once('.') {
        Some((stem, known @ ("csv" | "json" | "jsonl" | "ndjson" | "txt"))) => (stem, known),
        _ => (asked, "txt"),
    };
    safe_name(stem, extension)
}

fn archive_name(asked: &str) -> String {
    safe_name(asked.strip_suffix(".tar.gz").unwrap_or("corelog-bundle"), "tar.gz")
}

fn safe_name(stem: &str, extension: &str) -> String {
    let is_safe = |one: char| one.is_ascii_alphanumeric() || "._-".contains(one);
    let stem = stem.trim_start_matches('.').chars().take(NAME_CHARS - 1 - extension.len());
    let stem = String::from_iter(stem.map(|one| if is_safe(one) { one } else { '_' }));
    format!("{}.{extension}", if stem.is_empty() { "records" } else { &stem })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_name_is_harmless() {
        for (asked, expected) in [
            ("a.b-c.csv", "a.b-c.csv"),
            ("", "records.txt"),
            ("...jsonl", "records.jsonl"),
            ("../a\"\r\nä.html", "_a____.html.txt"),
        ] {
            assert_eq!(file_name(asked), expected);
        }
        assert_eq!(file_name(&"a".repeat(1000)).len(), NAME_CHARS);
        assert_eq!(archive_name("a/b.tar.gz"), "a_b.tar.gz");
        assert_eq!(archive_name("a.html"), "corelog-bundle.tar.gz");
    }
}
