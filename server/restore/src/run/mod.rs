//! The steps of a restore. Each may be repeated, so a resumed restore starts from the top.

mod bucket;
mod catalog;
mod context;
mod fence;
mod groups;
mod journal;
mod listing;
mod load;
mod metadata;
mod objects;
mod origin;
mod purge;
mod retention;
mod survey;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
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
use crate::plan::ownership::{self, Stage};
use crate::plan::retention::{Defaults, missing};
use crate::plan::settings::Settings;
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
}

/// Returns the final answer, and whether that is the command's result.
pub(crate) async fn run(
    host: Arc<dyn Host>,
    memory: Arc<Semaphore>,
    order: Order,
    operator: Operator,
    progress: watch::Sender<Progress>,
) -> (Bytes, bool) {
    let cx = &Context::new(host, memory, order, progress);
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
        result = Box::pin(perform(cx, &operator)) => result,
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
async fn perform(cx: &Context, operator: &Operator) -> Result<Bytes> {
    Ok(match &cx.order.task {
        Task::History(name) => done(&Box::pin(listing::run(cx, name.as_deref())).await?),
        Task::Purge(order) => done(&Box::pin(purge::run(cx, order)).await?),
        Task::Cluster => {
            Box::pin(restore(cx, operator)).await?;
            done(&Report { dry_run: cx.order.dry_run, ..cx.report.take() })
        }
        Task::Topic(_) => return Err(Error::Final("this broker restores no topic".to_owned())),
    })
}

fn done(report: &impl Serialize) -> Bytes {
    encode(&Answer::Done(report))
}

pub(crate) fn encode<R: Serialize>(answer: &Answer<R>) -> Bytes {
    serde_json::to_vec(answer).expect("an answer is plain data").into()
}

async fn restore(cx: &Context, operator: &Operator) -> Result<()> {
    if cx.order.verify {
        return cx.retry(async || survey::verify(cx).await).await;
    }
    let (image, cluster) = (cx.image().await?, survey::cluster(cx).await?);
    let stage = ownership::stage(&image, &cluster).map_err(Error::Final)?;
    let earlier = if stage == Stage::New { None } else { journal::read(cx).await? };
    if stage == Stage::Open {
        let report = earlier.ok_or_else(|| survey::nothing_to_restore(cx))?;
        *cx.report.borrow_mut() = Report { was_complete: true, ..report };
        return Ok(());
    }
    let reported = earlier.as_ref().map(|report| report.last_seen_ms);
    let last_seen_ms = ownership::last_seen_ms(stage, &cluster, reported);
    cx.report.replace(Report { last_seen_ms, ..earlier.unwrap_or_default() });
    if stage == Stage::New {
        metadata::check_schemas(cx, &image).await?;
    }
    if stage != Stage::Taken {
        check_owner(cx, &cluster)?;
    }
    // What can be foreseen stops the restore before its first write.
    if stage == Stage::New || cx.order.dry_run {
        let mut plan = plan(cx, operator, &cluster).await?;
        survey::check(cx, &mut plan.topics).await?;
        if cx.order.dry_run {
            plan.defaults.pin(&mut plan.topics, &image, &mut cx.report.borrow_mut());
            plan.defaults.graces(&plan.topics, cx.host.now(), &mut cx.report.borrow_mut());
            topics::describe(&plan.topics, plan.to.brokers, &mut cx.report.borrow_mut());
            return groups::read(cx, &plan.topics).await.map(drop);
        }
        check_owner(cx, &survey::cluster(cx).await?)?;
        metadata::close(cx, &cluster.owner).await?;
    }
    Box::pin(write(cx, operator)).await
}

fn check_owner(cx: &Context, cluster: &ClusterObject) -> Result<()> {
    match ownership::live_owner(cluster, cx.host.now()).filter(|_| !cx.order.take_over) {
        Some(why) if cx.order.dry_run => _ = cx.report.borrow_mut().changed.insert(why),
        Some(why) => return Err(Error::Final(why)),
        None => {}
    }
    Ok(())
}

async fn plan(cx: &Context, operator: &Operator, cluster: &ClusterObject) -> Result<Plan> {
    let (image, saved) = (cx.image().await?, survey::metadata(cx, cluster).await?);
    let is_taken = tiered::owner(&image) == Some(&*cluster.owner);
    let to = Destination {
        brokers: u16::try_from(image.brokers().count()).unwrap_or(u16::MAX).max(1),
        internal_replicas: cx.node.internal_replicas,
        generation: cluster.revision.generation.saturating_add(u32::from(!is_taken)),
    };
    let former = ownership::former_owner(&image).unwrap_or_else(|| cluster.owner.clone());
    let both = Settings { old: &saved.snapshot, new: &image };
    let defaults = Defaults::new(&cluster.defaults, both, &retention::brokers(cx).await?);
    let (mut topics, settings) = {
        let report = &mut *cx.report.borrow_mut();
        let acls = both.acls(cx.node.policy.as_deref(), operator, random(), report);
        let mut records = acls.map_err(Error::Final)?;
        records.extend(both.users(report));
        records.extend(both.configs(to.brokers, report));
        both.describe_nodes(report);
        records.extend(both.producer_ids(to.generation.saturating_sub(saved.revision.generation)));
        let setting = "remote.log.backup.interval.ms";
        let is_set = [both.old, both.new].map(|one| one.broker_configs(None).contains_key(setting));
        if !cx.node.has_backups && !is_set.contains(&true) {
            report.changed.insert(format!("this cluster makes no backups; set {setting}"));
        }
        (saved.topics(&former, &image, report), records)
    };
    topics.retain(|(id, _)| !image.was_removed(*id));
    let topics = survey::topics(cx, topics, to).await?;
    both.describe_mirrors(&topics, &mut cx.report.borrow_mut());
    Ok(Plan { topics, to, defaults, settings, mirrors: both.mirrors() })
}

/// Restores a closed cluster.
async fn write(cx: &Context, operator: &Operator) -> Result<()> {
    let image = cx.image().await?;
    let owner = tiered::owner(&image).unwrap_or_default();
    fence::take_cluster(cx, owner).await?;
    journal::write(cx).await?;
    let Plan { topics, to, defaults, settings, mirrors } =
        plan(cx, operator, &survey::cluster(cx).await?).await?;
    journal::write(cx).await?;
    fence::take_manifests(cx, owner, &topics).await?;
    let topics = topics.into_iter().map(|topic| (topic.id, topic.saved));
    let mut topics = survey::topics(cx, topics.collect(), to).await?;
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
    groups::write(cx, groups::read(cx, &topics).await?).await?;
    let image = cx.image().await?;
    for topic in &mut topics {
        topic.replicas = image.topic_by_id(topic.id).map_or(0, |own| own.replication_factor);
    }
    topics::describe(&topics, to.brokers, &mut cx.report.borrow_mut());
    let graces = defaults.graces(&topics, cx.host.now(), &mut cx.report.borrow_mut());
    metadata::grant(cx, &graces).await?;
    fence::take_cluster(cx, owner).await?;
    journal::write(cx).await?;
    metadata::open(cx, &topics, &mirrors).await?;
    tracing::info!("the restore is complete");
    Ok(())
}
