//! Requests to other brokers, for the lag of groups in partitions without an in-sync replica here.
//!
//! Each request blocks a thread of its own, and each broker has at most one in flight.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use corelog_client::{ClientError, ClientSecurity, Connection, Options};
use corelog_core::id::{Offset, PartitionIndex, TopicPartition};
use corelog_core::log::Isolation;
use corelog_core::metadata::Image;
use corelog_core::metadata::image::Address;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use corelog_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use corelog_wire::uuid::Uuid;
use tokio::sync::oneshot;
use tokio::time::{Timeout, timeout};

/// How long a scrape waits for one broker.
const TIMEOUT: Duration = Duration::from_secs(1);

const EARLIEST: i64 = -2;
const LATEST: i64 = -1;

/// The log start offset and the high watermark of partitions.
pub(super) type Ranges = HashMap<TopicPartition, (Offset, Offset)>;

/// The connections to other brokers.
pub(super) struct Leaders {
    /// `inter.broker.listener.name`
    listener: Arc<str>,
    options: Options,
    peers: BTreeMap<Address, Peer>,
}

#[derive(Default)]
struct Peer {
    /// Locked during a request.
    connection: Arc<Mutex<Option<Connection>>>,
    /// Then this scrape does not ask it again.
    has_failed: bool,
}

/// A request in flight.
struct Call<T> {
    address: Address,
    result: Timeout<oneshot::Receiver<T>>,
}

impl Leaders {
    pub(super) fn new(listener: Arc<str>, security: &ClientSecurity) -> Leaders {
        let options = Options::new("corelog-metrics", TIMEOUT).secured(security);
        Leaders { listener, options, peers: BTreeMap::new() }
    }

    /// Begins a scrape, and closes the connections to addresses that no unfenced broker has.
    pub(super) fn prune(&mut self, image: &Image) {
        self.peers.values_mut().for_each(|peer| peer.has_failed = false);
        self.peers.retain(|address, _| {
            image
                .brokers()
                .any(|one| !one.is_fenced && one.address(&self.listener) == Some(address))
        });
    }

    /// Asks all leaders at once. Partitions whose leader does not respond are left out.
    pub(super) async fn ranges(
        &mut self,
        image: &Arc<Image>,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) -> Ranges {
        let mut by_leader: BTreeMap<Address, Vec<TopicPartition>> = BTreeMap::new();
        for partition in partitions {
            if let Some(address) = self.address(image, partition) {
                by_leader.entry(address).or_default().push(partition);
            }
        }
        let mut calls = Vec::new();
        for (address, mut partitions) in by_leader {
            partitions.sort_unstable();
            partitions.dedup();
            let image = image.clone();
            calls.extend(self.start(address, move |broker| {
                let starts = list_offsets(broker, &image, &partitions, EARLIEST)?;
                let ends = list_offsets(broker, &image, &partitions, LATEST)?;
                let range = |(partition, end)| Some((partition, (*starts.get(&partition)?, end)));
                Ok(ends.into_iter().filter_map(range).collect::<Ranges>())
            }));
        }
        let mut ranges = Ranges::new();
        for call in calls {
            ranges.extend(self.finish(call).await.unwrap_or_default());
        }
        ranges
    }

    /// Fetches at least one batch of a partition, if there is one.
    pub(super) async fn fetch(
        &mut self,
        image: &Image,
        (partition, offset): (TopicPartition, Offset),
        max_bytes: u32,
        isolation: Isolation,
    ) -> Option<PartitionData> {
        let part = FetchPartition {
            partition: i32::try_from(partition.index.0).ok()?,
            fetch_offset: offset.0,
            partition_max_bytes: i32::try_from(max_bytes).ok()?,
            ..Default::default()
        };
        let topic = FetchTopic {
            topic: (*image.topic_by_id(partition.topic)?.name).into(),
            topic_id: Uuid(partition.topic.0),
            partitions: vec![part],
        };
        let isolation_level = i8::from(isolation == Isolation::ReadCommitted);
        let request = FetchRequest { isolation_level, topics: vec![topic], ..Default::default() };
        let address = self.address(image, partition)?;
        let call = self.start(address, move |broker| broker.call(&request))?;
        let data = self.finish(call).await?.responses.pop()?.partitions.pop()?;
        (data.error_code == ErrorCode::None).then_some(data)
    }

    fn address(&self, image: &Image, partition: TopicPartition) -> Option<Address> {
        image.broker(image.partition(partition)?.leader)?.address(&self.listener).cloned()
    }

    fn start<T: Send + 'static>(
        &mut self,
        address: Address,
        ask: impl Fn(&mut Connection) -> Result<T, ClientError> + Send + 'static,
    ) -> Option<Call<T>> {
        let peer = self.peers.entry(address.clone()).or_default();
        let is_busy = Arc::strong_count(&peer.connection) > 1;
        if is_busy || peer.has_failed {
            return None;
        }
        let (connection, target) = (peer.connection.clone(), address.to_string());
        let (sender, result) = oneshot::channel();
        let options = self.options.clone();
        let work = move || {
            let mut slot = connection.lock().unwrap_or_else(PoisonError::into_inner);
            let response = call(&mut slot, &target, options, ask);
            drop(slot);
            drop(connection);
            if let Ok(response) = response {
                drop(sender.send(response));
            }
        };
        thread::Builder::new().name("metrics-lag".to_owned()).spawn(work).ok()?;
        Some(Call { address, result: timeout(TIMEOUT, result) })
    }

    async fn finish<T>(&mut self, call: Call<T>) -> Option<T> {
        let response = call.result.await.ok().and_then(Result::ok);
        self.peers.entry(call.address).or_default().has_failed = response.is_none();
        response
    }
}

/// Tries a new connection after the kept one, which the broker may have closed as idle.
fn call<T>(
    slot: &mut Option<Connection>,
    address: &str,
    options: Options,
    ask: impl Fn(&mut Connection) -> Result<T, ClientError>,
) -> Result<T, ClientError> {
    if let Some(Ok(response)) = slot.as_mut().map(&ask) {
        return Ok(response);
    }
    *slot = None;
    let mut connection = Connection::open(address, options)?;
    let response = ask(&mut connection)?;
    *slot = Some(connection);
    Ok(response)
}

/// `partitions` are sorted.
fn list_offsets(
    broker: &mut Connection,
    image: &Image,
    partitions: &[TopicPartition],
    timestamp: i64,
) -> Result<HashMap<TopicPartition, Offset>, ClientError> {
    let part = |partition: &TopicPartition| {
        let partition_index = i32::try_from(partition.index.0).ok()?;
        Some(ListOffsetsPartition { partition_index, timestamp, ..Default::default() })
    };
    let topics = partitions.chunk_by(|a, b| a.topic == b.topic).filter_map(|some| {
        let name = (*image.topic_by_id(some[0].topic)?.name).into();
        Some(ListOffsetsTopic { name, partitions: some.iter().filter_map(part).collect() })
    });
    let request =
        ListOffsetsRequest { replica_id: -1, topics: topics.collect(), ..Default::default() };
    let mut found = HashMap::new();
    for listed in broker.call(&request)?.topics {
        let Some(topic) = image.topic(&listed.name) else { continue };
        found.extend(listed.partitions.iter().filter_map(|one| {
            let index = PartitionIndex(u32::try_from(one.partition_index).ok()?);
            let is_known = one.error_code == ErrorCode::None && one.offset >= 0;
            is_known.then_some((TopicPartition { topic: topic.id, index }, Offset(one.offset)))
        }));
    }
    Ok(found)
}
