//! Decides from the settings and the data directories whether this is a single node or a node of a
//! cluster (docs/reference/directories.md).

use std::fs;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::path::{Path, PathBuf};

use corelog_metadata::metadata::image::Address;
use corelog_metadata::metadata::replica_defaults;

use super::bitnami;
use super::cluster;
use super::controller::QUORUM_DIRECTORY;
use super::form;
use super::listener;
use super::metadata_directory;
use super::notice::{Detail, Notice};
use super::origin::Origin;
use super::problem::{Problem, Wrong};
use super::roles::{self, CLUSTER_WIDE, ROLES, SERVERS, VOTERS};
use super::rows::cluster_settings::{CLUSTER, CLUSTER_DEFAULTS, CONTROLLER};
use super::settings::{Assigned, Settings};
use super::value::Value;

pub(super) const ZOOKEEPER: &str = "zookeeper.connect";
const CLAMP: &str = "clamp.replication.factor";
const SHARE_REPLICAS: &str = "share.coordinator.state.topic.replication.factor";
const SHARE_MIN_ISR: &str = "share.coordinator.state.topic.min.isr";

/// A value above 1 in one of these needs several brokers.
const REPLICAS: [&str; 7] = [
    "default.replication.factor",
    "min.insync.replicas",
    "offsets.topic.replication.factor",
    "transaction.state.log.replication.factor",
    "transaction.state.log.min.isr",
    SHARE_REPLICAS,
    SHARE_MIN_ISR,
];

/// Whether the operator has asked for a voter, with `corelog format` or `corelog cluster grow`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Intent {
    /// The settings and the directories decide.
    Start,
    /// The same, but a lone voter in empty directories always founds a cluster.
    Format,
    /// The directories do not keep it a single node.
    Voter,
}

/// The owner of the data directories.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Owner {
    Nobody,
    /// A release that ignored cluster settings has created this directory, and it has not been
    /// started with a single node's settings since.
    EarlierRelease(PathBuf),
    SingleNode(PathBuf),
    Cluster,
}

impl Owner {
    fn of(directory: &Path) -> Owner {
        let meta = fs::read_to_string(directory.join("meta.properties")).unwrap_or_default();
        let value = |key: &str| meta.lines().find_map(|line| line.strip_prefix(key)).map(str::trim);
        let has_quorum = directory.join(QUORUM_DIRECTORY).is_dir();
        match (value("corelog.format="), value("process.roles=")) {
            // Only a cluster's broker has the copy, and the file itself may be damaged.
            _ if directory.join("meta.properties.copy").exists() => Owner::Cluster,
            (Some(_), None) => Owner::EarlierRelease(directory.to_path_buf()),
            _ if has_quorum => Owner::Cluster,
            (Some(_), Some("broker,controller")) => Owner::SingleNode(directory.to_path_buf()),
            (Some(_), Some(_)) => Owner::Cluster,
            (None, _) => Owner::Nobody,
        }
    }

    /// Growth changes only the directory with the metadata, so a cluster's outranks the others.
    fn of_all(settings: &Settings) -> Owner {
        let mut directories = form::directories(settings.text("data.dir")).unwrap_or_default();
        directories.extend(metadata_directory::configured(settings));
        let rank = |owner: &Owner| match owner {
            Owner::Cluster => 0,
            Owner::EarlierRelease(_) => 1,
            Owner::SingleNode(_) => 2,
            Owner::Nobody => 3,
        };
        directories.iter().map(|path| Owner::of(path)).min_by_key(rank).unwrap_or(Owner::Nobody)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Choice {
    Cluster,
    /// With a warning if the settings are half of a cluster's.
    Single(Option<String>),
    /// The settings are a cluster's, but the directory stays a single node's, for this reason.
    Kept(String),
    /// It depends on this bootstrap server, whose name does not resolve.
    Unresolved(Address),
}

/// Why settings that may be a cluster's were read as a single node's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Alone {
    /// Only its directory keeps this a single node.
    Kept,
    /// This bootstrap server may be another machine, but its name does not resolve. The node must
    /// neither start nor be formatted.
    Unresolved(Address),
    /// A cluster's founder may have the same settings. If this is one that has lost its disk, the
    /// other nodes call the controller listeners with these addresses.
    Listed(Vec<Address>),
}

/// Kafka's defaults, but no more replicas than `__consumer_offsets` has: a cluster of one or two
/// brokers that predates share groups needs no new setting.
fn default_share_replicas(settings: &mut Settings) {
    let replicas = settings.count("offsets.topic.replication.factor").min(3);
    settings.assign_default(SHARE_REPLICAS, replicas);
    let min_isr = if settings.count(SHARE_REPLICAS) >= 3 { 2 } else { 1 };
    settings.assign_default(SHARE_MIN_ISR, min_isr);
}

/// Removes the settings that this kind of node ignores, and gives a cluster's node Kafka's
/// defaults.
pub(super) fn choose(
    settings: &mut Settings,
    intent: Intent,
    notices: &mut Vec<Notice>,
) -> Option<Alone> {
    let (choice, called) = (decide(settings, intent), listed(settings));
    let mut added = Vec::new();
    if let Choice::Single(Some(why)) | Choice::Kept(why) = &choice {
        let why = format!("this runs as a single node{why}");
        added.push(Notice::warning(settings.origin(ROLES), ROLES, why));
    }
    let mut unused = Vec::from_iter(roles::of_all_brokers());
    if choice == Choice::Cluster {
        settings.assign_default("default.replication.factor", replica_defaults::REPLICAS.into());
    }
    match choice {
        // That image keeps the single replicas of Kafka's sample file.
        Choice::Cluster if bitnami::has_defaults(settings) => {}
        Choice::Cluster => {
            CLUSTER_DEFAULTS.iter().for_each(|(name, value)| settings.assign_default(name, *value));
            default_share_replicas(settings);
        }
        _ => unused.extend(CLUSTER.iter().map(|row| row.name)),
    }
    if choice != Choice::Cluster || !roles::has(settings, "controller") {
        unused.extend(CONTROLLER.iter().map(|row| row.name));
    }
    let unassign = |name| {
        let Assigned { value, origin } = settings.unassign(name)?;
        let notice = ignored(origin, name);
        let lacks_replicas = REPLICAS.contains(&name) && value != Value::Number(1);
        Some(if lacks_replicas { Notice { detail: Detail::Warning, ..notice } } else { notice })
    };
    added.extend(unused.into_iter().filter_map(unassign));
    let line = |notice: &Notice| match notice.origin {
        Origin::File { line, .. } => (0, line),
        _ => (1, 0),
    };
    for notice in added {
        let later = notices.iter().position(|other| line(other) > line(&notice));
        notices.insert(later.unwrap_or(notices.len()), notice);
    }
    match choice {
        Choice::Kept(_) => Some(Alone::Kept),
        Choice::Unresolved(server) => Some(Alone::Unresolved(server)),
        Choice::Cluster => None,
        Choice::Single(_) => called,
    }
}

/// For a single node whose settings list a controller. Kafka's samples for a container list a
/// voter at a loopback address, which no other machine can call, and start empty every time.
fn listed(settings: &Settings) -> Option<Alone> {
    let is_sample = cluster::voters(settings).iter().any(|(_, address)| is_loopback(address));
    let may_be_called = roles::has(settings, "controller")
        && roles::lists_controllers(settings)
        && settings.origin(CLAMP) != Origin::Dev
        && !is_sample;
    let addresses = controller_listeners(settings);
    (may_be_called && !addresses.is_empty()).then_some(Alone::Listed(addresses))
}

fn is_loopback(Address { host, .. }: &Address) -> bool {
    &**host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

fn decide(settings: &Settings, intent: Intent) -> Choice {
    let owner = Owner::of_all(settings);
    let is_bitnamis = |name: &&str| bitnami::is_origin(&settings.origin(name));
    let is_new_to_releases = [ROLES, VOTERS, SERVERS].iter().any(is_bitnamis);
    match (by_roles(settings, intent, owner.clone()), owner) {
        (Choice::Cluster, Owner::EarlierRelease(path) | Owner::SingleNode(path))
            if is_new_to_releases && intent != Intent::Voter =>
        {
            Choice::Kept(single_nodes(&path))
        }
        (choice, _) => choice,
    }
}

fn by_roles(settings: &Settings, intent: Intent, owner: Owner) -> Choice {
    if !roles::has(settings, "broker") {
        return Choice::Cluster;
    }
    let is_combined = roles::has(settings, "controller");
    if !is_combined && settings.list(ROLES).len() > 1 {
        // A cluster's node refuses the unknown role.
        let is_new_member = owner == Owner::Nobody && roles::lists_controllers(settings);
        return if is_new_member { Choice::Cluster } else { Choice::Single(None) };
    }
    if !roles::lists_controllers(settings) {
        let remedy = format!("; to join a cluster, set {SERVERS}");
        return Choice::Single((!is_combined).then_some(remedy));
    }
    let node = settings.count32("node.id").cast_signed();
    let is_other = |item: &String| cluster::voter(item).is_some_and(|(id, _)| id.0 != node);
    let has_several_voters = settings.list(VOTERS).len() > 1;
    let has_others = has_several_voters
        || settings.list(SERVERS).len() > 1
        || settings.list(VOTERS).iter().any(is_other);
    let earlier = |path: &Path, remedy: &str| {
        Choice::Kept(format!(
            ", since {} was created by a release that ignored cluster settings; {remedy}",
            path.display()
        ))
    };
    let is_founder = !has_others && expects_brokers(settings, intent);
    match owner {
        Owner::EarlierRelease(path) if !is_combined => {
            earlier(&path, "to join the cluster, use an empty directory")
        }
        Owner::Cluster => Choice::Cluster,
        _ if !is_combined || intent == Intent::Voter => Choice::Cluster,
        Owner::Nobody if is_founder => Choice::Cluster,
        Owner::EarlierRelease(path) | Owner::SingleNode(path) if is_founder => {
            Choice::Single(Some(single_nodes(&path)))
        }
        Owner::Nobody if !has_others && may_join(settings) => by_machine(settings),
        _ if !has_others && lists_another_server(settings) => Choice::Single(Some(JOIN.to_owned())),
        _ if !has_others => Choice::Single(None),
        Owner::Nobody => Choice::Cluster,
        Owner::SingleNode(_) if has_several_voters => Choice::Cluster,
        Owner::EarlierRelease(path) => earlier(&path, GROW),
        Owner::SingleNode(path) => Choice::Kept(single_nodes(&path)),
    }
}

fn single_nodes(path: &Path) -> String {
    format!(", since {} is a single node's; {GROW}", path.display())
}

/// Whether brokers may join a node that lists no voter but itself. Kafka's samples for one node
/// list a loopback address, and ask for one replica.
fn expects_brokers(settings: &Settings, intent: Intent) -> bool {
    let Some((_, address)) = cluster::voters(settings).pop() else { return false };
    let is_local = is_loopback(&address);
    has_controller_listener(settings)
        && settings.origin("node.id") != Origin::Default
        && settings.origin(CLAMP) != Origin::Dev
        && (intent == Intent::Format || !is_local || wants_replicas(settings).is_some())
}

/// The setting or variable that asks for several replicas.
fn wants_replicas(settings: &Settings) -> Option<&'static str> {
    let of_topics = settings.initial.topics.iter().any(|topic| topic.replicas > 1);
    let name = REPLICAS.into_iter().find(|name| settings.number(name) > 1);
    name.or(of_topics.then_some("KAFKA_CREATE_TOPICS")).filter(|_| !settings.bool(CLAMP))
}

/// Before the choice: the verdict on `zookeeper.connect`, should this be a single node.
pub(super) fn without_zookeeper(s: &Settings, origin: Origin) -> Result<Notice, Box<Problem>> {
    let remedy = "for a cluster, give each node its own node.id, process.roles=broker,controller, \
                  a listener CONTROLLER://:9093 and the same \
                  controller.quorum.voters=1@HOST1:9093,2@HOST2:9093,3@HOST3:9093; for a single \
                  node, remove zookeeper.connect";
    match wants_replicas(s).filter(|_| Owner::of_all(s) == Owner::Nobody) {
        Some(name) => {
            let fault = format!(
                "Corelog has no ZooKeeper mode, so this node would run alone, but {name} needs \
                 several brokers"
            );
            Err(Box::new(Problem { origin, wrong: Wrong::Unusable { fault, remedy } }))
        }
        None => {
            let why = format!("Corelog has no ZooKeeper mode, so this node runs alone; {remedy}");
            Ok(Notice::warning(origin, ZOOKEEPER, why))
        }
    }
}

/// Whether a bootstrap server seems not to be this node, as it is in Kafka's stock file.
fn lists_another_server(settings: &Settings) -> bool {
    let own = ["listeners", "advertised.listeners"].map(|name| listener::specs(settings, name));
    let own = || own.iter().flatten().map(|spec| &spec.address);
    cluster::bootstrap_servers(settings).iter().any(|server| {
        let is_local = matches!(&*server.host, "localhost" | "127.0.0.1" | "::1");
        own().all(|one| one.port != server.port)
            || (!is_local && own().all(|one| one.host != server.host))
    })
}

/// Whether the node lists such a server, and has the listener that a voter needs.
fn may_join(settings: &Settings) -> bool {
    has_controller_listener(settings) && lists_another_server(settings)
}

fn has_controller_listener(settings: &Settings) -> bool {
    !controller_listeners(settings).is_empty()
}

fn controller_listeners(settings: &Settings) -> Vec<Address> {
    let (own, names) =
        (listener::specs(settings, "listeners"), listener::controller_names(settings));
    own.into_iter().filter(|spec| names.contains(&spec.name)).map(|spec| spec.address).collect()
}

/// Joins the only bootstrap server if that is on another machine. A wiped voter with such a file
/// must not start as a second cluster.
fn by_machine(settings: &Settings) -> Choice {
    // Only an address of this machine can be bound.
    let is_foreign = |address: &SocketAddr| {
        let bound = UdpSocket::bind((address.ip(), 0));
        bound.is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable)
    };
    let server = cluster::bootstrap_servers(settings).swap_remove(0);
    match (&*server.host, server.port).to_socket_addrs() {
        Ok(all) if all.as_slice().iter().all(is_foreign) => Choice::Cluster,
        Ok(_) => Choice::Single(Some(JOIN.to_owned())),
        Err(_) => Choice::Unresolved(server),
    }
}

const JOIN: &str = ", since only one controller is listed; to join its cluster, list several, or \
                    format an empty directory with --no-initial-controllers";

const GROW: &str = "to found a cluster with its data, stop it and run `corelog cluster grow` with \
                    these settings";

/// The notice for a setting that this node ignores.
fn ignored(origin: Origin, name: &str) -> Notice {
    let why = if CLUSTER_WIDE.contains(&name) {
        "ignored: it counts only as a dynamic config of all brokers, which `corelog cluster` sets"
    } else if roles::of_all_brokers().any(|it| it == name) {
        "ignored: it counts only as a dynamic config; set it with `corelog config set broker all`"
    } else if roles::is_for_controllers(name) {
        "ignored: it is for the controllers of a cluster"
    } else {
        "ignored: a single node has no controllers and no other brokers"
    };
    let detail = match origin {
        Origin::File { .. } | Origin::Environment(_) => Detail::Name,
        _ => Detail::Whole,
    };
    Notice { origin, name: name.to_owned(), why: why.to_owned(), detail }
}
