//! Requests of a shard to other brokers for coordinators. Each channel has a queue and at most one
//! request in flight, which carries many items; so a broker that does not respond delays no other.
//!
//! Nothing is retried here: every item gets one result, and its sender finds the leader again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;

use crate::id::{EffectId, Instant};
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::notice::ClusterNotice;
use crate::io::notice::coordinator::{CoordinatorNotice, PeerTask};
use crate::io::peer::{Channel, PeerError, PeerFailure, PeerRequest, PeerResponse};
use crate::metadata::record::BrokerId;
use crate::settings::cluster::ClusterSettings;

/// Partitions after which a request takes no further item.
const PARTITIONS: usize = if cfg!(test) { 4 } else { 1_000 };

/// Milliseconds between two checks whether a broker with a request in flight has been fenced.
const CHECK_MS: u64 = 250;

/// The results of an item's partitions.
pub(super) type Results<V = ()> = Vec<Result<V, PeerError>>;

/// An item's results, or the error of all its partitions.
type Outcome<T> = Result<Results<<T as Item>::Value>, PeerError>;

/// One sender's part of a request.
pub(super) trait Item: fmt::Debug + Sized {
    /// A request has at most one item of each key, since the response is keyed by it.
    type Key: Ord;
    /// What the response has for each partition.
    type Value: fmt::Debug;

    /// The purpose, for the log.
    const TASK: PeerTask;

    fn key(&self) -> Self::Key;
    fn partitions(&self) -> usize;
    /// Whether the item can go in a request that begins with `first`. If not, it waits.
    fn joins(&self, _first: &Self) -> bool {
        true
    }
    fn channel(&self, broker: BrokerId) -> Channel;
    fn request(items: &[Self]) -> PeerRequest;
    /// `None` for the response of another API.
    fn results(response: PeerResponse) -> Option<Vec<Results<Self::Value>>>;
}

/// The queues of all brokers.
#[derive(Debug)]
pub(super) struct Outbox<T: Item> {
    /// `None` on a single node, which pushes nothing.
    cluster: Option<Arc<ClusterSettings>>,
    lines: BTreeMap<(BrokerId, Channel), Line<T>>,
    /// Items whose senders have not taken the result.
    done: VecDeque<(T, Outcome<T>)>,
    /// When `done` was last added to.
    done_at: Instant,
    check: Option<Instant>,
}

#[derive(Debug)]
struct Line<T> {
    queued: VecDeque<T>,
    request: Option<EffectId>,
    /// The items of that request, unless they have been given up.
    sent: Vec<T>,
    /// Whether the last request has failed, which was logged.
    is_failing: bool,
}

impl<T> Default for Line<T> {
    fn default() -> Line<T> {
        Line { queued: VecDeque::new(), request: None, sent: Vec::new(), is_failing: false }
    }
}

impl<T: Item> Line<T> {
    /// Takes the items of the next request from the queue.
    fn fill(&mut self) {
        let (mut keys, mut partitions, mut passed) = (BTreeSet::new(), 0, Vec::new());
        while partitions + passed.len() < PARTITIONS
            && let Some(item) = self.queued.pop_front()
        {
            if self.sent.first().is_some_and(|first| !item.joins(first)) {
                passed.push(item);
            } else if keys.insert(item.key()) {
                partitions += item.partitions();
                self.sent.push(item);
            } else {
                passed.push(item);
                break;
            }
        }
        passed.into_iter().rev().for_each(|item| self.queued.push_front(item));
    }
}

impl<T: Item> Outbox<T> {
    pub(super) fn new(cluster: Option<Arc<ClusterSettings>>) -> Outbox<T> {
        let (lines, done) = Default::default();
        Outbox { cluster, lines, done, done_at: Instant(0), check: None }
    }

    /// Whether there are other brokers.
    pub(super) fn is_clustered(&self) -> bool {
        self.cluster.is_some()
    }

    /// Sends an item now, or with the broker's next request.
    pub(super) fn push(&mut self, broker: BrokerId, item: T, cx: &mut Context<'_>) {
        let to = (broker, item.channel(broker));
        self.lines.entry(to).or_default().queued.push_back(item);
        self.send(to, cx);
    }

    fn send(&mut self, to: (BrokerId, Channel), cx: &mut Context<'_>) {
        let line = self.lines.get_mut(&to).expect("a channel keeps its queue");
        if line.request.is_some() || line.queued.is_empty() {
            return;
        }
        let cluster = self.cluster.as_ref().expect("a single node has no peers");
        let listener = &cluster.inter_broker_listener;
        let address = cx.placement.image().broker(to.0).and_then(|one| one.address(listener));
        let Some(address) = address.cloned() else {
            let why = format!("it has registered no listener {listener}");
            return self.fail(to, &PeerFailure::Unreachable(why.into()), cx);
        };
        line.fill();
        let (request, timeout_ms) = (T::request(&line.sent), cluster.request_timeout_ms);
        line.request = Some(cx.send_to_peer(to.1, address, timeout_ms, request));
        self.check.get_or_insert(cx.now.instant.plus_ms(CHECK_MS));
    }

    pub(super) fn awaits(&self, id: EffectId) -> bool {
        self.lines.values().any(|line| line.request == Some(id))
    }

    /// Takes the result of a request, and sends the broker's next one.
    pub(super) fn on_peer(
        &mut self,
        id: EffectId,
        result: Result<PeerResponse, PeerFailure>,
        cx: &mut Context<'_>,
    ) {
        let line = self.lines.iter_mut().find(|(_, line)| line.request == Some(id));
        let (&to, line) = line.expect("the request is in flight");
        line.request = None;
        let other = || PeerFailure::Incompatible("its response is of another API".into());
        match result.and_then(|response| T::results(response).ok_or_else(other)) {
            Ok(results) => {
                let results = results.into_iter().chain(std::iter::repeat_with(Vec::new));
                self.done.extend(line.sent.drain(..).zip(results.map(Ok)));
                (self.done_at, line.is_failing) = (cx.now.instant, false);
                self.send(to, cx);
            }
            Err(failure) => self.fail(to, &failure, cx),
        }
    }

    /// Fails the queued items too: their partitions may have other leaders by now.
    fn fail(&mut self, to: (BrokerId, Channel), failure: &PeerFailure, cx: &mut Context<'_>) {
        let line = self.lines.get_mut(&to).expect("a channel keeps its queue");
        if !std::mem::replace(&mut line.is_failing, true) {
            let notice = CoordinatorNotice::PeerFailed(to.0, T::TASK, failure.clone());
            cx.notice(Notice::Cluster(ClusterNotice::Coordinator(notice)));
        }
        let error = match failure {
            PeerFailure::Refused(error) => *error,
            _ => PeerError::BrokerNotAvailable,
        };
        let items = line.sent.drain(..).chain(line.queued.drain(..));
        self.done.extend(items.map(|item| (item, Err(error))));
        self.done_at = cx.now.instant;
    }

    /// Gives up the items for fenced brokers, which lead nothing, before their requests time out.
    pub(super) fn on_tick(&mut self, cx: &mut Context<'_>) {
        if self.check.take_if(|check| *check <= cx.now.instant).is_none() {
            return;
        }
        let busy = self.lines.iter().filter(|(_, line)| line.request.is_some());
        for to in busy.map(|(to, _)| *to).collect::<Vec<_>>() {
            self.check = Some(cx.now.instant.plus_ms(CHECK_MS));
            if cx.placement.image().broker(to.0).is_none_or(|one| one.is_fenced) {
                self.fail(to, &PeerFailure::Disconnected("the broker is fenced".into()), cx);
            }
        }
    }

    /// The next item that has a result, with one for each of its partitions.
    pub(super) fn next_done(&mut self) -> Option<(T, Results<T::Value>)> {
        let (item, result) = self.done.pop_front()?;
        let rest = result.as_ref().err().copied().unwrap_or(PeerError::UnknownServerError);
        let mut results = result.unwrap_or_default();
        results.resize_with(item.partitions(), || Err(rest));
        Some((item, results))
    }

    /// Takes the unsent items out that are not wanted any more.
    pub(super) fn withdraw(&mut self, is_unwanted: impl Fn(&T) -> bool) -> Vec<T> {
        let mut withdrawn = Vec::new();
        for line in self.lines.values_mut() {
            let (unwanted, kept): (Vec<T>, _) = line.queued.drain(..).partition(&is_unwanted);
            line.queued = kept.into();
            withdrawn.extend(unwanted);
        }
        withdrawn
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let done = (!self.done.is_empty()).then_some(self.done_at);
        [done, self.check].into_iter().flatten().min()
    }

    /// Items without a result, or whose result is not taken.
    pub(super) fn len(&self) -> usize {
        let open = self.lines.values().map(|line| line.queued.len() + line.sent.len());
        open.sum::<usize>() + self.done.len()
    }
}
