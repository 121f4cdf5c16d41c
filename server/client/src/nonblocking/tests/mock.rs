//! A cluster of three brokers in memory, with the topic `t`, which fails as a script says.

mod transactions;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use corelog_base::id::{LeaderEpoch, Offset};
use corelog_base::record::BatchHeader;
use corelog_base::record::batch::stamp;
use corelog_wire::api::{ApiKey, Message, Response};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::header::{RequestHeader, encode_response};
use corelog_wire::messages::api_versions::{ApiVersion, ApiVersionsResponse};
use corelog_wire::messages::fetch::*;
use corelog_wire::messages::find_coordinator::{Coordinator, FindCoordinatorResponse};
use corelog_wire::messages::heartbeat::HeartbeatResponse;
use corelog_wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use corelog_wire::messages::list_offsets::*;
use corelog_wire::messages::metadata::*;
use corelog_wire::messages::produce::*;
use corelog_wire::messages::sasl_authenticate::SaslAuthenticateResponse;
use corelog_wire::messages::sasl_handshake::SaslHandshakeResponse;
use corelog_wire::reader::Reader;
use corelog_wire::uuid::Uuid;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use crate::nonblocking::{
    BoxFuture, Broker, Caller, Client, Connection, Connector, Identity, Pool,
};
use crate::{ClientError, Options};
use transactions::Transactions;

pub(crate) const OPTIONS: Options = Options::new("test", Duration::from_secs(30));
pub(crate) const TOPIC_ID: Uuid = Uuid([7; 16]);

/// What happens to the next request of an API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Act {
    /// The response waits for a permit of the gate.
    Hold,
    /// The request takes effect, and the connection is closed.
    Close,
    /// The response has this error, and nothing is written.
    Refuse(ErrorCode),
    Throttle(i32),
}

#[derive(Default)]
pub(crate) struct State {
    /// The leader and the leader epoch of each partition.
    pub(crate) leaders: Vec<(i32, i32)>,
    /// What broker 1, which is this node, believes instead.
    pub(crate) stale: Option<Vec<(i32, i32)>>,
    pub(crate) coordinator: i32,
    /// Brokers that respond to nothing.
    pub(crate) cut_off: BTreeSet<i32>,
    pub(crate) script: VecDeque<(ApiKey, Act)>,
    pub(crate) logs: BTreeMap<i32, Vec<(BatchHeader, Bytes)>>,
    pub(crate) opened: Vec<(i32, Identity)>,
    /// Each with the index of its connection in `opened`.
    pub(crate) requests: Vec<(usize, ApiKey)>,
    /// Aborting them closes the connections.
    pub(crate) servers: JoinSet<Option<()>>,
    /// The id of `t` after it was created again.
    pub(crate) new_topic_id: Option<Uuid>,
    pub(crate) transactions: Transactions,
    producer_ids: i64,
}

#[derive(Clone)]
pub(crate) struct Mock {
    state: Arc<Mutex<State>>,
    pub(crate) gate: Arc<Semaphore>,
}

pub(crate) fn caller(name: &str) -> Identity {
    let groups = corelog_security::groups::Groups::default();
    Identity::Caller(Caller { principal: name.into(), groups, address: [127, 0, 0, 1].into() })
}

/// Brokers 1 to 3, and `t` with these leaders and epochs.
pub(crate) fn metadata(leaders: &[(i32, i32)]) -> MetadataResponse {
    let broker = |node_id| MetadataResponseBroker {
        node_id,
        host: "mock".into(),
        port: node_id,
        rack: None,
    };
    let partition = |(partition_index, &(leader_id, leader_epoch)): (i32, &(i32, i32))| {
        MetadataResponsePartition { partition_index, leader_id, leader_epoch, ..Default::default() }
    };
    let topic = MetadataResponseTopic {
        name: Some("t".into()),
        topic_id: TOPIC_ID,
        partitions: (0..).zip(leaders).map(partition).collect(),
        ..Default::default()
    };
    MetadataResponse {
        brokers: (1..=3).map(broker).collect(),
        topics: vec![topic],
        ..Default::default()
    }
}

impl Mock {
    /// With a partition for each of these leaders.
    pub(crate) fn new(leaders: &[i32]) -> Mock {
        let leaders = leaders.iter().map(|leader| (*leader, 0)).collect();
        let state = State { leaders, coordinator: 1, ..Default::default() };
        Mock { state: Arc::new(Mutex::new(state)), gate: Arc::new(Semaphore::new(0)) }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no server has panicked")
    }

    pub(crate) fn pool(&self) -> Arc<Pool> {
        Pool::new(Arc::new(self.clone()))
    }

    pub(crate) fn client(&self) -> Client {
        self.pool().client(Identity::Node)
    }

    pub(crate) fn script(&self, api: ApiKey, act: Act) {
        self.state().script.push_back((api, act));
    }

    pub(crate) fn count(&self, api: ApiKey) -> usize {
        self.state().requests.iter().filter(|(_, asked)| *asked == api).count()
    }

    pub(crate) async fn await_count(&self, api: ApiKey, count: usize) {
        for _ in 0..30_000 {
            if self.count(api) >= count {
                return;
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        panic!("only {} of {count} {api} requests have arrived", self.count(api));
    }

    /// Serves a connection as this broker.
    pub(crate) fn accept<S>(&self, socket: S, node: i32, identity: &Identity)
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let mut state = self.state();
        let index = state.opened.len();
        state.opened.push((node, identity.clone()));
        state.servers.spawn(self.clone().serve(socket, node, index));
    }

    async fn serve<S>(self, mut socket: S, node: i32, index: usize) -> Option<()>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        loop {
            let mut frame = vec![0; socket.read_u32().await.ok()? as usize];
            socket.read_exact(&mut frame).await.ok()?;
            if self.state().cut_off.contains(&node) {
                continue;
            }
            let (response, act) = self.state().respond(frame.into(), node, index);
            match act {
                Some(Act::Close) => return None,
                Some(Act::Hold) => self.gate.acquire().await.ok()?.forget(),
                _ => {}
            }
            socket.write_all(&response).await.ok()?;
        }
    }
}

impl Connector for Mock {
    fn connect<'a>(
        &'a self,
        broker: Option<&'a Broker>,
        identity: &'a Identity,
    ) -> BoxFuture<'a, Result<Connection, ClientError>> {
        Box::pin(async move {
            if *identity == caller("User:unknown") {
                return Err(ClientError::Caller { address: "mock".into(), why: "no".into() });
            }
            let (near, far) = UnixStream::pair().expect("a pair");
            self.accept(far, broker.map_or(1, |broker| broker.id), identity);
            Connection::over(near, OPTIONS).await
        })
    }
}

fn frame(header: &RequestHeader, body: &impl Response) -> Bytes {
    let frame = encode_response(header.version, header.correlation_id, body).expect("encodes");
    frame.into_bytes().expect("no holes")
}

fn body<R: Message>(header: &RequestHeader, reader: &mut Reader) -> R {
    R::decode(reader, header.version).expect("a request")
}

fn api_versions() -> ApiVersionsResponse {
    let row = |api: &ApiKey| {
        let served = api.served()?;
        Some(ApiVersion { api_key: *api as i16, min_version: served.min, max_version: served.max })
    };
    let api_keys = ApiKey::ALL.iter().filter_map(row).collect();
    ApiVersionsResponse { api_keys, ..Default::default() }
}

impl State {
    fn respond(&mut self, request: Bytes, node: i32, index: usize) -> (Bytes, Option<Act>) {
        let reader = &mut Reader::new(request);
        let header = &RequestHeader::decode(reader).expect("a header");
        self.requests.push((index, header.api));
        let act = self.script.pop_front_if(|(api, _)| *api == header.api).map(|(_, act)| act);
        let error_code = if let Some(Act::Refuse(code)) = act { code } else { ErrorCode::None };
        let throttle_time_ms = if let Some(Act::Throttle(ms)) = act { ms } else { 0 };
        let response = match header.api {
            ApiKey::ApiVersions => frame(header, &api_versions()),
            ApiKey::SaslHandshake => frame(header, &SaslHandshakeResponse::default()),
            ApiKey::SaslAuthenticate => {
                // So short that every request needs a new login.
                let session_lifetime_ms = 1;
                let done = SaslAuthenticateResponse { session_lifetime_ms, ..Default::default() };
                frame(header, &SaslAuthenticateResponse { error_code, ..done })
            }
            ApiKey::Metadata => frame(header, &self.metadata(node, &body(header, reader))),
            ApiKey::InitProducerId => {
                frame(header, &self.init(node, &body(header, reader), error_code))
            }
            ApiKey::TxnOffsetCommit => {
                frame(header, &self.add_offset(node, &body(header, reader), error_code))
            }
            ApiKey::EndTxn => frame(header, &self.commit(node, &body(header, reader), error_code)),
            ApiKey::OffsetFetch => {
                frame(header, &self.offset(node, &body(header, reader), error_code))
            }
            ApiKey::Produce => {
                let response = self.produce(node, body(header, reader), error_code);
                frame(header, &ProduceResponse { throttle_time_ms, ..response })
            }
            ApiKey::Fetch => frame(header, &self.fetch(node, &body(header, reader))),
            ApiKey::ListOffsets => frame(header, &self.list_offsets(node, &body(header, reader))),
            ApiKey::FindCoordinator => {
                let node_id = if node == 1 && self.stale.is_some() { 1 } else { self.coordinator };
                let (host, port) = ("mock".into(), node_id);
                let coordinators = vec![Coordinator { node_id, host, port, ..Default::default() }];
                frame(header, &FindCoordinatorResponse { coordinators, ..Default::default() })
            }
            ApiKey::Heartbeat => {
                let is_own = node == self.coordinator;
                let error_code = if is_own { error_code } else { ErrorCode::NotCoordinator };
                frame(header, &HeartbeatResponse { error_code, ..Default::default() })
            }
            api => panic!("the mock does not serve {api}"),
        };
        (response, act)
    }

    fn init(
        &mut self,
        node: i32,
        request: &InitProducerIdRequest,
        error_code: ErrorCode,
    ) -> InitProducerIdResponse {
        if request.transactional_id.is_some() {
            return self.fence(node, error_code);
        }
        self.producer_ids += 1;
        InitProducerIdResponse { producer_id: self.producer_ids, error_code, ..Default::default() }
    }

    fn topic_id(&self) -> Uuid {
        self.new_topic_id.unwrap_or(TOPIC_ID)
    }

    fn metadata(&self, node: i32, request: &MetadataRequest) -> MetadataResponse {
        let stale = self.stale.as_ref().filter(|_| node == 1);
        let mut response = metadata(stale.unwrap_or(&self.leaders));
        response.topics[0].topic_id = self.topic_id();
        let name = request.topics.iter().flatten().next().and_then(|topic| topic.name.as_deref());
        if name.is_some_and(|name| name != "t") {
            response.topics[0].error_code = ErrorCode::UnknownTopicOrPartition;
        }
        response
    }

    fn leads(&self, node: i32, partition: i32) -> ErrorCode {
        match self.leaders[partition as usize].0 == node {
            true => ErrorCode::None,
            false => ErrorCode::NotLeaderOrFollower,
        }
    }

    pub(crate) fn end(&self, partition: i32) -> i64 {
        let last = self.logs.get(&partition).and_then(|log| log.last());
        last.map_or(0, |(header, _)| header.next_offset().0)
    }

    /// Returns the base offset, which for a duplicate is that of the original.
    fn append(&mut self, partition: i32, batch: &[u8]) -> Result<i64, ErrorCode> {
        let (new, end) = (BatchHeader::parse(batch).expect("a batch"), self.end(partition));
        let log = self.logs.entry(partition).or_default();
        let producer = |header: &BatchHeader| (header.producer_id, header.producer_epoch);
        let mut own = log.iter().map(|(old, _)| old).filter(|old| producer(old) == producer(&new));
        match own.next_back().filter(|_| new.producer().is_some()) {
            Some(last) if last.base_sequence == new.base_sequence => return Ok(last.base_offset.0),
            last if new.producer().is_some()
                && last.map_or(0, |last| last.last_sequence().0 + 1) != new.base_sequence.0 =>
            {
                panic!("the sequence {:?} is out of order", new.base_sequence)
            }
            _ if batch.len() > 100_000 => return Err(ErrorCode::MessageTooLarge),
            _ => {}
        }
        let mut batch = batch.to_vec();
        stamp(&mut batch, Offset(end), LeaderEpoch(0));
        log.push((BatchHeader::parse(&batch).expect("a batch"), batch.into()));
        Ok(end)
    }

    fn produce(&mut self, node: i32, request: ProduceRequest, code: ErrorCode) -> ProduceResponse {
        let mut partition_responses = Vec::new();
        let is_known = request.topic_data.iter().all(|topic| topic.topic_id == self.topic_id());
        let code = if is_known { code } else { ErrorCode::UnknownTopicId };
        for data in request.topic_data.into_iter().flat_map(|topic| topic.partition_data) {
            let index = data.index;
            if request.transactional_id.is_some()
                && code == ErrorCode::None
                && let Some(refusal) = self.transactions.refusal(&data)
            {
                partition_responses.push(refusal);
                continue;
            }
            let result = match (code, self.leads(node, index)) {
                (ErrorCode::None, ErrorCode::None) => {
                    self.append(index, &data.records.expect("a batch"))
                }
                (ErrorCode::None, code) | (code, _) => Err(code),
            };
            partition_responses.push(PartitionProduceResponse {
                index,
                error_code: result.err().unwrap_or_default(),
                base_offset: result.unwrap_or(-1),
                ..Default::default()
            });
        }
        let topic = TopicProduceResponse { partition_responses, ..Default::default() };
        ProduceResponse { responses: vec![topic], ..Default::default() }
    }

    fn fetch(&self, node: i32, request: &FetchRequest) -> FetchResponse {
        let data = |wanted: &FetchPartition| {
            let (partition_index, offset) = (wanted.partition, wanted.fetch_offset);
            let high_watermark = self.end(partition_index);
            let log = self.logs.get(&partition_index).into_iter().flatten();
            let unread = log.filter(|(header, _)| header.next_offset().0 > offset);
            let bytes = Bytes::from_iter(unread.flat_map(|(_, batch)| batch.iter().copied()));
            let error_code = match self.leads(node, partition_index) {
                ErrorCode::None if offset > high_watermark => ErrorCode::OffsetOutOfRange,
                code => code,
            };
            let records = (error_code == ErrorCode::None).then(|| bytes.into());
            PartitionData {
                partition_index,
                error_code,
                high_watermark,
                records,
                ..Default::default()
            }
        };
        let partitions = request.topics.iter().flat_map(|topic| &topic.partitions).map(data);
        let (topic_id, partitions) = (TOPIC_ID, partitions.collect());
        let topic = FetchableTopicResponse { topic_id, partitions, ..Default::default() };
        FetchResponse { responses: vec![topic], ..Default::default() }
    }

    fn list_offsets(&self, node: i32, request: &ListOffsetsRequest) -> ListOffsetsResponse {
        let found = |wanted: &ListOffsetsPartition| ListOffsetsPartitionResponse {
            partition_index: wanted.partition_index,
            error_code: self.leads(node, wanted.partition_index),
            offset: self.end(wanted.partition_index),
            ..Default::default()
        };
        let partitions = request.topics.iter().flat_map(|topic| &topic.partitions).map(found);
        let topic = ListOffsetsTopicResponse { name: "t".into(), partitions: partitions.collect() };
        ListOffsetsResponse { topics: vec![topic], ..Default::default() }
    }
}
