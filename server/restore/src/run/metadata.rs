//! The restore's changes of this cluster's metadata.

use std::collections::BTreeMap;

use corelog_base::id::TopicId;
use corelog_client::nonblocking::{LATEST, Target};
use corelog_metadata::metadata::record::ConfigResource;
use corelog_metadata::metadata::tiering::{RestoredTopic, TieringCommand};
use corelog_metadata::metadata::{Image, Record, Topic};
use corelog_metadata::mirror::{NAME, RESTORE, mirror_of};
use corelog_metadata::tiered::grace::Grace;
use corelog_metadata::tiered::{self, RESTORING};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use corelog_wire::uuid::Uuid;

use super::context::{Context, TIMEOUT_MS, all, random};
use crate::error::{Error, Result, check};
use crate::plan::SCHEMAS;
use crate::plan::ownership::not_empty;
use crate::plan::settings::config;
use crate::plan::topics::Planned;

/// The limits of one command.
const RECORDS: usize = 1_000;
const RECORD_BYTES: usize = 256 << 10;
const PARTITIONS: usize = 2_000;

pub(super) async fn command(cx: &Context, command: TieringCommand) -> Result<()> {
    assert!(!cx.order.dry_run, "a dry run writes nothing");
    let attempt = async || match cx.host.command(command.clone()).await {
        Some(decision) => decision.map_err(Error::Final),
        None => Err(Error::Transient("the controller does not respond".to_owned())),
    };
    cx.retry(attempt).await
}

/// Fails if this cluster's own `_schemas` has records.
pub(super) async fn check_schemas(cx: &Context, image: &Image) -> Result<()> {
    let count = image.topic(SCHEMAS).map_or(0, |topic| topic.partitions.cast_signed());
    for index in 0..count {
        let end =
            async || Ok(cx.client.list_offsets(&[(SCHEMAS, index)], LATEST).await?.remove(0)?);
        if cx.retry(end).await? > 0 {
            return Err(Error::Final(not_empty("records in the topic _schemas")));
        }
    }
    Ok(())
}

/// Closes the cluster to clients, and names it as an owner.
pub(super) async fn close(cx: &Context, marker: String) -> Result<()> {
    let owner = format!("{:032x}", random());
    command(cx, TieringCommand::BeginRestore { owner: owner.clone(), marker }).await?;
    cx.image_with(|image| tiered::owner(image) == Some(&*owner)).await.map(drop)
}

pub(super) async fn write(cx: &Context, mut records: &[Record]) -> Result<()> {
    while !records.is_empty() {
        let (mut count, mut bytes) = (0, 0);
        while count < records.len().min(RECORDS) && bytes < RECORD_BYTES {
            (count, bytes) = (count + 1, bytes + records[count].encode().len());
        }
        let batch = records.split_off(..count).expect("they were counted");
        command(cx, TieringCommand::Restore(batch.to_vec())).await?;
    }
    Ok(())
}

/// Replaces the topics that this cluster has made for itself, and creates the others.
pub(super) async fn create(cx: &Context, topics: &[Planned]) -> Result<()> {
    cx.step("creating the topics", topics.len() as u64);
    let image = cx.image().await?;
    for own in image.topics().filter(|topic| topic.is_internal() || *topic.name == *SCHEMAS) {
        if topics.iter().all(|topic| topic.id != own.id) {
            if !own.is_internal() {
                check_schemas(cx, &image).await?;
            }
            delete(cx, own).await?;
        }
    }
    let exists = |image: &Image, topic: &Planned| {
        image.topic_by_id(topic.id).is_some_and(|own| own.partitions >= topic.saved.partitions)
    };
    all(topics.iter().filter(|one| !exists(&image, one)).map(|one| create_one(cx, one))).await?;
    cx.image_with(|image| topics.iter().all(|topic| exists(image, topic))).await.map(drop)
}

pub(super) async fn delete(cx: &Context, topic: &Topic) -> Result<()> {
    let topics = vec![DeleteTopicState { name: None, topic_id: Uuid(topic.id.0) }];
    let request = DeleteTopicsRequest { topics, timeout_ms: TIMEOUT_MS, ..Default::default() };
    let what = format!("deleting this cluster's topic {}", topic.name);
    let attempt = async || {
        let results = cx.client.call(Target::Controller, &request).await?.responses;
        let mut results = results.iter().filter(|one| one.error_code != ErrorCode::UnknownTopicId);
        results.try_for_each(|one| check(one.error_code, one.error_message.as_ref(), &what))
    };
    cx.retry(attempt).await.inspect(|()| cx.client.forget(&topic.name))
}

/// A topic with ever more of its partitions, one for each command that creates it.
pub(super) fn stages(
    topic: &Planned,
    configs: BTreeMap<String, String>,
) -> impl Iterator<Item = RestoredTopic> {
    let total = topic.saved.partitions;
    (0..total).step_by(PARTITIONS).map(move |first| RestoredTopic {
        name: topic.name().into(),
        id: topic.id,
        partitions: total.min(first + PARTITIONS as u32),
        replication_factor: topic.replicas,
        configs: configs.clone().into(),
        leader_epoch: topic.first_epoch,
    })
}

async fn create_one(cx: &Context, topic: &Planned) -> Result<()> {
    for restored in stages(topic, topic.first_configs()) {
        command(cx, TieringCommand::RestoreTopic(restored)).await?;
    }
    cx.advance(1);
    Ok(())
}

/// Starts grace periods. Retention does not run before [`open`].
pub(super) async fn grant(cx: &Context, graces: &[(TopicId, Grace)]) -> Result<()> {
    for some in graces.chunks(RECORDS) {
        let configs = some.iter().map(|(topic, grace)| grace.config(*topic));
        let configs = configs.map(|(name, value)| (name, Some(value))).collect();
        command(cx, TieringCommand::SetConfigs(configs)).await?;
    }
    Ok(())
}

/// Has the keeper treat these topics as deleted, so that the store keeps them for their time.
pub(super) async fn retire(cx: &Context, topics: &BTreeMap<TopicId, String>) -> Result<()> {
    let configs = topics.iter().map(|(id, name)| (tiered::deleted_key(*id), Some(name.clone())));
    for some in Vec::from_iter(configs).chunks(RECORDS) {
        command(cx, TieringCommand::SetConfigs(some.to_vec())).await?;
    }
    Ok(())
}

/// Gives the loaded topics their own configs, starts the mirrors, and admits clients.
pub(super) async fn open(cx: &Context, topics: &[Planned], mirrors: &[Record]) -> Result<()> {
    cx.step("opening the cluster", 0);
    let (image, mut records) = (cx.image().await?, Vec::new());
    for own in image.topics().filter(|topic| mirror_of(topic) == Some(RESTORE)) {
        let at = topics.binary_search_by(|topic| topic.name().cmp(&own.name)).ok();
        let mirror = at.and_then(|at| topics[at].configs.get(NAME));
        records.push(config(ConfigResource::Topic, &own.name, NAME, mirror));
    }
    write(cx, &records).await?;
    write(cx, mirrors).await?;
    command(cx, TieringCommand::SetConfigs(vec![(RESTORING.to_owned(), None)])).await?;
    cx.image_with(|image| !tiered::is_restoring(image)).await.map(drop)
}
