//! Authenticates and authorizes a request, with the users and ACLs of the Kafka listeners.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use corelog_core::acl::{
    CLUSTER, Decision, Operation, Policy, ResourceType, Subject, WILDCARD_PRINCIPAL, host_text,
};
use corelog_core::metadata::Image;
use corelog_http_listener::{LogGate, add_challenges};
use corelog_metrics::monitor::Monitor;
use corelog_metrics::names::Names;
use corelog_security::clock::now_ms;
use corelog_security::endpoint::ListenerSecurity;
use corelog_security::principal::Principal;
use corelog_security::sasl::{Credentials, HttpLogin, Mechanism, SaslServer};
use corelog_security::tls::ClientAuth;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// Passwords and tokens that are checked at a time. Each takes up to milliseconds of a core.
static CHECKS: Semaphore = Semaphore::const_new(2);

/// Who may connect and ask.
pub struct Access {
    /// The listener's TLS and users.
    pub security: ListenerSecurity,
    /// The broker's listeners. They decide who gets names if this listener asks for no login.
    pub kafka_listeners: Vec<ListenerSecurity>,
    /// `None` without an authorizer.
    pub policy: Option<Arc<Policy>>,
    /// The source of the metadata, which hold SCRAM credentials and ACLs.
    pub monitor: Arc<Monitor>,
    /// Reads the credentials in the metadata.
    pub credentials: fn(Arc<Image>) -> Box<dyn Credentials>,
    /// Writes the authorizer's denial of a principal at an address to the audit log. There is no
    /// decision before the ACLs are loaded.
    pub audit_denial: fn(&str, IpAddr, Option<&Decision<'_>>),
    /// The deadline of a TLS handshake.
    pub handshake_timeout: Duration,
    /// The delay of the response to wrong credentials.
    pub failure_delay: Duration,
}

/// The other end of a connection.
#[derive(Clone)]
pub(crate) struct Peer {
    pub(crate) address: SocketAddr,
    /// The principal of its certificate, or why that has none.
    pub(crate) certificate: Option<Result<Principal, String>>,
}

impl Access {
    /// Whether the listener asks clients who they are.
    fn authenticates(&self) -> bool {
        self.security.sasl.is_some() || client_auth(&self.security) != ClientAuth::None
    }

    /// Whether a Kafka client can connect without a login. A controller has no such clients.
    fn serves_anonymous_clients(&self) -> bool {
        let is_open =
            |it: &ListenerSecurity| it.sasl.is_none() && client_auth(it) != ClientAuth::Required;
        self.kafka_listeners.is_empty() || self.kafka_listeners.iter().any(is_open)
    }

    /// Whether some callers may not learn names.
    pub(crate) fn is_secured(&self) -> bool {
        self.authenticates() || self.policy.is_some() || !self.serves_anonymous_clients()
    }

    /// Whether the caller gets names, or the response that refuses its request.
    pub(crate) async fn admit(
        &self,
        peer: &Peer,
        header: Option<HeaderValue>,
    ) -> Result<Names, Box<Response>> {
        let has_acls = self.monitor.has_current_image();
        if !self.authenticates() {
            let may_describe = self.may_describe(peer, header, has_acls).await;
            return Ok(if may_describe { Names::Shown } else { Names::Hidden });
        }
        let principal = self.login(peer, header).await?;
        self.denial(peer, &principal, has_acls).await.map_or(Ok(Names::Shown), |it| Err(it.into()))
    }

    /// Whether the caller of a listener that demands no login could describe the cluster as a
    /// Kafka client.
    async fn may_describe(&self, peer: &Peer, header: Option<HeaderValue>, has_acls: bool) -> bool {
        let user = self.optional_login(peer, header).await;
        let is_open = self.serves_anonymous_clients();
        let Some(policy) = &self.policy else { return user.is_some() || is_open };
        let image = if has_acls { self.monitor.image().await } else { None };
        let allows = |principal: &Principal, can_connect: bool| {
            let Some(image) = &image else {
                return policy.super_users.contains(principal.as_str());
            };
            let decision = describe_cluster(image, policy, principal, peer);
            // Somebody who cannot connect gains nothing from what every client is allowed.
            let is_for_everybody = match decision {
                Decision::Acl(acl) => acl.principal == WILDCARD_PRINCIPAL,
                Decision::NoAclOnResource { .. } => true,
                Decision::SuperUser | Decision::NoMatchingAcl => false,
            };
            decision.is_allowed() && (can_connect || !is_for_everybody)
        };
        user.is_some_and(|user| allows(&user, true)) || allows(&Principal::anonymous(), is_open)
    }

    /// The Kafka user of a caller on this host. From other hosts, a listener that is not set up for
    /// logins is no place to send or to guess a password.
    async fn optional_login(&self, peer: &Peer, header: Option<HeaderValue>) -> Option<Principal> {
        let login = http_login(header).filter(|_| peer.address.ip().is_loopback())?;
        let servers = self.kafka_listeners.iter().filter_map(|listener| listener.sasl.clone());
        let user = self.check_with(servers.collect(), peer.address, login).await;
        if user.is_none() && self.is_secured() {
            sleep(self.failure_delay).await;
        }
        user
    }

    /// The caller, or the response that refuses its credentials.
    async fn login(
        &self,
        peer: &Peer,
        header: Option<HeaderValue>,
    ) -> Result<Principal, Box<Response>> {
        if client_auth(&self.security) == ClientAuth::Required && peer.certificate.is_none() {
            return Err(forbid(peer, "a client certificate is required; send one").into());
        }
        let Some(sasl) = &self.security.sasl else {
            let principal = peer.certificate.clone().unwrap_or_else(|| Ok(Principal::anonymous()));
            return principal.map_err(|why| forbid(peer, &why).into());
        };
        if let Some(login) = http_login(header) {
            match self.check(peer.address, login).await {
                Some(principal) => return Ok(principal),
                None => sleep(self.failure_delay).await,
            }
        }
        Err(challenge(sasl).into())
    }

    /// The response that refuses a caller without Describe on the cluster.
    async fn denial(&self, peer: &Peer, principal: &Principal, has_acls: bool) -> Option<Response> {
        let policy =
            self.policy.as_ref().filter(|p| !p.super_users.contains(principal.as_str()))?;
        let Some(image) = self.monitor.image().await.filter(|_| has_acls) else {
            (self.audit_denial)(principal.as_str(), peer.address.ip(), None);
            let text = "the ACLs are not loaded yet; wait, or ask as a super user\n";
            return Some((StatusCode::SERVICE_UNAVAILABLE, text).into_response());
        };
        let decision = describe_cluster(&image, policy, principal, peer);
        (!decision.is_allowed()).then(|| {
            let name = principal.as_str();
            (self.audit_denial)(name, peer.address.ip(), Some(&decision));
            forbid(peer, &format!("{name:?} lacks DESCRIBE on the cluster; see `corelog acl add`"))
        })
    }

    /// The principal of a password or a token. `None` if it is wrong, which is logged.
    pub async fn check(&self, peer: SocketAddr, login: HttpLogin) -> Option<Principal> {
        self.check_with(Vec::from_iter(self.security.sasl.clone()), peer, login).await
    }

    /// The same with the users of any of these listeners.
    async fn check_with(
        &self,
        servers: Vec<Arc<SaslServer>>,
        peer: SocketAddr,
        login: HttpLogin,
    ) -> Option<Principal> {
        static LOG: LogGate = LogGate::new();
        let credentials = (self.credentials)(self.monitor.image().await.unwrap_or_default());
        let permit = CHECKS.acquire().await.ok()?;
        let check = move || {
            let _permit = permit;
            let results = servers.iter().map(|sasl| match &login {
                HttpLogin::Basic(user, password) => {
                    sasl.check_password(user, password.expose(), &*credentials)
                }
                HttpLogin::Bearer(token) => sasl.check_bearer(token.expose(), now_ms()),
            });
            results.reduce(Result::or)
        };
        match spawn_blocking(check).await.ok()?? {
            Ok(principal) => Some(principal),
            Err(error) => {
                if LOG.opens() {
                    tracing::warn!(%peer, "an HTTP login has failed: {error}");
                }
                None
            }
        }
    }
}

fn client_auth(listener: &ListenerSecurity) -> ClientAuth {
    listener.tls.as_ref().map_or(ClientAuth::None, |tls| tls.client_auth())
}

fn http_login(header: Option<HeaderValue>) -> Option<HttpLogin> {
    HttpLogin::parse(header?.to_str().ok()?)
}

fn describe_cluster<'a>(
    image: &'a Image,
    policy: &Policy,
    principal: &Principal,
    peer: &Peer,
) -> Decision<'a> {
    let host = host_text(peer.address.ip());
    let subject = Subject { principal: principal.as_str(), host: &host };
    image.acls().authorize(policy, subject, Operation::Describe, ResourceType::Cluster, CLUSTER)
}

/// Status 401. It is the same for missing and for wrong credentials.
fn challenge(sasl: &SaslServer) -> Response {
    let text = "credentials are missing or wrong; send a user's password or token\n";
    let bearer = sasl.mechanisms().contains(&Mechanism::OauthBearer);
    add_challenges((StatusCode::UNAUTHORIZED, text).into_response(), bearer)
}

fn forbid(peer: &Peer, why: &str) -> Response {
    static LOG: LogGate = LogGate::new();
    if LOG.opens() {
        tracing::warn!(peer = %peer.address, "denied an HTTP request: {why}");
    }
    (StatusCode::FORBIDDEN, format!("{why}\n")).into_response()
}
