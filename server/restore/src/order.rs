//! What a command asks of a broker, as JSON.

use corelog_metadata::acl::Operation;
use corelog_metadata::metadata::changes::{Action, Change, Kind};
use serde::{Deserialize, Serialize};

use crate::listing::PurgeOrder;

/// A command's request, which it repeats until the answer is final.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Order {
    /// Random for each command.
    pub id: u64,
    /// Nothing is written.
    pub dry_run: bool,
    /// The store is taken even from an owner that may still run.
    pub take_over: bool,
    /// The contents of damaged and missing objects are given up.
    pub skip_damaged: bool,
    /// Only what no leader verifies is read: the metadata and the history.
    #[serde(default)]
    pub verify: bool,
    /// The time to go back to, instead of the last saved state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of_ms: Option<i64>,
    /// What is to be done.
    #[serde(default, skip_serializing_if = "Task::is_cluster")]
    pub task: Task,
}

/// What an order is about. Each task has a report of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Task {
    /// Restores a lost cluster into this empty one.
    #[default]
    Cluster,
    /// Restores one topic of this cluster.
    Topic(TopicOrder),
    /// Lists what can be restored of the topics with a name, or of all.
    History(Option<String>),
    /// Deletes the history of topics.
    Purge(PurgeOrder),
    /// Sets the positions of one group or queue.
    Group(GroupOrder),
    /// Finds these subjects in the history, or all if none is named.
    Subjects(Vec<String>),
}

/// Which topic comes back, and how.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TopicOrder {
    /// The name that it had.
    pub source: String,
    /// Its id, which chooses among the topics that had this name.
    pub source_id: Option<String>,
    /// The name of the new topic.
    pub name: String,
    /// Its groups get their offsets in the new topic.
    pub groups: bool,
}

/// Which positions come back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GroupOrder {
    /// The group's name.
    pub name: String,
    /// Only those in this topic.
    pub topic: Option<String>,
}

/// What a job writes. The jobs of one lane run in turn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Lane {
    /// The whole cluster, so no other job writes meanwhile.
    Cluster,
    /// One thing, such as `topic orders`.
    Named(String),
    /// Nothing. Such a job waits for no writer.
    Read,
}

impl Task {
    fn is_cluster(&self) -> bool {
        *self == Task::Cluster
    }
}

impl Order {
    /// The rights on the cluster that its sender needs, besides Describe.
    pub(crate) fn rights(&self) -> &'static [Operation] {
        match &self.task {
            Task::History(_) => &[Operation::DescribeConfigs],
            Task::Purge(_) => &[Operation::Alter],
            // A restore reveals deleted records.
            Task::Cluster | Task::Topic(_) | Task::Group(_) | Task::Subjects(_) => {
                &[Operation::Alter, Operation::AlterConfigs]
            }
        }
    }

    pub(crate) fn lane(&self) -> Lane {
        match &self.task {
            _ if self.dry_run => Lane::Read,
            Task::History(_) => Lane::Read,
            Task::Purge(PurgeOrder { name, id, .. }) => {
                Lane::Named(format!("purge {name:?} {id:?}"))
            }
            Task::Cluster => Lane::Cluster,
            Task::Topic(topic) => Lane::Named(format!("topic {}", topic.name)),
            Task::Group(group) => Lane::Named(format!("group {}", group.name)),
            // The command gives them to the registry.
            Task::Subjects(_) => Lane::Read,
        }
    }

    /// For the list of changes; `None` if it changes nothing.
    pub(crate) fn change(&self) -> Option<Change> {
        let (action, name) = match &self.task {
            Task::Purge(purge) => (Action::Deleted, purge.name.as_deref().unwrap_or_default()),
            Task::Topic(topic) => (Action::Created, &*topic.name),
            Task::Group(group) => (Action::Altered, &*group.name),
            _ => (Action::Altered, ""),
        };
        Some(Change::new(Kind::Restore, action, name, self.summary()?))
    }

    /// The change in words; `None` if it changes nothing.
    fn summary(&self) -> Option<String> {
        let Order { take_over, skip_damaged, .. } = self;
        let as_of = self.as_of_ms.map(|ms| format!(", as-of=@{ms}")).unwrap_or_default();
        Some(match &self.task {
            _ if self.dry_run => return None,
            Task::History(_) => return None,
            Task::Purge(PurgeOrder { name, id, .. }) => {
                let name = name.as_ref().map(|name| format!(", topic={name:?}"));
                let id = id.as_ref().map(|id| format!(", id={id:?}")).unwrap_or_default();
                format!("ordered a purge of the history{}{id}", name.unwrap_or_default())
            }
            Task::Cluster => format!(
                "ordered a restore of the cluster, take-over={take_over}, \
                 skip-damaged={skip_damaged}{as_of}"
            ),
            Task::Group(GroupOrder { name, topic }) => {
                let topic = topic.as_ref().map(|it| format!(", topic={it:?}")).unwrap_or_default();
                format!("ordered a restore of the group {name:?}{topic}{as_of}")
            }
            Task::Subjects(names) if names.is_empty() => {
                format!("ordered a restore of all subjects{as_of}")
            }
            Task::Subjects(names) => format!("ordered a restore of the subjects {names:?}{as_of}"),
            Task::Topic(TopicOrder { source, source_id, name, groups }) => {
                let id = source_id.as_ref().map(|id| format!(", id={id:?}")).unwrap_or_default();
                format!(
                    "ordered a restore of the topic {source:?} as {name:?}, groups={groups}, \
                     skip-damaged={skip_damaged}{id}{as_of}"
                )
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_for_the_cluster_is_that_of_the_last_release() {
        let json =
            r#"{"id":0,"dry_run":false,"take_over":false,"skip_damaged":false,"verify":false}"#;
        assert_eq!(serde_json::to_string(&Order::default()).unwrap(), json);
        assert_eq!(serde_json::from_str::<Order>(json).unwrap(), Order::default());
    }
}
