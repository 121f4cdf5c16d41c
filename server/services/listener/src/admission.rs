//! Finds the caller of a request: by its password or token, or by its connection's certificate.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::HeaderValue;
use axum::response::{IntoResponse, Response};
use corelog_security::principal::Principal;
use corelog_security::tls::rustls::pki_types::CertificateDer;
use corelog_security::tls::{ClientAuth, TlsServer};
use futures_util::future::BoxFuture;
use tokio::sync::Mutex;
use tokio::time::sleep;

use crate::cache::BriefCache;
use crate::challenge::add_challenges;
use crate::error::ApiError;

/// How long a password or token is accepted without a new check.
pub(crate) const LOGIN_LIFETIME: Duration = Duration::from_secs(5);
/// How long accepted credentials are remembered, so that their next check waits for no stranger's.
const RENEWAL_TIME: Duration = Duration::from_secs(600);
const CACHED_LOGINS: usize = 2048;

/// Queues of each kind. Each has one check in progress.
const QUEUES: usize = 31;

/// Bytes of an `Authorization` header.
const HEADER_BYTES: usize = 16 << 10;

/// The scheme of a listener's URLs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scheme {
    /// Without TLS.
    Http,
    /// With TLS.
    Https,
}

impl Scheme {
    /// `http` or `https`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Scheme::Http => "http",
            Scheme::Https => "https",
        }
    }
}

impl fmt::Display for Scheme {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The users of a listener with SASL.
pub trait Logins: Send + Sync + 'static {
    /// The principal of an `Authorization` header; `None` if the credentials are wrong.
    fn check<'a>(
        &'a self,
        peer: SocketAddr,
        header: &'a str,
    ) -> BoxFuture<'a, Result<Option<Principal>, ApiError>>;

    /// Whether bearer tokens are accepted.
    fn takes_tokens(&self) -> bool;

    /// The delay of the response to wrong credentials.
    fn failure_delay(&self) -> Duration;
}

/// A listener's TLS and users.
pub struct Admission {
    pub(crate) tls: Option<Arc<TlsServer>>,
    logins: Option<Box<dyn Logins>>,
    /// The principal of each accepted header, and the time of its check.
    accepted: BriefCache<Box<str>, (Principal, Instant)>,
    /// Unknown credentials queue by address, and known ones apart from those by principal. A flood
    /// of wrong passwords thus delays only the first logins from its own address.
    first_logins: [Mutex<()>; QUEUES],
    renewals: [Mutex<()>; QUEUES],
}

impl Admission {
    /// Without `logins` the principal is that of the client's certificate, or anonymous.
    #[must_use]
    pub fn new(tls: Option<Arc<TlsServer>>, logins: Option<Box<dyn Logins>>) -> Admission {
        let accepted = BriefCache::new(RENEWAL_TIME, CACHED_LOGINS);
        let (first_logins, renewals) = Default::default();
        Admission { tls, logins, accepted, first_logins, renewals }
    }

    pub(crate) fn scheme(&self) -> Scheme {
        if self.tls.is_some() { Scheme::Https } else { Scheme::Http }
    }

    /// The principal of a connection with these certificates; `None` if each request logs in.
    pub(crate) fn of_connection(
        &self,
        chain: Option<&[CertificateDer<'_>]>,
    ) -> Result<Option<Principal>, ApiError> {
        let principal = match &self.tls {
            Some(tls) if chain.is_none() && tls.client_auth() == ClientAuth::Required => {
                Err("A client certificate is required; send one".to_owned())
            }
            _ if self.logins.is_some() => return Ok(None),
            Some(tls) => tls.principal(chain),
            None => Ok(Principal::anonymous()),
        };
        principal.map(Some).map_err(|why| ApiError::new(40301, why))
    }

    /// The principal of credentials that were accepted recently.
    pub(crate) fn known(&self, header: Option<&HeaderValue>) -> Option<Principal> {
        self.fresh(header?.to_str().ok()?, Instant::now())
    }

    fn fresh(&self, header: &str, now: Instant) -> Option<Principal> {
        let (principal, checked) = self.accepted.get(header, now)?;
        (now - checked < LOGIN_LIFETIME).then_some(principal)
    }

    /// The principal of a request's credentials, or the response that refuses the request.
    pub(crate) async fn log_in(
        &self,
        peer: SocketAddr,
        header: Option<HeaderValue>,
    ) -> Result<Principal, Box<Response>> {
        let logins = self.logins.as_deref().expect("the connection has no principal");
        let header = header.as_ref().and_then(|header| header.to_str().ok());
        let Some(header) = header else { return Err(challenge(logins).into()) };
        match self.principal_of(peer, header).await {
            Ok(Some(principal)) => Ok(principal),
            Ok(None) => Err(challenge(logins).into()),
            Err(error) => Err(error.into_response().into()),
        }
    }

    /// The principal of an `Authorization` header. Wrong credentials give `None`, after a delay.
    pub(crate) async fn principal_of(
        &self,
        peer: SocketAddr,
        header: &str,
    ) -> Result<Option<Principal>, ApiError> {
        let logins = self.logins.as_deref().expect("the connection has no principal");
        let principal = match self.fresh(header, Instant::now()) {
            None if header.len() <= HEADER_BYTES => self.check(logins, peer, header).await?,
            known => return Ok(known),
        };
        if principal.is_none() {
            sleep(logins.failure_delay()).await;
        }
        Ok(principal)
    }

    pub(crate) fn takes_tokens(&self) -> bool {
        self.logins.as_ref().is_some_and(|logins| logins.takes_tokens())
    }

    /// Whether credentials that were accepted are wrong now. Not if they cannot be checked.
    pub(crate) async fn is_revoked(&self, peer: SocketAddr, header: &HeaderValue) -> bool {
        let logins = self.logins.as_deref().expect("the connection has no principal");
        let header = header.to_str().expect("an accepted header is text");
        matches!(self.check(logins, peer, header).await, Ok(None))
    }

    async fn check(
        &self,
        logins: &dyn Logins,
        peer: SocketAddr,
        header: &str,
    ) -> Result<Option<Principal>, ApiError> {
        let queue = match (self.accepted.get(header, Instant::now()), peer.ip()) {
            (Some((principal, _)), _) => &self.renewals[queue_of(principal.as_str().as_bytes())],
            (None, IpAddr::V4(address)) => &self.first_logins[queue_of(&address.octets())],
            // One host may have a whole /64.
            (None, IpAddr::V6(address)) => &self.first_logins[queue_of(&address.octets()[..8])],
        };
        let _turn = queue.lock().await;
        let now = Instant::now();
        // An earlier request in the queue may have had the same credentials.
        if let Some(principal) = self.fresh(header, now) {
            return Ok(Some(principal));
        }
        let principal = logins.check(peer, header).await?;
        match &principal {
            Some(principal) => self.accepted.insert(header.into(), (principal.clone(), now), now),
            None => self.accepted.remove(header),
        }
        Ok(principal)
    }
}

fn queue_of(key: &[u8]) -> usize {
    key.iter().fold(0, |rest, byte| (rest * 256 + usize::from(*byte)) % QUEUES)
}

/// Status 401. It is the same for missing and for wrong credentials.
fn challenge(logins: &dyn Logins) -> Response {
    let why = "Credentials are missing or wrong; send the password or token of a Kafka user";
    add_challenges(ApiError::new(40101, why).into_response(), logins.takes_tokens())
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures_util::FutureExt;

    use super::*;

    /// Accepts a header that starts with `User:`, and never ends the check of `slow`.
    struct Users;

    impl Logins for Users {
        fn check<'a>(
            &'a self,
            _: SocketAddr,
            header: &'a str,
        ) -> BoxFuture<'a, Result<Option<Principal>, ApiError>> {
            match header {
                "slow" => Box::pin(pending()),
                _ => Box::pin(async move { Ok(header.strip_prefix("User:").map(Principal::user)) }),
            }
        }

        fn takes_tokens(&self) -> bool {
            false
        }

        fn failure_delay(&self) -> Duration {
            Duration::ZERO
        }
    }

    #[test]
    fn a_flood_delays_only_the_first_logins_of_its_own_address() {
        let admission = Admission::new(None, None);
        let check = |host, header| admission.check(&Users, ([127, 0, 0, host], 1).into(), header);
        let checked = Instant::now() - LOGIN_LIFETIME;
        for header in ["User:known", "removed"] {
            admission.accepted.insert(header.into(), (Principal::user("known"), checked), checked);
        }
        let mut flood = Box::pin(check(1, "slow"));
        assert!(flood.as_mut().now_or_never().is_none());
        // `None` waits; otherwise whether the login succeeds.
        for (host, header, expected) in [
            (1, "User:new", None),
            (2, "User:new", Some(true)),
            (1, "User:new", Some(true)),
            (1, "User:known", Some(true)),
            (1, "removed", Some(false)),
            (1, "removed", None),
        ] {
            let verdict = check(host, header).now_or_never();
            assert_eq!(verdict.map(|it| matches!(it, Ok(Some(_)))), expected, "{host} {header}");
        }
    }
}
