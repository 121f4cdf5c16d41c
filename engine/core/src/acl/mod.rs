//! Access control lists, with the semantics of Kafka's `StandardAuthorizer`.
//!
//! - `model`: an ACL and its codes
//! - `filter`: the filters of DescribeAcls and DeleteAcls
//! - `table`: a hash table that is cheap to clone
//! - `index`: a set of ACLs
//! - `authorize`: the decisions

mod authorize;
mod filter;
mod index;
mod model;
mod table;

#[cfg(test)]
mod tests;

pub use authorize::{Decision, Policy, Subject, host_text};
pub use filter::{AclFilter, PatternFilter};
pub use index::{AclId, Acls};
pub use model::{
    ANY, Acl, CLUSTER, Operation, PatternType, Permission, ResourceType, WILDCARD,
    WILDCARD_PRINCIPAL,
};
