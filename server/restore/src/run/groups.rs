//! Restores the offsets of groups and the state of queues, through their coordinators.

use std::collections::BTreeMap;

use bytes::Bytes;
use corelog_client::nonblocking::{Client, Target};
use corelog_coordinator::group::name::partition_of;
use corelog_coordinator::group::record::{Committed, OffsetKey};
use corelog_coordinator::share::ShareKey;
use corelog_coordinator::share::state::record::Progress;
use corelog_metadata::metadata::name::{SHARE_GROUP_STATE, is_internal};
use corelog_remote::manifest::ObjectRef;
use corelog_remote::object::Outcome;
use corelog_wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterSharePartition, AlterShareTopic,
};
use corelog_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use corelog_wire::messages::share_group_state::{
    ReadShareGroupStateSummaryRequest, ReadStatePartition, ReadStateTopic, StateBatch,
    WriteShareGroupStateRequest, WriteStatePartition, WriteStateTopic,
};
use corelog_wire::uuid::Uuid;

use super::archive::Archive;
use super::context::{Context, all};
use super::objects::{Object, Source};
use crate::error::{Error, Result, check};
use crate::plan::as_of::When;
use crate::plan::groups::{Positions, Replay};
use crate::plan::newcomers::Newcomers;
use crate::plan::timeline::batches_until;
use crate::plan::topics::Planned;

/// Partitions in one request.
const PARTITIONS: usize = 200;

type Share = (ShareKey, Progress);

/// Replays the backups of the coordinators' topics.
pub(super) async fn read(cx: &Context, topics: &[Planned], when: When) -> Result<Positions> {
    let internal = || topics.iter().filter(|topic| is_internal(topic.name()));
    let sources = || internal().flat_map(|topic| Source::all(cx, topic));
    cx.step("reading the groups", sources().map(|source| source.log.bytes).sum());
    let parts = all(sources().map(|source| replay(source, topics, when))).await?;
    Ok(Positions::join(parts, &mut cx.report.borrow_mut()))
}

async fn replay(source: Source<'_>, topics: &[Planned], when: When) -> Result<Positions> {
    let has_shares = source.name == SHARE_GROUP_STATE;
    let mut replay = if has_shares { Replay::of_shares() } else { Replay::default() };
    let (mut read, mut open) = (source.log.start, Vec::<Outcome>::new());
    let unknown =
        |why| Error::Final(format!("{}: {why}; use the lost cluster's release", source.name()));
    let take = async |object: Object| {
        if read < object.offsets.start {
            open.iter().for_each(|one| replay.end(one.producer, one.marker.end));
        }
        (read, open) = (object.offsets.end, object.open);
        replay.add(&object.batches, source.log.start).map_err(unknown)
    };
    let listed = source.objects().await?;
    source.download(&listed, take).await?;
    open.iter().for_each(|one| replay.end(one.producer, one.marker.end));
    let mut newcomers = Newcomers::after(source.log, replay.positions(topics), has_shares);
    later(source, listed, when, |batches| newcomers.add(batches).map_err(unknown)).await?;
    Ok(newcomers.positions(topics))
}

/// Passes the batches that were saved after the `listed` objects, up to the restore's time.
async fn later(
    source: Source<'_>,
    mut listed: Vec<ObjectRef>,
    when: When,
    mut take: impl FnMut(&Bytes) -> Result<()>,
) -> Result<()> {
    let mut archive = Archive::open(source.cx, source.name, source.partition).await?;
    if let Some(time) = when.as_of {
        let mut objects =
            archive.resolve(time).await?.map_or_else(Vec::new, |it| it.extended().objects);
        objects.retain(|one| one.end > source.log.end);
        source
            .download(&objects, async |one: Object| take(&batches_until(&one.batches, time)))
            .await
    } else if when.is_ended {
        Ok(())
    } else {
        // Retired objects are older than the listed ones.
        listed.extend(archive.objects().await?.0);
        listed.sort_by_key(|one| one.name);
        source.download_unlisted(&listed, take).await
    }
}

pub(super) async fn write(cx: &Context, positions: Positions) -> Result<()> {
    let Positions { offsets, shares, .. } = positions;
    cx.step("restoring the groups", (offsets.len() + shares.len()) as u64);
    set(cx, &cx.client, &offsets, shares).await
}

/// Sets positions, which `client` must be allowed to change. The offsets are sorted.
pub(super) async fn set(
    cx: &Context,
    client: &Client,
    offsets: &[(OffsetKey, Committed)],
    shares: Vec<Share>,
) -> Result<()> {
    let topics = offsets.chunk_by(|(a, _), (b, _)| a.group == b.group && a.topic == b.topic);
    let parts = topics.flat_map(|topic| topic.chunks(PARTITIONS));
    all(parts.map(|part| cx.retry(async move || commit(cx, client, part).await))).await?;
    let mut queues = BTreeMap::<_, Vec<Share>>::new();
    shares.into_iter().for_each(|one| queues.entry(one.0.group.clone()).or_default().push(one));
    all(queues.into_values().map(|shares| queue(cx, client, shares))).await.map(drop)
}

/// Commits offsets of one group in one topic.
async fn commit(cx: &Context, client: &Client, offsets: &[(OffsetKey, Committed)]) -> Result<()> {
    let partitions = offsets.iter().map(|(key, committed)| OffsetCommitRequestPartition {
        partition_index: key.partition,
        committed_offset: committed.offset.0,
        // Loaded batches have new epochs.
        committed_leader_epoch: -1,
        committed_metadata: Some((*committed.metadata).into()),
    });
    let (OffsetKey { group, topic, .. }, first) = &offsets[0];
    let topics = vec![OffsetCommitRequestTopic {
        name: (**topic).into(),
        topic_id: Uuid(first.topic.expect("a position has its topic's id").0),
        partitions: partitions.collect(),
    }];
    let group = group.as_str();
    let request = OffsetCommitRequest { group_id: group.into(), topics, ..Default::default() };
    let response = client.call(Target::Group(group), &request).await?;
    for one in response.topics.iter().flat_map(|topic| &topic.partitions) {
        check(one.error_code, None, format_args!("group {group}"))
            .inspect_err(|_| client.forget_group(group))?;
    }
    cx.advance(offsets.len() as u64);
    Ok(())
}

/// Restores one share group: its start offsets, and then the delivery states above them.
async fn queue(cx: &Context, client: &Client, mut shares: Vec<Share>) -> Result<()> {
    let image = cx.image().await?;
    shares.sort_by_key(|(key, _)| key.partition);
    let topics = shares.chunk_by(|(a, _), (b, _)| a.partition.topic == b.partition.topic);
    for part in topics.flat_map(|topic| topic.chunks(PARTITIONS)) {
        let Some(topic) = image.topic_by_id(part[0].0.partition.topic) else { continue };
        cx.retry(async || set_starts(client, &topic.name, part).await).await?;
        for share in part.iter().filter(|(_, progress)| !progress.batches.is_empty()) {
            cx.retry(async || set_states(cx, share).await).await?;
        }
        cx.advance(part.len() as u64);
    }
    Ok(())
}

async fn set_starts(client: &Client, topic: &str, shares: &[Share]) -> Result<()> {
    let partitions = shares.iter().map(|(key, progress)| AlterSharePartition {
        partition_index: key.partition.index.0.cast_signed(),
        start_offset: progress.start.0,
    });
    let (group, partitions) = (&*shares[0].0.group, partitions.collect());
    let topics = vec![AlterShareTopic { topic_name: topic.into(), partitions }];
    let request = AlterShareGroupOffsetsRequest { group_id: group.into(), topics };
    let response = client.call(Target::Group(group), &request).await?;
    let what = format!("share group {group}");
    check(response.error_code, response.error_message.as_ref(), &what)
        .inspect_err(|_| client.forget_group(group))?;
    let mut results = response.responses.iter().flat_map(|topic| &topic.partitions);
    results.try_for_each(|one| check(one.error_code, one.error_message.as_ref(), &what))
}

async fn set_states(cx: &Context, (key, progress): &Share) -> Result<()> {
    let image = cx.image().await?;
    let count = image.topic(SHARE_GROUP_STATE).map_or(1, |topic| topic.partitions);
    let at = Target::Leader(SHARE_GROUP_STATE, partition_of(&key.to_string(), count).cast_signed());
    let (topic_id, partition) = (Uuid(key.partition.topic.0), key.partition.index.0.cast_signed());
    let partitions = vec![ReadStatePartition { partition, ..Default::default() }];
    let topics = vec![ReadStateTopic { topic_id, partitions }];
    let request = ReadShareGroupStateSummaryRequest { group_id: (*key.group).into(), topics };
    let (summary, what) = (cx.client.call(at, &request).await?, format!("share state {key}"));
    let summary = summary.results.first().and_then(|topic| topic.partitions.first());
    let summary = summary.ok_or_else(|| Error::Transient(format!("{what}: no response")))?;
    check(summary.error_code, summary.error_message.as_ref(), &what)?;
    let batches = progress.batches.iter().map(|batch| StateBatch {
        first_offset: batch.first.0,
        last_offset: batch.last.0,
        delivery_state: batch.state as i8,
        delivery_count: batch.delivery_count,
    });
    let partitions = vec![WriteStatePartition {
        partition,
        state_epoch: summary.state_epoch,
        leader_epoch: summary.leader_epoch,
        start_offset: progress.start.0,
        delivery_complete_count: progress.delivery_complete_count,
        state_batches: batches.collect(),
    }];
    let topics = vec![WriteStateTopic { topic_id, partitions }];
    let request = WriteShareGroupStateRequest { group_id: request.group_id, topics };
    let response = cx.client.call(at, &request).await?;
    let mut results = response.results.iter().flat_map(|topic| &topic.partitions);
    results.try_for_each(|one| check(one.error_code, one.error_message.as_ref(), &what))
}
