//! Reads records without a consumer instance: a page at a time, or as server-sent events.

mod cursor;
mod follow;
mod scan;

use std::time::Duration;

use axum::http::header::CACHE_CONTROL;
use axum::http::{HeaderValue, StatusCode};
use corelog_http_listener::{ApiError, Stage, charged_body};
use tokio::time::Instant;

use cursor::Cursor;
use scan::{Scan, Source, Start};

use crate::call::{Call, Reply, respond};
use crate::decode::{self, Layout, Shape, View};
use crate::error::{Result, UNAVAILABLE, bad_request};
use crate::gather::Gathering;
use crate::json::Object;
use crate::media::{self, Embedded};
use crate::time::Time;
use crate::{limits, link};

/// The records of a page without `max_records`.
const PAGE: usize = 100;

/// How long a page waits for records that are known to exist, in all and in one poll.
const CATCH_UP: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(100);

const VIEWS: [(&str, View); 5] = [
    ("auto", View::Auto),
    ("schema", View::Registry),
    ("json", View::Exactly(Embedded::Json)),
    ("string", View::Exactly(Embedded::String)),
    ("binary", View::Exactly(Embedded::Binary)),
];

/// Whether each isolation level hides open and aborted transactions.
pub(crate) const ISOLATION_LEVELS: [(&str, bool); 2] =
    [("read_uncommitted", false), ("read_committed", true)];

/// The parameters of a read, which the link to the next page keeps.
const KEPT: [&str; 7] = [
    "format",
    "key_format",
    "isolation_level",
    "max_records",
    "max_bytes",
    "timeout",
    "message_names",
];

pub(crate) async fn records(call: Call) -> Reply {
    call.check_parameters(&[&["offset", "timestamp", "cursor", "follow"][..], &KEPT].concat())?;
    let wants_events = call.accepted().any(|one| one.eq_ignore_ascii_case(media::EVENT_STREAM));
    let follows = call.flag("follow")?.unwrap_or(wants_events);
    let value = call.choice("format", &VIEWS)?.unwrap_or(View::Auto);
    let key = call.choice("key_format", &VIEWS)?.unwrap_or(value);
    let names_messages = call.flag("message_names")?;
    let source = Source {
        context: call.context.clone(),
        topic: call.path("topic_name").to_owned(),
        partition: call.has("partition_id").then(|| call.id("partition_id")).transpose()?,
        layout: Layout { shape: Shape::V3, key, value, names_messages },
        is_read_committed: call.choice("isolation_level", &ISOLATION_LEVELS)?.unwrap_or(true),
    };
    let start = start(&call, follows)?;
    let count = |name| Ok(call.query::<std::num::NonZeroU32>(name)?.map(|n| n.get() as usize));
    let (max_records, max_bytes): (Result<_>, Result<_>) =
        (count("max_records"), count("max_bytes"));
    let (max_records, max_bytes) = (max_records?, max_bytes?.unwrap_or(usize::MAX));
    let timeout = call.query::<u32>("timeout")?.map(|millis| Duration::from_millis(millis.into()));
    let scan = Box::pin(Scan::open(source, &start)).await?;
    if !follows {
        let gathering = Gathering::new(max_records.unwrap_or(PAGE), max_bytes);
        return page(&call, scan, gathering, timeout.unwrap_or_default()).await;
    }
    let deadline = timeout.map(|timeout| Instant::now() + timeout);
    let end = follow::End { records: max_records.unwrap_or(usize::MAX), deadline };
    let events = Box::pin(follow::start(scan, end)).await?;
    let mut response = respond(StatusCode::OK, media::EVENT_STREAM, events);
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    // Or nginx holds the events back.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    Ok(response)
}

fn start(call: &Call, follows: bool) -> Result<Start> {
    let given = [
        call.query::<Cursor>("cursor")?.map(Start::Cursor),
        call.query::<Start>("offset")?,
        call.query::<Time>("timestamp")?.map(|time| Start::Time(time.0)),
    ];
    let mut given = given.into_iter().flatten();
    let first = given.next();
    if given.next().is_some() {
        return Err(bad_request("give only one of the parameters cursor, offset and timestamp"));
    }
    // A browser resumes with the same URL.
    if let Some(id) = call.header("last-event-id").filter(|id| !id.is_empty()) {
        let cursor = id.parse().map_err(|why| bad_request(format!("Last-Event-ID: {why}")))?;
        return Ok(Start::Cursor(cursor));
    }
    Ok(first.unwrap_or(if follows { Start::BeforeEnd(0) } else { Start::Offset(0) }))
}

async fn page(call: &Call, mut scan: Scan, mut gathering: Gathering, timeout: Duration) -> Reply {
    let (began, timeout) = (Instant::now(), timeout.min(limits::READ_WAIT));
    while !gathering.is_full() && !scan.has_caught_up() && began.elapsed() < CATCH_UP {
        scan.poll(&mut gathering, POLL).await?;
    }
    while gathering.records.is_empty() && began.elapsed() < timeout {
        tokio::select! {
            biased;
            polled = scan.poll(&mut gathering, timeout.saturating_sub(began.elapsed())) => polled?,
            () = Stage::Stopping.reached() => {
                return Err(ApiError::new(UNAVAILABLE, "the node is stopping; use another"));
            }
        }
    }
    let lines = scan.take(&mut gathering).await?;
    drop(gathering);
    let cursor = scan.cursor().to_string();
    let kept = KEPT.iter().filter_map(|name| Some((*name, call.text(name)?)));
    let url = format!("{}{}", call.base_url(), call.uri().path());
    let next = link::with_query(&url, kept.chain([("cursor", cursor.as_str())]));
    let own = call.uri().query().map_or_else(|| url.clone(), |query| format!("{url}?{query}"));
    let page = Object::new()
        .with("kind", "KafkaRecordList")
        .with_object("metadata", Object::new().with("self", own).with("next", next))
        .with("cursor", cursor)
        .with("held_back", scan.held_back())
        .with_json("data", &decode::array(&lines));
    drop(lines);
    Ok(respond(StatusCode::OK, media::JSON, charged_body(page.finish())?))
}
