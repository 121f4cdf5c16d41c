//! Restores one topic into the running cluster. Each step may be repeated, so a resumed restore
//! starts from the top.

use std::hash::{DefaultHasher, Hasher};
use std::ops::Range;

use corelog_base::id::{Offset, Timestamp, TopicId};
use corelog_metadata::metadata::Image;
use corelog_metadata::metadata::tiering::TieringCommand;
use corelog_metadata::settings::cluster::reads_history;
use corelog_metadata::tiered::grace::{GRACE_MS, Grace};
use corelog_metadata::tiered::restores::{self, Restore, is_unfinished};
use corelog_remote::cluster::TopicObject;

use super::context::{Context, all, random};
use super::load::Load;
use super::metadata::{self, command};
use super::past::{Extent, Past};
use super::{archive, catalog, origin, positions, retention, survey};
use crate::error::{Error, Result};
use crate::order::TopicOrder;
use crate::plan::known::Known;
use crate::plan::positions::Position;
use crate::plan::retention::{Defaults, inherits_any, pin_earlier};
use crate::plan::schedules;
use crate::plan::settings::Settings;
use crate::plan::time;
use crate::plan::topic::{self, Earlier, LOCAL_BYTES};
use crate::plan::topics::{Destination, MIN_ISR, Planned};
use crate::report::{Report, TopicRestored};

struct Plan {
    origin: Restore,
    topic: Planned,
    /// By partition.
    extents: Vec<Extent>,
    /// That of a holding topic's scheduler.
    progress: Vec<Position>,
    /// The source's.
    replicas: u32,
    /// The `retention.ms` that the first day suspends.
    retention_ms: u64,
    /// Until then the source stays well within its keep time, also if no unfinished topic holds it.
    safe_until: Timestamp,
}

pub(super) async fn restore(cx: &Context, order: &TopicOrder) -> Result<TopicRestored> {
    let image = cx.image().await?;
    let earlier = Earlier::of(&image, &cx.order, order).map_err(Error::Final)?;
    archive::check_backups(cx, None).await?;
    if !reads_history(&image) {
        let why =
            "a topic can be restored once all nodes run this release; see `corelog feature list`";
        return Err(Error::Final(why.to_owned()));
    }
    let mut spare_until = None;
    let result = Box::pin(attempt(cx, order, &earlier, &mut spare_until)).await;
    let (image, name) = (cx.image().await?, &order.name);
    let own = image.topic(name).filter(|own| is_unfinished(&own.configs) && !cx.order.dry_run);
    let (Some(own), Err(error)) = (own, &result) else { return result };
    let (Error::Refused(why) | Error::Final(why) | Error::Transient(why)) = error;
    tracing::error!(topic = %name, %why, "the restore of a topic has stopped");
    let is_spare = spare_until.is_some_and(|until| cx.host.now() < until);
    if is_spare && matches!(error, Error::Refused(_)) && remove(cx, own.id).await.is_ok() {
        return result;
    }
    Err(Error::Final(format!(
        "{why}. The topic {name} stays read-only; run the command again, or give up with `corelog \
         topic delete {name}`"
    )))
}

/// Sets `spare_until` if it creates the topic: until then, deleting that topic again loses neither
/// an earlier job's work nor the source.
async fn attempt(
    cx: &Context,
    order: &TopicOrder,
    earlier: &Earlier,
    spare_until: &mut Option<Timestamp>,
) -> Result<TopicRestored> {
    let mut plan = plan(cx, order, earlier.origin()).await?;
    let kept = match earlier {
        Earlier::Unfinished(_, origin) if origin.fingerprint != plan.origin.fingerprint => None,
        Earlier::Unfinished(id, origin) | Earlier::Complete(id, origin) => Some((*id, origin)),
        Earlier::Nothing | Earlier::Orphan(_) => None,
    };
    if let Some((id, origin)) = kept {
        plan.topic.id = id;
        cx.report.borrow_mut().lost.extend(origin.lost.iter().cloned());
    }
    let is_complete = matches!(earlier, Earlier::Complete(..));
    let Restore { source, source_name, time: at, planned, .. } = &plan.origin;
    let saved = plan.topic.logs.iter().map(|log| log.saved).max().unwrap_or(Timestamp::NONE);
    let as_of = at.filter(|at| at != planned);
    let found = match order.groups && !is_complete {
        true => Some(positions::of_topic(cx, *source, source_name, as_of, saved).await?),
        false => None,
    };
    let writes = !cx.order.dry_run && !is_complete;
    if writes {
        // Records of other objects may differ at the same offsets.
        if let (Earlier::Unfinished(id, _) | Earlier::Orphan(id), None) = (earlier, kept) {
            if earlier.origin().is_some() && cx.host.now() >= plan.safe_until {
                let why = "the backup has changed since this restore began, and would expire if it \
                           started over; first restore the topic with --as and another name";
                return Err(Error::Final(why.to_owned()));
            }
            remove(cx, *id).await?;
        }
        *spare_until = kept.is_none().then_some(plan.safe_until);
        create(cx, &plan).await?;
        load(cx, &plan).await?;
    }
    let (image, mut groups) = (cx.image().await?, Vec::new());
    let ranges: Vec<Range<Offset>> = plan.topic.logs.iter().map(|log| log.start..log.end).collect();
    let own = image.topic_by_id(plan.topic.id).filter(|_| writes);
    if let Some(own) = own {
        positions::give_progress(cx, std::mem::take(&mut plan.progress), own, &ranges).await?;
    }
    if let Some(found) = found {
        groups = positions::give(cx, found, own.map(|own| &**own), &ranges).await?;
    }
    if writes {
        open(cx, &plan).await?;
    }
    Ok(TopicRestored { groups, ..report(cx, &image, plan) })
}

/// Reads all that is needed, and so refuses what can be foreseen before the first change.
async fn plan(cx: &Context, order: &TopicOrder, earlier: Option<&Restore>) -> Result<Plan> {
    cx.step("finding the topic", 0);
    let parse = |id: &String| {
        TopicId::parse(id).ok_or_else(|| Error::Final(format!("{id:?} is no topic's id")))
    };
    let (id, asked) = match earlier {
        Some(origin) => (Some(origin.source), origin.time.filter(|at| *at != origin.planned)),
        None => {
            (order.source_id.as_ref().map(parse).transpose()?, cx.order.as_of_ms.map(Timestamp))
        }
    };
    let named = catalog::named(cx, &order.source).await?;
    let known = topic::source(&named, &order.source, id, asked)?;
    let saved =
        known.at(asked).filter(|saved| saved.partitions > 0 && !is_unfinished(&saved.configs));
    let Some(saved) = saved else {
        let why = format!("the store has no complete topic {} of that time", order.source);
        return Err(Error::Refused(format!("{why}; see `corelog topic history`")));
    };
    let now = cx.host.now();
    let mut origin = earlier.cloned().unwrap_or_else(|| Restore {
        source: known.id,
        source_name: order.source.clone(),
        // A live topic goes on changing.
        time: asked.or(known.deleted.is_none().then_some(now)),
        planned: asked.map_or(now, |at| now.max(Timestamp(at.0.saturating_add(1)))),
        ..Restore::default()
    });
    let extents = extents(cx, &origin, known, saved.partitions).await?;
    let mut hasher = DefaultHasher::new();
    extents.iter().for_each(|one| hasher.write_u64(one.hash));
    origin.fingerprint = hasher.finish();
    let image = cx.image().await?;
    let (mut topic, omitted) =
        topic::planned((new_id(), &order.name), &saved, destination(cx, &image));
    topic.logs = extents.iter().map(|one| one.log.clone()).collect();
    pin_defaults(cx, &mut topic, &image, asked.or(known.deleted)).await?;
    let progress = Box::pin(schedule(cx, &mut topic, &saved, &origin)).await?;
    let brokers = retention::brokers(cx).await?;
    let defaults =
        Defaults::new(&Default::default(), Settings { old: &image, new: &image }, &brokers);
    let report = &mut *cx.report.borrow_mut();
    let graces = defaults.graces(std::slice::from_ref(&topic), now, report);
    describe(&topic, &saved, &omitted, known, report);
    let retention_ms = graces.first().map_or(u64::MAX, |(_, grace)| grace.retention_ms);
    let safe_until = topic::safe_until(known.expires, asked, cx.node.keep_ms);
    Ok(Plan {
        origin,
        topic,
        extents,
        progress,
        replicas: saved.replicas,
        retention_ms,
        safe_until,
    })
}

/// Decides whether a holding topic is paused, and returns its progress.
async fn schedule(
    cx: &Context,
    topic: &mut Planned,
    source: &TopicObject,
    origin: &Restore,
) -> Result<Vec<Position>> {
    let new = (topic.saved.name.as_str(), origin.time.filter(|at| *at != origin.planned));
    let Some(note) = schedules::pause(&mut topic.configs, new, source) else {
        return Ok(Vec::new());
    };
    let margin_ms = schedules::margin_ms(&topic.configs, cx.node.backup_interval_ms);
    let progress = positions::progress(cx, origin, margin_ms).await?;
    let changed = &mut cx.report.borrow_mut().changed;
    changed.insert(note);
    if progress.is_empty() {
        changed.insert("its scheduler had no progress, so no record counts as sent".to_owned());
    }
    Ok(progress)
}

async fn extents(cx: &Context, origin: &Restore, known: &Known, count: u32) -> Result<Vec<Extent>> {
    cx.step("checking the objects", count.into());
    let pasts = (0..count).map(|index| Past { cx, origin, index });
    let extents = all(pasts.map(|past| past.survey(known.created))).await?;
    // A removed partition looks like an empty one, but the topic's record is removed before it.
    if extents.iter().any(|one| one.log.end == Offset::ZERO)
        && catalog::named(cx, &known.name).await?.iter().all(|one| one.id != known.id)
    {
        let why = format!("the history of {} has just expired, or been purged", known.name);
        return Err(Error::Refused(why));
    }
    if known.created.is_none() && extents.iter().all(|one| one.log.end == Offset::ZERO) {
        check_covered(cx, origin).await?;
    }
    Ok(extents)
}

/// A topic without a known creation looks empty at all times before its first record, also at those
/// at which it did not exist. So that result counts only within the cluster's history.
async fn check_covered(cx: &Context, origin: &Restore) -> Result<()> {
    let Some(asked) = origin.time.filter(|at| *at != origin.planned) else { return Ok(()) };
    let begin = match survey::cluster(cx).await?.oldest_snapshot() {
        Some(oldest) if oldest.taken <= asked => return Ok(()),
        Some(oldest) => format!(", which begins at {}", time(oldest.taken)),
        None => String::new(),
    };
    Err(Error::Refused(format!(
        "{} is before the history{begin}; see `corelog topic history {}`",
        time(asked),
        origin.source_name
    )))
}

/// The mistake may be a default of the cluster that is still set.
async fn pin_defaults(
    cx: &Context,
    topic: &mut Planned,
    image: &Image,
    at: Option<Timestamp>,
) -> Result<()> {
    let now = image.broker_configs(None);
    let Some(at) = at.filter(|_| inherits_any(&topic.configs, &now)) else { return Ok(()) };
    let then = match catalog::snapshot_at(cx, &survey::cluster(cx).await?, at).await {
        Ok((then, _)) => then.broker_configs(None),
        // Unknown defaults count as keeping everything.
        Err(_) => Default::default(),
    };
    pin_earlier(&mut topic.configs, &then, &now, &mut cx.report.borrow_mut());
    Ok(())
}

/// Reports how the topic's configs differ from its source's.
fn describe(
    topic: &Planned,
    saved: &TopicObject,
    omitted: &[String],
    known: &Known,
    report: &mut Report,
) {
    if !omitted.is_empty() {
        report.changed.insert(format!("these configs are left out: {}", omitted.join(", ")));
    }
    if !known.has_configs {
        let loss = "the topic's configs, since it was deleted before they were saved";
        report.lost.insert(loss.to_owned());
    }
    if topic.configs.get(MIN_ISR) != saved.configs.get(MIN_ISR) {
        report.changed.insert(format!("{MIN_ISR} is lowered to {}", topic.replicas));
    }
}

fn destination(cx: &Context, image: &Image) -> Destination {
    let brokers = u16::try_from(image.brokers().count()).unwrap_or(u16::MAX).max(1);
    Destination { brokers, internal_replicas: cx.node.internal_replicas, generation: 0 }
}

/// Its text does not begin with a hyphen, which a command would take for a flag.
fn new_id() -> TopicId {
    TopicId((random() >> 1).to_be_bytes())
}

async fn remove(cx: &Context, id: TopicId) -> Result<()> {
    cx.step("deleting the unfinished topic", 0);
    if let Some(own) = cx.image().await?.topic_by_id(id) {
        metadata::delete(cx, own).await?;
    }
    cx.image_with(|image| image.topic_by_id(id).is_none()).await.map(drop)
}

async fn create(cx: &Context, Plan { origin: from, topic, .. }: &Plan) -> Result<()> {
    cx.step("creating the topic", 0);
    let (total, from) = (topic.saved.partitions, origin::current(cx, from.clone()).to_string());
    for restored in metadata::stages(topic, topic::first_configs(topic)) {
        command(cx, TieringCommand::BeginTopic(restored, from.clone())).await?;
    }
    let is_whole = |image: &Image| {
        image.was_removed(topic.id)
            || image.topic_by_id(topic.id).is_some_and(|own| own.partitions >= total)
    };
    cx.image_with(is_whole).await?;
    cx.client.forget(topic.name());
    origin::write(cx, topic.id).await
}

async fn load(cx: &Context, Plan { origin, topic, extents, .. }: &Plan) -> Result<()> {
    cx.step("loading the records", extents.iter().map(|one| one.log.bytes).sum());
    let local_bytes = topic.is_tiered.then_some(LOCAL_BYTES);
    let filled = (0u32..).zip(extents).filter(|(_, extent)| extent.log.end > Offset::ZERO);
    let loads = filled.map(|(index, extent)| async move {
        let past = Past { cx, origin, index };
        let (log, undecided) = (past.log(extent).await?, extent.saved_end);
        let loaded = Load { source: past.source(&log), topic, undecided, local_bytes }.run().await;
        if matches!(loaded, Err(Error::Refused(_))) {
            // An object that a purge or its expiry has taken is not damaged.
            past.log(extent).await?;
        }
        loaded
    });
    all(loads).await.map(drop)
}

/// Starts the day without retention by age, and only then lets retention and clients in.
async fn open(cx: &Context, Plan { origin: from, topic, retention_ms, .. }: &Plan) -> Result<()> {
    cx.step("opening the topic", 0);
    let until = Timestamp(cx.host.now().0.saturating_add(GRACE_MS));
    let grace = Grace { until, retention_ms: *retention_ms }.config(topic.id);
    let from = (restores::key(topic.id), origin::current(cx, from.clone()).to_string());
    let configs = [grace, from].map(|(name, value)| (name, Some(value)));
    command(cx, TieringCommand::SetConfigs(configs.into())).await?;
    command(cx, TieringCommand::OpenTopic(topic.id, topic::last_changes(topic))).await?;
    let is_open =
        |image: &Image| image.topic_by_id(topic.id).is_none_or(|own| !is_unfinished(&own.configs));
    cx.image_with(is_open).await?;
    tracing::info!(topic = topic.name(), "the restore of a topic is complete");
    Ok(())
}

fn report(cx: &Context, image: &Image, plan: Plan) -> TopicRestored {
    let (Plan { origin, topic, replicas, .. }, mut notes) = (plan, cx.report.take());
    let own = image.topic_by_id(topic.id);
    let replication_factor = own.map_or(topic.replicas, |own| own.replication_factor);
    if u32::from(replication_factor) < replicas {
        notes.changed.insert(format!("the replication factor is lowered to {replication_factor}"));
    }
    let as_of = origin.time.filter(|at| *at != origin.planned);
    notes.changed.insert(match as_of {
        Some(at) => format!(
            "of the records after a partition's saved time, only those are included whose \
             timestamps show that they were written by {}",
            time(at)
        ),
        None => "any records that came after a partition's saved time are not included".to_owned(),
    });
    if as_of.is_none() && topic.logs.iter().any(|log| log.start > Offset::ZERO) {
        notes.changed.insert(format!(
            "this last state lacks the records before its start offsets; if those were deleted by \
             mistake, restore with --as-of and a time before that, which `corelog topic history \
             {}` helps to find",
            origin.source_name
        ));
    }
    TopicRestored {
        dry_run: cx.order.dry_run,
        name: topic.name().to_owned(),
        id: own.map(|own| own.id.to_string()),
        source: origin.source_name,
        source_id: origin.source.to_string(),
        as_of_ms: as_of.map(|at| at.0),
        replication_factor,
        partitions: topic.report().partitions,
        configs: topic.configs,
        groups: Vec::new(),
        changed: notes.changed,
        lost: notes.lost,
    }
}
