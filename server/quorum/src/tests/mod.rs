//! Fixtures of this crate's tests, and the tests that run whole nodes in simulated time.

mod cluster;
pub(crate) mod disk;
mod elections;
mod faults;
mod large_packets;
mod messages;
mod restarts;
mod sole_voters;
mod spares;
mod voters;

use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::{BrokerId, DirectoryId};
use corelog_core::metadata::registration::Endpoint;
use corelog_core::quorum::admin::controller_features;
use corelog_core::quorum::request::{BrokerRegistration, Request};
use corelog_core::quorum::voters::{Voter, VoterId};
use corelog_core::settings::controller::ControllerSettings;

use crate::options::{Format, Founding, Options};
use crate::types::NodeId;

/// openraft's storage suite numbers its nodes.
impl From<u64> for NodeId {
    fn from(node: u64) -> NodeId {
        NodeId(voter(node as i32).id)
    }
}

pub(crate) fn address(node: i32) -> Address {
    Address { host: format!("n{node}").into(), port: 9093 }
}

pub(crate) fn voter(node: i32) -> Voter {
    let id = VoterId { node: BrokerId(node), directory: DirectoryId([node as u8; 16]) };
    Voter { id, endpoints: vec![("CONTROLLER".into(), address(node))] }
}

/// The settings of a node of the voters 1 to 3.
pub(crate) fn options(node: i32) -> Options {
    Options {
        node: BrokerId(node),
        endpoints: voter(node).endpoints,
        cluster_id: None,
        data_directory: None,
        voters: (1..=3).map(|node| (BrokerId(node), address(node))).collect(),
        bootstrap: Vec::new(),
        election_timeout_ms: 500,
        restart_wait_ms: 10_000,
        auto_join: None,
        controller: ControllerSettings { snapshot_bytes: 2_000, ..ControllerSettings::default() },
    }
}

pub(crate) fn empty_format(directory: u8) -> Format {
    let directory = DirectoryId([directory; 16]);
    Format { directory, founding: Founding::Together, features: Vec::new(), foundation: None }
}

/// A request that commits one record, which the image then shows.
pub(crate) fn register(broker: i32) -> Request {
    let endpoint = Endpoint { name: "PLAINTEXT".into(), host: "127.0.0.1".into(), port: 1 };
    Request::Register(Box::new(BrokerRegistration {
        id: BrokerId(broker),
        incarnation: [1; 16],
        endpoints: vec![(endpoint, 0)],
        rack: None,
        features: controller_features().map(|(name, levels)| (name.to_owned(), levels)).collect(),
        directories: vec![DirectoryId((broker as u128 + 1_000).to_be_bytes())],
        previous_epoch: None,
        has_previous_ended: true,
    }))
}
