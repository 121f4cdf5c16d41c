//! The brokers of a cluster, the leaders of partitions, and open connections.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use corelog_client::ClientError;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponsePartition,
    MetadataResponseTopic,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use super::connection::{self, Connection};
use crate::failure::{Failure, check};

/// How long a topic may take to show up: a broker of a cluster learns of a new one with a delay.
const TOPIC_PATIENCE: Duration = Duration::from_secs(1);
const TOPIC_PAUSE: Duration = Duration::from_millis(100);

/// The brokers known so far.
#[derive(Debug)]
pub(crate) struct Cluster {
    /// The addresses of `--bootstrap`.
    seeds: Vec<String>,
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
}

/// A topic, its partitions in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Topic {
    pub(crate) name: String,
    /// Zero from brokers that are older than topic ids.
    pub(crate) id: Uuid,
    pub(crate) internal: bool,
    pub(crate) partitions: Vec<Partition>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Partition {
    pub(crate) index: i32,
    pub(crate) leader: Option<i32>,
    pub(crate) replicas: Vec<i32>,
    pub(crate) in_sync: Vec<i32>,
    /// `None` from brokers that do not report it.
    pub(crate) leader_epoch: Option<i32>,
    pub(crate) offline: Vec<i32>,
}

impl Cluster {
    /// Connects to the first broker of `HOST:PORT[,HOST:PORT...]` that answers.
    ///
    /// # Errors
    /// That of the last one.
    pub(crate) fn connect(bootstrap: &str) -> Result<Cluster, ClientError> {
        let seeds: Vec<String> = bootstrap.split(',').map(|one| one.trim().to_owned()).collect();
        Ok(Cluster {
            bootstrap: connection::open_any(&seeds)?,
            seeds,
            is_suspect: false,
            has_several: false,
            controller: -1,
            addresses: BTreeMap::new(),
            connections: BTreeMap::new(),
        })
    }

    /// Whether metadata have shown more than one broker, so that leaders can change.
    pub(crate) fn has_several_brokers(&self) -> bool {
        self.has_several
    }

    /// The topic of this name. It is not created.
    ///
    /// # Errors
    /// [`Failure::NoTopic`], after a moment.
    pub(crate) fn topic(&mut self, name: &str) -> Result<Topic, Failure> {
        let deadline = Instant::now() + TOPIC_PATIENCE;
        loop {
            match self.find_topic(name)? {
                Some(topic) => return Ok(topic),
                None if Instant::now() > deadline => return Err(Failure::NoTopic(name.to_owned())),
                None => self.suspect(),
            }
            thread::sleep(TOPIC_PAUSE);
        }
    }

    /// The topic of this name, if one broker knows it now.
    pub(crate) fn find_topic(&mut self, name: &str) -> Result<Option<Topic>, Failure> {
        named(name, self.metadata(Some(&[name]))?)
    }

    /// All topics, by name.
    pub(crate) fn topics(&mut self) -> Result<Vec<Topic>, Failure> {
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
    pub(crate) fn brokers(&mut self) -> Result<Vec<i32>, ClientError> {
        self.metadata(Some(&[]))?;
        Ok(self.addresses.keys().copied().collect())
    }

    /// Asks for the brokers, unless they are known.
    pub(super) fn discover(&mut self) -> Result<(), ClientError> {
        if self.addresses.is_empty() {
            self.brokers()?;
        }
        Ok(())
    }

    /// The broker of this number, which another has named. A broken connection is replaced.
    pub(crate) fn broker(&mut self, node: i32) -> Result<&mut Connection, ClientError> {
        use std::collections::btree_map::Entry;
        if self.connections.get(&node).is_some_and(Connection::is_broken) {
            self.connections.remove(&node);
        }
        match self.connections.entry(node) {
            Entry::Occupied(connection) => Ok(connection.into_mut()),
            Entry::Vacant(place) => {
                let address = self.addresses.get(&node).ok_or(ClientError::NoBroker(node))?;
                let opened = connection::open(address, self.has_several).map_err(|error| {
                    ClientError::Advertised { node, address: address.clone(), error: error.into() }
                })?;
                Ok(place.insert(opened))
            }
        }
    }

    /// The connection to this broker, if there is one that is not known to be broken.
    pub(crate) fn connected(&mut self, node: i32) -> Option<&mut Connection> {
        self.connections.get_mut(&node).filter(|connection| !connection.is_broken())
    }

    /// The controller, which changes topics.
    pub(crate) fn controller(&mut self) -> Result<&mut Connection, ClientError> {
        self.metadata(Some(&[]))?;
        self.broker(self.controller)
    }

    /// Any broker.
    pub(crate) fn any(&mut self) -> Result<&mut Connection, ClientError> {
        if self.is_suspect || self.bootstrap.is_broken() {
            self.bootstrap = connection::open_any(&self.candidates())?;
            self.is_suspect = false;
        }
        Ok(&mut self.bootstrap)
    }

    /// The metadata may be stale: another broker is to give the next.
    pub(super) fn suspect(&mut self) {
        self.is_suspect = self.has_several;
    }

    pub(crate) fn candidates(&self) -> Vec<String> {
        let listed = self.addresses.values().filter(|_| self.has_several);
        rotated(listed.cloned().collect(), &self.seeds, self.bootstrap.address())
    }
}

/// The listed brokers from the one after `current` on, then the other seeds, and `current` last.
fn rotated(mut listed: Vec<String>, seeds: &[String], current: &str) -> Vec<String> {
    let at = listed.iter().position(|address| address == current).unwrap_or(0);
    listed.rotate_left(at);
    for seed in seeds {
        if !listed.contains(seed) {
            listed.push(seed.clone());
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
    let wanted =
        |name: &&str| MetadataRequestTopic { name: Some((*name).into()), ..Default::default() };
    let topics = topics.map(|names| names.iter().map(wanted).collect());
    // Older brokers create missing topics, whatever the request says.
    let oldest_without = 4;
    let can_say = broker.version::<MetadataRequest>()? >= oldest_without;
    broker.call(&MetadataRequest {
        topics,
        allow_auto_topic_creation: !can_say,
        ..Default::default()
    })
}

/// The topic of this name as one broker knows it.
pub(crate) fn topic_at(broker: &mut Connection, name: &str) -> Result<Option<Topic>, Failure> {
    named(name, metadata_of(broker, Some(&[name]))?)
}

/// Those of these topics that one broker knows, or all its topics, by name.
pub(crate) fn topics_at(
    broker: &mut Connection,
    names: Option<&[&str]>,
) -> Result<Vec<Topic>, ClientError> {
    let found = metadata_of(broker, names)?.topics.into_iter();
    let known = found.filter(|topic| topic.error_code == ErrorCode::None);
    let mut topics: Vec<Topic> = known.map(Topic::new).collect();
    topics.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(topics)
}

fn named(name: &str, response: MetadataResponse) -> Result<Option<Topic>, Failure> {
    let what = || format!("topic `{name}`");
    match response.topics.into_iter().next() {
        Some(topic) if topic.error_code == ErrorCode::UnknownTopicOrPartition => Ok(None),
        Some(topic) => check(topic.error_code, None, what).map(|()| Some(Topic::new(topic))),
        None => Err(Failure::NoAnswer { what: what() }),
    }
}

impl Topic {
    fn new(topic: MetadataResponseTopic) -> Topic {
        let mut partitions: Vec<Partition> =
            topic.partitions.into_iter().map(Partition::new).collect();
        partitions.sort_by_key(|partition| partition.index);
        Topic {
            name: topic.name.map(String::from).unwrap_or_default(),
            id: topic.topic_id,
            internal: topic.is_internal,
            partitions,
        }
    }

    /// Takes from `known` the partitions that it has in a later leader epoch (KIP-320), and those
    /// that were added. Returns whether there were any. Epochs count only within one topic id.
    pub(super) fn keep_later(&mut self, known: &Topic) -> bool {
        if self.id != known.id || self.id.is_zero() {
            return false;
        }
        let mut is_stale = false;
        for kept in &known.partitions {
            match self.partitions.binary_search_by_key(&kept.index, |one| one.index) {
                Ok(at) if kept.is_later_than(&self.partitions[at]) => {
                    self.partitions[at].clone_from(kept);
                }
                Ok(_) => continue,
                Err(at) => self.partitions.insert(at, kept.clone()),
            }
            is_stale = true;
        }
        is_stale
    }

    pub(crate) fn wire_name(&self) -> Str {
        Str::from(self.name.as_str())
    }

    /// The partition of this number.
    ///
    /// # Errors
    /// [`Failure::NoPartition`].
    pub(crate) fn partition(&self, index: i32) -> Result<&Partition, Failure> {
        let found = self.partitions.binary_search_by_key(&index, |partition| partition.index);
        found.map(|at| &self.partitions[at]).map_err(|_| Failure::NoPartition {
            topic: self.name.clone(),
            partition: index,
            count: self.partitions.len(),
        })
    }

    /// The leader of a partition.
    ///
    /// # Errors
    /// The partition does not exist, or has none.
    pub(crate) fn leader(&self, index: i32) -> Result<i32, Failure> {
        self.partition(index)?
            .leader
            .ok_or_else(|| Failure::NoLeader { topic: self.name.clone(), partition: index })
    }
}

impl Partition {
    fn new(partition: MetadataResponsePartition) -> Partition {
        Partition {
            index: partition.partition_index,
            leader: (partition.leader_id >= 0).then_some(partition.leader_id),
            replicas: partition.replica_nodes,
            in_sync: partition.isr_nodes,
            leader_epoch: (partition.leader_epoch >= 0).then_some(partition.leader_epoch),
            offline: partition.offline_replicas,
        }
    }

    fn is_later_than(&self, other: &Partition) -> bool {
        self.leader_epoch.zip(other.leader_epoch).is_some_and(|(own, other)| own > other)
    }
}

/// Gathers what belongs to partitions by their leaders.
///
/// # Errors
/// A partition has no leader.
pub(crate) fn by_leader<T>(
    topic: &Topic,
    items: impl IntoIterator<Item = T>,
    partition: impl Fn(&T) -> i32,
) -> Result<BTreeMap<i32, Vec<T>>, Failure> {
    let mut gathered: BTreeMap<i32, Vec<T>> = BTreeMap::new();
    for item in items {
        gathered.entry(topic.leader(partition(&item))?).or_default().push(item);
    }
    Ok(gathered)
}

pub(crate) fn address(host: &str, port: i32) -> String {
    match host.contains(':') {
        true => format!("[{host}]:{port}"),
        false => format!("{host}:{port}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each partition has a leader and a leader epoch.
    fn topic(id: u8, partitions: &[(i32, Option<i32>)]) -> Topic {
        let partition = |(index, &(leader, leader_epoch)): (i32, &(i32, Option<i32>))| Partition {
            index,
            leader: Some(leader),
            leader_epoch,
            ..Default::default()
        };
        let partitions = (0..).zip(partitions).map(partition).collect();
        Topic { name: "t".to_owned(), id: Uuid([id; 16]), internal: false, partitions }
    }

    #[test]
    fn a_stale_broker_does_not_bring_back_an_old_leader() {
        let known = topic(1, &[(2, Some(5)), (2, Some(5)), (2, Some(0))]);
        let mut found = topic(1, &[(1, Some(4)), (3, Some(6))]);
        assert!(found.keep_later(&known));
        assert_eq!(found, topic(1, &[(2, Some(5)), (3, Some(6)), (2, Some(0))]));
    }

    #[test]
    fn metadata_that_are_not_provably_older_are_accepted() {
        for (known_id, id, epoch) in
            [(1, 1, Some(5)), (1, 1, Some(6)), (1, 1, None), (1, 2, Some(0)), (0, 0, Some(0))]
        {
            let mut found = topic(id, &[(1, epoch)]);
            assert!(!found.keep_later(&topic(known_id, &[(2, Some(5))])), "{id} {epoch:?}");
            assert_eq!(found, topic(id, &[(1, epoch)]));
        }
    }

    #[test]
    fn the_current_broker_is_tried_last() {
        let split = |text: &str| text.chars().map(String::from).collect::<Vec<_>>();
        for (listed, seeds, current, expected) in [
            ("", "a", "a", "a"),
            ("", "abc", "b", "acb"),
            ("abc", "b", "b", "cab"),
            ("abc", "xc", "c", "abxc"),
            ("ab", "xy", "x", "abyx"),
        ] {
            assert_eq!(rotated(split(listed), &split(seeds), current).concat(), expected);
        }
    }
}
