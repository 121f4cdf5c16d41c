//! A segment's file that awaits its removal or truncation.

use crate::file::SegmentId;
use crate::id::Instant;
use crate::log::{FileLease, Remains};

/// The file of a segment whose deletion or truncation is in the manifest.
#[derive(Clone, Debug)]
pub struct DeletedFile {
    pub(crate) due: Instant,
    pub(crate) file: SegmentId,
    pub(crate) remains: Remains,
    pub(crate) lease: FileLease,
}
