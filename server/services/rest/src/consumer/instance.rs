//! One consumer instance: its subscription, its positions and its commits.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use corelog_client::nonblocking::member::{Event, Member, Subscription};
use corelog_client::nonblocking::{Caller, Client, EARLIEST, LATEST};
use corelog_http_listener::{ApiError, LogGate};
use tokio::sync::{Mutex, watch};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::positions::{Mode, Position, Positions};
use crate::admin::offsets::{self, Offsets, Partition};
use crate::admin::topics;
use crate::error::{self, Result, from_client};
use crate::media::Embedded;

/// How long a request waits for a rebalance to end.
const SETTLING: Duration = Duration::from_secs(30);

/// The time for an automatic commit, which must not use up the member's session.
const AUTO_COMMIT: Duration = Duration::from_secs(10);

/// The value of `auto.offset.reset`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reset {
    Earliest,
    Latest,
    Refuse,
}

/// The settings of an instance.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Config {
    pub(crate) format: Embedded,
    pub(crate) reset: Reset,
    pub(crate) auto_commits: bool,
    pub(crate) is_read_committed: bool,
    /// A response is sent as soon as it has more bytes.
    pub(crate) min_bytes: Option<usize>,
    /// How long records are gathered for a response.
    pub(crate) wait: Duration,
}

#[derive(Debug, Default)]
enum Membership {
    #[default]
    None,
    /// The task leaves the group when the sender is dropped.
    Running(watch::Sender<Subscription>, JoinHandle<()>),
    Deleted,
}

/// A consumer that lives between requests.
pub(crate) struct Instance {
    pub(crate) group: String,
    pub(crate) config: Config,
    pub(super) creator: Caller,
    pub(super) positions: watch::Sender<Positions>,
    client: Client,
    /// Held during a change of the subscription or assignment.
    membership: Mutex<Membership>,
    /// Held during a commit, so that an older one cannot overtake a newer one.
    committing: Mutex<()>,
}

impl Instance {
    pub(super) fn new(creator: Caller, client: Client, group: &str, config: Config) -> Instance {
        Instance {
            group: group.to_owned(),
            config,
            creator,
            positions: watch::Sender::new(Positions::default()),
            client,
            membership: Mutex::default(),
            committing: Mutex::default(),
        }
    }

    pub(super) fn update<T>(&self, change: impl FnOnce(&mut Positions) -> T) -> T {
        let mut result = None;
        self.positions.send_modify(|positions| result = Some(change(positions)));
        result.expect("the change has run")
    }

    pub(crate) fn topics(&self) -> BTreeSet<Arc<str>> {
        self.positions.borrow().topics.clone()
    }

    pub(crate) fn partitions(&self) -> BTreeSet<Partition> {
        self.positions.borrow().partitions().cloned().collect()
    }

    /// Replaces the subscription. The instance joins in the background.
    pub(crate) async fn subscribe(self: &Arc<Self>, subscription: Subscription) -> Result<()> {
        let mut membership = self.membership.lock().await;
        membership.check_alive()?;
        self.update(Positions::acknowledge);
        if let (Membership::Running(wishes, _), Subscription::Topics(new)) =
            (&*membership, &subscription)
            && matches!(&*wishes.borrow(), Subscription::Topics(old) if old == new)
        {
            return Ok(());
        }
        let topics = match &subscription {
            Subscription::Topics(topics) => topics.clone(),
            Subscription::Matching(_) => BTreeSet::new(),
        };
        self.update(|positions| positions.subscribe(topics))?;
        if let Membership::Running(wishes, _) = &*membership {
            wishes.send_replace(subscription);
        } else {
            let (wishes, receiver) = watch::channel(subscription);
            let task = tokio::spawn(Arc::clone(self).stay_in_group(receiver));
            *membership = Membership::Running(wishes, task);
        }
        Ok(())
    }

    pub(crate) async fn assign(self: &Arc<Self>, partitions: BTreeSet<Partition>) -> Result<()> {
        self.update(Positions::acknowledge);
        if partitions.is_empty() {
            self.release(false).await;
            return Ok(());
        }
        let membership = self.membership.lock().await;
        membership.check_alive()?;
        self.auto_commit().await;
        self.update(|positions| positions.assign(partitions))?;
        self.find_positions_soon();
        Ok(())
    }

    /// A release at the request of the client, which is then done with its records.
    pub(crate) async fn close(self: &Arc<Self>, is_deleted: bool) {
        self.update(Positions::acknowledge);
        self.release(is_deleted).await;
    }

    /// Gives up all partitions and leaves the group, even if the request is cancelled.
    pub(super) async fn release(self: &Arc<Self>, is_deleted: bool) {
        let this = Arc::clone(self);
        let task = tokio::spawn(async move {
            let mut membership = this.membership.lock().await;
            let is_deleted = is_deleted || matches!(*membership, Membership::Deleted);
            let after = if is_deleted { Membership::Deleted } else { Membership::None };
            if let Membership::Running(wishes, task) = std::mem::replace(&mut *membership, after) {
                drop(wishes);
                task.await.expect("the member's task is never aborted");
            } else {
                this.revoke().await;
            }
            this.update(Positions::clear);
        });
        task.await.expect("the task is never aborted");
    }

    async fn stay_in_group(self: Arc<Self>, mut wishes: watch::Receiver<Subscription>) {
        let first = wishes.borrow_and_update().clone();
        let mut member = Member::new(self.client.clone(), &self.group, first);
        loop {
            let event = tokio::select! {
                event = member.next() => event,
                changed = wishes.changed() => {
                    if changed.is_err() {
                        break;
                    }
                    member.subscribe(wishes.borrow_and_update().clone());
                    self.update(|positions| positions.fault = None);
                    Event::Revoked
                }
            };
            match event {
                Event::Assigned { generation, partitions, is_continuous } => {
                    self.update(|positions| {
                        positions.topics.clone_from(member.topics());
                        positions.rebalanced(generation, &partitions, is_continuous);
                    });
                    self.find_positions_soon();
                }
                Event::Revoked => self.revoke().await,
                Event::Lost => self.update(|positions| positions.lose(None)),
                Event::Failed(error) => {
                    let mut fault = from_client(error);
                    fault.message = format!("the instance cannot join its group: {fault}");
                    self.update(|positions| positions.lose(Some(fault)));
                }
            }
        }
        self.revoke().await;
        if let Err(error) = member.leave().await {
            tracing::debug!(%error, "a consumer instance could not leave its group");
        }
    }

    async fn revoke(&self) {
        self.update(Positions::revoke);
        self.commit_moved().await;
    }

    /// Commits what was acknowledged since the last commit, if the instance commits automatically.
    pub(super) async fn auto_commit(&self) {
        let is_rebalancing = self.positions.borrow().is_rebalancing();
        if !is_rebalancing {
            self.commit_moved().await;
        }
    }

    async fn commit_moved(&self) {
        static GATE: LogGate = LogGate::new();
        if !self.config.auto_commits {
            return;
        }
        let commit = Box::pin(self.commit_once(&self.client, Positions::to_auto_commit, false));
        let why = match timeout(AUTO_COMMIT, commit).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error.message,
            Err(late) => late.to_string(),
        };
        if GATE.opens() {
            tracing::warn!(group = ?self.group, ?why, "a consumer instance could not commit");
        }
    }

    /// Commits these offsets, or else the positions. Waits for a rebalance to end.
    pub(crate) async fn commit(&self, client: &Client, given: Option<Offsets>) -> Result<()> {
        let choose = |known: &Positions| given.clone().unwrap_or_else(|| known.to_commit());
        if given.is_none() {
            self.update(Positions::acknowledge);
        }
        let mut attempts = 1..;
        loop {
            self.settle().await?;
            let result = Box::pin(self.commit_once(client, choose, given.is_some())).await;
            let is_member = self.positions.borrow().mode == Mode::Subscribed;
            match result {
                // The member hears of a rebalance only with its next heartbeat.
                Err(error)
                    if error.code == error::ILLEGAL_STATE
                        && is_member
                        && attempts.next() < Some(5) =>
                {
                    sleep(Duration::from_millis(500)).await;
                }
                result => return result,
            }
        }
    }

    async fn commit_once(
        &self,
        client: &Client,
        choose: impl FnOnce(&Positions) -> Offsets,
        is_given: bool,
    ) -> Result<()> {
        let _turn = self.committing.lock().await;
        let (generation, chosen) = {
            let positions = self.positions.borrow();
            (positions.generation().clone(), choose(&positions))
        };
        if !chosen.is_empty() {
            offsets::commit(client, &self.group, &generation, &chosen, is_given).await?;
        }
        self.update(|positions| match is_given {
            true => positions.overridden(&chosen),
            false => positions.committed(&chosen),
        });
        Ok(())
    }

    /// Waits until no rebalance is under way.
    async fn settle(&self) -> Result<()> {
        let mut changes = self.positions.subscribe();
        let settled = changes.wait_for(|state| !state.is_rebalancing() || state.fault.is_some());
        match timeout(SETTLING, settled).await {
            Ok(Ok(state)) => state.fault.clone().map_or(Ok(()), Err),
            _ => Err(ApiError::new(error::ILLEGAL_STATE, "the group is rebalancing; try again")),
        }
    }

    /// Moves to offsets, and to the first records at or after times. [`EARLIEST`] and [`LATEST`]
    /// are times, too.
    pub(crate) async fn seek(
        &self,
        client: &Client,
        mut offsets: BTreeMap<Partition, i64>,
        times: BTreeMap<i64, BTreeSet<Partition>>,
    ) -> Result<()> {
        self.settle().await?;
        self.positions.borrow().check_owns(times.values().flatten())?;
        for (time, partitions) in times {
            let named = Vec::from_iter(partitions.iter().map(|(topic, index)| (&**topic, *index)));
            for &(topic, index) in &named {
                if !topics::has_partition(client, topic, index).await? {
                    let message = format!("there is no partition {topic}-{index}");
                    return Err(ApiError::new(error::PARTITION_NOT_FOUND, message));
                }
            }
            let found = topics::positions(client, &named, time).await?;
            offsets.extend(partitions.into_iter().zip(found));
        }
        self.update(|positions| positions.seek(&offsets))
    }

    /// With `latest`, the instance gets every record that follows its assignment.
    fn find_positions_soon(self: &Arc<Self>) {
        let this = Arc::clone(self);
        // A read looks again, and reports the error.
        tokio::spawn(async move { this.find_positions(&this.client).await.ok() });
    }

    /// Looks up the unknown positions in partitions that exist.
    pub(super) async fn find_positions(&self, client: &Client) -> Result<()> {
        let (epoch, readable) = {
            let positions = self.positions.borrow();
            (positions.epoch(), positions.readable())
        };
        let (mut unknown, mut uncommitted) = (BTreeSet::new(), BTreeSet::new());
        for (partition, position) in readable {
            let list = match position {
                Position::At(_) => continue,
                Position::Committed => &mut unknown,
                Position::OutOfRange => &mut uncommitted,
            };
            if topics::has_partition(client, &partition.0, partition.1).await? {
                list.insert(partition);
            }
        }
        if !unknown.is_empty() {
            let committed = Box::pin(offsets::committed(client, &self.group, &unknown)).await?;
            for (partition, (offset, _)) in committed {
                self.update(|positions| positions.found(epoch, &partition, offset, true));
                unknown.remove(&partition);
            }
        }
        uncommitted.append(&mut unknown);
        let named = Vec::from_iter(uncommitted.iter().map(|(topic, index)| (&**topic, *index)));
        let time = match (self.config.reset, named.first()) {
            (_, None) => return Ok(()),
            (Reset::Earliest, _) => EARLIEST,
            (Reset::Latest, _) => LATEST,
            (Reset::Refuse, Some((topic, index))) => {
                let message = format!(
                    "the group has no valid offset in {topic}-{index}, and auto.offset.reset is \
                     `none`; POST one to this instance's /positions"
                );
                return Err(ApiError::new(error::ILLEGAL_STATE, message));
            }
        };
        let found = topics::offsets(client, &named, time).await?;
        for (partition, offset) in uncommitted.iter().zip(found) {
            self.update(|positions| positions.found(epoch, partition, offset, false));
        }
        Ok(())
    }
}

impl Membership {
    fn check_alive(&self) -> Result<()> {
        match self {
            Membership::Deleted => {
                Err(ApiError::new(error::INSTANCE_NOT_FOUND, "the consumer instance was deleted"))
            }
            Membership::None | Membership::Running(..) => Ok(()),
        }
    }
}
