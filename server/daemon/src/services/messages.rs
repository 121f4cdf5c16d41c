//! The messages of the control socket. Both ends are the same binary, so they have no versions.
//! Several hold secrets, so none has `Debug`.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use corelog_config::services::RegistrySettings;
use corelog_core::metadata::changes::{self, Action, Field, Kind};
use corelog_mirror::catalog::Change;
use corelog_mirror::report;
use corelog_scheduler::assignment::Holding;
use corelog_scheduler::report::PartitionReport;
use corelog_security::groups::Groups;
use corelog_security::principal::Principal;
use corelog_security::properties::Properties;
use corelog_security::tls::Stores;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc::UnboundedSender;

use super::channel::Packet;

/// The queue of messages to a child.
pub(super) type Outbox = UnboundedSender<Packet<ToChild>>;

/// The first message to the child, with a listening socket for each listener.
#[derive(Serialize, Deserialize)]
pub(super) struct Setup {
    pub(super) node_id: i32,
    pub(super) logs_json: bool,
    pub(super) memory_bytes: u64,
    pub(super) heap_bytes: u64,
    /// Whether the machine or cgroup has no memory to spare beyond `heap_bytes`.
    pub(super) is_confined: bool,
    /// The largest batch that the broker appends.
    pub(super) batch_bytes: u64,
    /// `None` without an authorizer.
    pub(super) super_users: Option<Vec<String>>,
    pub(super) failure_delay_ms: u64,
    pub(super) allowed_origins: Vec<String>,
    /// `sasl.oauthbearer.allowed.urls`
    pub(super) allowed_urls: String,
    pub(super) registry_group: String,
    pub(super) registry: RegistrySettings,
    pub(super) replication_factor: i16,
    pub(super) advertised_url: Option<String>,
    pub(super) console: ConsoleSetup,
    pub(super) listeners: Vec<ListenerSetup>,
    pub(super) to_brokers: NodeLogin,
    pub(super) to_controllers: NodeLogin,
    /// The addresses of the controllers in the settings; none on a single node.
    pub(super) controllers: Vec<String>,
    pub(super) live: Live,
}

#[derive(Serialize, Deserialize)]
pub(super) struct ConsoleSetup {
    /// The address of this node for the commands that the page shows.
    pub(super) bootstrap: String,
    /// The same for the registry, if its listener is on.
    pub(super) registry_url: Option<String>,
    pub(super) is_read_only: bool,
    pub(super) may_export: bool,
    pub(super) session_idle_ms: u64,
    pub(super) session_lifetime_ms: u64,
    /// Each name with its URLs.
    pub(super) connect_clusters: Vec<(String, String)>,
    pub(super) oidc: Option<OidcSetup>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct OidcSetup {
    pub(super) issuer: String,
    pub(super) client_id: String,
    pub(super) client_secret: String,
    pub(super) scopes: Vec<String>,
    /// The listener whose section of the JAAS file applies.
    pub(super) listener: String,
    /// The settings of the console's listener for OAUTHBEARER.
    pub(super) properties: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct ListenerSetup {
    /// The name of the service.
    pub(super) service: String,
    pub(super) has_logins: bool,
    pub(super) takes_tokens: bool,
    pub(super) allowed_hosts: Vec<String>,
}

/// The settings with which the node logs in to other brokers, or to controllers.
#[derive(Serialize, Deserialize)]
pub(super) struct NodeLogin {
    pub(super) listener: String,
    pub(super) protocol: String,
    pub(super) properties: BTreeMap<String, String>,
}

/// The settings that change while the broker runs.
#[derive(Serialize, Deserialize)]
pub(super) struct Live {
    /// Whether the broker serves.
    pub(super) is_ready: bool,
    /// The level of each logger.
    pub(super) levels: Vec<String>,
    /// For each listener, and then for the connections to brokers and to controllers.
    pub(super) stores: Vec<Option<EncodedStores>>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct EncodedStores {
    properties: BTreeMap<String, String>,
    /// In Base64.
    files: BTreeMap<String, String>,
}

impl EncodedStores {
    pub(super) fn new(stores: &Stores) -> EncodedStores {
        let files = stores.files.iter().map(|(name, bytes)| (name.clone(), STANDARD.encode(bytes)));
        EncodedStores { properties: exposed(&stores.properties), files: files.collect() }
    }

    pub(super) fn decode(self) -> Stores {
        let decode = |text| STANDARD.decode(text).expect("the broker has encoded it").into();
        let files = self.files.into_iter().map(|(name, text)| (name, decode(text))).collect();
        Stores { properties: self.properties.into_iter().collect(), files }
    }
}

/// Settings with their secrets.
pub(super) fn exposed(properties: &Properties) -> BTreeMap<String, String> {
    let value = |name| properties.get(name).unwrap_or_default().to_owned();
    properties.names().map(|name| (name.to_owned(), value(name))).collect()
}

/// The later messages to the child.
#[derive(Serialize, Deserialize)]
pub(super) enum ToChild {
    Live(Live),
    /// For the question with this number.
    Answer(u64, Answer),
    Worker(ToWorker),
}

#[derive(Serialize, Deserialize)]
pub(super) enum ToWorker {
    /// For the copier: a step of its catalog.
    Change(Change),
    /// For the copier: a query with its number.
    Query(u64, report::Query),
    /// For the scheduler: all its work.
    Assign(Vec<Holding>),
    /// For the scheduler: the number of a query for its reports.
    Report(u64),
}

#[derive(Serialize, Deserialize)]
pub(super) enum Reply {
    Copier(report::Answer),
    Scheduler(Vec<PartitionReport>),
}

#[derive(Serialize, Deserialize)]
pub(super) enum ToBroker {
    /// All threads of the child serve. It says so at its start, and then every few seconds.
    Alive,
    Question(u64, Question),
    /// For the audit log.
    Check(Api, CallerName, String),
    /// For the list of changes and the audit log.
    Record(Api, CallerName, ServiceChange),
    /// Whether the registry's memory is a fault, the problem, and the remedy.
    RegistryFinding(Option<(bool, String, String)>),
    /// With one end of a socket pair. Without a caller the connection acts for the node.
    Connect(Option<CallerName>),
    /// A worker's answer to the query with this number.
    Reply(u64, Reply),
}

/// A service that asks for rights, or makes changes itself.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum Api {
    SchemaRegistry,
    RestProxy,
    Console,
}

impl Api {
    /// Its name in the audit log.
    pub(super) fn name(self) -> &'static str {
        match self {
            Api::SchemaRegistry => "SchemaRegistry",
            Api::RestProxy => "RestProxy",
            Api::Console => "Console",
        }
    }
}

/// A principal with the names of its groups.
#[derive(Serialize, Deserialize)]
pub(super) struct Member {
    pub(super) principal: String,
    groups: Vec<String>,
}

impl Member {
    pub(super) fn new(principal: &str, groups: &Groups) -> Member {
        let groups = groups.names().map(str::to_owned).collect();
        Member { principal: principal.to_owned(), groups }
    }

    /// `None` if it is malformed.
    pub(super) fn decode(&self) -> Option<Principal> {
        Some(Principal::parse(&self.principal)?.in_groups(Groups::new(&self.groups).ok()?))
    }
}

/// A caller and its address.
pub(super) type CallerName = (Member, IpAddr);

/// A change that a service has made, with its kind and action by name.
#[derive(Serialize, Deserialize)]
pub(super) struct ServiceChange {
    kind: String,
    action: String,
    name: String,
    summary: String,
    fields: Vec<(String, Option<String>, Option<String>)>,
}

impl ServiceChange {
    pub(super) fn encode(change: changes::Change) -> ServiceChange {
        let changes::Change { kind, action, name, summary, fields } = change;
        let fields = fields.into_iter().map(|Field { name, old, new }| (name, old, new)).collect();
        let (kind, action) = (kind.name().to_owned(), action.name().to_owned());
        ServiceChange { kind, action, name, summary, fields }
    }

    pub(super) fn decode(self) -> Option<changes::Change> {
        let (kind, action) = (Kind::parse(&self.kind)?, Action::parse(&self.action)?);
        let fields = self.fields.into_iter().map(|(name, old, new)| Field { name, old, new });
        Some(changes::Change::new(kind, action, self.name, self.summary).with(fields))
    }
}

#[derive(Serialize, Deserialize)]
pub(super) enum Question {
    /// The principal of an `Authorization` header on the listener with this index.
    Login { listener: usize, peer: SocketAddr, header: String },
    /// The debt of a user's quota after so many more bytes in the registry.
    Quota { principal: String, bytes: u64 },
    /// Whether the caller may perform each operation, by its code, on a topic or on the cluster.
    /// With `audited`, a denial goes to the audit log.
    Rights { caller: CallerName, rights: Vec<(i8, Option<String>)>, audited: Option<Api> },
}

#[derive(Serialize, Deserialize)]
pub(super) enum Answer {
    /// `None` for wrong credentials.
    Login(Option<Member>),
    Rights(Vec<bool>),
    Debt(Duration),
    /// The broker stops, or its shard does not respond.
    Unavailable,
}
