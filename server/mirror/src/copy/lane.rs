//! The task of one connection to a source's broker: it fetches while earlier batches are appended.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use corelog_client::ClientError;
use corelog_client::nonblocking::{Connection, Connector, EARLIEST, Identity, LATEST};
use corelog_wire::api::Request;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::FetchRequest;
use corelog_wire::messages::metadata::MetadataRequest;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::budget::{Budget, Charge};
use super::lag::Millis;
use super::partition::Contact;
use super::patience::Patience;
use super::place::{self, Id, Place};
use super::problems;
use super::session::{Answer, Session, Wanted};
use super::table::{LaneId, Queued, Shared, Table};
use super::unreadable::{self, Search};
use crate::report::Problem;
use crate::source::Source;

/// While a partition is about to return to the fetch.
const SHORT_POLL_MS: i32 = 10;
const BRIEFLY: Duration = Duration::from_millis(10);
/// For any sign of life.
const SILENCE: Duration = Duration::from_secs(10);
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(3);
/// Older brokers may name stale leader epochs during a reassignment (KAFKA-9212).
const METADATA_WITH_EPOCHS: i16 = 9;

/// What a lane's task is started with.
pub(super) struct Link {
    pub(super) shared: Arc<Shared>,
    pub(super) source: Arc<Source>,
    pub(super) id: LaneId,
    pub(super) wake: Arc<Notify>,
    /// The cluster whose metadata have named the broker.
    pub(super) cluster_id: String,
    /// Shared by the broker's lanes.
    pub(super) receiving: Arc<Budget>,
}

struct Fetcher {
    link: Link,
    session: Session,
    /// The partitions that are left out for a moment.
    held: BTreeSet<Id>,
    has_epochs: bool,
    patience: Patience,
    /// Whether the last long poll has ended with nothing for a partition that is behind.
    was_starved: bool,
    /// When the broker was last asked, which is when a silence has begun.
    asked: Millis,
    pause: Duration,
}

pub(super) async fn run(link: Link) {
    let (session, held, patience) = Default::default();
    let mut fetcher = Fetcher {
        link,
        session,
        held,
        has_epochs: false,
        patience,
        was_starved: false,
        asked: 0,
        pause: FIRST_PAUSE,
    };
    loop {
        let began = Instant::now();
        let Err(problem) = Box::pin(fetcher.follow()).await;
        // A connection may pass the comparisons each time, and then fail at the first records.
        if began.elapsed() > LONGEST_PAUSE {
            fetcher.pause = FIRST_PAUSE;
        }
        fetcher.fail(problem);
        sleep(fetcher.pause).await;
        fetcher.pause = (2 * fetcher.pause).min(LONGEST_PAUSE);
    }
}

impl Link {
    fn problem(&self, error: ClientError) -> Problem {
        self.source.problem(&error.into())
    }

    async fn call<R: Request>(
        &self,
        connection: &mut Connection,
        request: &R,
    ) -> Result<(R::Response, Charge), Problem> {
        let version = connection.version::<R>().map_err(|error| self.problem(error))?;
        self.exchange(connection, request, version).await.map_err(|error| self.problem(error))
    }

    async fn exchange<R: Request>(
        &self,
        connection: &mut Connection,
        request: &R,
        version: i16,
    ) -> Result<(R::Response, Charge), ClientError> {
        let admit = |size: usize| async move {
            (self.receiving.charge(size).await, self.shared.budget.charge(size).await)
        };
        let (response, (_, charge)) = connection.call_admitted(request, version, admit).await?;
        Ok((response, charge))
    }

    async fn connect(&self) -> Result<Connection, Problem> {
        let connected = self.source.connect(Some(&self.id.0), &Identity::Node).await;
        let mut connection = connected.map_err(|error| self.problem(error))?;
        connection.set_timeout(SILENCE);
        let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
        let (response, _) = self.call(&mut connection, &request).await?;
        match response.cluster_id.as_deref().unwrap_or_default() {
            found if found == self.cluster_id => Ok(connection),
            found => Err(problems::other_cluster(&self.cluster_id, found)),
        }
    }

    /// Blames an unreadable response on its partition, if that fails alone too.
    async fn blame(&self, mut search: Search, newest: i16) -> Result<(), Problem> {
        let mut connection = self.connect().await?;
        while let Some((request, version)) = search.request(newest) {
            match self.exchange(&mut connection, &request, version).await {
                Ok((response, _)) => search.read(response),
                Err(ClientError::NotKafka { why, .. }) => match search.failed() {
                    Some((id, wanted)) => {
                        let batch = unreadable::batch(wanted.want.offset, why);
                        self.shared
                            .table()
                            .update(id, |slot, now| slot.machine.reject(&batch, now));
                    }
                    None => connection = self.connect().await?,
                },
                Err(error) => return Err(self.problem(error)),
            }
        }
        Ok(())
    }

    /// Asks for the bounds of logs that lack the wanted offsets.
    async fn bound(
        &self,
        connection: &mut Connection,
        lost: Vec<(Id, Wanted)>,
    ) -> Result<(), Problem> {
        let places = Vec::from_iter(lost.iter().map(|one| one.1.place.clone()));
        let [starts, ends] = [EARLIEST, LATEST].map(|at| place::offsets_request(&places, at));
        let starts = self.call(connection, &starts).await?.0;
        let ends = self.call(connection, &ends).await?.0;
        let mut table = self.shared.table();
        for ((id, wanted), bounds) in lost.into_iter().zip(place::bounds(&places, [starts, ends])) {
            table.update(id, |slot, now| match bounds {
                _ if slot.machine.want() != Some(wanted.want) => {}
                Ok((start, end)) => slot.machine.out_of_range(start, end, now),
                Err(code) => slot.machine.refused(problems::refused(code), now),
            });
        }
        Ok(())
    }

    /// Hands out a response. If it `is_whole`, it also confirms the partitions that it omits.
    /// Returns the partitions whose offsets were out of range.
    fn deliver(
        &self,
        answers: Vec<Answer>,
        contact: Contact,
        is_whole: bool,
        charge: Charge,
    ) -> Vec<(Id, Wanted)> {
        let (mut table, budget) = (self.shared.table(), &self.shared.budget);
        let (charge, mut lost) = (Arc::new(charge), Vec::new());
        for Answer { id, wanted, result } in answers {
            let (mut bytes, mut has_backlog) = (0, false);
            table.update(id, |slot, now| {
                slot.answered = None;
                match result {
                    _ if slot.machine.want() != Some(wanted.want) => {}
                    Ok((marks, mut records)) => {
                        bytes = records.len();
                        if budget.is_exhausted() {
                            records.clear();
                        }
                        slot.answered = Some(wanted.want.round);
                        if let Some(run) = slot.machine.fetched(marks, records, contact) {
                            let growth = budget.overdraw(run.batches.len().saturating_sub(bytes));
                            let _memory = (charge.clone(), growth);
                            slot.queue.push_back(Queued {
                                batches: run.batches,
                                end: run.end,
                                _memory,
                            });
                        }
                        has_backlog = slot.machine.has_backlog();
                    }
                    Err(ErrorCode::OffsetOutOfRange) => lost.push((id, wanted)),
                    Err(code) => {
                        slot.machine.refused(problems::refused(code), now);
                        self.shared.signals.route.notify_one();
                    }
                }
            });
            if table.pacer.spend(id, bytes, has_backlog) {
                table.slots.entry(id).and_modify(|slot| slot.is_paced = true);
            }
        }
        if let Some(lane) = table.lanes.get_mut(&self.id) {
            (lane.contact, lane.outage) = (is_whole.then_some(contact), None);
        }
        table.tick();
        lost
    }
}

impl Fetcher {
    /// Fetches until the connection fails.
    async fn follow(&mut self) -> Result<Infallible, Problem> {
        self.asked = self.link.shared.now();
        let mut connection = self.link.connect().await?;
        let newest = connection.version::<FetchRequest>().map_err(|why| self.link.problem(why))?;
        let metadata = connection.version::<MetadataRequest>();
        self.has_epochs = metadata.is_ok_and(|version| version >= METADATA_WITH_EPOCHS);
        self.session.restart();
        let mut fruitless = 0_u32;
        loop {
            let request = self.next_request().await;
            let (sent, version) = (self.link.shared.now(), self.session.version(newest));
            self.asked = sent;
            let result = self.link.exchange(&mut connection, &request, version).await;
            if matches!(result, Err(ClientError::NotKafka { .. })) {
                Box::pin(self.link.blame(Search::new(self.session.wanted()), newest)).await?;
                self.session.narrow();
            }
            let (response, charge) = result.map_err(|error| self.link.problem(error))?;
            let (now, due) = (self.link.shared.now(), sent + i64::from(request.max_wait_ms));
            let throttle = Duration::from_millis(response.throttle_time_ms.try_into().unwrap_or(0));
            let answers = self.session.answers(response).map_err(problems::refused)?;
            let is_empty = !answers.iter().flatten().any(has_batch);
            let contact = Contact { sent, read: now.min(due), is_empty };
            let is_whole = !self.session.is_narrow();
            self.was_starved = answers.is_some()
                && now >= due
                && request.max_wait_ms > SHORT_POLL_MS
                && self.session.is_starved();
            let lost = answers.map(|answers| self.link.deliver(answers, contact, is_whole, charge));
            if let Some(lost) = lost.filter(|lost| !lost.is_empty()) {
                self.link.bound(&mut connection, lost).await?;
            }
            // A source that answers at once with nothing new must not be asked in a busy loop.
            let is_same = request.topics.is_empty() && request.forgotten_topics_data.is_empty();
            let is_repeated = is_same || is_empty;
            fruitless = if is_repeated && now < due { (fruitless + 1).min(12) } else { 0 };
            match throttle.max(BRIEFLY * fruitless.saturating_sub(4)) {
                Duration::ZERO => tokio::task::yield_now().await,
                pause => sleep(pause).await,
            }
        }
    }

    /// Waits until there is something to fetch, and the limit allows it.
    async fn next_request(&mut self) -> FetchRequest {
        let (shared, mut patience) = (self.link.shared.clone(), None);
        loop {
            let (is_newly_held, is_in_debt, bytes) = {
                let mut table = shared.table();
                (self.refresh(&mut table), table.pacer.is_in_debt(), table.pacer.request_bytes())
            };
            if is_newly_held {
                patience.get_or_insert_with(|| Instant::now() + BRIEFLY);
            }
            let woken = self.link.wake.notified();
            let until = patience.filter(|until| !self.held.is_empty() && Instant::now() < *until);
            if self.session.is_empty() {
                woken.await;
            } else if is_in_debt {
                let _ = timeout(2 * BRIEFLY, woken).await;
            } else if let Some(until) = until {
                // An append takes less time than a round trip without its partition.
                let _ = timeout_at(until, woken).await;
            } else {
                drop(woken);
                if self.held.is_empty() {
                    self.session.widen();
                }
                let wait_ms = self.wait_ms();
                return self.session.request(wait_ms, bytes);
            }
        }
    }

    fn wait_ms(&mut self) -> i32 {
        if self.was_starved || self.patience.is_raised() {
            self.patience.learn(self.was_starved, self.session.has_backlog());
        }
        let is_short =
            !self.held.is_empty() || self.session.has_newcomers() || self.session.is_narrow();
        if is_short { SHORT_POLL_MS } else { self.patience.wait_ms() }
    }

    /// Brings the session up to date. Returns whether a partition has begun to await an append.
    fn refresh(&mut self, table: &mut Table) -> bool {
        let Some(lane) = table.lanes.get_mut(&self.link.id) else { return false };
        let mut is_newly_held = false;
        for id in std::mem::take(&mut lane.changed) {
            let was_held = self.held.remove(&id);
            let slot = table.slots.get_mut(&id).filter(|_| lane.members.contains(&id));
            let wanted = slot.and_then(|slot| {
                let is_held = slot.is_paced || slot.is_full() || slot.machine.to_locate().is_some();
                if is_held {
                    self.held.insert(id);
                    is_newly_held |= !was_held && slot.is_full();
                }
                let want = slot.machine.want().filter(|_| !is_held);
                slot.answered = want.and(slot.answered);
                let (want, (route, _)) = (want?, slot.route.as_ref()?);
                let epoch = if self.has_epochs { route.epoch } else { -1 };
                let place = Place { topic_id: route.topic_id, epoch, ..slot.local.clone() };
                Some(Wanted {
                    place,
                    want,
                    bytes: want.bytes.unwrap_or(table.pacer.partition_bytes()),
                })
            });
            self.session.set(id, wanted);
        }
        if self.session.is_empty() {
            lane.outage = None;
        }
        is_newly_held
    }

    fn fail(&self, problem: Problem) {
        let Link { shared, id, .. } = &self.link;
        let mut table = shared.table();
        let is_known =
            table.lanes.iter().any(|(other, lane)| other.0 == id.0 && lane.outage.is_some());
        if !is_known && table.warns(Some(id.0.id)) {
            let mirror = &table.work.mirror.name;
            tracing::warn!(%mirror, "cannot fetch from broker {}: {}", id.0.id, problem.problem);
        }
        let Some(lane) = table.lanes.get_mut(id) else { return };
        let since = lane.outage.as_ref().map_or(self.asked, |outage| outage.1);
        lane.outage = Some((problem.clone(), since));
        for id in lane.members.clone() {
            // A response to a comparison ends the lane's outage, but not that of its partitions.
            table.update(id, |slot, _| slot.machine.unreachable(Some(problem.clone()), since));
        }
        shared.signals.route.notify_one();
    }
}

fn has_batch(answer: &Answer) -> bool {
    answer.result.as_ref().is_ok_and(|(_, records)| place::has_batch(records))
}
