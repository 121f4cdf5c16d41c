//! Repeats attempts, for as long as the context allows.

use std::thread;
use std::time::{Duration, Instant};

use super::cluster::Cluster;
use crate::connection::Connection;
use crate::failure::Fault;
use crate::retry::{is_transient, leaves_doubt, pause_after, suggests_stale_metadata};
use crate::topic::{Topic, by_leader};

/// On a single node: five seconds in all.
const TRIES: u32 = 55;

const FIRST_WARNING: Duration = Duration::from_secs(10);
const NEXT_WARNING: Duration = Duration::from_secs(60);

/// A broker that has not yet taken over a lost one's coordinators omits them without an error.
const TAKEOVER: Duration = Duration::from_secs(1);

/// The failures since the last success.
#[derive(Debug)]
pub struct Retries {
    patience: Duration,
    failures: u32,
    since: Option<Instant>,
    /// When the current attempt began.
    began: Instant,
}

impl Retries {
    fn new(patience: Duration) -> Retries {
        Retries { patience, failures: 0, since: None, began: Instant::now() }
    }

    /// For records that are written or read.
    pub fn of_records<E>(cluster: &Cluster<E>) -> Retries {
        Retries::new(cluster.context.records_patience)
    }

    /// Something worked: failures from now on are new ones.
    pub fn reset(&mut self) {
        *self = Retries::new(self.patience);
    }

    /// Waits a moment.
    ///
    /// # Errors
    /// `failure`, when it is time to give up.
    pub fn pause<E: Fault>(&mut self, cluster: &mut Cluster<E>, failure: E) -> Result<(), E> {
        (cluster.context.retry)(format_args!("{failure}"));
        self.failures += 1;
        let is_over = match cluster.has_several_brokers() {
            true => self.since.get_or_insert_with(Instant::now).elapsed() > self.patience,
            false => self.failures > TRIES,
        };
        if is_over {
            return Err(failure);
        }
        if suggests_stale_metadata(self.failures, self.began.elapsed()) {
            cluster.suspect();
        }
        thread::sleep(pause_after(self.failures - 1));
        self.began = Instant::now();
        Ok(())
    }

    /// Waits a moment, and looks up the topic's leaders again. No leader epoch goes back.
    pub fn refresh<E: Fault>(
        &mut self,
        cluster: &mut Cluster<E>,
        known: &Topic,
        mut failure: E,
    ) -> Result<Topic, E> {
        loop {
            self.pause(cluster, failure)?;
            match cluster.topic(&known.name) {
                Err(next) if cluster.is_transient(&next) => failure = next,
                Err(next) => return Err(next),
                Ok(mut found) => {
                    if found.keep_later(known) {
                        cluster.suspect();
                    }
                    return Ok(found);
                }
            }
        }
    }
}

impl<E: Fault> Cluster<E> {
    /// Whether a later attempt may succeed.
    pub fn is_transient(&self, failure: &E) -> bool {
        is_transient(failure.cause(), self.has_several_brokers())
    }

    /// The topic with the leaders that the next broker knows, if it responds. A deposed leader
    /// that is cut off from the controllers returns empty fetches, and no error.
    pub fn cross_check(&mut self, known: Topic) -> Topic {
        if !self.has_several_brokers() {
            return known;
        }
        self.suspect();
        match self.find_topic(&known.name) {
            Ok(Some(mut found)) if found.id == known.id => {
                found.keep_later(&known);
                found
            }
            _ => known,
        }
    }

    /// Repeats an attempt that does no harm if it takes effect twice.
    pub fn retrying<T>(
        &mut self,
        attempt: impl FnMut(&mut Cluster<E>) -> Result<T, E>,
    ) -> Result<T, E> {
        self.retrying_for(self.context.request_patience, attempt)
    }

    /// The same for a step of a long command, which should outlast a restart of the cluster.
    pub fn persisting<T>(
        &mut self,
        mut attempt: impl FnMut(&mut Cluster<E>) -> Result<T, E>,
    ) -> Result<T, E> {
        let mut warn_at = Instant::now() + FIRST_WARNING;
        self.retrying_for(self.context.long_patience, |cluster| {
            attempt(cluster).inspect_err(|failure| {
                if Instant::now() > warn_at && cluster.is_transient(failure) {
                    (cluster.context.warn)(format_args!("still retrying: {failure}"));
                    warn_at = Instant::now() + NEXT_WARNING;
                }
            })
        })
    }

    fn retrying_for<T>(
        &mut self,
        patience: Duration,
        mut attempt: impl FnMut(&mut Cluster<E>) -> Result<T, E>,
    ) -> Result<T, E> {
        self.discover()?;
        let mut retries = Retries::new(patience);
        loop {
            match attempt(self) {
                Err(failure) if self.is_transient(&failure) => retries.pause(self, failure)?,
                done => return done,
            }
        }
    }

    /// Repeats a change that fails with `is_done` once it has taken effect. `None` if an earlier
    /// attempt, whose response was lost, has made it.
    pub fn changing<T>(
        &mut self,
        is_done: impl Fn(&E) -> bool,
        mut attempt: impl FnMut(&mut Cluster<E>) -> Result<T, E>,
    ) -> Result<Option<T>, E> {
        let mut is_in_doubt = false;
        self.retrying(|cluster| match attempt(cluster) {
            Err(failure) if is_in_doubt && is_done(&failure) => Ok(None),
            Err(failure) => {
                is_in_doubt |= leaves_doubt(failure.cause());
                Err(failure)
            }
            Ok(done) => Ok(Some(done)),
        })
    }

    /// Asks every broker. After a failure it asks all again, since they inherit a lost one's share.
    pub fn ask_all<T>(
        &mut self,
        ask: impl Fn(&mut Cluster<E>, i32) -> Result<T, E>,
    ) -> Result<Vec<T>, E> {
        let mut has_failed = false;
        self.retrying(|cluster| {
            let round = |cluster: &mut Cluster<E>| -> Result<Vec<T>, E> {
                cluster.brokers()?.into_iter().map(|node| ask(cluster, node)).collect()
            };
            let mut result = round(cluster);
            if result.is_ok() && has_failed && cluster.has_several_brokers() {
                thread::sleep(TAKEOVER);
                result = round(cluster);
            }
            has_failed |= result.is_err();
            result
        })
    }

    /// Asks the leader of each of these partitions, and asks again where a leader has changed.
    pub fn ask_leaders(
        &mut self,
        topic: &Topic,
        partitions: &[i32],
        mut ask: impl FnMut(&mut Connection, &[i32]) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut retries = Retries::new(self.context.request_patience);
        let mut refreshed = None;
        loop {
            let current = refreshed.as_ref().unwrap_or(topic);
            let leaders = by_leader(current, partitions.iter().copied(), |index| *index);
            let result = leaders.map_err(E::from).and_then(|leaders| {
                leaders.iter().try_for_each(|(leader, some)| ask(self.broker(*leader)?, some))
            });
            match result {
                Err(failure) if self.is_transient(&failure) => {
                    refreshed = Some(retries.refresh(self, current, failure)?);
                }
                done => return done,
            }
        }
    }
}
