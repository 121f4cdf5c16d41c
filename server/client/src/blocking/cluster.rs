//! The brokers of a cluster, the leaders of partitions, and open connections.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::thread;
use std::time::{Duration, Instant};

use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::metadata::{MetadataRequest, MetadataResponse};

use super::connection::Context;
use crate::connection::Connection;
use crate::error::ClientError;
use crate::failure::{Failure, Fault};
use crate::isolation::Isolation;
use crate::lookup::{metadata_request, named};
use crate::retry::pause_after;
use crate::topic::{Topic, address};

/// How long a topic may take to show up: a broker of a cluster learns of a new one with a delay.
const TOPIC_PATIENCE: Duration = Duration::from_secs(1);

/// The brokers known so far. `E` is the error type of the program.
#[derive(Debug)]
pub struct Cluster<E = Failure> {
    pub(super) context: Context,
    pub(super) isolation: Isolation,
    /// The addresses of `--bootstrap`.
    servers: Vec<String>,
    /// The broker that is asked for metadata.
    bootstrap: Connection,
    /// Whether another broker is to take its place.
    is_suspect: bool,
    /// Whether metadata have named a second broker.
    has_several: bool,
    controller: i32,
    /// `HOST:PORT` by number.
    addresses: BTreeMap<i32, String>,
    connections: BTreeMap<i32, Connection>,
    error: PhantomData<fn() -> E>,
}

impl<E: Fault> Cluster<E> {
    /// Connects to the first broker of `HOST:PORT[,HOST:PORT...]` that answers.
    ///
    /// # Errors
    /// That of the last one.
    pub fn open(bootstrap: &str, context: Context) -> Result<Self, ClientError> {
        let servers: Vec<String> = bootstrap.split(',').map(|one| one.trim().to_owned()).collect();
        Ok(Cluster {
            bootstrap: context.open_any(&servers)?,
            context,
            isolation: Isolation::default(),
            servers,
            is_suspect: false,
            has_several: false,
            controller: -1,
            addresses: BTreeMap::new(),
            connections: BTreeMap::new(),
            error: PhantomData,
        })
    }

    /// Sets the isolation level of [`fetch`](Self::fetch) and [`offsets`](Self::offsets).
    pub fn set_isolation(&mut self, isolation: Isolation) {
        self.isolation = isolation;
    }

    /// Whether metadata have shown more than one broker, so that leaders can change.
    pub fn has_several_brokers(&self) -> bool {
        self.has_several
    }

    /// The topic of this name. It is not created.
    ///
    /// # Errors
    /// [`Failure::NoTopic`]; in a cluster, after a moment.
    pub fn topic(&mut self, name: &str) -> Result<Topic, E> {
        let deadline = Instant::now() + TOPIC_PATIENCE;
        let mut pauses = 0;
        loop {
            match self.find_topic(name)? {
                Some(topic) => return Ok(topic),
                None if self.is_single_node() || Instant::now() > deadline => {
                    return Err(Failure::NoTopic(name.to_owned()).into());
                }
                None => self.suspect(),
            }
            thread::sleep(pause_after(pauses));
            pauses += 1;
        }
    }

    /// Whether this is a single node of Corelog, which applies a change before it confirms it. The
    /// only broker of a cluster may lag behind its controller. Every release of Kafka that has
    /// share groups forwards AddRaftVoter, and so does a broker of a Corelog cluster.
    fn is_single_node(&self) -> bool {
        !self.has_several
            && self.bootstrap.supports("share.version")
            && !self.bootstrap.serves(ApiKey::AddRaftVoter as i16)
    }

    /// The topic of this name, if one broker knows it now.
    pub fn find_topic(&mut self, name: &str) -> Result<Option<Topic>, E> {
        Ok(named(name, self.metadata(Some(&[name]))?)?)
    }

    /// All topics, by name.
    pub fn topics(&mut self) -> Result<Vec<Topic>, E> {
        let found = self.metadata(None)?.topics;
        let mut topics: Vec<Topic> = found.into_iter().map(Topic::new).collect();
        topics.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(topics)
    }

    /// Tries as many brokers as are known, if connections break.
    fn metadata(&mut self, topics: Option<&[&str]>) -> Result<MetadataResponse, ClientError> {
        let mut alternatives = self.candidates().len() - 1;
        let response = loop {
            match metadata_of(self.any()?, topics) {
                Err(_) if alternatives > 0 && self.bootstrap.is_broken() => alternatives -= 1,
                result => break result?,
            }
        };
        self.controller = response.controller_id;
        self.addresses.clear();
        for broker in &response.brokers {
            self.learn(broker.node_id, &broker.host, broker.port);
        }
        // Fenced brokers are not listed, but keep their replicas.
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let mut replicas = partitions.flat_map(|partition| &partition.replica_nodes);
        self.has_several |= replicas.any(|node| !self.addresses.contains_key(node));
        Ok(response)
    }

    /// Where a broker is that metadata may not have named yet.
    pub(super) fn learn(&mut self, node: i32, host: &str, port: i32) {
        self.addresses.insert(node, address(host, port));
        self.has_several |= self.addresses.len() > 1;
    }

    /// The numbers of all brokers.
    pub fn brokers(&mut self) -> Result<Vec<i32>, ClientError> {
        self.metadata(Some(&[]))?;
        Ok(self.addresses.keys().copied().collect())
    }

    /// `HOST:PORT` by number, of the brokers that metadata have named.
    pub fn addresses(&self) -> &BTreeMap<i32, String> {
        &self.addresses
    }

    /// Asks for the brokers, unless they are known.
    pub(super) fn discover(&mut self) -> Result<(), ClientError> {
        if self.addresses.is_empty() {
            self.brokers()?;
        }
        Ok(())
    }

    /// The broker of this number, which another has named. A broken connection is replaced.
    pub fn broker(&mut self, node: i32) -> Result<&mut Connection, ClientError> {
        use std::collections::btree_map::Entry;
        if self.connections.get(&node).is_some_and(Connection::is_broken) {
            self.connections.remove(&node);
        }
        match self.connections.entry(node) {
            Entry::Occupied(connection) => Ok(connection.into_mut()),
            Entry::Vacant(place) => {
                let address = self.addresses.get(&node).ok_or(ClientError::NoBroker(node))?;
                let opened = self.context.open(address, self.has_several).map_err(|error| {
                    ClientError::Advertised { node, address: address.clone(), error: error.into() }
                })?;
                Ok(place.insert(opened))
            }
        }
    }

    /// The connection to this broker, if there is one that is not known to be broken.
    pub fn connected(&mut self, node: i32) -> Option<&mut Connection> {
        self.connections.get_mut(&node).filter(|connection| !connection.is_broken())
    }

    /// The controller, which changes topics.
    pub fn controller(&mut self) -> Result<&mut Connection, ClientError> {
        self.metadata(Some(&[]))?;
        self.broker(self.controller)
    }

    /// Any broker.
    pub fn any(&mut self) -> Result<&mut Connection, ClientError> {
        if self.is_suspect || self.bootstrap.is_broken() {
            self.bootstrap = self.context.open_any(&self.candidates())?;
            self.is_suspect = false;
        }
        Ok(&mut self.bootstrap)
    }

    /// The metadata may be stale: another broker is to give the next.
    pub(super) fn suspect(&mut self) {
        self.is_suspect = self.has_several;
    }

    /// The addresses to try for metadata, in order.
    pub fn candidates(&self) -> Vec<String> {
        let listed = self.addresses.values().filter(|_| self.has_several);
        rotated(listed.cloned().collect(), &self.servers, self.bootstrap.address())
    }
}

/// The listed brokers from the one after `current` on, then the other bootstrap servers, and
/// `current` last.
fn rotated(mut listed: Vec<String>, servers: &[String], current: &str) -> Vec<String> {
    let at = listed.iter().position(|address| address == current).unwrap_or(0);
    listed.rotate_left(at);
    for server in servers {
        if !listed.contains(server) {
            listed.push(server.clone());
        }
    }
    listed.retain(|address| address != current);
    listed.push(current.to_owned());
    listed
}

fn metadata_of(
    broker: &mut Connection,
    topics: Option<&[&str]>,
) -> Result<MetadataResponse, ClientError> {
    // Older brokers create missing topics, whatever the request says.
    let oldest_without = 4;
    let can_say = broker.version::<MetadataRequest>()? >= oldest_without;
    broker.call(&metadata_request(topics, !can_say))
}

/// The topic of this name as one broker knows it.
pub(super) fn topic_at(broker: &mut Connection, name: &str) -> Result<Option<Topic>, Failure> {
    named(name, metadata_of(broker, Some(&[name]))?)
}

/// Those of these topics that one broker knows, or all its topics, by name.
pub fn topics_at(
    broker: &mut Connection,
    names: Option<&[&str]>,
) -> Result<Vec<Topic>, ClientError> {
    let found = metadata_of(broker, names)?.topics.into_iter();
    let known = found.filter(|topic| topic.error_code == ErrorCode::None);
    let mut topics: Vec<Topic> = known.map(Topic::new).collect();
    topics.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(topics)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_current_broker_is_tried_last() {
        let split = |text: &str| text.chars().map(String::from).collect::<Vec<_>>();
        for (listed, servers, current, expected) in [
            ("", "a", "a", "a"),
            ("", "abc", "b", "acb"),
            ("abc", "b", "b", "cab"),
            ("abc", "xc", "c", "abxc"),
            ("ab", "xy", "x", "abyx"),
        ] {
            assert_eq!(rotated(split(listed), &split(servers), current).concat(), expected);
        }
    }
}
