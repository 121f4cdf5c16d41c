//! The registered brokers and controllers, parsed from their records once: leaders look brokers up
//! at every fetch.

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::id::BrokerEpoch;
use crate::metadata::record::{AnyRecord, BrokerId, DirectoryId, Value};

/// A host name or IP address, and a port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address {
    /// An IPv6 address has no brackets.
    pub host: Arc<str>,
    /// The port.
    pub port: u16,
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

/// The current registration of a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegisteredBroker {
    /// Its `node.id`.
    pub id: BrokerId,
    /// The epoch of the registration.
    pub epoch: BrokerEpoch,
    /// The incarnation that has registered.
    pub incarnation: [u8; 16],
    /// Its advertised listeners, by name.
    pub endpoints: Vec<(Arc<str>, Address)>,
    /// Its `broker.rack`.
    pub rack: Option<Arc<str>>,
    /// Whether it is fenced.
    pub is_fenced: bool,
    /// Whether it is in a controlled shutdown.
    pub is_shutting_down: bool,
    /// Its online directories; empty before `metadata.version` 17.
    pub directories: Vec<DirectoryId>,
    /// Those of them that take no new replicas; `None` until the broker has reported them.
    pub cordoned_directories: Option<Vec<DirectoryId>>,
    /// The features that it supports.
    pub features: Features,
}

/// Supported features, with their levels.
pub type Features = Vec<(Arc<str>, RangeInclusive<i16>)>;

impl RegisteredBroker {
    /// The address that it advertises for a listener.
    #[must_use]
    pub fn address(&self, listener: &str) -> Option<&Address> {
        self.endpoints.iter().find(|(name, _)| **name == *listener).map(|(_, address)| address)
    }

    /// Whether it may be in an ISR or lead.
    #[must_use]
    pub fn is_active(&self) -> bool {
        !self.is_fenced && !self.is_shutting_down
    }

    /// Parses a `RegisterBrokerRecord`.
    pub(super) fn of(record: &AnyRecord) -> RegisteredBroker {
        let is_set = |name| *record.get(name) == Value::Bool(true);
        let directories = |all: &[Value]| all.iter().map(|id| DirectoryId(uuid(id))).collect();
        let cordoned = record.fields().iter().find_map(|field| match field {
            ("cordoned_log_dirs", Value::List(all)) => Some(directories(all)),
            _ => None,
        });
        RegisteredBroker {
            id: broker_id(record),
            epoch: BrokerEpoch(int(record.get("broker_epoch"))),
            incarnation: uuid(record.get("incarnation_id")),
            endpoints: list(record.get("end_points")).iter().filter_map(endpoint).collect(),
            rack: text(record.get("rack")),
            is_fenced: is_set("fenced"),
            is_shutting_down: is_set("in_controlled_shutdown"),
            directories: directories(list(record.get("log_dirs"))),
            cordoned_directories: cordoned,
            features: features(record),
        }
    }
}

/// The latest registration of a controller (KIP-919).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegisteredController {
    /// Its `node.id`.
    pub id: BrokerId,
    /// Its advertised listeners, by name.
    pub endpoints: Vec<(Arc<str>, Address)>,
    /// Kafka's numbers of their security protocols.
    pub protocols: Vec<i16>,
    /// The features that it supports.
    pub features: Features,
}

impl RegisteredController {
    /// The address that it advertises for a listener.
    #[must_use]
    pub fn address(&self, listener: &str) -> Option<&Address> {
        self.endpoints.iter().find(|(name, _)| **name == *listener).map(|(_, address)| address)
    }

    /// Parses a `RegisterControllerRecord`.
    pub(super) fn of(record: &AnyRecord) -> RegisteredController {
        let endpoints = list(record.get("end_points")).iter().filter_map(endpoint).collect();
        let protocol = |value| Some(int(field(value, "security_protocol")?) as i16);
        let protocols = list(record.get("end_points")).iter().filter_map(protocol).collect();
        RegisteredController {
            id: broker_id(record),
            endpoints,
            protocols,
            features: features(record),
        }
    }
}

/// The broker that a record is about, which its identity names.
pub(super) fn broker_id(record: &AnyRecord) -> BrokerId {
    let id = record.identity().next().expect("a record about a broker has its id");
    BrokerId(int(id) as i32)
}

fn field<'a>(value: &'a Value, name: &str) -> Option<&'a Value> {
    let Value::Struct(fields) = value else { panic!("a struct is {value:?}") };
    fields.iter().find(|(other, _)| *other == name).map(|(_, value)| value)
}

fn features(record: &AnyRecord) -> Features {
    let feature = |value| {
        let level = |name| field(value, name).map(|level| int(level) as i16);
        let levels = level("min_supported_version")?..=level("max_supported_version")?;
        Some((text(field(value, "name")?)?, levels))
    };
    list(record.get("features")).iter().filter_map(feature).collect()
}

fn endpoint(value: &Value) -> Option<(Arc<str>, Address)> {
    let get = |name| field(value, name);
    let address = Address { host: text(get("host")?)?, port: int(get("port")?) as u16 };
    Some((text(get("name")?)?, address))
}

fn int(value: &Value) -> i64 {
    let Value::Int(int) = value else { panic!("an integer field is {value:?}") };
    *int
}

fn uuid(value: &Value) -> [u8; 16] {
    let Value::Uuid(uuid) = value else { panic!("a UUID field is {value:?}") };
    *uuid
}

fn text(value: &Value) -> Option<Arc<str>> {
    if let Value::Text(text) = value { Some(text.as_str().into()) } else { None }
}

fn list(value: &Value) -> &[Value] {
    if let Value::List(list) = value { list } else { &[] }
}
