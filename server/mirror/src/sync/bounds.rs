//! Reads where the partitions of a mirror start and end, with one request to each leader.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use corelog_client::nonblocking::{Broker, EARLIEST, LATEST};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};

use super::context::Context;
use super::peer::{Peer, concurrently};
use super::plan::readings::{Bounds, Reading, Readings};
use super::plan::topics::broker;
use crate::report::Problem;

pub(super) const READ_UNCOMMITTED: i8 = 0;
pub(super) const READ_COMMITTED: i8 = 1;
/// A round looks so often whether the copies have caught up, and otherwise leaves that to the next.
const LOOKS: usize = 5;
const PAUSE: Duration = Duration::from_millis(250);

/// Has a reading wait for the copies, and releases the readings that they have passed.
pub(super) async fn hold(
    context: &Context<'_>,
    readings: &mut Readings,
    (reading, at): (Reading, Instant),
) -> Result<(), Problem> {
    let (work, selection) = (context.work, context.work.mirror.selection().ok());
    // A topic may be newer than its copy. One whose original is gone gets nothing more.
    let is_copied = |name: &str| match work.topics.contains_key(name) {
        true => context.followed.contains(name),
        false => {
            !work.sealed.contains_key(name) && selection.as_ref().is_some_and(|it| it.has(name))
        }
    };
    readings.hold(reading, at, list(context.source, is_copied, LATEST, READ_UNCOMMITTED).await?);
    for look in 1..=LOOKS {
        let is_mirrored = |name: &str| context.followed.contains(name);
        let copied = list(context.local, is_mirrored, LATEST, READ_COMMITTED).await?;
        if readings.release(copied) || look == LOOKS {
            break;
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

/// The copies' log start offsets.
pub(super) async fn starts(context: &Context<'_>) -> Bounds {
    let is_mirrored = |name: &str| context.followed.contains(name);
    let listed = list(context.local, is_mirrored, EARLIEST, READ_UNCOMMITTED).await;
    context.tolerate("groups", listed).unwrap_or_default()
}

/// Has an entry for each partition of the wanted topics, also if its leader does not respond.
async fn list(
    peer: &Peer,
    is_wanted: impl Fn(&str) -> bool,
    timestamp: i64,
    isolation_level: i8,
) -> Result<Bounds, Problem> {
    let metadata = peer.metadata(None).await?;
    let (mut bounds, mut led) = (Bounds::new(), BTreeMap::<i32, Vec<ListOffsetsTopic>>::new());
    for topic in &metadata.topics {
        let Some(name) = topic.name.as_ref().filter(|name| is_wanted(name)) else { continue };
        if topic.is_internal && name.starts_with("__") {
            continue;
        }
        for one in &topic.partitions {
            let (partition_index, topics) =
                (one.partition_index, led.entry(one.leader_id).or_default());
            bounds.insert((name.to_string(), partition_index), None);
            let wanted = ListOffsetsPartition { partition_index, timestamp, ..Default::default() };
            match topics.last_mut().filter(|last| last.name == *name) {
                Some(last) => last.partitions.push(wanted),
                None => {
                    topics.push(ListOffsetsTopic { name: name.clone(), partitions: vec![wanted] })
                }
            }
        }
    }
    let mut requests = Vec::<(Broker, ListOffsetsRequest)>::new();
    for one in &metadata.brokers {
        let Some(topics) = led.remove(&one.node_id) else { continue };
        let request =
            ListOffsetsRequest { replica_id: -1, isolation_level, topics, ..Default::default() };
        requests.push((broker(one.node_id, &one.host, one.port), request));
    }
    let mut each = Vec::new();
    for (leader, request) in &requests {
        each.push(peer.attempt(Some(leader), request));
    }
    for topic in concurrently(each).await.into_iter().flatten().flat_map(|it| it.topics) {
        for one in topic.partitions.iter().filter(|one| one.error_code == ErrorCode::None) {
            let key = (topic.name.to_string(), one.partition_index);
            bounds.entry(key).and_modify(|it| *it = (one.offset >= 0).then_some(one.offset));
        }
    }
    Ok(bounds)
}
