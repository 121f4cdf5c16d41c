//! A consumer of a share group (KIP-932). It has no thread and reads no clock: its caller polls.
//!
//! - `delivery`: acquired records, and acknowledgements that wait to be sent
//! - `membership`: heartbeats, the assignment and its leaders
//! - `session`: the share session with one leader

mod delivery;
mod membership;
mod session;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::thread;
use std::time::{Duration, Instant};

use super::cluster::Cluster;
use super::retries::Retries;
use crate::failure::{Cause, Failure, Fault};
pub use delivery::{Acknowledgement, Acquired, Delivery};
use membership::Membership;
use session::{Limits, Receipts, Session};

/// The longest wait at one of several leaders, since another may get records meanwhile.
const TURN: Duration = Duration::from_millis(50);
/// Kafka's default, until a broker has told its own.
const LOCK_DURATION: Duration = Duration::from_secs(30);

/// What a [`ShareConsumer`] asks for.
#[derive(Clone, Debug)]
pub struct ShareOptions {
    /// The share group.
    pub group: String,
    /// The topics to subscribe to.
    pub topics: Vec<String>,
    /// Records in one poll.
    pub max_records: i32,
    /// Whether `max_records` is a strict limit. Otherwise, and before Kafka 4.2, brokers round it
    /// up to the end of a batch.
    pub is_exact: bool,
    /// Bytes of batches in one poll (`fetch.max.bytes`). The first batch may be larger.
    pub max_bytes: i32,
    /// How long a poll waits for records.
    pub max_wait: Duration,
}

impl ShareOptions {
    /// Kafka's default for `max_bytes`.
    pub const MAX_BYTES: i32 = 50 << 20;
}

/// One member of a share group.
#[derive(Debug)]
pub struct ShareConsumer<E = Failure> {
    cluster: Cluster<E>,
    options: ShareOptions,
    membership: Membership,
    /// By leader.
    sessions: BTreeMap<i32, Session>,
    receipts: Receipts,
    retries: Retries,
    /// Polls so far. The leaders take turns.
    turn: usize,
    /// Polls without records in a row.
    empty_polls: usize,
    lock_duration: Duration,
}

impl<E: Fault> ShareConsumer<E> {
    /// The first poll joins the group.
    pub fn new(cluster: Cluster<E>, options: ShareOptions) -> ShareConsumer<E> {
        ShareConsumer {
            membership: Membership::new(&options.group, &options.topics),
            retries: Retries::of_records(&cluster),
            cluster,
            options,
            sessions: BTreeMap::new(),
            receipts: Receipts::default(),
            turn: 0,
            empty_polls: 0,
            lock_duration: LOCK_DURATION,
        }
    }

    /// Sends the waiting acknowledgements, and acquires records from the next leader. It asks only
    /// one, so that no lock runs while another leader waits for records.
    pub fn poll(&mut self, now: Instant) -> Result<Vec<Delivery>, E> {
        self.heartbeat(now)?;
        let mut deliveries = Vec::new();
        match self.fetch(now, &mut deliveries) {
            Ok(true) => self.retries.reset(),
            Ok(false) => thread::sleep(self.options.max_wait.min(TURN)),
            Err(failure) if self.passes(&failure) => {
                self.membership.distrust_leaders();
                if deliveries.is_empty() {
                    self.retries.pause(&mut self.cluster, failure)?;
                }
            }
            Err(failure) => return Err(failure),
        }
        self.empty_polls = if deliveries.is_empty() { self.empty_polls + 1 } else { 0 };
        Ok(deliveries)
    }

    /// Whether there was a leader to ask. An error of one partition leaves the others' deliveries.
    fn fetch(&mut self, now: Instant, deliveries: &mut Vec<Delivery>) -> Result<bool, E> {
        self.membership.find_leaders(&mut self.cluster, now)?;
        let leaders = self.membership.leaders();
        self.turn = self.turn.wrapping_add(1);
        let next = leaders.iter().nth(self.turn % leaders.len().max(1));
        // The next fetch carries its leader's acknowledgements; the others cannot wait for a turn.
        self.sessions.retain(|leader, session| {
            let stays = leaders.contains_key(leader);
            if !stays {
                session.close(&mut self.cluster, &mut self.receipts);
            } else if next.is_none_or(|(next, wanted)| next != leader || !session.has(wanted)) {
                session.commit(&mut self.cluster, &mut self.receipts);
            }
            stays
        });
        let Some((&leader, wanted)) = next else { return Ok(false) };
        let ShareOptions { max_records, is_exact, max_bytes, max_wait, .. } = self.options;
        let max_wait = match leaders.len() {
            1 => max_wait,
            count if self.empty_polls < count => Duration::ZERO,
            _ => max_wait.min(TURN),
        };
        let identity = self.membership.identity();
        let session = self.sessions.entry(leader).or_insert_with(|| Session::new(leader, identity));
        let limits = Limits { max_records, is_exact, max_bytes, max_wait };
        let fetched = session.fetch(&mut self.cluster, wanted, limits, &mut self.receipts)?;
        self.lock_duration = fetched.lock_duration.unwrap_or(self.lock_duration);
        *deliveries = fetched.deliveries;
        fetched.failure.map_or(Ok(true), |failure| Err(failure.into()))
    }

    /// A single node, too, loses sessions and loads the state of partitions.
    fn passes(&self, failure: &E) -> bool {
        matches!(failure.cause(), Cause::Code(code) if code.retriable())
            || self.cluster.is_transient(failure)
    }

    /// Sends a heartbeat if one is due. A caller that works long between polls calls this.
    pub fn heartbeat(&mut self, now: Instant) -> Result<(), E> {
        self.membership.heartbeat(&mut self.cluster, now)
    }

    /// Notes the acknowledgement of the acquired ones among `offsets`, each of which gets only one.
    /// The next poll, commit or close sends it.
    pub fn acknowledge(
        &mut self,
        delivery: &Delivery,
        offsets: RangeInclusive<i64>,
        kind: Acknowledgement,
    ) {
        if let Some(session) = self.sessions.get_mut(&delivery.leader) {
            session.acknowledge(delivery, offsets, kind);
        }
    }

    /// The same for a whole delivery.
    pub fn acknowledge_all(&mut self, delivery: &Delivery, kind: Acknowledgement) {
        self.acknowledge(delivery, 0..=i64::MAX, kind);
    }

    /// Sends the waiting acknowledgements now.
    ///
    /// # Errors
    /// That of [`ShareConsumer::take_refusal`]. The consumer remains usable.
    pub fn commit(&mut self) -> Result<(), E> {
        for session in self.sessions.values_mut() {
            session.commit(&mut self.cluster, &mut self.receipts);
        }
        self.take_refusal().map_or(Ok(()), |refusal| Err(refusal.into()))
    }

    /// Restarts the locks of the acquired ones among `offsets`.
    pub fn renew(&mut self, delivery: &Delivery, offsets: RangeInclusive<i64>) -> Result<(), E> {
        match self.sessions.get_mut(&delivery.leader) {
            Some(session) => Ok(session.renew(&mut self.cluster, delivery, offsets)?),
            None => Ok(()),
        }
    }

    /// Sends the waiting acknowledgements, releases all other records, and leaves the group.
    ///
    /// # Errors
    /// That of [`ShareConsumer::take_refusal`], or the coordinator's.
    pub fn close(&mut self) -> Result<(), E> {
        for mut session in std::mem::take(&mut self.sessions).into_values() {
            session.close(&mut self.cluster, &mut self.receipts);
        }
        let left = self.membership.leave(&mut self.cluster);
        self.take_refusal().map_or(left, |refusal| Err(refusal.into()))
    }

    /// Why an acknowledgement was not confirmed, since the last call. Its records may be delivered
    /// again.
    pub fn take_refusal(&mut self) -> Option<Failure> {
        self.receipts.refusal.take()
    }

    /// The offsets whose acknowledgement a broker has confirmed.
    pub fn confirmed(&self) -> u64 {
        self.receipts.confirmed
    }

    /// Whether the member has no partition with a leader, although one of its topics may exist.
    pub fn awaits_assignment(&self) -> bool {
        self.membership.leaders().is_empty() && !self.membership.lacks_topics()
    }

    /// How long an acquired record stays locked.
    pub fn lock_duration(&self) -> Duration {
        self.lock_duration
    }

    /// Changes the limit of the next polls.
    pub fn set_max_records(&mut self, max_records: i32) {
        self.options.max_records = max_records;
    }
}
