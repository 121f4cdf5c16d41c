//! DescribeLogDirs: the data directories, with the size of each log. Kafka's rules are in
//! `ReplicaManager.describeLogDirs`. `corelog topic retention` also asks what holds their records,
//! and `corelog topic describe` which cores serve them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use corelog_core::acl::Operation;
use corelog_core::id::{DirectoryIndex, TopicPartition};
use corelog_core::io::remote::RemoteFacts;
use corelog_core::io::request::{Described, FutureLog};
use corelog_core::log::ReadError;
use corelog_core::metadata::record::BrokerId;
use corelog_core::metadata::{Image, Topic};
use corelog_drive::{Answer, Close, file_system_id};
use corelog_metrics::activity::signed;
use corelog_metrics::monitor::ShardFindings;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_log_dirs::{
    DescribableLogDirTopic, DescribeLogDirsPartition, DescribeLogDirsRequest,
    DescribeLogDirsResponse, DescribeLogDirsResult, DescribeLogDirsTopic, LogRetention,
    RemoteLogFacts, StoreCosts, VerifiedRange,
};
use corelog_wire::text::Str;
use rustix::fs::statvfs;

use crate::api::Handler;
use crate::broker::Directory;
use crate::call::Call;
use crate::cost::{Cost, ExtraMemory};
use crate::share::queues;
use crate::{
    activity, autopilot, client_list, findings, mirror_query, restore, tiering_commands, topics,
    usage, verification,
};

/// Memory for a partition: in the response, twice if it moves, and to the engine and back.
const PARTITION: u64 = 1280;

/// The logs that are described.
struct Chosen {
    /// In a cluster, the broker whose replicas they are.
    host: Option<BrokerId>,
    /// With how many of the partitions are theirs.
    topics: Vec<(Arc<Topic>, usize)>,
    partitions: Vec<TopicPartition>,
}

/// The tagged fields that a request wants for each log.
#[derive(Clone, Copy)]
struct Extras {
    retention: bool,
    cores: bool,
    remote: bool,
    /// Whether this broker makes backups.
    backups: bool,
}

impl Extras {
    fn of(request: &DescribeLogDirsRequest, call: &Call) -> Extras {
        Extras {
            retention: request.include_retention,
            cores: request.include_cores,
            remote: request.include_remote,
            backups: call.broker.config.remote.backup_interval_ms.is_some(),
        }
    }
}

impl Handler for DescribeLogDirsRequest {
    /// Without a list of topics, all partitions are described.
    const COST: Cost<Self> = Cost {
        per_element: PARTITION,
        extra: |image, request| {
            let all = if request.topics.is_none() { image.partition_count() } else { 0 };
            ExtraMemory { request: 0, state: all * PARTITION }
        },
    };

    /// A request for queues, usage, a pace or changes alone needs no right on the cluster.
    async fn handle(mut self, mut call: Call) -> Result<Answer, Close> {
        let wants_logs = self.topics.as_ref().is_none_or(|topics| !topics.is_empty());
        if let Some(query) = self.queues.take_if(|_| !wants_logs) {
            let queues = Some(queues::report(&mut call, query).await);
            return call.respond(DescribeLogDirsResponse { queues, ..Default::default() }).await;
        }
        if let Some(query) = self.usage.take_if(|_| !wants_logs) {
            return Box::pin(usage::of_topics(call, query)).await;
        }
        if let Some(query) = self.pace.take_if(|_| !wants_logs) {
            return Box::pin(usage::of_group(call, query)).await;
        }
        if let Some(query) = self.changes.take_if(|_| !wants_logs) {
            return Box::pin(crate::change_query::answer(call, query)).await;
        }
        if let Some(command) = self.tiering.take_if(|_| !wants_logs) {
            return Box::pin(tiering_commands::answer(call, command)).await;
        }
        if !call.access().allows_cluster(Operation::Describe) {
            let refuse = move || {
                drop(self);
                let error_code = ErrorCode::ClusterAuthorizationFailed;
                DescribeLogDirsResponse { error_code, ..Default::default() }
            };
            return call.respond_offloaded(refuse).await;
        }
        if let Some(query) = self.mirrors.take_if(|_| !wants_logs) {
            return Box::pin(mirror_query::answer(call, query)).await;
        }
        if let Some(order) = self.restore.take_if(|_| !wants_logs) {
            return Box::pin(restore::answer(call, order)).await;
        }
        if let Some(query) = self.clients.take_if(|_| !wants_logs) {
            return Box::pin(client_list::answer(call, query)).await;
        }
        describe(self, call).await
    }
}

async fn describe(request: DescribeLogDirsRequest, call: Call) -> Result<Answer, Close> {
    let extras = Extras::of(&request, &call);
    let (broker, charge) = (call.broker.clone(), call.charge);
    let image = broker.image();
    let host = broker.is_clustered().then(|| BrokerId(broker.id()));
    let choose = move || (Chosen::by(&image, host, request.topics), charge);
    let (chosen, charge) = broker.shard.offload(choose).await;
    let mut call = Call { charge, ..call };
    let logs = broker.describe(&chosen.partitions).await;
    let mut directories = broker.directories().await;
    let dedicated = broker.config.layout().dedicated_metadata_dir.clone();
    let mut verified = None;
    if let Some(range) = &request.verify {
        let failed = |error_code| VerifiedRange { error_code, ..VerifiedRange::default() };
        verified = Some(
            verification::verify(&call, range, request.verify_remote).await.unwrap_or_else(failed),
        );
    }
    let found = ask_shards(&call, request.include_findings, request.include_autopilot).await;
    let asked = request.include_autopilot.then(|| broker.image());
    let report = match request.activity {
        Some(query) => Some(activity::prepare(&mut call, query).await),
        None => None,
    };
    call.respond_offloaded(move || {
        let mut topics = by_directory(chosen, logs, extras);
        // Kafka lists only `log.dirs`, but partitions may have moved along with the metadata.
        directories.retain(|one| {
            Some(&one.path) != dedicated.as_ref()
                || one.online.is_none_or(|index| topics.contains_key(&index))
        });
        let result = |Directory { path, online, is_cordoned }| match online {
            Some(index) => DescribeLogDirsResult {
                is_cordoned,
                file_system: asked
                    .as_ref()
                    .and_then(|_| file_system_id(&path))
                    .map_or(0, u64::cast_signed),
                reserved_bytes: found.reserved_bytes.get(&index).copied().map_or(0, signed),
                ..described(&path, topics.remove(&index).unwrap_or_default())
            },
            None => offline(&path),
        };
        let results = directories.into_iter().map(result).collect();
        let findings = findings::rows(&found.findings);
        DescribeLogDirsResponse {
            results,
            findings,
            verified,
            store: extras.remote.then(store_costs).flatten(),
            activity: report.map(|report| report()),
            autopilot: asked.map(|it| autopilot::of_broker(&it, &found.autopilot, host.is_none())),
            ..DescribeLogDirsResponse::default()
        }
    })
    .await
}

async fn ask_shards(call: &Call, wants_findings: bool, wants_autopilot: bool) -> ShardFindings {
    let (broker, monitor) = (&call.broker, call.broker.monitor.clone());
    if !wants_findings && !wants_autopilot {
        return ShardFindings::default();
    }
    let mut found = monitor.shard_findings().await;
    let mut of_shards = std::mem::take(&mut found.findings);
    if wants_findings {
        let (mirrors, scheduler) = monitor.survey_workers().await;
        of_shards.merge(mirrors.findings);
        of_shards.merge(scheduler.findings);
        of_shards.add_all(restore::finding(broker).into_iter());
        broker.creations.add_findings(broker.shard.instant(), &broker.image(), &mut of_shards);
        let image = broker.image();
        let complete = move || {
            of_shards.add_all(restore::topic_findings(&image).into_iter());
            monitor.with_file_findings(of_shards)
        };
        found.findings = broker.shard.offload(complete).await;
    }
    found
}

impl Chosen {
    /// Those that exist here, each once.
    fn by(
        image: &Image,
        host: Option<BrokerId>,
        wanted: Option<Vec<DescribableLogDirTopic>>,
    ) -> Chosen {
        let mut chosen = Chosen { host, topics: Vec::new(), partitions: Vec::new() };
        let Some(wanted) = wanted else {
            image.topics().for_each(|topic| chosen.add(topic, 0..topic.partitions as i32));
            return chosen;
        };
        let mut by_name: BTreeMap<Str, BTreeSet<i32>> = BTreeMap::new();
        for topic in wanted {
            by_name.entry(topic.topic).or_default().extend(topic.partitions);
        }
        for (name, partitions) in by_name {
            image.topic(&name).into_iter().for_each(|topic| chosen.add(topic, partitions.clone()));
        }
        chosen
    }

    fn add(&mut self, topic: &Arc<Topic>, partitions: impl IntoIterator<Item = i32>) {
        let before = self.partitions.len();
        let known = partitions.into_iter().filter_map(|index| topics::partition(topic, index).ok());
        let is_hosted = |one: &TopicPartition| {
            self.host.is_none_or(|host| topic.replicas(one.index).any(|(id, _)| id == host))
        };
        self.partitions.extend(known.filter(is_hosted));
        self.topics.push((topic.clone(), self.partitions.len() - before));
    }
}

fn described(directory: &Path, topics: Vec<DescribeLogDirsTopic>) -> DescribeLogDirsResult {
    let (total, usable) = match statvfs(directory) {
        Ok(found) => {
            let bytes = |blocks: u64| signed(blocks.saturating_mul(found.f_frsize));
            (bytes(found.f_blocks), bytes(found.f_bavail))
        }
        Err(error) => {
            tracing::warn!(%error, directory = %directory.display(), "cannot examine the disk");
            (-1, -1)
        }
    };
    DescribeLogDirsResult {
        log_dir: Str::from(directory.display().to_string()),
        topics,
        total_bytes: total,
        usable_bytes: usable,
        ..DescribeLogDirsResult::default()
    }
}

fn offline(directory: &Path) -> DescribeLogDirsResult {
    DescribeLogDirsResult {
        error_code: ErrorCode::KafkaStorageError,
        log_dir: Str::from(directory.display().to_string()),
        ..DescribeLogDirsResult::default()
    }
}

/// The logs of each directory. One that moves is in two.
fn by_directory(
    chosen: Chosen,
    logs: Vec<Result<Described, ReadError>>,
    extras: Extras,
) -> BTreeMap<DirectoryIndex, Vec<DescribeLogDirsTopic>> {
    let mut logs = chosen.partitions.into_iter().zip(logs);
    let mut topics: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (topic, count) in chosen.topics {
        let mut rows: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (partition, log) in logs.by_ref().take(count) {
            let (index, Ok(log)) = (partition.index.0 as i32, log) else { continue };
            let mut current = row(index, &log, extras);
            current.remote = log.remote.filter(|_| extras.remote).and_then(|facts| {
                let state = topic.partition(partition.index)?;
                Some(RemoteLogFacts {
                    is_leader: chosen.host.is_none_or(|host| host == state.leader),
                    is_held: facts.is_tiered && state.recovery.is_recovering(),
                    ..remote(&facts, extras.backups)
                })
            });
            rows.entry(log.directory).or_default().push(current);
            if let Some(future) = &log.future {
                rows.entry(future.directory).or_default().push(future_row(index, future));
            }
        }
        let name = Str::from(topic.name.to_string());
        for (directory, partitions) in rows {
            let topic = DescribeLogDirsTopic { name: name.clone(), partitions };
            topics.entry(directory).or_default().push(topic);
        }
    }
    topics
}

fn future_row(partition_index: i32, future: &FutureLog) -> DescribeLogDirsPartition {
    DescribeLogDirsPartition {
        partition_index,
        partition_size: signed(future.bytes),
        offset_lag: signed(future.lag),
        is_future_key: true,
        ..DescribeLogDirsPartition::default()
    }
}

fn row(partition_index: i32, described: &Described, extras: Extras) -> DescribeLogDirsPartition {
    DescribeLogDirsPartition {
        partition_index,
        partition_size: signed(described.log.bytes),
        // How far the log is behind the high watermark, which it never is.
        offset_lag: 0,
        is_future_key: false,
        retention: match extras.retention {
            true => retention(described),
            false => LogRetention::default(),
        },
        core: if extras.cores { described.core.into() } else { -1 },
        remote: None,
    }
}

/// `None` except on the keeper.
fn store_costs() -> Option<StoreCosts> {
    let costs = corelog_metrics::store::costs();
    (costs != Default::default()).then(|| StoreCosts {
        deleted_topics: signed(costs.deleted_topics),
        deleted_bytes: signed(costs.deleted_bytes),
        snapshot_bytes: signed(costs.snapshot_bytes),
        old_snapshot_bytes: signed(costs.old_snapshot_bytes),
    })
}

fn remote(facts: &RemoteFacts, has_backups: bool) -> RemoteLogFacts {
    let if_read = |number: u64| facts.end.map_or(-1, |_| signed(number));
    RemoteLogFacts {
        is_backup: !facts.is_tiered,
        log_start_offset: facts.log_start.0,
        local_start_offset: facts.local_start.0,
        remote_end_offset: facts.end.map_or(-1, |end| end.0),
        remote_bytes: if_read(facts.bytes),
        stored_bytes: if_read(facts.stored_bytes),
        history_bytes: if_read(facts.history_bytes),
        total_bytes: if_read(facts.total_bytes),
        objects: if_read(facts.objects),
        lag_bytes: if_read(facts.lag_bytes),
        lag_ms: signed(facts.lag_ms),
        unsaved_ms: if has_backups { signed(facts.unsaved_ms) } else { -1 },
        ..RemoteLogFacts::default()
    }
}

fn retention(described: &Described) -> LogRetention {
    let or_none = |number: Option<u64>| number.map_or(-1, signed);
    let oldest = described.log.oldest;
    LogRetention {
        oldest_offset: oldest.base.0,
        oldest_bytes: signed(oldest.bytes),
        expires_in_ms: or_none(oldest.expires_in_ms),
        room: or_none(oldest.room),
        dirty: described.log.dirty.map_or(-1, |share| share as i32),
        compacted_ms_ago: or_none(described.cleaned_ms_ago),
        uncompactable: described.uncleanable.as_deref().map(|why| Str::from(why.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_charged_for() {
        let response = size_of::<DescribeLogDirsPartition>() + size_of::<DescribeLogDirsTopic>();
        // Chosen, asked for by owner, and joined again.
        let engine = 3 * size_of::<TopicPartition>() + 2 * (size_of::<Described>() + 32);
        assert!((2 * response + engine) as u64 <= PARTITION, "{response} + {engine}");
    }
}
