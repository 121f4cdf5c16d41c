//! One change of a cluster, and its place in the order of all changes.

use corelog_config::keeping;
use corelog_core::acl::{Acl, Operation, Permission, ResourceType};
use corelog_wire::uuid::Uuid;

use super::model::Id;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) id: Id,
    /// `None` for what the file does not have.
    pub(super) line: Option<usize>,
    pub(super) action: Action,
    pub(super) changes: Vec<Change>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// The numbers are a topic's, and `None` leaves them to the broker.
    Create {
        partitions: Option<i32>,
        replication_factor: Option<i16>,
    },
    Grow {
        from: i32,
        to: i32,
    },
    Alter,
    /// With its id, a topic that was created again meanwhile is not deleted.
    Delete {
        topic_id: Uuid,
    },
}

/// Of a config or a quota. `None` is not set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) name: String,
    pub(super) old: Option<String>,
    pub(super) new: Option<String>,
    pub(super) line: Option<usize>,
}

/// The order of the steps. The brokers have checked them with the present ACLs, and any new ACL may
/// cost the caller a right: with `allow.everyone.if.no.acl.found`, even an ALLOW for somebody else.
/// So ACLs come last, and no ALLOW is in force without the DENY that limits it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    CreateTopics,
    GrowTopics,
    /// They were checked against the brokers' present bounds.
    GroupConfigs,
    /// A topic gets its own value before the default changes.
    SetTopicConfigs,
    BrokerConfigs,
    /// It follows the default only after that has changed.
    UnsetTopicConfigs,
    Quotas,
    DeleteTopics,
    Deny,
    Grant,
    Revoke,
    RemoveDeny,
    /// Only ACLs on the cluster decide who may change ACLs. Each of these two phases is one
    /// request, which is authorized as a whole.
    AddOnCluster,
    RemoveOnCluster,
}

impl Step {
    pub(super) fn phase(&self) -> Phase {
        match (&self.id, self.action) {
            (Id::Acl(acl), action) => acl_phase(acl, matches!(action, Action::Delete { .. })),
            (Id::Topic(_), Action::Create { .. }) => Phase::CreateTopics,
            (Id::Topic(_), Action::Grow { .. }) => Phase::GrowTopics,
            (Id::Topic(_), Action::Delete { .. }) => Phase::DeleteTopics,
            (Id::Topic(_), Action::Alter) if self.removes() => Phase::UnsetTopicConfigs,
            (Id::Topic(_), Action::Alter) => Phase::SetTopicConfigs,
            (Id::Brokers, _) => Phase::BrokerConfigs,
            (Id::Group(_), _) => Phase::GroupConfigs,
            (Id::Quota(_), _) => Phase::Quotas,
        }
    }

    /// Whether it changes which records an existing topic keeps, or a default for that.
    pub(super) fn changes_retention(&self) -> bool {
        let mut names = self.changes.iter().map(|change| change.name.as_str());
        match (&self.id, self.action) {
            (Id::Topic(_), Action::Alter) => names.any(keeping::decides),
            (Id::Brokers, _) => names.any(keeping::is_default),
            _ => false,
        }
    }

    /// Whether it adds or removes an ACL with this permission for ALTER on the cluster.
    pub(super) fn decides_alter(&self, permission: Permission) -> bool {
        matches!(&self.id, Id::Acl(acl) if acl.resource_type == ResourceType::Cluster
            && acl.permission == permission
            && acl.covers(Operation::Alter))
    }

    /// Whether it deletes or unsets something, as only `--prune` does.
    pub(super) fn removes(&self) -> bool {
        matches!(self.action, Action::Delete { .. })
            || self.changes.iter().any(|change| change.new.is_none())
    }
}

fn acl_phase(acl: &Acl, is_removal: bool) -> Phase {
    match (acl.resource_type, acl.permission, is_removal) {
        (ResourceType::Cluster, _, false) => Phase::AddOnCluster,
        (ResourceType::Cluster, _, true) => Phase::RemoveOnCluster,
        (_, Permission::Deny, false) => Phase::Deny,
        (_, Permission::Allow, false) => Phase::Grant,
        (_, Permission::Allow, true) => Phase::Revoke,
        (_, Permission::Deny, true) => Phase::RemoveDeny,
    }
}
