//! In which directories partitions are, and where they are to go. Faults of a disk excuse nothing
//! of the partitions on other disks.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::id::{DirectoryIndex, TopicPartition};
use corelog_core::io::request::Move;
use corelog_core::log::ReadError;
use corelog_core::metadata::Image;
use corelog_core::metadata::record::DirectoryId;

use super::{Check, Known, Model, TopicState};
use crate::sim::excuse::Excuse;

/// Milliseconds after the end of a move by which every shard knows of it.
const JUST_NOW: i64 = 100;

/// What is known of directories in one life.
#[derive(Debug, Default)]
pub(super) struct Places {
    used: Arc<[DirectoryId]>,
    with_faults: Vec<DirectoryId>,
    /// The newest that any shard has.
    image: Arc<Image>,
    moves: BTreeMap<TopicPartition, Moving>,
}

/// The moves of one partition.
#[derive(Debug, Default)]
struct Moving {
    /// One is not answered.
    is_asked: bool,
    /// Where the last one leads that was taken.
    to: Option<DirectoryIndex>,
    /// One was given up.
    has_failed: bool,
    /// The time of day since which none is under way.
    ended: Option<i64>,
}

impl Model {
    /// A life begins with these directories.
    pub fn place(
        &mut self,
        used: Arc<[DirectoryId]>,
        with_faults: Vec<DirectoryId>,
        image: &Arc<Image>,
    ) {
        let absent = placed(image).filter(|(_, directory)| !used.contains(directory));
        self.excuses.absent = absent.map(|(partition, _)| partition).collect();
        let metadata = with_faults.contains(&used[0]).then_some(TopicPartition::METADATA);
        self.excuses.exposed = metadata.into_iter().collect();
        self.places = Places { used, with_faults, ..Places::default() };
        self.published(image);
    }

    /// A shard goes by this metadata.
    pub fn published(&mut self, image: &Arc<Image>) {
        let exposed = placed(image).filter(|(_, on)| self.places.with_faults.contains(on));
        self.excuses.exposed.extend(exposed.map(|(partition, _)| partition));
        if image.version() >= self.places.image.version() {
            self.places.image = image.clone();
        }
    }

    /// The newest metadata that a shard has applied.
    pub(crate) fn image(&self) -> Arc<Image> {
        self.places.image.clone()
    }

    /// Where the metadata says that a partition is.
    #[must_use]
    pub fn directory(&self, partition: TopicPartition) -> Option<DirectoryId> {
        if partition == TopicPartition::METADATA {
            return self.places.used.first().copied();
        }
        self.places.image.topic_by_id(partition.topic)?.directory(partition.index)
    }

    /// A move is about to be asked for, unless another one of its partition is not answered: then
    /// nobody would know which is the last.
    pub fn ask_move(&mut self, partition: TopicPartition) -> bool {
        // If the record that decides it fails, only the next start knows where the partition is.
        if self.excuses.exposed.contains(&TopicPartition::METADATA) {
            self.excuses.exposed.insert(partition);
        }
        let moving = self.places.moves.entry(partition).or_default();
        moving.ended = None;
        !std::mem::replace(&mut moving.is_asked, true)
    }

    /// A move is answered; `known` is what was known before it was asked for.
    pub fn move_answered(
        &mut self,
        asked: &Move,
        known: Known,
        result: Result<(), ReadError>,
    ) -> Check {
        let partition = asked.partition;
        let right = match result {
            Ok(()) => known.state != TopicState::Gone,
            Err(ReadError::UnknownPartition) => !self.is_there(partition),
            Err(ReadError::Moved) => known.is_moving || !self.is_there(partition),
            Err(ReadError::Offline) => self.may_not_move(partition, asked.to),
            Err(_) => false,
        };
        let moving = self.places.moves.entry(partition).or_default();
        moving.is_asked = false;
        moving.to = result.ok().map(|()| asked.to).or(moving.to);
        if right { Ok(()) } else { Err(format!("{asked:?}: {result:?}, {known:?}")) }
    }

    fn may_not_move(&self, partition: TopicPartition, to: DirectoryIndex) -> bool {
        let (excuses, to) = (&self.excuses, &self.places.used[usize::from(to.0)]);
        let there = (excuses.offline || excuses.full) && self.places.with_faults.contains(to);
        Excuse::FailedMove.covers(there) || excuses.offline(partition) || excuses.full(partition)
    }

    /// A move is given up; whether a fault excuses that.
    pub fn not_moved(&mut self, partition: TopicPartition, to: DirectoryIndex) -> bool {
        let Some(moving) = self.places.moves.get_mut(&partition) else { return false };
        moving.has_failed = true;
        self.may_not_move(partition, to)
    }

    /// No shard moves anything: partitions are where they were last asked to be.
    pub fn moves_ended(&mut self) -> Check {
        let mut wanted = Vec::new();
        for (partition, moving) in &mut self.places.moves {
            if !moving.is_asked && moving.ended.is_none() {
                wanted.extend(moving.to.filter(|_| !moving.has_failed).map(|to| (*partition, to)));
                *moving = Moving { ended: Some(self.wall), ..Moving::default() };
            }
        }
        for (partition, to) in wanted {
            let is_there = self.directory(partition) == Some(self.places.used[usize::from(to.0)]);
            if !is_there && self.is_there(partition) {
                return Err(format!("{partition:?} has not come to {to:?}"));
            }
        }
        Ok(())
    }

    /// Whether a request may have missed its log: the log has changed its
    /// directory, or the shards have disagreed whether its topic exists.
    pub(super) fn may_be_missed(&self, partition: TopicPartition, known: Known) -> bool {
        let is_steady = known.state == TopicState::Live && self.is_there(partition);
        !is_steady || self.was_moving(partition, known.wall)
    }

    /// Whether a partition has been moving between directories at any time since this time of day,
    /// or just before. A handover between shards excuses no error.
    #[must_use]
    pub fn was_moving(&self, partition: TopicPartition, since: i64) -> bool {
        let moving = self.places.moves.get(&partition);
        moving.is_some_and(|moving| moving.ended.is_none_or(|ended| since <= ended + JUST_NOW))
    }
}

fn placed(image: &Image) -> impl Iterator<Item = (TopicPartition, DirectoryId)> {
    image.topics().flat_map(|topic| {
        topic.partitions_from(0).filter_map(|one| Some((one, topic.directory(one.index)?)))
    })
}
