//! Who a connection acts for, and how it is opened.

use std::net::IpAddr;
use std::sync::Arc;

use corelog_security::groups::Groups;
use corelog_security::principal::Principal;
use futures_util::future::BoxFuture;

use super::connection::Connection;
use crate::connection::Options;
use crate::error::ClientError;
use crate::topic::address;

/// The user of a service, as ACLs, quotas and the audit log know that user.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Caller {
    /// Such as `User:alice` or `User:ANONYMOUS`.
    pub principal: Arc<str>,
    /// The groups of its login.
    pub groups: Groups,
    /// Where the request came from.
    pub address: IpAddr,
}

impl Caller {
    /// A principal with its groups, at an address.
    #[must_use]
    pub fn new(principal: &Principal, address: IpAddr) -> Caller {
        Caller { principal: principal.shared(), groups: principal.groups.clone(), address }
    }

    /// Whether this is that principal, with the same groups.
    #[must_use]
    pub fn is(&self, principal: &Principal) -> bool {
        *self.principal == *principal.as_str() && self.groups == principal.groups
    }
}

/// Whose rights and quotas a connection has.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Identity {
    /// The node's own.
    Node,
    /// A caller's.
    Caller(Caller),
}

/// A broker as metadata name it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Broker {
    /// Its `node.id`.
    pub id: i32,
    /// A name or an IP address, without brackets.
    pub host: String,
    /// The listener's port.
    pub port: u16,
    /// Its `broker.rack`.
    pub rack: Option<String>,
}

impl Broker {
    /// `HOST:PORT`, for [`Connection::open`].
    #[must_use]
    pub fn address(&self) -> String {
        address(&self.host, self.port.into())
    }
}

/// Opens the connections of a pool.
pub trait Connector: Send + Sync + 'static {
    /// A connection that acts as `identity`. `None` is this node, which `broker` may name too.
    fn connect<'a>(
        &'a self,
        broker: Option<&'a Broker>,
        identity: &'a Identity,
    ) -> BoxFuture<'a, Result<Connection, ClientError>>;

    /// What an error calls the peer of a connection without a broker.
    fn default_peer(&self) -> String {
        "this node".to_owned()
    }
}

/// Connects over TCP with one set of credentials, and so refuses to act for a caller.
#[derive(Debug)]
pub struct Direct {
    /// `HOST:PORT` of the broker that stands for this node.
    pub bootstrap: String,
    /// The credentials.
    pub options: Options,
}

impl Connector for Direct {
    fn connect<'a>(
        &'a self,
        broker: Option<&'a Broker>,
        identity: &'a Identity,
    ) -> BoxFuture<'a, Result<Connection, ClientError>> {
        Box::pin(async move {
            let address = broker.map_or_else(|| self.bootstrap.clone(), Broker::address);
            if *identity != Identity::Node {
                let why = "this client has only its own credentials".to_owned();
                return Err(ClientError::Caller { address, why });
            }
            Connection::open(&address, self.options.clone()).await
        })
    }
}
