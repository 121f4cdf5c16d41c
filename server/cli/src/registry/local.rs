//! Sends requests to the registry of this process, for a user of the console.

use std::thread::sleep;
use std::time::Duration;

use bytes::Bytes;
use corelog_console::Invocation;
use hyper::header::CONTENT_TYPE;
use hyper::{Method, Request, StatusCode};

use crate::failure::Failure;

/// Stands for the URL in messages.
pub(super) const NAME: &str = "this node's registry";

/// The pauses before the repeats of a request to a busy registry. A person is waiting.
const PAUSES_MS: [u64; 3] = [100, 400, 1000];

/// The request may arrive twice.
pub(super) fn send(
    invocation: &Invocation,
    method: &Method,
    path: &str,
    body: &Bytes,
) -> Result<(StatusCode, Bytes), Failure> {
    let failed = |why: String| Failure::Registry { url: NAME.to_owned(), why };
    let mut pauses = PAUSES_MS.into_iter();
    while !invocation.terminal.is_cancelled() {
        let request = Request::builder().method(method).uri(path);
        let request = request.header(CONTENT_TYPE, "application/json").body(body.clone());
        let request = request.map_err(|error| failed(error.to_string()))?;
        let response = invocation.services.registry(request);
        let response = response.map_err(|error| failed(error.to_string()))?;
        match pauses.next().filter(|_| matches!(response.status().as_u16(), 429 | 503)) {
            Some(pause) => sleep(Duration::from_millis(pause)),
            None => return Ok((response.status(), response.into_body())),
        }
    }
    Err(failed("the command was cancelled".to_owned()))
}
