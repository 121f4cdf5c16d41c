//! The filters of DescribeAcls and DeleteAcls (KIP-290).

use crate::acl::model::{ANY, Acl, Operation, PatternType, Permission, ResourceType, WILDCARD};

/// Kafka's code of [`PatternFilter::Match`].
const MATCH: i8 = 2;

/// How a filter's resource name is compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PatternFilter {
    /// Patterns of both types with exactly this name.
    #[default]
    Any,
    /// All patterns that apply to the resource of this name.
    Match,
    /// Patterns of one type with exactly this name.
    Only(PatternType),
}

impl PatternFilter {
    /// The value of Kafka's code.
    #[must_use]
    pub fn from_code(code: i8) -> Option<PatternFilter> {
        match code {
            ANY => Some(PatternFilter::Any),
            MATCH => Some(PatternFilter::Match),
            _ => PatternType::from_code(code).map(PatternFilter::Only),
        }
    }

    /// Kafka's code.
    #[must_use]
    pub fn code(self) -> i8 {
        match self {
            PatternFilter::Any => ANY,
            PatternFilter::Match => MATCH,
            PatternFilter::Only(pattern) => pattern.code(),
        }
    }
}

/// Selects ACLs. `None` accepts every value; a wildcard selects only the ACLs that have it.
#[expect(missing_docs, reason = "the fields are those of an ACL")]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclFilter {
    pub resource_type: Option<ResourceType>,
    pub resource_name: Option<String>,
    pub pattern: PatternFilter,
    pub principal: Option<String>,
    pub host: Option<String>,
    pub operation: Option<Operation>,
    pub permission: Option<Permission>,
}

impl AclFilter {
    /// Whether it selects this ACL.
    #[must_use]
    pub fn matches(&self, acl: &Acl) -> bool {
        self.resource_type.is_none_or(|wanted| wanted == acl.resource_type)
            && self.operation.is_none_or(|wanted| wanted == acl.operation)
            && self.permission.is_none_or(|wanted| wanted == acl.permission)
            && self.principal.as_ref().is_none_or(|wanted| *wanted == acl.principal)
            && self.host.as_ref().is_none_or(|wanted| *wanted == acl.host)
            && self.matches_pattern(acl)
    }

    fn matches_pattern(&self, acl: &Acl) -> bool {
        let own = acl.resource_name.as_str();
        match (self.pattern, self.resource_name.as_deref(), acl.pattern_type) {
            (PatternFilter::Only(wanted), _, pattern) if wanted != pattern => false,
            (_, None, _) => true,
            (PatternFilter::Match, Some(name), PatternType::Literal) => {
                own == name || own == WILDCARD
            }
            (PatternFilter::Match, Some(name), PatternType::Prefixed) => name.starts_with(own),
            (_, Some(name), _) => own == name,
        }
    }
}
