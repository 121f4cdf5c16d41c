//! What tells one client from another.

use std::net::IpAddr;

use crate::label::shortened;

/// The numbers are those of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClientKind {
    Application = 0,
    /// The console or the REST proxy, which acts for a caller.
    Service = 1,
    /// A follower, or another connection that a node makes for itself.
    Node = 2,
}

/// A client. It has no port, so that all its connections count together.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientKey {
    pub(super) address: IpAddr,
    pub(super) client_id: Box<str>,
    pub(super) principal: Box<str>,
    pub(super) software: Box<str>,
    pub(super) kind: ClientKind,
}

impl ClientKey {
    /// Names that are too long are cut.
    pub fn new(
        principal: &str,
        client_id: &str,
        address: IpAddr,
        software: &str,
        kind: ClientKind,
    ) -> ClientKey {
        let [principal, client_id, software] =
            [principal, client_id, software].map(|name| shortened(name).into());
        ClientKey { address: address.to_canonical(), client_id, principal, software, kind }
    }
}
