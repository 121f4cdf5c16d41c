//! One change of a cluster, and its place in the order of all changes.

use corelog_config::keeping;
use corelog_core::acl::{Acl, Operation, Permission, ResourceType, WILDCARD_PRINCIPAL};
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

/// The order of the steps. Wherever a run is interrupted, the caller has the rights to repeat it,
/// and no ALLOW is in force without the DENY that limits it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    /// With `allow.everyone.if.no.acl.found`, the cluster's first ACL excludes everybody else.
    GrantAlter,
    Deny,
    Grant,
    CreateTopics,
    GrowTopics,
    /// A topic gets its own retention before the default is lowered.
    SetTopicConfigs,
    BrokerConfigs,
    /// It follows the default only after that is raised.
    UnsetTopicConfigs,
    GroupConfigs,
    Quotas,
    DeleteTopics,
    /// From here on the caller may lose rights.
    Revoke,
    /// A DENY for `User:*`, which cannot prevent the changes of ACLs after it.
    DenyEverybody,
    RemoveDeny,
    /// A DENY on the cluster, which may prevent them.
    DenyCaller,
    RevokeAlter,
}

impl Step {
    pub(super) fn phase(&self) -> Phase {
        match (&self.id, self.action) {
            (Id::Acl(acl), action) => acl_phase(acl, matches!(action, Action::Delete { .. })),
            (Id::Topic(_), Action::Create { .. }) => Phase::CreateTopics,
            (Id::Topic(_), Action::Grow { .. }) => Phase::GrowTopics,
            (Id::Topic(_), Action::Delete { .. }) => Phase::DeleteTopics,
            (Id::Topic(_), Action::Alter) if self.awaits_defaults() => Phase::UnsetTopicConfigs,
            (Id::Topic(_), Action::Alter) => Phase::SetTopicConfigs,
            (Id::Brokers, _) => Phase::BrokerConfigs,
            (Id::Group(_), _) => Phase::GroupConfigs,
            (Id::Quota(_), _) => Phase::Quotas,
        }
    }

    /// Whether a topic's change must follow that of the brokers' defaults. One that sets a
    /// retention must not, unless it also unsets one.
    fn awaits_defaults(&self) -> bool {
        let has_retention = |is_set: bool| {
            self.changes.iter().any(|it| it.new.is_some() == is_set && keeping::decides(&it.name))
        };
        has_retention(false) || self.removes() && !has_retention(true)
    }

    /// Whether it deletes or unsets something, as only `--prune` does.
    pub(super) fn removes(&self) -> bool {
        matches!(self.action, Action::Delete { .. })
            || self.changes.iter().any(|change| change.new.is_none())
    }
}

fn acl_phase(acl: &Acl, is_removal: bool) -> Phase {
    let is_on_cluster = acl.resource_type == ResourceType::Cluster;
    let alters_cluster = is_on_cluster && acl.covers(Operation::Alter);
    let hits_caller = acl.principal == WILDCARD_PRINCIPAL
        && !matches!(acl.operation, Operation::Read | Operation::Write);
    match (acl.permission, is_removal) {
        (Permission::Allow, false) if alters_cluster => Phase::GrantAlter,
        (Permission::Allow, false) => Phase::Grant,
        (Permission::Allow, true) if alters_cluster => Phase::RevokeAlter,
        (Permission::Allow, true) => Phase::Revoke,
        (Permission::Deny, false) if is_on_cluster => Phase::DenyCaller,
        (Permission::Deny, false) if hits_caller => Phase::DenyEverybody,
        (Permission::Deny, false) => Phase::Deny,
        (Permission::Deny, true) => Phase::RemoveDeny,
    }
}
