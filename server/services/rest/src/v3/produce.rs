//! Produce in v3: a stream of records, or a batch.
//!
//! ```text
//! request ──▶ split ──▶ window ──▶ parse, encode, produce ──▶ window ──▶ response
//! ```
//!
//! While one group of a stream's records is produced, the next group arrives. So a lone record is
//! answered at once, and a fast client's records share their batches.

use std::collections::HashSet;
use std::time::Duration;

use axum::body::{Body, BodyDataStream};
use axum::http::StatusCode;
use bytes::Bytes;
use corelog_http_listener::{
    ApiError, FREE_BYTES, Reservation, SIGNATURE_BYTES, Stage, compute, reserve, spawn, text_start,
};
use futures_util::StreamExt;
use serde::Deserialize;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout_at};

use crate::call::{Call, Reply, respond};
use crate::error::{self, Result, bad_request, nested_code};
use crate::json::{self, Bounded, Object};
use crate::produce::check_topic;
use crate::produce::entry::{self, Entry};
use crate::produce::splitter::{Fault, Objects, Splitter};
use crate::window::{Outlet, Window};
use crate::{limits, media, upload};

/// The bytes of a stream's records that wait or are being produced.
const INPUT: usize = 512 << 10;

/// The bytes of a stream's responses that the client has not read.
const OUTPUT: usize = 4 << 20;

/// Records of a stream that are produced together.
const GROUP: usize = 2000;

/// The memory of a record beside its bytes, from the parser to the response.
const RECORD_OVERHEAD: usize = 1024;

/// While the node stops, a stream ends after this pause between two records, or else after a time
/// that leaves room for the last responses.
const LAST_PAUSE: Duration = Duration::from_millis(250);
const LAST_TIME: Duration = Duration::from_secs(2);

/// Records with the end of each, or the error that ends a stream.
type Piece = Result<(Bytes, Vec<usize>)>;

pub(crate) async fn stream(call: Call) -> Reply {
    call.check_json()?;
    check_topic(call.path("topic_name"))?;
    let mut chunks = call.take_body().into_data_stream();
    // Reading also answers `Expect: 100-continue`, which must precede the response.
    let mut first = beginning(&mut chunks).await?;
    let length = call.header("content-length").and_then(|text| text.parse().ok());
    let is_whole = length == Some(first.len());
    first = first.slice(text_start(&first)?..);
    if is_whole && first.iter().all(|byte| b" \t\r\n".contains(byte)) {
        // No record gives no line, and an empty body is not JSON.
        return Ok(respond(StatusCode::OK, media::TEXT, Body::empty()));
    }
    let (outlet, body) = Outlet::new(OUTPUT);
    spawn(async move {
        let call = &call;
        let (sender, receiver) = mpsc::unbounded_channel();
        let reading = async move {
            let ended = tokio::select! {
                ended = split(call, first, chunks, &sender) => ended,
                error = stopped(LAST_TIME) => Err(error),
            };
            if let Err(error) = ended {
                let _ = sender.send(Err(error));
            }
            drop(sender);
            std::future::pending::<()>().await;
        };
        tokio::select! {
            result = Box::pin(answer(call, receiver, &outlet)) => {
                if let Err(error) = result {
                    outlet.finish(line(failure(Object::new(), &error)));
                }
            }
            () = reading => {}
        }
    });
    Ok(respond(StatusCode::OK, media::JSON, body))
}

/// The first bytes of a stream: the start of a record, or enough to tell the encoding.
async fn beginning(chunks: &mut BodyDataStream) -> Result<Bytes> {
    let mut first = next(chunks, false, Instant::now()).await?.ok_or_else(|| {
        ApiError::new(error::INVALID_PAYLOAD, "the request has no body; send a JSON object")
    })?;
    while first.len() < SIGNATURE_BYTES
        && !matches!(first.trim_ascii(), [] | [b'{', ..])
        && let Some(more) = next(chunks, true, Instant::now()).await?
    {
        first = [first, more].concat().into();
    }
    Ok(first)
}

/// The next bytes of a stream. `since` is when the last record ended or the present one began.
async fn next(
    chunks: &mut BodyDataStream,
    is_inside: bool,
    since: Instant,
) -> Result<Option<Bytes>> {
    let (limit, what) = match is_inside {
        true => (limits::STREAMED_RECORD, "a record of a stream was incomplete"),
        false => (limits::IDLE, "a stream had no record"),
    };
    let late = |_| limits::exceeded(408, format!("{what} for {} s", limit.as_secs()));
    let chunk = tokio::select! {
        biased;
        chunk = timeout_at(since + limit, chunks.next()) => chunk.map_err(late)?,
        error = stopped(LAST_PAUSE), if !is_inside => return Err(error),
    };
    chunk.transpose().map_err(|why| bad_request(format!("the body cannot be read: {why}")))
}

async fn stopped(delay: Duration) -> ApiError {
    Stage::Stopping.reached().await;
    sleep(delay).await;
    ApiError::new(error::UNAVAILABLE, "the node is stopping; send further records to another")
}

async fn split(
    call: &Call,
    mut chunk: Bytes,
    mut chunks: BodyDataStream,
    pieces: &mpsc::UnboundedSender<Piece>,
) -> Result<()> {
    let (mut splitter, window) = (Splitter::default(), Window::new(INPUT));
    let (mut since, mut incomplete, mut share) = (Instant::now(), 0, Reservation::default());
    loop {
        // Small parts keep the list of ends small, too.
        for part in chunk.chunks(32 << 10) {
            let was_inside = splitter.is_inside();
            incomplete += part.len();
            if incomplete > FREE_BYTES {
                upload::require_write(call).await?;
            }
            share.grow_to(2 * incomplete).await?;
            let (Objects { text, ends }, fault) = splitter.push(part, limits::RECORDS_BODY);
            if !ends.is_empty() || !was_inside {
                (incomplete, share) = (0, Reservation::default());
                if !ends.is_empty() {
                    let _ = pieces.send(Ok((window.hold(text).await?, ends)));
                }
                since = Instant::now();
            }
            fault.map_or(Ok(()), |fault| Err(refusal(fault)))?;
        }
        chunk = match next(&mut chunks, splitter.is_inside(), since).await? {
            Some(chunk) => chunk,
            None if splitter.is_inside() => return Err(bad_request("the body ends in a record")),
            None => return Ok(()),
        };
    }
}

fn refusal(fault: Fault) -> ApiError {
    match fault {
        Fault::NotAnObject(byte) => bad_request(format!(
            "`{}` stands where a record must begin; send JSON objects with no comma or bracket \
             between them",
            byte.escape_ascii()
        )),
        Fault::TooLong => {
            let message = format!("a record has more than {} MiB", limits::RECORDS_BODY >> 20);
            limits::exceeded(error::TOO_LARGE, message)
        }
    }
}

/// Produces the records, also those of a client that does not wait for its responses.
async fn answer(
    call: &Call,
    mut pieces: mpsc::UnboundedReceiver<Piece>,
    out: &Outlet,
) -> Result<()> {
    let (cluster_id, topic) = (call.path("cluster_id"), call.path("topic_name"));
    while let Some(first) = pieces.recv().await {
        let (mut texts, mut end) = (Vec::new(), Ok(()));
        let mut piece = Some(first);
        while let Some(next) = piece {
            match next {
                Ok((text, ends)) => {
                    let starts = [0].into_iter().chain(ends.iter().copied());
                    texts.extend(starts.zip(&ends).map(|(start, end)| text.slice(start..*end)));
                }
                Err(error) => end = Err(error),
            }
            piece = (texts.len() < GROUP).then(|| pieces.try_recv().ok()).flatten();
        }
        for group in texts.chunks(GROUP) {
            let bytes = group.iter().map(Bytes::len).sum::<usize>();
            let share = reserve(3 * bytes + RECORD_OVERHEAD * group.len()).await?;
            let group = group.to_vec();
            let entries = run(bytes, move || Vec::from_iter(group.iter().map(parse))).await?;
            let mut lines = Vec::new();
            for result in Box::pin(entry::produce(&call.context, topic, entries, bytes)).await {
                lines.append(&mut line(match result {
                    Ok(done) => {
                        done.describe(cluster_id, topic, Object::new().with("error_code", 200))
                    }
                    Err(error) => failure(Object::new(), &error),
                }));
            }
            drop(share);
            out.send(lines).await?;
        }
        end?;
    }
    Ok(())
}

/// Runs a job on `bytes` of JSON where the job holds up no other request.
async fn run<T: Send + 'static>(
    bytes: usize,
    job: impl FnOnce() -> T + Send + 'static,
) -> Result<T> {
    if bytes <= limits::INLINE { Ok(job()) } else { compute(job).await }
}

fn parse(text: &Bytes) -> Result<Entry> {
    let entry = json::parse::<Entry>(text).map_err(|error| match error.code {
        error::UNPROCESSABLE => bad_request(error.message),
        _ => error,
    })?;
    match entry.id {
        Some(_) => Err(bad_request("only an entry of records:batch has an `id`")),
        None => Ok(entry),
    }
}

fn failure(object: Object, error: &ApiError) -> Object {
    object.with("error_code", nested_code(error)).with("message", &error.message)
}

fn line(object: Object) -> Vec<u8> {
    let mut line = object.finish();
    line.extend_from_slice(b"\r\n");
    line
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Batch {
    entries: Option<Bounded<Entry>>,
}

pub(crate) async fn batch(call: Call) -> Reply {
    let (cluster_id, topic) = (call.path("cluster_id"), call.path("topic_name"));
    let body = upload::read(&call).await?;
    if !body.is_empty() {
        call.check_json()?;
    }
    check_topic(topic)?;
    let bytes = body.len();
    let mut share = reserve(3 * bytes).await?;
    let (ids, entries) = run(bytes, move || parse_batch(&body)).await??;
    share.grow_to(3 * bytes + RECORD_OVERHEAD * ids.len()).await?;
    let results = Box::pin(entry::produce(&call.context, topic, entries, bytes)).await;
    let (mut successes, mut failures) = (Vec::new(), Vec::new());
    for (id, result) in ids.iter().zip(results) {
        let object = Object::new().with("id", id);
        match result {
            Ok(done) => successes.push(done.describe(cluster_id, topic, object)),
            Err(error) => failures.push(failure(object, &error)),
        }
    }
    let body = Object::new()
        .with_json("successes", &json::array(successes)?)
        .with_json("failures", &json::array(failures)?);
    call.reply(StatusCode::MULTI_STATUS, body.finish())
}

fn parse_batch(body: &[u8]) -> Result<(Vec<String>, Vec<Result<Entry>>)> {
    let invalid = |message: &str| ApiError::new(error::INVALID_BATCH, message);
    let batch = json::parse::<Batch>(body).map_err(|error| match error.code {
        error::INVALID_PAYLOAD => invalid(&error.message),
        _ => error,
    })?;
    let entries = batch.entries.unwrap_or_default().0;
    if !(1..=limits::BATCH).contains(&entries.len()) {
        let message = format!("`entries` must have 1 to {} records", limits::BATCH);
        return Err(limits::exceeded(error::INVALID_BATCH, message));
    }
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    let ids = entries.iter().map(|entry| {
        let id = entry.id.as_ref().and_then(|id| json::string(id.get()));
        let id = id.filter(|id| (1..=80).contains(&id.len()) && id.bytes().all(is_legal));
        let message = "each entry needs an `id`: a string of 1 to 80 letters, digits, `-` and `_`";
        id.map(String::from).ok_or_else(|| invalid(message))
    });
    let ids = ids.collect::<Result<Vec<_>>>()?;
    if HashSet::<&String>::from_iter(&ids).len() < ids.len() {
        return Err(invalid("two entries have the same `id`"));
    }
    Ok((ids, entries.into_iter().map(Ok).collect()))
}
