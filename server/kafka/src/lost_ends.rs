//! Compares the offsets of an OffsetFetch or of a survey of lag with their logs, and lowers those
//! that lie behind lost records. [`lost_end`] decides. An offset whose leader does not answer is
//! returned as it is, and the next fetch asks again.

use std::pin::Pin;
use std::rc::Rc;

use corelog_core::group::lost_end::{self, Evidence};
use corelog_core::group::record::Committed;
use corelog_core::group::request::{CheckedOffset, Reply, Request, TopicOffsets};
use corelog_core::id::{LeaderEpoch, Offset, TopicPartition};
use corelog_core::io::peer::LogBound;
use corelog_core::metadata::Image;
use corelog_metrics::monitor::GroupOffsets;
use corelog_wire::error_code::ErrorCode;

use crate::broker::{AT_ONCE, Broker};
use crate::groups;
use crate::high_watermarks::find_bounds;

/// Milliseconds for which the fetch of a group's offsets waits for leaders and the coordinator.
const WAIT_MS: u64 = 2_000;

/// A fetched offset from before its partition's current leader epoch.
struct Unchecked {
    /// The indexes of its topic and its partition in the reply.
    place: (usize, usize),
    partition: TopicPartition,
    committed: Committed,
    epoch: LeaderEpoch,
    current: LeaderEpoch,
}

/// Checks groups for a survey of lag.
pub(crate) fn check_all(
    broker: Rc<Broker>,
    all: GroupOffsets,
) -> Pin<Box<dyn Future<Output = ()>>> {
    Box::pin(async move {
        for (group, mut found) in all {
            check(&broker, group.as_str(), &mut found).await;
        }
    })
}

/// Corrects `found`, and tells the coordinator.
pub(crate) async fn check(broker: &Broker, group: &str, found: &mut [TopicOffsets]) {
    let image = broker.image();
    let unchecked = unchecked(broker, &image, found).await;
    let deadline = broker.shard.instant().plus_ms(WAIT_MS);
    for portion in unchecked.chunks(AT_ONCE) {
        let asked = Box::pin(ask_leaders(broker, &image, portion));
        let Some(resumed) = broker.shard.until(deadline, asked).await else { return };
        let mut checked = Vec::with_capacity(portion.len());
        for (one, offset) in portion.iter().zip(resumed) {
            let Some(offset) = offset else { continue };
            let topic = &mut found[one.place.0];
            let (index, committed) = &mut topic.partitions[one.place.1];
            let name = (topic.topic.clone(), *index);
            let result = CheckedOffset::new(name, one.committed.clone(), offset, one.current);
            *committed = Some(result.after.clone());
            checked.push(result);
        }
        if !checked.is_empty() {
            broker.shard.until(deadline, Box::pin(store(broker, group, checked))).await;
        }
    }
}

async fn unchecked(broker: &Broker, image: &Image, found: &[TopicOffsets]) -> Vec<Unchecked> {
    let mut all = Vec::new();
    for (at, topic) in found.iter().enumerate() {
        for (within, (index, committed)) in topic.partitions.iter().enumerate() {
            broker.shard.yield_if_needed().await;
            if let Some(committed) = committed
                && let Some((partition, current)) =
                    lost_end::current_epoch(image, &topic.topic, *index)
                && committed.topic.is_none_or(|id| id == partition.topic)
                && let Some(epoch) = committed.unchecked_epoch(current)
            {
                let (place, committed) = ((at, within), committed.clone());
                all.push(Unchecked { place, partition, committed, epoch, current });
            }
        }
    }
    all
}

/// Where the group resumes in each partition, if that can be told now.
async fn ask_leaders(broker: &Broker, image: &Image, all: &[Unchecked]) -> Vec<Option<Offset>> {
    let wanted = all.iter().map(|one| (one.partition, LogBound::EpochEnd(one.epoch)));
    let ends = find_bounds(broker, image, &Vec::from_iter(wanted)).await;
    let (mut resumed, mut beyond) = (vec![None; all.len()], Vec::new());
    for (at, (one, end)) in all.iter().zip(ends).enumerate() {
        match end {
            Ok(end) if end < one.committed.offset => beyond.push((at, end)),
            Ok(_) => resumed[at] = Some(one.committed.offset),
            Err(_) => {}
        }
    }
    if beyond.is_empty() {
        return resumed;
    }
    let wanted = |bound: fn(&Unchecked) -> LogBound| {
        Vec::from_iter(beyond.iter().map(|(at, _)| (all[*at].partition, bound(&all[*at]))))
    };
    let watermarks = find_bounds(broker, image, &wanted(|_| LogBound::HighWatermark)).await;
    let newer = match broker.is_clustered() {
        true => find_bounds(broker, image, &wanted(|it| LogBound::At(it.committed.time))).await,
        false => Vec::new(),
    };
    for (number, (at, epoch_end)) in beyond.into_iter().enumerate() {
        let Ok(high_watermark) = watermarks[number] else { continue };
        let first_newer = match newer.get(number) {
            None => None,
            Some(Ok(offset)) => Some(*offset),
            Some(Err(ErrorCode::OffsetNotAvailable)) => Some(high_watermark),
            Some(Err(_)) => continue,
        };
        let evidence = Evidence { epoch_end, high_watermark, first_newer };
        resumed[at] = evidence.resume_at(all[at].committed.offset);
    }
    resumed
}

async fn store(broker: &Broker, group: &str, checked: Vec<CheckedOffset>) {
    let request = Request::Checked(group.into(), checked.clone());
    let Ok(Reply::Commit(Ok(results))) = groups::ask(broker, group, request).await else { return };
    for (CheckedOffset { topic, partition, before, after }, result) in checked.iter().zip(results) {
        if result.is_ok() && after.offset < before.offset {
            tracing::warn!(
                "group {group:?} falls back from offset {} to {} in {topic}-{partition}, whose log \
                 has lost its end; the group reads the new records at those offsets; look for a \
                 crash under write.caching, an unclean election or a lost disk",
                before.offset,
                after.offset
            );
        }
    }
}
