//! One round of the sync, and what it leaves for the next.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::context::{Context, DEFAULT_REPLICAS, OFFSETS_RETENTION};
use super::defaults::BrokerDefaults;
use super::peer::{Peer, lock};
use super::plan::baselines::Baselines;
use super::plan::offsets::Obstacle;
use super::plan::readings::Readings;
use super::problems::{FAILED, Problems, quoted};
use super::topics::Topics;
use super::{acls, configs, copiers, groups};
use crate::assignment::Assignment;
use crate::report::Problem;

/// Offsets are committed again after a quarter of their retention, or after this time.
const RENEWAL_MAX: Duration = Duration::from_secs(3600);

/// The result of a round that has reached both clusters.
pub(super) struct Outcome {
    pub(super) problems: Problems,
    pub(super) groups: usize,
    /// When the offsets were read that groups keep for now, if any do.
    pub(super) held_since: Option<Instant>,
    /// When the latest offsets were read whose output the copies have.
    pub(super) released_at: Option<Instant>,
    pub(super) acls: usize,
    /// The holding topics that are not paused at the source, each with its target.
    pub(super) sending: BTreeMap<String, String>,
    /// Whether no request has failed.
    pub(super) is_complete: bool,
    pub(super) has_new_topics: bool,
}

/// The rounds under one version of a mirror's settings.
#[derive(Default)]
pub(super) struct Rounds {
    source: Option<Peer>,
    topics: Topics,
    readings: Readings,
    defaults: BrokerDefaults,
    renewed_at: Option<Instant>,
}

impl Rounds {
    pub(super) async fn run(
        &mut self,
        local: &Peer,
        baselines: &Mutex<Baselines>,
        work: &Assignment,
        promoted: &[String],
    ) -> Result<Outcome, Problem> {
        let source = self.source.take().map_or_else(|| Peer::source(&work.mirror), Ok)?;
        let source = self.source.insert(source);
        let context = survey(local, source, work, promoted, &mut self.defaults).await?;
        let minutes = context.settings.get(OFFSETS_RETENTION).and_then(|it| it.parse::<u32>().ok());
        let renewal = minutes.map_or(RENEWAL_MAX, |minutes| Duration::from_secs(15) * minutes);
        let renews = self.renewed_at.is_none_or(|at| at.elapsed() >= renewal.min(RENEWAL_MAX));
        let (has_new_topics, groups, acls) = tokio::join!(
            Box::pin(self.topics.sync(&context)),
            Box::pin(groups::sync(&context, baselines, &mut self.readings, renews)),
            Box::pin(acls::sync(&context)),
        );
        if context.promotes() {
            Box::pin(copiers::trim_promoted(&context)).await;
        }
        if renews {
            self.renewed_at = Some(Instant::now());
        }
        let problems = std::mem::take(&mut *lock(&context.problems));
        let has_failed = |kind: &str| matches!(kind, FAILED | "unreachable" | "tls" | "login");
        let is_complete = !problems.list().iter().any(|(_, problem)| has_failed(&problem.kind));
        let (groups, held_since) = (groups.count, groups.held_since.map(Instant::from_std));
        let released_at = self.readings.released_at().map(Instant::from_std);
        let sending = self.topics.sending.clone();
        Ok(Outcome {
            problems,
            groups,
            held_since,
            released_at,
            acls,
            sending,
            is_complete,
            has_new_topics,
        })
    }
}

/// Reads the metadata of both clusters, and finds the topics that follow.
async fn survey<'a>(
    local: &'a Peer,
    source: &'a Peer,
    work: &'a Assignment,
    promoted: &'a [String],
    defaults: &mut BrokerDefaults,
) -> Result<Context<'a>, Problem> {
    local.forget_failures();
    source.forget_failures();
    let (source_cluster, local_cluster) = (source.cluster().await?, local.cluster().await?);
    source_cluster.identify(&local_cluster.id, work.mirror.cluster_id.as_deref())?;
    let keys = [DEFAULT_REPLICAS, OFFSETS_RETENTION];
    let settings = configs::of_broker(local, &work.node.to_string(), Some(&keys)).await?;
    let (defaults, registered) = Box::pin(defaults.read(local)).await?;
    let mut context = Context {
        work,
        local,
        source,
        local_cluster,
        source_cluster,
        settings,
        registered,
        defaults,
        followed: BTreeSet::new(),
        promoted: promoted.iter().map(String::as_str).collect(),
        problems: Mutex::default(),
    };
    let mut orphans = Vec::new();
    for (name, copy) in &work.topics {
        match context.source_cluster.has_original(name, copy) {
            Ok(()) => context.followed.extend([name.as_str()]),
            Err(problem) => orphans.push((name.as_str(), problem)),
        }
    }
    if !orphans.is_empty() {
        // Once the copiers have stopped a topic, they report the cause.
        let limits = Box::pin(copiers::limits(&context)).await;
        for (name, problem) in orphans {
            let is_stopped = (0..work.topics[name].partitions.cast_signed())
                .all(|index| limits.get((name, index)) == Err(Obstacle::Stopped));
            if !is_stopped || context.promoted.contains(name) {
                context.report_topic(name, problem);
            }
        }
    }
    for name in promoted {
        if !work.topics.contains_key(name) && !work.sealed.contains_key(name) {
            let text = format!("the syncing node does not know topic {} yet", quoted(name));
            context.report(name, Problem::fault("topic_pending", text, "try again"));
        }
    }
    Ok(context)
}
