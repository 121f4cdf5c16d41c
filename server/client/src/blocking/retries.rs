//! Decides which failures are retried, and for how long.
//!
//! With several brokers, broken connections and Kafka's retriable errors pass when another broker
//! takes over. A single node has no such broker, so they end the command.

use std::thread;
use std::time::{Duration, Instant};

use corelog_client::ClientError;
use corelog_wire::error_code::ErrorCode;

use super::cluster::{Cluster, Topic, by_leader};
use super::connection::Connection;
use crate::failure::Failure;
use crate::progress;

const PAUSE: Duration = Duration::from_millis(100);
/// On a single node: five seconds in all.
const TRIES: u32 = 50;

/// In a cluster: longer than the election of a controller and a broker's session together.
const REQUEST_PATIENCE: Duration = Duration::from_secs(30);
/// For `produce` and `consume`: Kafka's `delivery.timeout.ms`.
const RECORDS_PATIENCE: Duration = Duration::from_secs(120);
/// For a step of a long command.
const LONG_PATIENCE: Duration = Duration::from_secs(600);
const FIRST_WARNING: Duration = Duration::from_secs(10);
const NEXT_WARNING: Duration = Duration::from_secs(60);

/// A broker that has not yet taken over a lost one's coordinators omits them without an error.
const TAKEOVER: Duration = Duration::from_secs(1);

/// An attempt that fails after this long has probably waited for servers that its broker cannot
/// reach.
const SLOW_ATTEMPT: Duration = Duration::from_secs(1);
/// Of quick failures, so many in a row make the metadata suspect.
const FAILURES_PER_BROKER: u32 = 10;

/// The failures since the last success.
#[derive(Debug)]
pub(crate) struct Retries {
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

    pub(crate) fn of_records() -> Retries {
        Retries::new(RECORDS_PATIENCE)
    }

    /// Something worked: failures from now on are new ones.
    pub(crate) fn reset(&mut self) {
        *self = Retries::new(self.patience);
    }

    /// Waits a moment.
    ///
    /// # Errors
    /// `failure`, when it is time to give up.
    pub(crate) fn pause(&mut self, cluster: &mut Cluster, failure: Failure) -> Result<(), Failure> {
        progress::set(format_args!("trying again: {failure}"));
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
        thread::sleep(PAUSE);
        self.began = Instant::now();
        Ok(())
    }

    /// Waits a moment, and looks up the topic's leaders again. No leader epoch goes back.
    pub(crate) fn refresh(
        &mut self,
        cluster: &mut Cluster,
        known: &Topic,
        mut failure: Failure,
    ) -> Result<Topic, Failure> {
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

impl Cluster {
    /// Whether a later attempt may succeed.
    pub(crate) fn is_transient(&self, failure: &Failure) -> bool {
        is_transient(failure, self.has_several_brokers())
    }

    /// The topic with the leaders that the next broker knows, if it responds. A deposed leader
    /// that is cut off from the controllers returns empty fetches, and no error.
    pub(crate) fn cross_check(&mut self, known: Topic) -> Topic {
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
    pub(crate) fn retrying<T>(
        &mut self,
        attempt: impl FnMut(&mut Cluster) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        self.retrying_for(REQUEST_PATIENCE, attempt)
    }

    /// The same for a step of a long command, which should outlast a restart of the cluster.
    pub(crate) fn persisting<T>(
        &mut self,
        mut attempt: impl FnMut(&mut Cluster) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut warn_at = Instant::now() + FIRST_WARNING;
        self.retrying_for(LONG_PATIENCE, |cluster| {
            attempt(cluster).inspect_err(|failure| {
                if Instant::now() > warn_at && cluster.is_transient(failure) {
                    progress::note(format_args!("warning: still retrying: {failure}"));
                    warn_at = Instant::now() + NEXT_WARNING;
                }
            })
        })
    }

    fn retrying_for<T>(
        &mut self,
        patience: Duration,
        mut attempt: impl FnMut(&mut Cluster) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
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
    pub(crate) fn changing<T>(
        &mut self,
        is_done: impl Fn(&Failure) -> bool,
        mut attempt: impl FnMut(&mut Cluster) -> Result<T, Failure>,
    ) -> Result<Option<T>, Failure> {
        let mut is_in_doubt = false;
        self.retrying(|cluster| match attempt(cluster) {
            Err(failure) if is_in_doubt && is_done(&failure) => Ok(None),
            Err(failure) => {
                is_in_doubt |= leaves_doubt(&failure);
                Err(failure)
            }
            Ok(done) => Ok(Some(done)),
        })
    }

    /// Asks every broker. After a failure it asks all again, since they inherit a lost one's share.
    pub(crate) fn ask_all<T>(
        &mut self,
        ask: impl Fn(&mut Cluster, i32) -> Result<T, Failure>,
    ) -> Result<Vec<T>, Failure> {
        let mut has_failed = false;
        self.retrying(|cluster| {
            let round = |cluster: &mut Cluster| -> Result<Vec<T>, Failure> {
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
    pub(crate) fn ask_leaders(
        &mut self,
        topic: &Topic,
        partitions: &[i32],
        mut ask: impl FnMut(&mut Connection, &[i32]) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut retries = Retries::new(REQUEST_PATIENCE);
        let mut refreshed = None;
        loop {
            let current = refreshed.as_ref().unwrap_or(topic);
            let leaders = by_leader(current, partitions.iter().copied(), |index| *index);
            let result = leaders.and_then(|leaders| {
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

/// A broker that is cut off from the controllers keeps naming the old leaders.
fn suggests_stale_metadata(failures: u32, last_attempt: Duration) -> bool {
    last_attempt > SLOW_ATTEMPT || failures.is_multiple_of(FAILURES_PER_BROKER)
}

pub(crate) fn is_transient(failure: &Failure, has_several_brokers: bool) -> bool {
    use ErrorCode::{
        ConcurrentTransactions, CoordinatorLoadInProgress, CoordinatorNotAvailable, NotCoordinator,
    };
    match failure {
        Failure::Refused {
            code:
                ConcurrentTransactions
                | CoordinatorLoadInProgress
                | CoordinatorNotAvailable
                | NotCoordinator,
            ..
        } => true,
        _ if !has_several_brokers => false,
        Failure::Refused { code, .. } => code.retriable(),
        Failure::Client(error) => is_outage(error),
        Failure::NoQuorum(_) => true,
        // The second: from a broker that does not know yet that the topic has grown.
        Failure::NoLeader { .. } | Failure::NoPartition { .. } => true,
        _ => false,
    }
}

fn is_outage(error: &ClientError) -> bool {
    use ClientError::{Advertised, NotAnAddress, NotKafka, Request, Versions};
    match error {
        Advertised { error, .. } => is_outage(error),
        NotAnAddress(_) | NotKafka { .. } | Versions { .. } | Request { .. } => false,
        _ => !error.is_security_failure(),
    }
}

/// Whether the request may have taken effect.
fn leaves_doubt(failure: &Failure) -> bool {
    use ClientError::{Closed, Io, Silent};
    use ErrorCode::{NotController, NotCoordinator, RequestTimedOut};
    matches!(
        failure,
        Failure::Client(Closed { .. } | Io { .. } | Silent { .. })
            | Failure::Refused { code: NotController | NotCoordinator | RequestTimedOut, .. }
    )
}

#[cfg(test)]
mod tests {
    use corelog_wire::api::ApiKey;

    use super::*;

    #[test]
    fn one_slow_failure_or_ten_quick_ones_change_the_broker() {
        for (failures, ms, expected) in
            [(1, 5, false), (9, 900, false), (10, 5, true), (11, 5, false), (1, 5_000, true)]
        {
            let found = suggests_stale_metadata(failures, Duration::from_millis(ms));
            assert_eq!(found, expected, "{failures} {ms}");
        }
    }

    #[test]
    fn only_a_cluster_outlasts_the_loss_of_a_broker() {
        let refused = |code| Failure::Refused { what: String::new(), code, message: None };
        let advertised = |error| ClientError::Advertised {
            node: 1,
            address: String::new(),
            error: Box::new(error),
        };
        let address = String::new;
        // Transient on a single node, transient in a cluster, in doubt.
        for (failure, expected) in [
            (refused(ErrorCode::CoordinatorLoadInProgress), [true, true, false]),
            (refused(ErrorCode::NotCoordinator), [true, true, true]),
            (refused(ErrorCode::NotLeaderOrFollower), [false, true, false]),
            (refused(ErrorCode::RequestTimedOut), [false, true, true]),
            (refused(ErrorCode::InvalidConfig), [false; 3]),
            (Failure::NoLeader { topic: address(), partition: 0 }, [false, true, false]),
            (Failure::NoTopic(address()), [false; 3]),
            (
                ClientError::Closed { address: address(), api: ApiKey::Fetch }.into(),
                [false, true, true],
            ),
            (advertised(ClientError::Refused { address: address() }).into(), [false, true, false]),
            (advertised(ClientError::NotAnAddress(address())).into(), [false; 3]),
            (ClientError::Tls { address: address(), why: String::new() }.into(), [false; 3]),
            (
                advertised(ClientError::Authentication { address: address(), why: String::new() })
                    .into(),
                [false; 3],
            ),
        ] {
            let found = [
                is_transient(&failure, false),
                is_transient(&failure, true),
                leaves_doubt(&failure),
            ];
            assert_eq!(found, expected, "{failure}");
        }
    }
}
