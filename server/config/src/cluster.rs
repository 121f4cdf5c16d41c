//! Checks and parses the settings of a node in a cluster.

use corelog_metadata::metadata::image::Address;
use corelog_metadata::metadata::record::BrokerId;
use corelog_metadata::settings::cluster::{ClusterSettings, ReplicationSettings};

use super::listener::{self, ListenerSpec};
use super::origin::Origin;
use super::roles::{self, ROLES, SERVERS, VOTERS};
use super::settings::Settings;

const SELECTOR: &str = "replica.selector.class";
const RACK_AWARE: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// Why a node cannot join a cluster with its settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClusterFault {
    #[error("{name} has `{item}`, which is not of the form {form}")]
    Malformed { name: &'static str, item: String, form: &'static str },
    #[error("process.roles has `{0}`, which is not a role")]
    UnknownRole(String),
    #[error("a controller needs {VOTERS} or {SERVERS}")]
    NoControllers,
    #[error("{VOTERS} has `{0}`, whose id or address another voter has too")]
    SameVoter(String),
    #[error("a node in a cluster needs a node.id")]
    NoNodeId,
    #[error("node.id {0} is also the id of a controller in controller.quorum.voters")]
    IdOfController(i32),
    #[error("controller.listener.names is empty")]
    NoControllerListener,
    #[error("the controller listener {0} is not in `listeners`")]
    ControllerNotOpened(String),
    #[error("the controller listener {0} has port 0")]
    NoControllerPort(String),
    #[error("listener {0} is not in controller.listener.names, and this node is no broker")]
    NoBrokerRole(String),
    #[error("the listener for other brokers is {0}, which is not in `listeners`")]
    NoBrokerListener(String),
    #[error("replica.selector.class is `{0}`, and no Java class is loaded")]
    UnknownSelector(String),
    #[error("replica.fetch.wait.max.ms exceeds {0}")]
    LongFetchWait(&'static str),
}

impl ClusterFault {
    pub(super) fn remedy(&self) -> String {
        match self {
            ClusterFault::Malformed { .. } => "correct it; an IPv6 address goes in brackets",
            ClusterFault::UnknownRole(_) => "use `broker`, `controller` or both",
            ClusterFault::NoControllers => {
                "list all voters in the first, as id@host:port, or some in the second"
            }
            ClusterFault::SameVoter(_) => "give each voter its own id and address",
            ClusterFault::NoNodeId => "set node.id to a number that no other node has",
            ClusterFault::IdOfController(_) => {
                "set node.id to a number that no other node has; if this node is a voter no \
                 longer, remove it from the list"
            }
            ClusterFault::ControllerNotOpened(name) => {
                return format!(
                    "add {name}://:9093 there; a node that is no voter has process.roles=broker"
                );
            }
            ClusterFault::NoControllerPort(_) => "give it a fixed port, which other nodes store",
            ClusterFault::NoBrokerRole(_) => "remove it, or set process.roles=broker,controller",
            ClusterFault::NoControllerListener => "name the controllers' listener",
            ClusterFault::NoBrokerListener(_) => "set inter.broker.listener.name to one of them",
            ClusterFault::UnknownSelector(_) => return format!("remove it, or use {RACK_AWARE}"),
            ClusterFault::LongFetchWait(_) => "lower the first or raise the second",
        }
        .to_owned()
    }
}

/// Every fault of the settings of a cluster's node, with the place to look at first.
pub(super) fn check(settings: &Settings) -> Vec<(Origin, ClusterFault)> {
    if !roles::is_in_cluster(settings) {
        return Vec::new();
    }
    let mut faults = Vec::new();
    let mut add = |name, fault| faults.push((settings.origin(name), fault));
    quorum_faults(settings, &mut add);
    if let Some(class) = settings.optional_text(SELECTOR).filter(|class| class != RACK_AWARE) {
        add(SELECTOR, ClusterFault::UnknownSelector(class));
    }
    for limit in ["replica.lag.time.max.ms", "replica.socket.timeout.ms"] {
        if settings.count("replica.fetch.wait.max.ms") > settings.count(limit) {
            add(limit, ClusterFault::LongFetchWait(limit));
        }
    }
    listener_faults(settings, add);
    faults
}

fn quorum_faults(settings: &Settings, mut add: impl FnMut(&'static str, ClusterFault)) {
    let is_unknown = |role: &&String| !["broker", "controller"].contains(&role.as_str());
    for role in settings.list(ROLES).iter().filter(is_unknown) {
        add(ROLES, ClusterFault::UnknownRole(role.clone()));
    }
    if !roles::lists_controllers(settings) {
        add(ROLES, ClusterFault::NoControllers);
    }
    for item in settings.list(SERVERS).iter().filter(|item| address(item).is_none()) {
        let (item, form) = (item.clone(), "host:port");
        add(SERVERS, ClusterFault::Malformed { name: SERVERS, item, form });
    }
    for item in settings.list(VOTERS).iter().filter(|item| voter(item).is_none()) {
        let (item, form) = (item.clone(), "id@host:port");
        add(VOTERS, ClusterFault::Malformed { name: VOTERS, item, form });
    }
    let (node_id, voters) = (settings.count32("node.id").cast_signed(), voters(settings));
    for (index, (id, address)) in voters.iter().enumerate() {
        if voters[..index].iter().any(|other| other.0 == *id || other.1 == *address) {
            add(VOTERS, ClusterFault::SameVoter(format!("{}@{address}", id.0)));
        } else if id.0 == node_id && !roles::has(settings, "controller") {
            add(VOTERS, ClusterFault::IdOfController(node_id));
        }
    }
    if settings.origin("node.id") == Origin::Default {
        add(ROLES, ClusterFault::NoNodeId);
    }
}

fn listener_faults(settings: &Settings, mut add: impl FnMut(&'static str, ClusterFault)) {
    let names = listener::controller_names(settings);
    if names.is_empty() {
        add("controller.listener.names", ClusterFault::NoControllerListener);
    }
    if !roles::has(settings, "broker") {
        return;
    }
    let name = inter_broker_listener(settings);
    let mut listeners = settings.list("listeners").iter().filter_map(|it| ListenerSpec::parse(it));
    let is_controllers = names.contains(&name);
    if is_controllers || !listeners.any(|spec| spec.name == name) {
        add("listeners", ClusterFault::NoBrokerListener(name));
    }
}

/// `None` for a single node.
pub(super) fn parse(s: &Settings) -> Option<ClusterSettings> {
    if !roles::is_in_cluster(s) {
        return None;
    }
    let (voters, mut controllers) = (voters(s), bootstrap_servers(s));
    if controllers.is_empty() {
        controllers.extend(voters.iter().map(|(_, address)| address.clone()));
    }
    Some(ClusterSettings {
        controllers,
        voters,
        controller_listener: listener::controller_names(s)
            .first()
            .map_or("", String::as_str)
            .into(),
        inter_broker_listener: inter_broker_listener(s).into(),
        heartbeat_interval_ms: s.count("broker.heartbeat.interval.ms"),
        session_timeout_ms: s.count("broker.session.timeout.ms"),
        is_session_set: s.origin("broker.session.timeout.ms") != Origin::Default,
        registration_timeout_ms: s.count("initial.broker.registration.timeout.ms"),
        quorum_fetch_timeout_ms: s.count("controller.quorum.fetch.timeout.ms"),
        quorum_backoff_ms: s.count("controller.quorum.retry.backoff.ms"),
        request_timeout_ms: s.count("request.timeout.ms"),
        commit_timeout_ms: s.count("offsets.commit.timeout.ms"),
        has_authorizer: roles::has_authorizer(s),
        has_controlled_shutdown: s.bool("controlled.shutdown.enable"),
        directory_failure_timeout_ms: s.count("log.dir.failure.timeout.ms"),
        disk_hang_timeout_ms: s.count("disk.hang.timeout.ms"),
        replica_memory: Some(s.count("replica.memory.bytes")),
        replication: ReplicationSettings {
            lag_time_ms: s.count("replica.lag.time.max.ms"),
            fetch_wait_ms: s.count32("replica.fetch.wait.max.ms"),
            fetch_min_bytes: s.count32("replica.fetch.min.bytes"),
            fetch_partition_bytes: s.count32("replica.fetch.max.bytes"),
            fetch_response_bytes: s.count32("replica.fetch.response.max.bytes"),
            fetch_backoff_ms: s.count("replica.fetch.backoff.ms"),
            socket_timeout_ms: s.count("replica.socket.timeout.ms"),
            selects_by_rack: s.optional_text(SELECTOR).is_some(),
        },
    })
}

pub(super) fn voters(settings: &Settings) -> Vec<(BrokerId, Address)> {
    settings.list(VOTERS).iter().filter_map(|item| voter(item)).collect()
}

pub(super) fn bootstrap_servers(settings: &Settings) -> Vec<Address> {
    settings.list(SERVERS).iter().filter_map(|item| address(item)).collect()
}

pub(super) fn inter_broker_listener(settings: &Settings) -> String {
    let name = settings.optional_text("inter.broker.listener.name");
    name.as_deref().unwrap_or(settings.text("security.inter.broker.protocol")).to_ascii_uppercase()
}

fn address(text: &str) -> Option<Address> {
    let address = ListenerSpec::parse(text)?.address;
    (!address.host.is_empty() && address.port > 0).then_some(address)
}

/// Parses `id@host:port`.
pub fn voter(text: &str) -> Option<(BrokerId, Address)> {
    let (id, rest) = text.split_once('@')?;
    Some((BrokerId(id.parse().ok().filter(|id| *id >= 0)?), address(rest)?))
}
