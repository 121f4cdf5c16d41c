//! Requests to the source or to this cluster, during one round or check.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use corelog_client::ClientError;
use corelog_client::escape::Escaped;
use corelog_client::failure::refusal;
use corelog_client::nonblocking::{Broker, Client, Connector, Error, Identity, Pool, Target};
use corelog_config::mirror::Mirror;
use corelog_wire::api::Request;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use corelog_wire::text::Str;
use futures_util::{StreamExt, stream};

use super::plan::topics::Cluster;
use super::problems::FAILED;
use crate::report::Problem;
use crate::source::{Source, lacks_memory};

/// For one request.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Requests that run at a time, each on its own connection.
const CONCURRENT: usize = 16;

/// No code that holds one of these locks leaves its value half changed.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The results, in the order of their completion.
pub(super) async fn concurrently<F: Future>(work: Vec<F>) -> Vec<F::Output> {
    stream::iter(work).buffer_unordered(CONCURRENT).collect().await
}

/// Whether the broker's release cannot take the request. Nothing was sent.
pub(super) fn is_too_old(error: &Error) -> bool {
    matches!(error, Error::Client(ClientError::Request { .. } | ClientError::Versions { .. }))
}

/// Whether the broker has answered, but with more than this process takes.
pub(super) fn is_too_large(error: &Error) -> bool {
    matches!(error, Error::Client(ClientError::NotKafka { why, .. }) if lacks_memory(why))
}

/// One of the two clusters.
pub(super) struct Peer {
    client: Client,
    source: Option<Arc<Source>>,
    /// Brokers that are not asked again, so that each costs a round only one timeout.
    down: Mutex<BTreeMap<Option<i32>, Error>>,
}

impl Peer {
    pub(super) fn local(connector: Arc<dyn Connector>) -> Peer {
        let client = Pool::new(connector).client(Identity::Node).with_timeout(TIMEOUT);
        Peer { client, source: None, down: Mutex::default() }
    }

    pub(super) fn source(mirror: &Mirror) -> Result<Peer, Problem> {
        let source = Arc::new(Source::new(mirror)?);
        Ok(Peer { source: Some(source.clone()), ..Peer::local(source) })
    }

    pub(super) fn client(&self) -> &Client {
        &self.client
    }

    /// Gives every broker a new chance.
    pub(super) fn forget_failures(&self) {
        lock(&self.down).clear();
    }

    /// One attempt at this broker, or at any.
    pub(super) async fn attempt<R: Request>(
        &self,
        broker: Option<&Broker>,
        request: &R,
    ) -> Result<R::Response, Error> {
        let id = broker.map(|broker| broker.id);
        if let Some(error) = lock(&self.down).get(&id) {
            return Err(error.clone());
        }
        let result = match broker {
            Some(broker) => Box::pin(self.client.call_at(broker, request)).await,
            None => Box::pin(self.client.call(Target::Any, request)).await,
        };
        // This node is up, also if a request that it forwards to the controller times out.
        let may_be_down = id.is_some() || self.source.is_some();
        let is_down = |error: &&Error| may_be_down && !is_too_old(error) && !is_too_large(error);
        if let Some(error) = result.as_ref().err().filter(is_down) {
            lock(&self.down).insert(id, error.clone());
        }
        result
    }

    /// [`Peer::attempt`], with the failure as a problem.
    pub(super) async fn call<R: Request>(
        &self,
        broker: Option<&Broker>,
        request: &R,
    ) -> Result<R::Response, Problem> {
        self.attempt(broker, request).await.map_err(|error| self.problem(&error))
    }

    /// The brokers, and at the source all topics.
    pub(super) async fn cluster(&self) -> Result<Cluster, Problem> {
        Ok(Cluster::new(self.metadata(self.source.is_none().then(Vec::new)).await?))
    }

    /// Of these topics, or of all. The request creates none.
    pub(super) async fn metadata(
        &self,
        topics: Option<Vec<MetadataRequestTopic>>,
    ) -> Result<MetadataResponse, Problem> {
        let request =
            MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
        let response = self.call(None, &request).await?;
        self.check(response.error_code, None, "list its topics")?;
        Ok(response)
    }

    pub(super) fn problem(&self, error: &Error) -> Problem {
        match &self.source {
            Some(source) => source.problem(error),
            None => self.failure("respond to the sync", &error.to_string()),
        }
    }

    /// The problem of an error code. `action` continues "the source did not".
    pub(super) fn check(
        &self,
        code: ErrorCode,
        message: Option<&Str>,
        action: &str,
    ) -> Result<(), Problem> {
        if code == ErrorCode::None { Ok(()) } else { Err(self.refused(code, message, action)) }
    }

    pub(super) fn refused(&self, code: ErrorCode, message: Option<&Str>, action: &str) -> Problem {
        let problem = self.failure(action, &refusal(code, message.filter(|it| !it.is_empty())));
        match self.source.is_none() && code.name().ends_with("AUTHORIZATION_FAILED") {
            true => Problem { remedy: "add this node to super.users".to_owned(), ..problem },
            false => problem,
        }
    }

    pub(super) fn failure(&self, action: &str, why: &str) -> Problem {
        let (who, remedy) = match self.source {
            Some(_) => ("the source", "if this lasts, check the source's brokers"),
            None => ("this cluster", "if this lasts, see `corelog cluster status`"),
        };
        Problem::fault(FAILED, format!("{who} did not {action}: {}", Escaped(why)), remedy)
    }
}

/// A right that the mirror lacks at the source.
pub(super) fn denied(right: &str, resource: &str) -> Problem {
    Problem::fault(
        "denied",
        format!("the mirror's user lacks {right} on {resource} at the source"),
        "grant that user Read and DescribeConfigs on the topics, and Describe on all groups and \
         on the cluster",
    )
}
