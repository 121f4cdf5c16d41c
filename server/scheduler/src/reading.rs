//! The two loops that fill a timetable.

use std::convert::Infallible;
use std::time::Duration;

use corelog_client::nonblocking::Dedicated;
use corelog_security::clock::now_ms;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::error::Error;
use crate::log::Read;
use crate::partition::{LOOK_INTERVAL, Partition, Run};
use crate::status::Reader;

const FETCH_BYTES: usize = 512 << 10;
/// After a read that has brought nothing, and while no new record may be read.
const PAUSE: Duration = Duration::from_millis(10);
/// The least time between two reads at the end of the log, which would otherwise take one request
/// for each batch that arrives.
const READ_INTERVAL: Duration = Duration::from_millis(10);

/// Reads new records.
pub(crate) async fn follow(run: &Run<'_>) -> Result<Infallible, Error> {
    let (mut connection, mut backlog_end) = (run.partition.log.connect().await?, None);
    loop {
        let Some(from) = run.timetable.borrow().tail() else {
            run.has_read_backlog.set(true);
            sleep(PAUSE).await;
            continue;
        };
        let (began, wait) = (Instant::now(), backlog_end.map_or(Duration::ZERO, |_| LOOK_INTERVAL));
        let Some(read) = read(run, &mut connection, (Reader::New, from), wait).await? else {
            run.has_read_backlog.set(true);
            continue;
        };
        let (Some(stable), tail) = (read.stable(), run.timetable.borrow().tail()) else { continue };
        if tail >= Some(*backlog_end.get_or_insert(stable)) {
            run.has_read_backlog.set(true);
        }
        if tail >= Some(stable) {
            run.partition.status.borrow_mut().read_to_end(read.open_transaction(), Instant::now());
            sleep_until(began + READ_INTERVAL).await;
        }
    }
}

/// Reads the records again that memory has had no room for.
pub(crate) async fn reread(run: &Run<'_>) -> Result<Infallible, Error> {
    let mut connection = None;
    loop {
        let Some(from) = run.timetable.borrow_mut().reread(now_ms()) else {
            connection = None;
            run.partition.status.borrow_mut().read(Reader::Old, None, Instant::now());
            _ = timeout(LOOK_INTERVAL, run.changed.notified()).await;
            continue;
        };
        let connection = match &mut connection {
            Some(open) => open,
            none => none.insert(run.partition.log.connect().await?),
        };
        // The wait is for a new leader whose high watermark lags, and for the object store.
        let read = read(run, connection, (Reader::Old, from), LOOK_INTERVAL).await?;
        if read.is_some_and(|read| read.is_empty()) {
            sleep(PAUSE).await;
        }
    }
}

/// `None` if these offsets cannot be read for now, which must not stop the records in memory.
async fn read(
    run: &Run<'_>,
    connection: &mut Dedicated,
    (reader, from): (Reader, i64),
    wait: Duration,
) -> Result<Option<Read>, Error> {
    let Partition { log, status, memory, .. } = run.partition;
    let portion = run.partition.portion();
    let read = match log.fetch(connection, from, (FETCH_BYTES.min(portion), wait)).await {
        Err(error) if error.concerns_some_offsets() => {
            let why = format!("from offset {from} on, {error}");
            status.borrow_mut().read(reader, Some(why), Instant::now());
            sleep(LOOK_INTERVAL).await;
            return Ok(None);
        }
        other => other?,
    };
    status.borrow_mut().read(reader, None, Instant::now());
    run.timetable.borrow_mut().set_budget(memory.budget.get());
    let gone = read.enter(&mut run.timetable.borrow_mut(), portion)?;
    run.gone.set(run.gone.get() + gone);
    run.start.set(run.start.get().max(read.start()));
    run.publish();
    run.entered.notify_one();
    Ok(Some(read))
}
