//! The members of a controller quorum (KIP-853).

use std::sync::Arc;

use crate::metadata::image::Address;
use crate::metadata::record::{BrokerId, DirectoryId};

/// The directory id with which a request leaves the identity to the node itself.
pub const ANY_DIRECTORY: DirectoryId = DirectoryId([0; 16]);

/// A voter's identity. A node that has lost its votes or its log returns with another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VoterId {
    /// Its `node.id`.
    pub node: BrokerId,
    /// The id of its quorum directory.
    pub directory: DirectoryId,
}

/// A voter and its controller listeners.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Voter {
    /// Its identity.
    pub id: VoterId,
    /// Its advertised listeners, by name. Not empty; it connects to other voters on the first.
    pub endpoints: Vec<(Arc<str>, Address)>,
}

impl Voter {
    /// Its address for a controller that connects on `listener`.
    #[must_use]
    pub fn address_on(&self, listener: &str) -> &Address {
        address_on(&self.endpoints, listener)
    }
}

/// The position of the endpoint with this name, or else of the first.
#[must_use]
pub fn position_of(endpoints: &[(Arc<str>, Address)], listener: &str) -> usize {
    endpoints.iter().position(|(name, _)| **name == *listener).unwrap_or(0)
}

/// The address of that endpoint.
#[must_use]
pub fn address_on<'a>(endpoints: &'a [(Arc<str>, Address)], listener: &str) -> &'a Address {
    &endpoints[position_of(endpoints, listener)].1
}

/// The voters of a quorum, by ascending node id, each node once.
pub type VoterSet = Arc<[Voter]>;
