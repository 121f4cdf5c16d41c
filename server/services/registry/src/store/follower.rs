//! Keeps the state up to date with `_schemas`.
//!
//! One task changes the state, in rounds: find the topic, ask its leader for the high watermark,
//! and read up to there. Requests that arrive during a round share the next round. A second task
//! waits in a long fetch, and asks for a round when the log has grown.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};

use corelog_base::finding::Finding;
use corelog_client::nonblocking::{Client, Dedicated, EARLIEST, LATEST};
use corelog_http_listener::{ApiError, LogGate};
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

use super::load::{Loaded, Pass, apply, load};
use super::topic::{self, unavailable};
use super::{Position, REQUEST_TIME, TOPIC, log};
use crate::broker::Broker;
use crate::catalog::Catalog;
use crate::error::{Code, Result};
use crate::room::Room;
use crate::state::State;

/// How long a read waits for the first load, for a round, and for a round after a failed one.
const LOAD_WAIT: Duration = Duration::from_secs(30);
const ROUND_WAIT: Duration = Duration::from_secs(3);
const FAILED_WAIT: Duration = Duration::from_millis(300);

/// The long fetch, which a stopping broker waits for, and the pause after its failure.
const WATCH_WAIT: Duration = Duration::from_millis(500);
const WATCH_PAUSE: Duration = Duration::from_millis(500);

/// How long the loser of a conflict waits for the winner's batch before asking again.
const GROWTH_WAIT: Duration = Duration::from_millis(200);

/// For so long, a log that ends before our position is taken for that of a deposed leader.
const TRUNCATION_WAIT: Duration = Duration::from_secs(20);

/// The least pause between two surveys of a topic that does not fit.
const SURVEY_PAUSE: Duration = Duration::from_secs(30);

/// What the rounds remember.
#[derive(Default)]
struct Progress {
    position: Option<Position>,
    /// Since when the log ends before the position.
    short_since: Option<Instant>,
    oversized: Option<Oversized>,
}

/// The result of a survey of a topic that does not fit.
struct Oversized {
    end: Position,
    at: Instant,
    finding: Finding,
}

impl Oversized {
    fn error(&self) -> ApiError {
        let Finding { problem, remedy, .. } = &self.finding;
        Code::Oversized.error(format!("The registry lacks memory: {problem}; {remedy}."))
    }
}

/// The outcome of the last round.
#[derive(Clone, Debug, Default)]
struct Round {
    /// The requests up to this number came before the round's start.
    ticket: u64,
    /// Whether any round has succeeded.
    is_loaded: bool,
    /// The state has at least the records before this position. `None` without a topic.
    position: Option<Position>,
    failure: Option<ApiError>,
}

pub(crate) struct Follower {
    client: Client,
    catalog: Arc<Catalog>,
    broker: Arc<dyn Broker>,
    room: Room,
    start: Once,
    tickets: AtomicU64,
    wanted: Notify,
    rounds: watch::Sender<Round>,
}

impl Follower {
    pub(crate) fn new(
        client: &Client,
        catalog: Arc<Catalog>,
        broker: Arc<dyn Broker>,
        room: Room,
    ) -> Arc<Follower> {
        Arc::new(Follower {
            client: client.with_timeout(REQUEST_TIME),
            catalog,
            broker,
            room,
            start: Once::new(),
            tickets: AtomicU64::new(0),
            wanted: Notify::new(),
            rounds: watch::Sender::new(Round::default()),
        })
    }

    /// Catches up for a read. `Ok(Some(why))` if the state is loaded but may be behind.
    pub(crate) async fn refresh(self: &Arc<Self>) -> Result<Option<ApiError>> {
        let wait = match &*self.rounds.borrow() {
            Round { is_loaded: false, .. } => LOAD_WAIT,
            Round { failure: None, .. } => ROUND_WAIT,
            Round { failure: Some(_), .. } => FAILED_WAIT,
        };
        let outcome = timeout(wait, self.catch_up()).await;
        let last = self.rounds.borrow();
        let late = || unavailable("read the topic _schemas", "its leader does not respond");
        match outcome.unwrap_or_else(|_| Err(last.failure.clone().unwrap_or_else(late))) {
            Ok(_) => Ok(None),
            Err(why) if last.is_loaded => Ok(Some(why)),
            Err(why) => Err(why),
        }
    }

    /// Turns the error of a miss into a 503 unless other brokers agree on the topic's leader.
    pub(crate) async fn confirm(&self, error: ApiError) -> ApiError {
        if error.status != 404 || Code::NoRoute.is(&error) {
            return error;
        }
        if matches!(*self.rounds.borrow(), Round { is_loaded: false, ticket: 1.., .. }) {
            return doubt(error, Some(&unavailable("read the topic _schemas", "it is loading")));
        }
        let known = self.rounds.borrow().position.map(|position| position.topic);
        let behind = Box::pin(topic::confirm(&self.client, known)).await.err();
        doubt(error, behind.as_ref())
    }

    /// Applies all that was committed before this call.
    pub(super) async fn catch_up(self: &Arc<Self>) -> Result<Option<Position>> {
        self.start.call_once(|| {
            tokio::spawn(Arc::clone(self).run());
            tokio::spawn(Arc::clone(self).watch());
        });
        self.next_round().await
    }

    async fn next_round(&self) -> Result<Option<Position>> {
        let ticket = self.tickets.fetch_add(1, Ordering::SeqCst) + 1;
        self.wanted.notify_one();
        let mut rounds = self.rounds.subscribe();
        let round = rounds.wait_for(|round| round.ticket >= ticket).await;
        let round = round.expect("the sender is ours");
        round.failure.clone().map_or(Ok(round.position), Err)
    }

    /// Waits briefly for another writer's batch at this position to be committed.
    pub(super) async fn await_growth(&self, from: Position) {
        let mut rounds = self.rounds.subscribe();
        let has_grown = rounds.wait_for(|round| round.position != Some(from));
        timeout(GROWTH_WAIT, has_grown).await.ok();
    }

    async fn run(self: Arc<Self>) {
        static LOG: LogGate = LogGate::new();
        let (mut progress, mut reported) = (Progress::default(), None);
        loop {
            self.wanted.notified().await;
            let ticket = self.tickets.load(Ordering::SeqCst);
            let failure = Box::pin(self.round(&mut progress)).await.err();
            let finding = progress.oversized.as_ref().map(|it| it.finding.clone());
            let finding = finding.or_else(|| self.room.finding(self.total()));
            if finding != reported {
                if let Some(fault) = finding.as_ref().filter(|it| it.is_fault) {
                    tracing::warn!("{}; {}", fault.problem, fault.remedy);
                }
                reported.clone_from(&finding);
                self.broker.report(finding);
            }
            if let Some(failure) = &failure {
                self.client.forget(TOPIC);
                if LOG.opens() {
                    tracing::warn!(why = failure.message, "the schema registry may be behind");
                }
            }
            self.rounds.send_modify(|round| {
                let is_loaded = round.is_loaded || failure.is_none();
                *round = Round { ticket, is_loaded, position: progress.position, failure };
            });
        }
    }

    async fn round(&self, progress: &mut Progress) -> Result<()> {
        let Progress { position, short_since, oversized } = progress;
        let failed = |why| unavailable("read the topic _schemas", why);
        let topic = topic::find(&self.client).await?;
        if position.is_some_and(|known| Some(known.topic) != topic) {
            tracing::warn!(
                "the topic {TOPIC} was deleted, and the schema registry has forgotten its schemas"
            );
            self.client.forget(TOPIC);
            self.replace(State::default());
            *position = None;
        }
        oversized.take_if(|known| Some(known.end.topic) != topic);
        let Some(topic) = topic else { return Ok(()) };
        let end = log::offset(&self.client, LATEST).await.map_err(failed)?;
        if let Some(known) = oversized {
            if known.end.offset == end || known.at.elapsed() < SURVEY_PAUSE {
                return Err(known.error());
            }
        } else if let Some(position) = position {
            if end >= position.offset {
                *short_since = None;
                if self.advance(position, end).await.map_err(failed)? {
                    return Ok(());
                }
            } else if short_since.get_or_insert_with(Instant::now).elapsed() < TRUNCATION_WAIT {
                return Err(failed(format!("the log ends at {end}, before {}", position.offset)));
            } else {
                tracing::warn!(
                    end,
                    expected = position.offset,
                    "the topic {TOPIC} has lost records"
                );
            }
        }
        let end = Position { topic, offset: end };
        let loaded = self.load(end, position, oversized).await?;
        (*position, *short_since, *oversized) = (Some(self.adopt(loaded)), None, None);
        Ok(())
    }

    /// False if the room is used up, or if compaction has overtaken the position: a tombstone may
    /// be among the lost records.
    async fn advance(
        &self,
        position: &mut Position,
        end: i64,
    ) -> std::result::Result<bool, String> {
        while position.offset < end {
            let batches = match log::fetch(&self.client, *position).await {
                Ok(batches) => batches,
                Err(why) => {
                    let start = log::offset(&self.client, EARLIEST).await?;
                    return if start > position.offset { Ok(false) } else { Err(why) };
                }
            };
            for batch in log::split(&batches, position.offset)? {
                tokio::task::coop::consume_budget().await;
                let mut state = self.catalog.write();
                if state.ledger.total() > self.room.readable {
                    return Ok(false);
                }
                let scanned = log::scan(&batch, position.offset, true, |at| apply(&mut state, at))?;
                if scanned.has_gap {
                    return Ok(false);
                }
                position.offset = scanned.next_offset;
            }
        }
        Ok(true)
    }

    /// Reads the whole topic into a new state, so that no request sees a part of the topic.
    /// The old state is served meanwhile, if there is room for both.
    async fn load(
        &self,
        end: Position,
        position: &mut Option<Position>,
        oversized: &mut Option<Oversized>,
    ) -> Result<Loaded> {
        let failed = |why| unavailable("read the topic _schemas", why);
        let readable = self.room.readable;
        let free = readable.saturating_sub(self.total());
        if oversized.is_none() {
            let whole = load(&self.client, end, Pass::Whole(free)).await.map_err(failed)?;
            if whole.is_complete() {
                return Ok(whole);
            }
        }
        let pass = Pass::Survey(free.max((self.room.heap - readable) / 4));
        let mut survey = load(&self.client, end, pass).await.map_err(failed)?;
        if !survey.is_complete() && survey.total() <= readable {
            drop(survey);
            self.unload(position);
            survey = load(&self.client, end, Pass::Survey(readable)).await.map_err(failed)?;
        }
        let (total, live) = (survey.total(), survey.state.ledger.offsets());
        if !survey.is_complete() || total > readable {
            let finding = self.room.oversized(total.max(readable));
            return Err(oversized.insert(Oversized { end, at: Instant::now(), finding }).error());
        }
        drop(survey);
        if total > free {
            self.unload(position);
        }
        load(&self.client, end, Pass::Live(&live)).await.map_err(failed)
    }

    /// Frees the old state. Requests then wait as for the first load.
    fn unload(&self, position: &mut Option<Position>) {
        self.rounds.send_modify(|round| round.is_loaded = false);
        let mut empty = State::default();
        empty.keep_ids_of(&self.catalog.read());
        self.replace(empty);
        *position = None;
    }

    fn adopt(&self, Loaded { mut state, position, skipped, .. }: Loaded) -> Position {
        if let Some(below) = skipped {
            state.note_skipped(below, position.offset);
            tracing::warn!(
                below,
                "damaged records of {TOPIC} were dropped, so new schemas get ids above 1000000000; \
                 restore missing schemas with `corelog schema import`"
            );
        }
        state.keep_ids_of(&self.catalog.read());
        self.replace(state);
        position
    }

    fn total(&self) -> usize {
        self.catalog.read().ledger.total()
    }

    fn replace(&self, mut state: State) {
        state.defaults = self.catalog.read().defaults;
        let old = std::mem::replace(&mut *self.catalog.write(), state);
        drop(old);
    }

    /// Without this task, a node would go on serving an id that another node has deleted.
    async fn watch(self: Arc<Self>) {
        let (mut rounds, mut connection) = (self.rounds.subscribe(), None);
        loop {
            let round = rounds.wait_for(|round| round.position.is_some()).await;
            let position = round.ok().and_then(|round| round.position).expect("just waited for");
            let poll = Box::pin(self.has_grown(&mut connection, position));
            let has_grown = timeout(WATCH_WAIT + REQUEST_TIME, poll).await.ok().flatten();
            if has_grown == Some(false) {
                continue;
            }
            let is_new = has_grown.is_none() || self.rounds.borrow().position == Some(position);
            if (is_new && self.next_round().await.is_err()) || has_grown.is_none() {
                connection = None;
                self.client.forget(TOPIC);
                sleep(WATCH_PAUSE).await;
            }
        }
    }

    /// `None` after a failure.
    async fn has_grown(&self, connection: &mut Option<Dedicated>, from: Position) -> Option<bool> {
        if connection.is_none() {
            let client = self.client.with_timeout(WATCH_WAIT + REQUEST_TIME);
            *connection = client.dedicated(log::LEADER).await.ok();
        }
        let request = log::fetch_request(from, WATCH_WAIT, 1);
        let response = connection.as_mut()?.call(&request).await.ok()?;
        log::batches(&response).ok().map(|batches| !batches.is_empty())
    }
}

/// A miss is no proof while the state may be behind.
pub(crate) fn doubt(error: ApiError, behind: Option<&ApiError>) -> ApiError {
    match behind {
        Some(why) if error.status == 404 => {
            let message = format!("{} This node may be behind. {}", error.message, why.message);
            Code::Unavailable.error(message)
        }
        _ => error,
    }
}
