//! The scheduler of one partition. Four loops share a timetable: one reads new records, one reads
//! old ones again, one sends, and one deletes. When any of the first three fails, all start again
//! from the stored checkpoint.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use corelog_client::nonblocking::{Commit, Dedicated, ProducerRecord, Transactional};
use corelog_metadata::schedule::GROUP;
use corelog_schedule::{Checkpoint, Timetable};
use corelog_security::clock::now_ms;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::assignment::Led;
use crate::error::{Error, failed};
use crate::held::{self, Held};
use crate::log::{Log, Read};
use crate::start::take_over;
use crate::status::Status;

/// The pauses between two starts. A failure after a run of the longest pause counts as the first.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);
/// The least time from one transaction's start to the next one's. Each takes several writes.
const TRANSACTION_INTERVAL: Duration = Duration::from_millis(10);
/// The same for a transaction that only stores a checkpoint.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(2);
/// The longest sleep, after which a jump of the clock or a deletion of records is noticed.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// The time between two deletions is the grace period, within these limits.
const DELETION_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(300)];
/// The memory that the records of one transaction may take: at least, and at most.
const TRANSACTION_BYTES: [usize; 2] = [16 << 10, 8 << 20];
const FETCH_BYTES: usize = 512 << 10;

/// What a partition's scheduler is to do.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Orders {
    pub(crate) led: Led,
    /// `None` while nothing may be sent.
    pub(crate) target: Option<String>,
    pub(crate) grace_ms: u64,
    pub(crate) keep_ms: Option<u64>,
}

pub(crate) struct Partition {
    pub(crate) log: Log,
    pub(crate) orders: Orders,
    pub(crate) status: Rc<RefCell<Status>>,
    /// The memory for waiting records.
    pub(crate) budget: Rc<Cell<usize>>,
}

impl Partition {
    pub(crate) async fn run(self) {
        let mut pause = FIRST_PAUSE;
        loop {
            let began = Instant::now();
            let Err(error) = Box::pin(self.attempt()).await;
            if began.elapsed() >= LONGEST_PAUSE {
                pause = FIRST_PAUSE;
            }
            if self.status.borrow_mut().fail(error.to_string(), Instant::now()) {
                let (topic, partition) = (&self.log.topic, self.log.partition);
                tracing::info!("the scheduler of {topic}-{partition} starts again: {error}");
            }
            if matches!(error, Error::Deposed(_)) {
                pause = LONGEST_PAUSE;
            }
            sleep(pause).await;
            pause = LONGEST_PAUSE.min(pause * 2);
        }
    }

    async fn attempt(&self) -> Result<Infallible, Error> {
        let (producer, checkpoint) = take_over(&self.log, &self.orders.led).await?;
        let run = Run {
            partition: self,
            timetable: RefCell::new(Timetable::new(&checkpoint, self.budget.get())),
            entered: Notify::new(),
            changed: Notify::new(),
            start: Cell::new(0),
            deletable: Cell::new(0),
        };
        // The first loop that fails ends the others before they see its timetable again.
        tokio::select! {
            biased;
            failed = run.send(producer, checkpoint) => failed,
            failed = run.reread() => failed,
            failed = run.follow() => failed,
            never = run.delete() => Ok(never),
        }
    }
}

/// The state between two starts.
struct Run<'a> {
    partition: &'a Partition,
    timetable: RefCell<Timetable<Held>>,
    /// Wakes the sender.
    entered: Notify,
    /// Wakes the reader of old records.
    changed: Notify,
    /// The log start offset.
    start: Cell<i64>,
    /// What the stored checkpoint allows to delete.
    deletable: Cell<i64>,
}

impl Run<'_> {
    fn publish(&self) {
        let timetable = self.timetable.borrow();
        self.partition.status.borrow_mut().list(timetable.earliest(), timetable.waiting());
        self.changed.notify_one();
    }

    async fn read(&self, over: &mut Dedicated, from: i64, wait: Duration) -> Result<Read, Error> {
        let Partition { log, status, budget, .. } = self.partition;
        let read = log.fetch(over, from, (FETCH_BYTES.min(budget.get() / 4), wait)).await?;
        self.timetable.borrow_mut().set_budget(budget.get());
        let deleted = read.enter(&mut self.timetable.borrow_mut())?;
        if deleted > 0 {
            let (topic, partition) = (&log.topic, log.partition);
            tracing::warn!("{deleted} waiting records of {topic}-{partition} were deleted unsent");
            status.borrow_mut().delete(deleted);
        }
        self.start.set(self.start.get().max(read.start()));
        self.publish();
        self.entered.notify_one();
        Ok(read)
    }

    async fn follow(&self) -> Result<Infallible, Error> {
        let (mut connection, mut wait) = (self.partition.log.connect().await?, Duration::ZERO);
        loop {
            let Some(from) = self.timetable.borrow().tail() else {
                sleep(TRANSACTION_INTERVAL).await;
                continue;
            };
            let read = self.read(&mut connection, from, wait).await?;
            let tail = self.timetable.borrow().tail();
            if read.stable().is_some_and(|stable| tail >= Some(stable)) {
                let open = read.open_transaction();
                self.partition.status.borrow_mut().read_to_end(open, Instant::now());
            }
            wait = LOOK_INTERVAL;
        }
    }

    async fn reread(&self) -> Result<Infallible, Error> {
        let mut connection = None;
        loop {
            let Some(from) = self.timetable.borrow_mut().reread(now_ms()) else {
                connection = None;
                _ = timeout(LOOK_INTERVAL, self.changed.notified()).await;
                continue;
            };
            let connection = match &mut connection {
                Some(open) => open,
                none => none.insert(self.partition.log.connect().await?),
            };
            // The wait is for a new leader whose high watermark lags, and for the object store.
            let read = self.read(connection, from, LOOK_INTERVAL).await?;
            if read.is_empty() {
                sleep(TRANSACTION_INTERVAL).await;
            }
        }
    }

    async fn send(
        &self,
        mut producer: Transactional,
        checkpoint: Checkpoint,
    ) -> Result<Infallible, Error> {
        let Partition { log, orders, status, budget } = self.partition;
        let (source, mut history) = (checkpoint.source, checkpoint.history);
        let (mut stored, mut next_checkpoint) = (None, Instant::now());
        // Transactions begin small. Finding many refused records in a large one can take longer
        // than it may, and would fail again after each start.
        let [mut most_bytes, largest] = TRANSACTION_BYTES;
        loop {
            let (began, began_ms) = (Instant::now(), now_ms());
            let most = orders.target.as_ref().map_or(0, |_| most_bytes.min(budget.get() / 4));
            let earliest = self.timetable.borrow().earliest();
            let taken = self.timetable.borrow_mut().take(began_ms, most);
            if !taken.is_empty() || began >= next_checkpoint {
                next_checkpoint = began + CHECKPOINT_INTERVAL;
                history.age(self.timetable.borrow().progress(), began_ms, orders.grace_ms);
                let checkpoint = self.timetable.borrow().checkpoint(source, &history);
                if !taken.is_empty() || stored.as_ref() != Some(&checkpoint) {
                    status.borrow_mut().send(earliest, taken.len() as u64);
                    self.publish();
                    let refused = self.produce(&mut producer, taken).await?;
                    let (topic, partition) = (log.topic.as_str(), log.partition);
                    let (offset, metadata) = (checkpoint.progress.low(), &checkpoint.to_string());
                    let commit = Commit { group: GROUP, topic, partition, offset, metadata };
                    producer.commit(commit).await.map_err(failed("its progress is not stored"))?;
                    status.borrow_mut().commit(refused, began_ms);
                    self.deletable.set(history.deletable());
                    stored = Some(checkpoint);
                    most_bytes = largest.min(most_bytes * 2);
                    sleep_until(began + TRANSACTION_INTERVAL).await;
                    continue;
                }
            }
            let due_ms = self.timetable.borrow().next_due_ms().filter(|_| most > 0);
            if most == 0 || earliest.is_none_or(|key| key.due_ms > began_ms) {
                status.borrow_mut().rest();
            }
            let wait = due_ms.map(|due_ms| Duration::from_millis(due_ms.abs_diff(began_ms)));
            let wait = wait.map_or(LOOK_INTERVAL, |wait| wait.min(LOOK_INTERVAL));
            _ = timeout(wait, self.entered.notified()).await;
        }
    }

    /// Writes records to the target, and those that it refuses to the holding partition. Returns
    /// how many those are.
    async fn produce(&self, producer: &mut Transactional, taken: Vec<Held>) -> Result<u64, Error> {
        let Partition { log, orders, status, .. } = self.partition;
        let Some(target) = orders.target.as_ref().filter(|_| !taken.is_empty()) else {
            return Ok(0);
        };
        let compress = taken.iter().any(|one| one.was_compressed);
        let (mut records, attempts): (Vec<ProducerRecord>, Vec<u32>) =
            taken.into_iter().map(|one| (one.record, one.attempts)).unzip();
        let refused = producer.send(target, &records, compress).await;
        let refused = refused.map_err(failed("the target takes no records"))?;
        if refused.is_empty() {
            return Ok(0);
        }
        let now_ms = now_ms();
        let again = Vec::from_iter(refused.iter().map(|one| {
            let (record, attempts) = (std::mem::take(&mut records[one.index]), attempts[one.index]);
            status.borrow_mut().refuse(&one.reason, held::retry_ms(attempts, now_ms));
            held::again(record, log.partition, (attempts, &one.reason), now_ms)
        }));
        let lost = producer.send(&log.topic, &again, compress).await;
        match lost.map_err(failed("the holding topic takes no refused record back"))?.pop() {
            Some(one) => Err(Error::Retry(one.reason)),
            None => Ok(again.len() as u64),
        }
    }

    /// Applies the topic's retention to the records that were sent a grace period ago. A failure
    /// delays nothing else.
    async fn delete(&self) -> Infallible {
        let Partition { log, orders, .. } = self.partition;
        let [shortest, longest] = DELETION_INTERVALS;
        loop {
            sleep(Duration::from_millis(orders.grace_ms).clamp(shortest, longest)).await;
            if let Some(keep_ms) =
                orders.keep_ms.filter(|_| self.deletable.get() > self.start.get())
                && let Err(error) = self.delete_older_than(keep_ms).await
            {
                let (topic, partition) = (&log.topic, log.partition);
                tracing::warn!("the sent records of {topic}-{partition} stay for now: {error}");
            }
        }
    }

    async fn delete_older_than(&self, keep_ms: u64) -> Result<(), Error> {
        let (log, mut end) = (&self.partition.log, self.deletable.get());
        if keep_ms > 0 {
            let young = log.offset_at(now_ms().saturating_sub_unsigned(keep_ms).max(0)).await?;
            end = if young < 0 { end } else { end.min(young) };
        }
        if end > self.start.get() {
            log.delete_before(end).await?;
        }
        Ok(())
    }
}
