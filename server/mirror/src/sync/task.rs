//! Runs the rounds: at once, at an interval, and when a command asks.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use corelog_client::nonblocking::Connector;
use corelog_config::mirror::State;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use super::peer::{Peer, lock};
use super::plan::baselines::Baselines;
use super::problems::{History, Problems};
use super::round::{Outcome, Rounds};
use crate::assignment::Assignment;
use crate::report::{Answer, Problem, Round, SyncReport};

const INTERVAL: Duration = Duration::from_secs(5);
/// The least pause between two rounds, and the pause before new topics get their offsets.
const PAUSE: Duration = Duration::from_secs(1);
/// Commands that wait in the queue for their round.
const ORDERS_MAX: usize = 16;

type Work = watch::Receiver<Arc<Assignment>>;
type Order = (Round, oneshot::Sender<Answer>);

/// The task that syncs while this node is assigned to. Dropping it ends the task.
pub struct Syncer {
    work: Work,
    orders: mpsc::Sender<Order>,
    latest: Arc<Mutex<Latest>>,
    task: JoinHandle<()>,
}

#[derive(Default)]
struct Latest {
    report: SyncReport,
    /// The start of the last complete round, or when the offsets were read that it has left.
    completed: Option<Instant>,
    /// The latest time of whose offsets a complete round has held none back.
    released: Option<Instant>,
}

impl Syncer {
    /// Follows every change of the assignment, also of the source's address and credentials.
    #[must_use]
    pub fn start(local: Arc<dyn Connector>, work: watch::Receiver<Arc<Assignment>>) -> Syncer {
        let (orders, queue) = mpsc::channel(ORDERS_MAX);
        let latest = Arc::<Mutex<Latest>>::default();
        let task = Task {
            local: Peer::local(local),
            work: work.clone(),
            queue,
            order: None,
            latest: latest.clone(),
            history: History::default(),
            baselines: Mutex::default(),
        };
        Syncer { work, orders, latest, task: tokio::spawn(task.run()) }
    }

    /// Nothing unless this node runs the sync.
    #[must_use]
    pub fn report(&self) -> Option<SyncReport> {
        let is_syncing = self.work.borrow().is_syncing;
        let latest = lock(&self.latest);
        let age_ms = latest.completed.map(|at| at.elapsed().as_millis() as u64);
        is_syncing.then(|| SyncReport { age_ms, ..latest.report.clone() })
    }

    /// See [`Answer::Released`].
    #[must_use]
    pub fn released_ms(&self) -> Option<u64> {
        let is_syncing = self.work.borrow().is_syncing;
        let released = lock(&self.latest).released.filter(|_| is_syncing);
        released.map(|at| at.elapsed().as_millis() as u64)
    }

    /// Runs a round. For a mirror that is not active, it only waits until no round runs.
    pub async fn round(&self, round: Round) -> Answer {
        let (reply, answer) = oneshot::channel();
        let _ = self.orders.send((round, reply)).await;
        answer.await.unwrap_or(Answer::NotSyncing)
    }
}

impl Drop for Syncer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Task {
    local: Peer,
    work: Work,
    queue: mpsc::Receiver<Order>,
    /// Outlasts a round that is cancelled.
    order: Option<Order>,
    latest: Arc<Mutex<Latest>>,
    history: History,
    /// Outlast a pause, new settings and the promotion of other topics.
    baselines: Mutex<Baselines>,
}

impl Task {
    /// New settings or a seal cancel the running round, so that it changes nothing afterwards.
    async fn run(mut self) {
        let mut changes = self.work.clone();
        loop {
            let terms = changes.borrow_and_update().clone();
            let differs = |new: &Arc<Assignment>| {
                (&new.mirror, new.is_syncing, &new.sealed)
                    != (&terms.mirror, terms.is_syncing, &terms.sealed)
            };
            let goes_on = tokio::select! {
                biased;
                is_open = async { changes.wait_for(differs).await.is_ok() } => is_open,
                () = Box::pin(self.serve(&terms)) => false,
            };
            if !goes_on {
                return;
            }
        }
    }

    async fn serve(&mut self, terms: &Assignment) {
        if !terms.is_syncing || terms.mirror.state != State::Active {
            return self.rest(terms.is_syncing).await;
        }
        let (mut rounds, mut due) = (Rounds::default(), Instant::now());
        loop {
            if self.order.is_none() {
                tokio::select! {
                    Some(order) = self.queue.recv() => self.order = Some(order),
                    () = sleep_until(due) => {}
                }
            }
            if self.order.take_if(|(_, reply)| reply.is_closed()).is_some() {
                continue;
            }
            let (work, began) = (self.work.borrow().clone(), Instant::now());
            let promoted = self.order.as_ref().map_or(&[][..], |(round, _)| &round.promoted);
            let result = rounds.run(&self.local, &self.baselines, &work, promoted).await;
            // What hinders a promotion is no fault of the mirror.
            if promoted.is_empty() {
                self.publish(&work.mirror.name, began, &result);
                let hurries = result.as_ref().is_ok_and(|outcome| outcome.has_new_topics);
                due = (Instant::now() + PAUSE).max(if hurries { began } else { began + INTERVAL });
            }
            if let Some((_, reply)) = self.order.take() {
                let _ = reply.send(Answer::Synced(match result {
                    Ok(outcome) => outcome.problems.list().into_iter().map(|it| it.1).collect(),
                    Err(problem) => vec![problem],
                }));
            }
        }
    }

    async fn rest(&mut self, is_syncing: bool) {
        lock(&self.latest).report.problems.clear();
        if !is_syncing {
            // Another node saves newer marks.
            self.baselines = Mutex::default();
        }
        loop {
            if let Some((round, reply)) = self.order.take() {
                let (text, remedy) = ("the mirror is not active", "run `corelog mirror resume`");
                let _ = reply.send(match (is_syncing, round.promoted.is_empty()) {
                    (false, _) => Answer::NotSyncing,
                    (true, true) => Answer::Synced(Vec::new()),
                    (true, false) => Answer::Synced(vec![Problem::fault("paused", text, remedy)]),
                });
            }
            let Some(order) = self.queue.recv().await else { return };
            self.order = Some(order);
        }
    }

    fn publish(&mut self, mirror: &str, began: Instant, result: &Result<Outcome, Problem>) {
        let mut latest = lock(&self.latest);
        let (problems, new) = match result {
            Ok(outcome) => {
                latest.report.groups = outcome.groups as u64;
                latest.report.acls = outcome.acls as u64;
                latest.report.sending.clone_from(&outcome.sending);
                let synced = outcome.held_since.unwrap_or(began);
                latest.completed = outcome.is_complete.then_some(synced).or(latest.completed);
                let released = outcome.held_since.map_or(Some(began), |_| outcome.released_at);
                latest.released = latest.released.max(released.filter(|_| outcome.is_complete));
                self.history.review(&outcome.problems)
            }
            Err(problem) => {
                let mut only = Problems::default();
                only.add("round", problem.clone());
                let (mut problems, new) = self.history.review(&only);
                // A failover needs what was last known of groups and users.
                let lasts =
                    |it: &Problem| it.kind.starts_with("group_") || it.kind == "user_missing";
                problems.extend(latest.report.problems.drain(..).filter(lasts));
                (problems, new)
            }
        };
        latest.report.problems = problems;
        for Problem { is_fault, problem, remedy, .. } in new {
            match is_fault {
                true => tracing::warn!("mirror {mirror}: {problem}; {remedy}"),
                false => tracing::info!("mirror {mirror}: {problem}; {remedy}"),
            }
        }
    }
}
