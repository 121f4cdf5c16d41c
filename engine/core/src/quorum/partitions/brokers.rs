//! A broker's fitness for replicas and leaderships, by its registration and the configs.

use std::collections::BTreeSet;

use crate::metadata::Image;
use crate::metadata::image::RegisteredBroker;
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::placement::{MIGRATING, UNASSIGNED};
pub use crate::settings::controller::drained_nodes;

/// Kafka's reserved id for a replica in an unknown offline directory.
const LOST: DirectoryId = DirectoryId(2u128.to_be_bytes());

/// The drained nodes, and the broker that is sidelined as slow.
#[must_use]
pub fn avoided_nodes(image: &Image) -> BTreeSet<BrokerId> {
    drained_nodes(image).into_iter().chain(image.sidelined()).collect()
}

/// The directory of a new replica. A broker with several chooses one and reports it.
#[must_use]
pub fn default_directory(image: &Image, broker: BrokerId) -> DirectoryId {
    match image.broker(broker).map(|broker| &broker.directories[..]) {
        Some([]) => MIGRATING,
        Some([only]) => *only,
        _ => UNASSIGNED,
    }
}

/// Whether all directories of a broker are cordoned (KIP-1066).
#[must_use]
pub fn is_cordoned(broker: &RegisteredBroker) -> bool {
    let cordoned = broker.cordoned_directories.as_deref().unwrap_or_default();
    !broker.directories.is_empty() && broker.directories.iter().all(|id| cordoned.contains(id))
}

/// Checks the target of a reassignment. The error is the message for INVALID_REPLICA_ASSIGNMENT.
pub(super) fn check_assignment(image: &Image, replicas: &[BrokerId]) -> Result<(), String> {
    if replicas.is_empty() {
        return Err("The assignment has no replicas.".to_owned());
    }
    let mut seen = BTreeSet::new();
    for id in replicas {
        let fault = match image.broker(*id) {
            None => ", which is not registered",
            Some(broker) if is_cordoned(broker) => ", whose log directories are all cordoned",
            Some(_) if !seen.insert(id) => " more than once",
            Some(_) => continue,
        };
        return Err(format!("The assignment names broker {}{fault}.", id.0));
    }
    Ok(())
}

/// Whether a replica in this directory is online, as far as the controller knows (KIP-858).
pub(super) fn is_online(broker: &RegisteredBroker, directory: DirectoryId) -> bool {
    match directory {
        MIGRATING | UNASSIGNED => true,
        LOST => false,
        _ => broker.directories.is_empty() || broker.directories.contains(&directory),
    }
}

/// Whether a broker is registered, unfenced and not shutting down.
pub(super) fn is_active(image: &Image, broker: BrokerId) -> bool {
    image.broker(broker).is_some_and(RegisteredBroker::is_active)
}
