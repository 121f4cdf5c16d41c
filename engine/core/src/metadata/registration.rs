//! What the broker says of itself at each start: Kafka's `RegisterBrokerRecord`.

use crate::metadata::features::SUPPORTED;
use crate::metadata::image::Image;
use crate::metadata::record::table::REGISTER_BROKER;
use crate::metadata::record::{AnyRecord, BrokerId, DirectoryId, Record, Value};

/// Kafka's number of the only security protocol here.
const PLAINTEXT: i64 = 0;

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
    /// The record that is to be the next of `image`, since its offset is the broker's epoch; `None`
    /// if this incarnation has registered.
    pub(crate) fn record(
        &self,
        image: &Image,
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
            ("broker_epoch", Value::Int(image.version().cast_signed())),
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
