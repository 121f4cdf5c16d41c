//! Finds the caller of a request: by its password or token, or by its connection's certificate.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::HeaderValue;
use axum::response::{IntoResponse, Response};
use corelog_security::principal::Principal;
use corelog_security::tls::rustls::pki_types::CertificateDer;
use corelog_security::tls::{ClientAuth, TlsServer};
use futures_util::future::BoxFuture;
use tokio::sync::OnceCell;
use tokio::time::sleep;

use super::cache::BriefCache;
use super::error::ApiError;
use crate::access::add_challenges;

/// How long a password or token is accepted without a new check.
const LOGIN_LIFETIME: Duration = Duration::from_secs(5);
const CACHED_LOGINS: usize = 2048;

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
    ) -> BoxFuture<'a, Result<Option<Arc<str>>, ApiError>>;

    /// Whether bearer tokens are accepted.
    fn takes_tokens(&self) -> bool;

    /// The delay of the response to wrong credentials.
    fn failure_delay(&self) -> Duration;
}

/// The result of a login. Requests with the same credentials wait for one check.
type Verdict = Arc<OnceCell<Option<Arc<str>>>>;

/// A listener's TLS and users.
pub struct Admission {
    pub(super) tls: Option<Arc<TlsServer>>,
    logins: Option<Box<dyn Logins>>,
    verdicts: BriefCache<Box<str>, Verdict>,
}

impl Admission {
    /// Without `logins` the principal is that of the client's certificate, or anonymous.
    #[must_use]
    pub fn new(tls: Option<Arc<TlsServer>>, logins: Option<Box<dyn Logins>>) -> Admission {
        let verdicts = BriefCache::new(LOGIN_LIFETIME, CACHED_LOGINS);
        Admission { tls, logins, verdicts }
    }

    pub(super) fn scheme(&self) -> Scheme {
        if self.tls.is_some() { Scheme::Https } else { Scheme::Http }
    }

    /// The principal of a connection with these certificates; `None` if each request logs in.
    pub(super) fn of_connection(
        &self,
        chain: Option<&[CertificateDer<'_>]>,
    ) -> Result<Option<Arc<str>>, ApiError> {
        let principal = match &self.tls {
            Some(tls) if chain.is_none() && tls.client_auth() == ClientAuth::Required => {
                Err("A client certificate is required; send one".to_owned())
            }
            _ if self.logins.is_some() => return Ok(None),
            Some(tls) => tls.principal(chain),
            None => Ok(Principal::anonymous()),
        };
        principal.map(|one| Some(one.as_str().into())).map_err(|why| ApiError::new(40301, why))
    }

    /// The principal of credentials that were accepted recently.
    pub(super) fn known(&self, header: Option<&HeaderValue>) -> Option<Arc<str>> {
        self.verdicts.get(header?.to_str().ok()?, Instant::now())?.get()?.clone()
    }

    /// The principal of a request's credentials, or the response that refuses the request.
    pub(super) async fn log_in(
        &self,
        peer: SocketAddr,
        header: Option<HeaderValue>,
    ) -> Result<Arc<str>, Box<Response>> {
        let logins = self.logins.as_deref().expect("the connection has no principal");
        let header = header.as_ref().and_then(|header| header.to_str().ok());
        let Some(header) = header.filter(|header| header.len() <= HEADER_BYTES) else {
            return Err(challenge(logins).into());
        };
        let now = Instant::now();
        let verdict = self.verdicts.get(header, now).unwrap_or_else(|| {
            let verdict = Verdict::default();
            self.verdicts.insert(header.into(), verdict.clone(), now);
            verdict
        });
        match verdict.get_or_try_init(|| logins.check(peer, header)).await {
            Ok(Some(principal)) => Ok(principal.clone()),
            Ok(None) => {
                self.verdicts.remove(header);
                sleep(logins.failure_delay()).await;
                Err(challenge(logins).into())
            }
            Err(error) => Err(error.into_response().into()),
        }
    }
}

/// Status 401. It is the same for missing and for wrong credentials.
fn challenge(logins: &dyn Logins) -> Response {
    let why = "Credentials are missing or wrong; send the password or token of a Kafka user";
    add_challenges(ApiError::new(40101, why).into_response(), logins.takes_tokens())
}
