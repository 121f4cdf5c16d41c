//! Writes the files of a new quorum directory.

use std::sync::Arc;

use bytes::Bytes;
use corelog_core::quorum::foundation::Foundation;
use corelog_core::quorum::voters::VoterId;
use futures_util::future::join_all;

use super::files::{
    FOUNDATION, FoundationFile, IDENTITY, Identity, MAX_CLUSTER_ID_BYTES, STATE, Standing, State,
    segment_name,
};
use crate::error::QuorumError;
use crate::options::{Format, Options};
use crate::platform::Disk;

/// The sectors of a segment on a real disk: 1 MiB.
pub const SEGMENT_SECTORS: u64 = 2048;

/// Fills an empty disk. The caller makes this atomic: a partial directory counts as damaged.
/// `is_lost` says that it replaces a directory that was missing or damaged.
///
/// # Errors
/// The cluster id or the foundation is invalid, or the disk cannot be written.
pub async fn create(
    disk: &dyn Disk,
    options: &Options,
    format: Format,
    is_lost: bool,
    segment_sectors: u64,
) -> Result<(), QuorumError> {
    check_cluster_id(options.cluster_id.as_deref())?;
    let (foundation, foundation_file) =
        format.foundation.as_ref().map(encode_foundation).transpose()?.unzip();
    let features = format.features.iter().map(|(name, level)| (Arc::from(&**name), *level));
    let identity = Identity {
        id: VoterId { node: options.node, directory: format.directory },
        segment_sectors,
        founding: format.founding,
        features: features.collect(),
        foundation,
    };
    let standing = Standing { cluster_id: options.cluster_id.clone(), quorum: None, is_lost };
    let state = State { standing, segments: 1, ..State::default() };
    let mut writes = vec![
        disk.create(IDENTITY, identity.file()),
        disk.create(STATE, state.file(identity.sealer())),
        disk.create(&segment_name(0), identity.sealer().blank(0..segment_sectors)),
    ];
    writes.extend(foundation_file.map(|file| disk.create(FOUNDATION, file)));
    join_all(writes).await.into_iter().try_for_each(|written| written.map_err(QuorumError::io))
}

pub(crate) fn check_cluster_id(id: Option<&str>) -> Result<(), QuorumError> {
    match id.map_or(0, str::len) {
        0..=MAX_CLUSTER_ID_BYTES => Ok(()),
        length => Err(QuorumError::new(
            format!("the cluster id has {length} bytes"),
            format!("use one of at most {MAX_CLUSTER_ID_BYTES} bytes"),
        )),
    }
}

fn encode_foundation(foundation: &Foundation) -> Result<(FoundationFile, Bytes), QuorumError> {
    let file = foundation.metadata.encode();
    let file =
        file.map_err(|why| QuorumError::bug(format!("cannot encode the metadata: {why}")))?;
    let (id, timestamp) = (foundation.metadata.id, foundation.metadata.timestamp);
    Ok((
        FoundationFile { id, timestamp, epoch: foundation.epoch, checksum: crc32c::crc32c(&file) },
        file,
    ))
}
