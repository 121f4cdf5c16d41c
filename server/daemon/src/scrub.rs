//! The thread of the background scrub. It sends the requests of a [`Pass`] to the shards, which do
//! the reading, and stores the cursor.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};
use std::{fs, thread};

use corelog_core::id::Timestamp;
use corelog_core::io::request::{Reply, Request};
use corelog_core::io::verify::{Verified, Verify};
use corelog_core::log::ReadError;
use corelog_core::scrub::schedule::{Cursor, Pass, ScrubbedLog};
use corelog_metrics::monitor::Monitor;
use corelog_security::clock::now_ms;
use tokio::runtime;
use tokio::time::sleep;

use super::refusal::Refusal;

/// In the metadata directory. Without a readable one, a new pass begins.
const CURSOR_FILE: &str = "scrub.cursor";

/// The pause before a retry, and the most progress that a restart loses.
const PAUSE: Duration = Duration::from_secs(1);

/// Failed requests after which the rest of a log waits for the next pass.
const TRIES: u32 = 5;

/// Starts the thread, unless the period is 0.
///
/// # Errors
/// No thread can be started.
pub(crate) fn start(period_ms: u64, monitor: Arc<Monitor>) -> Result<(), Refusal> {
    if period_ms == 0 {
        return Ok(());
    }
    let started =
        runtime::Builder::new_current_thread().enable_time().build().and_then(|runtime| {
            let run = move || runtime.block_on(run(period_ms, &monitor));
            thread::Builder::new().name("corelog-scrub".to_owned()).spawn(run)
        });
    started.map(drop).map_err(|error| {
        let remedy = "see what limits this process, such as its container";
        Refusal::new(format!("the thread of the scrub cannot start: {error}"), remedy)
    })
}

/// Returns when the broker stops.
async fn run(period_ms: u64, monitor: &Monitor) -> Option<()> {
    let (path, shards): (PathBuf, usize) = loop {
        sleep(PAUSE).await;
        if let Some(identity) = monitor.identity() {
            break (identity.directories[0].path.join(CURSOR_FILE), identity.shards.len());
        }
    };
    let mut stored = fs::read_to_string(&path).ok().and_then(|text| Cursor::parse(&text));
    loop {
        let cursor = stored.take().unwrap_or_else(|| Cursor::new(now()));
        let mut pass = Pass::new(cursor, survey(monitor, shards).await?, period_ms, now());
        scrub(&mut pass, monitor, &path).await?;
        sleep(Duration::from_millis(pass.left_ms(now())).max(PAUSE)).await;
    }
}

async fn scrub(pass: &mut Pass, monitor: &Monitor, path: &Path) -> Option<()> {
    let (mut stored, mut bytes, mut damaged, mut skipped) = (Instant::now(), 0, 0, 0);
    while let Some(request) = pass.request() {
        let began = Instant::now();
        let verified = verify(monitor, request).await?;
        match &verified {
            Ok(one) => (bytes, damaged) = (bytes + one.bytes, damaged + one.damage.len()),
            Err(_) => skipped += 1,
        }
        let pause = Duration::from_micros(pass.advance(verified.as_ref().ok(), now()));
        let is_last = pass.request().is_none();
        if is_last || stored.elapsed() + pause >= PAUSE {
            store(path, pass.cursor());
            stored = Instant::now();
        }
        if is_last && pass.left_ms(now()) == 0 {
            tracing::warn!(
                bytes,
                damaged,
                skipped,
                "the scrub has finished a pass late; unless the broker was down, raise \
                 `log.scrub.period.ms`"
            );
        } else if is_last {
            tracing::info!(bytes, damaged, skipped, "the scrub has finished a pass");
        }
        sleep(pause.saturating_sub(began.elapsed())).await;
    }
    Some(())
}

async fn verify(monitor: &Monitor, request: Verify) -> Option<Result<Verified, ReadError>> {
    for _ in 0..TRIES {
        match monitor.request(0, Request::Verify(request)).await? {
            Reply::Verify(Err(ReadError::Moved | ReadError::Offline)) => sleep(PAUSE).await,
            Reply::Verify(result) => return Some(result),
            other => panic!("a verification is answered with {other:?}"),
        }
    }
    Some(Err(ReadError::Offline))
}

async fn survey(monitor: &Monitor, shards: usize) -> Option<Vec<ScrubbedLog>> {
    let mut logs = Vec::new();
    for shard in 0..shards {
        let mut next = Some(0);
        while let Some(from) = next {
            let reply = monitor.request(shard, Request::Survey(from)).await?;
            let Reply::Survey(page, rest) = reply else { panic!("a survey gets {reply:?}") };
            for log in page {
                logs.push(ScrubbedLog {
                    partition: log.partition,
                    end: log.log_end,
                    bytes: log.bytes,
                });
            }
            next = rest;
        }
    }
    Some(logs)
}

/// One write of a fixed length in place: it needs no free space, and the next barrier syncs it.
fn store(path: &Path, cursor: Cursor) {
    let line = format!("{:99}\n", cursor.to_string());
    let file = fs::File::options().write(true).create(true).truncate(false).open(path);
    if let Err(error) = file.and_then(|mut file| file.write_all(line.as_bytes())) {
        static WARNING: Once = Once::new();
        WARNING.call_once(|| {
            let path = path.display();
            tracing::warn!(%path, %error, "cannot store the scrub's progress");
        });
    }
}

fn now() -> Timestamp {
    Timestamp(now_ms())
}
