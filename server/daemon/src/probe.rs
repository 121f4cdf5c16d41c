//! Asks controllers for their cluster, with DescribeCluster.

use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use corelog_client::{ClientError, Connection, Options};
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::BrokerId;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_cluster::DescribeClusterRequest;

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
    Failed(String),
}

pub(crate) fn probe(address: &Address, timeout: Duration) -> Probe {
    let request = DescribeClusterRequest { endpoint_type: CONTROLLERS, ..Default::default() };
    let connection = Connection::open(&address.to_string(), Options::new("corelog", timeout));
    let withheld = |why: &dyn std::fmt::Display| {
        Probe::Withheld(format!(
            "{address} does not tell the cluster id ({why}): run `corelog format` first"
        ))
    };
    match connection.and_then(|mut connection| connection.call(&request)) {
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
            code => withheld(&code),
        },
        Err(ClientError::Versions { .. } | ClientError::Request { .. }) => {
            withheld(&"its version is too old")
        }
        Err(ClientError::Refused { .. }) => Probe::Failed(format!("{address} refuses connections")),
        Err(error) => Probe::Failed(error.to_string()),
    }
}

/// Asks each controller once, all at the same time. Returns those that describe a cluster.
pub(crate) fn survey(addresses: impl IntoIterator<Item = Address>) -> Vec<(Address, Described)> {
    let (sender, results) = mpsc::channel();
    for address in addresses {
        let sender = sender.clone();
        thread::spawn(move || {
            if let Probe::Described(described) = probe(&address, SURVEY) {
                let _ = sender.send((address, described));
            }
        });
    }
    drop(sender);
    let deadline = Instant::now() + SURVEY;
    let next = || results.recv_timeout(deadline.saturating_duration_since(Instant::now())).ok();
    let mut all = Vec::from_iter(std::iter::from_fn(next));
    all.sort_by(|left, right| left.0.cmp(&right.0));
    all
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
