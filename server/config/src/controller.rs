//! Checks and parses the settings of a node with the controller role.

use corelog_metadata::metadata::image::Address;
use corelog_metadata::settings::controller::ControllerSettings;

use super::cluster::{self, ClusterFault};
use super::listener::{self, Listener, ListenerSpec};
use super::notice::Notice;
use super::origin::Origin;
use super::roles::{self, VOTERS};
use super::settings::Settings;

/// The controller's directory, inside the data directory that has the metadata.
pub const QUORUM_DIRECTORY: &str = "quorum";

const NAMES: &str = "controller.listener.names";
const ADVERTISED: &str = "advertised.listeners";
const AUTO_JOIN: &str = "controller.quorum.auto.join.enable";
const SESSION: &str = "broker.session.timeout.ms";

/// The settings of a cluster's controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerConfig {
    /// Whether the node is a broker too.
    pub has_broker: bool,
    /// In the order of `controller.listener.names`; at least one.
    pub listeners: Vec<Listener>,
    /// `controller.quorum.bootstrap.servers`
    pub bootstrap: Vec<Address>,
    /// `controller.quorum.election.timeout.ms`
    pub election_timeout_ms: u64,
    /// `controller.quorum.restart.wait.ms`
    pub restart_wait_ms: u64,
    /// `controller.quorum.auto.join.enable`, if it is set.
    pub auto_join: Option<bool>,
    /// The settings of its decisions.
    pub settings: ControllerSettings,
}

/// The faults of a controller's listeners, each with the setting to look at.
pub(super) fn check(settings: &Settings) -> Vec<(&'static str, ClusterFault)> {
    let names = listener::controller_names(settings);
    let opened = listener::specs(settings, "listeners");
    let mut faults = Vec::new();
    for name in &names {
        match opened.iter().find(|spec| spec.name == *name) {
            None => faults.push(("listeners", ClusterFault::ControllerNotOpened(name.clone()))),
            Some(spec) if spec.address.port == 0 => {
                faults.push(("listeners", ClusterFault::NoControllerPort(name.clone())));
            }
            Some(_) => {}
        }
    }
    if !roles::has(settings, "broker") {
        for list in ["listeners", ADVERTISED] {
            let specs = listener::specs(settings, list).into_iter();
            let others = specs.filter(|spec| !names.contains(&spec.name));
            let is_written = settings.origin(list) != Origin::Default;
            let fault = |spec: ListenerSpec| (list, ClusterFault::NoBrokerRole(spec.name));
            faults.extend(others.filter(|_| is_written).map(fault));
        }
    }
    faults
}

/// `None` unless the node runs a controller. The settings have no faults.
pub(super) fn parse(
    settings: &Settings,
    host_name: &str,
    notices: &mut Vec<Notice>,
) -> Option<ControllerConfig> {
    if !roles::is_controller(settings) {
        return None;
    }
    let opened = listener::specs(settings, "listeners");
    let advertised = listener::specs(settings, ADVERTISED);
    let resolve = |name: String| {
        let spec = opened.iter().find(|spec| spec.name == name);
        let spec = spec.unwrap_or_else(|| panic!("{name} of {NAMES} is not a listener"));
        let mut one = listener::listener(spec.clone(), &advertised, host_name);
        if one.advertised.port == 0 {
            one.advertised.port = one.bind.port;
        }
        one
    };
    let mut listeners =
        Vec::from_iter(listener::controller_names(settings).into_iter().map(resolve));
    notices.extend(advertise_as_listed(settings, &mut listeners[0], &advertised));
    Some(ControllerConfig {
        has_broker: roles::has(settings, "broker"),
        listeners,
        bootstrap: cluster::bootstrap_servers(settings),
        election_timeout_ms: settings.count("controller.quorum.election.timeout.ms"),
        restart_wait_ms: settings.count("controller.quorum.restart.wait.ms"),
        auto_join: (settings.origin(AUTO_JOIN) != Origin::Default)
            .then(|| settings.bool(AUTO_JOIN)),
        settings: decisions(settings),
    })
}

/// Kafka's static voters are reached at their listed addresses, whatever they advertise.
fn advertise_as_listed(
    settings: &Settings,
    first: &mut Listener,
    advertised: &[ListenerSpec],
) -> Option<Notice> {
    let (node, voters) = (settings.count32("node.id").cast_signed(), cluster::voters(settings));
    let Some((_, listed)) = voters.iter().find(|(id, _)| id.0 == node) else {
        let why = format!(
            "does not list node {node}, which therefore forms no quorum and becomes a voter only \
             through `corelog cluster add-voter` or {AUTO_JOIN}"
        );
        return (!voters.is_empty()).then(|| Notice::new(settings.origin(VOTERS), VOTERS, why));
    };
    let own = std::mem::replace(&mut first.advertised, listed.clone());
    let is_overridden = own != *listed && advertised.iter().any(|spec| spec.name == first.name);
    let why = format!("{} is advertised as {listed}, its address in {VOTERS}", first.name);
    is_overridden.then(|| Notice::new(settings.origin(ADVERTISED), ADVERTISED, why))
}

fn decisions(s: &Settings) -> ControllerSettings {
    const MIN_ISR: &str = "min.insync.replicas";
    let defaults = ControllerSettings::default();
    let positive = |name| Some(s.count(name)).filter(|ms| *ms > 0);
    let balance_ms = s.count("leader.imbalance.check.interval.seconds").saturating_mul(1000);
    ControllerSettings {
        short_session_ms: match s.origin(SESSION) {
            Origin::Default => defaults.short_session_ms,
            _ => s.count(SESSION),
        },
        session_ms: s.count(SESSION),
        balance_interval_ms: s.bool("auto.leader.rebalance.enable").then_some(balance_ms),
        unclean_interval_ms: s.count("unclean.leader.election.interval.ms"),
        comparison_timeout_ms: s.count("log.comparison.timeout.ms"),
        idle_interval_ms: positive("metadata.max.idle.interval.ms"),
        snapshot_bytes: s.count("metadata.log.max.record.bytes.between.snapshots"),
        snapshot_ms: positive("metadata.log.max.snapshot.interval.ms"),
        min_insync_replicas: (s.origin(MIN_ISR) != Origin::Default).then(|| s.count32(MIN_ISR)),
        allows_unclean_election: s.bool("unclean.leader.election.enable"),
        token_check_ms: s.count("delegation.token.expiry.check.interval.ms"),
        ..defaults
    }
}
