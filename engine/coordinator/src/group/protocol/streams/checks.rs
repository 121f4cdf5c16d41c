//! What is wrong with a heartbeat, whatever the state of its group.

use std::collections::BTreeSet;

use crate::group::name::{Epoch, GroupId};
use crate::group::request::streams::StreamsHeartbeat;
use crate::group::request::{GroupError, Refused};
use crate::group::tasks::{Pairs, Subtopology, Topology};
use crate::metadata::name;

/// The most tasks of a group. One member may hold them all, and reconciles them in one step.
/// Subtopologies may share a source, so partitions do not bound the tasks.
pub(super) const MAX_TASKS: usize = 20_000;
/// The most subtopologies, topic names and copartition indexes of a topology, together.
const MAX_ENTRIES: usize = 5_000;
/// The most bytes of a topology's topic names and topic configs.
const MAX_TOPOLOGY: usize = 1 << 20;
/// The most bytes of a subtopology's id, which assignments repeat. Kafka Streams uses numbers.
const MAX_ID: usize = 64;
/// The most bytes of a member's client tags.
const MAX_TAGS: usize = 16 << 10;
/// Bytes that a topic config or a tag counts beside its text.
const PAIR: usize = 32;

impl StreamsHeartbeat {
    /// Checks the sizes that bound the coordinator's work for a heartbeat.
    ///
    /// # Errors
    /// The limit that the heartbeat exceeds, without any text of the client.
    pub fn check_size(&self) -> Result<(), String> {
        let parts = || self.topology.iter().flat_map(|topology| topology.subtopologies());
        let topics = || self.topology.iter().flat_map(|topology| topology.topics());
        let groups = parts().flat_map(|one| &one.copartitions);
        let indexes = groups.map(|group| {
            1 + group.sources.len() + group.source_patterns.len() + group.repartition_sources.len()
        });
        let entries = parts().count() + topics().count() + indexes.sum::<usize>();
        let internal =
            parts().flat_map(|one| one.changelogs.iter().chain(&one.repartition_sources));
        let configs: usize = internal.map(|topic| size(&topic.configs)).sum();
        let bytes = configs + topics().map(|name| name.len()).sum::<usize>();
        let reports = || self.offsets.iter().chain(&self.end_offsets);
        let tasks = reports().map(|it| it.len()).chain(self.owned.iter().map(|it| it.len())).max();
        let named =
            reports().flat_map(|it| it.keys()).chain(self.owned.iter().flat_map(|it| it.keys()));
        let ids = named.map(|task| &task.subtopology).chain(parts().map(|one| &one.id));
        let longest_id = ids.map(|id| id.len()).max();
        for (found, most, what) in [
            (entries, MAX_ENTRIES, "subtopologies, topics and copartition indexes"),
            (bytes, MAX_TOPOLOGY, "bytes of topic names and topic configs"),
            (longest_id.unwrap_or(0), MAX_ID, "bytes in a subtopology's id"),
            (tasks.unwrap_or(0), MAX_TASKS, "owned tasks or task offsets"),
            (self.tags.as_ref().map_or(0, size), MAX_TAGS, "bytes of client tags"),
        ] {
            if found > most {
                return Err(format!(
                    "The heartbeat has {found} {what}, and the limit is {most}; use \
                     group.protocol=classic."
                ));
            }
        }
        Ok(())
    }

    /// Checks the fields against each other.
    ///
    /// # Errors
    /// InvalidRequest or InvalidTopology, with what to send instead.
    pub fn check(&self, group: &GroupId) -> Result<(), Refused> {
        let is_blank = |text: Option<&str>| text.is_some_and(|text| text.trim().is_empty());
        let parts = || self.topology.iter().flat_map(|topology| topology.subtopologies());
        let joins = self.epoch == Epoch::JOINING;
        let lists = self.owned_lists.iter().flatten().count();
        let why = match () {
            () if parts().any(|one| !one.source_patterns.is_empty()) => {
                "Patterns of source topics need group.protocol=classic."
            }
            () if is_blank(Some(self.member.as_str())) => "MemberId can't be empty.",
            () if is_blank(Some(group.as_str())) => "GroupId can't be empty.",
            () if is_blank(self.instance.as_ref().map(|name| name.as_str())) => {
                "InstanceId can't be empty."
            }
            () if is_blank(self.rack.as_deref()) => "RackId can't be empty.",
            () if joins && self.rebalance_ms.is_none() => "A join needs RebalanceTimeoutMs.",
            () if joins && self.owned_lists != [Some(0); 3] => {
                "A join needs empty lists of active, standby and warm-up tasks."
            }
            () if joins && self.topology.is_none() => "A join needs the topology.",
            () if self.epoch == Epoch::AWAY && self.instance.is_none() => {
                "InstanceId can't be null."
            }
            () if self.epoch < Epoch::AWAY => "MemberEpoch is invalid.",
            () if !lists.is_multiple_of(3) => {
                "Send the lists of tasks for all three roles, or for none."
            }
            () if !joins && self.topology.is_some() => "Only a join may carry the topology.",
            () => return self.topology.as_deref().map_or(Ok(()), check_shape),
        };
        Err(Refused::new(GroupError::InvalidRequest, why.to_owned()))
    }
}

impl Topology {
    /// Checks the names of the topics.
    ///
    /// # Errors
    /// InvalidTopology for an invalid name, or that of a coordinator's topic.
    pub fn check_names(&self) -> Result<(), Refused> {
        if let Some(topic) = self.topics().find(|topic| name::is_internal(topic)) {
            return Err(invalid(format!("A topology may not use the broker's topic {topic}.")));
        }
        match self.topics().find(|topic| name::check(topic).is_err()) {
            Some(topic) => Err(invalid(format!("The topic name '{topic}' is not valid."))),
            None => Ok(()),
        }
    }
}

fn size(pairs: &Pairs) -> usize {
    pairs.iter().map(|(key, value)| PAIR + key.len() + value.len()).sum()
}

fn check_shape(topology: &Topology) -> Result<(), Refused> {
    let mut ids = BTreeSet::new();
    for one in topology.subtopologies() {
        let fault = match () {
            () if !ids.insert(&one.id) => "appears twice",
            () if one.changelogs.iter().any(|topic| topic.partitions != 0) => {
                "sets the partition count of a changelog topic"
            }
            () if one.repartition_sources.iter().any(|topic| topic.partitions < 0) => {
                "has a repartition topic with a negative partition count"
            }
            () if !has_valid_indexes(one) => "has a copartition group with an index out of range",
            () => continue,
        };
        return Err(invalid(format!("Subtopology {} {fault}.", one.id)));
    }
    Ok(())
}

fn has_valid_indexes(subtopology: &Subtopology) -> bool {
    let are_below = |indexes: &[i16], len: usize| {
        indexes.iter().all(|index| usize::try_from(*index).is_ok_and(|index| index < len))
    };
    subtopology.copartitions.iter().all(|group| {
        are_below(&group.sources, subtopology.sources.len())
            && are_below(&group.repartition_sources, subtopology.repartition_sources.len())
    })
}

pub(super) fn invalid(why: String) -> Refused {
    Refused::new(GroupError::InvalidTopology, why)
}
