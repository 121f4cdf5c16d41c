//! Where the shards and the index's thread meet. Only the thread ever waits for the index's lock.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError, RwLock, RwLockWriteGuard};
use std::time::{Duration, Instant};

use corelog_core::finding::Finding;
use corelog_core::record::schema_ids::SchemaId;
use corelog_kafka::{CatchUp, SchemaIndex, SchemaLookup, Subjects};
use corelog_registry::index::{self, Index};
use tokio::sync::watch;

/// How long the index may be behind before batches are refused without a wait. Waiting requests
/// hold memory that other topics need, so all of them share one deadline.
const PATIENCE: Duration = Duration::from_secs(3);

/// The index, and the rounds in which it reads.
#[derive(Default)]
pub(super) struct SharedIndex {
    /// `None` until the topic has been read to its end.
    index: RwLock<Option<Index>>,
    /// Held for a few instructions only.
    rounds: Mutex<Rounds>,
    wanted: Condvar,
    /// The latest round that has reached the end of the topic.
    completed: watch::Sender<u64>,
}

#[derive(Default)]
struct Rounds {
    begun: u64,
    /// Whether a shard waits for the next round.
    is_wanted: bool,
    /// Since when a round is wanted, or rounds fail, without one being completed.
    behind_since: Option<Instant>,
    /// Why the latest round has failed.
    failure: Option<String>,
}

impl SharedIndex {
    fn rounds(&self) -> MutexGuard<'_, Rounds> {
        self.rounds.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The index, for a change that must be short.
    pub(super) fn write(&self) -> RwLockWriteGuard<'_, Option<Index>> {
        self.index.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Begins a round when a shard wants one, or else after `pause`. Returns the round's number.
    pub(super) fn begin_round(&self, pause: Duration) -> u64 {
        let woken = self.wanted.wait_timeout_while(self.rounds(), pause, |all| !all.is_wanted);
        let (mut rounds, _) = woken.unwrap_or_else(PoisonError::into_inner);
        rounds.is_wanted = false;
        rounds.begun += 1;
        rounds.begun
    }

    /// Ends the wait of the shards that have asked before this round began.
    pub(super) fn complete(&self, round: u64) {
        let mut rounds = self.rounds();
        (rounds.behind_since, rounds.failure) = (rounds.is_wanted.then(Instant::now), None);
        drop(rounds);
        self.completed.send_replace(round);
    }

    /// Whether a shard may wait for the round under way, or the latest round has failed.
    pub(super) fn is_behind(&self) -> bool {
        self.rounds().behind_since.is_some()
    }

    pub(super) fn fail(&self, why: String) {
        let mut rounds = self.rounds();
        rounds.behind_since.get_or_insert_with(Instant::now);
        rounds.failure = Some(why);
    }

    /// Forgets a failure that no topic suffers from, and waits until a shard wants a round.
    pub(super) fn rest(&self) {
        let mut rounds = self.rounds();
        if !rounds.is_wanted {
            (rounds.behind_since, rounds.failure) = (None, None);
        }
        drop(self.wanted.wait_while(rounds, |rounds| !rounds.is_wanted));
    }

    /// A fault, once batches are refused because the index is behind.
    pub(super) fn finding(&self) -> Option<Finding> {
        let rounds = self.rounds();
        rounds.behind_since.filter(|since| since.elapsed() >= PATIENCE)?;
        let failure = rounds.failure.clone();
        drop(rounds);
        let why = failure.as_deref().unwrap_or("reading takes long");
        Some(Finding::fault(
            "schema_index_behind",
            format!(
                "schema validation has not caught up with the topic _schemas, so batches with \
                 schemas that it has not read are refused with a retriable error: {why}"
            ),
            "see that _schemas has a leader and that this node may read the topic; or set \
             confluent.key.schema.validation and confluent.value.schema.validation to false",
        ))
    }
}

impl SchemaIndex for SharedIndex {
    fn find(&self, id: SchemaId, subjects: &Subjects) -> SchemaLookup {
        let Ok(index) = self.index.try_read() else { return SchemaLookup::Updating };
        let Some(index) = index.as_ref() else { return SchemaLookup::Unloaded };
        let id = match id {
            SchemaId::Id(id) => index::SchemaId::Id(id),
            SchemaId::Guid(guid) => index::SchemaId::Guid(guid),
        };
        let is_found = match subjects {
            Subjects::Exactly(subject) => index.contains(subject, id),
            Subjects::RecordNames(prefix) => {
                index.contains_by_name(prefix, id, |one| subjects.contains(one))
            }
        };
        if is_found { SchemaLookup::Found } else { SchemaLookup::Missing }
    }

    fn is_empty(&self) -> bool {
        self.index.try_read().is_ok_and(|index| index.as_ref().is_some_and(Index::is_empty))
    }

    fn catch_up(&self) -> CatchUp {
        let mut rounds = self.rounds();
        // The round under way may have looked for the end of the topic already.
        let round = rounds.begun + 1;
        let waited = rounds.behind_since.get_or_insert_with(Instant::now).elapsed();
        rounds.is_wanted = true;
        drop(rounds);
        self.wanted.notify_one();
        let mut completed = self.completed.subscribe();
        let done = async move {
            let is_open = completed.wait_for(|completed| *completed >= round).await.is_ok();
            assert!(is_open, "the index outlives the shards");
        };
        let patience_ms = PATIENCE.saturating_sub(waited).as_millis() as u64;
        CatchUp { done: Box::pin(done), patience_ms }
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use super::*;

    fn is_done(wait: &mut CatchUp) -> bool {
        wait.done.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    #[test]
    fn only_a_round_that_begins_later_ends_a_wait() {
        let shared = SharedIndex::default();
        let earlier = shared.begin_round(Duration::ZERO);
        let mut waits = [shared.catch_up(), shared.catch_up()];
        shared.complete(earlier);
        assert!(!waits.iter_mut().any(is_done));
        shared.begin_round(Duration::ZERO);
        shared.fail("no leader".to_owned());
        assert!(!waits.iter_mut().any(is_done));
        shared.complete(shared.begin_round(Duration::ZERO));
        assert!(waits.iter_mut().all(is_done));
    }

    #[test]
    fn an_index_that_stays_behind_is_reported_and_not_waited_for() {
        let shared = SharedIndex::default();
        assert_eq!(shared.finding(), None);
        shared.fail("no leader".to_owned());
        shared.rounds().behind_since = Instant::now().checked_sub(PATIENCE);
        assert!(shared.finding().is_some_and(|found| found.problem.ends_with("no leader")));
        assert_eq!(shared.catch_up().patience_ms, 0);
        shared.complete(shared.begin_round(Duration::ZERO));
        assert_eq!(shared.finding(), None);
    }

    #[test]
    fn a_lookup_never_waits_for_the_thread() {
        let shared = SharedIndex::default();
        let find = || shared.find(SchemaId::Id(1), &Subjects::Exactly("t-value".to_owned()));
        assert_eq!(find(), SchemaLookup::Unloaded);
        let mut index = shared.write();
        *index = Some(Index::default());
        assert_eq!(find(), SchemaLookup::Updating);
        drop(index);
        assert_eq!(find(), SchemaLookup::Missing);
    }
}
