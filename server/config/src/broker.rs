//! The parsed settings of the broker, with sizes in bytes and times in milliseconds.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use corelog_base::limits::LEAST_PIECE_BYTES;
use corelog_coordinator::group::GroupSettings;
use corelog_coordinator::transaction::TransactionSettings;
use corelog_metadata::metadata::record::BrokerId;
use corelog_metadata::settings::cluster::ClusterSettings;
use corelog_metadata::settings::log::MetadataLimits;

use super::batch_limit::BatchLimit;
use super::cluster;
use super::conflict;
use super::controller::{self, ControllerConfig};
use super::cordon;
use super::form;
use super::group_types;
use super::listener::{self, Listener};
use super::memory::{Journal, Memory};
use super::metadata_log;
use super::notice::Notice;
use super::origin::Origin;
use super::problem::Problem;
use super::remote::{self, Remote};
use super::security::{SecurityConfig, review};
use super::setting::Unit;
use super::settings::Settings;
use super::units::pretty;

/// The least `segment.bytes` of a topic.
const LEAST_SEGMENT_BYTES: u32 = 1 << 20;

/// The settings with which the broker runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// `node.id`
    pub node_id: i32,
    /// The cluster's id; `None` for the one on the disk, or a new one.
    pub cluster_id: Option<String>,
    /// `None` for a single node.
    pub cluster: Option<Arc<ClusterSettings>>,
    /// `None` unless this node runs a controller of a cluster.
    pub controller: Option<Arc<ControllerConfig>>,
    /// `broker.rack`
    pub rack: Option<String>,
    /// Where the broker listens; at least one, unless this node is only a controller.
    pub listeners: Vec<Listener>,
    /// TLS, SASL and authorization.
    pub security: SecurityConfig,
    /// Limits on connections.
    pub connections: Connections,
    /// Where all data is; at least one, each absolute.
    pub data_dirs: Vec<PathBuf>,
    /// Those of them that take no new partitions.
    pub cordoned_dirs: Vec<PathBuf>,
    /// Whether the files of deleted segments are written over.
    pub recycles_segments: bool,
    /// Bytes of zeroed segment files that a shard may write ahead.
    pub prewritten_bytes: u64,
    /// Milliseconds of a round of the shards' balancer, unless that is off.
    pub balance_interval_ms: Option<u64>,
    /// Ids of directories whose records are given up.
    pub lost_dirs: Vec<[u8; 16]>,
    /// Bytes a second that all cores copy between directories at most; `None` is no bound.
    pub move_bytes_per_second: Option<u64>,
    /// Which cores to run on.
    pub cores: Cores,
    /// The memory of the smallest core. It limits requests and batches on every core, since any
    /// core may receive a request or own its partition.
    pub memory: Memory,
    /// The journal of one core.
    pub journal: Journal,
    /// The largest batch that the two can take.
    pub batch_limit: BatchLimit,
    /// Refuse producers when less than this many bytes of the disk are free.
    pub disk_reserve_bytes: u64,
    /// Creation and deletion of topics.
    pub topics: Topics,
    /// Tiered storage and backups.
    pub remote: Remote,
    /// The most record bytes in one fetch response.
    pub fetch_max_bytes: u32,
    /// The most partitions in one response to DescribeTopicPartitions.
    pub described_partitions: i32,
    /// Incremental fetch sessions, for the whole broker.
    pub fetch_session_slots: usize,
    /// The state of idempotent producers.
    pub producers: Producers,
    /// Bounds and times of consumer groups.
    pub groups: Groups,
    /// Bounds and times of transactions.
    pub transactions: Transactions,
    /// The log level.
    pub log_level: LogLevel,
    /// Whether log lines are JSON.
    pub logs_json: bool,
    /// Where metrics and health are served, if at all.
    pub http_listener: Option<SocketAddr>,
    /// Series of one metric, at most.
    pub max_series: usize,
    /// Share groups with their own counters, on each shard.
    pub max_counted_share_groups: usize,
    /// Bounds of the metrics that clients push.
    pub telemetry: TelemetryLimits,
    /// The level of Kafka's `metadata.version` feature.
    pub metadata_version: i16,
    /// How the metadata log is kept.
    pub metadata_log: MetadataLimits,
    /// Record every core's events to files that begin with this path.
    pub record_path: Option<PathBuf>,
    settings: Settings,
}

/// Limits on connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Connections {
    /// How many, for the whole broker.
    pub max: u32,
    /// How many of one address.
    pub per_address: u32,
    /// Addresses that may have another number.
    pub overrides: BTreeMap<IpAddr, u32>,
    /// New ones a second; `None` is no bound.
    pub per_second: Option<u32>,
    /// Close after this many idle milliseconds; `None` never.
    pub idle_ms: Option<u64>,
    /// Whether they move between shards.
    pub hands_off: bool,
    /// The largest frame, without its size prefix; within a core's memory for requests.
    pub request_max_bytes: u32,
    /// The same without regard to memory. A frame between the two is read, dropped and refused.
    pub skipped_max_bytes: u32,
}

/// Bounds of the metrics that clients push.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TelemetryLimits {
    /// Of one push.
    pub bytes: u32,
    /// Of all clients.
    pub series: usize,
}

/// Which cores to run on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cores {
    /// All that the process may use.
    All,
    /// These, ascending.
    Listed(Vec<u16>),
}

/// Creation and deletion of topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Topics {
    /// Partitions of a topic, by default.
    pub num_partitions: u32,
    /// Replicas of a topic, by default.
    pub replication_factor: u32,
    /// What to do when there are fewer brokers than replicas.
    pub too_many_replicas: TooManyReplicas,
    /// Create topics that clients ask for.
    pub auto_create: bool,
    /// Let clients delete topics.
    pub delete: bool,
    /// Milliseconds between two looks for segments to drop.
    pub retention_check_ms: u64,
    /// Milliseconds between two rounds that erase old copies of records.
    pub erase_interval_ms: u64,
    /// Milliseconds within which all stored batches are verified; 0 for never.
    pub scrub_period_ms: u64,
    /// How logs are compacted.
    pub cleaner: Cleaner,
}

/// Bounds of compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cleaner {
    /// Whether logs are compacted at all.
    pub is_enabled: bool,
    /// Milliseconds between two looks for a log to compact.
    pub backoff_ms: u64,
    /// Bytes for keys, of all cores.
    pub key_bytes: u64,
    /// Bytes that are read at a time.
    pub piece_bytes: u32,
    /// Bytes a second that all cores read and write at most; `None` is no bound.
    pub bytes_per_second: Option<u64>,
}

/// What to do when a topic wants more replicas than there are brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TooManyReplicas {
    /// Refuse it, as Kafka does.
    Refuse,
    /// Create it with one replica per broker.
    Clamp,
}

/// Limits on the state of idempotent producers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producers {
    /// Forget one after this many silent milliseconds.
    pub expiration_ms: u64,
    /// Remember at most so many in a partition.
    pub per_partition_max: u32,
}

/// Bounds and times of consumer groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Groups {
    /// Settings of the coordinators.
    pub coordinator: GroupSettings,
    /// `__consumer_offsets`.
    pub topic: CoordinatorTopic,
}

/// Bounds and times of transactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transactions {
    /// Settings of the coordinators.
    pub coordinator: TransactionSettings,
    /// `__transaction_state`.
    pub topic: CoordinatorTopic,
}

/// A topic that coordinators write, when it is created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CoordinatorTopic {
    /// Its partitions.
    pub partitions: i32,
    /// Bytes of its segments.
    pub segment_bytes: u32,
    /// Its replicas.
    pub replication_factor: i16,
    /// Its own `min.insync.replicas`, if it gets one.
    pub min_isr: Option<i32>,
}

/// The log level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogLevel {
    /// Only errors.
    Error,
    /// And warnings.
    Warn,
    /// And events.
    Info,
    /// And details.
    Debug,
    /// And requests.
    Trace,
}

impl Config {
    /// Parses `settings`, on a machine with this host name.
    ///
    /// # Errors
    /// All conflicts between settings.
    pub(super) fn build(
        settings: Settings,
        host_name: &str,
    ) -> Result<(Config, Vec<Notice>), Vec<Problem>> {
        let conflicts = conflict::check(&settings).into_iter().map(Problem::from);
        let conflicts: Vec<Problem> = conflicts.chain(review::faults(&settings)).collect();
        match listener::resolve(&settings, host_name) {
            Ok((listeners, mut notices)) if conflicts.is_empty() => {
                let controller = controller::parse(&settings, host_name, &mut notices);
                let config = Config::assemble(settings, listeners, controller.map(Arc::new));
                notices.extend(config.smaller_requests());
                notices.extend(config.smaller_batches());
                notices.extend(remote::warning(&config.settings));
                Ok((config, notices))
            }
            Ok(_) => Err(conflicts),
            Err(faults) => Err(faults.into_iter().map(Problem::from).chain(conflicts).collect()),
        }
    }

    pub(super) fn assemble(
        settings: Settings,
        listeners: Vec<Listener>,
        controller: Option<Arc<ControllerConfig>>,
    ) -> Config {
        let s = &settings;
        let memory = Memory::of(s);
        let move_rate = s.number("replica.alter.log.dirs.io.max.bytes.per.second");
        Config {
            node_id: i32::try_from(s.number("node.id")).unwrap_or(i32::MAX),
            cluster_id: s.optional_text("cluster.id"),
            cluster: cluster::parse(s).map(Arc::new),
            security: SecurityConfig::of(s, &listeners, controller.as_deref()),
            controller,
            rack: s.optional_text("broker.rack"),
            listeners,
            connections: connections(s, memory),
            data_dirs: s.layout.directories.clone(),
            cordoned_dirs: cordon::of(s).unwrap_or_default(),
            recycles_segments: s.bool("log.segment.recycle"),
            prewritten_bytes: s.count("log.segment.prewrite.bytes"),
            balance_interval_ms: balance_interval_ms(s),
            lost_dirs: s.list("lost.log.dirs").iter().filter_map(|text| form::id(text)).collect(),
            move_bytes_per_second: (move_rate < i64::MAX).then_some(move_rate.unsigned_abs()),
            cores: cores(s.text("cores")),
            memory,
            journal: Journal::of(s),
            batch_limit: BatchLimit::of(memory, Journal::of(s)),
            disk_reserve_bytes: s.count("disk.reserve.bytes"),
            topics: topics(s),
            remote: Remote::of(s),
            fetch_max_bytes: s.count32("fetch.max.bytes"),
            described_partitions: s.count32("max.request.partition.size.limit") as i32,
            fetch_session_slots: s.count32("max.incremental.fetch.session.cache.slots") as usize,
            producers: Producers {
                expiration_ms: s.count("producer.id.expiration.ms"),
                per_partition_max: s.count32("producers.per.partition.max"),
            },
            groups: groups(s),
            transactions: transactions(s),
            log_level: log_level(s.text("log.level")),
            http_listener: s.text("http.listener").parse().ok(),
            max_series: s.count32("metrics.series.max") as usize,
            max_counted_share_groups: s.count32("metrics.share.groups.max") as usize,
            telemetry: TelemetryLimits {
                bytes: s.count32("telemetry.max.bytes"),
                series: s.count32("telemetry.series.max") as usize,
            },
            logs_json: s.text("log.format") == "json",
            metadata_version: i16::try_from(s.number("feature.metadata.version")).unwrap_or(0),
            metadata_log: metadata_log::parse(s),
            record_path: s.optional_text("record.path").map(PathBuf::from),
            settings,
        }
    }

    /// Somebody who asks for larger requests than the memory takes should know.
    fn smaller_requests(&self) -> Option<Notice> {
        let name = "socket.request.max.bytes";
        let largest = i64::from(self.connections.request_max_bytes);
        let origin = self.settings.origin(name);
        let cut = self.settings.number(name) > largest && origin != Origin::Default;
        let largest = pretty(largest, Unit::Bytes);
        let why = || format!("memory.share.requests of {} allows {largest}", self.memory.setting());
        cut.then(|| Notice::new(origin, name, why()))
    }

    fn smaller_batches(&self) -> Option<Notice> {
        let (name, limit) = ("message.max.bytes", self.batch_limit);
        let notice = || Notice::new(self.settings.origin(name), name, limit.to_string());
        (self.settings.count(name) > limit.bytes).then(notice)
    }

    /// Every value, with where it comes from.
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }
}

/// Bytes of the largest request, memory aside: whoever allows a batch means it to be received.
fn request_max_bytes(settings: &Settings) -> u64 {
    const BESIDE_BATCH: u64 = 1 << 20;
    let name = "socket.request.max.bytes";
    match settings.origin(name) {
        Origin::Default => {
            settings.count(name).max(settings.count("message.max.bytes") + BESIDE_BATCH)
        }
        _ => settings.count(name),
    }
}

fn connections(settings: &Settings, memory: Memory) -> Connections {
    let largest = request_max_bytes(settings).min(memory.requests);
    let overrides = form::address_counts(settings.text("max.connections.per.ip.overrides"));
    let rate = settings.count32("max.connection.creation.rate");
    Connections {
        max: settings.count32("max.connections"),
        per_address: settings.count32("max.connections.per.ip"),
        overrides: overrides.unwrap_or_default(),
        per_second: (rate < i32::MAX as u32).then_some(rate.max(1)),
        idle_ms: u64::try_from(settings.number("connections.max.idle.ms")).ok(),
        hands_off: settings.bool("connections.handoff.enable"),
        request_max_bytes: u32::try_from(largest).unwrap_or(u32::MAX),
        skipped_max_bytes: u32::try_from(request_max_bytes(settings)).unwrap_or(u32::MAX),
    }
}

fn balance_interval_ms(settings: &Settings) -> Option<u64> {
    settings.bool("shards.balance.enable").then(|| settings.count("shards.balance.interval.ms"))
}

fn cores(text: &str) -> Cores {
    match form::cores(text) {
        Some(listed) if !listed.is_empty() => Cores::Listed(listed),
        _ => Cores::All,
    }
}

fn groups(s: &Settings) -> Groups {
    let whole = |name| i32::try_from(s.number(name)).unwrap_or(i32::MAX);
    let coordinator = GroupSettings {
        min_session_ms: whole("group.min.session.timeout.ms"),
        max_session_ms: whole("group.max.session.timeout.ms"),
        initial_delay_ms: u64::try_from(s.number("group.initial.rebalance.delay.ms")).unwrap_or(0),
        max_size: s.count32("group.max.size") as usize,
        max_metadata: s.count32("offset.metadata.max.bytes") as usize,
        retention_ms: s.count("offsets.retention.minutes").saturating_mul(60_000),
        expiry_interval_ms: s.count("offsets.retention.check.interval.ms"),
        consumer: group_types::consumer_groups(s),
        share: group_types::share(s, LEAST_SEGMENT_BYTES),
        streams: group_types::streams(s),
        broker: BrokerId(whole("node.id")),
        ..GroupSettings::default()
    };
    Groups {
        coordinator,
        topic: CoordinatorTopic {
            partitions: whole("offsets.topic.num.partitions"),
            segment_bytes: s.count32("offsets.topic.segment.bytes").max(LEAST_SEGMENT_BYTES),
            replication_factor: whole("offsets.topic.replication.factor") as i16,
            min_isr: None,
        },
    }
}

fn transactions(s: &Settings) -> Transactions {
    let whole = |name| i32::try_from(s.number(name)).unwrap_or(i32::MAX);
    let expiry = "transaction.remove.expired.transaction.cleanup.interval.ms";
    Transactions {
        coordinator: TransactionSettings {
            max_timeout_ms: whole("transaction.max.timeout.ms"),
            expiration_ms: s.count("transactional.id.expiration.ms"),
            expiry_interval_ms: s.count(expiry),
            memory_bytes: s.count("transactional.id.memory.bytes"),
        },
        topic: CoordinatorTopic {
            partitions: whole("transaction.state.log.num.partitions"),
            segment_bytes: s
                .count32("transaction.state.log.segment.bytes")
                .max(LEAST_SEGMENT_BYTES),
            replication_factor: whole("transaction.state.log.replication.factor") as i16,
            min_isr: Some(whole("transaction.state.log.min.isr")),
        },
    }
}

fn topics(settings: &Settings) -> Topics {
    Topics {
        num_partitions: settings.count32("num.partitions"),
        replication_factor: settings.count32("default.replication.factor"),
        too_many_replicas: match settings.bool("clamp.replication.factor") {
            true => TooManyReplicas::Clamp,
            false => TooManyReplicas::Refuse,
        },
        auto_create: settings.bool("auto.create.topics.enable"),
        delete: settings.bool("delete.topic.enable"),
        retention_check_ms: settings.count("log.retention.check.interval.ms"),
        erase_interval_ms: settings.count("log.erase.interval.ms"),
        scrub_period_ms: settings.count("log.scrub.period.ms"),
        cleaner: cleaner(settings),
    }
}

fn cleaner(settings: &Settings) -> Cleaner {
    let rate = settings.double("log.cleaner.io.max.bytes.per.second");
    Cleaner {
        is_enabled: super::cleaner_threads::compacts(settings),
        backoff_ms: settings.count("log.cleaner.backoff.ms"),
        key_bytes: settings.count("log.cleaner.dedupe.buffer.size"),
        piece_bytes: settings.count32("log.cleaner.io.buffer.size").max(LEAST_PIECE_BYTES),
        bytes_per_second: (rate < u64::MAX as f64).then_some(rate as u64),
    }
}

fn log_level(text: &str) -> LogLevel {
    match text {
        "error" => LogLevel::Error,
        "warn" => LogLevel::Warn,
        "debug" => LogLevel::Debug,
        "trace" => LogLevel::Trace,
        _ => LogLevel::Info,
    }
}
