//! The settings of a controller.

use std::collections::BTreeSet;

use crate::metadata::record::{BrokerId, Hidden};
use crate::metadata::{Image, Record};
pub use crate::settings::cluster::{CORELOG_VERSION, SHORT_HEARTBEAT_MS, SHORT_SESSION_MS};

/// The level of `kraft.version`: voters can be added and removed (KIP-853).
pub const KRAFT_LEVEL: i16 = 1;

/// The dynamic config of all brokers that lists the ids of drained nodes.
pub const DRAINED_NODES: &str = "drained.nodes";

/// The config on which the controller and all leaders must agree.
pub const MIN_ISR: &str = "min.insync.replicas";

/// The config that allows unclean elections, of a topic or as a default.
pub const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";

/// The nodes that lead only where no other broker can. They get new replicas only if other nodes
/// or racks are too few.
#[must_use]
pub fn drained_nodes(image: &Image) -> BTreeSet<BrokerId> {
    let configs = image.broker_configs(None);
    let ids = configs.get(DRAINED_NODES).into_iter().flat_map(|list| list.split(','));
    ids.filter_map(|id| id.trim().parse().ok().map(BrokerId)).collect()
}

/// How the active controller decides, and when a voter writes a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerSettings {
    /// The session of a broker that registers with [`CORELOG_VERSION`].
    pub short_session_ms: u64,
    /// The session of other brokers.
    pub session_ms: u64,
    /// `leader.imbalance.check.interval.seconds`; `None` without `auto.leader.rebalance.enable`.
    pub balance_interval_ms: Option<u64>,
    /// `unclean.leader.election.interval.ms`
    pub unclean_interval_ms: u64,
    /// `log.comparison.timeout.ms`
    pub comparison_timeout_ms: u64,
    /// For how long a broker must be slow to be named.
    pub slow_patience_ms: u64,
    /// `metadata.max.idle.interval.ms`; `None` writes no NoOp.
    pub idle_interval_ms: Option<u64>,
    /// `metadata.log.max.record.bytes.between.snapshots`
    pub snapshot_bytes: u64,
    /// `metadata.log.max.snapshot.interval.ms`
    pub snapshot_ms: Option<u64>,
    /// `min.insync.replicas` of this controller's file, if that has one.
    pub min_insync_replicas: Option<u32>,
    /// `unclean.leader.election.enable` of this controller's file.
    pub allows_unclean_election: bool,
    /// `delegation.token.expiry.check.interval.ms`
    pub token_check_ms: u64,
    /// The SCRAM credentials with which a new cluster begins.
    pub bootstrap: Vec<Record>,
    /// The user, and Kafka's number of the SCRAM mechanism, of this node's logins to controllers.
    pub own_credential: Option<(String, i8)>,
    /// Random bytes, which become the decoy key if the metadata have SCRAM users and no such key.
    pub decoy_key: Option<Hidden>,
    /// Producer ids in a block.
    pub producer_id_block: u32,
    /// Records after which a decision that need not be atomic continues in another batch.
    pub batch_records: usize,
    /// Kafka's number of each controller listener's security protocol; PLAINTEXT if it is missing.
    pub security_protocols: Vec<i16>,
}

impl Default for ControllerSettings {
    fn default() -> ControllerSettings {
        ControllerSettings {
            short_session_ms: SHORT_SESSION_MS,
            session_ms: 9_000,
            balance_interval_ms: Some(10_000),
            unclean_interval_ms: 300_000,
            comparison_timeout_ms: 30_000,
            slow_patience_ms: 5_000,
            idle_interval_ms: Some(500),
            snapshot_bytes: 20 << 20,
            snapshot_ms: Some(3_600_000),
            min_insync_replicas: None,
            allows_unclean_election: false,
            token_check_ms: 3_600_000,
            bootstrap: Vec::new(),
            own_credential: None,
            decoy_key: None,
            producer_id_block: 1_000,
            batch_records: 10_000,
            security_protocols: Vec::new(),
        }
    }
}
