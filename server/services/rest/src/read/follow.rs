//! Follows a topic as server-sent events.

use std::io::Write;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Body;
use corelog_http_listener::{Stage, Tenant, spawn};
use tokio::time::Instant;

use super::cursor::Cursor;
use super::scan::Scan;
use crate::decode::Line;
use crate::error::Result;
use crate::gather::Gathering;
use crate::json::Object;
use crate::limits;
use crate::window::Outlet;

/// The bytes that wait for a slow reader, and those of the records that are fetched meanwhile.
const WINDOW: usize = 256 << 10;

/// The longest silence, and the time between two looks for new partitions.
const KEEP_ALIVE: Duration = Duration::from_secs(5);

/// When a stream ends although the reader is still there.
#[derive(Clone, Copy, Debug)]
pub(super) struct End {
    pub(super) records: usize,
    pub(super) deadline: Option<Instant>,
}

/// The tenant of each stream.
static PLACES: Mutex<Vec<Arc<str>>> = Mutex::new(Vec::new());

/// A stream's entry in [`PLACES`].
struct Place(Arc<str>);

impl Place {
    fn take(tenant: &Arc<str>) -> Result<Place> {
        let mut places = PLACES.lock().expect("a panic ends the process");
        limits::check_room(places.iter().map(|owner| &**owner), tenant, "event streams")?;
        places.push(Arc::clone(tenant));
        Ok(Place(Arc::clone(tenant)))
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut places = PLACES.lock().expect("a panic ends the process");
        let own = places.iter().position(|owner| *owner == self.0);
        places.swap_remove(own.expect("a place is listed"));
    }
}

/// Starts the stream. Its first event has only an id, so that a reader resumes at the start.
pub(super) async fn start(mut scan: Scan, end: End) -> Result<Body> {
    let place = Place::take(&Tenant::current().name())?;
    let (outlet, body) = Outlet::new(WINDOW);
    outlet.send(format!("id: {}\n\n", scan.cursor()).into_bytes()).await?;
    // The first fetch decides the status of a reader without rights.
    let mut first = Gathering::new(end.records, WINDOW);
    scan.poll(&mut first, Duration::from_millis(100)).await?;
    spawn(async move {
        let result = tokio::select! {
            result = Box::pin(follow(scan, first, end, &outlet)) => result,
            () = Stage::Stopping.reached() => Ok(()),
            () = outlet.closed() => Ok(()),
        };
        if let Err(error) = result {
            let json = Object::new().with("error_code", error.code).with("message", error.message);
            outlet.finish([&b"event: error\ndata: "[..], &json.finish(), b"\n\n"].concat());
        }
        drop(place);
    });
    Ok(body)
}

async fn follow(
    mut scan: Scan,
    mut gathering: Gathering,
    mut end: End,
    out: &Outlet,
) -> Result<()> {
    let (mut sent, mut looked) = (Instant::now(), Instant::now());
    loop {
        let mut cursor = scan.cursor().clone();
        let lines = scan.take(&mut gathering).await?;
        drop(gathering);
        end.records -= lines.len();
        let mut rest = &lines[..];
        while !rest.is_empty() || sent.elapsed() >= KEEP_ALIVE {
            let text = match rest.is_empty() {
                true => b": keep-alive\n\n".to_vec(),
                false => events(&mut cursor, &mut rest),
            };
            let _waiting = limits::charge(text.capacity())?;
            out.send(text).await?;
            sent = Instant::now();
        }
        drop(lines);
        if end.records == 0 || end.deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Ok(());
        }
        if looked.elapsed() >= KEEP_ALIVE {
            scan.add_partitions().await?;
            looked = Instant::now();
        }
        let until = end.deadline.into_iter().fold(sent + KEEP_ALIVE, Instant::min);
        gathering = Gathering::new(end.records, WINDOW);
        scan.poll(&mut gathering, until.saturating_duration_since(Instant::now())).await?;
    }
}

/// Takes the first records, and moves the cursor behind them. Each gets an event with its id. An id
/// has every partition and may be far longer than its record, so the text ends after a window.
fn events(cursor: &mut Cursor, lines: &mut &[Line]) -> Vec<u8> {
    let mut text = Vec::new();
    while text.len() < WINDOW
        && let Some(line) = lines.split_off_first()
    {
        cursor.offsets.insert(line.partition, line.offset + 1);
        writeln!(text, "id: {cursor}").expect("memory takes every write");
        text.extend_from_slice(b"data: ");
        text.extend_from_slice(&line.json);
        text.extend_from_slice(b"\n\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_the_place_after_its_record() {
        let line =
            |(partition, offset)| Line { topic: "t".into(), partition, offset, json: "{}".into() };
        let lines = [(1, 4), (0, 9)].map(line);
        let mut few = Cursor { offsets: [(0, 7), (1, 4)].into(), topic_id: None };
        let text = events(&mut few, &mut &lines[..]);
        assert_eq!(text, b"id: 0:7,1:5\ndata: {}\n\nid: 0:10,1:5\ndata: {}\n\n");

        let offsets = (0..1000).map(|index| (index, 0)).collect();
        let lines = Vec::from_iter((0..100).map(|offset| line((0, offset))));
        let (mut many, mut rest) = (Cursor { offsets, topic_id: None }, &lines[..]);
        let mut all = Vec::new();
        while !rest.is_empty() {
            let text = events(&mut many, &mut rest);
            assert!(text.len() < 2 * WINDOW);
            all.extend(text);
        }
        let all = String::from_utf8(all).expect("UTF-8");
        assert_eq!(all.split_terminator("\n\n").count(), lines.len());
        for (index, event) in all.split_terminator("\n\n").enumerate() {
            assert!(event.starts_with(&format!("id: 0:{},1:0,", index + 1)), "event {index}");
        }
    }
}
