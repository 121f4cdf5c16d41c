//! Errors of connections to brokers: what happened, at which address, and what may be the cause.

use std::io;
use std::time::Duration;

use corelog_wire::api::ApiKey;
use corelog_wire::error::EncodeError;

/// Why a broker cannot be asked.
#[allow(missing_docs, reason = "each variant has its message")]
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    #[error("`{0}` is not of the form HOST:PORT")]
    NotAnAddress(String),
    #[error("`{address}` cannot be looked up: {error}")]
    Unknown { address: String, error: io::Error },
    #[error("nothing answers at {address}: is the broker running? corelog start")]
    Refused { address: String },
    #[error("{address} cannot be reached: {error}")]
    Unreachable { address: String, error: io::Error },
    /// The broker advertises an address that cannot be reached from here.
    #[error(
        "broker {node} tells its clients to connect to {address} (advertised.listeners): {error}"
    )]
    Advertised { node: i32, address: String, error: Box<ClientError> },
    #[error("the cluster has no broker {0} at the moment")]
    NoBroker(i32),
    #[error("{address} did not answer {api} within {} s{}", .after.as_secs(), delay(*.api))]
    Silent { address: String, api: ApiKey, after: Duration },
    #[error("{address} closed the connection on {api}{}", hint(*.api))]
    Closed { address: String, api: ApiKey },
    #[error("{address}: {api}: {error}")]
    Io { address: String, api: ApiKey, error: io::Error },
    #[error("what answers at {address} does not speak Kafka's protocol: {why}")]
    NotKafka { address: String, why: String },
    /// The connection ended during the TLS handshake or the login, with no reason given.
    #[error("{address} {why}")]
    Handshake { address: String, why: String },
    #[error("TLS with {address} failed: {why}")]
    Tls { address: String, why: String },
    #[error("authentication at {address} failed: {why}")]
    Authentication { address: String, why: String },
    #[error("{address} serves {api} in versions {theirs}, this program speaks {ours}")]
    Versions { address: String, api: ApiKey, theirs: String, ours: String },
    #[error("{api} cannot be asked of {address}: {error}")]
    Request { address: String, api: ApiKey, error: EncodeError },
    /// The broker cannot give a connection the rights of a service's caller.
    #[error("{address} cannot act for the caller: {why}")]
    Caller { address: String, why: String },
}

/// One failure can be the result of many records. An `io::Error` keeps its kind and its text.
impl Clone for ClientError {
    fn clone(&self) -> ClientError {
        use ClientError::*;
        let io = |error: &io::Error| io::Error::new(error.kind(), error.to_string());
        match self {
            NotAnAddress(address) => NotAnAddress(address.clone()),
            Unknown { address, error } => Unknown { address: address.clone(), error: io(error) },
            Refused { address } => Refused { address: address.clone() },
            Unreachable { address, error } => {
                Unreachable { address: address.clone(), error: io(error) }
            }
            Advertised { node, address, error } => {
                Advertised { node: *node, address: address.clone(), error: error.clone() }
            }
            NoBroker(node) => NoBroker(*node),
            Silent { address, api, after } => {
                Silent { address: address.clone(), api: *api, after: *after }
            }
            Closed { address, api } => Closed { address: address.clone(), api: *api },
            Io { address, api, error } => {
                Io { address: address.clone(), api: *api, error: io(error) }
            }
            NotKafka { address, why } => NotKafka { address: address.clone(), why: why.clone() },
            Handshake { address, why } => Handshake { address: address.clone(), why: why.clone() },
            Tls { address, why } => Tls { address: address.clone(), why: why.clone() },
            Authentication { address, why } => {
                Authentication { address: address.clone(), why: why.clone() }
            }
            Versions { address, api, theirs, ours } => Versions {
                address: address.clone(),
                api: *api,
                theirs: theirs.clone(),
                ours: ours.clone(),
            },
            Request { address, api, error } => {
                Request { address: address.clone(), api: *api, error: *error }
            }
            Caller { address, why } => Caller { address: address.clone(), why: why.clone() },
        }
    }
}

impl ClientError {
    /// Whether a certificate or the credentials were refused. Another attempt fails in the same
    /// way, and may lock an account.
    #[must_use]
    pub fn is_security_failure(&self) -> bool {
        match self {
            ClientError::Advertised { error, .. } => error.is_security_failure(),
            _ => matches!(self, ClientError::Tls { .. } | ClientError::Authentication { .. }),
        }
    }
}

/// A connection closed at the first request is usually to a listener with TLS or SASL.
fn hint(api: ApiKey) -> &'static str {
    match api {
        ApiKey::ApiVersions => ": does it expect TLS or SASL? Check security.protocol",
        _ => "",
    }
}

/// A broker holds these requests for a minute while its cluster has no active controller.
fn delay(api: ApiKey) -> &'static str {
    match api {
        ApiKey::CreateTopics
        | ApiKey::DeleteTopics
        | ApiKey::CreatePartitions
        | ApiKey::IncrementalAlterConfigs
        | ApiKey::AlterPartitionReassignments
        | ApiKey::ElectLeaders => {
            "; the change may still take effect. `corelog cluster status` shows whether a \
             controller is active"
        }
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_request_for_the_controller_points_to_the_quorum() {
        for (api, expected) in [(ApiKey::CreateTopics, true), (ApiKey::Fetch, false)] {
            let error = ClientError::Silent { address: "a:1".into(), api, after: Duration::ZERO };
            assert_eq!(error.to_string().contains("cluster status"), expected, "{error}");
        }
    }
}
