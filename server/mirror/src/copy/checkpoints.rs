//! The task that loads and saves checkpoints: offsets of the reserved group, with JSON as metadata.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use corelog_client::nonblocking::{Error, Target};
use corelog_metadata::mirror::GROUP;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use corelog_wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics, OffsetFetchResponse,
};
use corelog_wire::text::Str;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::lag::Millis;
use super::partition::Checkpoint;
use super::place::{Id, Place, UNANSWERED, by_topic};
use super::problems;
use super::table::{Shared, Slot, Table};

/// How often a checkpoint is written whose offsets change. A stop is written at once.
const BUSY: Millis = 10_000;
/// How often any other is. No `offsets.retention.minutes` is shorter.
const IDLE: Millis = 50_000;
/// A new leader takes the age of a checkpoint for time that the copy was behind. So that age stays
/// within this part of a compacted topic's [allowance](super::compaction::allowance).
const ALLOWANCE_PARTS: Millis = 10;
const INTERVAL: Duration = Duration::from_secs(2);
const LEAST_PAUSE: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(5);
const PARTITIONS_MAX: usize = 500;

#[derive(Serialize, Deserialize)]
struct Stored {
    /// See [`binding`].
    of: u32,
    #[serde(flatten)]
    checkpoint: Checkpoint,
}

/// What was last written for each partition, and when.
type Saved = HashMap<Id, (Checkpoint, Millis)>;

/// Tells a checkpoint from that of an earlier local topic or adoption, or of another source.
fn binding(slot: &Slot) -> u32 {
    let (origin, adopted) = (slot.origin[..].as_bytes(), slot.adopted[..].as_bytes());
    crc32c::crc32c(&[&slot.local.topic_id.0[..], origin, adopted].concat())
}

pub(super) async fn run(shared: Arc<Shared>) {
    let (mut saved, mut has_warned) = (Saved::new(), false);
    loop {
        let new = Vec::from_iter(
            shared
                .table()
                .slots
                .iter()
                .filter(|one| one.1.machine.is_loading())
                .map(|(id, slot)| (*id, slot.local.clone())),
        );
        for some in new.chunks(PARTITIONS_MAX) {
            Box::pin(load(&shared, some)).await;
        }
        let due = due(&mut shared.table(), &mut saved);
        for some in due.chunks(PARTITIONS_MAX) {
            let result = Box::pin(save(&shared, some, &mut saved)).await;
            let is_known = std::mem::replace(&mut has_warned, result.is_err());
            if let Err(error) = result
                && !is_known
            {
                let mirror = shared.table().work.mirror.name.clone();
                tracing::warn!(%mirror, "cannot save checkpoints, and will try again: {error}");
            }
        }
        sleep(LEAST_PAUSE).await;
        if new.is_empty() {
            let _ = timeout(INTERVAL, shared.signals.checkpoint.notified()).await;
        }
    }
}

/// The metadata of a local group's offset in each partition, or why they cannot be read.
pub(super) async fn metadata(
    shared: &Shared,
    group: &'static str,
    places: &[(Id, Place)],
) -> Vec<Result<Option<Str>, String>> {
    let topics = Some(by_topic(
        places.iter().map(|(_, place)| (place, place.index)),
        |name, topic_id, partition_indexes| OffsetFetchRequestTopics {
            name,
            topic_id,
            partition_indexes,
        },
    ));
    let asked = OffsetFetchRequestGroup { group_id: group.into(), topics, ..Default::default() };
    let request = OffsetFetchRequest { groups: vec![asked], ..Default::default() };
    let code = |response: &OffsetFetchResponse| {
        response.groups.first().map_or(UNANSWERED, |group| group.error_code)
    };
    let result =
        shared.local.with_timeout(TIMEOUT).retrying(Target::Group(group), &request, code).await;
    let mut answers = HashMap::new();
    for topic in result.iter().flat_map(|all| &all.groups).flat_map(|group| &group.topics) {
        answers.extend(
            topic.partitions.iter().map(|one| ((topic.topic_id, one.partition_index), one)),
        );
    }
    let text = |place: &Place| match (answers.get(&(place.topic_id, place.index)), &result) {
        (Some(one), _) if one.error_code == ErrorCode::None => Ok(one.metadata.clone()),
        (Some(one), _) => Err(one.error_code.name().to_owned()),
        (None, Ok(response)) => Err(code(response).name().to_owned()),
        (None, Err(error)) => Err(error.to_string()),
    };
    places.iter().map(|(_, place)| text(place)).collect()
}

async fn load(shared: &Shared, new: &[(Id, Place)]) {
    let texts = metadata(shared, GROUP, new).await;
    let mut table = shared.table();
    for ((id, _), text) in new.iter().zip(texts) {
        table.update(*id, |slot, now| match text {
            Ok(text) => {
                let stored = text.and_then(|text| serde_json::from_str::<Stored>(&text).ok());
                let stored = stored.filter(|stored| stored.of == binding(slot));
                slot.machine.load(stored.map(|stored| stored.checkpoint).unwrap_or_default());
            }
            Err(why) => slot.machine.blocked(problems::blocked("load its checkpoint", why), now),
        });
    }
}

fn due(table: &mut Table, saved: &mut Saved) -> Vec<(Id, Place, Stored)> {
    table.confirm();
    saved.retain(|id, _| table.slots.contains_key(id));
    let due = table.slots.iter().filter_map(|(id, slot)| {
        let new =
            slot.machine.checkpoint().filter(|new| new.contact.is_some() || new.stop.is_some())?;
        let is_cut_off = !table.is_active() || slot.machine.is_unserved();
        let is_due = saved.get(id).is_none_or(|(old, at)| {
            table.now >= at + interval(old, &new, is_cut_off, slot.machine.allowance())
        });
        is_due.then(|| (*id, slot.local.clone(), Stored { of: binding(slot), checkpoint: new }))
    });
    due.collect()
}

/// How long after `old` was written `new` is.
pub(super) fn interval(
    old: &Checkpoint,
    new: &Checkpoint,
    is_cut_off: bool,
    allowance: Option<Millis>,
) -> Millis {
    if (old.stop, old.is_first) != (new.stop, new.is_first)
        || old.caught_up.is_none() && new.caught_up.is_some()
    {
        return 0;
    }
    let has_moved = (old.next, old.source_end) != (new.next, new.source_end);
    // Without the source, this is the last that will be known of it.
    let usual = if has_moved || is_cut_off && old != new { BUSY } else { IDLE };
    allowance.filter(|_| old != new).map_or(usual, |ms| usual.min(ms / ALLOWANCE_PARTS))
}

fn commit_request(due: &[(Id, Place, Stored)]) -> OffsetCommitRequest {
    let partitions = due.iter().map(|(_, place, stored)| {
        let text = serde_json::to_string(stored).expect("numbers and names are JSON");
        let partition = OffsetCommitRequestPartition {
            partition_index: place.index,
            committed_offset: stored.checkpoint.next,
            committed_metadata: Some(text.into()),
            ..Default::default()
        };
        (place, partition)
    });
    let topic =
        |name, topic_id, partitions| OffsetCommitRequestTopic { name, topic_id, partitions };
    OffsetCommitRequest {
        group_id: GROUP.into(),
        topics: by_topic(partitions, topic),
        ..Default::default()
    }
}

async fn save(
    shared: &Shared,
    due: &[(Id, Place, Stored)],
    saved: &mut Saved,
) -> Result<(), Error> {
    let client = shared.local.with_timeout(TIMEOUT);
    let response = client.call(Target::Group(GROUP), &commit_request(due)).await?;
    let mut codes = HashMap::new();
    for topic in &response.topics {
        codes.extend(
            topic
                .partitions
                .iter()
                .map(|one| ((topic.topic_id, one.partition_index), one.error_code)),
        );
    }
    let mut result = Ok(());
    for (id, place, stored) in due {
        match codes.get(&(place.topic_id, place.index)).copied().unwrap_or(UNANSWERED) {
            ErrorCode::None => {
                saved.insert(*id, (stored.checkpoint, shared.now()));
            }
            // The topic has just been sealed or deleted.
            ErrorCode::PolicyViolation | ErrorCode::UnknownTopicId => {}
            code => result = Err(Error::Kafka { code, message: None }),
        }
    }
    result.inspect_err(|_| client.forget_group(GROUP))
}
