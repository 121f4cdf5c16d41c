//! The task that reads local logs' bounds, open transactions and last records, many at a time.

use std::collections::HashMap;
use std::sync::Arc;

use corelog_client::nonblocking::{Client, EARLIEST, Error, LATEST, Target};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_producers::{DescribeProducersRequest, TopicRequest};
use corelog_wire::messages::fetch::{FetchRequest, FetchResponse};

use super::budget::Budget;
use super::partition::Located;
use super::place::{self, Id, Place, UNANSWERED};
use super::problems;
use super::sample::Search;
use super::table::{Shared, Table};

const PARTITIONS_MAX: usize = 250;
const READ_BYTES: usize = 1 << 20;

type Progress = Result<(Located, Search), String>;

pub(super) async fn run(shared: Arc<Shared>) {
    loop {
        let (ids, places, belows) = take(&mut shared.table());
        if ids.is_empty() {
            shared.signals.locate.notified().await;
            continue;
        }
        let logs =
            Box::pin(locate(&shared.local, &shared.budget, Target::Any, &places, &belows)).await;
        let logs = logs.unwrap_or_else(|error| vec![Err(error.to_string()); ids.len()]);
        let mut table = shared.table();
        for ((id, below), log) in ids.into_iter().zip(belows).zip(logs) {
            table.update(id, |slot, now| match log {
                _ if slot.machine.to_locate() != Some(below) => {}
                Ok(log) => slot.machine.locate(&log, now),
                Err(why) => slot.machine.blocked(problems::blocked("read its copy", why), now),
            });
        }
    }
}

fn take(table: &mut Table) -> (Vec<Id>, Vec<Place>, Vec<i64>) {
    let due = std::iter::from_fn(|| table.to_locate.pop_first()).filter_map(|id| {
        let slot = table.slots.get(&id).filter(|slot| !slot.is_appending)?;
        Some((id, slot.local.clone(), slot.machine.to_locate()?))
    });
    due.take(PARTITIONS_MAX).collect()
}

/// Describes logs of one leader, each with its last record before an offset.
pub(super) async fn locate(
    local: &Client,
    budget: &Arc<Budget>,
    leader: Target<'_>,
    places: &[Place],
    belows: &[i64],
) -> Result<Vec<Result<Located, String>>, Error> {
    let starts = local.call(leader, &place::offsets_request(places, EARLIEST)).await?;
    let ends = local.call(leader, &place::offsets_request(places, LATEST)).await?;
    let mut producers = HashMap::new();
    for topic in local.call(leader, &producers_request(places)).await?.topics {
        for one in topic.partitions {
            let open = one.active_producers.iter().filter(|one| one.current_txn_start_offset >= 0);
            let open = Vec::from_iter(open.map(|one| one.producer_id));
            let open =
                if one.error_code == ErrorCode::None { Ok(open) } else { Err(one.error_code) };
            producers.insert((topic.name.clone(), one.partition_index), open);
        }
    }
    let mut logs: Vec<Progress> = Vec::new();
    for (at, bounds) in place::bounds(places, [starts, ends]).into_iter().enumerate() {
        let log = bounds.and_then(|(start, end)| {
            let open = producers.remove(&places[at].key()).unwrap_or(Err(UNANSWERED))?;
            Ok((Located { start, end, sample: None, open }, Search::new(start, end, belows[at])))
        });
        logs.push(log.map_err(|code| code.name().to_owned()));
    }
    let mut connection = None;
    while let Some(request) = read_request(places, &logs) {
        let connection = match &mut connection {
            Some(open) => open,
            unopened => unopened.insert(local.dedicated(leader).await?),
        };
        let version = connection.version::<FetchRequest>()?;
        let charge = |size| budget.charge(size);
        let (response, _memory) = connection.call_admitted(&request, version, charge).await?;
        advance(places, &mut logs, &response);
    }
    let found = |(log, search): (Located, Search)| Located { sample: search.found(), ..log };
    Ok(logs.into_iter().map(|log| log.map(found)).collect())
}

fn producers_request(places: &[Place]) -> DescribeProducersRequest {
    let topic = |name, _, partition_indexes| TopicRequest { name, partition_indexes };
    let topics = place::by_topic(places.iter().map(|place| (place, place.index)), topic);
    DescribeProducersRequest { topics }
}

fn read_request(places: &[Place], logs: &[Progress]) -> Option<FetchRequest> {
    let wanted = places
        .iter()
        .zip(logs)
        .filter_map(|(place, log)| Some((place, log.as_ref().ok()?.1.offset()?, READ_BYTES)));
    let (topics, max_bytes) = (place::fetch_topics(wanted), READ_BYTES as i32);
    let probe = FetchRequest { is_probe: true, ..Default::default() };
    let request = FetchRequest { topics, max_bytes, min_bytes: 1, max_wait_ms: 500, ..probe };
    (!request.topics.is_empty()).then_some(request)
}

fn advance(places: &[Place], logs: &mut [Progress], response: &FetchResponse) {
    let mut answers = HashMap::new();
    for topic in &response.responses {
        answers.extend(
            topic.partitions.iter().map(|one| ((topic.topic_id, one.partition_index), one)),
        );
    }
    let is_empty = !answers.values().any(|one| place::has_batch(&place::records(one)));
    for (place, log) in places.iter().zip(logs) {
        let Ok((_, search)) = log else { continue };
        let Some(offset) = search.offset() else { continue };
        let answer = answers.get(&(place.topic_id, place.index));
        let records = answer.map(|one| place::records(one)).unwrap_or_default();
        let result = match answer.map_or(UNANSWERED, |one| one.error_code) {
            ErrorCode::None if place::has_batch(&records) => {
                search.read(&records).map_err(|batch| batch.why)
            }
            ErrorCode::None if is_empty => Err(format!("no batch came for offset {offset}")),
            ErrorCode::None => Ok(()),
            code => Err(code.name().to_owned()),
        };
        if let Err(why) = result {
            *log = Err(why);
        }
    }
}
