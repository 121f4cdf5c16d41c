//! An ACL, and Kafka's codes and names of its parts.

use std::fmt;

/// The name of the only resource of the type [`ResourceType::Cluster`].
pub const CLUSTER: &str = "kafka-cluster";
/// Every host, or as a literal name every resource of a type.
pub const WILDCARD: &str = "*";
/// Every principal, of any type.
pub const WILDCARD_PRINCIPAL: &str = "User:*";
/// The start of a principal that stands for the members of a group.
pub const GROUP_PREFIX: &str = "Group:";
/// The code with which a filter accepts every value of a field.
pub const ANY: i8 = 1;

/// The id of an ACL's record.
pub type AclId = [u8; 16];

macro_rules! codes {
    ($(#[$doc:meta])* $type:ident { $($variant:ident = $code:literal $name:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $type {
            $(#[doc = concat!("Kafka's `", $name, "`.")] $variant = $code,)*
        }

        impl $type {
            /// All values, by ascending code.
            pub const ALL: &'static [$type] = &[$($type::$variant),*];

            /// The value of Kafka's code. `UNKNOWN`, `ANY` and `MATCH` have none.
            #[must_use]
            pub fn from_code(code: i8) -> Option<$type> {
                $type::ALL.iter().copied().find(|value| value.code() == code)
            }

            /// Kafka's code.
            #[must_use]
            pub const fn code(self) -> i8 {
                self as i8
            }

            /// Kafka's name, in upper case with underscores.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $($type::$variant => $name,)*
                }
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.name())
            }
        }
    };
}

codes! {
    /// The kind of a resource.
    ResourceType {
        Topic = 2 "TOPIC",
        Group = 3 "GROUP",
        Cluster = 4 "CLUSTER",
        TransactionalId = 5 "TRANSACTIONAL_ID",
        DelegationToken = 6 "DELEGATION_TOKEN",
        User = 7 "USER",
    }
}

codes! {
    /// An operation on a resource.
    Operation {
        All = 2 "ALL",
        Read = 3 "READ",
        Write = 4 "WRITE",
        Create = 5 "CREATE",
        Delete = 6 "DELETE",
        Alter = 7 "ALTER",
        Describe = 8 "DESCRIBE",
        ClusterAction = 9 "CLUSTER_ACTION",
        DescribeConfigs = 10 "DESCRIBE_CONFIGS",
        AlterConfigs = 11 "ALTER_CONFIGS",
        IdempotentWrite = 12 "IDEMPOTENT_WRITE",
        CreateTokens = 13 "CREATE_TOKENS",
        DescribeTokens = 14 "DESCRIBE_TOKENS",
        TwoPhaseCommit = 15 "TWO_PHASE_COMMIT",
    }
}

codes! {
    /// How an ACL's resource name is compared with a resource's.
    PatternType {
        Literal = 3 "LITERAL",
        Prefixed = 4 "PREFIXED",
    }
}

codes! {
    /// The effect of an ACL.
    Permission {
        Deny = 2 "DENY",
        Allow = 3 "ALLOW",
    }
}

impl ResourceType {
    /// The operations that responses list as authorized for this type.
    #[must_use]
    pub const fn operations(self) -> &'static [Operation] {
        use Operation::*;
        match self {
            ResourceType::Topic => {
                &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs]
            }
            ResourceType::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            ResourceType::Cluster => &[
                Create,
                Alter,
                Describe,
                ClusterAction,
                DescribeConfigs,
                AlterConfigs,
                IdempotentWrite,
            ],
            ResourceType::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            ResourceType::DelegationToken => &[Describe],
            ResourceType::User => &[CreateTokens, DescribeTokens],
        }
    }
}

/// Allows or denies one operation of a principal on the resources of a pattern.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Acl {
    /// The type of the resources.
    pub resource_type: ResourceType,
    /// A name, a prefix, or [`WILDCARD`].
    pub resource_name: String,
    /// Whether the name is a prefix.
    pub pattern_type: PatternType,
    /// `Type:name`, or [`WILDCARD_PRINCIPAL`].
    pub principal: String,
    /// The client's address, a CIDR range, or [`WILDCARD`].
    pub host: String,
    /// The operation.
    pub operation: Operation,
    /// Its effect.
    pub permission: Permission,
}

impl Acl {
    /// Whether it is about this operation. Only an ALLOW implies the right to describe.
    #[must_use]
    pub fn covers(&self, operation: Operation) -> bool {
        use Operation::*;
        match (self.permission, self.operation, operation) {
            (_, All, _)
            | (Permission::Allow, Read | Write | Delete | Alter, Describe)
            | (Permission::Allow, AlterConfigs, DescribeConfigs) => true,
            (_, own, _) => own == operation,
        }
    }
}

/// The texts are quoted and escaped.
impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {:?} from {:?} to {} {} {} {:?}",
            self.permission,
            self.principal,
            self.host,
            self.operation,
            self.pattern_type,
            self.resource_type,
            self.resource_name
        )
    }
}
