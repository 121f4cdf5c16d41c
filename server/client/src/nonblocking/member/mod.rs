//! A member of a consumer group: the classic protocol with the `range` assignor.
//!
//! The member sends requests only while its owner awaits [`Member::next`].

mod assignor;
mod machine;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use corelog_coordinator::group::embedded::{self, Named};
use corelog_wire::api::Request;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::heartbeat::HeartbeatRequest;
use corelog_wire::messages::join_group::{
    JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse,
};
use corelog_wire::messages::leave_group::{LeaveGroupRequest, MemberIdentity};
use corelog_wire::messages::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use corelog_wire::text::Str;
use tokio::time::{Instant, sleep};

use super::client::Client;
use super::error::Error;
use super::routing::Target;
use assignor::Subscriber;
pub use machine::Generation;
use machine::{Machine, Verdict};

const SESSION: Duration = Duration::from_secs(20);
const REBALANCE: Duration = Duration::from_secs(60);
const HEARTBEAT: Duration = Duration::from_secs(1);
/// The time between two looks for new topics and partitions.
const REFRESH: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_millis(200);
const PROTOCOL_TYPE: &str = "consumer";
const ASSIGNOR: &str = "range";

type Topics = BTreeSet<Arc<str>>;
/// The number of partitions of each topic that exists.
type Counts = BTreeMap<Arc<str>, i32>;

/// The topics that a member reads.
#[derive(Clone)]
pub enum Subscription {
    /// These topics, whose names must be valid.
    Topics(Topics),
    /// Every topic with a matching name, except internal ones.
    Matching(Arc<dyn Fn(&str) -> bool + Send + Sync>),
}

impl fmt::Debug for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subscription::Topics(topics) => topics.fmt(f),
            Subscription::Matching(_) => f.write_str("a pattern"),
        }
    }
}

/// A change of a member's partitions.
#[derive(Debug)]
pub enum Event {
    /// A rebalance has ended.
    Assigned {
        /// For commits.
        generation: Generation,
        /// All partitions of the member.
        partitions: Named,
        /// Whether the positions in partitions of the previous assignment still hold.
        is_continuous: bool,
    },
    /// A rebalance begins: stop reading, and commit before the next call.
    Revoked,
    /// Other members may own the partitions already: stop reading, and commit nothing.
    Lost,
    /// As `Lost`, and the member cannot join. The next call tries again.
    Failed(Error),
}

/// A member of one group.
#[derive(Debug)]
pub struct Member {
    client: Client,
    group: Str,
    subscription: Subscription,
    machine: Machine,
    /// The topics of the last join.
    topics: Topics,
    /// If this member leads: the topics of all members, and the counts that it has assigned.
    led: Option<(Topics, Counts)>,
    answered: Instant,
    refreshed: Instant,
    pause: Duration,
}

impl Member {
    /// A member that has not joined yet.
    #[must_use]
    pub fn new(client: Client, group: &str, subscription: Subscription) -> Member {
        Member {
            client,
            group: group.into(),
            subscription,
            machine: Machine::default(),
            topics: Topics::new(),
            led: None,
            answered: Instant::now(),
            refreshed: Instant::now(),
            pause: Duration::ZERO,
        }
    }

    /// The topics of the last join.
    #[must_use]
    pub fn topics(&self) -> &Topics {
        &self.topics
    }

    /// Joins again with other topics. The owner acts as after [`Event::Revoked`].
    pub fn subscribe(&mut self, subscription: Subscription) {
        self.subscription = subscription;
        self.machine.rejoin();
    }

    /// Joins and sends heartbeats until the partitions change. Safe to cancel.
    pub async fn next(&mut self) -> Event {
        loop {
            sleep(std::mem::take(&mut self.pause)).await;
            let step = match self.machine.is_stable() {
                true => Box::pin(self.heartbeat()).await,
                false => Box::pin(self.join()).await,
            };
            match step {
                Ok(Some(event)) => return event,
                Ok(None) => {}
                Err(error) if error.is_retriable() && self.answered.elapsed() < SESSION => {
                    self.pause = RETRY;
                }
                Err(error) => {
                    self.machine.expire();
                    self.pause = HEARTBEAT;
                    return Event::Failed(error);
                }
            }
        }
    }

    /// Leaves the group, so that the other members need not wait for the session to end.
    pub async fn leave(self) -> Result<(), Error> {
        let member_id = self.machine.generation().member_id.clone();
        if member_id.is_empty() {
            return Ok(());
        }
        let members = vec![MemberIdentity { member_id, ..Default::default() }];
        let request =
            LeaveGroupRequest { group_id: self.group.clone(), members, ..Default::default() };
        let client = self.client.with_timeout(SESSION / 4);
        client.retrying(Target::Group(&self.group), &request, |left| left.error_code).await?;
        Ok(())
    }

    fn act(&mut self, verdict: Verdict) -> Result<Option<Event>, Error> {
        match verdict {
            Verdict::Proceed => Ok(None),
            Verdict::Retry => {
                self.pause = RETRY;
                Ok(None)
            }
            Verdict::Revoke => Ok(Some(Event::Revoked)),
            Verdict::Lose => Ok(Some(Event::Lost)),
            Verdict::Fail(code) => Err(Error::Kafka { code, message: None }),
        }
    }

    async fn heartbeat(&mut self) -> Result<Option<Event>, Error> {
        let Generation { member_id, number } = self.machine.generation().clone();
        let request = HeartbeatRequest {
            group_id: self.group.clone(),
            generation_id: number,
            member_id,
            group_instance_id: None,
        };
        let client = self.client.with_timeout(SESSION / 4);
        let beat = client.retrying(Target::Group(&self.group), &request, |beat| beat.error_code);
        let code = beat.await?.error_code;
        if code.retriable() {
            return Err(Error::Kafka { code, message: None });
        }
        self.answered = Instant::now();
        let verdict = self.machine.heartbeat_answered(code);
        if verdict != Verdict::Proceed {
            return self.act(verdict);
        }
        if self.refreshed.elapsed() >= REFRESH {
            self.refreshed = Instant::now();
            if self.have_topics_changed(&client).await? {
                self.machine.rejoin();
                return Ok(Some(Event::Revoked));
            }
        }
        self.pause = HEARTBEAT;
        Ok(None)
    }

    async fn have_topics_changed(&self, client: &Client) -> Result<bool, Error> {
        if let Some((topics, assigned)) = &self.led
            && counts(client, topics).await? != *assigned
        {
            return Ok(true);
        }
        let is_pattern = matches!(self.subscription, Subscription::Matching(_));
        Ok(is_pattern && subscribed(client, &self.subscription).await? != self.topics)
    }

    async fn join(&mut self) -> Result<Option<Event>, Error> {
        self.topics = subscribed(&self.client, &self.subscription).await?;
        let metadata = embedded::write_subscription(&self.topics);
        let request = JoinGroupRequest {
            group_id: self.group.clone(),
            session_timeout_ms: SESSION.as_millis() as i32,
            rebalance_timeout_ms: REBALANCE.as_millis() as i32,
            member_id: self.machine.generation().member_id.clone(),
            protocol_type: PROTOCOL_TYPE.into(),
            protocols: vec![JoinGroupRequestProtocol { name: ASSIGNOR.into(), metadata }],
            ..Default::default()
        };
        let joined = self.ask_patiently(&request, |joined| joined.error_code).await?;
        self.answered = Instant::now();
        let verdict =
            self.machine.joined(joined.error_code, &joined.member_id, joined.generation_id);
        match joined.error_code {
            ErrorCode::None => self.sync(&joined).await,
            _ => self.act(verdict),
        }
    }

    async fn sync(&mut self, joined: &JoinGroupResponse) -> Result<Option<Event>, Error> {
        self.led = None;
        let assignments = match joined.leader == joined.member_id {
            true => self.assign(joined).await?,
            false => Vec::new(),
        };
        let request = SyncGroupRequest {
            group_id: self.group.clone(),
            generation_id: joined.generation_id,
            member_id: joined.member_id.clone(),
            group_instance_id: None,
            protocol_type: Some(PROTOCOL_TYPE.into()),
            protocol_name: Some(ASSIGNOR.into()),
            assignments,
        };
        let synced = self.ask_patiently(&request, |synced| synced.error_code).await?;
        (self.answered, self.refreshed) = (Instant::now(), Instant::now());
        let is_continuous = match self.machine.synced(synced.error_code) {
            Ok(is_continuous) => is_continuous,
            Err(verdict) => return self.act(verdict),
        };
        let partitions = embedded::read_assignment(&synced.assignment).ok_or_else(|| {
            let message = Some("the group's leader has sent a malformed assignment".to_owned());
            Error::Kafka { code: ErrorCode::InconsistentGroupProtocol, message }
        })?;
        let generation = self.machine.generation().clone();
        Ok(Some(Event::Assigned { generation, partitions, is_continuous }))
    }

    async fn assign(
        &mut self,
        joined: &JoinGroupResponse,
    ) -> Result<Vec<SyncGroupRequestAssignment>, Error> {
        let subscribers = Vec::from_iter(joined.members.iter().map(|member| Subscriber {
            member_id: &member.member_id,
            instance_id: member.group_instance_id.as_deref(),
            topics: embedded::read_subscription(&member.metadata).unwrap_or_default(),
        }));
        let topics = subscribers.iter().flat_map(|member| member.topics.iter().cloned()).collect();
        let counts = counts(&self.client, &topics).await?;
        let ranges = assignor::range(&subscribers, &counts);
        self.led = Some((topics, counts));
        let assignments = subscribers.iter().zip(ranges).map(|(member, partitions)| {
            let assignment = embedded::write_assignment(&partitions);
            SyncGroupRequestAssignment { member_id: member.member_id.into(), assignment }
        });
        Ok(assignments.collect())
    }

    /// Sends a request that the coordinator holds until the other members have sent theirs.
    async fn ask_patiently<R: Request + Sync>(
        &mut self,
        request: &R,
        code: fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, Error> {
        let response = async {
            let mut connection = self.client.dedicated(Target::Group(&self.group)).await?;
            connection.set_timeout(REBALANCE + SESSION);
            let response = connection.call(request).await.map_err(Error::from);
            // The coordinator waits as long as the slowest member may take, and keeps this member.
            if let Err(Error::Timeout(_)) = response {
                self.answered = Instant::now();
            }
            response
        };
        let response = response.await;
        if response.as_ref().ok().is_none_or(|response| code(response).retriable()) {
            self.client.forget_group(&self.group);
        }
        response
    }
}

/// The topics of a subscription at this moment. A named topic need not exist, but must be visible.
async fn subscribed(client: &Client, subscription: &Subscription) -> Result<Topics, Error> {
    match subscription {
        Subscription::Topics(topics) => {
            let names = Vec::from_iter(topics.iter().map(|name| &**name));
            let code = ErrorCode::TopicAuthorizationFailed;
            let metadata = client.metadata(Some(&names)).await?;
            match metadata.topics.iter().find(|topic| topic.error_code == code) {
                Some(topic) => {
                    let name = topic.name.as_deref().unwrap_or_default();
                    let message = Some(format!("topic `{name}` may not be described"));
                    Err(Error::Kafka { code, message })
                }
                None => Ok(topics.clone()),
            }
        }
        Subscription::Matching(matches) => {
            let metadata = client.metadata(None).await?;
            let public = metadata.topics.iter().filter(|topic| !topic.is_internal);
            let names = public.filter_map(|topic| topic.name.as_deref());
            Ok(names.filter(|name| matches(name)).map(Arc::from).collect())
        }
    }
}

async fn counts(client: &Client, topics: &Topics) -> Result<Counts, Error> {
    let names = Vec::from_iter(topics.iter().map(|name| &**name));
    let metadata = client.metadata(Some(&names)).await?;
    let existing = metadata.topics.iter().filter(|topic| !topic.partitions.is_empty());
    let counts = existing.filter_map(|topic| {
        Some((Arc::from(topic.name.as_deref()?), i32::try_from(topic.partitions.len()).ok()?))
    });
    Ok(counts.collect())
}
