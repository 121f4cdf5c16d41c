//! The metadata with which a single node founds a cluster.

use std::sync::Arc;

use crate::boot::{MembershipPlan, Recovered};
use crate::file::SnapshotId;
use crate::id::Offset;
use crate::io::message::METADATA_SHARD;
use crate::io::setup::quorum_epoch;
use crate::metadata::Image;
use crate::metadata::registration::{RunState, StoredRegistration};

/// A single node after the registration of a start that does not run.
#[derive(Debug)]
pub struct Founder {
    /// Its metadata. The records of that registration are in no log, so the broker fetches them
    /// from the quorum like any other.
    pub image: Image,
    /// The end of those records.
    pub end: SnapshotId,
    /// The file with which its broker claims a clean shutdown.
    pub registration: StoredRegistration,
}

impl Recovered {
    /// Decides the commands of [`plan_registration`](Self::plan_registration) without writing
    /// them. They raise every leader epoch above its log's, and upgrade older formats.
    ///
    /// # Errors
    /// A command is refused.
    ///
    /// # Panics
    /// Unless this is a single node whose registration is planned.
    pub fn into_founder(mut self, plan: MembershipPlan) -> Result<Founder, String> {
        self.plan_membership(MembershipPlan { stored: None, host: None, ..plan });
        let shard = self.shards.swap_remove(usize::from(METADATA_SHARD.0));
        assert!(!shard.registration.is_empty(), "the registration is not planned yet");
        let mut controller = shard.controller.expect("a single node has a controller");
        for command in &shard.registration {
            let decision = controller.decide(command);
            decision.outcome.map_err(|refusal| format!("{refusal:?}"))?;
            controller.replay(&decision.records).map_err(|error| error.to_string())?;
        }
        let image = Arc::unwrap_or_clone(controller.image().clone());
        let stored = shard.membership.expect("the membership is planned").stored.clone();
        let epoch = image.broker(shard.broker).map(|broker| broker.epoch);
        let end = Offset(image.version().cast_signed());
        Ok(Founder {
            end: SnapshotId { end, epoch: quorum_epoch(shard.start) },
            registration: StoredRegistration { epoch, state: RunState::Stopped, ..stored },
            image,
        })
    }
}
