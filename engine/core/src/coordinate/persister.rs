//! The persister: takes a request of this shard to its share coordinator, on this broker or on
//! another, and repeats the request while that coordinator moves or loads.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::sync::Arc;

use crate::coordinate::outbox::{Item, Outbox, Results};
use crate::group::name::partition_of;
use crate::id::{CallId, EffectId, Instant};
use crate::io::context::Context;
use crate::io::message::{Answer, Message};
use crate::io::notice::coordinator::PeerTask;
use crate::io::peer::{Channel, PeerFailure, PeerRequest, PeerResponse};
use crate::io::share_state::{StateCall, StateResult, coordinator_of};
use crate::map::Map;
use crate::metadata::record::BrokerId;
use crate::settings::cluster::ClusterSettings;
use crate::share::ShareKey;
use crate::share::state::{Request, StateError};

/// Milliseconds for which a request is repeated: longer than a failover, and shorter than a
/// client's request timeout.
const DEADLINE_MS: u64 = 10_000;

/// Milliseconds before a repetition, doubled from the first to the last.
const PAUSE_MS: (u64, u64) = (2, 250);

/// Connections of a shard to each broker. A request names one group, and a connection has one
/// request in flight, so groups would otherwise wait for each other's replication.
const CONNECTIONS: u32 = 4;

/// The most state batches of a Write that joins another's request, which bounds that request.
const JOINING_BATCHES: usize = 64;

/// Results and timers that one step takes.
const PIECE: usize = 100;

/// The requests of a shard that are not answered.
#[derive(Debug)]
pub(crate) struct Persister {
    /// By the caller's name for them.
    open: Map<CallId, Open>,
    /// The callers' calls, by the calls to coordinators of this broker.
    local: Map<CallId, CallId>,
    remote: Outbox<Remote>,
    /// The Writes in `remote`, also those past their deadline. A Read waits for them, since its
    /// leader epoch may be the same and then does not fence them.
    remote_writes: BTreeMap<ShareKey, usize>,
    timers: BTreeSet<(Instant, CallId)>,
    is_stopped: bool,
}

/// Has a timer unless a coordinator of this broker has the request: that one always answers.
#[derive(Debug)]
struct Open {
    request: Arc<Request>,
    deadline: Instant,
    pause_ms: u64,
    timer: Option<Instant>,
}

/// A request on its way to another broker.
#[derive(Debug)]
struct Remote {
    call: CallId,
    request: Arc<Request>,
}

impl Item for Remote {
    type Key = ShareKey;
    type Value = StateResult;

    const TASK: PeerTask = PeerTask::ShareState;

    fn key(&self) -> ShareKey {
        self.request.key().clone()
    }

    fn partitions(&self) -> usize {
        1
    }

    fn joins(&self, first: &Remote) -> bool {
        let (own, first) = (&*self.request, &*first.request);
        discriminant(own) == discriminant(first)
            && own.key().group == first.key().group
            && !matches!(own, Request::Write { batches, .. } if batches.len() > JOINING_BATCHES)
    }

    fn channel(&self, broker: BrokerId) -> Channel {
        Channel::ShareState(broker, partition_of(&self.request.key().group, CONNECTIONS) as u8)
    }

    fn request(items: &[Remote]) -> PeerRequest {
        PeerRequest::ShareState(items.iter().map(|item| item.request.clone()).collect())
    }

    fn results(response: PeerResponse) -> Option<Vec<Results<StateResult>>> {
        let PeerResponse::ShareState(results) = response else { return None };
        Some(results.into_iter().map(|result| vec![Ok(result)]).collect())
    }
}

impl Persister {
    pub(crate) fn new(cluster: Option<Arc<ClusterSettings>>) -> Persister {
        Persister {
            open: Map::default(),
            local: Map::default(),
            remote: Outbox::new(cluster),
            remote_writes: BTreeMap::new(),
            timers: BTreeSet::new(),
            is_stopped: false,
        }
    }

    /// A machine of this shard has a request, which gets exactly one answer.
    pub(crate) fn on_request(&mut self, call: CallId, request: Box<Request>, cx: &mut Context<'_>) {
        let deadline = cx.now.instant.plus_ms(DEADLINE_MS);
        let open = Open { request: request.into(), deadline, pause_ms: 0, timer: None };
        let before = self.open.insert(call, open);
        assert!(before.is_none(), "{call:?} names two requests");
        self.send(call, cx);
    }

    fn send(&mut self, call: CallId, cx: &mut Context<'_>) {
        let open = self.open.get(&call).expect("the request is open");
        let (request, deadline) = (open.request.clone(), open.deadline);
        if self.is_stopped || deadline <= cx.now.instant {
            return self.answer(call, Err(StateError::NotAvailable), cx);
        }
        if matches!(*request, Request::Read { .. })
            && self.remote_writes.contains_key(request.key())
        {
            return self.pause(call, cx);
        }
        let (image, own) = (cx.placement.image().clone(), cx.placement.broker());
        let found = coordinator_of(request.key(), &image).and_then(|partition| {
            let is_clustered = self.remote.is_clustered();
            let leader = if is_clustered { image.partition(partition)?.leader } else { own };
            (leader != BrokerId::NONE).then_some((partition, leader))
        });
        let Some((partition, leader)) = found else { return self.pause(call, cx) };
        match leader != own {
            true => {
                if let Request::Write { key, .. } = &*request {
                    *self.remote_writes.entry(key.clone()).or_default() += 1;
                }
                self.remote.push(leader, Remote { call, request }, cx);
                self.set_timer(call, Some(deadline));
            }
            false => {
                self.set_timer(call, None);
                let id = cx.next_call();
                self.local.insert(id, call);
                let asked = StateCall { partition, image, request: Request::clone(&request) };
                cx.call_owner(partition, id, Message::ShareCoordinator(id, Box::new(asked)));
            }
        }
    }

    /// A request has left `remote`.
    fn forget(&mut self, item: &Remote) {
        let Request::Write { key, .. } = &*item.request else { return };
        let count = self.remote_writes.get_mut(key).expect("the Write is counted");
        *count -= 1;
        if *count == 0 {
            self.remote_writes.remove(key);
        }
    }

    fn pause(&mut self, call: CallId, cx: &Context<'_>) {
        let open = self.open.get_mut(&call).expect("the request is open");
        open.pause_ms = (2 * open.pause_ms).clamp(PAUSE_MS.0, PAUSE_MS.1);
        let again = cx.now.instant.plus_ms(open.pause_ms).min(open.deadline);
        self.set_timer(call, Some(again));
    }

    fn set_timer(&mut self, call: CallId, at: Option<Instant>) {
        let open = self.open.get_mut(&call).expect("the request is open");
        if let Some(before) = std::mem::replace(&mut open.timer, at) {
            self.timers.remove(&(before, call));
        }
        self.timers.extend(at.map(|at| (at, call)));
    }

    fn answer(&mut self, call: CallId, result: StateResult, cx: &mut Context<'_>) {
        self.set_timer(call, None);
        self.open.remove(&call);
        cx.send(cx.shard, Message::Answer(call, Answer::ShareState(result)));
    }

    fn on_result(&mut self, call: CallId, result: StateResult, cx: &mut Context<'_>) {
        // A request that has passed its deadline is answered already.
        let Some(open) = self.open.get(&call) else { return };
        let is_retriable = match result {
            // The coordinator's metadata may be behind this broker's.
            Err(StateError::UnknownPartition) => {
                self.remote.is_clustered() && cx.placement.image().has(open.request.key().partition)
            }
            Err(error) => error.is_retriable(),
            Ok(_) => false,
        };
        if is_retriable { self.pause(call, cx) } else { self.answer(call, result, cx) }
    }

    pub(crate) fn awaits(&self, id: CallId) -> bool {
        self.local.contains_key(&id)
    }

    /// A coordinator of this broker has replied.
    pub(crate) fn on_answer(&mut self, id: CallId, answer: Answer, cx: &mut Context<'_>) {
        let call = self.local.remove(&id).expect("the call is open");
        let Answer::ShareState(result) = answer else { panic!("a coordinator replies {answer:?}") };
        self.on_result(call, result, cx);
    }

    pub(crate) fn awaits_peer(&self, id: EffectId) -> bool {
        self.remote.awaits(id)
    }

    /// Another broker has responded, or not.
    pub(crate) fn on_peer(
        &mut self,
        id: EffectId,
        result: Result<PeerResponse, PeerFailure>,
        cx: &mut Context<'_>,
    ) {
        self.remote.on_peer(id, result, cx);
        self.on_tick(cx);
    }

    /// Takes some results and timers; the rest is due in the next turn.
    pub(crate) fn on_tick(&mut self, cx: &mut Context<'_>) {
        self.remote.on_tick(cx);
        let mut has_expired = false;
        for _ in 0..PIECE {
            let due = self.timers.first().filter(|(at, _)| *at <= cx.now.instant).copied();
            match (self.remote.next_done(), due) {
                (Some((item, mut results)), _) => {
                    self.forget(&item);
                    let result = results.pop().and_then(Result::ok);
                    self.on_result(item.call, result.unwrap_or(Err(StateError::NotAvailable)), cx);
                }
                (None, Some((_, call))) => {
                    self.send(call, cx);
                    has_expired |= !self.open.contains_key(&call);
                }
                (None, None) => break,
            }
        }
        if has_expired {
            for unsent in self.remote.withdraw(|item| !self.open.contains_key(&item.call)) {
                self.forget(&unsent);
            }
        }
    }

    /// The shard stops: nothing further is sent.
    pub(crate) fn stop(&mut self, cx: &mut Context<'_>) {
        self.is_stopped = true;
        for unsent in self.remote.withdraw(|_| true) {
            self.forget(&unsent);
            self.answer(unsent.call, Err(StateError::NotAvailable), cx);
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let timer = self.timers.first().map(|(at, _)| *at);
        [timer, self.remote.next_deadline()].into_iter().flatten().min()
    }

    /// The requests that are not answered.
    pub(crate) fn held(&self) -> usize {
        self.open.len()
    }
}
