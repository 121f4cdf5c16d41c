//! Finds high watermarks and other offsets of partitions at their leaders, on this broker or on
//! others.

use std::collections::BTreeMap;

use corelog_core::id::{Offset, TopicPartition};
use corelog_core::io::peer::{LogBound, OffsetQuestion, PeerError};
use corelog_core::io::request::{Lookup, LookupReader, Reply, Request, Target};
use corelog_core::log::Isolation;
use corelog_core::metadata::Image;
use corelog_core::metadata::record::BrokerId;
use corelog_wire::error_code::ErrorCode;

use crate::broker::Broker;
use crate::translate;

/// The high watermark of each partition. There are at most [`AT_ONCE`](crate::broker::AT_ONCE).
pub(crate) async fn find(
    broker: &Broker,
    image: &Image,
    partitions: &[TopicPartition],
) -> Vec<Result<Offset, ErrorCode>> {
    let wanted = partitions.iter().map(|partition| (*partition, LogBound::HighWatermark));
    find_bounds(broker, image, &Vec::from_iter(wanted)).await
}

/// The same for any one kind of offset.
pub(crate) async fn find_bounds(
    broker: &Broker,
    image: &Image,
    partitions: &[(TopicPartition, LogBound)],
) -> Vec<Result<Offset, ErrorCode>> {
    let mut found = vec![Err(ErrorCode::LeaderNotAvailable); partitions.len()];
    let (mut local, mut lookups) = (Vec::new(), Vec::new());
    let mut remote: BTreeMap<BrokerId, (Vec<usize>, Vec<OffsetQuestion>)> = BTreeMap::new();
    for (at, &(partition, bound)) in partitions.iter().enumerate() {
        match image.topic_by_id(partition.topic).zip(image.partition(partition)) {
            Some((topic, state)) if broker.is_clustered() && state.leader.0 != broker.id() => {
                let partition = (topic.name.clone(), partition.index.0.cast_signed());
                let epoch = state.epochs.leader;
                let (places, questions) = remote.entry(state.leader).or_default();
                places.push(at);
                questions.push(OffsetQuestion { partition, epoch, bound });
            }
            known => {
                let (target, reader) = match bound {
                    LogBound::HighWatermark => (Target::Latest, LookupReader::Consumer),
                    LogBound::End => (Target::Latest, LookupReader::Follower),
                    LogBound::Start => (Target::Earliest, LookupReader::Follower),
                    LogBound::LocalStart => (Target::EarliestLocal, LookupReader::Follower),
                    LogBound::At(timestamp) => (Target::At(timestamp), LookupReader::Follower),
                    LogBound::EpochEnd(epoch) => (Target::EpochEnd(epoch), LookupReader::Follower),
                };
                let epoch = known.map(|(_, state)| state.epochs.leader);
                let epoch = epoch.filter(|_| bound != LogBound::HighWatermark);
                let isolation = Isolation::ReadUncommitted;
                local.push(at);
                lookups.push(Lookup { partition, epoch, target, isolation, reader });
            }
        }
    }
    let ask = |(leader, (places, questions))| {
        (places, broker.shard.submit(Request::HighWatermarks(leader, questions)))
    };
    let pending: Vec<(Vec<usize>, _)> = remote.into_iter().map(ask).collect();
    for (at, result) in local.into_iter().zip(broker.look_up(lookups).await) {
        let record = result.map_err(translate::read).map(|one| one.record);
        found[at] = record.and_then(|one| Ok(one.ok_or(ErrorCode::OffsetNotAvailable)?.0));
    }
    for (places, pending) in pending {
        let Reply::HighWatermarks(Some(offsets)) = pending.await else { continue };
        for (at, offset) in places.into_iter().zip(offsets) {
            found[at] = offset.map_err(|error| match (error, partitions[at].1) {
                (PeerError::OffsetNotAvailable, LogBound::At(_)) => ErrorCode::OffsetNotAvailable,
                _ => ErrorCode::LeaderNotAvailable,
            });
        }
    }
    found
}
