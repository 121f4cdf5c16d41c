//! The settings of a broker whose controllers are other processes.

use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::metadata::Image;
use crate::metadata::image::{Address, KRAFT_VERSION, RegisteredBroker};
use crate::metadata::record::BrokerId;

/// The feature that Corelog's controllers register with, and the brokers under them.
pub const CORELOG_VERSION: &str = "corelog.version";

/// The levels of [`CORELOG_VERSION`] that this release supports.
pub const CORELOG_LEVELS: RangeInclusive<i16> = 0..=SCHEDULE_LEVEL;

/// The level of [`CORELOG_VERSION`] from which a broker reports its log ends.
pub const LOG_ENDS_LEVEL: i16 = 2;

/// The highest level of release 0.3.0, which has mirrors, tiered storage and backups. No level up
/// to this one is ever finalized, since the brokers of that release would then refuse to start.
pub const UNFINALIZED_LEVEL: i16 = 4;

/// The level that the first mirror or tiered topic finalizes.
pub const COPIES_LEVEL: i16 = 5;

/// The level from which the store keeps a history. A cluster that has a store gets it as soon as
/// every node supports it.
pub const HISTORY_LEVEL: i16 = 6;

/// The level that the first holding topic finalizes. An older broker would apply that topic's
/// retention to the records that wait.
pub const SCHEDULE_LEVEL: i16 = 7;

/// No feature, but the order to purge the history. A request that lowers [`CORELOG_VERSION`] below
/// [`HISTORY_LEVEL`] gives it by also setting this name to 0.
pub const CORELOG_HISTORY: &str = "corelog.history";

/// The longest time between two heartbeats of a broker that registers with [`CORELOG_VERSION`].
pub const SHORT_HEARTBEAT_MS: u64 = 500;

/// The default session of such a broker.
pub const SHORT_SESSION_MS: u64 = 3_000;

/// The refusal of tiering under Apache's controllers, or under those of an earlier release.
pub const CONTROLLERS_LACK_TIERING: &str =
    "the controllers lack Corelog's tiered storage; upgrade them, or migrate them to Corelog";

/// Why there is no list of changes unless a controller [records them](records_changes).
pub const CHANGES_NOT_RECORDED: &str =
    "the controllers keep no list of changes; upgrade them, or migrate them to Corelog";

/// Kafka's defaults.
const KAFKA: Pace = Pace { heartbeat_ms: 2_000, session_ms: 9_000, fetch_timeout_ms: 2_000 };

/// The times that depend on the kind of the controllers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace {
    /// The time between two heartbeats.
    pub heartbeat_ms: u64,
    /// The session that the controllers are taken to give.
    pub session_ms: u64,
    /// The timeout of a fetch of the metadata log.
    pub fetch_timeout_ms: u64,
}

/// Whether one of Corelog's controllers has registered.
#[must_use]
pub fn has_corelog_controllers(image: &Image) -> bool {
    image.controllers().flat_map(|one| &one.features).any(|(name, _)| **name == *CORELOG_VERSION)
}

/// Whether a broker reports the log ends of partitions without a leader.
#[must_use]
pub fn reports_log_ends(broker: &RegisteredBroker) -> bool {
    supports(&broker.features, LOG_ENDS_LEVEL)
}

/// Whether a node that registers with these features supports a level of [`CORELOG_VERSION`].
#[must_use]
pub fn supports(features: &[(impl AsRef<str>, RangeInclusive<i16>)], level: i16) -> bool {
    let mut own = features.iter().filter(|(name, _)| name.as_ref() == CORELOG_VERSION);
    own.any(|(_, levels)| levels.contains(&level))
}

/// The level of [`CORELOG_VERSION`] that a broker must support to register.
#[must_use]
pub fn finalized_level(image: &Image) -> i16 {
    image.features().get(CORELOG_VERSION).copied().unwrap_or(0)
}

/// Whether a single node has written this registration. A controller accepts none like it.
#[must_use]
pub fn is_single_node(broker: &RegisteredBroker) -> bool {
    !broker.features.iter().any(|(name, _)| **name == *KRAFT_VERSION)
}

/// Whether every node reads the formats of [`HISTORY_LEVEL`]. A single node needs no level.
#[must_use]
pub fn reads_history(image: &Image) -> bool {
    finalized_level(image) >= HISTORY_LEVEL || image.brokers().all(is_single_node)
}

/// Whether a controller keeps the list of changes: a single node's does, and in a cluster those of
/// the releases with [`HISTORY_LEVEL`]. The list itself needs no level.
#[must_use]
pub fn records_changes(image: &Image) -> bool {
    image.brokers().all(is_single_node)
        || image.controllers().any(|one| supports(&one.features, HISTORY_LEVEL))
}

/// Whether an operator has lowered the level to 0, in order to admit older nodes.
#[must_use]
pub fn was_lowered(image: &Image) -> bool {
    finalized_level(image) == 0 && image.knows_feature(CORELOG_VERSION) && !reads_history(image)
}

/// How a broker finds its controllers and its peers, and how long it waits for them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterSettings {
    /// `controller.quorum.bootstrap.servers`, or else the addresses of `voters`. Not empty.
    pub controllers: Vec<Address>,
    /// `controller.quorum.voters`
    pub voters: Vec<(BrokerId, Address)>,
    /// The first of `controller.listener.names`.
    pub controller_listener: Arc<str>,
    /// `inter.broker.listener.name`
    pub inter_broker_listener: Arc<str>,
    /// `broker.heartbeat.interval.ms`
    pub heartbeat_interval_ms: u64,
    /// `broker.session.timeout.ms`
    pub session_timeout_ms: u64,
    /// Whether the operator has set it, so that it holds under Corelog's controllers too.
    pub is_session_set: bool,
    /// `initial.broker.registration.timeout.ms`
    pub registration_timeout_ms: u64,
    /// `controller.quorum.fetch.timeout.ms`
    pub quorum_fetch_timeout_ms: u64,
    /// `controller.quorum.retry.backoff.ms`
    pub quorum_backoff_ms: u64,
    /// `request.timeout.ms`
    pub request_timeout_ms: u64,
    /// `offsets.commit.timeout.ms`
    pub commit_timeout_ms: u64,
    /// `controlled.shutdown.enable`
    pub has_controlled_shutdown: bool,
    /// `log.dir.failure.timeout.ms`
    pub directory_failure_timeout_ms: u64,
    /// `disk.hang.timeout.ms`: a write that takes longer makes the broker ask to be fenced.
    pub disk_hang_timeout_ms: u64,
    /// Whether this broker enforces ACLs. If not, it refuses to run in a cluster that has any.
    pub has_authorizer: bool,
    /// `replica.memory.bytes`; `None` for no limit.
    pub replica_memory: Option<u64>,
    /// Leaders and followers.
    pub replication: ReplicationSettings,
}

/// The settings of leaders and followers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicationSettings {
    /// `replica.lag.time.max.ms`
    pub lag_time_ms: u64,
    /// `replica.fetch.wait.max.ms`
    pub fetch_wait_ms: u32,
    /// `replica.fetch.min.bytes`
    pub fetch_min_bytes: u32,
    /// `replica.fetch.max.bytes`
    pub fetch_partition_bytes: u32,
    /// `replica.fetch.response.max.bytes`
    pub fetch_response_bytes: u32,
    /// `replica.fetch.backoff.ms`
    pub fetch_backoff_ms: u64,
    /// `replica.socket.timeout.ms`
    pub socket_timeout_ms: u64,
    /// Whether `replica.selector.class` is Kafka's `RackAwareReplicaSelector`.
    pub selects_by_rack: bool,
}

impl ClusterSettings {
    /// Kafka's defaults, with these controllers.
    #[must_use]
    pub fn new(controllers: Vec<Address>) -> ClusterSettings {
        ClusterSettings {
            controllers,
            voters: Vec::new(),
            controller_listener: "CONTROLLER".into(),
            inter_broker_listener: "PLAINTEXT".into(),
            heartbeat_interval_ms: KAFKA.heartbeat_ms,
            session_timeout_ms: KAFKA.session_ms,
            is_session_set: false,
            registration_timeout_ms: 60_000,
            quorum_fetch_timeout_ms: KAFKA.fetch_timeout_ms,
            quorum_backoff_ms: 20,
            request_timeout_ms: 30_000,
            commit_timeout_ms: 5_000,
            has_controlled_shutdown: true,
            directory_failure_timeout_ms: 30_000,
            disk_hang_timeout_ms: 10_000,
            has_authorizer: false,
            replica_memory: None,
            replication: ReplicationSettings::default(),
        }
    }

    /// The configured times. Under Corelog's controllers they are shorter.
    #[must_use]
    pub fn pace(&self, image: &Image) -> Pace {
        let configured = Pace {
            heartbeat_ms: self.heartbeat_interval_ms,
            session_ms: self.session_timeout_ms,
            fetch_timeout_ms: self.quorum_fetch_timeout_ms,
        };
        if !has_corelog_controllers(image) {
            return configured;
        }
        let session_ms = match self.is_session_set {
            true => configured.session_ms,
            false => configured.session_ms.min(SHORT_SESSION_MS),
        };
        Pace {
            heartbeat_ms: configured.heartbeat_ms.min(SHORT_HEARTBEAT_MS),
            session_ms,
            // The broker must find the successor of a silent controller within one session.
            fetch_timeout_ms: configured.fetch_timeout_ms.min(session_ms.div_ceil(3)),
        }
    }
}

impl Default for ReplicationSettings {
    fn default() -> ReplicationSettings {
        ReplicationSettings {
            lag_time_ms: 30_000,
            fetch_wait_ms: 500,
            fetch_min_bytes: 1,
            fetch_partition_bytes: 1 << 20,
            fetch_response_bytes: 10 << 20,
            fetch_backoff_ms: 1_000,
            socket_timeout_ms: 30_000,
            selects_by_rack: false,
        }
    }
}
