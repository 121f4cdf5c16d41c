//! Compares an existing local log with the source's, before a mirror adopts it.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use corelog_client::escape::Escaped;
use corelog_client::nonblocking::{Client, EARLIEST, Error, LATEST, Target};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::FetchRequest;

use super::budget;
use super::locator::locate;
use super::partition::Located;
use super::patience;
use super::place::{self, FETCH_BY_NAME, Place, UNANSWERED};
use super::problems::{self, Break};
use super::sample::LAST_DATA;
use crate::batches::{Comparison, Malformed, compare};
use crate::report::Problem;

/// For the markers after the last data record, and whatever the source has in their place.
const TAIL_BYTES: usize = 1 << 20;
/// Enough for an election.
const ATTEMPTS: usize = 10;
const PAUSE: Duration = Duration::from_millis(300);

/// A local log in which no difference from the source's was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verified {
    /// The local high watermark.
    pub end: i64,
    /// Whether the log has never had a record, or the source has the same last data record.
    pub is_proven: bool,
}

/// Fails if the logs differ, if the source is shorter, or if it starts after the local end.
pub async fn verify(
    local: &Client,
    source: &Client,
    topic: &str,
    partition: i32,
) -> Result<Verified, Problem> {
    for _ in 1..ATTEMPTS {
        match Box::pin(attempt(local, source, topic, partition)).await {
            Err(problem) if matches!(&*problem.kind, "blocked" | "stalled") => {}
            result => return result,
        }
        local.forget(topic);
        source.forget(topic);
        tokio::time::sleep(PAUSE).await;
    }
    Box::pin(attempt(local, source, topic, partition)).await
}

async fn attempt(
    local: &Client,
    source: &Client,
    topic: &str,
    index: i32,
) -> Result<Verified, Problem> {
    let place = Place { topic: topic.into(), index, epoch: -1, ..Place::default() };
    let log = Box::pin(describe(local, place.clone(), LAST_DATA)).await?;
    if log.end == 0 {
        return Ok(Verified { end: 0, is_proven: true });
    }
    let [start, end] = Box::pin(bounds(source, &place)).await?;
    if end < log.end {
        return Err(Break::Truncated(end).problem());
    }
    if start > log.end {
        return Err(problems::records_missed(log.end, start));
    }
    let Some(sample) = log.sample.filter(|sample| sample.offset >= start) else {
        return Ok(Verified { end: log.end, is_proven: false });
    };
    // One charge for both, since waiting for a second one could last for ever.
    let bytes = sample.bytes + TAIL_BYTES;
    let charge = |size: usize| budget::of_process().charge(size + bytes);
    let theirs = Box::pin(read(source, &place, sample.offset, bytes, charge)).await;
    let (theirs, _memory) = theirs.map_err(failed)?;
    let ours = Box::pin(read(local, &place, sample.offset, bytes, |_| async {})).await;
    let (ours, ()) = ours.map_err(|why| problems::blocked("read its copy", why))?;
    if !place::has_batch(&ours) || !place::has_batch(&theirs) {
        return Err(problems::stalled(sample.offset, end));
    }
    let remedy = format!("have a sound replica lead {topic}-{index} at the source, and try again");
    let fault = |batch: Malformed| match batch.lacks_memory {
        true => problems::malformed(&batch),
        false => Problem { remedy, ..problems::malformed(&batch) },
    };
    match compare(&ours, &theirs).map_err(fault)? {
        Comparison::Different(offset) => Err(Break::Diverged(offset).problem()),
        result => {
            Ok(Verified { end: log.end, is_proven: result == Comparison::Same(sample.offset) })
        }
    }
}

/// The local offsets after the last data record that the source has too, for two logs that have
/// parted after a common beginning. `None` if the source has deleted what would tell.
pub async fn unmirrored(
    local: &Client,
    source: &Client,
    topic: &str,
    index: i32,
) -> Result<Option<Range<i64>>, Problem> {
    let place = Place { topic: topic.into(), index, epoch: -1, ..Place::default() };
    let log = Box::pin(describe(local, place.clone(), LAST_DATA)).await?;
    let [start, end] = Box::pin(bounds(source, &place)).await?;
    // The last record before `good` is the same on both sides, and that before `bad` is not.
    let (floor, mut common) = (log.start.max(start), None);
    let (mut good, mut bad, mut step) = (floor, log.end.min(end) + 1, 1_i64);
    while good + 1 < bad {
        // The logs usually part near their ends.
        let below = bad.saturating_sub(step).max(good.midpoint(bad));
        step = step.saturating_mul(2);
        let sample = Box::pin(describe(local, place.clone(), below)).await?.sample;
        let Some(sample) = sample.filter(|sample| sample.offset >= floor) else {
            good = below;
            continue;
        };
        let charge = |size: usize| budget::of_process().charge(size);
        let theirs = Box::pin(read(source, &place, sample.offset, sample.bytes, charge)).await;
        let (theirs, _memory) = theirs.map_err(failed)?;
        match sample.compare(theirs).map_err(|batch| problems::malformed(&batch))? {
            Some(Comparison::Same(offset)) => (good, common) = (below, Some(offset + 1)),
            Some(_) => bad = sample.offset + 1,
            None => return Err(problems::stalled(sample.offset, end)),
        }
    }
    let from = common.or((start..=end).contains(&log.start).then_some(log.start));
    Ok(from.map(|from| from..log.end))
}

/// The start and the end of the source's log.
async fn bounds(source: &Client, place: &Place) -> Result<[i64; 2], Problem> {
    let mut bounds = [EARLIEST, LATEST];
    for bound in &mut bounds {
        let listed = source.list_offsets(&[(&*place.topic, place.index)], *bound).await;
        *bound = listed.and_then(|mut all| all.remove(0)).map_err(failed)?;
    }
    Ok(bounds)
}

/// The local log, with its last data record before an offset.
async fn describe(local: &Client, mut place: Place, below: i64) -> Result<Located, Problem> {
    let blocked = |why: String| problems::blocked("read its copy", why);
    place.topic_id = local.topic(&place.topic).await.map_err(|why| blocked(why.to_string()))?.id;
    let leader = Target::Leader(&place.topic, place.index);
    let places = std::slice::from_ref(&place);
    let logs = locate(local, budget::of_process(), leader, places, &[below]).await;
    logs.map_err(|why| blocked(why.to_string()))?.remove(0).map_err(blocked)
}

/// The batches from an offset on, or nothing for now.
async fn read<F: Future>(
    client: &Client,
    place: &Place,
    offset: i64,
    bytes: usize,
    admit: impl FnOnce(usize) -> F,
) -> Result<(Bytes, F::Output), Error> {
    let mut connection = client.dedicated(Target::Leader(&place.topic, place.index)).await?;
    let topics = place::fetch_topics([(place, offset, bytes)]);
    let max_wait_ms = patience::LONGEST_MS;
    let request =
        FetchRequest { topics, min_bytes: 1, max_wait_ms, is_probe: true, ..Default::default() };
    let version = connection.version::<FetchRequest>()?.min(FETCH_BY_NAME);
    let (response, admitted) = connection.call_admitted(&request, version, admit).await?;
    let answer = response.responses.first().and_then(|topic| topic.partitions.first());
    match answer.map_or(UNANSWERED, |answer| answer.error_code) {
        code @ ErrorCode::TopicAuthorizationFailed => Err(Error::Kafka { code, message: None }),
        _ => Ok((answer.map(place::records).unwrap_or_default(), admitted)),
    }
}

fn failed(error: Error) -> Problem {
    error.code().map_or_else(|| problems::unserved(Escaped(error)), problems::refused)
}
