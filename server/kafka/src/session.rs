//! Takes the requests of a connection from their frames to the handlers of their APIs.

mod acting;

use std::any::Any;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::id::{ProducerId, ShardId};
use corelog_core::io::effect::Notice;
use corelog_core::io::request::Request as EngineRequest;
use corelog_core::metadata::command::ProducerIdBlock;
use corelog_core::metadata::record::BrokerId;
use corelog_drive::{
    Close, ConnectionContext, Execution, Listener, LogRate, Payer, PeerProtocol, Response, Service,
    Session, ShardHandle, TlsSettings,
};
use corelog_security::endpoint::NodeSecurity;
use corelog_security::tls::rustls::ServerConfig;
use corelog_security::tls::rustls::pki_types::CertificateDer;
use corelog_wire::api::ApiKey;
use corelog_wire::header::{HeaderError, RequestHeader};
use corelog_wire::match_api;
use corelog_wire::reader::Reader;

use crate::acting::Actor;
use crate::admission::UndecodedRequest;
use crate::api::{Dispatch, api_versions};
use crate::authentication::{self, Authentication, Receiver};
use crate::authorization::is_broker;
use crate::broker::Broker;
use crate::certificates::RestoreCertificates;
use crate::client::{Client, FetchSessionKey, MovedClient};
use crate::creations::Creations;
use crate::dead_letter_topics::DeadLetterTopics;
use crate::fetch::follower_session;
use crate::fetch_context::{follower_session_limits, session_limits};
use crate::fetch_sessions::{MovedFetchSession, SessionCache, SessionCount, SessionMemory};
use crate::forwarding::opaque;
use crate::limits::LimitLog;
use crate::live_config::LiveConfig;
use crate::payer;
use crate::peer_versions::ControllerVersions;
use crate::peers::KafkaPeers;
use crate::produce::oversized;
use crate::quotas::buckets::Buckets;
use crate::quotas::kind::QuotaKind;
use crate::quotas::stopwatch::Stopwatch;
use crate::quotas::throttle::{MovedThrottle, Throttle};
use crate::schema_index::SchemaIndex;
use crate::share_sessions::{Registration, SessionTable};
use crate::topics::TopicCache;
use corelog_config::broker::Config;
use corelog_metrics::monitor::{LoginEvent, Monitor};
use corelog_metrics::shard::{ConnectionMeter, ShardCounters, answer_questions};

/// Logs what the core of a shard noticed.
pub type LogNotice = fn(&ShardHandle, &Notice);

/// The tables that all shards share.
#[derive(Clone, Default)]
pub(crate) struct Shared {
    security: Arc<NodeSecurity>,
    restore: Option<RestoreCertificates>,
    buckets: Arc<Buckets>,
    creations: Arc<Creations>,
    controller_versions: Arc<ControllerVersions>,
    /// The sessions of clients.
    fetch_sessions: SessionCount,
    follower_sessions: SessionMemory,
    share_sessions: Arc<SessionTable>,
}

impl Shared {
    pub(crate) fn new(security: Arc<NodeSecurity>, restore: Option<RestoreCertificates>) -> Shared {
        Shared { security, restore, ..Shared::default() }
    }
}

/// A shard's views of the broker for the requests of other brokers.
#[derive(Clone)]
struct PeerViews {
    transactions: Rc<Broker>,
    followers: Rc<Broker>,
}

/// One shard's broker.
pub struct BrokerService {
    broker: Rc<Broker>,
    for_peers: PeerViews,
    /// What clients have used of their quotas, on all shards.
    buckets: Arc<Buckets>,
    counters: Rc<ShardCounters>,
    monitor: Arc<Monitor>,
    log: LogNotice,
    dead_letter_topics: Rc<DeadLetterTopics>,
    restore: Option<RestoreCertificates>,
}

impl BrokerService {
    pub(crate) fn new(
        config: Arc<Config>,
        shared: Shared,
        shard: ShardHandle,
        monitor: Arc<Monitor>,
        log: LogNotice,
        schemas: &Arc<dyn SchemaIndex>,
    ) -> BrokerService {
        let counters = ShardCounters::new(shard.clone(), config.max_counted_share_groups);
        let live = Rc::new(LiveConfig::new(config.clone(), &shard));
        let core = shard.identity().shards[usize::from(shard.shard().0)].core.0;
        let view = |payer: Payer| {
            let (shard, serves_followers) = (shard.paid_by(payer), payer == Payer::Followers);
            let cache = |limits| SessionCache::new(limits, shard.shard(), shard.shards());
            let sessions = match serves_followers {
                true => cache(follower_session_limits(&config, core))
                    .pooling(shared.follower_sessions.clone()),
                false => {
                    cache(session_limits(&config, core)).sharing(shared.fetch_sessions.clone())
                }
            };
            Rc::new(Broker {
                config: config.clone(),
                live: live.clone(),
                security: shared.security.clone(),
                topics: TopicCache::new(config.clone()),
                producer_ids: ProducerIdBlock::new(ProducerId(0), ProducerId(0)).into(),
                fetch_sessions: sessions.into(),
                share_sessions: shared.share_sessions.clone(),
                telemetry: monitor.telemetry.clone(),
                monitor: monitor.clone(),
                limits: LimitLog::default(),
                schemas: schemas.clone(),
                controller_versions: shared.controller_versions.clone(),
                serves_followers,
                creations: shared.creations.clone(),
                creation_log: LogRate::default(),
                forwarding_log: LogRate::default(),
                bad_time_log: LogRate::default(),
                shard,
            })
        };
        let broker = view(Payer::Clients);
        let for_peers = PeerViews {
            transactions: view(Payer::Transactions),
            followers: view(Payer::Followers),
        };
        let Shared { buckets, restore, .. } = shared;
        let dead_letter_topics = Rc::default();
        BrokerService {
            broker,
            for_peers,
            buckets,
            counters,
            monitor,
            log,
            dead_letter_topics,
            restore,
        }
    }

    fn client(
        &self,
        context: &ConnectionContext,
        throttle: Throttle,
        meter: fn(&Rc<ShardCounters>, &str) -> ConnectionMeter,
    ) -> Client {
        let Broker { config, shard, security, .. } = &*self.broker;
        let meter = meter(&self.counters, &config.listeners[context.listener.index].name);
        let protocol = security.listeners[context.listener.index].protocol;
        Client::new(config, context, protocol, throttle, meter, shard.shards())
    }

    fn parts(&self, context: &ConnectionContext) -> acting::Parts {
        let (buckets, counters) = (self.buckets.clone(), self.counters.clone());
        acting::Parts { context: context.clone(), buckets, counters }
    }

    fn connection(
        &self,
        context: &ConnectionContext,
        client: Client,
        authentication: Authentication,
        payer: Payer,
    ) -> ClientConnection {
        let may_be_node = client.actor.is_none() && self.broker.is_inter_broker(&client.listener);
        let for_peers = may_be_node.then(|| self.for_peers.clone());
        let parts = may_be_node.then(|| Box::new(self.parts(context)));
        let (broker, client) = (self.broker.clone(), Rc::new(client));
        ClientConnection { broker, for_peers, parts, payer, client, authentication }
    }
}

impl Service for BrokerService {
    type Session = ClientConnection;

    async fn before_accepting(&self) {
        if let Some(restore) = self.restore.clone() {
            let image = self.broker.shard.image();
            self.broker.shard.offload(move || restore(&image)).await;
        }
    }

    fn tls(&self, listener: &Listener) -> Option<TlsSettings<ServerConfig>> {
        let config = self.broker.security.listeners[listener.index].tls.as_ref()?.config();
        Some(TlsSettings { config, explain: corelog_security::tls::explain })
    }

    fn connect(&self, context: &ConnectionContext) -> ClientConnection {
        let throttle = Throttle::new(&self.broker, self.buckets.clone(), context, None);
        let client = self.client(context, throttle, ConnectionMeter::new);
        let authentication = Authentication::new(&self.broker, &client);
        self.connection(context, client, authentication, Payer::Clients)
    }

    fn connect_local(&self, context: &ConnectionContext, actor: Box<dyn Any>) -> ClientConnection {
        let actor = *actor.downcast::<Actor>().expect("a local connection has an actor");
        let client = self.parts(context).client(&self.broker, actor);
        self.connection(context, client, Authentication::local(), Payer::Clients)
    }

    fn adopt(&self, context: &ConnectionContext, moved: MovedSession) -> ClientConnection {
        let MovedSession { payer, client, authentication, throttle, fetch_session, shares } = moved;
        let peer = client.actor.as_ref().map_or(context.peer, |actor| actor.peer(context.peer));
        let context = &ConnectionContext { peer, ..context.clone() };
        let throttle = Throttle::adopt(&self.broker, self.buckets.clone(), throttle);
        let client = self.client(context, throttle, ConnectionMeter::adopted).with_moved(client);
        client.share_sessions.adopt(&self.broker.shard, shares);
        let connection = self.connection(context, client, authentication, payer);
        if let Some((key, session)) = fetch_session {
            connection.adopt_fetch_session(key, session);
        }
        connection
    }

    fn notice(&self, notice: &Notice) {
        self.counters.notice(notice);
        self.dead_letter_topics.notice(notice);
        (self.log)(&self.broker.shard, notice);
    }

    fn published(&self) {
        if self.broker.shard.shard().0 == 0 {
            self.monitor.publish(self.broker.image());
        }
    }

    fn background(&self) -> Pin<Box<dyn Future<Output = ()>>> {
        self.published();
        let broker = self.broker.clone();
        let check = Box::new(move |groups| crate::lost_ends::check_all(broker.clone(), groups));
        let questions = answer_questions(&self.monitor, self.counters.clone(), check);
        let (broker, topics) = (self.broker.clone(), self.dead_letter_topics.clone());
        let both = futures_lite::future::or(questions, async move { topics.run(&broker).await });
        let all = futures_lite::future::or(both, crate::change_upkeep::run(self.broker.clone()));
        Box::pin(crate::security_upkeep::beside(self.broker.clone(), all))
    }

    fn peer_protocol(&self) -> Option<Rc<dyn PeerProtocol>> {
        Some(Rc::new(KafkaPeers::new(&self.broker)))
    }
}

/// One connection.
pub struct ClientConnection {
    broker: Rc<Broker>,
    /// Only on the inter-broker listener.
    for_peers: Option<PeerViews>,
    /// Present while the connection may begin to act for a caller.
    parts: Option<Box<acting::Parts>>,
    /// The payer of the latest request.
    payer: Payer,
    client: Rc<Client>,
    authentication: Authentication,
}

/// A connection's session on its way to another shard.
pub struct MovedSession {
    payer: Payer,
    client: MovedClient,
    authentication: Authentication,
    throttle: MovedThrottle,
    fetch_session: Option<(FetchSessionKey, MovedFetchSession)>,
    shares: Option<Registration>,
}

impl ClientConnection {
    /// The broker whose cache has a fetch session.
    fn broker_with(&self, key: FetchSessionKey) -> &Rc<Broker> {
        let views = self.for_peers.as_ref().filter(|_| key.is_follower);
        views.map_or(&self.broker, |views| &views.followers)
    }

    /// Without room for the session the client finds it evicted, and opens a new one.
    fn adopt_fetch_session(&self, key: FetchSessionKey, session: MovedFetchSession) {
        let broker = self.broker_with(key);
        let adopted = broker.fetch_sessions.borrow_mut().adopt(broker.shard.instant(), session);
        if let Err(session) = adopted {
            // A large session takes milliseconds to free. The work thread drops it, run or not.
            return drop(broker.shard.offload(move || drop(session)));
        }
        self.client.fetch_session.set(Some(key));
        if key.is_follower {
            let session = &self.client.follower_session;
            follower_session::begin(follower_session::Connection { broker, session }, key.id);
        }
    }

    fn may_be_broker(&self, id: BrokerId) -> bool {
        let is_bound = || self.broker.config.security.nodes.allows(&self.client.principal(), id.0);
        self.broker.image().broker(id).is_some() && (!self.is_authenticated() || is_bound())
    }

    /// The reserves need the right ClusterAction. Before a login only ApiVersions is served, one
    /// request at a time, so the memory for logins bounds what those requests take.
    fn granted(&self, claimed: Payer) -> Payer {
        let is_denied = || self.is_authenticated() && !is_broker(&self.broker, &self.client);
        if claimed == Payer::Clients || is_denied() { Payer::Clients } else { claimed }
    }

    /// The broker for a request.
    fn broker_for(&mut self, header: &RequestHeader, body: &[u8]) -> Rc<Broker> {
        let Some(views) = &self.for_peers else { return self.broker.clone() };
        let payer = self.granted(payer::of_request(header, body, |id| self.may_be_broker(id)));
        if self.is_authenticated() {
            self.payer = payer;
        }
        match payer {
            Payer::Clients => self.broker.clone(),
            Payer::Transactions => views.transactions.clone(),
            Payer::Followers => views.followers.clone(),
        }
    }
}

impl Session for ClientConnection {
    type Moved = MovedSession;

    /// Several Produce requests of a connection can be in progress, so that one commit has them
    /// all. Every other request is begun when those before it are answered.
    fn execution(frame: &[u8]) -> Execution {
        match frame.first_chunk().map(|key| ApiKey::from_i16(i16::from_be_bytes(*key))) {
            Some(Some(ApiKey::Produce)) => Execution::Pipelined,
            _ => Execution::Serial,
        }
    }

    fn is_authenticated(&self) -> bool {
        self.authentication.is_authenticated()
    }

    fn tls_established(&mut self, peer: Option<&[CertificateDer<'static>]>) -> Result<(), Close> {
        self.authentication.begin(&self.broker, &self.client, peer)
    }

    fn tls_failed(&mut self, why: &str) -> Close {
        authentication::failed(&self.client, LoginEvent::Failed, why)
    }

    fn login_abandoned(&mut self) -> Option<Close> {
        self.authentication.abandoned(&self.client)
    }

    fn muted_ms(&self) -> Result<u64, Close> {
        self.authentication.check()?;
        self.client.throttle.muted_ms().inspect(|ms| self.client.meter.muted(*ms))
    }

    fn payer(&self) -> Payer {
        self.payer
    }

    fn reserve_for(&self, head: &[u8]) -> Option<Payer> {
        self.for_peers.as_ref()?;
        let payer = self.granted(payer::of_head(head, |id| self.may_be_broker(id)));
        (payer != Payer::Clients).then_some(payer)
    }

    fn destination(&mut self) -> Option<ShardId> {
        self.client.destination(&self.broker.shard)
    }

    /// A Produce that has timed out may be answered before the core has seen it. The core takes
    /// requests in order, and answers an empty one at once.
    async fn flush(&self) {
        self.broker.shard.submit(EngineRequest::Produce(Vec::new())).await;
    }

    fn into_moved(self) -> MovedSession {
        let fetch_session = self.client.fetch_session.get().and_then(|key| {
            Some((key, self.broker_with(key).fetch_sessions.borrow_mut().release(key.id)?))
        });
        let (client, throttle) = (self.client.take_moved(), self.client.throttle.take_moved());
        let (payer, authentication) = (self.payer, self.authentication);
        let shares = self.client.share_sessions.take_moved();
        MovedSession { payer, client, authentication, throttle, fetch_session, shares }
    }

    fn oversized(&mut self, head: Bytes, size: usize) -> Result<Response, Close> {
        match self.authentication.route(&self.broker, &self.client, &head)? {
            Receiver::Handler => oversized::request(&self.broker, &self.client, head, size),
            Receiver::Authenticator => Err(Close::because(format!("a SASL frame of {size} bytes"))),
        }
    }

    async fn request(&mut self, frame: Bytes) -> Result<Option<Response>, Close> {
        let ClientConnection { broker, client, authentication, .. } = self;
        if let Receiver::Authenticator = authentication.route(broker, client, &frame)? {
            return Box::pin(authentication.step(broker, client, frame)).await;
        }
        let mut body = Reader::new(frame.clone());
        let header = match RequestHeader::decode(&mut body) {
            Ok(header) => header,
            Err(error) => return refuse_header(error, self, frame),
        };
        if header.api == ApiKey::ApiVersions {
            self.begin_acting(header.version, body.clone());
        }
        let broker = self.broker_for(&header, &frame[frame.len() - body.remaining()..]);
        let client = self.client.clone();
        drop(frame);
        let is_marker = header.api == ApiKey::WriteTxnMarkers && self.payer == Payer::Transactions;
        let is_exempt = is_marker || broker.serves_followers || !self.is_authenticated();
        begin(UndecodedRequest { broker, client, header, body }, is_exempt).await.map(Some)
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

/// Begins a request, and counts it for the quotas of its client unless it is exempt.
async fn begin(undecoded: UndecodedRequest, is_exempt: bool) -> Result<Response, Close> {
    let UndecodedRequest { client, header, body, .. } = &undecoded;
    // The registry serves all users on these connections, and charges each user itself.
    match is_exempt || client.is_node() {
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
