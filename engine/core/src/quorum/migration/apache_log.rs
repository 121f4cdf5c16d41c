//! Replays the files of an Apache controller's `__cluster_metadata-0`.

use super::VoterLog;
use crate::file::SnapshotId;
use crate::id::LeaderEpoch;
use crate::metadata::record::BrokerId;
use crate::metadata::{Image, batch, snapshot};
use crate::quorum::control;
use crate::quorum::voters::{ANY_DIRECTORY, Voter, VoterId};
use crate::record::BatchHeader;
use crate::record::batch::{HEADER_LEN, crc_matches};

/// A log that is being read: its newest snapshot first, and then its segments in order.
#[derive(Debug, Default)]
pub struct ApacheLog {
    image: Image,
    /// The epoch of the last batch.
    epoch: i32,
    /// `None` at `kraft.version` 0.
    voters: Option<Vec<Voter>>,
}

impl ApacheLog {
    /// A log that begins with this snapshot.
    ///
    /// # Errors
    ///
    /// The place and the kind of the damage.
    pub fn of_snapshot(id: SnapshotId, file: &[u8]) -> Result<ApacheLog, String> {
        let (image, mut voters, mut rest) = (snapshot::decode(Some(id), file)?, None, file);
        while !rest.is_empty() {
            let (header, batch) = batch::first(rest)?;
            voters = control::last_voters(&header, batch)?.or(voters);
            rest = &rest[batch.len()..];
        }
        // Since Kafka 4.4 the snapshot at offset 0 has this voter's bootstrap records. Only those
        // of the first leader count, and that leader has copied them to the log.
        let image = if image.version() == 0 { Image::default() } else { image };
        Ok(ApacheLog { image, epoch: id.epoch.0, voters })
    }

    /// Replays a segment. The last one may end in a torn write, which was never acknowledged.
    ///
    /// # Errors
    ///
    /// The place and the kind of the damage.
    pub fn append(&mut self, segment: &[u8], is_last: bool) -> Result<(), String> {
        let mut at = 0;
        while at < segment.len() && !(is_last && is_torn(&segment[at..])) {
            let damaged = |why| format!("byte {at}: {why}");
            let (header, batch) = batch::first(&segment[at..]).map_err(damaged)?;
            self.replay(&header, batch).map_err(damaged)?;
            at += batch.len();
        }
        Ok(())
    }

    fn replay(&mut self, header: &BatchHeader, batch: &[u8]) -> Result<(), String> {
        let before = self.image.version();
        batch::load_unless_known(&mut self.image, header, batch)?;
        if self.image.version() > before {
            if header.leader_epoch.0 < self.epoch {
                return Err(format!("epoch {} follows {}", header.leader_epoch.0, self.epoch));
            }
            self.epoch = header.leader_epoch.0;
            self.voters = control::last_voters(header, batch)?.or(self.voters.take());
        }
        Ok(())
    }

    /// `epoch` and `static_voters` are those of the file `quorum-state`.
    ///
    /// # Errors
    ///
    /// A static voter has never registered, so its address is unknown.
    pub fn finish(
        self,
        id: VoterId,
        epoch: LeaderEpoch,
        static_voters: &[BrokerId],
    ) -> Result<VoterLog, BrokerId> {
        let registered = |&node: &BrokerId| {
            let endpoints = self.image.controller(node).ok_or(node)?.endpoints.clone();
            Ok(Voter { id: VoterId { node, directory: ANY_DIRECTORY }, endpoints })
        };
        let voters = match self.voters {
            Some(voters) => voters,
            None if self.image.version() == 0 => Vec::new(),
            None => static_voters.iter().map(registered).collect::<Result<_, BrokerId>>()?,
        };
        let last_entry = (self.epoch.unsigned_abs().into(), self.image.version());
        let epoch = epoch.max(LeaderEpoch(self.epoch));
        Ok(VoterLog { id, voters, last_entry, epoch, image: self.image })
    }
}

/// Whether the end of a segment is zeros or a part of one batch. A damaged length looks alike, but
/// intact batches follow it.
fn is_torn(rest: &[u8]) -> bool {
    let is_batch = |at| batch::first(&rest[at..]).is_ok_and(|(head, all)| crc_matches(&head, all));
    match BatchHeader::parse(rest) {
        Ok(header) => header.total_len() > rest.len() && !(1..rest.len()).any(is_batch),
        Err(_) => rest.len() < HEADER_LEN || rest.iter().all(|byte| *byte == 0),
    }
}
