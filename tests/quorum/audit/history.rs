//! The committed log of one quorum: the bytes at each offset, as the first voter has applied them.

use std::collections::BTreeMap;

use bytes::Bytes;
use corelog_core::file::SnapshotId;
use corelog_core::id::{LeaderEpoch, Offset, ProducerId};
use corelog_core::metadata::{Image, batch};
use corelog_core::quorum::voters::VoterSet;
use corelog_core::record::BatchHeader;

use crate::runtime::ProcessId;
use crate::world::{check, fail};

pub(crate) struct History {
    /// The seed, and the image after each batch, by their end offsets.
    images: BTreeMap<Offset, (LeaderEpoch, Image)>,
    /// By their base offsets.
    batches: BTreeMap<Offset, Bytes>,
    /// The leader of each epoch, and the time at which it first led.
    pub(crate) leaders: BTreeMap<LeaderEpoch, (ProcessId, u64)>,
    /// The highest epoch that a node has named to observers.
    pub(crate) named: LeaderEpoch,
    /// The proposed batches that may still be committed.
    pub(super) proposed: Vec<(LeaderEpoch, Bytes)>,
    /// The committed voters, as the latest leader knows them.
    pub(crate) voters: VoterSet,
    /// The producer id after those that have been handed out.
    pub(super) next_producer_id: ProducerId,
}

impl History {
    pub(super) fn new(seed: SnapshotId, image: Image) -> History {
        History {
            images: BTreeMap::from([(seed.end, (seed.epoch, image))]),
            batches: BTreeMap::new(),
            leaders: BTreeMap::new(),
            named: seed.epoch,
            proposed: Vec::new(),
            voters: VoterSet::default(),
            next_producer_id: ProducerId(0),
        }
    }

    fn last(&self) -> (&Offset, &(LeaderEpoch, Image)) {
        self.images.last_key_value().expect("a log begins with its seed")
    }

    pub(crate) fn end(&self) -> Offset {
        *self.last().0
    }

    pub(crate) fn image(&self) -> &Image {
        &self.last().1.1
    }

    pub(super) fn is_seed(&self, end: Offset) -> bool {
        self.images.keys().next() == Some(&end)
    }

    /// The epoch of the batch at an offset, if one is committed there.
    pub(super) fn epoch_after(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.images.range(offset.plus(1)..).next().map(|(_, (epoch, _))| *epoch)
    }

    pub(super) fn extend(&mut self, header: &BatchHeader, bytes: &Bytes) {
        let (offset, (last_epoch, mut image)) = (self.end(), self.last().1.clone());
        let epoch = header.leader_epoch;
        check!(epoch >= last_epoch, "{epoch:?} follows {last_epoch:?} at offset {offset}");
        let position = self.proposed.iter().position(|(_, proposed)| proposed == bytes);
        check!(
            position.map(|it| self.proposed.remove(it).0) == Some(epoch),
            "the batch of {epoch:?} at offset {offset} is committed after a later leadership began"
        );
        if let Err(why) = batch::load(&mut image, header, bytes) {
            fail(format!("the committed batch at offset {offset} cannot be replayed: {why}"));
        }
        self.batches.insert(offset, bytes.clone());
        self.images.insert(header.next_offset(), (epoch, image));
    }

    pub(super) fn check_batch(&self, offset: Offset, bytes: &Bytes, of: &str) {
        let is_same = self.batches.get(&offset) == Some(bytes);
        check!(is_same, "{of} at offset {offset} is not the committed batch");
    }

    pub(crate) fn check_image(&self, image: &Image, of: &str) {
        let end = Offset(image.version().cast_signed());
        let is_same = self.images.get(&end).is_some_and(|(_, replayed)| replayed == image);
        check!(is_same, "{of} at offset {end} is not the replay of the committed batches");
    }

    pub(crate) fn check_snapshot(&self, id: SnapshotId, image: &Image, of: &str) {
        let epoch = self.images.get(&id.end).map(|(epoch, _)| *epoch);
        let fits = epoch == Some(id.epoch) && image.version().cast_signed() == id.end.0;
        check!(fits, "{of} is named {id}, but the committed log has {epoch:?} there");
        self.check_image(image, of);
    }
}
