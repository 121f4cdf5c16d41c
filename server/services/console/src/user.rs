//! Finds the user of a request, and notices when that user's login ends.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use corelog_client::nonblocking::Caller;
use corelog_http_listener::{ApiError, Visitor};
use corelog_security::principal::Principal;
use tokio::time::sleep;

use crate::console::Console;
use crate::cookie;
use crate::sessions::Credentials;
use crate::sso::Verdict;

/// The time between two checks of a running command's login. The listener remembers accepted
/// credentials for a few seconds, so most checks cost nothing.
const CHECK_PAUSE: Duration = Duration::from_secs(1);

/// How a request or a running command relates to its session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    /// The user has acted, so the session's idle time starts anew.
    Active,
    /// The page acts by itself.
    Passive,
}

pub(crate) struct User {
    pub(crate) caller: Caller,
    visitor: Visitor,
    /// `None` if the connection has the principal.
    credentials: Option<Credentials>,
    session: Option<String>,
}

impl User {
    /// The user by the connection, else by the session's cookie, else by `Authorization`.
    pub(crate) async fn find(
        console: &Console,
        visitor: &Visitor,
        headers: &HeaderMap,
        presence: Presence,
    ) -> Result<Option<User>, ApiError> {
        let user = |principal: Principal, credentials, session: Option<&str>| {
            let (caller, session) = (visitor.admit(&principal), session.map(str::to_owned));
            User { caller, visitor: visitor.clone(), credentials, session }
        };
        if let Some(principal) = visitor.principal() {
            return Ok(Some(user(principal, None, None)));
        }
        if let Some(id) = cookie::session_id(headers) {
            let session = console.sessions().find(id, presence == Presence::Active, Instant::now());
            if let Some(session) = session {
                let principal = check(visitor, &session.credentials).await?;
                if let Some(principal) = principal.filter(|it| it.as_str() == &*session.principal) {
                    return Ok(Some(user(principal, Some(session.credentials), Some(id))));
                }
                console.sessions().close(id);
            }
        }
        let header = headers.get(AUTHORIZATION).and_then(|header| header.to_str().ok());
        let Some(header) = header else { return Ok(None) };
        let principal = visitor.log_in(header).await?;
        let credentials = Credentials::Header(Arc::new(header.into()));
        Ok(principal.map(|principal| user(principal, Some(credentials), None)))
    }

    /// The same, or status 401. That has no challenge, which would open the browser's own prompt.
    pub(crate) async fn require(
        console: &Console,
        visitor: &Visitor,
        headers: &HeaderMap,
        presence: Presence,
    ) -> Result<User, ApiError> {
        let user = User::find(console, visitor, headers, presence).await?;
        user.ok_or_else(|| ApiError::new(40101, "Log in as a Kafka user"))
    }

    /// Starts the idle time of the user's session anew.
    pub(crate) fn renew(&self, console: &Console) {
        if let Some(id) = &self.session {
            console.sessions().find(id, true, Instant::now());
        }
    }

    /// Waits until the credentials are wrong, or with a `presence` until the session has ended.
    /// Returns the reason. A check that the broker cannot make ends nothing.
    pub(crate) async fn gone(&self, console: &Console, presence: Option<Presence>) -> &'static str {
        let Some(credentials) = &self.credentials else { return std::future::pending().await };
        loop {
            let pause = match credentials {
                Credentials::Header(_) => CHECK_PAUSE,
                Credentials::Grant(grant) => CHECK_PAUSE.min(grant.until_next_event()),
            };
            sleep(pause).await;
            if let Some((id, presence)) = self.session.as_ref().zip(presence) {
                let renews = presence == Presence::Active;
                if console.sessions().find(id, renews, Instant::now()).is_none() {
                    return "The session has ended; log in again";
                }
            }
            let proven = match credentials {
                Credentials::Header(_) => check(&self.visitor, credentials).await,
                // A request can wait for a late renewal, but a command would go on meanwhile.
                Credentials::Grant(grant) => match grant.verdict() {
                    Verdict::Valid(principal) => Ok(Some(principal)),
                    Verdict::Ended => Ok(None),
                    Verdict::Renewing => {
                        return "The identity provider has not renewed the login in time; try again";
                    }
                },
            };
            match proven {
                Ok(Some(now)) if self.caller.is(&now) => {}
                Ok(Some(now)) if now.as_str() == &*self.caller.principal => {
                    return "The user's groups have changed; try again";
                }
                Ok(_) => {
                    self.session.iter().for_each(|id| _ = console.sessions().close(id));
                    return "The user's credentials have expired or were removed; log in again";
                }
                Err(_) => {}
            }
        }
    }
}

/// The principal that the credentials prove now.
async fn check(
    visitor: &Visitor,
    credentials: &Credentials,
) -> Result<Option<Principal>, ApiError> {
    match credentials {
        Credentials::Header(header) => visitor.log_in(header.expose()).await,
        Credentials::Grant(grant) => Ok(grant.principal().await),
    }
}
