//! Recovers a quorum from one voter, after a majority is lost.

use std::sync::Arc;

use corelog_core::id::{LeaderEpoch, Now, Timestamp};
use corelog_core::metadata::{Image, snapshot};
use corelog_core::quorum::QuorumController;
use corelog_core::quorum::forming::QuorumId;
use corelog_core::quorum::foundation::Foundation;
use corelog_core::quorum::io::{Effect, Event};
use corelog_core::quorum::voters::{Voter, VoterSet};
use corelog_core::record::BatchHeader;
use corelog_core::settings::controller::ControllerSettings;
use openraft::{AsyncRuntime, EntryPayload};

use super::handle::{Store, first_snapshot};
use super::load::Contents;
use crate::error::QuorumError;
use crate::options::Options;
use crate::platform::Disk;
use crate::types::{SnapshotFile, batch_of, epoch_of, voters_of};

/// The state of a voter with all entries of its log applied, committed or not.
#[derive(Debug)]
pub struct Replayed {
    /// The last voters that it knows.
    pub voters: VoterSet,
    /// Whether a change of them was in progress, which may need another majority.
    pub is_joint: bool,
    /// The highest epoch that it knows.
    pub epoch: LeaderEpoch,
    /// The time of its last record.
    pub last_record: Timestamp,
    /// The metadata.
    pub image: Image,
}

/// Whether the node has the metadata of a quorum.
#[must_use]
pub fn has_metadata(contents: &Contents) -> bool {
    contents.snapshot.is_some()
}

/// Applies the whole log.
///
/// # Errors
/// The node has no metadata of a quorum, or it cannot be replayed.
pub fn replay(contents: &Contents) -> Result<Replayed, QuorumError> {
    let Some(stored) = &contents.snapshot else {
        let fault = "this node has never received the metadata of a quorum";
        return Err(QuorumError::new(fault, "recover from another voter"));
    };
    let failed = |why| QuorumError::bug(format!("cannot replay the quorum's log: {why}"));
    let SnapshotFile { id, bytes, .. } = stored.snapshot.clone();
    let image = snapshot::decode(Some(id), &bytes).map_err(failed)?;
    let time =
        |batch: &[u8]| BatchHeader::parse(batch).map_or(Timestamp::NONE, |h| h.max_timestamp);
    let mut last_record = time(&bytes);
    let mut voters = voters_of(stored.meta.last_membership.membership());
    let mut is_joint = stored.meta.last_membership.membership().get_joint_config().len() > 1;
    let own = Voter { id: contents.id(), endpoints: voters[0].endpoints.clone() };
    let mut machine = QuorumController::new(own, [0; 16], ControllerSettings::default());
    let mut events =
        vec![Event::Installed(id, bytes, Arc::new(image)), Event::Voters(voters.clone())];
    for (_, entry) in &contents.log.entries {
        if Some(entry.log_id) <= stored.meta.last_log_id {
            continue;
        }
        if let EntryPayload::Membership(membership) = &entry.payload {
            (voters, is_joint) = (voters_of(membership), membership.get_joint_config().len() > 1);
        } else if let Some(batch) = batch_of(entry) {
            last_record = time(batch);
            events.push(Event::Committed(batch.clone()));
        }
    }
    let mut effects = Vec::new();
    for event in events {
        machine.step(Now::default(), event, &mut effects);
        for effect in effects.drain(..) {
            if let Effect::Fail(why) = effect {
                return Err(failed(why));
            }
        }
    }
    let epoch = epoch_of(contents.state.vote.map_or(0, |vote| vote.leader_id.term)).max(id.epoch);
    Ok(Replayed { voters, is_joint, epoch, last_record, image: Image::clone(machine.image()) })
}

/// Makes a stopped node the only voter of a new quorum, in one write of its state.
///
/// # Errors
/// The directory is another node's, or cannot be written.
pub async fn recover<R: AsyncRuntime>(
    disk: Arc<dyn Disk>,
    contents: Contents,
    options: &Options,
    foundation: Foundation,
    quorum: QuorumId,
) -> Result<(), QuorumError> {
    contents.check_owner(options)?;
    let own = Voter { id: contents.id(), endpoints: options.endpoints.clone() };
    let cluster_id = contents.state.standing.cluster_id.clone().or(options.cluster_id.clone());
    let cluster_id = cluster_id.expect("a node with metadata has a cluster id");
    let snapshot = first_snapshot(foundation, Arc::from([own]))
        .map_err(|why| QuorumError::bug(format!("cannot encode the metadata: {why}")))?;
    let (store, writer) = Store::open::<R>(disk, contents).await.map_err(QuorumError::io)?;
    let found = async {
        store.found(cluster_id, quorum, snapshot).await?;
        store.close().await
    };
    let result = tokio::select! {
        biased;
        result = writer => result,
        result = found => result,
    };
    result.map_err(QuorumError::io)
}
