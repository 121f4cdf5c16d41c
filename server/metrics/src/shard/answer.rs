//! The task of a shard that answers the control thread. Without questions it never runs.

use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use corelog_core::io::request::Reply;
use corelog_drive::PendingReply;
use futures_util::FutureExt;
use tokio::sync::oneshot;

use super::counters::ShardCounters;
use crate::monitor::{GroupOffsets, Monitor, Question, Snapshot};

/// Requests that are with the engine. One that takes long holds up no other question.
type Submitted = Vec<(Pin<Box<dyn Future<Output = Vec<Reply>>>>, oneshot::Sender<Vec<Reply>>)>;

type CheckOffsets = dyn Fn(GroupOffsets) -> Pin<Box<dyn Future<Output = ()>>>;

/// Makes the shard known to the monitor, at once, and answers until the broker is to stop.
/// `check` compares offsets with their logs, as an OffsetFetch does.
pub fn answer_questions(
    monitor: &Monitor,
    counters: Rc<ShardCounters>,
    check: Box<CheckOffsets>,
) -> impl Future<Output = ()> + use<> {
    let (mut questions, stop) = (monitor.register(counters.shard.shard()), monitor.stop.clone());
    monitor.usage.register(counters.marker.marks());
    async move {
        let mut submitted = Submitted::new();
        loop {
            let next = poll_fn(|cx| {
                pass_on_replies(&mut submitted, cx);
                questions.poll_recv(cx)
            });
            let Some(question) = next.await.filter(|_| !stop.is_requested()) else { return };
            answer(&counters, &*check, question, &mut submitted);
            counters.shard.yield_if_needed().await;
        }
    }
}

/// An answer that nobody waits for any more is dropped.
fn answer(
    counters: &ShardCounters,
    check: &CheckOffsets,
    question: Question,
    submitted: &mut Submitted,
) {
    let ShardCounters { shard, totals, topics, clients, roster, .. } = counters;
    shard.label_task("metrics");
    match question {
        Question::Ping(asker) => asker.send(()).unwrap_or_default(),
        Question::Snapshot(asker) => {
            let (usage, now, image) = (shard.usage(), shard.now(), shard.image());
            drop(asker.send(Snapshot { totals: totals.borrow().clone(), usage, now, image }));
        }
        Question::Image(asker) => drop(asker.send(shard.image())),
        Question::Clients(asker) => drop(asker.send(clients.borrow().all())),
        Question::Roster(filter, last, asker) => {
            drop(asker.send(roster.borrow().page(&filter, last.as_deref(), shard.instant())));
        }
        Question::Topics(last, asker) => drop(asker.send(topics.borrow().page(last))),
        Question::Engine(requests, asker) => {
            let pending = requests.into_iter().map(|request| shard.submit(request)).collect();
            submitted.push((Box::pin(replies(pending)), asker));
        }
        Question::CheckOffsets(groups, asker) => {
            submitted.push((Box::pin(check(groups).map(|()| Vec::new())), asker));
        }
    }
}

async fn replies(pending: Vec<PendingReply>) -> Vec<Reply> {
    let mut replies = Vec::with_capacity(pending.len());
    for reply in pending {
        replies.push(reply.await);
    }
    replies
}

/// Also cancels the requests whose askers have given up.
fn pass_on_replies(submitted: &mut Submitted, cx: &mut Context<'_>) {
    for (mut pending, mut asker) in std::mem::take(submitted) {
        if let Poll::Ready(reply) = pending.as_mut().poll(cx) {
            drop(asker.send(reply));
        } else if asker.poll_closed(cx).is_pending() {
            submitted.push((pending, asker));
        }
    }
}
