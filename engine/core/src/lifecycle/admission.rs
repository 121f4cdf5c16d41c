//! The reasons in the metadata for which a broker does not join a cluster.

use crate::io::lifecycle::{ClusterFailure, UnsupportedFeature};
use crate::io::peer::PeerError;
use crate::metadata::Image;
use crate::metadata::image::Address;
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::metadata::registration::cluster_features;
use crate::settings::cluster::{CORELOG_LEVELS, CORELOG_VERSION};

/// The finalized features at levels that the broker does not support. Only the controller's error
/// code reaches a broker that it refuses, so the names come from the metadata.
pub(super) fn unsupported_features(image: &Image, controller: &Address) -> Option<ClusterFailure> {
    let unsupported = image.features().iter().filter_map(|(name, level)| {
        let mut all = cluster_features().chain([(CORELOG_VERSION, CORELOG_LEVELS)]);
        let known = all.find(|(known, _)| known == name);
        let supported = known.map_or(0..=0, |(_, levels)| levels);
        let (name, level) = (name.clone(), *level);
        (!supported.contains(&level)).then_some(UnsupportedFeature { name, level, supported })
    });
    let all: Vec<_> = unsupported.collect();
    (!all.is_empty()).then(|| ClusterFailure::Features(controller.clone(), all))
}

/// The reason for a final refusal of the registration. `own` has the broker's directories.
pub(super) fn explain<'a>(
    error: PeerError,
    controller: &Address,
    image: &Image,
    broker: BrokerId,
    mut own: impl Iterator<Item = (&'a DirectoryId, &'a String)>,
) -> ClusterFailure {
    let taken = |(id, path): (&DirectoryId, &String)| {
        let other = image.brokers().find(|one| one.id != broker && one.directories.contains(id))?;
        Some(ClusterFailure::DirectoryInUse { path: path.clone(), broker: other.id })
    };
    let known = match error {
        PeerError::InconsistentClusterId => Some(ClusterFailure::WrongCluster(controller.clone())),
        PeerError::UnsupportedVersion => unsupported_features(image, controller),
        PeerError::InvalidRegistration => own.find_map(taken),
        _ => None,
    };
    known.unwrap_or_else(|| ClusterFailure::Refused(controller.clone(), error))
}

/// Whether another attempt to register would be refused in the same way.
pub(super) fn is_final(error: PeerError) -> bool {
    matches!(
        error,
        PeerError::InconsistentClusterId
            | PeerError::UnsupportedVersion
            | PeerError::InvalidRegistration
            | PeerError::ClusterAuthorizationFailed
    )
}
