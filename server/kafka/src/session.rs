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
    Close, ConnectionContext, Execution, LogRate, PeerProtocol, Response, Service, Session,
    ShardHandle,
};
use corelog_wire::api::ApiKey;
use corelog_wire::header::{HeaderError, RequestHeader};
use corelog_wire::match_api;
use corelog_wire::reader::Reader;

use crate::admission::UndecodedRequest;
use crate::api::{Dispatch, api_versions};
use crate::broker::Broker;
use crate::client::Client;
use crate::creations::Creations;
use crate::fetch_context::{follower_session_limits, session_limits};
use crate::fetch_sessions::SessionCache;
use crate::forwarding::opaque;
use crate::limits::LimitLog;
use crate::live_config::LiveConfig;
use crate::oversized;
use crate::peer_versions::ControllerVersions;
use crate::peers::KafkaPeers;
use crate::quotas::buckets::Buckets;
use crate::quotas::kind::QuotaKind;
use crate::quotas::stopwatch::Stopwatch;
use crate::quotas::throttle::Throttle;
use crate::replica_id::peek_follower;
use crate::topics::TopicCache;
use corelog_config::broker::Config;
use corelog_metrics::monitor::Monitor;
use corelog_metrics::shard::{ShardCounters, answer_questions};

/// Logs what the core of a shard noticed.
pub type LogNotice = fn(&ShardHandle, &Notice);

/// The tables that all shards share.
#[derive(Clone, Default)]
pub(crate) struct Shared {
    buckets: Arc<Buckets>,
    creations: Arc<Creations>,
    controller_versions: Arc<ControllerVersions>,
}

/// One shard's broker.
pub struct BrokerService {
    broker: Rc<Broker>,
    for_followers: Rc<Broker>,
    /// What clients have used of their quotas, on all shards.
    buckets: Arc<Buckets>,
    counters: Rc<ShardCounters>,
    monitor: Arc<Monitor>,
    log: LogNotice,
}

impl BrokerService {
    pub(crate) fn new(
        config: Arc<Config>,
        shared: Shared,
        shard: ShardHandle,
        monitor: Arc<Monitor>,
        log: LogNotice,
    ) -> BrokerService {
        let counters = ShardCounters::new(shard.clone());
        let live = Rc::new(LiveConfig::new(config.clone(), &shard));
        let view = |serves_followers| {
            let (shard, limits) = match serves_followers {
                true => (shard.for_followers(), follower_session_limits(&config, shard.shards())),
                false => (shard.clone(), session_limits(&config, shard.shards())),
            };
            Rc::new(Broker {
                config: config.clone(),
                live: live.clone(),
                topics: TopicCache::new(config.clone()),
                producer_ids: ProducerIdBlock::new(ProducerId(0), ProducerId(0)).into(),
                fetch_sessions: SessionCache::new(limits, shard.shard(), shard.shards()).into(),
                telemetry: monitor.telemetry.clone(),
                limits: LimitLog::default(),
                controller_versions: shared.controller_versions.clone(),
                serves_followers,
                creations: shared.creations.clone(),
                creation_log: LogRate::default(),
                forwarding_log: LogRate::default(),
                shard,
            })
        };
        let (broker, for_followers) = (view(false), view(true));
        BrokerService { broker, for_followers, buckets: shared.buckets, counters, monitor, log }
    }
}

impl Service for BrokerService {
    type Session = ClientConnection;

    fn connect(&self, context: &ConnectionContext) -> ClientConnection {
        let throttle = Throttle::new(&self.broker, self.buckets.clone(), context);
        let client = Rc::new(Client::new(&self.broker.config, context, throttle, &self.counters));
        let for_followers =
            self.broker.is_inter_broker(&client.listener).then(|| self.for_followers.clone());
        ClientConnection { broker: self.broker.clone(), for_followers, is_follower: false, client }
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
    /// On the inter-broker listener, the broker for the fetches of followers.
    for_followers: Option<Rc<Broker>>,
    /// Whether the latest request was one.
    is_follower: bool,
    client: Rc<Client>,
}

impl ClientConnection {
    /// The broker for a request. A follower must be a registered broker.
    fn broker_for(&mut self, header: &RequestHeader, body: &[u8]) -> Rc<Broker> {
        let for_followers = self.for_followers.as_ref().filter(|broker| {
            header.api == ApiKey::Fetch
                && peek_follower(header.version, body)
                    .is_some_and(|id| broker.image().broker(id).is_some())
        });
        self.is_follower = for_followers.is_some();
        for_followers.unwrap_or(&self.broker).clone()
    }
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

    fn is_follower(&self) -> bool {
        self.is_follower
    }

    fn oversized(&mut self, head: Bytes, size: usize) -> Result<Response, Close> {
        oversized::request(&self.broker, &self.client, head, size)
    }

    async fn request(&mut self, frame: Bytes) -> Result<Option<Response>, Close> {
        let mut body = Reader::new(frame.clone());
        let header = match RequestHeader::decode(&mut body) {
            Ok(header) => header,
            Err(error) => return refuse_header(error, self, frame),
        };
        let broker = self.broker_for(&header, &frame[frame.len() - body.remaining()..]);
        let client = self.client.clone();
        drop(frame);
        begin(UndecodedRequest { broker, client, header, body }).await.map(Some)
    }
}

/// An unknown version of `ApiVersions` is answered, as in Kafka, so that the client can try a lower
/// one. Everything else that is neither served nor forwarded closes the connection.
fn refuse_header(
    error: HeaderError,
    connection: &ClientConnection,
    frame: Bytes,
) -> Result<Option<Response>, Close> {
    let broker = connection.broker.clone();
    match error {
        HeaderError::NotServed { api: ApiKey::ApiVersions, correlation_id, .. } => {
            Ok(Some(api_versions::unsupported(broker, correlation_id)))
        }
        HeaderError::NotServed { api, version, correlation_id }
            if broker.is_clustered() && opaque::serves(api, version) =>
        {
            Ok(Some(opaque::forward(broker, &connection.client, (api, correlation_id), frame)))
        }
        error => Err(Close(error.to_string().into())),
    }
}

/// Begins a request, and counts it for the quotas of its client.
async fn begin(undecoded: UndecodedRequest) -> Result<Response, Close> {
    let UndecodedRequest { broker, client, header, body } = &undecoded;
    match broker.serves_followers {
        true => client.throttle.select_none(),
        false => client.throttle.select(&header.client_id),
    }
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
