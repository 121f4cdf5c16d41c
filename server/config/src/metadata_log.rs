//! Parses the settings of the broker's metadata log.

use corelog_metadata::settings::log::MetadataLimits;
use corelog_metadata::settings::log::Retention;

use super::settings::Settings;

pub(super) fn parse(s: &Settings) -> MetadataLimits {
    let limit = |name| u64::try_from(s.number(name)).ok();
    MetadataLimits {
        snapshot_bytes: s.count("metadata.log.max.record.bytes.between.snapshots"),
        snapshot_ms: limit("metadata.log.max.snapshot.interval.ms").filter(|ms| *ms > 0),
        segment_bytes: s.count("metadata.log.segment.bytes"),
        segment_ms: s.count("metadata.log.segment.ms"),
        retention: Retention {
            deletes: true,
            ms: limit("metadata.max.retention.ms"),
            bytes: limit("metadata.max.retention.bytes"),
        },
    }
}
