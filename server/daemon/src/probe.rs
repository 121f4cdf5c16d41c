//! Asks controllers for their cluster, with DescribeCluster.

use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use corelog_client::{ClientError, ClientSecurity, Connection, Options};
use corelog_config::broker::Config;
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::BrokerId;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};

use crate::refusal::Refusal;

/// DescribeCluster's endpoint type of controllers.
const CONTROLLERS: i8 = 2;
/// The longest wait of [`survey`].
const SURVEY: Duration = Duration::from_secs(3);

/// A controller's view of its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Described {
    pub(crate) cluster_id: String,
    /// Empty if the controller belongs to no quorum.
    pub(crate) voters: Vec<BrokerId>,
    pub(crate) leader: BrokerId,
}

/// The result of one request to a controller.
#[derive(Clone, Debug)]
pub(crate) enum Probe {
    Described(Described),
    /// It answers, but withholds the id: it is older than Kafka 3.7, or has an authorizer.
    Withheld(String),
    /// The controller may tell the id once its quorum has a leader.
    Early(String),
    /// It refuses this node's certificate or credentials, or this node refuses its certificate.
    Denied(String),
    Failed(String),
}

type Answer = Result<DescribeClusterResponse, ClientError>;

pub(crate) fn probe(address: &Address, timeout: Duration, security: &ClientSecurity) -> Probe {
    interpret(address, ask(address, timeout, security))
}

fn ask(address: &Address, timeout: Duration, security: &ClientSecurity) -> Answer {
    let request = DescribeClusterRequest { endpoint_type: CONTROLLERS, ..Default::default() };
    let options = Options::new("corelog", timeout).secured(security);
    Connection::open(&address.to_string(), options)?.call(&request)
}

fn interpret(address: &Address, answer: Answer) -> Probe {
    let withheld = |why: &dyn std::fmt::Display| {
        Probe::Withheld(format!(
            "{address} does not tell the cluster id ({why}): run `corelog format` first"
        ))
    };
    match answer {
        Ok(response) => match response.error_code {
            ErrorCode::None if is_storable(&response.cluster_id) => Probe::Described(Described {
                cluster_id: response.cluster_id.to_string(),
                voters: response.brokers.iter().map(|node| BrokerId(node.broker_id)).collect(),
                leader: BrokerId(response.controller_id),
            }),
            ErrorCode::None => Probe::Failed(format!("{address} has a malformed cluster id")),
            ErrorCode::MismatchedEndpointType => {
                Probe::Failed(format!("{address} is a broker's listener, not a controller's"))
            }
            ErrorCode::UnsupportedVersion => Probe::Early(format!(
                "{address} has no metadata yet (with a metadata.version below 3.7, run \
                 `corelog format` first)"
            )),
            ErrorCode::NotController => Probe::Early(format!("{address} has no ACLs loaded yet")),
            code => withheld(&code),
        },
        Err(ClientError::Versions { .. } | ClientError::Request { .. }) => {
            withheld(&"its version is too old")
        }
        Err(ClientError::Refused { .. }) => Probe::Failed(format!("{address} refuses connections")),
        Err(error) if error.is_security_failure() => Probe::Denied(error.to_string()),
        Err(error) => Probe::Failed(error.to_string()),
    }
}

/// Asks each controller once, all at the same time. Returns those that describe a cluster.
///
/// # Errors
/// A controller refuses this node. It runs, so it must not count as gone.
pub(crate) fn survey(
    addresses: impl IntoIterator<Item = Address>,
    config: &Config,
) -> Result<Vec<(Address, Described)>, Refusal> {
    let security = ClientSecurity::load(&config.security.to_controllers).map_err(|error| {
        Refusal::new(format!("{}: {}", error.setting, error.fault), error.remedy)
    })?;
    let (sender, results) = mpsc::channel();
    for address in addresses {
        let (sender, security) = (sender.clone(), security.clone());
        thread::spawn(move || {
            let answer = ask(&address, SURVEY, &security);
            let _ = sender.send((address, answer));
        });
    }
    drop(sender);
    let deadline = Instant::now() + SURVEY;
    let next = || results.recv_timeout(deadline.saturating_duration_since(Instant::now())).ok();
    let mut all = Vec::new();
    for (address, answer) in std::iter::from_fn(next) {
        let code = answer.as_ref().map(|response| response.error_code).ok();
        let denial = match interpret(&address, answer) {
            Probe::Described(described) => {
                all.push((address, described));
                continue;
            }
            Probe::Denied(why) => why,
            _ if code == Some(ErrorCode::ClusterAuthorizationFailed) => {
                format!("{address} denies this node's principal")
            }
            _ => continue,
        };
        return Err(Refusal::new(
            format!("a controller runs, but its state is unknown: {denial}"),
            "nothing was changed: correct this node's TLS and SASL settings or the controller's \
             super.users, or stop that controller",
        ));
    }
    all.sort_by(|left, right| left.0.cmp(&right.0));
    Ok(all)
}

/// The pause before the next attempt of a start that has waited this long. Nodes that start
/// together find each other at once, and a long wait costs little.
pub(crate) fn retry_pause(waited: Duration) -> Duration {
    (waited / 20).clamp(Duration::from_millis(2), Duration::from_millis(200))
}

/// Whether a cluster id reads back from `meta.properties` as it is.
pub(crate) fn is_storable(id: &str) -> bool {
    !id.is_empty() && id.trim() == id && !id.chars().any(char::is_control)
}
