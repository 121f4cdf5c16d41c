//! Outbound connections to other brokers and to controllers: one task and at most one connection
//! for each channel of a shard.
//!
//! The driver connects, times out and reports exactly one result per request. It never sends a
//! request twice; retries are the core's. These connections count towards no limit or memory budget
//! of clients, so clients cannot starve replication.

mod channel;
pub(crate) mod link;
pub(crate) mod protocol;
mod resolver;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;

use corelog_core::io::peer::{Channel, SendToPeer};

use crate::clock::Clock;
use crate::ring::ShardRing;
use crate::runtime::mailbox::Mailbox;
use crate::runtime::tasks::{Task, Tasks};
use crate::runtime::timers::Timers;
use channel::{ChannelContext, ChannelTask, Inbox};
use link::LinkContext;
use protocol::PeerProtocol;

/// Milliseconds after which an unused connection is closed: before Kafka's default of ten minutes,
/// and before most NAT gateways forget it.
const IDLE_MS: u64 = 300_000;

/// Milliseconds from the start of a lookup after which the name's last result is tried.
const PATIENCE_MS: u64 = 100;

type TaskFuture = RefCell<Pin<Box<dyn Future<Output = ()>>>>;

struct OpenChannel {
    inbox: Rc<Inbox>,
    /// Owned here, since the executor drops a cancelled task only when it runs again. The future
    /// holds a socket and the ring, which holds the directory's lock.
    _future: Rc<TaskFuture>,
    _task: Task,
}

/// A shard's channels. Dropping this closes their connections and abandons their requests.
pub(crate) struct Peers {
    context: ChannelContext,
    channels: RefCell<BTreeMap<Channel, OpenChannel>>,
}

impl Peers {
    /// Results go to `mailbox`.
    pub(crate) fn new(
        protocol: Option<Rc<dyn PeerProtocol>>,
        ring: &Rc<RefCell<ShardRing>>,
        tasks: &Rc<Tasks>,
        timers: &Rc<Timers>,
        clock: Clock,
        mailbox: &Arc<Mailbox>,
    ) -> Peers {
        let context = ChannelContext {
            links: Rc::new(LinkContext::new(ring.clone(), tasks.clone())),
            protocol,
            timers: timers.clone(),
            clock,
            mailbox: mailbox.clone(),
            resolver: resolver::Resolver::system(),
            idle_ms: IDLE_MS,
            patience_ms: PATIENCE_MS,
        };
        Peers { context, channels: RefCell::default() }
    }

    /// Queues a request for its channel's task. The ring must not be borrowed.
    pub(crate) fn send(&self, request: SendToPeer) {
        let mut channels = self.channels.borrow_mut();
        let open = channels.entry(request.channel).or_insert_with(|| self.open(request.channel));
        open.inbox.put(request);
    }

    fn open(&self, channel: Channel) -> OpenChannel {
        let inbox = Rc::<Inbox>::default();
        let task = ChannelTask::new(channel, self.context.clone());
        let future: Rc<TaskFuture> = Rc::new(RefCell::new(Box::pin(task.run(inbox.clone()))));
        let weak = Rc::downgrade(&future);
        let task = self.context.links.tasks.spawn(poll_fn(move |cx| match weak.upgrade() {
            Some(future) => future.borrow_mut().as_mut().poll(cx),
            None => Poll::Ready(()),
        }));
        OpenChannel { inbox, _future: future, _task: task }
    }
}
