//! A controller on this machine: its threads, files and sockets.

use std::net::SocketAddr;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::id::{LeaderEpoch, Timestamp};
use corelog_core::metadata::Image;
use corelog_core::metadata::record::DirectoryId;
use corelog_core::quorum::io::ConnectionId;
use corelog_core::quorum::request::{Refused, Request, Response};
use corelog_core::quorum::seed::Seed;
use corelog_core::quorum::voters::{VoterId, VoterSet};

use crate::options::{Founding, Options};

/// A future on the heap.
pub type Boxed<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Answers a Kafka request on a controller listener; neither frame has its length. An error closes
/// the connection, and says why. The futures run on the controller's thread.
pub type Service = Arc<dyn Fn(Peer, Bytes) -> Boxed<Result<Bytes, String>> + Send + Sync>;

/// The sender of a request.
#[derive(Clone, Copy, Debug)]
pub struct Peer {
    /// Its connection.
    pub connection: ConnectionId,
    /// Its address.
    pub address: SocketAddr,
    /// The position of the listener in [`Listeners::addresses`].
    pub listener: usize,
}

/// The controller listeners.
#[derive(Clone, Debug)]
pub struct Listeners {
    /// The addresses to bind.
    pub addresses: Vec<SocketAddr>,
    /// `socket.request.max.bytes`
    pub max_frame_bytes: usize,
}

/// Why an operation on the quorum has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumError {
    /// The fault, and its place.
    pub fault: String,
    /// The operator's remedy.
    pub remedy: String,
}

/// The contents of a new quorum directory.
#[derive(Debug)]
pub struct Format {
    /// The voter's directory id: that of `meta.properties`.
    pub directory: DirectoryId,
    /// The way in which it gets a quorum.
    pub founding: Founding,
    /// Levels of features in a new cluster, where they differ from the defaults.
    pub features: Vec<(String, i16)>,
    /// The metadata of a single node that grows. This node then founds the quorum.
    pub seed: Option<Seed>,
}

/// Whether `path` is a quorum directory that [`format`] has completed or a start has made.
#[must_use]
pub fn is_formatted(path: &Path) -> bool {
    unimplemented!()
}

/// Creates the quorum directory `path` durably, all or nothing. `options` has a cluster id.
///
/// # Errors
/// It exists, or cannot be written.
pub fn format(path: &Path, options: &Options, format: Format) -> Result<(), QuorumError> {
    unimplemented!()
}

/// The state of a stopped voter, with all entries of its log applied. It holds the directory's lock.
#[derive(Debug)]
pub struct Survivor {
    /// Its identity.
    pub id: VoterId,
    /// The last voters that it knows.
    pub voters: VoterSet,
    /// The highest epoch that it knows.
    pub epoch: LeaderEpoch,
    /// The time of its last record.
    pub last_record: Timestamp,
    /// The metadata.
    pub image: Image,
}

impl Survivor {
    /// Reads the quorum directory `path`, and changes nothing.
    ///
    /// # Errors
    /// It is in use, damaged, or has no quorum.
    pub fn read(path: &Path) -> Result<Survivor, QuorumError> {
        unimplemented!()
    }

    /// Makes the node the only voter of a new quorum, all or nothing.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn recover(self, options: &Options, now: Timestamp) -> Result<(), QuorumError> {
        unimplemented!()
    }
}

/// Starts a controller on the quorum directory `path`, and returns when it listens. A missing or
/// damaged directory is replaced by an empty one with a random identity. `on_failure` is called at
/// most once, when the controller has stopped for good.
///
/// # Errors
/// The directory is in use, unwritable or another node's, or a listener cannot be bound.
pub fn start(
    path: &Path,
    options: Options,
    listeners: Listeners,
    service: impl FnOnce(Handle) -> Service,
    on_failure: impl FnOnce(QuorumError) + Send + 'static,
) -> Result<Running, QuorumError> {
    unimplemented!()
}

/// A running controller.
#[derive(Debug)]
pub struct Running {}

impl Running {
    /// The way to ask it.
    #[must_use]
    pub fn handle(&self) -> Handle {
        unimplemented!()
    }

    /// Its identity.
    #[must_use]
    pub fn id(&self) -> VoterId {
        unimplemented!()
    }

    /// Hands the quorum's leadership over, within a bounded time, and stops.
    pub fn stop(self) {}
}

/// Sends requests to the controller of this process, from any thread.
#[derive(Clone, Debug)]
pub struct Handle {}

impl Handle {
    /// The response. A controller that has stopped refuses with NOT_CONTROLLER.
    pub fn call(
        &self,
        connection: ConnectionId,
        request: Request,
    ) -> Boxed<Result<Response, Refused>> {
        unimplemented!()
    }

    /// The cluster's id, once this node belongs to a quorum or has heard from its members.
    #[must_use]
    pub fn cluster_id(&self) -> Option<Arc<str>> {
        unimplemented!()
    }

    /// Random bytes.
    #[must_use]
    pub fn random(&self) -> [u8; 16] {
        unimplemented!()
    }
}
