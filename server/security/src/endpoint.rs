//! The security of a listener and of a client, loaded from their settings.

use std::sync::Arc;

use crate::properties::{Properties, SettingError};
use crate::protocol::SecurityProtocol;
use crate::sasl::{SaslClient, SaslServer};
use crate::tls::{TlsClient, TlsServer};

/// The settings of one listener or client. No file has been read yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EndpointSettings {
    /// The listener's name in upper case; empty for a client that is no node.
    pub listener: String,
    /// Its protocol.
    pub protocol: SecurityProtocol,
    /// Its `ssl.*` and `sasl.*` settings and their like.
    pub properties: Properties,
}

/// The server's side of a listener.
#[derive(Clone, Debug, Default)]
pub struct ListenerSecurity {
    /// The listener's name in upper case.
    pub name: String,
    /// Its protocol.
    pub protocol: SecurityProtocol,
    /// Present if the protocol uses TLS.
    pub tls: Option<Arc<TlsServer>>,
    /// Present if the protocol uses SASL.
    pub sasl: Option<Arc<SaslServer>>,
}

impl ListenerSecurity {
    /// The checks of [`load`](Self::load) that need no file, no secret and no network.
    ///
    /// # Errors
    /// The first setting that cannot be used.
    pub fn check(settings: &EndpointSettings) -> Result<(), SettingError> {
        if settings.protocol.uses_tls() {
            TlsServer::check(&settings.properties)?;
        }
        if settings.protocol.uses_sasl() { SaslServer::check(&settings.properties) } else { Ok(()) }
    }

    /// Reads the listener's keys, trusted certificates and login modules.
    ///
    /// # Errors
    /// The first setting that cannot be used.
    pub fn load(settings: &EndpointSettings) -> Result<ListenerSecurity, SettingError> {
        let protocol = settings.protocol;
        let tls = protocol.uses_tls().then(|| TlsServer::new(&settings.properties)).transpose()?;
        let sasl = protocol.uses_sasl().then(|| SaslServer::new(settings)).transpose()?;
        let (tls, sasl) = (tls.map(Arc::new), sasl.map(Arc::new));
        Ok(ListenerSecurity { name: settings.listener.clone(), protocol, tls, sasl })
    }
}

/// The client's side of connections. The default is PLAINTEXT.
#[derive(Clone, Debug, Default)]
pub struct ClientSecurity {
    /// Their protocol.
    pub protocol: SecurityProtocol,
    /// Present if the protocol uses TLS.
    pub tls: Option<Arc<TlsClient>>,
    /// Present if the protocol uses SASL.
    pub sasl: Option<Arc<SaslClient>>,
}

impl ClientSecurity {
    /// Reads the client's key, trusted certificates and login module.
    ///
    /// # Errors
    /// The first setting that cannot be used.
    pub fn load(settings: &EndpointSettings) -> Result<ClientSecurity, SettingError> {
        let protocol = settings.protocol;
        let tls = protocol.uses_tls().then(|| TlsClient::new(&settings.properties)).transpose()?;
        let sasl = protocol.uses_sasl().then(|| SaslClient::new(settings)).transpose()?;
        Ok(ClientSecurity { protocol, tls: tls.map(Arc::new), sasl: sasl.map(Arc::new) })
    }
}

/// Everything that one node has loaded. Clones share the keys, so a reload reaches all of them.
#[derive(Clone, Debug, Default)]
pub struct NodeSecurity {
    /// The broker's listeners, in the order of its configuration.
    pub listeners: Vec<ListenerSecurity>,
    /// The controller's listeners, in the order of its configuration.
    pub controller_listeners: Vec<ListenerSecurity>,
    /// The HTTP listener.
    pub http: ListenerSecurity,
    /// The listeners of the HTTP services, in the order of their configuration.
    pub services: Vec<ListenerSecurity>,
    /// For connections to other brokers.
    pub to_brokers: ClientSecurity,
    /// For connections to controllers.
    pub to_controllers: ClientSecurity,
}
