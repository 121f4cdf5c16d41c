//! `corelog topic purge`: writes the order into the metadata, and waits until the keeper has
//! removed it. The leaders and the keeper delete the objects, also if this job ends.

use std::time::Duration;

use corelog_base::id::{TopicId, TopicPartition};
use corelog_metadata::metadata::Image;
use corelog_metadata::metadata::tiering::TieringCommand;
use corelog_metadata::settings::cluster::reads_history;
use corelog_metadata::tiered::restores::Restore;
use corelog_metadata::tiered::{self, purge};
use corelog_remote::catalog::needs_no_purge;
use corelog_remote::keys;
use corelog_remote::manifest::RemoteManifest;
use corelog_remote::past::DeletedTopic;
use tokio::time::{sleep, timeout};

use super::bucket::Bucket;
use super::catalog::{self, Known};
use super::context::{Context, all, random};
use super::listing::{self, not_found};
use super::metadata::command;
use crate::error::{Error, Result};
use crate::listing::{PurgeOrder, Purged};
use crate::plan::some;

const POLL: Duration = Duration::from_millis(20);

/// The purges that one command to the controller orders.
const AT_ONCE: usize = 500;

pub(super) async fn run(cx: &Context, order: &PurgeOrder) -> Result<Purged> {
    let owner = listing::read_cluster(cx).await?.map(|cluster| cluster.owner);
    if owner.is_none() || tiered::owner(&*cx.image().await?) != owner.as_deref() {
        let why = "the store is not known to be this cluster's; see `corelog cluster status`";
        return Err(Error::Final(why.to_owned()));
    }
    let image = catalog::settled_image(cx, order.name.as_deref()).await?;
    let topics = find(cx, &image, order).await?;
    if !reads_history(&image) && topics.iter().any(|topic| topic.deleted.is_none()) {
        let why = "the cluster keeps no history of live topics; `corelog cluster status` says why";
        return Err(Error::Final(why.to_owned()));
    }
    let (rows, stays) = (listing::rows(cx, &topics).await?, stays(&image, &topics));
    let mut purged = Purged { dry_run: cx.order.dry_run, topics: rows, pending: Vec::new(), stays };
    if purged.dry_run {
        return Ok(purged);
    }
    cx.step("purging", 0);
    let mut numbers = Vec::new();
    for some in topics.chunks(AT_ONCE) {
        numbers.extend(give_order(cx, &image, some).await?);
    }
    let is_pending = |image: &Image| {
        let goes_on = |id| image.topic_by_id(id).is_some() || purge::takes_all(image, id);
        topics.iter().any(|it| purge::pending(image, it.id).is_some() && goes_on(it.id))
    };
    wait(cx, Duration::from_millis(order.timeout_ms), |image| !is_pending(image)).await?;
    let image = cx.image().await?;
    let pending =
        all(topics.iter().zip(numbers).map(|(it, number)| pending(cx, &image, it, number))).await?;
    purged.pending = pending.into_iter().flatten().collect();
    Ok(purged)
}

/// The topics of an order, with those of which an earlier purge has left only a part.
async fn find(cx: &Context, image: &Image, order: &PurgeOrder) -> Result<Vec<Known>> {
    let parse = |text: &String| {
        TopicId::parse(text).ok_or_else(|| Error::Final(format!("{text:?} is no topic id")))
    };
    let (name, id) = (order.name.as_deref(), order.id.as_ref().map(parse).transpose()?);
    let Some(wanted) = order.id.as_deref().or(name) else {
        return Err(Error::Final("a purge needs the name or the id of a topic".to_owned()));
    };
    let is_gone = |one: TopicId| id.is_none_or(|id| id == one) && image.topic_by_id(one).is_none();
    let mut topics = catalog::kept(cx, name, is_gone).await?;
    for (topic, _) in purge::all(image).filter(|(topic, _)| is_gone(*topic)) {
        let had = purge::name(image, topic).map(str::to_owned);
        let had = had.filter(|had| name.is_none_or(|name| name == had));
        if let Some(name) = had.filter(|_| topics.iter().all(|known| known.id != topic)) {
            let record = DeletedTopic { name, deleted: cx.host.now(), ..DeletedTopic::default() };
            topics.push(Known::deleted(topic, record, None));
        }
    }
    let live = id.map_or_else(|| image.topic(wanted), |id| image.topic_by_id(id));
    if let Some(topic) = live.filter(|topic| name.is_none_or(|name| *topic.name == *name)) {
        topics.push(catalog::live(cx, topic).await?);
    }
    match (name, id) {
        _ if !topics.is_empty() => Ok(topics),
        (Some(name), Some(id)) => Err(not_found(&format!("{name} with the id {id}"))),
        (_, Some(id)) => Err(not_found(&format!("with the id {id}"))),
        _ => Err(not_found(wanted)),
    }
}

/// Returns the numbers of the purges once this broker's metadata have them, or have had them.
async fn give_order(cx: &Context, image: &Image, topics: &[Known]) -> Result<Vec<u64>> {
    let numbers =
        Vec::from_iter(topics.iter().map(|it| purge::next(image, it.id, random() as u64)));
    let config = |(it, number): (&Known, &u64)| {
        (purge::key(it.id, *number), Some(purge::value(&it.name, it.deleted.is_none())))
    };
    let configs = Vec::from_iter(topics.iter().zip(&numbers).map(config));
    let first = configs[0].0.clone();
    command(cx, TieringCommand::SetConfigs(configs)).await?;
    // The keeper is this broker, and takes a purge up only at its next tick. Should this job miss
    // the whole purge, then a missing config means that it is over.
    wait(cx, Duration::from_secs(10), |image| image.tiering_configs().contains_key(&first)).await?;
    Ok(numbers)
}

/// Waits until the metadata have a change, or the time is over.
async fn wait(cx: &Context, longest: Duration, has: impl Fn(&Image) -> bool) -> Result<()> {
    let changed = async {
        while !has(&*cx.image().await?) {
            sleep(POLL).await;
        }
        Ok(())
    };
    timeout(longest, changed).await.unwrap_or(Ok(()))
}

/// What is left to do for a topic. The store is asked, since a deletion may fail to delete.
async fn pending(cx: &Context, image: &Image, topic: &Known, own: u64) -> Result<Option<String>> {
    let (number, Known { id, name, .. }) = (purge::pending(image, topic.id), topic);
    if image.topic_by_id(*id).is_none() {
        if topic.deleted.is_none() {
            let text = format!("{name} was deleted meanwhile, and is kept; purge it again");
            return Ok(number.map(|_| text));
        }
        let left = Bucket(cx).list(&id.to_string()).await?.len();
        let text = format!("the deleted topic {name} still has {left} objects in {id}/");
        return Ok((left > 0 || number.is_some()).then_some(text));
    }
    let is_open = |partition: TopicPartition| async move {
        let found = Bucket(cx).get(&keys::manifest(partition)).await?;
        let manifest = found.map(|bytes| RemoteManifest::decode(partition, &bytes?));
        let is_done = manifest.is_none_or(|it| {
            let confirmed = own..=number.unwrap_or(u64::MAX);
            it.is_ok_and(|one| confirmed.contains(&one.purged) || needs_no_purge(&one, image))
        });
        Ok((!is_done).then(|| partition.index.0.to_string()))
    };
    let open = all(listing::partitions(topic).map(is_open)).await?;
    let open = Vec::from_iter(open.into_iter().flatten());
    let text = format!("the leaders have yet to purge these partitions of {name}: {}", some(&open));
    Ok((!open.is_empty()).then_some(text))
}

fn stays(image: &Image, topics: &[Known]) -> Vec<String> {
    let live =
        topics.iter().filter(|topic| topic.deleted.is_none()).map(|Known { name, .. }| {
            format!(
                "the records that the live topic {name} still has, with their copy in the store"
            )
        });
    let is_copy = |id| {
        Restore::of(image, id).is_some_and(|copy| topics.iter().any(|it| it.id == copy.source))
    };
    let copies = image.topics().filter(|one| is_copy(one.id));
    let copies = Vec::from_iter(copies.map(|one| &*one.name));
    let copies = (!copies.is_empty()).then(|| format!("the restored topics {}", some(&copies)));
    let always = [
        "any deleted topic that was restored from it under another name: the store does not know \
         its source, so find it with `corelog topic history`, and purge it too",
        "the topic's name and configs in snapshots of the metadata, and its groups' offsets",
        "the copies of mirrors, and the earlier versions in a versioned bucket",
    ];
    live.chain(copies).chain(always.map(str::to_owned)).collect()
}
