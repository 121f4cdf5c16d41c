//! Authenticates and authorizes a request, with the users and ACLs of the Kafka listeners.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use corelog_core::acl::{CLUSTER, Decision, Operation, Policy, ResourceType, Subject, host_text};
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

    /// Whether a caller on this host, or else on any other, can surely connect without a login.
    fn admits_anonymous(&self, is_local: bool) -> bool {
        let is_open =
            |it: &ListenerSecurity| it.sasl.is_none() && client_auth(it) != ClientAuth::Required;
        let open = Vec::from_iter(self.kafka_listeners.iter().map(is_open));
        reaches_open_listener(&open, self.policy.is_some(), is_local)
    }

    /// Whether some callers may not learn names.
    pub(crate) fn is_secured(&self) -> bool {
        self.authenticates() || self.policy.is_some() || !self.admits_anonymous(false)
    }

    /// Whether the caller gets names, or the response that refuses its request.
    pub(crate) async fn admit(
        &self,
        peer: &Peer,
        header: Option<HeaderValue>,
    ) -> Result<Names, Box<Response>> {
        let has_acls = self.monitor.has_current_image();
        if self.authenticates() {
            let principal = self.login(peer, header.clone()).await?;
            if let Some(denial) = self.denial(peer, &principal, has_acls).await {
                return Err(denial.into());
            }
            if !principal.is_anonymous() {
                return Ok(Names::Shown);
            }
        }
        let may_describe = self.may_describe(peer, header, has_acls).await;
        Ok(if may_describe { Names::Shown } else { Names::Hidden })
    }

    /// Whether a caller who needed no login could describe the cluster as a Kafka client.
    async fn may_describe(&self, peer: &Peer, header: Option<HeaderValue>, has_acls: bool) -> bool {
        let user = self.optional_login(peer, header).await;
        let can_connect = self.admits_anonymous(peer.address.ip().to_canonical().is_loopback());
        let Some(policy) = &self.policy else { return user.is_some() || can_connect };
        let image = if has_acls { self.monitor.image().await } else { None };
        let allows = |principal: &Principal| match &image {
            Some(image) => describe_cluster(image, policy, principal, peer).is_allowed(),
            None => is_super_user(policy, principal),
        };
        let (anonymous, host) = (Principal::anonymous(), host_text(peer.address.ip()));
        let subject = Subject { principal: anonymous.as_str(), groups: &[], host: &host };
        // Somebody who cannot connect gains nothing from super.users, or from what everybody may.
        let is_named = |image: &Arc<Image>| {
            let acls = image.acls();
            acls.allows_by_name(subject, Operation::Describe, ResourceType::Cluster, CLUSTER)
        };
        user.as_ref().is_some_and(allows)
            || (can_connect && allows(&anonymous))
            || image.as_ref().is_some_and(is_named)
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
        let policy = self.policy.as_ref().filter(|p| !is_super_user(p, principal))?;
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

/// `open` says for each Kafka listener whether it admits a client without a login. Beside one that
/// demands a login, such a listener is private, by its address or by a firewall, so only this host
/// is known to reach it. A controller has no Kafka listener, and counts as open unless it has an
/// authorizer.
fn reaches_open_listener(open: &[bool], has_authorizer: bool, is_local: bool) -> bool {
    match (open, is_local) {
        ([], _) => is_local || !has_authorizer,
        (_, true) => open.contains(&true),
        (_, false) => !open.contains(&false),
    }
}

fn client_auth(listener: &ListenerSecurity) -> ClientAuth {
    listener.tls.as_ref().map_or(ClientAuth::None, |tls| tls.client_auth())
}

fn http_login(header: Option<HeaderValue>) -> Option<HttpLogin> {
    HttpLogin::parse(header?.to_str().ok()?)
}

fn is_super_user(policy: &Policy, principal: &Principal) -> bool {
    policy.is_super_user(principal.as_str(), principal.groups.principals())
}

fn describe_cluster<'a>(
    image: &'a Image,
    policy: &Policy,
    principal: &Principal,
    peer: &Peer,
) -> Decision<'a> {
    let (host, groups) = (host_text(peer.address.ip()), principal.groups.principals());
    let subject = Subject { principal: principal.as_str(), groups, host: &host };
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

#[cfg(test)]
mod tests {
    use super::reaches_open_listener;

    #[test]
    fn an_open_listener_beside_a_secured_one_is_taken_for_private() {
        for (open, has_authorizer, from_here_and_from_afar) in [
            (&[true, true][..], true, [true, true]),
            (&[false, true], true, [true, false]),
            (&[false, true], false, [true, false]),
            (&[false], false, [false, false]),
            (&[], true, [true, false]),
            (&[], false, [true, true]),
        ] {
            let found = [true, false].map(|it| reaches_open_listener(open, has_authorizer, it));
            assert_eq!(found, from_here_and_from_afar, "{open:?} {has_authorizer}");
        }
    }
}
