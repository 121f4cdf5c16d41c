//! What the broker says of itself at each start: Kafka's `RegisterBrokerRecord`.

mod stored;

use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::metadata::image::{
    GROUP_VERSION, GROUP_VERSIONS, Image, KRAFT_VERSION, METADATA_VERSION, METADATA_VERSIONS,
    SHARE_VERSION, SHARE_VERSIONS, STREAMS_VERSION, STREAMS_VERSIONS, TRANSACTION_VERSION,
    TRANSACTION_VERSIONS,
};
use crate::metadata::record::table::REGISTER_BROKER;
use crate::metadata::record::{AnyRecord, BrokerId, DirectoryId, Record, Value};

pub use stored::{RunState, StoredRegistration};

/// The features that can be on, with their levels.
pub(super) const SUPPORTED: [(&str, RangeInclusive<i16>); 5] = [
    (GROUP_VERSION, GROUP_VERSIONS),
    (METADATA_VERSION, METADATA_VERSIONS),
    (SHARE_VERSION, SHARE_VERSIONS),
    (STREAMS_VERSION, STREAMS_VERSIONS),
    (TRANSACTION_VERSION, TRANSACTION_VERSIONS),
];

/// The features that a broker in a cluster names besides [`SUPPORTED`].
const SUPPORTED_IN_CLUSTER: [(&str, RangeInclusive<i16>); 2] =
    [("eligible.leader.replicas.version", 0..=1), (KRAFT_VERSION, 0..=1)];

/// The features that a broker in a cluster registers with, and their levels.
pub fn cluster_features() -> impl Iterator<Item = (&'static str, RangeInclusive<i16>)> {
    SUPPORTED.into_iter().chain(SUPPORTED_IN_CLUSTER)
}

/// The feature that a broker without an authorizer registers with under Corelog's controllers,
/// which then refuse the first ACL. It is never finalized.
pub const NO_AUTHORIZER: &str = "corelog.no.authorizer";

/// Kafka's number of the only security protocol here.
const PLAINTEXT: i64 = 0;

/// A request to register a start of the broker.
#[derive(Clone, Debug)]
pub struct RegisterBroker {
    /// Its listeners and rack.
    pub registration: Registration,
    /// The random id of this start.
    pub incarnation: [u8; 16],
    /// The directories in use.
    pub directories: Arc<[DirectoryId]>,
    /// Features, besides `metadata.version`, to finalize unless the metadata have a level for them.
    pub features: Vec<(&'static str, i16)>,
    /// The SCRAM credentials with which empty metadata begin.
    pub bootstrap: Vec<Record>,
}

/// Where the broker is.
#[derive(Clone, Debug, Default)]
pub struct Registration {
    /// Its listeners.
    pub endpoints: Vec<Endpoint>,
    /// `broker.rack`
    pub rack: Option<String>,
}

/// What a listener advertises.
#[derive(Clone, Debug)]
pub struct Endpoint {
    /// The listener.
    pub name: String,
    /// Its host.
    pub host: String,
    /// Its port.
    pub port: u16,
}

impl Registration {
    /// The record to append at `offset`, which is the broker's epoch; `None` if this incarnation
    /// has registered.
    pub fn record(
        &self,
        image: &Image,
        offset: u64,
        broker: BrokerId,
        incarnation: [u8; 16],
        directories: &[DirectoryId],
    ) -> Option<Record> {
        let incarnation = Value::Uuid(incarnation);
        if image.registration(broker).is_some_and(|old| *old.get("incarnation_id") == incarnation) {
            return None;
        }
        let features = SUPPORTED.map(|(name, levels)| {
            Value::Struct(vec![
                ("name", Value::Text(name.to_owned())),
                ("min_supported_version", Value::Int((*levels.start()).into())),
                ("max_supported_version", Value::Int((*levels.end()).into())),
            ])
        });
        let fields = vec![
            ("broker_id", Value::Int(broker.0.into())),
            ("is_migrating_zk_broker", Value::Bool(false)),
            ("incarnation_id", incarnation),
            ("broker_epoch", Value::Int(offset.cast_signed())),
            ("end_points", Value::List(self.endpoints.iter().map(Endpoint::value).collect())),
            ("features", Value::List(features.into())),
            ("rack", self.rack.clone().map_or(Value::Null, Value::Text)),
            ("fenced", Value::Bool(false)),
            ("in_controlled_shutdown", Value::Bool(false)),
            ("log_dirs", Value::List(directories.iter().map(|id| Value::Uuid(id.0)).collect())),
        ];
        Some(Record::Other(AnyRecord { of: REGISTER_BROKER, fields }))
    }
}

impl Endpoint {
    fn value(&self) -> Value {
        Value::Struct(vec![
            ("name", Value::Text(self.name.clone())),
            ("host", Value::Text(self.host.clone())),
            ("port", Value::Int(self.port.into())),
            ("security_protocol", Value::Int(PLAINTEXT)),
        ])
    }
}
