//! What a fetch reads and answers, by its session (Kafka's `FetchManager` and `FetchContext`).

use std::mem;
use std::rc::Rc;

use corelog_core::io::request::{FetchPart, Fetched, Reader};
use corelog_core::metadata::record::BrokerId;
use corelog_drive::ShardHandle;
use corelog_security::principal::Principal;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{
    FetchPartition, FetchRequest, FetchResponse, FetchTopic, FetchableTopicResponse, PartitionData,
};

use crate::broker::{AT_ONCE, Broker};
use crate::call::Call;
use crate::fetch::follower_session;
use crate::fetch_sessions::{SessionLimits, SharedSession, TooLarge, TopicNaming};
use crate::limits::Limit;
use corelog_config::broker::Config;

/// Session epochs of full requests: they end the session that they name (Kafka's `FetchMetadata`).
const ANOTHER_SESSION: i32 = 0;
const NO_SESSION: i32 = -1;

/// Bytes for reading a partition of a session, and for answering. Engine requests and replies exist
/// twice: they are split by owner and joined again.
const PARTITION_BYTES: u64 = (size_of::<FetchTopic>()
    + size_of::<FetchPartition>()
    + size_of::<FetchableTopicResponse>()
    + size_of::<PartitionData>()
    + size_of::<(usize, usize)>()
    + 2 * (size_of::<FetchPart>() + size_of::<Fetched>())) as u64;

/// What the sessions of a shard on this core may take.
pub(crate) fn session_limits(config: &Config, core: u16) -> SessionLimits {
    let most = usize::try_from(config.memory.requests / PARTITION_BYTES).unwrap_or(usize::MAX);
    SessionLimits {
        slots: config.fetch_session_slots,
        partitions: most,
        bytes: config.memory_of(core).fetch_sessions(),
    }
}

/// The same for the sessions of followers, which have a cache of their own. Each ends with its
/// connection, so memory alone limits them.
pub(crate) fn follower_session_limits(config: &Config, core: u16) -> SessionLimits {
    SessionLimits { slots: usize::MAX, partitions: usize::MAX, ..session_limits(config, core) }
}

/// The session of a fetch that is being answered.
pub(crate) enum FetchContext {
    /// Everything is answered, and nothing kept.
    Sessionless,
    /// Everything is answered. If there is room, a session begins with what was asked for.
    Full(Vec<FetchTopic>),
    /// What has changed is answered. With the epoch that the session has after this request.
    Incremental(SharedSession, i32),
}

impl FetchContext {
    /// Finds or ends the session that a request names. The request's topics are then all that is to
    /// be read.
    pub(crate) async fn begin(
        call: &mut Call,
        request: &mut FetchRequest,
    ) -> Result<FetchContext, ErrorCode> {
        let broker = call.broker.clone();
        if broker.serves_followers {
            let load = broker.image().replica_load(BrokerId(broker.id()));
            broker.fetch_sessions.borrow().reserve(load);
        }
        let epoch = request.session_epoch;
        if epoch == ANOTHER_SESSION || epoch == NO_SESSION {
            call.client.follower_session.take();
            if find(call, request.session_id).is_some() {
                end(&broker, request.session_id).await;
            }
            let begins = epoch == ANOTHER_SESSION && broker.fetch_sessions.borrow().is_enabled();
            return Ok(if begins { FetchContext::Full(Vec::new()) } else { Self::Sessionless });
        }
        let session = find(call, request.session_id).ok_or(ErrorCode::FetchSessionIdNotFound)?;
        session.borrow_mut().begin_request(epoch, TopicNaming::of(call.header.version))?;
        if change(&broker, &session, request).await.is_err() {
            drop(session);
            end(&broker, request.session_id).await;
            log_no_room(call);
            // The client begins anew, with a session or without.
            return Err(ErrorCode::FetchSessionIdNotFound);
        }
        let partitions = session.borrow().len();
        if partitions == 0 {
            call.client.follower_session.take();
            end(&broker, request.session_id).await;
            return Ok(FetchContext::Sessionless);
        }
        broker.fetch_sessions.borrow_mut().touch(broker.shard.now().instant, &session);
        let next = session.borrow_mut().end_request();
        broker.shard.free(mem::take(&mut request.topics)).await;
        if broker.serves_followers {
            Box::pin(follower_session::resume(call.connection(), &session)).await;
        }
        request.topics = wanted(call, &session, next).await;
        Ok(FetchContext::Incremental(session, next))
    }

    /// Whether the session has parked partitions, which the request's topics omit.
    pub(crate) fn has_parked(&self) -> bool {
        matches!(self, FetchContext::Incremental(session, _) if session.borrow().has_parked())
    }

    /// All that is to be read, now that parked partitions have changed.
    pub(crate) async fn after_wake(&self, call: &mut Call) -> Vec<FetchTopic> {
        let FetchContext::Incremental(session, epoch) = self else {
            unreachable!("only the partitions of an incremental fetch are parked");
        };
        follower_session::resume(call.connection(), session).await;
        call.shrink(call.grown);
        wanted(call, session, *epoch).await
    }

    /// Takes the topics of the request when they have been looked up.
    pub(crate) async fn take(&mut self, shard: &ShardHandle, topics: Vec<FetchTopic>) {
        match self {
            FetchContext::Full(asked) => *asked = topics,
            _ => shard.free(topics).await,
        }
    }

    /// The session id of a fetch that reads nothing: a session goes on, and none begins.
    pub(crate) async fn skip(self, shard: &ShardHandle) -> i32 {
        let FetchContext::Incremental(session, _) = self else { return 0 };
        let id = session.borrow().id;
        free(shard, session).await;
        id
    }

    /// Makes the answer to all that was read the one that the client is to have.
    pub(crate) async fn end(self, call: &Call, reader: &Reader, response: &mut FetchResponse) {
        match self {
            FetchContext::Sessionless => {}
            FetchContext::Full(asked) => {
                let naming = TopicNaming::of(call.header.version);
                response.session_id = create(call, naming, &asked, response).await;
                if response.session_id == 0 {
                    log_no_room(call);
                } else if call.broker.serves_followers {
                    follower_session::begin(call.connection(), response.session_id);
                }
                call.broker.shard.free(asked).await;
            }
            FetchContext::Incremental(session, epoch) => {
                response.session_id = session.borrow().id;
                let all = mem::take(&mut response.responses);
                let begun = session.borrow_mut().begin_answer(epoch);
                match begun {
                    Ok(()) => {
                        response.responses = news(&call.broker.shard, &session, all).await;
                        if call.broker.serves_followers {
                            Box::pin(follower_session::park_idle(
                                call.connection(),
                                &session,
                                reader,
                            ))
                            .await;
                        }
                        session.borrow_mut().end_answer();
                    }
                    Err(error_code) => {
                        response.error_code = error_code;
                        call.broker.shard.free(all).await;
                    }
                }
                free(&call.broker.shard, session).await;
            }
        }
    }
}

/// The owner of the sessions that a request creates.
fn owner(call: &Call) -> Option<Principal> {
    call.has_authorizer().then(|| call.client.principal())
}

/// The session of an id. That of another principal would disclose its topics, so it is not found.
fn find(call: &Call, id: i32) -> Option<SharedSession> {
    let session = call.broker.fetch_sessions.borrow().find(id);
    session.filter(|session| session.borrow().owner == owner(call))
}

fn log_no_room(call: &Call) {
    let why = "there is no room for a fetch session, so its client sends full fetches; raise \
               max.incremental.fetch.session.cache.slots or memory.share.fetches";
    call.log_limit(Limit::FetchSessions, why);
}

/// Changes a session as a request wants it.
async fn change(
    broker: &Broker,
    session: &SharedSession,
    request: &FetchRequest,
) -> Result<(), TooLarge> {
    let (shard, image) = (&broker.shard, broker.image());
    for topic in &request.topics {
        for some in topic.partitions.chunks(AT_ONCE) {
            shard.yield_if_needed().await;
            session.borrow_mut().put(topic.topic_id, &topic.topic, some, &image)?;
        }
    }
    for topic in &request.forgotten_topics_data {
        for some in topic.partitions.chunks(AT_ONCE) {
            shard.yield_if_needed().await;
            session.borrow_mut().forget(topic.topic_id, &topic.topic, some);
        }
    }
    Ok(())
}

/// All that a session reads, as a full request would say it.
async fn wanted(call: &mut Call, session: &SharedSession, epoch: i32) -> Vec<FetchTopic> {
    let partitions = session.borrow().unparked_len();
    call.grow(partitions as u64 * PARTITION_BYTES).await;
    let broker = &call.broker;
    let (mut topics, mut from, image) = (Vec::new(), 0, broker.image());
    loop {
        broker.shard.yield_if_needed().await;
        let some = session.borrow_mut().wanted(epoch, from, AT_ONCE, &image);
        let Some((behind, topic)) = some else { return topics };
        topics.push(topic);
        from = behind;
    }
}

/// What of an answer the client does not know.
async fn news(
    shard: &ShardHandle,
    session: &SharedSession,
    all: Vec<FetchableTopicResponse>,
) -> Vec<FetchableTopicResponse> {
    let mut news: Vec<FetchableTopicResponse> = Vec::new();
    for mut topic in all {
        shard.yield_if_needed().await;
        session.borrow_mut().tell(&mut topic);
        match news.last_mut() {
            _ if topic.partitions.is_empty() => {}
            Some(last) if (last.topic_id, &last.topic) == (topic.topic_id, &topic.topic) => {
                last.partitions.append(&mut topic.partitions);
            }
            _ => news.push(topic),
        }
    }
    news
}

/// Makes a session of what was asked for and answered. Returns its id; 0 if there is no room.
async fn create(
    call: &Call,
    naming: TopicNaming,
    asked: &[FetchTopic],
    response: &FetchResponse,
) -> i32 {
    let broker = &call.broker;
    let (now, mut evicted) = (broker.shard.now().instant, None);
    let size = (asked.iter().map(|topic| topic.partitions.len()).sum(), asked.len());
    let [a, b, c, d, ..] = broker.shard.random();
    let random = u32::from_ne_bytes([a, b, c, d]);
    let session =
        broker.fetch_sessions.borrow_mut().create(now, naming, size, random, &mut evicted);
    if let Some(evicted) = evicted {
        free(&broker.shard, evicted).await;
    }
    let Some(session) = session else { return 0 };
    session.borrow_mut().owner = owner(call);
    let (id, image) = (session.borrow().id, broker.image());
    for (asked, answered) in asked.iter().zip(&response.responses) {
        let (wanted, told) = (&asked.partitions, &answered.partitions);
        for (wanted, told) in wanted.chunks(AT_ONCE).zip(told.chunks(AT_ONCE)) {
            broker.shard.yield_if_needed().await;
            let put = session.borrow_mut().put(asked.topic_id, &asked.topic, wanted, &image);
            if put.is_err() {
                drop(session);
                end(broker, id).await;
                return 0;
            }
            session.borrow_mut().note(asked.topic_id, &asked.topic, told);
        }
    }
    session.borrow_mut().end_answer();
    id
}

/// Ends a session, if there is one of this id.
async fn end(broker: &Broker, id: i32) {
    let ended = broker.fetch_sessions.borrow_mut().remove(id);
    if let Some(ended) = ended {
        free(&broker.shard, ended).await;
    }
}

/// Frees a session in pieces, if nobody else has it.
async fn free(shard: &ShardHandle, session: SharedSession) {
    let Some(session) = Rc::into_inner(session) else { return };
    let mut session = session.into_inner();
    while session.free(AT_ONCE) {
        shard.yield_if_needed().await;
    }
}
