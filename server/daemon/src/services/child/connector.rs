//! Opens Kafka connections that act for a caller or for the node: to this node by a socket pair,
//! to others on the inter-broker listener.

use std::io;
use std::os::unix::net;
use std::sync::Arc;
use std::time::Duration;

use corelog_client::nonblocking::{Broker, Caller, Connection, Connector, Identity};
use corelog_client::{ClientError, Options};
use corelog_metrics::version::VERSION;
use corelog_security::endpoint::{ClientSecurity, EndpointSettings};
use corelog_security::properties::SettingError;
use corelog_security::protocol::SecurityProtocol;
use corelog_security::sasl::SaslClient;
use corelog_security::tls::{Stores, TlsClient};
use corelog_wire::messages::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use futures_util::future::BoxFuture;
use tokio::net::UnixStream;

use super::link::{Link, name_of};
use crate::services::messages::{NodeLogin, Setup, ToBroker};

const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct NodeConnector {
    node_id: i32,
    /// The client id of connections that act for the node.
    client_id: &'static str,
    has_authorizer: bool,
    to_brokers: ClientSecurity,
    link: Arc<Link>,
}

/// The node's login to brokers or to controllers, with these stores for TLS.
pub(super) fn security(
    login: &NodeLogin,
    stores: Option<&Stores>,
) -> Result<ClientSecurity, SettingError> {
    let tls = stores.map(TlsClient::of_stores).transpose()?.map(Arc::new);
    let NodeLogin { listener, protocol, properties } = login;
    let protocol = SecurityProtocol::parse(protocol).expect("the broker has named it");
    let (listener, properties) = (listener.clone(), properties.clone().into_iter().collect());
    let settings = EndpointSettings { listener, protocol, properties };
    let sasl = protocol.uses_sasl().then(|| SaslClient::new(&settings)).transpose()?;
    Ok(ClientSecurity { protocol, tls, sasl: sasl.map(Arc::new) })
}

impl NodeConnector {
    pub(super) fn new(
        setup: &Setup,
        client_id: &'static str,
        to_brokers: ClientSecurity,
        link: Arc<Link>,
    ) -> NodeConnector {
        let (node_id, has_authorizer) = (setup.node_id, setup.super_users.is_some());
        NodeConnector { node_id, client_id, has_authorizer, to_brokers, link }
    }

    pub(super) fn node_id(&self) -> i32 {
        self.node_id
    }

    /// A blocking socket whose other end this node serves for the caller, or else for itself.
    pub(super) fn socket(&self, caller: Option<&Caller>) -> Result<net::UnixStream, ClientError> {
        let (own, brokers) = net::UnixStream::pair().map_err(|error| self.unreachable(error))?;
        self.link.tell(ToBroker::Connect(caller.map(name_of)), Some(brokers.into()));
        Ok(own)
    }

    fn unreachable(&self, error: io::Error) -> ClientError {
        ClientError::Unreachable { address: format!("node {}", self.node_id), error }
    }

    /// These options with the node's login to other brokers.
    pub(super) fn with_login(&self, options: Options) -> Options {
        options.secured(&self.to_brokers)
    }

    /// The first request after that login. Its response must pass [`Self::check_acting`].
    pub(super) fn acting_request(
        &self,
        caller: Option<&Caller>,
        client_id: &'static str,
    ) -> ApiVersionsRequest {
        ApiVersionsRequest {
            client_software_name: client_id.into(),
            client_software_version: VERSION.into(),
            acting_node_id: self.node_id,
            caller_principal: caller.map(|caller| (*caller.principal).into()),
            caller_address: caller.map(|caller| caller.address.to_string().into()),
            caller_groups: caller.iter().flat_map(|it| it.groups.names()).map(Into::into).collect(),
            ..ApiVersionsRequest::default()
        }
    }

    pub(super) fn check_acting(
        &self,
        address: &str,
        caller: Option<&Caller>,
        response: &ApiVersionsResponse,
    ) -> Result<(), ClientError> {
        match caller.and_then(|it| refusal(response, self.has_authorizer, !it.groups.is_empty())) {
            Some(why) => Err(ClientError::Caller { address: address.into(), why: why.into() }),
            None => Ok(()),
        }
    }

    async fn connect_here(&self, caller: Option<&Caller>) -> Result<Connection, ClientError> {
        let own = self.socket(caller)?;
        let own = own.set_nonblocking(true).and_then(|()| UnixStream::from_std(own));
        Connection::over(own.map_err(|error| self.unreachable(error))?, self.options(caller)).await
    }

    async fn connect_to(
        &self,
        broker: &Broker,
        caller: Option<&Caller>,
    ) -> Result<Connection, ClientError> {
        let (address, options) = (broker.address(), self.with_login(self.options(caller)));
        let request = self.acting_request(caller, options.client_id);
        let mut connection = Connection::open(&address, options).await?;
        self.check_acting(&address, caller, &connection.call(&request).await?)?;
        Ok(connection)
    }

    fn options(&self, caller: Option<&Caller>) -> Options {
        Options::new(if caller.is_some() { "corelog-rest" } else { self.client_id }, TIMEOUT)
    }
}

/// Why a caller must not use a connection. Without an authorizer the node's own login has no more
/// rights than the caller.
fn refusal(
    response: &ApiVersionsResponse,
    has_authorizer: bool,
    has_groups: bool,
) -> Option<&'static str> {
    match response {
        ApiVersionsResponse { is_acting: true, applies_groups: false, .. }
            if has_authorizer && has_groups =>
        {
            Some(
                "it is an earlier Corelog, which cannot apply the ACLs of the caller's groups; \
                 upgrade that broker, or move the leadership to another",
            )
        }
        ApiVersionsResponse { is_acting: true, .. } => None,
        ApiVersionsResponse { refuses_acting: true, .. } => Some(
            "it has refused this node; give the nodes' principal ClusterAction on the cluster, and \
             see that broker's audit log",
        ),
        _ => has_authorizer.then_some(
            "it is Apache Kafka or an earlier Corelog, which cannot apply the caller's ACLs; \
             upgrade that broker, or move the leadership to another",
        ),
    }
}

impl Connector for NodeConnector {
    fn connect<'a>(
        &'a self,
        broker: Option<&'a Broker>,
        identity: &'a Identity,
    ) -> BoxFuture<'a, Result<Connection, ClientError>> {
        let caller = match identity {
            Identity::Node => None,
            Identity::Caller(caller) => Some(caller),
        };
        match broker.filter(|broker| broker.id != self.node_id) {
            Some(broker) => Box::pin(self.connect_to(broker, caller)),
            None => Box::pin(self.connect_here(caller)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_never_gets_the_rights_of_the_node() {
        for (is_acting, refuses_acting, has_authorizer, is_usable) in [
            (true, false, true, true),
            (false, true, true, false),
            (false, true, false, false),
            (false, false, true, false),
            (false, false, false, true),
        ] {
            let response = ApiVersionsResponse { is_acting, refuses_acting, ..Default::default() };
            assert_eq!(
                refusal(&response, has_authorizer, false).is_none(),
                is_usable,
                "{response:?}"
            );
        }
    }

    #[test]
    fn a_caller_never_loses_its_groups() {
        for applies_groups in [true, false] {
            let response =
                ApiVersionsResponse { is_acting: true, applies_groups, ..Default::default() };
            assert_eq!(refusal(&response, true, true).is_none(), applies_groups);
        }
    }
}
