//! Decides whether the settings make a single node or a broker of a cluster, and parses the latter.

use std::fs;

use corelog_core::io::cluster::{ClusterSettings, ReplicationSettings};
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::BrokerId;

use super::cluster_settings::{CLUSTER, CLUSTER_DEFAULTS};
use super::form;
use super::listener::{self, ListenerSpec, is_cluster_broker};
use super::notice::{Detail, Notice};
use super::origin::Origin;
use super::settings::Settings;

const ROLES: &str = "process.roles";
const SERVERS: &str = "controller.quorum.bootstrap.servers";
const VOTERS: &str = "controller.quorum.voters";
const SELECTOR: &str = "replica.selector.class";
const RACK_AWARE: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// Why a broker cannot join a cluster with its settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClusterFault {
    #[error("{name} has `{item}`, which is not of the form {form}")]
    Malformed { name: &'static str, item: String, form: &'static str },
    #[error("a broker in a cluster needs a node.id")]
    NoNodeId,
    #[error("node.id {0} is also the id of a controller in controller.quorum.voters")]
    IdOfController(i32),
    #[error("controller.listener.names is empty")]
    NoControllerListener,
    #[error("the controllers' listener {name} uses {protocol}, and only PLAINTEXT is supported")]
    SecuredController { name: String, protocol: String },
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
            ClusterFault::NoNodeId | ClusterFault::IdOfController(_) => {
                "set node.id to a number that no other broker or controller has"
            }
            ClusterFault::NoControllerListener => "name the controllers' listener",
            ClusterFault::SecuredController { .. } => {
                "give the controllers a PLAINTEXT listener, on a network that is safe without \
                 encryption"
            }
            ClusterFault::NoBrokerListener(_) => "set inter.broker.listener.name to one of them",
            ClusterFault::UnknownSelector(_) => return format!("remove it, or use {RACK_AWARE}"),
            ClusterFault::LongFetchWait(_) => "lower the first or raise the second",
        }
        .to_owned()
    }
}

/// Whether a single node ignores this setting with any value: it takes no part in the choice of
/// the mode.
pub(super) fn is_only_for_clusters(name: &str) -> bool {
    ![ROLES, SERVERS, VOTERS].contains(&name) && CLUSTER.iter().any(|row| row.name == name)
}

/// A single node's notice for a setting of clusters.
pub(super) fn ignored(origin: Origin, name: &str) -> Notice {
    let why = "ignored: a single node has no controllers and no other brokers".to_owned();
    let detail = match origin {
        Origin::File { .. } | Origin::Environment(_) => Detail::Name,
        _ => Detail::Whole,
    };
    Notice { origin, name: name.to_owned(), why, detail }
}

/// Gives a cluster's broker Kafka's defaults, or removes a single node's cluster settings.
pub(super) fn choose_mode(settings: &mut Settings, notices: &mut Vec<Notice>) {
    let warning = single_node_warning(settings);
    if warning.is_none() && is_cluster_broker(settings) {
        CLUSTER_DEFAULTS.iter().for_each(|(name, value)| settings.assign_default(name, *value));
        return;
    }
    let warning = warning.map(|why| Notice::warning(settings.origin(ROLES), ROLES, why));
    let ignored = CLUSTER
        .iter()
        .filter_map(|row| Some(ignored(settings.unassign(row.name)?.origin, row.name)));
    let line = |notice: &Notice| match notice.origin {
        Origin::File { line, .. } => (0, line),
        _ => (1, 0),
    };
    for notice in warning.into_iter().chain(ignored) {
        let later = notices.iter().position(|other| line(other) > line(&notice));
        notices.insert(later.unwrap_or(notices.len()), notice);
    }
}

/// Why settings that look like a cluster's make a single node.
fn single_node_warning(settings: &Settings) -> Option<String> {
    let has_controllers = [SERVERS, VOTERS].iter().any(|name| !settings.list(name).is_empty());
    if !is_cluster_broker(settings) {
        let has_other_voters = [SERVERS, VOTERS].iter().any(|name| settings.list(name).len() > 1);
        return has_other_voters.then(|| {
            "this runs as a single node, since Corelog cannot be a voter of a quorum; to join \
             Apache Kafka's controllers, set it to `broker`"
                .to_owned()
        });
    }
    if !has_controllers {
        return Some(format!("this runs as a single node; to join a cluster, set {SERVERS}"));
    }
    let directories = form::directories(settings.text("data.dir")).unwrap_or_default();
    let earlier = directories.iter().find(|directory| {
        let meta = fs::read_to_string(directory.join("meta.properties")).unwrap_or_default();
        let has = |key: &str| meta.lines().any(|line| line.starts_with(key));
        has("corelog.format=") && !has("process.roles=")
    })?;
    Some(format!(
        "this runs as a single node, since {} was created by a release that ignored cluster \
         settings; to join the cluster, use an empty directory",
        earlier.display()
    ))
}

/// Every fault of the settings of a cluster's broker, with the place to look at first.
pub(super) fn check(settings: &Settings) -> Vec<(Origin, ClusterFault)> {
    if !is_cluster_broker(settings) {
        return Vec::new();
    }
    let mut faults = Vec::new();
    let mut add = |name, fault| faults.push((settings.origin(name), fault));
    for item in settings.list(SERVERS).iter().filter(|item| address(item).is_none()) {
        let (item, form) = (item.clone(), "host:port");
        add(SERVERS, ClusterFault::Malformed { name: SERVERS, item, form });
    }
    let node_id = settings.count32("node.id").cast_signed();
    for item in settings.list(VOTERS) {
        match voter(item) {
            Some((id, _)) if id.0 == node_id => add(VOTERS, ClusterFault::IdOfController(node_id)),
            Some(_) => {}
            None => {
                let (item, form) = (item.clone(), "id@host:port");
                add(VOTERS, ClusterFault::Malformed { name: VOTERS, item, form });
            }
        }
    }
    if settings.origin("node.id") == Origin::Default {
        add(ROLES, ClusterFault::NoNodeId);
    }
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

fn listener_faults(settings: &Settings, mut add: impl FnMut(&'static str, ClusterFault)) {
    match controller_listener(settings) {
        None => add("controller.listener.names", ClusterFault::NoControllerListener),
        Some(name) => {
            let protocol = listener::protocol(settings, &name);
            if let Some(protocol) = protocol.filter(|protocol| protocol != "PLAINTEXT") {
                let fault = ClusterFault::SecuredController { name, protocol };
                add("listener.security.protocol.map", fault);
            }
        }
    }
    let name = inter_broker_listener(settings);
    let mut listeners = settings.list("listeners").iter().filter_map(|it| ListenerSpec::parse(it));
    let is_controllers = controller_listener(settings).as_ref() == Some(&name);
    if is_controllers || !listeners.any(|spec| spec.name == name) {
        add("listeners", ClusterFault::NoBrokerListener(name));
    }
}

/// `None` for a single node.
pub(super) fn parse(s: &Settings) -> Option<ClusterSettings> {
    if !is_cluster_broker(s) {
        return None;
    }
    let voters: Vec<_> = s.list(VOTERS).iter().filter_map(|item| voter(item)).collect();
    let mut controllers: Vec<_> = s.list(SERVERS).iter().filter_map(|it| address(it)).collect();
    if controllers.is_empty() {
        controllers.extend(voters.iter().map(|(_, address)| address.clone()));
    }
    Some(ClusterSettings {
        controllers,
        voters,
        controller_listener: controller_listener(s).unwrap_or_default().into(),
        inter_broker_listener: inter_broker_listener(s).into(),
        heartbeat_interval_ms: s.count("broker.heartbeat.interval.ms"),
        session_timeout_ms: s.count("broker.session.timeout.ms"),
        registration_timeout_ms: s.count("initial.broker.registration.timeout.ms"),
        quorum_fetch_timeout_ms: s.count("controller.quorum.fetch.timeout.ms"),
        quorum_backoff_ms: s.count("controller.quorum.retry.backoff.ms"),
        request_timeout_ms: s.count("request.timeout.ms"),
        commit_timeout_ms: s.count("offsets.commit.timeout.ms"),
        has_controlled_shutdown: s.bool("controlled.shutdown.enable"),
        directory_failure_timeout_ms: s.count("log.dir.failure.timeout.ms"),
        disk_hang_timeout_ms: s.count("disk.hang.timeout.ms"),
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

fn controller_listener(settings: &Settings) -> Option<String> {
    settings.list("controller.listener.names").first().map(|name| name.to_ascii_uppercase())
}

fn inter_broker_listener(settings: &Settings) -> String {
    let name = settings.optional_text("inter.broker.listener.name");
    name.as_deref().unwrap_or(settings.text("security.inter.broker.protocol")).to_ascii_uppercase()
}

fn address(text: &str) -> Option<Address> {
    let address = ListenerSpec::parse(text)?.address;
    (!address.host.is_empty() && address.port > 0).then_some(address)
}

fn voter(text: &str) -> Option<(BrokerId, Address)> {
    let (id, rest) = text.split_once('@')?;
    Some((BrokerId(id.parse().ok().filter(|id| *id >= 0)?), address(rest)?))
}
