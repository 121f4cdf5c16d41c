//! A broker's request handlers: they turn the requests of peers and clients into those of the core,
//! and its replies into responses, as the Kafka front does.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::id::{Instant, Now, PartitionIndex, ShardId, Ticket, TopicPartition};
use corelog_core::io::dead_letters::RemoteAppend;
use corelog_core::io::event::Event;
use corelog_core::io::peer::{
    LogBound, OffsetQuestion, PeerError, PeerFailure, PeerRequest, PeerResponse, RemoteAdd,
    RemoteMarker, ReplicaFetch, ReplicaFetchPart, ReplicaFetched,
};
use corelog_core::io::request::{
    Append, Fetch, FetchPart, Fetched, Lookup, LookupReader, Reader, Reply, Request, Target,
    TransactionCall,
};
use corelog_core::io::share::ShareRequest;
use corelog_core::io::share_state::{StateCall, StateResult, coordinator_of};
use corelog_core::io::verify::Verify;
use corelog_core::log::{BatchCheck, Isolation, ReadError};
use corelog_core::metadata::Image;
use corelog_core::metadata::name::TRANSACTION_STATE;
use corelog_core::metadata::record::BrokerId;
use corelog_core::producer::Decision;
use corelog_core::record::{BatchHeader, Marker};
use corelog_core::share::state;
use corelog_core::transaction::request::{
    AddRequest, Missing, PartitionName, Reply as Answer, Request as Question,
};

use super::broker::Freeze;
use super::clients::coordinator_partition;
use super::errors::{append_error, read_error, transaction_error};
use super::network::{CallId, Packet, PeerResult};
use super::routes::Reachable;
use super::sessions::{SessionUse, Sessions};
use super::{Cluster, Path, ensure};
use crate::sim::disk::Disk;
use crate::sim::world::Step;

/// The tickets of one call differ in so many low bits.
const TICKET_BITS: u32 = 16;

/// The time that a healed broker may take for a response.
const PROMPT_US: u64 = 500_000;

/// A request on the network.
#[derive(Debug)]
pub(super) enum Ask {
    Peer(PeerRequest),
    /// A client's. Its deadline counts from its arrival, and its image is the broker's to fill in.
    Core(Request),
}

/// A response on the network.
#[derive(Debug)]
pub(super) enum Response {
    Peer(PeerResult),
    Core(Reply),
    /// To a client's fetch of one partition.
    Fetch(Result<Read, ReadError>),
}

/// A fetched partition with its bytes.
#[derive(Debug)]
pub(super) struct Read {
    pub(super) fetched: Fetched,
    pub(super) records: Bytes,
}

/// The requests that a broker is serving.
#[derive(Debug, Default)]
pub(super) struct Front {
    serving: BTreeMap<CallId, Serving>,
    sessions: Sessions,
    verifications: u64,
    /// The standing fetches of parked partitions, with their homes.
    standing: BTreeMap<Ticket, ShardId>,
}

#[derive(Debug)]
struct Serving {
    ask: Ask,
    from: BrokerId,
    home: ShardId,
    since: u64,
    /// The session and the partitions of a follower's fetch.
    session: Option<(SessionUse, Vec<ReplicaFetchPart>)>,
    /// Requests to the core that were cancelled because a parked partition has changed.
    restarts: usize,
    /// One for each later request.
    replies: Vec<Option<Reply>>,
    reachable: Reachable,
}

impl Front {
    /// A request that has waited for too long.
    pub(super) fn stuck(&self, now: u64) -> Option<&Ask> {
        self.serving.values().find(|one| one.since + PROMPT_US < now).map(|one| &one.ask)
    }
}

fn ticket(call: CallId, index: usize) -> Ticket {
    Ticket(call.0 << TICKET_BITS | index as u64)
}

impl Cluster {
    /// A request has reached the machine of a broker.
    pub(super) fn accept(&mut self, packet: Packet) {
        let refusal = self.draw_refusal(&packet.ask);
        let (broker, env) = (&mut self.brokers[packet.to.0 as usize - 1], &mut self.env);
        if broker.node.start != packet.start || !broker.accepts() {
            return self.reset(packet.call);
        }
        if broker.freeze == Freeze::Process {
            return broker.unread.push(packet);
        }
        if let Some(response) = refusal {
            self.counters.count(Path::ShareWriteRefused);
            return self.respond(packet.call, Response::Peer(Ok(response)));
        }
        let Packet { call, from, to, home, ask, .. } = packet;
        let home = ShardId((home % broker.images.len() as u64) as u16);
        let (image, now) = (&broker.images[usize::from(home.0)], broker.node.time(env));
        let mut session = None;
        let requests = match &ask {
            Ask::Core(request) => vec![localize(request.clone(), image, now)],
            Ask::Peer(PeerRequest::Fetch(fetch)) => {
                let odds = self.network.weather.evictions;
                match broker.front.sessions.begin(fetch, odds, &mut env.rng.schedule) {
                    Ok(begun) => {
                        vec![follower_fetch(from, fetch, session.insert(begun), now)]
                    }
                    Err(error) => {
                        return self
                            .respond(call, Response::Peer(Err(PeerFailure::Refused(error))));
                    }
                }
            }
            Ask::Peer(PeerRequest::FetchForRepair(fetch)) => {
                vec![Request::Fetch(repair_fetch(fetch, &fetch.parts, now))]
            }
            Ask::Peer(PeerRequest::ListOffsets(all)) => {
                vec![Request::Lookup(all.iter().map(|one| lookup(one, image)).collect())]
            }
            Ask::Peer(PeerRequest::WriteMarkers(all)) => {
                all.iter().map(|one| write_marker(one, image, now)).collect()
            }
            Ask::Peer(PeerRequest::AddPartitions(all)) => {
                all.iter().map(|one| add_partitions(one, image)).collect()
            }
            Ask::Peer(PeerRequest::ShareState(all)) => {
                all.iter().map(|one| share_state(one, image)).collect()
            }
            Ask::Peer(PeerRequest::Produce(all)) => {
                vec![Request::Produce(all.iter().map(dead_letters).collect())]
            }
            Ask::Peer(other) => panic!("{from:?} sends {other:?} to a broker"),
        };
        let (since, replies) = (env.now, vec![None; requests.len()]);
        let reachable = Reachable::of(&requests, broker);
        let serving = Serving { ask, from, home, since, session, restarts: 0, replies, reachable };
        broker.front.serving.insert(call, serving);
        for (index, request) in requests.into_iter().enumerate() {
            self.deliver(to, home, Event::Request(ticket(call, index), request));
        }
    }

    /// The caller has given up. The broker learns that in one of two cases, so the other requests
    /// show whether the core replies to all.
    pub(super) fn abandon(&mut self, call: CallId, to: BrokerId) {
        if !self.plan.is_voter(to) && self.env.rng.schedule.one_in(2) {
            self.cancel(to, call);
        }
    }

    fn cancel(&mut self, id: BrokerId, call: CallId) {
        let Some(serving) = self.broker(id).front.serving.remove(&call) else { return };
        for (index, _) in serving.replies.iter().enumerate().filter(|(_, reply)| reply.is_none()) {
            self.deliver(id, serving.home, Event::Cancel(ticket(call, serving.restarts + index)));
        }
    }

    pub(super) fn close_connections(&mut self, id: BrokerId) {
        for (ticket, home) in std::mem::take(&mut self.broker(id).front.standing) {
            self.deliver(id, home, Event::Cancel(ticket));
        }
        for call in Vec::from_iter(self.broker(id).front.serving.keys().copied()) {
            self.cancel(id, call);
            self.reset(call);
        }
    }

    pub(super) fn on_reply(&mut self, id: BrokerId, ticket: Ticket, reply: Reply) -> Step<()> {
        self.env.trace.note(self.env.now, "reply", &[ticket.0 >> TICKET_BITS], &reply);
        let (call, index) = (CallId(ticket.0 >> TICKET_BITS), ticket.0 % (1 << TICKET_BITS));
        let broker = self.broker(id);
        let first = broker.front.serving.get(&call).filter(|serving| serving.restarts == 0);
        let is_missed = first.is_some_and(|serving| serving.reachable.is_missed(&reply, broker));
        ensure!(!is_missed, "K14: a handover shows in the reply {reply:?}");
        let front = &mut broker.front;
        if front.standing.remove(&ticket).is_some() {
            self.unpark(id, ticket);
            return Ok(());
        }
        let Some(serving) = front.serving.get_mut(&call) else { return Ok(()) };
        let Some(index) = (index as usize).checked_sub(serving.restarts) else { return Ok(()) };
        let earlier = serving.replies[index].replace(reply);
        ensure!(earlier.is_none(), "K14: {:?} is answered twice", serving.ask);
        if serving.replies.iter().all(Option::is_some) {
            let serving = front.serving.remove(&call).expect("it was just found");
            match self.response(id, serving) {
                Some(response) => self.respond(call, response),
                None => self.reset(call),
            }
        }
        Ok(())
    }

    /// Submits standing fetches that never expire, so that a missed wake-up stalls a follower.
    fn park(&mut self, id: BrokerId, (from, home): (BrokerId, ShardId), session: SessionUse) {
        if !self.broker(id).accepts() {
            return;
        }
        for (ticket, part) in self.broker(id).front.sessions.park(session.id) {
            let fetch = Fetch {
                max_bytes: 1,
                min_bytes: 1,
                deadline: Instant(1 << 60),
                isolation: Isolation::ReadUncommitted,
                parts: [fetch_part(&part)].into(),
                reader: Reader::Parked(from),
            };
            self.broker(id).front.standing.insert(ticket, home);
            self.deliver(id, home, Event::Request(ticket, Request::Fetch(fetch)));
        }
    }

    /// Has the session's request in progress, if any, read the partition of a standing fetch too.
    fn unpark(&mut self, id: BrokerId, standing: Ticket) -> Option<()> {
        let broker = &mut self.brokers[id.0 as usize - 1];
        let session = broker.front.sessions.unpark(standing).filter(|_| broker.accepts())?;
        let is_its = |one: &Serving| one.session.as_ref().is_some_and(|own| own.0 == session.0);
        let (&call, serving) = broker.front.serving.iter_mut().find(|(_, one)| is_its(one))?;
        let Ask::Peer(PeerRequest::Fetch(fetch)) = &serving.ask else { unreachable!("no fetch") };
        let waited_ms = ((self.env.now - serving.since) / 1_000) as u32;
        let max_wait_ms = fetch.max_wait_ms.saturating_sub(waited_ms);
        let (fetch, now) =
            (ReplicaFetch { max_wait_ms, ..fetch.clone() }, broker.node.time(&self.env));
        let request = follower_fetch(serving.from, &fetch, serving.session.insert(session), now);
        serving.restarts += 1;
        let (home, index) = (serving.home, serving.restarts);
        self.counters.count(Path::Unparked);
        self.deliver(id, home, Event::Cancel(ticket(call, index - 1)));
        self.deliver(id, home, Event::Request(ticket(call, index), request));
        Some(())
    }

    /// Reads and verifies the records of one partition, and has any damage located.
    fn read_records(&mut self, id: BrokerId, mut fetched: Fetched) -> Result<Read, ReadError> {
        let pieces = std::mem::take(&mut fetched.pieces);
        let records =
            self.broker(id).node.read_with(&pieces, Disk::read_device).unwrap_or_default();
        if let Some(mut check) = BatchCheck::of(&pieces)
            && !check.passes(&records)
        {
            self.verify_log(id, Verify::after(&check));
            return Err(ReadError::Offline);
        }
        Ok(Read { fetched, records })
    }

    /// Has a broker verify part of a log. The reply is dropped.
    pub(super) fn verify_log(&mut self, id: BrokerId, verify: Verify) {
        let front = &mut self.broker(id).front;
        front.verifications += 1;
        let ticket = Ticket(1 << 60 | front.verifications);
        self.deliver(id, ShardId(0), Event::Request(ticket, Request::Verify(verify)));
    }

    fn response(&mut self, id: BrokerId, serving: Serving) -> Option<Response> {
        let mut replies = serving.replies.into_iter().flatten();
        let mut read = |result: Result<Fetched, ReadError>| self.read_records(id, result?);
        let response = match serving.ask {
            Ask::Peer(PeerRequest::WriteMarkers(_)) => {
                Ok(PeerResponse::WriteMarkers(replies.map(append_results).collect()))
            }
            Ask::Peer(PeerRequest::AddPartitions(all)) => {
                Ok(PeerResponse::AddPartitions(all.iter().zip(replies).map(add_results).collect()))
            }
            Ask::Peer(PeerRequest::ShareState(_)) => {
                Ok(PeerResponse::ShareState(replies.map(state_result).collect()))
            }
            Ask::Peer(PeerRequest::Produce(_)) => {
                Ok(PeerResponse::Produce(replies.flat_map(append_results).collect()))
            }
            ask => match (ask, replies.next()?, serving.session) {
                (_, Reply::Fetch(results), Some((session, parts))) => {
                    let reads = Vec::from_iter(results.into_iter().map(read));
                    let results =
                        reads.into_iter().map(|one| one.map(replica_fetched).map_err(read_error));
                    let all = parts.iter().map(|part| part.partition).zip(results).collect();
                    let news = self.broker(id).front.sessions.finish(session, all);
                    if news.is_ok() {
                        self.park(id, (serving.from, serving.home), session);
                    }
                    news.map(|news| PeerResponse::Fetch(session.id, news))
                        .map_err(PeerFailure::Refused)
                }
                (Ask::Peer(PeerRequest::FetchForRepair(fetch)), Reply::Fetch(mut results), _) => {
                    let result = read(results.remove(0)).map(replica_fetched).map_err(read_error);
                    Ok(PeerResponse::Fetch(0, vec![(fetch.parts[0].partition, result)]))
                }
                (_, Reply::Fetch(mut results), None) => {
                    return Some(Response::Fetch(read(results.remove(0))));
                }
                (Ask::Peer(_), Reply::Lookup(results), _) => {
                    let offsets = results.into_iter().map(|result| {
                        let (offset, _) =
                            result.map_err(read_error)?.record.expect("a bound exists");
                        Ok(offset)
                    });
                    Ok(PeerResponse::ListOffsets(offsets.collect()))
                }
                (_, reply, _) => return Some(Response::Core(reply)),
            },
        };
        Some(Response::Peer(response))
    }
}

fn localize(mut request: Request, image: &Arc<Image>, now: Now) -> Request {
    match &mut request {
        Request::Fetch(fetch) => fetch.deadline = Instant(now.instant.0 + fetch.deadline.0),
        Request::Delete(delete) => delete.deadline = Instant(now.instant.0 + delete.deadline.0),
        Request::Group(call) => call.image = image.clone(),
        Request::Transaction(call) => call.image = image.clone(),
        Request::ShareCoordinator(call) => call.image = image.clone(),
        Request::Share(call) => {
            if let ShareRequest::Acquire(acquire) = &mut call.request {
                acquire.deadline = acquire.deadline.map(|wait| Instant(now.instant.0 + wait.0));
            }
        }
        _ => {}
    }
    request
}

/// The partition of this name, or one that does not exist.
fn named(image: &Image, (topic, index): &PartitionName) -> TopicPartition {
    let topic = image.topic(topic).map(|topic| topic.id).unwrap_or_default();
    TopicPartition { topic, index: PartitionIndex(*index as u32) }
}

fn fetch_part(part: &ReplicaFetchPart) -> FetchPart {
    FetchPart {
        partition: part.partition,
        offset: part.offset,
        max_bytes: part.max_bytes,
        epoch: Some(part.epoch),
        last_epoch: part.last_epoch,
        log_start: part.log_start,
    }
}

/// A fetch for a repair names no follower.
fn repair_fetch(fetch: &ReplicaFetch, parts: &[ReplicaFetchPart], now: Now) -> Fetch {
    Fetch {
        max_bytes: fetch.max_bytes,
        min_bytes: fetch.min_bytes,
        deadline: now.instant.plus_ms(fetch.max_wait_ms.into()),
        isolation: Isolation::LogEnd,
        parts: parts.iter().map(fetch_part).collect(),
        reader: Reader::AnyReplica { rack: None },
    }
}

fn follower_fetch(
    id: BrokerId,
    fetch: &ReplicaFetch,
    (session, parts): &(SessionUse, Vec<ReplicaFetchPart>),
    now: Now,
) -> Request {
    let wait_ms = if parts.is_empty() && session.id == 0 { 0 } else { fetch.max_wait_ms };
    Request::Fetch(Fetch {
        deadline: now.instant.plus_ms(wait_ms.into()),
        isolation: Isolation::ReadUncommitted,
        reader: Reader::Follower { id, epoch: fetch.broker_epoch },
        ..repair_fetch(fetch, parts, now)
    })
}

fn replica_fetched(Read { fetched, records }: Read) -> ReplicaFetched {
    let Fetched { high_watermark, log_start, purged, diverging, .. } = fetched;
    ReplicaFetched { high_watermark, log_start, purged, diverging, records }
}

fn lookup(question: &OffsetQuestion, image: &Image) -> Lookup {
    Lookup {
        partition: named(image, &question.partition),
        epoch: Some(question.epoch),
        target: match question.bound {
            LogBound::Start => Target::Earliest,
            LogBound::LocalStart => Target::EarliestLocal,
            LogBound::End | LogBound::HighWatermark => Target::Latest,
            LogBound::At(timestamp) => Target::At(timestamp),
            LogBound::EpochEnd(epoch) => Target::EpochEnd(epoch),
        },
        isolation: Isolation::ReadUncommitted,
        reader: match question.bound {
            LogBound::HighWatermark => LookupReader::Consumer,
            _ => LookupReader::Follower,
        },
    }
}

fn write_marker(remote: &RemoteMarker, image: &Image, now: Now) -> Request {
    let marker = Marker { end: remote.end, coordinator_epoch: remote.coordinator_epoch };
    let (header, batch) = marker.batch(remote.producer, remote.epoch, now.wall);
    let raises_epoch = remote.transaction_version >= 2;
    let decided = Decision { raises_epoch, is_foreign: true, ..Decision::default() };
    let append =
        |name| Append { decided, ..Append::new(named(image, name), header, batch.clone()) };
    Request::Produce(remote.partitions.iter().map(append).collect())
}

fn append_results(reply: Reply) -> Vec<Result<(), PeerError>> {
    let Reply::Produce(results) = reply else { panic!("appends get {reply:?}") };
    results.iter().map(|result| result.as_ref().map(|_| ()).map_err(append_error)).collect()
}

fn add_partitions(add: &RemoteAdd, image: &Arc<Image>) -> Request {
    let missing =
        if add.verifies_only { Missing::Told } else { Missing::Added { raises_epoch: true } };
    let RemoteAdd { id, producer, epoch, partitions, .. } = add.clone();
    let partition = coordinator_partition(image, TRANSACTION_STATE, &id.0).unwrap_or_default();
    let request = Question::Add(AddRequest { id, producer, epoch, partitions, missing });
    Request::Transaction(Box::new(TransactionCall { partition, image: image.clone(), request }))
}

fn add_results((add, reply): (&RemoteAdd, Reply)) -> Vec<Result<(), PeerError>> {
    let result = match reply {
        Reply::Transaction(Ok(Answer::Added(result))) => result,
        Reply::Transaction(Err(error)) => Err(error),
        other => panic!("a verification gets {other:?}"),
    };
    let each = (0..add.partitions.len() as u32).map(|at| match &result {
        Ok(added) if added.missing.contains(&at) => Err(PeerError::TransactionAbortable),
        Ok(_) => Ok(()),
        Err(error) => Err(transaction_error(*error)),
    });
    each.collect()
}

fn share_state(request: &state::Request, image: &Arc<Image>) -> Request {
    let partition = coordinator_of(request.key(), image).unwrap_or_default();
    let call = StateCall { partition, image: image.clone(), request: request.clone() };
    Request::ShareCoordinator(Box::new(call))
}

fn dead_letters(remote: &RemoteAppend) -> Append {
    let header = BatchHeader::parse(&remote.batch).expect("a broker builds valid batches");
    Append::new(remote.partition, header, remote.batch.clone())
}

fn state_result(reply: Reply) -> StateResult {
    let Reply::ShareState(result) = reply else { panic!("a share coordinator replies {reply:?}") };
    result
}
