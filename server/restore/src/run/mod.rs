//! The steps of a restore. Each may be repeated, so a resumed restore starts from the top.

mod archive;
mod as_of;
mod audit;
mod bucket;
mod catalog;
mod context;
mod coordinators;
mod fence;
mod groups;
mod handover;
mod journal;
mod listing;
mod load;
mod metadata;
mod objects;
mod origin;
mod past;
mod positions;
mod purge;
mod retention;
mod subjects;
mod survey;
mod timeline;
mod topic;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use corelog_base::id::{Timestamp, TopicId};
use corelog_metadata::metadata::Record;
use corelog_metadata::tiered;
use corelog_remote::cluster::ClusterObject;
use serde::Serialize;
use tokio::sync::{Semaphore, watch};
use tokio::time::sleep;

use self::context::{Context, all, random};
use crate::error::{Error, Result};
use crate::host::{Host, Operator};
use crate::order::{Order, Task};
use crate::plan::as_of::{When, kept_time};
use crate::plan::ownership::{self, Stage};
use crate::plan::retention::{Defaults, missing};
use crate::plan::settings::Settings;
use crate::plan::time;
use crate::plan::topics::{self, Destination, Planned};
use crate::report::{Answer, Progress, Report};

/// How often a broker checks that it is still the one to run the restore.
const WATCH_INTERVAL: Duration = Duration::from_millis(100);

struct Plan {
    topics: Vec<Planned>,
    to: Destination,
    defaults: Defaults,
    /// Written before the topics exist, so that no default deletes or exposes their records.
    settings: Vec<Record>,
    mirrors: Vec<Record>,
    when: When,
    /// The topics that existed last, but not at the restore's time.
    later: BTreeMap<TopicId, String>,
}

/// Returns the final answer, and whether that is the command's result.
pub(crate) async fn run(
    host: Arc<dyn Host>,
    memory: Arc<Semaphore>,
    order: Order,
    operator: Operator,
    progress: watch::Sender<Progress>,
) -> (Bytes, bool) {
    let cx = &Context::new(host, memory, order, operator, progress);
    let other = async || ownership::runner(&*cx.host.image().await?).filter(|id| *id != cx.node.id);
    let replaced = async {
        loop {
            sleep(WATCH_INTERVAL).await;
            if let Some(broker) = other().await {
                return broker;
            }
        }
    };
    let elsewhere = |broker: i32| (encode::<()>(&Answer::Elsewhere(broker)), false);
    if let Some(broker) = other().await {
        return elsewhere(broker);
    }
    let result = tokio::select! {
        broker = replaced => return elsewhere(broker),
        result = Box::pin(perform(cx)) => result,
    };
    let mut why = match result {
        Ok(answer) => return (answer, true),
        Err(Error::Final(why) | Error::Refused(why) | Error::Transient(why)) => why,
    };
    if cx.host.image().await.is_some_and(|image| tiered::is_restoring(&image)) {
        tracing::error!(why, "the restore has stopped");
        why.push_str(". The cluster stays closed until `corelog cluster restore` completes");
    }
    (encode::<()>(&Answer::Failed(why)), true)
}

/// Does what the order says, and returns the answer with its report.
async fn perform(cx: &Context) -> Result<Bytes> {
    Ok(match &cx.order.task {
        Task::History(name) => done(&Box::pin(listing::run(cx, name.as_deref())).await?),
        Task::Purge(order) => done(&Box::pin(purge::run(cx, order)).await?),
        Task::Cluster => {
            Box::pin(restore(cx)).await?;
            done(&Report { dry_run: cx.order.dry_run, ..cx.report.take() })
        }
        Task::Group(group) => done(&Box::pin(positions::restore(cx, group)).await?),
        Task::Subjects(names) => done(&Box::pin(subjects::find(cx, names)).await?),
        Task::Topic(order) => done(&Box::pin(topic::restore(cx, order)).await?),
    })
}

fn done(report: &impl Serialize) -> Bytes {
    encode(&Answer::Done(report))
}

pub(crate) fn encode<R: Serialize>(answer: &Answer<R>) -> Bytes {
    serde_json::to_vec(answer).expect("an answer is plain data").into()
}

async fn restore(cx: &Context) -> Result<()> {
    if cx.order.verify {
        cx.retry(async || survey::verify(cx).await).await?;
        return Box::pin(audit::history(cx)).await;
    }
    let (image, cluster) = (cx.image().await?, survey::cluster(cx).await?);
    let stage = ownership::stage(&image, &cluster).map_err(Error::Final)?;
    let earlier = if stage == Stage::New { None } else { journal::read(cx).await? };
    if stage == Stage::Open {
        return repeat_report(cx, earlier);
    }
    let asked = cx.order.as_of_ms.map(Timestamp);
    let as_of = kept_time(ownership::begun(&image), asked).map_err(Error::Final)?;
    let reported = earlier.as_ref().map(|report| report.last_seen_ms);
    let last_seen_ms = ownership::last_seen_ms(stage, &cluster, reported);
    let as_of_ms = as_of.map(|time| time.0);
    cx.report.replace(Report { last_seen_ms, as_of_ms, ..earlier.unwrap_or_default() });
    if let Some(kept) = as_of.filter(|_| asked.is_some() && asked != as_of) {
        let note = format!("the restore keeps the time with which it has begun, {}", time(kept));
        cx.report.borrow_mut().changed.insert(note);
    }
    if stage == Stage::New {
        metadata::check_schemas(cx, &image).await?;
    }
    if stage != Stage::Taken {
        check_owner(cx, &cluster)?;
    }
    // What can be foreseen stops the restore before its first write.
    if stage == Stage::New || cx.order.dry_run {
        let mut plan = plan(cx, &cluster, as_of).await?;
        survey::check(cx, &mut plan.topics).await?;
        if cx.order.dry_run {
            plan.defaults.pin(&mut plan.topics, &image, &mut cx.report.borrow_mut());
            plan.defaults.graces(&plan.topics, cx.host.now(), &mut cx.report.borrow_mut());
            topics::describe(&plan.topics, plan.to.brokers, &mut cx.report.borrow_mut());
            return groups::read(cx, &plan.topics, plan.when).await.map(drop);
        }
        check_owner(cx, &survey::cluster(cx).await?)?;
        metadata::close(cx, ownership::marker(&cluster.owner, as_of)).await?;
    }
    Box::pin(write(cx, as_of)).await
}

/// Answers for a cluster that serves, and owns the store.
fn repeat_report(cx: &Context, earlier: Option<Report>) -> Result<()> {
    let asked = cx.order.as_of_ms;
    match earlier.filter(|report| asked.is_none() || asked == report.as_of_ms) {
        Some(report) => *cx.report.borrow_mut() = Report { was_complete: true, ..report },
        None if asked.is_some() => {
            let why = "this cluster runs; go to that time in an empty cluster with the same store, \
                       or use `corelog topic restore`";
            return Err(Error::Final(why.to_owned()));
        }
        None => return Err(survey::nothing_to_restore(cx)),
    }
    Ok(())
}

fn check_owner(cx: &Context, cluster: &ClusterObject) -> Result<()> {
    match ownership::live_owner(cluster, cx.host.now()).filter(|_| !cx.order.take_over) {
        Some(why) if cx.order.dry_run => _ = cx.report.borrow_mut().changed.insert(why),
        Some(why) => return Err(Error::Final(why)),
        None => {}
    }
    Ok(())
}

async fn plan(cx: &Context, cluster: &ClusterObject, as_of: Option<Timestamp>) -> Result<Plan> {
    let (image, newest) = (cx.image().await?, survey::metadata(cx, cluster).await?);
    let is_taken = tiered::owner(&image) == Some(&*cluster.owner);
    let to = Destination {
        brokers: u16::try_from(image.brokers().count()).unwrap_or(u16::MAX).max(1),
        internal_replicas: cx.node.internal_replicas,
        generation: cluster.revision.generation.saturating_add(u32::from(!is_taken)),
    };
    let former = ownership::former_owner(&image).unwrap_or_else(|| cluster.owner.clone());
    let (earlier, mut topics, later) = match as_of {
        Some(time) => {
            let found = as_of::metadata(cx, cluster, (&newest, former.as_str()), time).await?;
            (Some(found.saved), found.topics, found.later)
        }
        None => {
            (None, newest.topics(&former, &image, &mut cx.report.borrow_mut()), BTreeMap::new())
        }
    };
    let saved = earlier.as_ref().unwrap_or(&newest);
    if cluster.snapshot.is_some() {
        as_of::check(cx, as_of, saved.revision.generation, to.generation).await?;
    }
    let both = Settings { old: &saved.snapshot, new: &image };
    let defaults = Defaults::new(&cluster.defaults, both, &retention::brokers(cx).await?);
    let settings = {
        let report = &mut *cx.report.borrow_mut();
        // No revoked user returns, and no producer id is used twice.
        let last = Settings { old: &newest.snapshot, new: &image };
        let acls = last.acls(cx.node.policy.as_deref(), &cx.operator, random(), report);
        let mut records = acls.map_err(Error::Final)?;
        records.extend(last.users(report));
        records.extend(both.configs(to.brokers, report));
        both.describe_nodes(report);
        records.extend(last.producer_ids(to.generation.saturating_sub(newest.revision.generation)));
        let setting = "remote.log.backup.interval.ms";
        let is_set = [both.old, both.new].map(|one| one.broker_configs(None).contains_key(setting));
        if cx.node.backup_interval_ms.is_none() && !is_set.contains(&true) {
            report.changed.insert(format!("this cluster makes no backups; set {setting}"));
        }
        cluster.ended.into_iter().for_each(|ended| as_of::note_end(ended, as_of, report));
        records
    };
    topics.retain(|(id, _)| !image.was_removed(*id));
    let when = When { as_of, is_ended: cluster.ended.is_some() };
    let topics = survey::topics(cx, topics, to, when).await?;
    both.describe_mirrors(&topics, &mut cx.report.borrow_mut());
    Ok(Plan { topics, to, defaults, settings, mirrors: both.mirrors(), when, later })
}

/// Restores a closed cluster.
async fn write(cx: &Context, as_of: Option<Timestamp>) -> Result<()> {
    let image = cx.image().await?;
    let owner = tiered::owner(&image).unwrap_or_default();
    fence::take_cluster(cx, owner).await?;
    journal::write(cx).await?;
    let Plan { topics, to, defaults, settings, mirrors, when, later } =
        plan(cx, &survey::cluster(cx).await?, as_of).await?;
    journal::write(cx).await?;
    if let Some(time) = as_of {
        as_of::announce(cx, to.generation, time).await?;
    }
    fence::take_manifests(cx, owner, &topics, when).await?;
    let topics = topics.into_iter().map(|topic| (topic.id, topic.saved));
    let mut topics = survey::topics(cx, topics.collect(), to, When::default()).await?;
    if cx.order.skip_damaged {
        let shortened = survey::check(cx, &mut topics).await?;
        journal::write(cx).await?;
        all(shortened.into_iter().map(|log| fence::shorten(cx, owner, log))).await?;
    }
    let image = cx.image().await?;
    defaults.pin(&mut topics, &image, &mut cx.report.borrow_mut());
    cx.step("restoring users, ACLs and configs", 0);
    metadata::write(cx, &settings).await?;
    metadata::create(cx, &topics).await?;
    let overrides = missing(&topics, &*cx.image().await?);
    metadata::write(cx, &overrides).await?;
    load::records(cx, &topics).await?;
    handover::backups(cx, owner, &topics).await?;
    groups::write(cx, groups::read(cx, &topics, when).await?).await?;
    let image = cx.image().await?;
    for topic in &mut topics {
        topic.replicas = image.topic_by_id(topic.id).map_or(0, |own| own.replication_factor);
    }
    topics::describe(&topics, to.brokers, &mut cx.report.borrow_mut());
    let graces = defaults.graces(&topics, cx.host.now(), &mut cx.report.borrow_mut());
    metadata::grant(cx, &graces).await?;
    metadata::retire(cx, &later).await?;
    fence::take_cluster(cx, owner).await?;
    journal::write(cx).await?;
    metadata::open(cx, &topics, &mirrors).await?;
    tracing::info!("the restore is complete");
    Ok(())
}
