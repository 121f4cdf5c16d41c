//! Any request, to any target.

use std::sync::Arc;

use corelog_wire::api::Request;
use corelog_wire::error_code::ErrorCode;
use tokio::time::Instant;

use super::client::Client;
use super::connector::Broker;
use super::error::Error;
use super::pool::{Dedicated, Usage};
use super::routing::Target;
use super::session::Traffic;
use super::wait::{Backoff, Wait};
use crate::lookup::Key;

impl Client {
    /// One attempt. The caller reads the error codes of the response, and calls
    /// [`Client::forget`] or [`Client::forget_group`] if they say that the target has moved.
    pub async fn call<R: Request>(
        &self,
        target: Target<'_>,
        request: &R,
    ) -> Result<R::Response, Error> {
        self.attempt(target, request, Wait::until(self.deadline())).await
    }

    /// One attempt at a broker whose address the caller knows.
    pub async fn call_at<R: Request>(
        &self,
        broker: &Broker,
        request: &R,
    ) -> Result<R::Response, Error> {
        let broker = Some(Arc::new(broker.clone()));
        self.send(broker, request, Usage::Request, Wait::until(self.deadline())).await
    }

    /// Repeats a request that does no harm if it takes effect twice, with fresh routing, while its
    /// connection fails or `code` is retriable. A response with a final code is returned as it
    /// is. A leader or a coordinator has 8 s for each attempt.
    pub async fn retrying<R: Request>(
        &self,
        target: Target<'_>,
        request: &R,
        code: impl Fn(&R::Response) -> ErrorCode + Send + Sync,
    ) -> Result<R::Response, Error> {
        let deadline = self.deadline();
        let wait = match target {
            Target::Leader(..) | Target::Group(_) => Wait::attempt(deadline),
            Target::Any | Target::Broker(_) | Target::Controller => Wait::until(deadline),
        };
        let mut backoff = Backoff::until(deadline);
        loop {
            let code = match self.attempt(target, request, wait).await {
                Ok(response) => match code(&response) {
                    code if passes(code, target) => code,
                    _ => return Ok(response),
                },
                Err(error) => {
                    backoff.retry(error).await?;
                    continue;
                }
            };
            self.doubt(target);
            if !backoff.pause().await {
                return Err(Error::refused(code, R::API.name()));
            }
        }
    }

    /// As [`Client::retrying`], for requests that may have to wait for the end of a transaction.
    /// A final code is an error, and so is UNKNOWN_TOPIC_ID, for which the request may be at fault.
    pub(super) async fn ask_coordinator<R: Request>(
        &self,
        key: Key<'_>,
        request: &R,
        code: fn(&R::Response) -> ErrorCode,
        deadline: Instant,
    ) -> Result<R::Response, Error> {
        let (mut backoff, mut brief) = (Backoff::until(deadline), Backoff::brief(deadline));
        let wait = Wait::attempt(deadline);
        loop {
            let result = match self.coordinator(key, deadline).await {
                Ok(broker) => self.send(Some(broker), request, Usage::Request, wait).await,
                Err(error) => Err(error),
            };
            let error = match result {
                Ok(response) => match code(&response) {
                    ErrorCode::None => return Ok(response),
                    code => Error::refused(code, &format!("{} for {key}", R::API.name())),
                },
                Err(error) => error,
            };
            match error.code() {
                Some(ErrorCode::ConcurrentTransactions | ErrorCode::UnstableOffsetCommit) => {
                    brief.retry(error).await?;
                }
                Some(ErrorCode::UnknownTopicId) => return Err(error),
                _ if !error.is_retriable() => return Err(error),
                _ => {
                    self.view().doubt_coordinator(key);
                    backoff.retry(error).await?;
                }
            }
        }
    }

    /// A connection for requests that a broker holds for long, such as JoinGroup. Each of its
    /// calls has this client's timeout, until [`super::Connection::set_timeout`].
    pub async fn dedicated(&self, target: Target<'_>) -> Result<Dedicated, Error> {
        let wait = Wait::attempt(self.deadline());
        let mut backoff = Backoff::until(wait.deadline);
        loop {
            match self.dedicate(target, wait).await {
                Ok(mut connection) => {
                    connection.set_timeout(self.timeout());
                    return Ok(connection);
                }
                Err(error @ Error::Busy(_)) => return Err(error),
                Err(error) => {
                    self.doubt(target);
                    backoff.retry(error).await?;
                }
            }
        }
    }

    async fn dedicate(&self, target: Target<'_>, wait: Wait) -> Result<Dedicated, Error> {
        let broker = match target {
            // A member connects anew because its coordinator has changed.
            Target::Group(group) => {
                Some(self.find_coordinator(Key::Group(group), wait.deadline).await?)
            }
            _ => self.route(target, wait.deadline).await?,
        };
        self.lease(broker, Traffic::Other, Usage::Dedicated, wait).await
    }

    async fn attempt<R: Request>(
        &self,
        target: Target<'_>,
        request: &R,
        wait: Wait,
    ) -> Result<R::Response, Error> {
        let result = match Box::pin(self.route(target, wait.deadline)).await {
            Ok(broker) => self.send(broker, request, Usage::Request, wait).await,
            Err(error) => Err(error),
        };
        if result.as_ref().is_err_and(Error::is_retriable) {
            self.doubt(target);
        }
        result
    }
}

/// Whether a later attempt may get another code. Only a leader can be behind this node in knowing
/// a topic; from any other target an unknown topic is the answer.
fn passes(code: ErrorCode, target: Target<'_>) -> bool {
    match code {
        ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId => {
            matches!(target, Target::Leader(..))
        }
        code => code.retriable(),
    }
}
