//! The loop that sends due records, and stores a checkpoint in the same transaction.

use std::convert::Infallible;
use std::time::Duration;

use corelog_client::nonblocking::{Commit, Transactional};
use corelog_metadata::schedule::GROUP;
use corelog_schedule::Checkpoint;
use corelog_security::clock::now_ms;
use tokio::time::{Instant, sleep_until, timeout};

use crate::error::{Error, failed};
use crate::held::{self, Held, Unpacked, Waiting};
use crate::partition::{LOOK_INTERVAL, Partition, Run};
use crate::status::Outcome;

const UNSTORED: &str = "its progress cannot be stored";
/// The least time from one transaction's start to the next one's. Each takes several writes.
const TRANSACTION_INTERVAL: Duration = Duration::from_millis(10);
/// The same for a transaction that only stores a checkpoint.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(2);
/// The memory that the records of one transaction may take. Transactions begin small, because
/// finding many refused records in a large one can time out, and would do so after each start.
const FIRST_TRANSACTION_BYTES: usize = 16 << 10;
const MOST_TRANSACTION_BYTES: usize = 8 << 20;

pub(crate) async fn send(
    run: &Run<'_>,
    mut producer: Transactional,
    checkpoint: Checkpoint,
) -> Result<Infallible, Error> {
    let Partition { orders, status, .. } = run.partition;
    let (source, mut history) = (checkpoint.source, checkpoint.history);
    let (mut stored, mut next_checkpoint) = (None, Instant::now());
    let mut allowed = FIRST_TRANSACTION_BYTES;
    loop {
        let (began, began_ms) = (Instant::now(), now_ms());
        let may_send = orders.target.is_some() && run.has_read_backlog.get();
        let most = if may_send { allowed.min(run.partition.portion()) } else { 0 };
        let earliest = run.timetable.borrow().earliest();
        let is_idle = earliest.is_none_or(|key| key.due_ms > began_ms);
        let is_checkpoint_due = began >= next_checkpoint;
        if is_checkpoint_due {
            next_checkpoint = began + CHECKPOINT_INTERVAL;
            run.timetable.borrow_mut().tighten();
        }
        let taken = run.timetable.borrow_mut().take(began_ms, most);
        if !taken.is_empty() || is_checkpoint_due {
            history.age(run.timetable.borrow().progress(), began_ms, orders.grace_ms);
            let checkpoint = run.timetable.borrow().checkpoint(source, &history);
            if !taken.is_empty() || stored.as_ref() != Some(&checkpoint) {
                status.borrow_mut().send(earliest.filter(|_| !is_idle), taken.len() as u64);
                run.publish();
                let outcome = transact(run, &mut producer, taken, &checkpoint).await?;
                status.borrow_mut().commit(&outcome, began_ms);
                run.deletable.set(history.deletable());
                (stored, allowed) = (Some(checkpoint), MOST_TRANSACTION_BYTES.min(allowed * 2));
                sleep_until(began + TRANSACTION_INTERVAL).await;
                continue;
            }
        }
        if is_idle || orders.target.is_none() {
            status.borrow_mut().rest(began_ms);
        }
        let due_ms = run.timetable.borrow().next_due_ms().filter(|_| may_send);
        let wait = due_ms.map(|due_ms| Duration::from_millis(due_ms.abs_diff(began_ms)));
        let wait = wait.map_or(LOOK_INTERVAL, |wait| wait.min(LOOK_INTERVAL));
        _ = timeout(wait, run.entered.notified()).await;
    }
}

async fn transact(
    run: &Run<'_>,
    producer: &mut Transactional,
    taken: Vec<Waiting>,
    checkpoint: &Checkpoint,
) -> Result<Outcome, Error> {
    let Partition { log, memory, .. } = run.partition;
    let (topic, partition) = (log.topic.as_str(), log.partition);
    let (offset, metadata) = (checkpoint.progress.low(), &checkpoint.to_string());
    let commit = Commit { group: GROUP, topic, partition, offset, metadata };
    producer.stage(commit).await.map_err(failed(UNSTORED))?;
    let mut outcome = Outcome { deleted: run.gone.take(), ..Outcome::default() };
    let mut records = Vec::with_capacity(taken.len());
    for waiting in taken {
        match waiting {
            Waiting::Held(record) => records.push(record),
            Waiting::InLog(offset) => {
                let _permit = memory.large.acquire().await;
                let record = log.load(offset).await?;
                outcome.deleted += u64::from(record.is_none());
                records.extend(record);
                produce(run, producer, std::mem::take(&mut records), &mut outcome).await?;
            }
        }
    }
    produce(run, producer, records, &mut outcome).await?;
    producer.commit().await.map_err(failed(UNSTORED))?;
    if outcome.deleted > 0 {
        tracing::warn!("{} waiting records of {log} were deleted unsent", outcome.deleted);
    }
    Ok(outcome)
}

/// Writes records to the target, and those that it refuses to the holding partition.
async fn produce(
    run: &Run<'_>,
    producer: &mut Transactional,
    held: Vec<Held>,
    outcome: &mut Outcome,
) -> Result<(), Error> {
    if held.is_empty() {
        return Ok(());
    }
    let Partition { log, orders, .. } = run.partition;
    let target = orders.target.as_ref().expect("only a partition with a target takes records");
    let Unpacked { mut records, attempts, has_compressed: compress } = held::unpack(held);
    let refused = producer.send(target, &records, compress).await;
    let refused = refused.map_err(failed("the target takes no records"))?;
    outcome.sent += (records.len() - refused.len()) as u64;
    outcome.refused += refused.len() as u64;
    let Some(first) = refused.first() else { return Ok(()) };
    let now_ms = now_ms();
    let most = refused.iter().map(|one| attempts[one.index]).max().unwrap_or(0);
    let retry_ms = held::retry_ms(most, now_ms);
    outcome.refusal = outcome.refusal.take().max(Some((retry_ms, first.reason.clone())));
    let again = Vec::from_iter(refused.iter().map(|one| {
        let record = std::mem::take(&mut records[one.index]);
        held::again(record, log.partition, (attempts[one.index], &one.reason), now_ms)
    }));
    let lost = producer.send(&log.topic, &again, compress).await;
    let lost = lost.map_err(failed("the holding topic takes no refused record back"))?.pop();
    lost.map_or(Ok(()), |one| Err(Error::Retry(one.reason)))
}
