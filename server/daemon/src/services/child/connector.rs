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
use corelog_security::tls::TlsClient;
use corelog_wire::messages::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use futures_util::future::BoxFuture;
use tokio::net::UnixStream;

use super::link::{Link, name_of};
use crate::services::messages::{NodeLogin, Setup, ToBroker};

const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct NodeConnector {
    node_id: i32,
    has_authorizer: bool,
    to_brokers: ClientSecurity,
    link: Arc<Link>,
}

impl NodeConnector {
    pub(super) fn new(
        setup: &Setup,
        tls: Option<Arc<TlsClient>>,
        link: Arc<Link>,
    ) -> Result<NodeConnector, SettingError> {
        let NodeLogin { listener, protocol, properties } = &setup.to_brokers;
        let protocol = SecurityProtocol::parse(protocol).expect("the broker has named it");
        let (listener, properties) = (listener.clone(), properties.clone().into_iter().collect());
        let settings = EndpointSettings { listener, protocol, properties };
        let sasl = protocol.uses_sasl().then(|| SaslClient::new(&settings)).transpose()?;
        let to_brokers = ClientSecurity { protocol, tls, sasl: sasl.map(Arc::new) };
        let (node_id, has_authorizer) = (setup.node_id, setup.super_users.is_some());
        Ok(NodeConnector { node_id, has_authorizer, to_brokers, link })
    }

    async fn connect_here(&self, caller: Option<&Caller>) -> Result<Connection, ClientError> {
        let pair = || -> io::Result<_> {
            let (own, brokers) = net::UnixStream::pair()?;
            own.set_nonblocking(true)?;
            Ok((UnixStream::from_std(own)?, brokers))
        };
        let address = format!("node {}", self.node_id);
        let (own, brokers) = pair().map_err(|error| ClientError::Unreachable { address, error })?;
        self.link.tell(ToBroker::Connect(caller.map(name_of)), Some(brokers.into()));
        Connection::over(own, options(caller)).await
    }

    async fn connect_to(
        &self,
        broker: &Broker,
        caller: Option<&Caller>,
    ) -> Result<Connection, ClientError> {
        let address = broker.address();
        let options = options(caller).secured(&self.to_brokers);
        let request = ApiVersionsRequest {
            client_software_name: options.client_id.into(),
            client_software_version: VERSION.into(),
            acting_node_id: self.node_id,
            caller_principal: caller.map(|caller| (*caller.principal).into()),
            caller_address: caller.map(|caller| caller.address.to_string().into()),
            ..ApiVersionsRequest::default()
        };
        let mut connection = Connection::open(&address, options).await?;
        let response = connection.call(&request).await?;
        match caller.and_then(|_| refusal(&response, self.has_authorizer)) {
            Some(why) => Err(ClientError::Caller { address, why: why.to_owned() }),
            None => Ok(connection),
        }
    }
}

fn options(caller: Option<&Caller>) -> Options {
    Options::new(if caller.is_some() { "corelog-rest" } else { "corelog-registry" }, TIMEOUT)
}

/// Why a caller must not use a connection. Without an authorizer the node's own login has no more
/// rights than the caller.
fn refusal(response: &ApiVersionsResponse, has_authorizer: bool) -> Option<&'static str> {
    match response {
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
            assert_eq!(refusal(&response, has_authorizer).is_none(), is_usable, "{response:?}");
        }
    }
}
