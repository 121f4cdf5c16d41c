//! Takes the requests of a connection from their frames to the handlers of their APIs.

use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::id::ProducerId;
use corelog_core::io::effect::Notice;
use corelog_core::metadata::command::ProducerIdBlock;
use corelog_drive::{
    Close, ConnectionContext, Execution, PeerProtocol, Response, Service, Session, ShardHandle,
};
use corelog_wire::api::ApiKey;
use corelog_wire::header::{HeaderError, RequestHeader};
use corelog_wire::match_api;
use corelog_wire::reader::Reader;

use crate::admission::UndecodedRequest;
use crate::api::{Dispatch, api_versions};
use crate::broker::Broker;
use crate::client::Client;
use crate::fetch_context;
use crate::fetch_sessions::SessionCache;
use crate::limits::LimitLog;
use crate::live_config::LiveConfig;
use crate::oversized;
use crate::peer_versions::ControllerVersions;
use crate::peers::KafkaPeers;
use crate::quotas::buckets::Buckets;
use crate::quotas::kind::QuotaKind;
use crate::quotas::stopwatch::Stopwatch;
use crate::quotas::throttle::Throttle;
use crate::topics::TopicCache;
use corelog_config::broker::Config;
use corelog_metrics::monitor::Monitor;
use corelog_metrics::shard::{ShardCounters, answer_questions};

/// Logs what the core of a shard noticed.
pub type LogNotice = fn(&ShardHandle, &Notice);

/// One shard's broker.
pub struct BrokerService {
    broker: Rc<Broker>,
    /// What clients have used of their quotas, on all shards.
    buckets: Arc<Buckets>,
    counters: Rc<ShardCounters>,
    monitor: Arc<Monitor>,
    log: LogNotice,
}

impl BrokerService {
    pub(crate) fn new(
        config: Arc<Config>,
        buckets: Arc<Buckets>,
        controller_versions: Arc<ControllerVersions>,
        shard: ShardHandle,
        monitor: Arc<Monitor>,
        log: LogNotice,
    ) -> BrokerService {
        let counters = ShardCounters::new(shard.clone());
        let live = LiveConfig::new(config.clone(), &shard);
        let topics = TopicCache::new(config.clone());
        let producer_ids = ProducerIdBlock::new(ProducerId(0), ProducerId(0)).into();
        let limits = fetch_context::session_limits(&config, shard.shards());
        let fetch_sessions = SessionCache::new(limits, shard.shard(), shard.shards()).into();
        let telemetry = monitor.telemetry.clone();
        let limits = LimitLog::default();
        let broker = Broker {
            config,
            live,
            shard,
            topics,
            producer_ids,
            fetch_sessions,
            telemetry,
            limits,
            controller_versions,
        };
        BrokerService { broker: Rc::new(broker), buckets, counters, monitor, log }
    }
}

impl Service for BrokerService {
    type Session = ClientConnection;

    fn connect(&self, context: &ConnectionContext) -> ClientConnection {
        let throttle = Throttle::new(&self.broker, self.buckets.clone(), context.peer.ip());
        let client = Rc::new(Client::new(&self.broker.config, context, throttle, &self.counters));
        ClientConnection { broker: self.broker.clone(), client }
    }

    fn notice(&self, notice: &Notice) {
        self.counters.notice(notice);
        (self.log)(&self.broker.shard, notice);
    }

    fn background(&self) -> Pin<Box<dyn Future<Output = ()>>> {
        Box::pin(answer_questions(&self.monitor, self.counters.clone()))
    }

    fn peer_protocol(&self) -> Option<Rc<dyn PeerProtocol>> {
        Some(Rc::new(KafkaPeers::new(&self.broker)))
    }
}

/// One connection.
pub struct ClientConnection {
    broker: Rc<Broker>,
    client: Rc<Client>,
}

impl Session for ClientConnection {
    /// Several Produce requests of a connection can be in progress, so that one commit has them
    /// all. Every other request is begun when those before it are answered.
    fn execution(frame: &[u8]) -> Execution {
        match frame.first_chunk().map(|key| ApiKey::from_i16(i16::from_be_bytes(*key))) {
            Some(Some(ApiKey::Produce)) => Execution::Pipelined,
            _ => Execution::Serial,
        }
    }

    fn muted_ms(&self) -> Result<u64, Close> {
        self.client.throttle.muted_ms()
    }

    fn oversized(&mut self, head: Bytes, size: usize) -> Result<Response, Close> {
        oversized::request(&self.broker, &self.client, head, size)
    }

    fn request(&mut self, frame: Bytes) -> impl Future<Output = Result<Option<Response>, Close>> {
        let (broker, client) = (self.broker.clone(), self.client.clone());
        async move {
            let mut body = Reader::new(frame);
            let header = match RequestHeader::decode(&mut body) {
                Ok(header) => header,
                Err(error) => return refuse_header(error, broker),
            };
            begin(UndecodedRequest { broker, client, header, body }).await.map(Some)
        }
    }
}

/// An unknown version of `ApiVersions` is answered, as in Kafka, so that the client can try a lower
/// one. Everything else that is not served closes the connection.
fn refuse_header(error: HeaderError, broker: Rc<Broker>) -> Result<Option<Response>, Close> {
    match error {
        HeaderError::NotServed { api: ApiKey::ApiVersions, correlation_id, .. } => {
            Ok(Some(api_versions::unsupported(broker, correlation_id)))
        }
        error => Err(Close(error.to_string().into())),
    }
}

/// Begins a request, and counts it for the quotas of its client.
async fn begin(undecoded: UndecodedRequest) -> Result<Response, Close> {
    let UndecodedRequest { client, header, body, .. } = &undecoded;
    client.throttle.select(&header.client_id);
    if header.api == ApiKey::Produce {
        client.throttle.record(QuotaKind::Produce, || body.remaining() as u64);
    }
    match Stopwatch::of(&client.throttle) {
        None => dispatch(undecoded).await,
        Some(stopwatch) => Box::pin(stopwatch.request(dispatch(undecoded))).await,
    }
}

/// Passes a request to the handler of its API. Does not compile if one in the wire's table has
/// none.
async fn dispatch(undecoded: UndecodedRequest) -> Result<Response, Close> {
    let api = undecoded.header.api;
    match_api!(api,
        Request => <Request as Dispatch>::dispatch(undecoded).await,
        else => Err(Close(format!("{api} is not served").into())))
}
