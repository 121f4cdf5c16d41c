//! Writes a decision: catch up to offset N, decide, and append on condition that the log ends at
//! N. After a conflict the decision is made again, so every node can write.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use corelog_client::nonblocking::Client;
use corelog_http_listener::{ApiError, FairPermit, FairSemaphore, compute};
use corelog_wire::error_code::ErrorCode;
use tokio::time::{sleep, timeout};

use super::follower::Follower;
use super::topic::{self, unavailable};
use super::{Position, REQUEST_TIME, Settings, TOPIC, log};
use crate::catalog::Catalog;
use crate::decide::Decision;
use crate::error::{Code, Result};
use crate::limits::WRITE_TIME;
use crate::record::{NOOP_KEY, Raw};

/// Bytes of one part of a divisible decision: half of the default `max.message.bytes`.
const PART_BYTES: usize = 512 << 10;

/// The longest pause after a conflict, and after a failure.
const CONFLICT_PAUSE: Duration = Duration::from_millis(5);
const FAILURE_PAUSE: Duration = Duration::from_millis(200);

/// For so long a write trusts its own check of the topic's configs and of other registries.
const CHECK_AGE: Duration = Duration::from_secs(1);

type Decide<T> = Arc<dyn Fn(&Catalog) -> Result<Decision<T>> + Send + Sync>;

/// The response to a change, and whether the log has changed or may have.
pub(crate) struct Committed<T> {
    pub(crate) response: Result<T>,
    pub(crate) has_written: bool,
    /// Of the batches that are in the log, or may be.
    pub(crate) bytes: usize,
}

pub(crate) struct Writer {
    client: Client,
    catalog: Arc<Catalog>,
    follower: Arc<Follower>,
    settings: Settings,
    turn: FairSemaphore,
}

/// A batch that may be in the log. Its condition lets it in at one offset or never.
struct Sent<T> {
    at: Position,
    batch: Bytes,
    token: u64,
    response: T,
    is_last_part: bool,
    /// Whether an attempt has ended without a verdict.
    is_in_doubt: bool,
}

/// The progress of one change.
struct Write<T> {
    decide: Decide<T>,
    user: Arc<str>,
    bytes: usize,
    deadline: Instant,
    checked_at: Option<Instant>,
    sent: Option<Sent<T>>,
    /// The response of the first part that was committed.
    response: Option<T>,
}

enum Step {
    Done,
    /// Repeat after a random pause of up to this length.
    Repeat(Duration),
}

impl Writer {
    pub(crate) fn new(
        client: &Client,
        catalog: Arc<Catalog>,
        follower: Arc<Follower>,
        settings: Settings,
    ) -> Writer {
        let client = client.with_timeout(REQUEST_TIME);
        Writer { client, catalog, follower, settings, turn: FairSemaphore::new(1) }
    }

    /// A node makes one change at a time, and its users take turns.
    pub(crate) async fn turn(&self) -> Result<FairPermit> {
        let turn = timeout(WRITE_TIME, self.turn.acquire(1)).await;
        turn.map_err(|_| unavailable("change the registry", "too many changes are waiting"))
    }

    /// The caller holds the turn.
    pub(crate) async fn write<T: Send + 'static>(
        &self,
        user: Arc<str>,
        decide: impl Fn(&Catalog) -> Result<Decision<T>> + Send + Sync + 'static,
    ) -> Committed<T> {
        let (room, writer) = (self.settings.room, Arc::clone(&user));
        let decide = move |catalog: &Catalog| {
            let decision = decide(catalog)?;
            room.admit(&catalog.read().ledger, &writer, &decision.records)?;
            Ok(decision)
        };
        let (decide, deadline) = (Arc::new(decide), Instant::now() + WRITE_TIME);
        let mut write = Write {
            decide,
            user,
            bytes: 0,
            deadline,
            checked_at: None,
            sent: None,
            response: None,
        };
        let mut has_written = false;
        let failure = loop {
            let (pause, why) = match Box::pin(self.step(&mut write, &mut has_written)).await {
                Ok(Step::Done) => {
                    let response = Ok(write.response.expect("a finished change has a response"));
                    return Committed { response, has_written, bytes: write.bytes };
                }
                Ok(Step::Repeat(pause)) => {
                    (pause, unavailable("change the registry", "other nodes keep writing first"))
                }
                Err(why) if Code::Unavailable.is(&why) => (FAILURE_PAUSE, why),
                Err(why) => break why,
            };
            if Instant::now() >= write.deadline {
                break why;
            }
            if !pause.is_zero() {
                sleep(pause * (random() % 100) as u32 / 100).await;
            }
        };
        let in_doubt = write.sent.filter(|sent| sent.is_in_doubt).map(|sent| sent.batch.len());
        let bytes = write.bytes + in_doubt.unwrap_or(0);
        if !has_written && in_doubt.is_none() {
            return Committed { response: Err(failure), has_written, bytes };
        }
        let why = format!("The change may or may not be stored; repeat it. {}", failure.message);
        Committed { response: Code::Timeout.refuse(why), has_written: true, bytes }
    }

    async fn step<T: Send + 'static>(
        &self,
        write: &mut Write<T>,
        has_written: &mut bool,
    ) -> Result<Step> {
        let position = self.follower.catch_up().await?;
        if let Some(sent) = &write.sent {
            let (at, token, is_in_doubt) = (sent.at, sent.token, sent.is_in_doubt);
            let now = position.filter(|now| now.topic == at.topic && is_in_doubt);
            if now == Some(at) {
                return self.append(write, has_written).await;
            }
            let unread = |why| unavailable("read the topic _schemas", why);
            if now.is_some() && log::has_token(&self.client, at, token).await.map_err(unread)? {
                return Ok(write.commit(has_written));
            }
            write.sent = None;
        }
        let (decide, catalog) = (Arc::clone(&write.decide), Arc::clone(&self.catalog));
        let Decision { mut records, response, is_divisible } =
            match compute(move || decide(&catalog)).await? {
                Err(error) if Code::Again.is(&error) => return Ok(write.progress()),
                decision => decision?,
            };
        if records.is_empty() {
            write.response.get_or_insert(response);
            return Ok(Step::Done);
        }
        let Some(at) = self.prepare(position, &mut write.checked_at).await? else {
            return Ok(Step::Repeat(CONFLICT_PAUSE));
        };
        let count = if is_divisible { part(&records) } else { records.len() };
        let is_last_part = count == records.len();
        records.truncate(count);
        let token = random();
        let batch = log::batch(at.offset, &records, token, &write.user);
        write.sent = Some(Sent { at, batch, token, response, is_last_part, is_in_doubt: false });
        self.append(write, has_written).await
    }

    /// The position, if a conditional append can be made there. Otherwise catch up again.
    async fn prepare(
        &self,
        position: Option<Position>,
        checked_at: &mut Option<Instant>,
    ) -> Result<Option<Position>> {
        let Some(at) = position else {
            topic::check_other_registry(&self.client, &self.settings.group).await?;
            return topic::create(&self.client, &self.settings).await.map(|()| None);
        };
        if at.offset > 0 && checked_at.is_some_and(|at| at.elapsed() <= CHECK_AGE) {
            return Ok(position);
        }
        topic::check_other_registry(&self.client, &self.settings.group).await?;
        let failovers = topic::check_configs(&self.client, at.topic).await?;
        let leap = self.catalog.read().leap(&failovers);
        if at.offset == 0 {
            // A base offset of 0 is an ordinary append.
            self.append_own(at, &[Raw { key: NOOP_KEY.into(), value: None }]).await?;
        } else if let Some(records) = leap {
            if self.append_own(at, &records).await? {
                tracing::info!("after a failover, new schema ids leap over those of the source");
            }
        } else {
            *checked_at = Some(Instant::now());
            return Ok(position);
        }
        Ok(None)
    }

    /// Appends records that any node may write, so an unknown outcome needs only another look at
    /// the log. False after a conflict.
    async fn append_own(&self, at: Position, records: &[Raw]) -> Result<bool> {
        let response = log::append(&self.client, at, log::batch(at.offset, records, 0, "")).await;
        let response = response.inspect_err(|_| self.client.forget(TOPIC)).map_err(unwritten)?;
        match response.error_code {
            ErrorCode::None => Ok(true),
            ErrorCode::OffsetOutOfRange => {
                self.follower.await_growth(at).await;
                Ok(false)
            }
            code => Err(refusal(code, response.error_message.as_deref())),
        }
    }

    async fn append<T>(&self, write: &mut Write<T>, has_written: &mut bool) -> Result<Step> {
        let sent = write.sent.as_mut().expect("a batch is ready");
        let was_in_doubt = std::mem::replace(&mut sent.is_in_doubt, true);
        let response = log::append(&self.client, sent.at, sent.batch.clone()).await;
        let response = response.inspect_err(|_| self.client.forget(TOPIC)).map_err(unwritten)?;
        let code = response.error_code;
        if code == ErrorCode::None {
            assert_eq!(response.base_offset, sent.at.offset, "a leader keeps the condition");
            // The change is committed even if this node cannot read the change yet.
            self.follower.refresh().await.ok();
            return Ok(write.commit(has_written));
        }
        if !code.retriable() || code == ErrorCode::NotEnoughReplicas {
            sent.is_in_doubt = was_in_doubt;
        }
        if code == ErrorCode::OffsetOutOfRange {
            self.follower.await_growth(sent.at).await;
            return Ok(Step::Repeat(CONFLICT_PAUSE));
        }
        self.client.forget(TOPIC);
        Err(refusal(code, response.error_message.as_deref()))
    }
}

impl<T> Write<T> {
    /// The sent batch is in the log.
    fn commit(&mut self, has_written: &mut bool) -> Step {
        let sent = self.sent.take().expect("a batch was sent");
        *has_written = true;
        self.bytes += sent.batch.len();
        self.response.get_or_insert(sent.response);
        if sent.is_last_part { Step::Done } else { self.progress() }
    }

    fn progress(&mut self) -> Step {
        self.deadline = Instant::now() + WRITE_TIME;
        Step::Repeat(Duration::ZERO)
    }
}

/// How many records go into the next part. At least two, because the first may only repeat the
/// highest ids.
fn part(records: &[Raw]) -> usize {
    let mut bytes = 0;
    let fitting = records.iter().take_while(|Raw { key, value }| {
        bytes += key.len() + value.as_ref().map_or(0, Vec::len) + 16;
        bytes <= PART_BYTES
    });
    fitting.count().max(2).min(records.len())
}

fn unwritten(why: String) -> ApiError {
    unavailable("write to the topic _schemas", why)
}

fn refusal(code: ErrorCode, message: Option<&str>) -> ApiError {
    let why = message.filter(|message| !message.is_empty()).unwrap_or(code.message());
    match code {
        ErrorCode::InvalidRecord => Code::NotPermitted.error(format!(
            "The registry is read-only, because the leader of {TOPIC} refuses a conditional \
             append ({why}). Either that broker is Apache Kafka or an older Corelog: upgrade the \
             broker or move the leadership. Or this node's principal lacks ClusterAction."
        )),
        ErrorCode::PolicyViolation => {
            Code::NotPermitted.error(format!("The registry is read-only: {why}"))
        }
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => Code::TooLarge.error(format!(
            "The record is too large for the topic {TOPIC}. Raise the topic's max.message.bytes."
        )),
        _ if code.retriable() => unwritten(format!("{}: {why}", code.name())),
        _ => Code::Store.error(format!("Cannot write to {TOPIC}: {}: {why}", code.name())),
    }
}

fn random() -> u64 {
    RandomState::new().hash_one(Instant::now())
}
