//! Replays metadata that a broker has fetched from its controllers. It is a job, since the work
//! grows with the records.

use std::sync::Arc;

use bytes::Bytes;

use crate::file::SnapshotId;
use crate::id::TopicPartition;
use crate::metadata::record::{BrokerId, DirectoryId, Record};
use crate::metadata::recorded::{is_assigned, recorded_directory};
use crate::metadata::{Image, batch, snapshot};
use crate::record::BatchHeader;

/// Committed metadata, and the image that they follow.
#[derive(Debug)]
pub struct Replay {
    /// This broker.
    pub broker: BrokerId,
    /// The latest image that the broker stores.
    pub stored: Arc<Image>,
    /// The image before the input: `stored` or a later one.
    pub image: Arc<Image>,
    /// The metadata.
    pub input: Input,
}

/// Committed metadata.
#[derive(Debug)]
pub enum Input {
    /// The next batches of the log.
    Batches(Vec<(BatchHeader, Bytes)>),
    /// The pieces of a later snapshot.
    Snapshot(SnapshotId, Vec<Bytes>),
}

/// The result of a [`Replay`].
#[derive(Clone, Debug)]
pub struct Replayed {
    /// The image after the input.
    pub image: Arc<Image>,
    /// Whether the input must be stored as a snapshot. That holds for batches if recovery must not
    /// stop between two of them: inside a transaction, or while a replica that returns to this
    /// broker is away.
    pub needs_snapshot: bool,
    /// Whether a snapshot has neither this broker's registration nor any of the earlier topics.
    /// Controllers that were formatted again with the same cluster id have such a snapshot, and
    /// installing it would delete every log.
    pub is_unrelated: bool,
    /// Each other directory that the input names for a replica that this broker has, even if it
    /// takes that back later.
    pub redirected: Vec<(TopicPartition, DirectoryId)>,
}

impl Replay {
    /// Replays the input.
    ///
    /// # Errors
    ///
    /// The place of a record that is damaged, unknown, or contradicts the earlier ones.
    pub fn run(&self) -> Result<Replayed, String> {
        match &self.input {
            Input::Batches(batches) => self.replay_batches(batches),
            Input::Snapshot(id, pieces) => {
                let image = self.decode_snapshot(*id, &pieces.concat());
                let image = image.map_err(|why| format!("snapshot {}: {why}", id.name()))?;
                let (is_unrelated, redirected) = (self.is_unrelated(&image), self.compare(&image));
                let image = Arc::new(image);
                Ok(Replayed { image, needs_snapshot: true, is_unrelated, redirected })
            }
        }
    }

    fn replay_batches(&self, batches: &[(BatchHeader, Bytes)]) -> Result<Replayed, String> {
        let (mut image, mut needs_snapshot) = (Image::clone(&self.image), false);
        let mut redirected = Vec::new();
        for (header, bytes) in batches {
            batch::load_inspecting(&mut image, header, bytes, |before, record| {
                needs_snapshot |= self.returns_replica(before, record);
                redirected.extend(self.redirection(before, record));
            })?;
            needs_snapshot |= image.is_in_transaction();
        }
        Ok(Replayed { image: Arc::new(image), needs_snapshot, is_unrelated: false, redirected })
    }

    /// The directories of this broker's replica before the input.
    fn earlier_directories(&self, of: TopicPartition) -> impl Iterator<Item = DirectoryId> {
        let images = [&self.stored, &self.image].into_iter();
        images.filter_map(move |image| recorded_directory(image, self.broker, of))
    }

    /// The replica of this broker to which `record` gives another directory, and that directory.
    fn redirection(
        &self,
        before: &Image,
        record: &Record,
    ) -> Option<(TopicPartition, DirectoryId)> {
        let (partition, replicas, directories) = match record {
            Record::Partition(state) => {
                let partition = TopicPartition { topic: state.topic, index: state.index };
                (partition, &state.replicas[..], &state.directories)
            }
            Record::PartitionChange(change) => {
                let partition = TopicPartition { topic: change.topic, index: change.index };
                let (directories, old) =
                    (change.directories.as_ref()?, before.partition(partition)?);
                (partition, change.new_replicas().map_or(old.replicas, |new| &new[..]), directories)
            }
            _ => return None,
        };
        let id = *directories.get(replicas.iter().position(|id| *id == self.broker)?)?;
        let is_new =
            is_assigned(id) && recorded_directory(before, self.broker, partition) != Some(id);
        (is_new && self.earlier_directories(partition).next().is_some()).then_some((partition, id))
    }

    /// The same for all replicas of a snapshot.
    fn compare(&self, snapshot: &Image) -> Vec<(TopicPartition, DirectoryId)> {
        let all = snapshot.topics().flat_map(|topic| topic.partitions_from(0));
        let own =
            all.filter_map(|one| Some((one, recorded_directory(snapshot, self.broker, one)?)));
        own.filter(|(one, id)| self.earlier_directories(*one).any(|old| old != *id)).collect()
    }

    fn is_unrelated(&self, snapshot: &Image) -> bool {
        let was_member = self.stored.broker(self.broker).is_some() && self.stored.topic_count() > 0;
        was_member
            && snapshot.broker(self.broker).is_none()
            && self.stored.topics().all(|topic| snapshot.topic_by_id(topic.id).is_none())
    }

    fn decode_snapshot(&self, id: SnapshotId, file: &[u8]) -> Result<Image, String> {
        let image = snapshot::decode(Some(id), file)?;
        if image.is_in_transaction() {
            return Err("it ends inside a transaction".to_owned());
        }
        Ok(image.succeeding(&self.image))
    }

    /// Whether `record` gives this broker a replica again whose log it still has.
    fn returns_replica(&self, before: &Image, record: &Record) -> bool {
        let (topic, index, replicas) = match record {
            Record::Partition(state) => (state.topic, state.index, Some(&state.replicas)),
            Record::PartitionChange(change) => (change.topic, change.index, change.new_replicas()),
            _ => return false,
        };
        let hosts = |image: &Image| {
            let state = image.partition(TopicPartition { topic, index });
            state.is_some_and(|state| state.replicas.contains(&self.broker))
        };
        replicas.is_some_and(|all| all.contains(&self.broker))
            && !hosts(before)
            && (hosts(&self.stored) || hosts(&self.image))
    }
}
