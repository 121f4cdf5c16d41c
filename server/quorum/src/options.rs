//! The settings of one controller node.

use std::sync::Arc;

use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::{BrokerId, DirectoryId};
use corelog_core::quorum::foundation::Foundation;
use corelog_core::settings::controller::ControllerSettings;

/// The settings of one controller node.
#[derive(Clone, Debug)]
pub struct Options {
    /// Its `node.id`.
    pub node: BrokerId,
    /// Its advertised controller listeners, by name. Not empty.
    pub endpoints: Vec<(Arc<str>, Address)>,
    /// The id of `meta.properties` or of `cluster.id`, if there is one.
    pub cluster_id: Option<Arc<str>>,
    /// The `directory.id` of `meta.properties`, if there is one.
    pub data_directory: Option<DirectoryId>,
    /// `controller.quorum.voters`: the nodes that form a new quorum together.
    pub voters: Vec<(BrokerId, Address)>,
    /// `controller.quorum.bootstrap.servers`: more controllers to ask for an existing quorum.
    pub bootstrap: Vec<Address>,
    /// `controller.quorum.election.timeout.ms`: a follower campaigns after at least this time
    /// without a leader, and at most about twice that. A leader's lease is 1.6 times this.
    pub election_timeout_ms: u64,
    /// `controller.quorum.restart.wait.ms`: the longest time for which a restarted voter keeps a
    /// majority waiting for the remaining voters.
    pub restart_wait_ms: u64,
    /// `controller.quorum.auto.join.enable`. Unset, the node only replaces its former identity.
    pub auto_join: Option<bool>,
    /// The settings of the machine.
    pub controller: ControllerSettings,
}

impl Options {
    /// The address of a node in `controller.quorum.voters`.
    pub(crate) fn listed(&self, node: BrokerId) -> Option<Address> {
        self.voters.iter().find(|(id, _)| *id == node).map(|(_, address)| address.clone())
    }
}

/// The way in which a formatted directory gets its first quorum.
#[derive(Clone, Debug)]
pub enum Founding {
    /// Together with [`Options::voters`], if none of them has a quorum.
    Together,
    /// Together with these nodes, whatever [`Options::voters`] says (`--initial-controllers`).
    Listed(Vec<(BrokerId, Address)>),
    /// At once, as the only voter (`--standalone`).
    Alone,
    /// Only by being added to an existing one (`--no-initial-controllers`).
    Never,
}

/// The contents of a new quorum directory.
#[derive(Debug)]
pub struct Format {
    /// The voter's directory id, which may differ from that of `meta.properties`.
    pub directory: DirectoryId,
    /// The way in which it gets a quorum.
    pub founding: Founding,
    /// Levels of features in a new cluster, where they differ from the defaults.
    pub features: Vec<(String, i16)>,
    /// The metadata of a single node that grows. This node then founds the quorum.
    pub foundation: Option<Foundation>,
}
