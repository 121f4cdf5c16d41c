//! Which topics a pattern matches: looked up apart from the coordinator, for there may be very many
//! topics, and some patterns take long. Kafka does it in the background too.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::acl::{Operation, Policy, ResourceType, Subject};
use crate::group::name::GroupId;
use crate::group::pattern::compile;
use crate::group::record::ResolvedRegex;
use crate::id::Timestamp;
use crate::metadata::Image;

/// A member's identity. A pattern matches only topics that the member may describe.
#[derive(Debug)]
pub struct Viewer {
    /// The authorizer's settings.
    pub policy: Arc<Policy>,
    /// Such as `User:alice`.
    pub principal: Arc<str>,
    /// The groups of its login, if it has any.
    pub groups: Option<Arc<[String]>>,
    /// The member's address, as ACLs have it.
    pub host: Arc<str>,
}

impl Viewer {
    /// All that its rights depend on.
    pub(crate) fn identity(&self) -> (&str, &[String], &str) {
        (&self.principal, self.groups.as_deref().unwrap_or_default(), &self.host)
    }

    fn may_describe(&self, image: &Image, topic: &str) -> bool {
        let (principal, groups, host) = self.identity();
        let subject = Subject { principal, groups, host };
        let (operation, kind) = (Operation::Describe, ResourceType::Topic);
        image.acls().authorize(&self.policy, subject, operation, kind, topic).is_allowed()
    }
}

/// A pattern that is to be looked up.
#[derive(Clone, Debug)]
pub struct Lookup {
    /// The group that uses it.
    pub group: GroupId,
    /// The pattern.
    pub regex: Arc<str>,
    /// The topics that there are.
    pub image: Arc<Image>,
    /// The members that use the pattern; empty without an authorizer.
    pub viewers: Vec<Arc<Viewer>>,
    /// When it was asked for.
    pub time: Timestamp,
}

/// A pattern that was looked up.
#[derive(Clone, Debug)]
pub struct Matched {
    /// The group that uses it.
    pub group: GroupId,
    /// The pattern.
    pub regex: Arc<str>,
    /// What it matches.
    pub found: ResolvedRegex,
    /// The rights that the result respects.
    pub checked: CheckedRights,
}

/// The members and ACLs by which the topics of a pattern were filtered.
#[derive(Clone, Debug)]
pub struct CheckedRights {
    /// Each of them may describe all the topics.
    pub viewers: Vec<Arc<Viewer>>,
    /// The image's `acls_version`.
    pub acls_version: u64,
}

impl Lookup {
    /// Looks at all topics.
    #[must_use]
    pub fn run(self) -> Matched {
        let Lookup { group, regex, image, viewers, time } = self;
        let (mut topics, version) = (matches(&regex, &image), image.topics_version());
        let mut seen = BTreeSet::new();
        for viewer in viewers.iter().filter(|one| seen.insert(one.identity())) {
            topics.retain(|topic| viewer.may_describe(&image, topic));
        }
        let checked =
            CheckedRights { viewers: viewers.clone(), acls_version: image.acls_version() };
        Matched { group, regex, found: ResolvedRegex { topics, version, time }, checked }
    }
}

/// The names of the topics that a pattern matches.
fn matches(regex: &str, image: &Image) -> BTreeSet<Arc<str>> {
    // It was looked at when a member brought it.
    let Ok(regex) = compile(regex) else { return BTreeSet::new() };
    let names = image.topics().map(|topic| &topic.name);
    names.filter(|name| regex.is_match(name)).cloned().collect()
}
