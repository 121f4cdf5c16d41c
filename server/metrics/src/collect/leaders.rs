//! Requests to other brokers, for the lag of groups in partitions without an in-sync replica here.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use corelog_client::nonblocking::{Broker, Client, Direct, EARLIEST, Identity, LATEST, Pool};
use corelog_client::{ClientSecurity, Options};
use corelog_core::id::{Offset, PartitionIndex, TopicPartition};
use corelog_core::log::Isolation;
use corelog_core::metadata::Image;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use corelog_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use corelog_wire::messages::queues::QueueQuery;
use corelog_wire::uuid::Uuid;
use futures_util::future::{join, join_all};

/// How long a scrape waits for one broker.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The log start offset and the high watermark of partitions.
pub(super) type Ranges = HashMap<TopicPartition, (Offset, Offset)>;

/// The connections to other brokers.
pub(super) struct Leaders {
    /// `inter.broker.listener.name`
    listener: Arc<str>,
    client: Client,
    /// The brokers that this scrape does not ask again.
    failed: BTreeSet<i32>,
    /// The partitions whose offsets this scrape has asked for. A leader logs every denial.
    asked: BTreeSet<TopicPartition>,
}

impl Leaders {
    pub(super) fn new(listener: Arc<str>, security: &ClientSecurity) -> Leaders {
        let options = Options::new("corelog-metrics", TIMEOUT).secured(security);
        // The image has every address, so no broker is asked for metadata.
        let pool = Pool::new(Arc::new(Direct { bootstrap: String::new(), options }));
        let client = pool.client(Identity::Node).with_timeout(TIMEOUT);
        Leaders { listener, client, failed: BTreeSet::new(), asked: BTreeSet::new() }
    }

    /// Begins a scrape.
    pub(super) fn forget_failures(&mut self) {
        self.failed.clear();
        self.asked.clear();
    }

    /// Asks all leaders at once. Partitions whose leader does not respond are left out.
    pub(super) async fn ranges(
        &mut self,
        image: &Image,
        partitions: Vec<TopicPartition>,
    ) -> Ranges {
        let mut by_leader: BTreeMap<i32, (Broker, Vec<TopicPartition>)> = BTreeMap::new();
        for partition in BTreeSet::from_iter(partitions) {
            if let Some(leader) = self.leader(image, partition)
                && self.asked.insert(partition)
            {
                by_leader.entry(leader.id).or_insert((leader, Vec::new())).1.push(partition);
            }
        }
        let mut calls = Vec::new();
        for (leader, partitions) in by_leader.values() {
            let list = |time| list_offsets(&self.client, leader, image, partitions, time);
            calls.push(join(list(EARLIEST), list(LATEST)));
        }
        let (found, mut ranges) = (join_all(calls).await, Ranges::new());
        for (id, found) in by_leader.into_keys().zip(found) {
            let (Some(starts), Some(ends)) = found else {
                self.failed.insert(id);
                continue;
            };
            let range = |(partition, end)| Some((partition, (*starts.get(&partition)?, end)));
            ranges.extend(ends.into_iter().filter_map(range));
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
        let request = FetchRequest {
            isolation_level,
            topics: vec![topic],
            is_probe: true,
            ..Default::default()
        };
        let leader = self.leader(image, partition)?;
        let Ok(mut response) = self.client.call_at(&leader, &request).await else {
            self.failed.insert(leader.id);
            return None;
        };
        let data = response.responses.pop()?.partitions.pop()?;
        (data.error_code == ErrorCode::None).then_some(data)
    }

    /// Has share-partitions loaded. They are of one topic, and have one leader.
    pub(super) async fn load_queues(
        &mut self,
        image: &Image,
        group: &str,
        partitions: &[TopicPartition],
    ) -> Option<()> {
        let first = *partitions.first()?;
        let query = QueueQuery {
            group_id: group.into(),
            topics: vec![(*image.topic_by_id(first.topic)?.name).into()],
            load: partitions.iter().map(|one| one.index.0.cast_signed()).collect(),
        };
        let (topics, queues) = (Some(Vec::new()), Some(query));
        let request = DescribeLogDirsRequest { topics, queues, ..Default::default() };
        let leader = self.leader(image, first)?;
        let answer = self.client.call_at(&leader, &request).await.ok();
        if answer.is_none() {
            self.failed.insert(leader.id);
        }
        answer.map(drop)
    }

    /// The partition's leader, unless that broker has failed in this scrape.
    fn leader(&self, image: &Image, partition: TopicPartition) -> Option<Broker> {
        let id = image.partition(partition)?.leader;
        let address = image.broker(id)?.address(&self.listener)?;
        let (id, host, port) = (id.0, address.host.to_string(), address.port);
        (!self.failed.contains(&id)).then_some(Broker { id, host, port, rack: None })
    }
}

/// `partitions` are sorted.
fn offsets_request(
    image: &Image,
    partitions: &[TopicPartition],
    timestamp: i64,
) -> ListOffsetsRequest {
    let part = |partition: &TopicPartition| {
        let partition_index = i32::try_from(partition.index.0).ok()?;
        Some(ListOffsetsPartition { partition_index, timestamp, ..Default::default() })
    };
    let topics = partitions.chunk_by(|a, b| a.topic == b.topic).filter_map(|some| {
        let name = (*image.topic_by_id(some[0].topic)?.name).into();
        Some(ListOffsetsTopic { name, partitions: some.iter().filter_map(part).collect() })
    });
    ListOffsetsRequest { replica_id: -1, topics: topics.collect(), ..Default::default() }
}

async fn list_offsets(
    client: &Client,
    leader: &Broker,
    image: &Image,
    partitions: &[TopicPartition],
    timestamp: i64,
) -> Option<HashMap<TopicPartition, Offset>> {
    let request = offsets_request(image, partitions, timestamp);
    let response = client.call_at(leader, &request).await.ok()?;
    let mut found = HashMap::new();
    for listed in response.topics {
        let Some(topic) = image.topic(&listed.name) else { continue };
        found.extend(listed.partitions.iter().filter_map(|one| {
            let index = PartitionIndex(u32::try_from(one.partition_index).ok()?);
            let is_known = one.error_code == ErrorCode::None && one.offset >= 0;
            is_known.then_some((TopicPartition { topic: topic.id, index }, Offset(one.offset)))
        }));
    }
    Some(found)
}
