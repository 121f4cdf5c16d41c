//! Puts together what each path of the HTTP listener answers with.

use std::sync::Arc;
use std::time::Duration;

use corelog_client::ClientSecurity;
use corelog_core::finding::Findings;
use corelog_core::metadata::Image;
use corelog_core::metadata::record::BrokerId;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::ages::Ages;
use super::averages::Averages;
use super::controller::{self, ControllerScrape};
use super::groups::{self, Lag, Listed};
use super::leaders::Leaders;
use super::logs::{self, Logs};
use super::process::Process;
use super::rejoin::Rejoin;
use super::request_times::RequestTimes;
use super::rotation::Rotation;
use super::{counters, disk, health, replication, unattended};
use crate::mirrors::MirrorSurvey;
use crate::monitor::{Certificates, Monitor, PATIENCE, Question, Shards, Snapshot};
use crate::report::{Check, Health, Problem, Status, Summary};
use crate::scheduler::SchedulerSurvey;
use crate::telemetry::Pushed;
use crate::traffic::{ShardTraffic, Traffic};

/// How long a scrape waits for the controller. The broker's metrics are served without it.
const CONTROLLER_WAIT: Duration = Duration::from_secs(2);

/// How long a scrape has queues loaded. The recorder's survey has no such limit.
const LOAD_WAIT: Duration = Duration::from_millis(500);

/// A scrape of the whole process.
pub struct NodeScrape {
    /// `None` if the node runs no broker, or runs a controller while its broker starts or stops.
    pub(crate) broker: Option<Scrape>,
    pub(crate) has_controller: bool,
    /// `None` also if the controller has not responded.
    pub(crate) controller: Option<ControllerScrape>,
    /// While `broker` is `None`: the checks that fail.
    pub(crate) problems: Vec<Problem>,
    pub(crate) process: Process,
    pub(crate) certificates: Arc<Certificates>,
}

/// All that a scrape has found.
pub struct Scrape {
    pub(crate) backend: &'static str,
    pub problems: Vec<Problem>,
    pub(crate) findings: Findings,
    pub(crate) mirrors: MirrorSurvey,
    pub(crate) scheduler: SchedulerSurvey,
    pub summary: Summary,
    pub shards: Vec<Snapshot>,
    pub traffic: Traffic,
    pub(crate) averages: Arc<Averages>,
    pub(crate) request_times: RequestTimes,
    pub logs: Logs,
    pub lag: Lag,
    pub(crate) pushed: Vec<Arc<Pushed>>,
    /// The share of the time since the scrape before in which shards did not run.
    pub idle: f64,
}

impl Scrape {
    pub(crate) fn is_single_node(&self) -> bool {
        self.summary.replication.is_none()
    }
}

/// What a scrape leaves for the next.
#[derive(Default)]
struct Previous {
    ages: Ages,
    /// `None` on a single node.
    leaders: Option<Leaders>,
    averages: Arc<Averages>,
    request_times: RequestTimes,
    /// Seconds that all shards together have run, and could have.
    busy: (f64, f64),
}

/// Each method fails with the reason why the shards cannot be asked.
pub struct Collector {
    monitor: Arc<Monitor>,
    offsets_topic: &'static str,
    max_series: usize,
    is_clustered: bool,
    rejoin: Rejoin,
    /// Locked during a scrape: there is one at a time.
    previous: Mutex<Previous>,
}

impl Collector {
    /// Groups are in `offsets_topic`. No list of a scrape is longer than `max_series`.
    pub fn new(monitor: Arc<Monitor>, offsets_topic: &'static str, max_series: usize) -> Self {
        Collector {
            monitor,
            offsets_topic,
            max_series,
            is_clustered: false,
            rejoin: Rejoin::default(),
            previous: Mutex::default(),
        }
    }

    /// For a broker of a cluster, which reaches the others on this listener.
    #[must_use]
    pub fn in_cluster(mut self, listener: Arc<str>, security: &ClientSecurity) -> Self {
        self.is_clustered = true;
        self.previous.get_mut().leaders = Some(Leaders::new(listener, security));
        self
    }

    /// Sees whether each shard answers.
    pub async fn ping(&self) -> Result<(), Problem> {
        if self.monitor.is_controller_only() {
            return controller::status(&self.monitor, PATIENCE).await.map(drop);
        }
        self.monitor.shards()?.snapshots().await.map(drop)
    }

    /// The checks that fail.
    pub async fn problems(&self) -> Result<Vec<Problem>, Problem> {
        if self.monitor.is_controller_only() {
            let status = controller::status(&self.monitor, PATIENCE).await?;
            return Ok(controller::problems(&self.monitor, &status));
        }
        let shards = self.monitor.shards()?;
        let snapshots = shards.snapshots().await?;
        let logs = logs::survey(shards, &snapshots[0].image, self.is_clustered, 0).await?;
        let directories = health::directories(shards).await?;
        Ok(health::problems(
            &self.monitor,
            shards.identity.node_id,
            &snapshots,
            &directories,
            &logs,
        ))
    }

    /// The check `replicas`, if it fails.
    pub async fn replicas_problem(&self) -> Result<Option<Problem>, Problem> {
        if !self.is_clustered || self.monitor.is_controller_only() {
            return Ok(None);
        }
        let shards = self.monitor.shards()?;
        let image = shards.ask(0, Question::Image).await?;
        Ok(self.rejoin.check(&image, BrokerId(shards.identity.node_id)))
    }

    /// The counters of shards, partitions, topics and clients.
    pub async fn traffic(&self) -> Result<Traffic, Problem> {
        let shards = self.monitor.shards()?;
        let snapshots = shards.snapshots().await?;
        let mut traffic = counters::traffic(shards, &snapshots).await?;
        let logs = logs::served(shards, &snapshots[0].image, self.is_clustered).await?;
        counters::count_partitions(&mut traffic, &logs, &snapshots[0].image);
        counters::add_partition_traffic(&mut traffic, &logs, &snapshots[0].image);
        counters::with_clients(shards, traffic).await
    }

    /// The lag of groups, with the seconds that the rotation reads, the bytes of all logs, and the
    /// [coordinators](Self::coordinators) at the start of the survey.
    pub(super) async fn backlog(
        &self,
        rotation: &mut Rotation,
    ) -> Result<(Lag, u64, Vec<BrokerId>), Problem> {
        let shards = self.monitor.shards()?;
        let mut previous = self.previous.lock().await;
        let first = shards.ask(0, Question::Snapshot).await?;
        let logs = logs::survey(shards, &first.image, self.is_clustered, 0).await?;
        let lag = self.lag(shards, &first, &logs, &mut previous, Some(rotation)).await?;
        Ok((lag, logs.bytes, self.coordinators(&first.image)))
    }

    /// The leader of each partition of the groups' topic.
    pub(super) fn coordinators(&self, image: &Image) -> Vec<BrokerId> {
        let Some(topic) = image.topic(self.offsets_topic) else { return Vec::new() };
        topic
            .partitions_from(0)
            .filter_map(|one| Some(topic.partition(one.index)?.leader))
            .collect()
    }

    /// The health, and the summary of a broker whose shards can be asked.
    pub async fn status(&self) -> Status {
        let found = match self.monitor.is_controller_only() {
            true => self.problems().await.map(|problems| (problems, None)),
            false => self.scrape().await.map(|scrape| (scrape.problems, Some(scrape.summary))),
        };
        let (problems, broker) = found.unwrap_or_else(|problem| (vec![problem], None));
        Status { health: Health::of(problems), broker }
    }

    /// The metrics of the broker and the controller. A broker does not start without a quorum, so
    /// its controller is scraped meanwhile.
    pub async fn scrape_node(&self) -> Result<NodeScrape, Problem> {
        let has_controller = self.monitor.controller.get().is_some();
        let status = controller::status(&self.monitor, CONTROLLER_WAIT).await;
        let (broker, problems) = match (self.monitor.is_controller_only(), &status) {
            (true, Ok(status)) => (None, controller::problems(&self.monitor, status)),
            (true, Err(problem)) => (None, vec![problem.clone()]),
            (false, _) => match self.scrape().await {
                Ok(scrape) => (Some(scrape), Vec::new()),
                Err(why) if has_controller && why.check == Check::Running => (None, vec![why]),
                Err(why) => return Err(why),
            },
        };
        let controller = status.ok().map(ControllerScrape::of);
        let (process, certificates) = (Process::now(), self.monitor.certificates());
        Ok(NodeScrape { broker, has_controller, controller, problems, process, certificates })
    }

    async fn scrape(&self) -> Result<Scrape, Problem> {
        let shards = self.monitor.shards()?;
        let mut previous = self.previous.lock().await;
        let snapshots = shards.snapshots().await?;
        let Snapshot { image, now, .. } = &snapshots[0];
        let mut traffic = counters::traffic(shards, &snapshots).await?;
        let mut logs = logs::survey(shards, image, self.is_clustered, self.max_series).await?;
        counters::count_partitions(&mut traffic, &logs, image);
        logs.queues = replication::complete(shards, &snapshots, &mut logs.replication).await?;
        let lag = self.lag(shards, &snapshots[0], &logs, &mut previous, None).await?;
        let mut directories = health::directories(shards).await?;
        for directory in &mut directories {
            if directory.online {
                directory.space = disk::space(directory.path.clone().into()).await;
            }
        }
        let problems = health::problems(
            &self.monitor,
            shards.identity.node_id,
            &snapshots,
            &directories,
            &logs,
        );
        let summary = Summary {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster_id: shards.identity.cluster_id.clone(),
            node_id: shards.identity.node_id,
            addresses: shards.addresses.iter().map(ToString::to_string).collect(),
            uptime_seconds: traffic.seconds,
            topics: image.topic_count() as u64,
            partitions: image.partition_count(),
            groups: lag.groups.len() as u64 + lag.omitted_groups,
            directories,
            lag: lag.groups.iter().filter(|group| group.records > 0).cloned().collect(),
            is_lag_partial: !lag.is_complete,
            replication: self.is_clustered.then(|| logs.replication.clone()),
            remote: logs.remote,
        };
        let idle = previous.idle_until(&traffic);
        let averages = Arc::new(previous.averages.until(&traffic, &logs.replication));
        previous.averages = averages.clone();
        previous.request_times.advance(traffic.seconds, snapshots.iter().map(|one| &one.totals));
        let (findings, mirrors, scheduler) = self.with_workers(self.findings().await).await;
        Ok(Scrape {
            backend: shards.backend,
            findings,
            mirrors,
            scheduler,
            averages,
            request_times: previous.request_times.clone(),
            pushed: self.monitor.telemetry.pushed(now.instant),
            problems,
            summary,
            shards: snapshots,
            traffic,
            logs,
            lag,
            idle,
        })
    }

    async fn with_workers(&self, mut all: Findings) -> (Findings, MirrorSurvey, SchedulerSurvey) {
        let (mut mirrors, mut scheduler) = self.monitor.survey_workers().await;
        mirrors.truncate(self.max_series);
        scheduler.truncate(self.max_series);
        all.merge(std::mem::take(&mut mirrors.findings));
        all.merge(std::mem::take(&mut scheduler.findings));
        (all, mirrors, scheduler)
    }

    /// Without those of shards or disks that do not respond.
    async fn findings(&self) -> Findings {
        let monitor = self.monitor.clone();
        let found = timeout(PATIENCE, monitor.shard_findings()).await.unwrap_or_default().findings;
        let of_shards = found.clone();
        disk::call(move || Some(monitor.with_file_findings(found))).await.unwrap_or(of_shards)
    }

    /// Also has the queues loaded that the survey finds [`unattended`].
    async fn lag(
        &self,
        shards: &Shards,
        Snapshot { image, now, .. }: &Snapshot,
        logs: &Logs,
        Previous { ages, leaders, .. }: &mut Previous,
        rotation: Option<&mut Rotation>,
    ) -> Result<Lag, Problem> {
        if let Some(leaders) = leaders {
            leaders.forget_failures();
        }
        let (topic, most) = (self.offsets_topic, self.max_series);
        let listed = if rotation.is_some() { Listed::Behind } else { Listed::Largest };
        let mut lag =
            groups::survey(shards, image, logs, leaders.as_mut(), topic, most, listed).await?;
        let queues = std::mem::take(&mut lag.unattended);
        let load = unattended::load(shards, image, leaders.as_mut(), queues);
        match rotation {
            Some(_) => load.await,
            None => timeout(LOAD_WAIT, load).await.unwrap_or_default(),
        }
        ages.fill(shards, leaders.as_mut().zip(Some(&**image)), now.wall, &mut lag, rotation).await;
        Ok(lag)
    }
}

impl Previous {
    fn idle_until(&mut self, now: &Traffic) -> f64 {
        let run: f64 = now.shards.iter().map(ShardTraffic::load_seconds).sum();
        let possible = now.seconds * now.shards.len() as f64;
        let before = std::mem::replace(&mut self.busy, (run, possible));
        (1.0 - (run - before.0) / (possible - before.1)).clamp(0.0, 1.0)
    }
}
