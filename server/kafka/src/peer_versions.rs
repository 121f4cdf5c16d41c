//! The API versions that a peer serves, and those of the active controller for all shards.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::{Arc, PoisonError, RwLock};

use corelog_core::metadata::image::KRAFT_VERSION;
use corelog_wire::api::ApiKey;
use corelog_wire::messages::api_versions::{ApiVersion, ApiVersionsResponse};

/// A peer's response to ApiVersions.
#[derive(Debug)]
pub(crate) struct PeerVersions {
    apis: BTreeMap<ApiKey, RangeInclusive<i16>>,
    /// The finalized level of `kraft.version`, which no metadata record has.
    kraft_version: Option<i16>,
}

impl PeerVersions {
    pub(crate) fn new(rows: &[ApiVersion]) -> PeerVersions {
        let known = |row: &ApiVersion| {
            Some((ApiKey::from_i16(row.api_key)?, row.min_version..=row.max_version))
        };
        PeerVersions { apis: rows.iter().filter_map(known).collect(), kraft_version: None }
    }

    pub(crate) fn of_response(response: &ApiVersionsResponse) -> PeerVersions {
        let kraft = response.finalized_features.iter().find(|one| one.name == KRAFT_VERSION);
        let kraft_version = kraft.map(|one| one.max_version_level).filter(|level| *level > 0);
        PeerVersions { kraft_version, ..PeerVersions::new(&response.api_keys) }
    }

    pub(crate) fn of(&self, api: ApiKey) -> Option<&RangeInclusive<i16>> {
        self.apis.get(&api)
    }

    /// Those of `ours` that the peer serves.
    pub(crate) fn common(
        &self,
        api: ApiKey,
        ours: RangeInclusive<i16>,
    ) -> Option<RangeInclusive<i16>> {
        let theirs = self.of(api)?;
        let common = *ours.start().max(theirs.start())..=*ours.end().min(theirs.end());
        (!common.is_empty()).then_some(common)
    }
}

/// The versions of the controller that last accepted a registration or a heartbeat.
#[derive(Debug, Default)]
pub(crate) struct ControllerVersions(RwLock<Option<Arc<PeerVersions>>>);

impl ControllerVersions {
    pub(crate) fn set(&self, versions: Arc<PeerVersions>) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = Some(versions);
    }

    /// The controller's level of `kraft.version`, if it is known and above 0.
    pub(crate) fn kraft_version(&self) -> Option<i16> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).as_ref()?.kraft_version
    }

    /// Those of `ours` that can be forwarded; all of them while no controller is known.
    pub(crate) fn common(
        &self,
        api: ApiKey,
        ours: RangeInclusive<i16>,
    ) -> Option<RangeInclusive<i16>> {
        match &*self.0.read().unwrap_or_else(PoisonError::into_inner) {
            Some(versions) => versions.common(api, ours),
            None => Some(ours),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forwarded_versions_are_the_intersection_once_a_controller_is_known() {
        let controller = ControllerVersions::default();
        assert_eq!(controller.common(ApiKey::CreateTopics, 2..=7), Some(2..=7));
        let create = ApiKey::CreateTopics as i16;
        for (api_key, min_version, max_version, expected) in [
            (create, 0, 5, Some(2..=5)),
            (create, 7, 9, Some(7..=7)),
            (create, 8, 9, None),
            (create, 5, 3, None),
            (1_000, 0, 9, None),
        ] {
            let row = ApiVersion { api_key, min_version, max_version };
            controller.set(Arc::new(PeerVersions::new(&[row])));
            assert_eq!(controller.common(ApiKey::CreateTopics, 2..=7), expected);
        }
    }
}
