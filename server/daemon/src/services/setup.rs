//! Makes the child's settings from the broker's.

use std::sync::Arc;

use corelog_config::broker::Config;
use corelog_config::loggers::Logger;
use corelog_config::security::ServiceListener;
use corelog_config::services::{
    CONSOLE, ConsoleSettings, OidcSettings, REGISTRY, RegistrySettings, ServiceSettings,
};
use corelog_core::metadata::image::Address;
use corelog_security::endpoint::{EndpointSettings, NodeSecurity};
use corelog_security::sasl::Mechanism;
use corelog_security::tls::{Reloadable, Stores};
use tracing::level_filters::LevelFilter;

use super::memory;
use super::messages::{
    ConsoleSetup, EncodedStores, ListenerSetup, Live, NodeLogin, OidcSetup, Setup, exposed,
};
use super::ports::Port;

/// Everything that a child is started from.
pub(super) struct SetupSource {
    pub(super) config: Arc<Config>,
    pub(super) security: Arc<NodeSecurity>,
    pub(super) ports: Vec<Port>,
}

/// The current readiness, log levels and stores. Cheap to take and to compare.
pub(super) struct LiveState {
    is_ready: bool,
    levels: Vec<LevelFilter>,
    stores: Vec<Option<Arc<Stores>>>,
}

impl LiveState {
    pub(super) fn differs_from(&self, other: &LiveState) -> bool {
        let address = |stores: &Option<Arc<Stores>>| stores.as_ref().map(Arc::as_ptr);
        self.is_ready != other.is_ready
            || self.levels != other.levels
            || self.stores.iter().map(address).ne(other.stores.iter().map(address))
    }

    pub(super) fn encode(&self) -> Live {
        Live {
            is_ready: self.is_ready,
            levels: self.levels.iter().map(ToString::to_string).collect(),
            stores: self.stores.iter().map(|one| one.as_deref().map(EncodedStores::new)).collect(),
        }
    }
}

impl SetupSource {
    pub(super) fn live(&self, is_ready: bool) -> LiveState {
        let servers =
            self.ports.iter().map(|port| port.security.tls.as_ref().map(|it| it.stores()));
        let clients = [&self.security.to_brokers, &self.security.to_controllers];
        let clients = clients.map(|client| client.tls.as_ref().map(|tls| tls.stores()));
        let levels = Logger::all().map(Logger::level).collect();
        LiveState { is_ready, levels, stores: servers.chain(clients).collect() }
    }

    pub(super) fn setup(&self, live: &LiveState) -> Setup {
        let (config, settings) = (&*self.config, ServiceSettings::of(self.config.settings()));
        let security = &config.security;
        let memory = memory::plan(config, settings.memory_bytes);
        let policy = security.authorizer.as_ref();
        let of_offsets = config.cluster.as_ref().map(|_| config.groups.topic.replication_factor);
        Setup {
            node_id: config.node_id,
            logs_json: config.logs_json,
            memory_bytes: memory.setting,
            heap_bytes: memory.heap,
            is_confined: memory.is_confined,
            batch_bytes: config.batch_limit.bytes,
            super_users: policy.map(|policy| policy.super_users.iter().cloned().collect()),
            failure_delay_ms: security.failed_authentication_delay_ms,
            listeners: self.ports.iter().map(|port| self.listener(port, &settings)).collect(),
            allowed_origins: settings.allowed_origins,
            allowed_urls: security.allowed_urls.clone(),
            registry_group: settings.registry_group,
            registry: RegistrySettings::of(config.settings()),
            replication_factor: of_offsets.unwrap_or(1),
            advertised_url: settings.advertised_url,
            console: self.console(),
            to_brokers: login(&security.to_brokers),
            to_controllers: login(&security.to_controllers),
            controllers: controllers(config),
            live: live.encode(),
        }
    }

    fn console(&self) -> ConsoleSetup {
        let (config, settings) = (&*self.config, ConsoleSettings::of(self.config.settings()));
        let own = config.security.services.iter().find(|one| one.service == CONSOLE);
        // The console's users can log in to the listener whose users the console shares.
        let shared = own.and_then(|own| own.sasl_of.as_ref().or(own.tls_of.as_ref()));
        let listener = config.listeners.iter().find(|one| Some(&one.name) == shared);
        let listener = listener.or(config.listeners.first()).expect("a broker has a listener");
        let registry = self.ports.iter().find(|port| port.listener.service == REGISTRY);
        let url = |port: &Port| match port.address.ip().is_unspecified() {
            true => {
                let host = listener.advertised.host.clone();
                let scheme = if port.security.tls.is_some() { "https" } else { "http" };
                format!("{scheme}://{}", Address { host, port: port.address.port() })
            }
            false => port.url.clone(),
        };
        let clusters = settings.connect_clusters.into_iter();
        ConsoleSetup {
            bootstrap: listener.advertised.to_string(),
            registry_url: registry.map(url),
            is_read_only: settings.is_read_only,
            may_export: settings.may_export,
            session_idle_ms: settings.session_idle_ms,
            session_lifetime_ms: settings.session_lifetime_ms,
            connect_clusters: clusters
                .map(|(name, urls)| (name, urls.expose().to_owned()))
                .collect(),
            oidc: settings.oidc.zip(own).map(|(settings, own)| oidc(settings, own)),
        }
    }

    fn listener(&self, port: &Port, settings: &ServiceSettings) -> ListenerSetup {
        // Containers and load balancers reach other addresses under names that no setting has.
        let is_loopback = port.address.ip().to_canonical().is_loopback();
        // Only this check keeps a web page from an open console by DNS rebinding.
        let is_open_console = port.listener.service == CONSOLE
            && port.security.sasl.is_none()
            && port.security.tls.is_none();
        let is_checked = is_loopback || is_open_console || !settings.allowed_hosts.is_empty();
        let any = (!is_checked).then_some("*");
        let advertised = self.config.listeners.iter().map(|one| &*one.advertised.host);
        let own =
            advertised.chain([&*port.listener.address.host]).chain(settings.advertised_host());
        let hosts = settings.allowed_hosts.iter().map(String::as_str).chain(own).chain(any);
        let sasl = port.security.sasl.as_ref();
        ListenerSetup {
            service: port.listener.service.name.to_owned(),
            has_logins: sasl.is_some(),
            takes_tokens: sasl.is_some_and(|it| it.mechanisms().contains(&Mechanism::OauthBearer)),
            allowed_hosts: hosts.map(str::to_owned).collect(),
        }
    }
}

fn login(settings: &EndpointSettings) -> NodeLogin {
    NodeLogin {
        listener: settings.listener.clone(),
        protocol: settings.protocol.name().to_owned(),
        properties: exposed(&settings.properties),
    }
}

fn oidc(settings: OidcSettings, own: &ServiceListener) -> OidcSetup {
    let OidcSettings { issuer, client_id, client_secret, scopes } = settings;
    // The child needs no key of the listener, and no password of its users.
    let parts = ["oauthbearer.", "sasl.login.", "auth.login.config", "ssl.default.", "ssl.crl."];
    let mut properties = exposed(&own.endpoint.properties);
    properties.retain(|name, _| parts.iter().any(|part| name.contains(part)));
    let client_secret = client_secret.expose().to_owned();
    // A console that shares a listener's users shares its login modules, with their truststore.
    let listener = own.sasl_of.as_ref().unwrap_or(&own.endpoint.listener).clone();
    OidcSetup { issuer, client_id, client_secret, scopes, listener, properties }
}

fn controllers(config: &Config) -> Vec<String> {
    let Some(cluster) = &config.cluster else { return Vec::new() };
    let voters = cluster.voters.iter().map(|(_, address)| address);
    cluster.controllers.iter().chain(voters).map(ToString::to_string).collect()
}
