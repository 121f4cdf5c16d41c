//! Kafka's `PartitionChangeRecord`.

use bytes::BytesMut;

use crate::big_endian::{DecodeError, Fault, Reader, put_tagged};
use crate::id::{PartitionIndex, TopicId};
use crate::metadata::record::{
    BrokerId, DirectoryId, LeaderRecovery, TAG_DETAIL, broker, directory, partition_index,
    put_brokers, put_directories,
};

const TAG_LEADER: u32 = 1;
const TAG_RECOVERY: u32 = 5;
const TAG_DIRECTORIES: u32 = 8;
/// In the order of [`ReplicaChange::lists`].
const TAGS_OF_LISTS: [u32; 6] = [0, 2, 3, 4, 6, 7];
/// In the place of a leader when that stays.
const SAME_LEADER: BrokerId = BrokerId(-2);

/// What of a partition's state is new; `None` stays as it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionChange {
    /// Its topic.
    pub topic: TopicId,
    /// Its number.
    pub index: PartitionIndex,
    /// Who leads it from now on, in the next leader epoch.
    pub leader: Option<BrokerId>,
    /// Where its replicas are from now on.
    pub directories: Option<Vec<DirectoryId>>,
    /// What a single broker never changes.
    pub replicas: Option<Box<ReplicaChange>>,
}

/// What is new of a partition's replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicaChange {
    /// Those in sync, all, those on their way out, on their way in, the eligible leaders, and the
    /// last of those.
    pub lists: [Option<Vec<BrokerId>>; 6],
    /// Whether the leader may lack acknowledged records.
    pub recovery: Option<LeaderRecovery>,
}

impl PartitionChange {
    /// One that raises the partition's epoch, and no more.
    #[must_use]
    pub fn of(topic: TopicId, index: PartitionIndex) -> PartitionChange {
        PartitionChange { topic, index, leader: None, directories: None, replicas: None }
    }

    /// The partition's replicas from now on, if they change.
    #[must_use]
    pub fn new_replicas(&self) -> Option<&Vec<BrokerId>> {
        let [_, replicas, ..] = &self.replicas.as_ref()?.lists;
        replicas.as_ref()
    }

    pub(super) fn put(&self, out: &mut BytesMut) {
        out.extend_from_slice(&(self.index.0 as i32).to_be_bytes());
        out.extend_from_slice(&self.topic.0);
        let mut fields = Vec::new();
        let mut add = |tag, put: &dyn Fn(&mut BytesMut)| {
            let mut field = BytesMut::new();
            put(&mut field);
            fields.push((tag, field));
        };
        if let Some(leader) = self.leader {
            add(TAG_LEADER, &|out| out.extend(leader.0.to_be_bytes()));
        }
        if let Some(directories) = &self.directories {
            add(TAG_DIRECTORIES, &|out| put_directories(out, directories));
        }
        if let Some(replicas) = &self.replicas {
            for (tag, list) in TAGS_OF_LISTS.into_iter().zip(&replicas.lists) {
                list.iter().for_each(|list| add(tag, &|out| put_brokers(out, list)));
            }
            if let Some(recovery) = replicas.recovery {
                add(TAG_RECOVERY, &|out| out.extend([u8::from(recovery.is_recovering())]));
                fields.extend(recovery.detail());
            }
        }
        fields.sort_by_key(|(tag, _)| *tag);
        put_tagged(out, &fields);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<PartitionChange, DecodeError> {
        let index = partition_index(reader)?;
        let mut change = PartitionChange::of(TopicId(reader.array()?), index);
        reader.tagged(|tag, field| change.read_tagged(tag, field))?;
        change.replicas.take_if(|replicas| **replicas == ReplicaChange::default());
        Ok(change)
    }

    fn read_tagged(&mut self, tag: u32, field: &mut Reader<'_>) -> Result<(), DecodeError> {
        match tag {
            TAG_LEADER => self.leader = Some(broker(field)?).filter(|id| *id != SAME_LEADER),
            TAG_DIRECTORIES => self.directories = field.nullable_list(directory)?,
            TAG_RECOVERY => {
                self.replicas.get_or_insert_default().recovery = match field.i8()? {
                    -1 => None,
                    0 => Some(LeaderRecovery::Recovered),
                    1 => Some(LeaderRecovery::Recovering),
                    state => return field.fault(Fault::LeaderRecovery(state)),
                }
            }
            TAG_DETAIL => {
                let (recovery, detail) =
                    (&mut self.replicas.get_or_insert_default().recovery, field.rest());
                *recovery = recovery.map(|state| state.with_detail(detail));
            }
            _ => match TAGS_OF_LISTS.iter().position(|other| *other == tag) {
                Some(at) => {
                    self.replicas.get_or_insert_default().lists[at] =
                        field.nullable_list(broker)?;
                }
                None => _ = field.rest(),
            },
        }
        Ok(())
    }
}
