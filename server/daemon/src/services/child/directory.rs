//! The addresses that the cluster names as its nodes'. The node's logins go to no others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use corelog_client::blocking::THIS_NODE;
use corelog_client::nonblocking::Caller;
use corelog_client::topic::address;
use corelog_client::{ClientError, ClientSecurity, Connection, Options};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_cluster::{DescribeClusterBroker, DescribeClusterRequest};
use corelog_wire::messages::describe_quorum::{
    DescribeQuorumRequest, PartitionRequest, TopicRequest,
};

use super::connector::NodeConnector;

/// How long an address counts without a new look at the metadata.
const LIFETIME: Duration = Duration::from_secs(10);
const BROKERS_TIMEOUT: Duration = Duration::from_secs(5);
/// Without an active controller a broker holds the request for the voters.
const VOTERS_TIMEOUT: Duration = Duration::from_secs(1);
const CLIENT_ID: &str = "corelog-console";
/// Kafka's endpoint type of controllers.
const CONTROLLERS: i8 = 2;

/// What listens at an address.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// This node's broker, with the address that metadata give it.
    Here(String),
    Broker,
    Controller,
}

pub(super) struct Directory {
    connector: Arc<NodeConnector>,
    to_controllers: ClientSecurity,
    /// The controllers in this node's settings; none on a single node.
    configured: Vec<String>,
    /// The ids of the registered brokers, by address.
    brokers: Cached<BTreeMap<String, i32>>,
    voters: Cached<BTreeSet<String>>,
}

/// The latest answer and its time. The lock is never held during a request.
#[derive(Default)]
struct Cached<T>(Mutex<Option<(Instant, Arc<T>)>>);

impl<T> Cached<T> {
    fn lock(&self) -> MutexGuard<'_, Option<(Instant, Arc<T>)>> {
        self.0.lock().expect("a panic ends the process")
    }

    fn within(&self, age: Duration) -> Option<Arc<T>> {
        self.lock().clone().filter(|(at, _)| at.elapsed() <= age).map(|(_, value)| value)
    }

    fn set(&self, value: T) -> Arc<T> {
        self.lock().insert((Instant::now(), Arc::new(value))).1.clone()
    }
}

impl Directory {
    pub(super) fn new(
        connector: Arc<NodeConnector>,
        to_controllers: ClientSecurity,
        configured: Vec<String>,
    ) -> Directory {
        let (brokers, voters) = Default::default();
        Directory { connector, to_controllers, configured, brokers, voters }
    }

    /// `None` if the cluster does not name this address.
    pub(super) fn find(
        &self,
        address: &str,
        caller: &Caller,
    ) -> Result<Option<Place>, ClientError> {
        let own = self.connector.node_id();
        let brokers = self.brokers.within(LIFETIME).map_or_else(|| self.ask_brokers(), Ok)?;
        if let Some(place) = broker_at(&brokers, own, address) {
            return Ok(Some(place));
        }
        let has = |voters: Arc<BTreeSet<String>>| voters.contains(address);
        if self.configured.iter().any(|one| one == address)
            || self.voters.within(LIFETIME).is_some_and(has)
        {
            return Ok(Some(Place::Controller));
        }
        if let Some(place) = broker_at(&*self.ask_brokers()?, own, address) {
            return Ok(Some(place));
        }
        // While no controller responds, the last known voters are the ones to look for.
        let voters = self.ask_voters(caller).or_else(|| self.voters.within(Duration::MAX));
        Ok(voters.is_some_and(has).then_some(Place::Controller))
    }

    /// Logs in to a controller as this node.
    pub(super) fn open_controller(
        &self,
        address: &str,
        options: Options,
    ) -> Result<Connection, ClientError> {
        Connection::open(address, options.secured(&self.to_controllers))
    }

    fn open_here(
        &self,
        caller: Option<&Caller>,
        timeout: Duration,
    ) -> Result<Connection, ClientError> {
        Connection::over(
            self.connector.socket(caller)?,
            THIS_NODE,
            Options::new(CLIENT_ID, timeout),
        )
    }

    fn ask_brokers(&self) -> Result<Arc<BTreeMap<String, i32>>, ClientError> {
        let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
        let brokers = self.open_here(None, BROKERS_TIMEOUT)?.call(&request)?.brokers;
        // A fenced broker may have left its address to a running one, which thus comes last.
        let (fenced, running): (Vec<_>, Vec<_>) = brokers.iter().partition(|one| one.is_fenced);
        let all = fenced.into_iter().chain(running);
        Ok(self.brokers.set(all.map(|one| (address_of(one), one.broker_id)).collect()))
    }

    fn ask_voters(&self, caller: &Caller) -> Option<Arc<BTreeSet<String>>> {
        if self.configured.is_empty() {
            return None;
        }
        let of_controller = || self.configured.iter().find_map(|one| self.voters_known_to(one));
        Some(self.voters.set(self.voters_of_leader(caller).or_else(of_controller)?))
    }

    /// For the node itself a broker forwards only CreateTopics.
    fn voters_of_leader(&self, caller: &Caller) -> Option<BTreeSet<String>> {
        let partitions = vec![PartitionRequest { partition_index: 0 }];
        let topics = vec![TopicRequest { topic_name: "__cluster_metadata".into(), partitions }];
        let mut here = self.open_here(Some(caller), VOTERS_TIMEOUT).ok()?;
        let nodes = here.call(&DescribeQuorumRequest { topics, ..Default::default() }).ok()?.nodes;
        let listeners = nodes.iter().filter_map(|node| node.listeners.first());
        let voters = BTreeSet::from_iter(listeners.map(|at| address(&at.host, at.port.into())));
        (!voters.is_empty()).then_some(voters)
    }

    fn voters_known_to(&self, controller: &str) -> Option<BTreeSet<String>> {
        let options = Options::new(CLIENT_ID, VOTERS_TIMEOUT);
        let request = DescribeClusterRequest { endpoint_type: CONTROLLERS, ..Default::default() };
        let response = self.open_controller(controller, options).ok()?.call(&request).ok()?;
        let voters = BTreeSet::from_iter(response.brokers.iter().map(address_of));
        (response.error_code == ErrorCode::None && !voters.is_empty()).then_some(voters)
    }
}

fn address_of(node: &DescribeClusterBroker) -> String {
    address(&node.host, node.port)
}

fn broker_at(brokers: &BTreeMap<String, i32>, own: i32, address: &str) -> Option<Place> {
    if address == THIS_NODE {
        let named = brokers.iter().find(|(_, id)| **id == own);
        return Some(Place::Here(named.map_or(THIS_NODE, |(at, _)| at.as_str()).to_owned()));
    }
    let is_here = *brokers.get(address)? == own;
    Some(if is_here { Place::Here(address.to_owned()) } else { Place::Broker })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_node_is_found_under_either_name() {
        let brokers = BTreeMap::from([("a:1".to_owned(), 1), ("b:1".to_owned(), 2)]);
        let here = |address: &str| Some(Place::Here(address.to_owned()));
        for (own, address, expected) in [
            (1, THIS_NODE, here("a:1")),
            (1, "a:1", here("a:1")),
            (1, "b:1", Some(Place::Broker)),
            (1, "b:2", None),
            (3, THIS_NODE, here(THIS_NODE)),
        ] {
            assert_eq!(broker_at(&brokers, own, address), expected, "{own} {address}");
        }
    }
}
