//! The roles that the settings give a node.

use corelog_metadata::autopilot::settings as autopilot;
use corelog_metadata::metadata::changes;
use corelog_metadata::settings::controller::DRAINED_NODES;

use super::rows::cluster_settings::CONTROLLER;
use super::settings::Settings;

pub(super) const ROLES: &str = "process.roles";
pub(super) const SERVERS: &str = "controller.quorum.bootstrap.servers";
pub(super) const VOTERS: &str = "controller.quorum.voters";

/// The settings that exist only as dynamic configs of all brokers of a cluster.
pub(super) const CLUSTER_WIDE: [&str; 2] = [DRAINED_NODES, "replication.throttle.temporary"];

/// Those, and those of the autopilot and of the list of changes, which a single node has too.
pub(super) fn of_all_brokers() -> impl Iterator<Item = &'static str> {
    CLUSTER_WIDE.into_iter().chain(autopilot::CONFIGS).chain(changes::CONFIGS)
}

/// Whether `process.roles` has this role.
pub(super) fn has(settings: &Settings, role: &str) -> bool {
    settings.list(ROLES).iter().any(|one| one == role)
}

pub(super) fn lists_controllers(settings: &Settings) -> bool {
    [SERVERS, VOTERS].iter().any(|name| !settings.list(name).is_empty())
}

/// Valid once the mode is chosen, which removes a single node's roles and controllers.
pub(super) fn is_in_cluster(settings: &Settings) -> bool {
    lists_controllers(settings) || !has(settings, "broker")
}

/// Whether this node runs a controller of a cluster. Valid once the mode is chosen.
pub(super) fn is_controller(settings: &Settings) -> bool {
    is_in_cluster(settings) && has(settings, "controller")
}

/// Whether only such a node has this setting.
pub(super) fn is_for_controllers(name: &str) -> bool {
    CONTROLLER.iter().any(|row| row.name == name)
}

/// Whether this node enforces ACLs.
pub(super) fn has_authorizer(settings: &Settings) -> bool {
    !settings.exposed("authorizer.class.name").is_empty()
}
