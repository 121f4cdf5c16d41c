//! Finds the broker for a request.

use std::sync::Arc;
use std::time::Duration;

use corelog_wire::api::Message;
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use corelog_wire::messages::metadata::MetadataResponse;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::Instant;

use super::client::Client;
use super::connector::Broker;
use super::error::Error;
use super::pool::Usage;
use super::wait::{Backoff, Wait, after};
use crate::error::ClientError;
use crate::lookup::{self, Key};
use crate::topic::Topic;

/// For a broker whose response is optional.
const BRIEFLY: Duration = Duration::from_secs(1);

/// Where a request goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target<'a> {
    /// This node.
    Any,
    /// The broker of this id.
    Broker(i32),
    /// The active controller, by way of this node, which forwards the request.
    Controller,
    /// The leader of a topic's partition.
    Leader(&'a str, i32),
    /// The coordinator of a group.
    Group(&'a str),
}

/// What a topic is looked up for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Describe,
    /// Creates a missing topic, if the broker allows it.
    Write,
    /// Asks other brokers now and then.
    Read,
}

impl Client {
    /// Fresh metadata from this node, of these topics or all. It creates no topic.
    pub async fn metadata(&self, topics: Option<&[&str]>) -> Result<MetadataResponse, Error> {
        let deadline = self.deadline();
        let mut backoff = Backoff::until(deadline);
        loop {
            match self.metadata_once(topics, deadline).await {
                Ok(response) => return Ok(response),
                Err(error) => backoff.retry(error).await?,
            }
        }
    }

    /// The topic as it was a few seconds ago at most. It is not created: a missing topic is
    /// UNKNOWN_TOPIC_OR_PARTITION at once.
    pub async fn topic(&self, name: &str) -> Result<Arc<Topic>, Error> {
        self.topic_until(name, self.deadline()).await
    }

    pub(super) async fn topic_until(
        &self,
        name: &str,
        deadline: Instant,
    ) -> Result<Arc<Topic>, Error> {
        let mut backoff = Backoff::until(deadline);
        loop {
            match self.look_up(name, Purpose::Describe, deadline).await {
                Ok(topic) => return Ok(topic),
                Err(error) => backoff.retry(error).await?,
            }
        }
    }

    /// The next use of the topic asks for its leaders again: at other brokers too, if this node
    /// knows no new ones.
    pub fn forget(&self, topic: &str) {
        self.view().doubt(topic);
    }

    /// The next use of the group asks another broker for its coordinator.
    pub fn forget_group(&self, group: &str) {
        self.view().doubt_coordinator(Key::Group(group));
    }

    /// After a failure that another broker may not have.
    pub(super) fn doubt(&self, target: Target<'_>) {
        match target {
            Target::Leader(topic, _) => self.forget(topic),
            Target::Group(group) => self.forget_group(group),
            Target::Any | Target::Broker(_) | Target::Controller => {}
        }
    }

    /// One attempt to find the broker; `None` is this node.
    pub(super) async fn route(
        &self,
        target: Target<'_>,
        deadline: Instant,
    ) -> Result<Option<Arc<Broker>>, Error> {
        Ok(Some(match target {
            Target::Any | Target::Controller => return Ok(None),
            Target::Broker(id) => self.listed_broker(id, deadline).await?,
            Target::Leader(name, index) => {
                let mut topic = self.look_up(name, Purpose::Describe, deadline).await?;
                if topic.partition(index).is_err() {
                    self.forget(name);
                    topic = self.look_up(name, Purpose::Describe, deadline).await?;
                }
                self.leader(&topic, index)?
            }
            Target::Group(group) => self.coordinator(Key::Group(group), deadline).await?,
        }))
    }

    /// One attempt to get a coordinator, from the cache if possible.
    pub(super) async fn coordinator(
        &self,
        key: Key<'_>,
        deadline: Instant,
    ) -> Result<Arc<Broker>, Error> {
        let known = self.view().coordinator(key, Instant::now());
        match known {
            Some(coordinator) => Ok(coordinator),
            None => Box::pin(self.find_coordinator(key, deadline)).await,
        }
    }

    pub(super) fn leader(&self, topic: &Topic, partition: i32) -> Result<Arc<Broker>, Error> {
        self.known_broker(topic.leader(partition)?)
    }

    pub(super) fn known_broker(&self, id: i32) -> Result<Arc<Broker>, Error> {
        self.view().broker(id).ok_or(Error::Client(ClientError::NoBroker(id)))
    }

    /// One attempt to get a topic, from the cache if possible.
    pub(super) async fn look_up(
        &self,
        name: &str,
        purpose: Purpose,
        deadline: Instant,
    ) -> Result<Arc<Topic>, Error> {
        let cached = self.view().cached(name, Instant::now());
        match cached {
            // A reader asks rarely, and must not depend on others for its cross-checks.
            Some(topic) if purpose != Purpose::Read => Ok(topic),
            _ => Box::pin(self.ask_for_topic(name, purpose, deadline)).await,
        }
    }

    async fn ask_for_topic(
        &self,
        name: &str,
        purpose: Purpose,
        deadline: Instant,
    ) -> Result<Arc<Topic>, Error> {
        let mut request = lookup::metadata_request(Some(&[name]), purpose == Purpose::Write);
        let response = self.send(None, &request, Usage::Request, Wait::attempt(deadline)).await?;
        let learnt = self.view().learn(name, response, purpose == Purpose::Read, Instant::now());
        let (topic, witnesses) = learnt?;
        if witnesses.is_empty() {
            return Ok(topic);
        }
        request.allow_auto_topic_creation = false;
        let wait = Wait::until(after(BRIEFLY).min(deadline));
        let mut asked = FuturesUnordered::new();
        for broker in witnesses {
            asked.push(self.send(Some(broker), &request, Usage::Request, wait));
        }
        while let Some(response) = asked.next().await {
            if response.is_ok_and(|response| self.view().merge(name, response)) {
                break;
            }
        }
        Ok(self.view().cross_checked(name, Instant::now()).unwrap_or(topic))
    }

    async fn metadata_once(
        &self,
        topics: Option<&[&str]>,
        deadline: Instant,
    ) -> Result<MetadataResponse, Error> {
        let request = lookup::metadata_request(topics, false);
        let response = self.send(None, &request, Usage::Request, Wait::until(deadline)).await?;
        self.view().learn_brokers(&response, Instant::now());
        Ok(response)
    }

    async fn listed_broker(&self, id: i32, deadline: Instant) -> Result<Arc<Broker>, Error> {
        let mut found = self.view().listed_broker(id, Instant::now());
        if found.is_none() {
            self.metadata_once(Some(&[]), deadline).await?;
            found = self.view().listed_broker(id, Instant::now());
        }
        found.ok_or(Error::Client(ClientError::NoBroker(id)))
    }

    pub(super) async fn find_coordinator(
        &self,
        key: Key<'_>,
        deadline: Instant,
    ) -> Result<Arc<Broker>, Error> {
        let source = self.view().coordinator_source(key);
        if source.is_some() {
            let wait = Wait::until(after(BRIEFLY).min(deadline));
            if let Ok(found) = self.coordinator_at(source, key, wait).await {
                return Ok(found);
            }
        }
        self.coordinator_at(None, key, Wait::attempt(deadline)).await
    }

    async fn coordinator_at(
        &self,
        source: Option<Arc<Broker>>,
        key: Key<'_>,
        wait: Wait,
    ) -> Result<Arc<Broker>, Error> {
        let request = lookup::coordinator_request(key, FindCoordinatorRequest::SERVED.max);
        let response = self.send(source.clone(), &request, Usage::Request, wait).await?;
        let found = lookup::coordinator(key, response)?;
        let port = u16::try_from(found.port).map_err(|_| ClientError::NoBroker(found.node_id))?;
        let found = Broker { id: found.node_id, host: found.host.into(), port, rack: None };
        Ok(self.view().learn_coordinator(key, found, source, Instant::now()))
    }
}
