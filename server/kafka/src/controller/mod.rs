//! Answers Kafka's requests on a controller listener, on any executor.
#![allow(unused_variables, dead_code)]

mod admin;
mod call;

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use corelog_config::broker::Config;
use corelog_core::quorum::io::ConnectionId;

pub use call::{Pending, Quorum};

/// The Kafka front of a controller.
pub struct ControllerService {}

impl ControllerService {
    /// A front whose controller listeners have these names.
    #[must_use]
    pub fn new(config: Arc<Config>, listeners: Vec<Arc<str>>, quorum: Arc<dyn Quorum>) -> Self {
        ControllerService {}
    }

    /// The response to a request on the listener at this position. Neither frame has its length.
    ///
    /// # Errors
    /// Why the connection must be closed.
    pub async fn respond(
        &self,
        connection: ConnectionId,
        peer: SocketAddr,
        listener: usize,
        frame: Bytes,
    ) -> Result<Bytes, String> {
        unimplemented!()
    }
}
