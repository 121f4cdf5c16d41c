//! Access control lists, with the semantics of Kafka's `StandardAuthorizer`.
//!
//! - `model`: an ACL and its codes
//! - `filter`: the filters of DescribeAcls and DeleteAcls
//! - `table`: a hash table that is cheap to clone
//! - `range`: hosts that are CIDR ranges
//! - `index`: a set of ACLs
//! - `authorize`: the decisions

mod authorize;
mod filter;
mod index;
mod model;
mod range;
mod table;

#[cfg(test)]
mod tests;

pub use authorize::{Decision, Policy, Subject, host_text};
pub use filter::{AclFilter, PatternFilter};
pub use index::Acls;
pub use model::{
    ANY, Acl, AclId, CLUSTER, GROUP_PREFIX, Operation, PatternType, Permission, ResourceType,
    WILDCARD, WILDCARD_PRINCIPAL,
};
pub use range::{HOST_RANGES_SINCE, HostRange};
