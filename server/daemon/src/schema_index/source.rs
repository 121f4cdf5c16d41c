//! Reads `_schemas` at its leader: from the engine if this broker leads, or else as the node on the
//! inter-broker listener. Every call blocks, and its error is a reason for the operator.

use std::io;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use corelog_client::{ClientSecurity, Connection, Options};
use corelog_config::broker::Config;
use corelog_core::id::{Instant, LeaderEpoch, Offset, PartitionIndex, TopicPartition};
use corelog_core::io::request::{
    Fetch, FetchPart, Lookup, LookupReader, Reader, Reply, Request, Target,
};
use corelog_core::log::{Isolation, ReadError};
use corelog_core::metadata::Image;
use corelog_kafka::SCHEMAS_TOPIC;
use corelog_metrics::monitor::Monitor;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use corelog_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use corelog_wire::uuid::Uuid;
use tokio::runtime::{self, Runtime};
use tokio::time::timeout;

/// The longest wait for one response.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Bytes of one fetch, unless its first batch is larger.
const FETCH_BYTES: u32 = 1 << 20;

/// How long this broker's metadata may lag behind that of the node that has created the topic.
const METADATA_LAG: Duration = Duration::from_millis(200);

/// Brokers that are tried until one responds, to confirm this broker's metadata.
const WITNESSES: usize = 3;

const STALE: &str = "this broker's metadata may be out of date";

/// The partition, and where it is read.
pub(super) struct Leader {
    pub(super) partition: TopicPartition,
    epoch: LeaderEpoch,
    /// `None` for this broker.
    address: Option<String>,
}

/// An end of the committed records.
#[derive(Clone, Copy)]
pub(super) enum Edge {
    Start,
    End,
}

pub(super) struct Source {
    config: Arc<Config>,
    monitor: Arc<Monitor>,
    /// For the waits for shards.
    runtime: Runtime,
    options: Options,
    /// With its address.
    connection: Option<(String, Connection)>,
}

impl Source {
    pub(super) fn new(
        config: Arc<Config>,
        monitor: Arc<Monitor>,
        security: &ClientSecurity,
    ) -> io::Result<Source> {
        let runtime = runtime::Builder::new_current_thread().enable_time().build()?;
        let options = Options::new("corelog-schema-validation", TIMEOUT).secured(security);
        Ok(Source { config, monitor, runtime, options, connection: None })
    }

    pub(super) fn config(&self) -> &Config {
        &self.config
    }

    pub(super) fn image(&self) -> Result<Arc<Image>, String> {
        let image =
            self.monitor.identity().and_then(|_| self.runtime.block_on(self.monitor.image()));
        image.ok_or_else(|| "the broker is starting or stopping".to_owned())
    }

    /// `None` if the topic does not exist.
    pub(super) fn leader(&self) -> Result<Option<Leader>, String> {
        let mut image = self.image()?;
        if self.config.cluster.is_some() && image.topic(SCHEMAS_TOPIC).is_none() {
            // The first schema may have been registered on another node a moment ago.
            thread::sleep(METADATA_LAG);
            image = self.image()?;
        }
        let Some(topic) = image.topic(SCHEMAS_TOPIC) else { return Ok(None) };
        let partition = TopicPartition { topic: topic.id, index: PartitionIndex(0) };
        let state = image.partition(partition).ok_or("the topic has no partition")?;
        let (is_here, epoch) = (state.leader.0 == self.config.node_id, state.epochs.leader);
        let Some(cluster) = self.config.cluster.as_ref().filter(|_| !is_here) else {
            return Ok(Some(Leader { partition, epoch, address: None }));
        };
        let broker = image.broker(state.leader).ok_or("the topic has no leader")?;
        let address = broker.address(&cluster.inter_broker_listener);
        let address = address.ok_or("the topic's leader has no inter-broker listener")?;
        Ok(Some(Leader { partition, epoch, address: Some(address.to_string()) }))
    }

    /// Fails while a new leader's high watermark may be below that of its predecessor.
    pub(super) fn offset(&mut self, leader: &Leader, edge: Edge) -> Result<Offset, String> {
        let (target, timestamp) = match edge {
            Edge::Start => (Target::Earliest, -2),
            Edge::End => (Target::Latest, -1),
        };
        let Some(address) = &leader.address else { return self.look_up(leader.partition, target) };
        let partition = ListOffsetsPartition { timestamp, ..Default::default() };
        match self.list_offset(address, partition)? {
            (ErrorCode::None, offset) => Ok(offset),
            (error, _) => Err(refused(address, Some(error))),
        }
    }

    /// Fails if this broker believes that it leads the topic, or that there is no such topic, and
    /// no other broker agrees. A broker that is cut off from the controllers keeps its old
    /// metadata, and would refuse new schemas for good.
    pub(super) fn confirm(&mut self, leader: Option<&Leader>) -> Result<(), String> {
        let is_remote = leader.is_some_and(|leader| leader.address.is_some());
        let Some(cluster) = self.config.cluster.as_ref().filter(|_| !is_remote) else {
            return Ok(());
        };
        let image = self.image()?;
        let state = leader.and_then(|leader| image.partition(leader.partition));
        let peers = image.brokers().filter(|peer| {
            let may_lead = state.as_ref().is_none_or(|state| state.isr.contains(&peer.id));
            may_lead && !peer.is_fenced && peer.id.0 != self.config.node_id
        });
        let addresses = peers.filter_map(|peer| peer.address(&cluster.inter_broker_listener));
        let addresses = Vec::from_iter(addresses.take(WITNESSES).map(ToString::to_string));
        let current_leader_epoch = leader.map_or(-1, |leader| leader.epoch.0);
        let mut result = Ok(());
        for address in addresses {
            let partition =
                ListOffsetsPartition { current_leader_epoch, timestamp: -1, ..Default::default() };
            match self.list_offset(&address, partition) {
                Ok((ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownLeaderEpoch, _)) => {
                    return Ok(());
                }
                Ok((ErrorCode::NotLeaderOrFollower, _)) if leader.is_some() => return Ok(()),
                Ok((error, _)) => {
                    return Err(format!("{STALE}: {}", refused(&address, Some(error))));
                }
                Err(why) => result = Err(format!("{STALE}: {why}")),
            }
        }
        result
    }

    fn list_offset(
        &mut self,
        address: &str,
        partition: ListOffsetsPartition,
    ) -> Result<(ErrorCode, Offset), String> {
        let topic = ListOffsetsTopic { name: SCHEMAS_TOPIC.into(), partitions: vec![partition] };
        let request =
            ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..Default::default() };
        let listed = self.call(address, &request)?.topics.pop();
        let listed = listed.and_then(|mut topic| topic.partitions.pop());
        listed.map(|one| (one.error_code, Offset(one.offset))).ok_or_else(|| refused(address, None))
    }

    /// The batches from an offset on; `None` if the offset is out of range.
    pub(super) fn fetch(&mut self, leader: &Leader, at: Offset) -> Result<Option<Bytes>, String> {
        let Some(address) = &leader.address else { return self.read(leader.partition, at) };
        let (fetch_offset, partition_max_bytes) = (at.0, FETCH_BYTES.cast_signed());
        let topic = FetchTopic {
            topic: SCHEMAS_TOPIC.into(),
            topic_id: Uuid(leader.partition.topic.0),
            partitions: vec![FetchPartition {
                fetch_offset,
                partition_max_bytes,
                ..Default::default()
            }],
        };
        let request = FetchRequest { topics: vec![topic], ..Default::default() };
        let fetched = self.call(address, &request)?.responses.pop();
        match fetched.and_then(|mut topic| topic.partitions.pop()) {
            Some(one) if one.error_code == ErrorCode::None => {
                let batches = one.records.as_ref().and_then(|records| records.as_bytes());
                Ok(Some(batches.cloned().unwrap_or_default()))
            }
            Some(one) if one.error_code == ErrorCode::OffsetOutOfRange => Ok(None),
            one => Err(refused(address, one.map(|one| one.error_code))),
        }
    }

    fn call<R: corelog_wire::api::Request>(
        &mut self,
        address: &str,
        request: &R,
    ) -> Result<R::Response, String> {
        let mut connection = match self.connection.take() {
            Some((known, connection)) if known == address => connection,
            _ => Connection::open(address, self.options.clone()).map_err(|e| e.to_string())?,
        };
        let response = connection.call(request).map_err(|error| error.to_string())?;
        self.connection = Some((address.to_owned(), connection));
        Ok(response)
    }

    fn look_up(&self, partition: TopicPartition, target: Target) -> Result<Offset, String> {
        let (isolation, reader) = (Isolation::ReadUncommitted, LookupReader::Consumer);
        let lookup = Lookup { partition, epoch: None, target, isolation, reader };
        let Reply::Lookup(mut results) = self.submit(Request::Lookup(vec![lookup]))? else {
            unreachable!("a lookup gets the reply to a lookup");
        };
        let found = results.pop().expect("a lookup has a result").map_err(unreadable)?;
        Ok(found.record.expect("a log has both ends").0)
    }

    fn read(&self, partition: TopicPartition, offset: Offset) -> Result<Option<Bytes>, String> {
        let (max_bytes, log_start) = (FETCH_BYTES, Offset::ZERO);
        let part =
            FetchPart { partition, offset, max_bytes, epoch: None, last_epoch: None, log_start };
        let fetch = Fetch {
            max_bytes,
            min_bytes: 0,
            deadline: Instant::default(),
            isolation: Isolation::ReadUncommitted,
            parts: [part].into(),
            reader: Reader::Consumer,
        };
        let Reply::Fetch(mut results) = self.submit(Request::Fetch(fetch))? else {
            unreachable!("a fetch gets the reply to a fetch");
        };
        let fetched = match results.pop().expect("a fetch has a result") {
            Err(ReadError::OutOfRange { .. }) => return Ok(None),
            result => result.map_err(unreadable)?,
        };
        let identity = self.monitor.identity().expect("a shard has replied");
        let bytes = corelog_drive::peek(identity, &fetched.pieces, fetched.len() as usize);
        Ok(Some(bytes.map_err(|error| format!("a segment cannot be read: {error}"))?.into()))
    }

    fn submit(&self, request: Request) -> Result<Reply, String> {
        let reply = async { timeout(TIMEOUT, self.monitor.request(0, request)).await };
        let reply = self.runtime.block_on(reply).ok().flatten();
        reply.ok_or_else(|| "this broker's shards do not reply".to_owned())
    }
}

fn refused(address: &str, error: Option<ErrorCode>) -> String {
    let error = error.map_or("nothing", ErrorCode::name);
    format!("the broker at {address} responds with {error}")
}

fn unreadable(error: ReadError) -> String {
    format!("the replica on this broker cannot be read ({error:?})")
}
