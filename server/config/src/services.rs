//! The HTTP services of a node: which there are, where they listen, and their common settings.

use corelog_metadata::metadata::image::Address;
use corelog_security::secret::Secret;

use crate::origin::Origin;
use crate::problem::{Problem, Wrong};
use crate::rows::service_settings::{CONNECT_CLUSTERS, OIDC_SECRET};
use crate::settings::Settings;
use crate::{form, roles};

/// The setting that makes a taken port a warning.
pub const PORTS_OPTIONAL: &str = "services.ports.optional";

/// The setting and the value with which the console of `--dev` finds `scripts/connect`.
pub const DEV_CONNECT: (&str, &str) = (CONNECT_CLUSTERS, "dev=http://127.0.0.1:8083");

/// A service with a listener of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Service {
    /// Its name in metrics and in the log.
    pub name: &'static str,
    /// Its name in sentences.
    pub title: &'static str,
    /// The name of its listener, for the prefix of security settings.
    pub listener: &'static str,
    /// The setting with its address.
    pub address_setting: &'static str,
    /// The setting with its security protocol.
    pub protocol_setting: &'static str,
    /// Its address with `--dev`.
    pub dev_address: &'static str,
}

/// The schema registry.
pub const REGISTRY: Service = Service {
    name: "registry",
    title: "schema registry",
    listener: "REGISTRY",
    address_setting: "schema.registry.listener",
    protocol_setting: "schema.registry.security.protocol",
    dev_address: "127.0.0.1:8081",
};

/// The REST proxy.
pub const REST: Service = Service {
    name: "rest",
    title: "REST proxy",
    listener: "REST",
    address_setting: "rest.listener",
    protocol_setting: "rest.security.protocol",
    dev_address: "127.0.0.1:8082",
};

/// The web console.
pub const CONSOLE: Service = Service {
    name: "console",
    title: "console",
    listener: "CONSOLE",
    address_setting: "console.listener",
    protocol_setting: "console.security.protocol",
    dev_address: "127.0.0.1:8080",
};

/// Every service.
pub const SERVICES: [Service; 3] = [REGISTRY, REST, CONSOLE];

impl Service {
    /// Where the service listens; `None` if it is off. The host is empty for every address.
    #[must_use]
    pub fn address(&self, s: &Settings) -> Option<Address> {
        form::host_and_port(s.text(self.address_setting)).filter(|_| roles::has(s, "broker"))
    }

    /// Whether only `--dev` has asked for the service.
    #[must_use]
    pub fn is_implied(&self, s: &Settings) -> bool {
        s.origin(self.address_setting) == Origin::Dev
    }

    /// Whether the node starts without the service if its port is taken.
    #[must_use]
    pub fn is_optional(&self, s: &Settings) -> bool {
        self.is_implied(s) || s.bool(PORTS_OPTIONAL)
    }
}

/// The settings of the services, apart from their listeners.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceSettings {
    /// `schema.registry.group`
    pub registry_group: String,
    /// `rest.advertised.url`, without a final slash.
    pub advertised_url: Option<String>,
    /// `services.allowed.hosts`
    pub allowed_hosts: Vec<String>,
    /// `services.allowed.origins`
    pub allowed_origins: Vec<String>,
    /// `services.memory.bytes`, if it is set.
    pub memory_bytes: Option<u64>,
}

impl ServiceSettings {
    /// Parses the settings.
    #[must_use]
    pub fn of(s: &Settings) -> ServiceSettings {
        let (url, memory) = (s.optional_text("rest.advertised.url"), "services.memory.bytes");
        ServiceSettings {
            registry_group: s.text("schema.registry.group").to_owned(),
            advertised_url: url.map(|url| url.trim_end_matches('/').to_owned()),
            allowed_hosts: s.list("services.allowed.hosts").to_vec(),
            allowed_origins: s.list("services.allowed.origins").to_vec(),
            memory_bytes: s.effective(memory).map(|_| s.count(memory)),
        }
    }

    /// The host of `rest.advertised.url`.
    #[must_use]
    pub fn advertised_host(&self) -> Option<&str> {
        Some(form::url(self.advertised_url.as_deref()?)?.0)
    }
}

/// The settings of the registry that shape its verdicts and responses.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
pub struct RegistrySettings {
    /// `schema.compatibility.level`
    pub level: String,
    /// `schema.validate.fields`
    pub validates_fields: bool,
    /// `schema.validate.new.schemas`
    pub validates_new_schemas: bool,
    /// `mode.mutability`
    pub is_mode_mutable: bool,
    /// `schema.registry.legacy.responses`
    pub has_legacy_responses: bool,
}

impl RegistrySettings {
    /// Parses the settings.
    #[must_use]
    pub fn of(s: &Settings) -> RegistrySettings {
        RegistrySettings {
            level: s.text("schema.compatibility.level").to_owned(),
            validates_fields: s.bool("schema.validate.fields"),
            validates_new_schemas: s.bool("schema.validate.new.schemas"),
            is_mode_mutable: s.bool("mode.mutability"),
            has_legacy_responses: s.bool("schema.registry.legacy.responses"),
        }
    }
}

/// The settings of the console, apart from its listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsoleSettings {
    /// `console.read.only`
    pub is_read_only: bool,
    /// `console.export.enable`
    pub may_export: bool,
    /// `console.session.idle.ms`
    pub session_idle_ms: u64,
    /// `console.session.lifetime.ms`
    pub session_lifetime_ms: u64,
    /// `console.connect.clusters`: each name with its comma-separated URLs.
    pub connect_clusters: Vec<(String, Secret)>,
    /// `None` without `console.oidc.issuer`.
    pub oidc: Option<OidcSettings>,
}

/// The console as a client of an OpenID provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OidcSettings {
    /// `console.oidc.issuer`
    pub issuer: String,
    /// `console.oidc.client.id`
    pub client_id: String,
    /// `console.oidc.client.secret`; empty for a public client.
    pub client_secret: Secret,
    /// `console.oidc.scopes`
    pub scopes: Vec<String>,
}

impl OidcSettings {
    pub(crate) fn of(s: &Settings) -> Option<OidcSettings> {
        Some(OidcSettings {
            issuer: s.optional_text("console.oidc.issuer")?,
            client_id: s.exposed("console.oidc.client.id"),
            client_secret: s.exposed(OIDC_SECRET).into(),
            scopes: s.list("console.oidc.scopes").to_vec(),
        })
    }
}

impl ConsoleSettings {
    /// Parses the settings.
    #[must_use]
    pub fn of(s: &Settings) -> ConsoleSettings {
        let text = s.exposed(CONNECT_CLUSTERS);
        let clusters = form::connect_clusters(&text).expect("the table has checked the form");
        let cluster = |(name, urls): (&str, Vec<&str>)| (name.to_owned(), urls.join(",").into());
        ConsoleSettings {
            is_read_only: s.bool("console.read.only"),
            may_export: s.bool("console.export.enable"),
            session_idle_ms: s.count("console.session.idle.ms"),
            session_lifetime_ms: s.count("console.session.lifetime.ms"),
            connect_clusters: clusters.into_iter().map(cluster).collect(),
            oidc: OidcSettings::of(s),
        }
    }
}

/// A service works through the broker of its node, so a controller alone cannot run one.
pub(crate) fn faults(s: &Settings) -> Vec<Problem> {
    let is_asked = |one: &&Service| s.text(one.address_setting) != "off" && !one.is_implied(s);
    let problem = |Service { title, address_setting, .. }: &Service| {
        let fault =
            format!("{address_setting}: the {title} needs a broker, and this node has none");
        let wrong = Wrong::Unusable { fault, remedy: "set it on brokers only" };
        Problem { origin: s.origin(address_setting), wrong }
    };
    SERVICES.iter().filter(|_| !roles::has(s, "broker")).filter(is_asked).map(problem).collect()
}
