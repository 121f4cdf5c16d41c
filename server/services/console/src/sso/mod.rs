//! Single sign-on through OpenID Connect. The provider's ID token names the user and the groups.
//!
//! `attempt` and `lease` decide without I/O, and `client` talks to the provider. This file runs its
//! calls on threads of their own lanes, so a slow provider delays nothing else.

mod attempt;
mod client;
mod lease;

use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use corelog_http_listener::{ApiError, BriefCache, LogGate, Tenant};
use corelog_security::principal::Principal;
use corelog_security::sasl::ProviderError;
use corelog_security::secret::Secret;
use oauth2::url::Url;
use serde::Deserialize;
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::limits::{PROVIDER_WAIT, SIGN_ON_TIME, USED_STATES, shortened};
use crate::pool::Pool;
use crate::slots::Lane;
use attempt::Attempts;
pub use client::SsoSettings;
use client::{Client, GROUPS_CLAIM};
use lease::Lease;
pub(crate) use lease::Verdict;

/// Bytes of a redirect URI that are logged. A visitor chooses its host.
const URI_BYTES: usize = 300;

/// The parameters with which the provider has sent the browser back.
#[derive(Deserialize)]
pub(crate) struct Answer {
    code: String,
    state: String,
    /// Not every provider sends it (RFC 9207).
    iss: Option<String>,
}

pub(crate) struct Sso {
    client: Client,
    pool: Arc<Pool>,
    attempts: Attempts,
    /// The states of completed logins. The provider refuses a used code too.
    used: BriefCache<String, ()>,
}

impl Sso {
    pub(crate) fn new(settings: SsoSettings, pool: Arc<Pool>) -> Arc<Sso> {
        let (client, attempts) = (Client::new(settings), Attempts::new(Instant::now()));
        Arc::new(Sso { client, pool, attempts, used: BriefCache::new(SIGN_ON_TIME, USED_STATES) })
    }

    /// Begins a login of the page at `origin`. Returns the provider's URL and the browser's ticket.
    pub(crate) async fn start(
        self: &Arc<Sso>,
        origin: &str,
        random: &str,
    ) -> Result<(String, String), ApiError> {
        static LOG: LogGate = LogGate::new();
        let (attempt, ticket) = self.attempts.begin(origin, random, Instant::now());
        if LOG.opens() {
            let redirect_uri = shortened(&attempt.redirect_url, URI_BYTES);
            tracing::info!(
                redirect_uri,
                "a single sign-on begins; the provider must allow its URI"
            );
        }
        Ok((self.ask(move |client| client.login_url(&attempt)).await?, ticket))
    }

    /// Completes the login of the browser with this ticket.
    pub(crate) async fn finish(
        self: &Arc<Sso>,
        origin: &str,
        ticket: &str,
        Answer { code, state, iss }: Answer,
    ) -> Result<(Principal, Arc<Grant>), ApiError> {
        let (now, refused) =
            (Instant::now(), |why: &str| report(ProviderError::Refused(why.into())));
        let attempt = self.attempts.resume(origin, ticket, &state, now);
        let Some(attempt) = attempt.filter(|_| self.used.get(&state, now).is_none()) else {
            return Err(refused(
                "this login is over, or has begun in another browser or on another node; try again",
            ));
        };
        if iss.is_some_and(|issuer| issuer != self.client.settings.issuer) {
            return Err(refused("the answer is not from console.oidc.issuer"));
        }
        let tokens = self.ask(move |client| client.redeem(&attempt, code)).await?;
        self.used.insert(state, (), now);
        let principal = tokens.id.principal.clone();
        let (groups, is_renewable) = (principal.groups.names().len(), tokens.refresh.is_some());
        tracing::info!(principal = principal.as_str(), groups, is_renewable, "a single sign-on");
        if groups == 0 {
            self.warn_of_no_groups(principal.as_str());
        }
        let (name, lease) = (principal.shared(), Mutex::new(Lease::new(tokens, Instant::now())));
        Ok((principal, Arc::new(Grant { sso: self.clone(), name, lease, renewed: Notify::new() })))
    }

    /// A claim that the provider leaves out looks like a user without groups.
    fn warn_of_no_groups(&self, principal: &str) {
        static LOG: LogGate = LogGate::new();
        if let Some(claim) = self.client.settings.claim(GROUPS_CLAIM).filter(|_| LOG.opens()) {
            tracing::warn!(
                principal,
                claim,
                "the ID token's claim for groups is missing or empty; if the user has groups, \
                 check {GROUPS_CLAIM} and console.oidc.scopes"
            );
        }
    }

    /// Calls the provider for a visitor, on the share of the visitor's address.
    async fn ask<T: Send + 'static>(
        self: &Arc<Sso>,
        call: impl FnOnce(&Client) -> Result<T, ProviderError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let (sso, name) = (self.clone(), Tenant::current().name());
        let result = self.pool.run(Lane::SignOn, &name, move || call(&sso.client));
        let late =
            |_| report(ProviderError::Unavailable(format!("no answer in {PROVIDER_WAIT:?}")));
        timeout(PROVIDER_WAIT, result).await.map_err(late)??.map_err(report)
    }
}

/// Logs a failed login. The visitor learns nothing of this node's network.
fn report(error: ProviderError) -> ApiError {
    static LOGS: [LogGate; 2] = [LogGate::new(), LogGate::new()];
    if LOGS[usize::from(matches!(error, ProviderError::Refused(_)))].opens() {
        tracing::warn!(why = error.to_string(), "a single sign-on has failed");
    }
    match error {
        ProviderError::Refused(why) => {
            ApiError::new(40101, format!("Single sign-on failed: {why}"))
        }
        ProviderError::Unavailable(_) => ApiError::new(
            503,
            "The identity provider is not available, and this node's log says why; try again, or \
             log in as a Kafka user",
        ),
    }
}

/// The provider's word for one user, which is renewed while it is in use.
pub(crate) struct Grant {
    sso: Arc<Sso>,
    name: Arc<str>,
    lease: Mutex<Lease>,
    renewed: Notify,
}

impl Grant {
    /// The user with its current groups; `None` if the login has ended. It waits for the provider
    /// only if the ID token has expired.
    pub(crate) async fn principal(self: &Arc<Grant>) -> Option<Principal> {
        loop {
            let renewed = pin!(self.renewed.notified());
            match self.verdict() {
                Verdict::Valid(principal) => return Some(principal),
                Verdict::Ended => return None,
                Verdict::Renewing => timeout(PROVIDER_WAIT, renewed).await.ok()?,
            }
        }
    }

    /// What the tokens prove now. It starts a renewal that is due, and does not wait for it.
    pub(crate) fn verdict(self: &Arc<Grant>) -> Verdict {
        let (mut lease, now) = (self.lease(), Instant::now());
        if let Some(token) = lease.begin_renewal(now) {
            // A request that is cancelled must not lose the next refresh token.
            tokio::spawn(self.clone().renew(token));
        }
        lease.verdict(now)
    }

    /// The time after which [`Grant::verdict`] must be asked again.
    pub(crate) fn until_next_event(&self) -> Duration {
        self.lease().next_event().saturating_duration_since(Instant::now())
    }

    /// Ends the renewals. Returns the URL that ends the user's session at the provider, and leads
    /// back to `origin`.
    pub(crate) fn log_out(&self, origin: Option<&str>) -> Option<String> {
        let (url, token) = self.lease().log_out()?;
        let mut url = Url::parse(&url).ok()?;
        url.query_pairs_mut()
            .append_pair("client_id", &self.sso.client.settings.client_id)
            .append_pair("id_token_hint", token.expose())
            .extend_pairs(origin.map(|origin| ("post_logout_redirect_uri", format!("{origin}/"))));
        Some(url.into())
    }

    async fn renew(self: Arc<Grant>, mut token: Secret) {
        static LOG: LogGate = LogGate::new();
        let grant = self.clone();
        let result = self.sso.pool.run(Lane::Renewal, &self.name, move || {
            let result = grant.sso.client.refresh(&mut token);
            grant.lease().replace_refresh_token(token);
            result
        });
        let result = result.await.unwrap_or_else(|it| Err(ProviderError::Unavailable(it.message)));
        let ended = self.lease().end_renewal(result, Instant::now());
        self.renewed.notify_waiters();
        if let Some(error) = ended.err().filter(|_| LOG.opens()) {
            let (principal, why) = (&*self.name, error.to_string());
            tracing::warn!(principal, why, "cannot renew a single sign-on");
        }
    }

    fn lease(&self) -> MutexGuard<'_, Lease> {
        self.lease.lock().expect("a panic ends the process")
    }
}
