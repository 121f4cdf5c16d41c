//! The metadata records about brokers, controllers and the cluster as a whole.

use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::id::BrokerEpoch;
use crate::metadata::Record;
use crate::metadata::image::{Address, RegisteredBroker};
use crate::metadata::record::{BrokerId, DirectoryId, Value};
use crate::quorum::admin;
use crate::quorum::request::BrokerRegistration;
use crate::quorum::voters::Voter;
use crate::settings::cluster::CORELOG_LEVELS;
use crate::settings::controller::CORELOG_VERSION;

/// A change of a broker's registration.
#[derive(Clone, Copy, Debug)]
pub(super) enum BrokerChange<'a> {
    Fence,
    Unfence,
    ShutDown,
    /// The directories that stay online. Not empty.
    Online(&'a [DirectoryId]),
    Cordoned(&'a [DirectoryId]),
}

pub(super) fn no_op() -> Record {
    Record::of_type("no_op", Vec::new())
}

pub(super) fn feature_level(name: &str, level: i16) -> Record {
    Record::FeatureLevel { name: name.to_owned(), level }
}

/// A registration that amends `same`, or else a fenced one in `epoch`.
pub(super) fn register_broker(
    request: &BrokerRegistration,
    epoch: BrokerEpoch,
    same: Option<&RegisteredBroker>,
) -> Record {
    let endpoints = request.endpoints.iter();
    let endpoints =
        endpoints.map(|(one, protocol)| endpoint(&one.name, &one.host, one.port, *protocol));
    let features = request.features.iter().map(|(name, levels)| feature(name, levels));
    let fields = vec![
        ("broker_id", Value::Int(request.id.0.into())),
        ("is_migrating_zk_broker", Value::Bool(false)),
        ("incarnation_id", Value::Uuid(request.incarnation)),
        ("broker_epoch", Value::Int(epoch.0)),
        ("end_points", Value::List(endpoints.collect())),
        ("features", Value::List(features.collect())),
        ("rack", request.rack.clone().map_or(Value::Null, Value::Text)),
        ("fenced", Value::Bool(same.is_none_or(|same| same.is_fenced))),
        ("in_controlled_shutdown", Value::Bool(same.is_some_and(|same| same.is_shutting_down))),
        ("log_dirs", directories(&request.directories)),
    ];
    Record::of_type("register_broker", fields)
}

pub(super) fn change_broker(broker: &RegisteredBroker, change: BrokerChange<'_>) -> Record {
    let mut fields = identity(broker);
    fields.push(match change {
        BrokerChange::Fence => ("fenced", Value::Int(1)),
        BrokerChange::Unfence => ("fenced", Value::Int(-1)),
        BrokerChange::ShutDown => ("in_controlled_shutdown", Value::Int(1)),
        BrokerChange::Online(ids) => ("log_dirs", directories(ids)),
        BrokerChange::Cordoned(ids) => ("cordoned_log_dirs", directories(ids)),
    });
    Record::of_type("broker_registration_change", fields)
}

pub(super) fn unregister_broker(broker: &RegisteredBroker) -> Record {
    Record::of_type("unregister_broker", identity(broker))
}

/// The features that a controller registers with.
pub(super) fn controller_features() -> impl Iterator<Item = (&'static str, RangeInclusive<i16>)> {
    admin::controller_features().chain([(CORELOG_VERSION, CORELOG_LEVELS)])
}

pub(super) fn register_controller(own: &Voter, protocols: &[i16], incarnation: [u8; 16]) -> Record {
    let listener = |((name, Address { host, port }), protocol): (&(Arc<str>, Address), &i16)| {
        endpoint(name, host, *port, *protocol)
    };
    let features = controller_features().map(|(name, levels)| feature(name, &levels));
    let fields = vec![
        ("controller_id", Value::Int(own.id.node.0.into())),
        ("incarnation_id", Value::Uuid(incarnation)),
        ("zk_migration_ready", Value::Bool(false)),
        ("end_points", Value::List(own.endpoints.iter().zip(protocols).map(listener).collect())),
        ("features", Value::List(features.collect())),
    ];
    Record::of_type("register_controller", fields)
}

pub(super) fn unregister_controller(id: BrokerId) -> Record {
    Record::of_type("unregister_controller", vec![("controller_id", Value::Int(id.0.into()))])
}

fn identity(broker: &RegisteredBroker) -> Vec<(&'static str, Value)> {
    vec![
        ("broker_id", Value::Int(broker.id.0.into())),
        ("broker_epoch", Value::Int(broker.epoch.0)),
    ]
}

fn directories(ids: &[DirectoryId]) -> Value {
    Value::List(ids.iter().map(|id| Value::Uuid(id.0)).collect())
}

fn endpoint(name: &str, host: &str, port: u16, protocol: i16) -> Value {
    Value::Struct(vec![
        ("name", Value::Text(name.to_owned())),
        ("host", Value::Text(host.to_owned())),
        ("port", Value::Int(port.into())),
        ("security_protocol", Value::Int(protocol.into())),
    ])
}

fn feature(name: &str, levels: &RangeInclusive<i16>) -> Value {
    Value::Struct(vec![
        ("name", Value::Text(name.to_owned())),
        ("min_supported_version", Value::Int((*levels.start()).into())),
        ("max_supported_version", Value::Int((*levels.end()).into())),
    ])
}
