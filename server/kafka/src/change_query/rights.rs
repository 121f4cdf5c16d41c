//! Which changes a client sees: those of the values that it could describe.

use corelog_core::acl::Operation::{self, Describe, DescribeConfigs, Read};
use corelog_core::acl::{CLUSTER, ResourceType};
use corelog_core::metadata::changes::{Change, Field, Kind};
use corelog_core::metadata::name::of_subject;

use crate::offset_changes::topic_of;

/// Whether the client has a right.
pub(super) type Allows<'a> = &'a dyn Fn(Operation, ResourceType, &str) -> bool;

/// The fields of a topic that are no configs.
const SHAPE: [&str; 2] = ["partitions", "replication.factor"];

/// A name of this length may have been cut, so that the ACLs of its resource do not match it.
const LONG_NAME: usize = 1000;

/// Whether the client may see the change. Removes the fields that it may not see.
pub(super) fn reveal(change: &mut Change, allows: Allows<'_>) -> bool {
    let Change { kind, name, fields, .. } = change;
    let on_cluster = |operation| allows(operation, ResourceType::Cluster, CLUSTER);
    let on_topic = |operation, topic: &str| allows(operation, ResourceType::Topic, topic);
    let (operation, resource, resource_name) = match kind {
        Kind::BrokerConfig
        | Kind::ClientMetrics
        | Kind::Logger
        | Kind::Quota
        | Kind::Restore
        | Kind::Connect => return on_cluster(DescribeConfigs),
        Kind::Acl
        | Kind::User
        | Kind::Feature
        | Kind::Reassignment
        | Kind::Node
        | Kind::Directory => return on_cluster(Describe),
        // Of no single resource, such as the registry's compatibility level.
        _ if name.is_empty() && (fields.is_empty() || *kind == Kind::Schema) => {
            return on_cluster(Describe);
        }
        _ if name.len() >= LONG_NAME && !on_cluster(Describe) => return false,
        Kind::Topic | Kind::Leader | Kind::Records => (Describe, ResourceType::Topic, &**name),
        Kind::TopicConfig => (DescribeConfigs, ResourceType::Topic, &**name),
        Kind::Transaction => (Read, ResourceType::Topic, &**name),
        Kind::Schema => (Describe, ResourceType::Topic, of_subject(name)),
        Kind::Offsets | Kind::Group => (Describe, ResourceType::Group, &**name),
        Kind::GroupConfig => (DescribeConfigs, ResourceType::Group, &**name),
        Kind::Token => (Describe, ResourceType::DelegationToken, &**name),
    };
    if !allows(operation, resource, resource_name) {
        return false;
    }
    match kind {
        Kind::Topic if !on_topic(DescribeConfigs, name) => {
            fields.retain(|field| SHAPE.contains(&&*field.name));
        }
        Kind::Offsets | Kind::Group => {
            fields.retain(|field: &Field| on_topic(Describe, topic_of(field)));
        }
        _ => {}
    }
    // The summary of offsets names their topic.
    *kind != Kind::Offsets || !fields.is_empty()
}

#[cfg(test)]
mod tests {
    use corelog_core::metadata::changes::Action;

    use super::*;

    /// The names of the fields that a client with these rights sees.
    fn seen(kind: Kind, name: &str, fields: &str, rights: &str) -> Option<String> {
        let fields = fields.split_whitespace().map(|name| Field::new(name, Some(1), Some(2)));
        let mut change = Change::new(kind, Action::Altered, name, "").with(fields);
        let allows = |operation: Operation, kind: ResourceType, name: &str| {
            let name = if kind == ResourceType::Cluster { "" } else { name };
            rights.split(' ').any(|right| right == format!("{operation:?}/{kind:?}/{name}"))
        };
        let is_seen = reveal(&mut change, &allows);
        is_seen.then(|| Vec::from_iter(change.fields.iter().map(|it| &*it.name)).join(" "))
    }

    #[test]
    fn a_client_without_rights_sees_nothing() {
        for kind in Kind::ALL {
            for (name, fields) in [("", ""), ("", "t-0"), ("t", ""), ("t", "t-0")] {
                assert_eq!(seen(kind, name, fields, ""), None, "{kind:?}");
            }
        }
    }

    #[test]
    fn each_value_needs_the_right_that_describes_it() {
        let both = "Describe/Topic/t DescribeConfigs/Topic/t";
        for (kind, name, fields, rights, expected) in [
            (Kind::Topic, "t", "partitions a.b", "Describe/Topic/t", Some("partitions")),
            (Kind::Topic, "t", "partitions a.b", both, Some("partitions a.b")),
            (Kind::Topic, "u", "partitions", both, None),
            (Kind::Topic, "t", "partitions", "Describe/Cluster/", None),
            (Kind::TopicConfig, "t", "a.b", "Describe/Topic/t", None),
            (Kind::Offsets, "g", "t-0", "Describe/Group/g", None),
            (Kind::Offsets, "g", "t-0", "Describe/Topic/t", None),
            (Kind::Offsets, "g", "t-1-0", "Describe/Group/g Describe/Topic/t-1", Some("t-1-0")),
            (Kind::Group, "g", "t-0 u-0", "Describe/Group/g Describe/Topic/u", Some("u-0")),
            (Kind::Group, "g", "t-0", "Describe/Group/g", Some("")),
            (Kind::Schema, "t-value", "id", "Describe/Topic/t", Some("id")),
            (Kind::Schema, "", "mode", "Describe/Cluster/", Some("mode")),
            (Kind::Acl, "t", "", "Describe/Topic/t", None),
            (Kind::Quota, "user=a", "rate", "Describe/Cluster/", None),
            (Kind::Quota, "user=a", "rate", "DescribeConfigs/Cluster/", Some("rate")),
        ] {
            let found = seen(kind, name, fields, rights);
            assert_eq!(found.as_deref(), expected, "{kind:?} {name} with {rights}");
        }
    }
}
