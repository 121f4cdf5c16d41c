//! The security settings of a node, resolved for each listener by Kafka's rules.

pub(crate) mod review;
pub(crate) mod services;

use std::sync::Arc;

use corelog_metadata::acl::Policy;
use corelog_security::endpoint::EndpointSettings;
use corelog_security::nodes::NodePrincipals;
use corelog_security::properties::{Properties, SettingError};
use corelog_security::protocol::SecurityProtocol;
use corelog_security::secret::Secret;

use super::controller::ControllerConfig;
use super::listener::{self, Listener};
use super::origin::Origin;
use super::problem::{Problem, Rejected, Wrong};
pub use super::rows::security_settings::STANDARD_AUTHORIZER;
use super::rows::service_settings::CONNECT_CLUSTERS;
use super::security_names as names;
pub use super::security_names::is_static;
use super::settings::Settings;
use super::{cluster, properties, roles};
pub use services::ServiceListener;

/// The listener name of `http.listener`.
pub const HTTP: &str = "HTTP";

const AUTHORIZER: &str = "authorizer.class.name";
pub(super) const CLIENT_AUTH: &str = "ssl.client.auth";
const NODE_PRINCIPALS: &str = "node.principals";
const JAAS: &str = "sasl.jaas.config";
const MAX_RECEIVE: &str = "sasl.server.max.receive.size";
pub(super) const BROKER_MECHANISM: &str = "sasl.mechanism.inter.broker.protocol";
pub(super) const CONTROLLER_MECHANISM: &str = "sasl.mechanism.controller.protocol";

/// A node's security settings. No file has been read yet.
#[derive(Clone, Debug, PartialEq)]
pub struct SecurityConfig {
    /// In the order of `Config::listeners`.
    pub listeners: Vec<EndpointSettings>,
    /// In the order of `ControllerConfig::listeners`.
    pub controller_listeners: Vec<EndpointSettings>,
    /// The HTTP listener.
    pub http: EndpointSettings,
    /// The listeners of the HTTP services that are on.
    pub services: Vec<ServiceListener>,
    /// For connections to other brokers; PLAINTEXT unless this is a cluster's broker.
    pub to_brokers: EndpointSettings,
    /// For connections to controllers; PLAINTEXT on a single node.
    pub to_controllers: EndpointSettings,
    /// `None` if everything is allowed.
    pub authorizer: Option<Arc<Policy>>,
    /// The principals that may act under each node id.
    pub nodes: NodePrincipals,
    /// `None` if delegation tokens are off.
    pub tokens: Option<TokenConfig>,
    /// `sasl.oauthbearer.allowed.urls` without a listener's prefix; empty if unset.
    pub allowed_urls: String,
    /// The deadline for TLS and SASL together.
    pub authentication_timeout_ms: u64,
    /// The pause before the response to a failed login.
    pub failed_authentication_delay_ms: u64,
    /// The largest frame before a login.
    pub max_unauthenticated_bytes: u32,
}

/// The settings of delegation tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenConfig {
    /// The key of their HMACs.
    pub secret_key: Secret,
    /// The age beyond which a token cannot be renewed.
    pub max_lifetime_ms: i64,
    /// The time within which it must be renewed.
    pub expiry_ms: i64,
    /// The time between two removals of expired tokens.
    pub check_interval_ms: u64,
}

/// Reads the text of a Java properties file, such as a `client.properties`.
///
/// # Errors
/// The number and the fault of the first malformed line, without its text.
pub fn client_properties(text: &str) -> Result<Properties, String> {
    property_pairs(text).map(Properties::from_iter)
}

/// The names and values of a properties file. Unlike in [`Properties`], no value is trimmed.
///
/// # Errors
/// As for [`client_properties`].
pub fn property_pairs(text: &str) -> Result<Vec<(String, String)>, String> {
    let (entries, problems) =
        properties::parse(&"line".into(), text.trim_start_matches('\u{feff}'));
    match problems.first() {
        Some(problem) => Err(problem.to_string().replacen(':', " ", 1)),
        None => Ok(entries.into_iter().map(|entry| (entry.name, entry.raw.to_string())).collect()),
    }
}

/// Whether the value of a broker's setting or of a cluster config must not be shown.
#[must_use]
pub fn is_secret(name: &str) -> bool {
    super::security_names::is_secret(name) || super::mirror::is_secret(name)
}

/// A value up to the first name of a secret in it, which a stray backslash has put there.
#[must_use]
pub fn without_stray_secret(value: &str) -> String {
    super::security_names::redact(value)
}

/// Checks the `--set` arguments of a command line, which every user of the machine can read.
///
/// # Errors
/// Those that set a password or a key.
pub fn check_arguments(set: &[String]) -> Result<(), Rejected> {
    let pairs = set.iter().filter_map(|pair| pair.split_once('='));
    let secrets = pairs.filter(|(name, value)| is_secret(name.trim()) && !value.is_empty());
    let secrets =
        secrets.filter(|(name, urls)| name.trim() != CONNECT_CLUSTERS || urls.contains('@'));
    let problem = |(name, _): (&str, &str)| {
        let fault = "a secret on the command line shows in the process list";
        let remedy = "put it into the file of --config, or into a CORELOG_* variable";
        let wrong = Wrong::Security(SettingError::new(name.trim(), fault, remedy));
        Problem { origin: Origin::Flag("--set".to_owned()), wrong }
    };
    let problems: Vec<Problem> = secrets.map(problem).collect();
    if problems.is_empty() { Ok(()) } else { Err(Rejected { problems, notices: Vec::new() }) }
}

impl SecurityConfig {
    pub(super) fn of(
        s: &Settings,
        listeners: &[Listener],
        controller: Option<&ControllerConfig>,
    ) -> SecurityConfig {
        let all = |listeners: &[Listener]| -> Vec<EndpointSettings> {
            listeners.iter().map(|one| endpoint(s, &one.name)).collect()
        };
        let listeners = all(listeners);
        let controller_listeners = controller.map_or(Vec::new(), |own| all(&own.listeners));
        let limits =
            listeners.iter().chain(&controller_listeners).filter(|it| it.protocol.uses_sasl());
        let limits =
            limits.filter_map(|it| it.properties.parse(MAX_RECEIVE, s.count32(MAX_RECEIVE)).ok());
        SecurityConfig {
            max_unauthenticated_bytes: limits.max().unwrap_or(s.count32(MAX_RECEIVE)),
            listeners,
            controller_listeners,
            http: http(s),
            services: services::listeners(s),
            to_brokers: to_brokers(s),
            to_controllers: to_controllers(s),
            authorizer: policy(s).map(Arc::new),
            // A malformed value is among the `review::faults`, which prevent a start.
            nodes: NodePrincipals::parse(&s.exposed(NODE_PRINCIPALS)).unwrap_or_default(),
            tokens: tokens(s),
            allowed_urls: s.exposed("sasl.oauthbearer.allowed.urls"),
            authentication_timeout_ms: s.count("connection.authentication.timeout.ms"),
            failed_authentication_delay_ms: s.count("connection.failed.authentication.delay.ms"),
        }
    }
}

fn http_protocol(s: &Settings) -> SecurityProtocol {
    let protocol = SecurityProtocol::parse(s.text("http.security.protocol"));
    protocol.expect("the table allows only protocols")
}

fn http(s: &Settings) -> EndpointSettings {
    // A demand for certificates that is meant for Kafka's clients would lock out health checks.
    let mut http = resolve(s, HTTP, http_protocol(s), false);
    // Without SASL settings of its own it has the users of the first listener with SASL.
    let is_of_sasl = |name: &&str| !name.starts_with("ssl.");
    let prefix = names::prefix(HTTP);
    let mut own = s.written().filter_map(|(name, _)| name.strip_prefix(&prefix)).filter(is_of_sasl);
    let mut listeners = listener::specs(s, "listeners").into_iter().map(|it| endpoint(s, &it.name));
    if http.protocol.uses_sasl()
        && own.next().is_none()
        && let Some(EndpointSettings { properties, .. }) =
            listeners.find(|it| it.protocol.uses_sasl())
    {
        for name in properties.names().filter(is_of_sasl) {
            http.properties.set(name, properties.get(name).unwrap_or_default());
        }
    }
    http
}

fn endpoint(s: &Settings, listener: &str) -> EndpointSettings {
    let protocol = listener::security_protocol(s, listener);
    resolve(s, listener, protocol, protocol != SecurityProtocol::SaslSsl)
}

/// The written settings, with the listener's own over those without a prefix.
fn resolve(
    s: &Settings,
    listener: &str,
    protocol: SecurityProtocol,
    inherits_client_auth: bool,
) -> EndpointSettings {
    let mut properties = Properties::default();
    if protocol != SecurityProtocol::Plaintext {
        let is_inherited = |name: &str| {
            names::row(name).is_some() && (inherits_client_auth || name != CLIENT_AUTH)
        };
        for (name, assigned) in s.written().filter(|(name, _)| is_inherited(name)) {
            properties.set(name, assigned.value.expose());
        }
        let prefix = names::prefix(listener);
        for (name, assigned) in s.written() {
            if let Some(name) = name.strip_prefix(&prefix) {
                properties.set(name, assigned.value.expose());
            }
        }
        properties.remove(JAAS);
    }
    EndpointSettings { listener: listener.to_owned(), protocol, properties }
}

fn to_brokers(s: &Settings) -> EndpointSettings {
    match roles::is_in_cluster(s) && roles::has(s, "broker") {
        true => client(s, &cluster::inter_broker_listener(s), BROKER_MECHANISM),
        false => EndpointSettings::default(),
    }
}

fn to_controllers(s: &Settings) -> EndpointSettings {
    match listener::controller_names(s).first().filter(|_| roles::is_in_cluster(s)) {
        Some(name) => client(s, name, CONTROLLER_MECHANISM),
        None => EndpointSettings::default(),
    }
}

/// A node connects to a listener with its own settings for that listener.
fn client(s: &Settings, listener: &str, mechanism: &str) -> EndpointSettings {
    let mut client = endpoint(s, listener);
    if client.protocol.uses_sasl() {
        client.properties.set("sasl.mechanism", s.exposed(mechanism));
    }
    client
}

fn policy(s: &Settings) -> Option<Policy> {
    let users = s.exposed("super.users");
    let users = users.split(';').map(str::trim).filter(|user| !user.is_empty());
    roles::has_authorizer(s).then(|| Policy {
        super_users: users.map(str::to_owned).collect(),
        allows_without_acl: s.bool("allow.everyone.if.no.acl.found"),
    })
}

fn tokens(s: &Settings) -> Option<TokenConfig> {
    let key = s.exposed("delegation.token.secret.key");
    (!key.is_empty()).then(|| TokenConfig {
        secret_key: key.into(),
        max_lifetime_ms: s.number("delegation.token.max.lifetime.ms"),
        expiry_ms: s.number("delegation.token.expiry.time.ms"),
        check_interval_ms: s.count("delegation.token.expiry.check.interval.ms"),
    })
}

/// The place of the first of `names` that is written.
pub(super) fn first_origin(s: &Settings, names: &[&str]) -> Origin {
    let origins = names.iter().map(|name| s.origin(name));
    origins.into_iter().find(|origin| *origin != Origin::Default).unwrap_or(Origin::Default)
}
