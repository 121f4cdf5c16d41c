//! Finds out whether ACLs may hide topics from the user. Metadata of all topics omit those without
//! a sign, but a request that names a topic is refused, even if the topic does not exist.

use std::collections::BTreeSet;

use corelog_core::acl::{Acl, ResourceType, WILDCARD};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};

use super::model::Id;
use super::scope::Scope;
use super::values::is_internal;
use crate::acl::binding;
use crate::bulk::NAMES_PER_REQUEST;
use crate::client::Connection;
use crate::failure::Failure;

/// The end of a name that no ACL has, and that thus stands for all others of its prefix.
const PROBE: &str = "corelog-export-probe";

/// Why topics of the scope may be missing from the user's view.
pub(super) fn topics(broker: &mut Connection, scope: &Scope) -> Result<Option<String>, Failure> {
    let acls = match binding::describe(broker) {
        Err(failure) if failure.has_code(ErrorCode::SecurityDisabled) => return Ok(None),
        Err(failure) if failure.has_code(ErrorCode::ClusterAuthorizationFailed) => {
            let why = "topics may be missing: without the right DESCRIBE on the cluster, it is not \
                       known whether ACLs hide some";
            return Ok(Some(why.to_owned()));
        }
        acls => acls?,
    };
    for names in Vec::from_iter(probes(&acls, scope)).chunks(NAMES_PER_REQUEST) {
        let topic = |name: &String| MetadataRequestTopic {
            name: Some((&**name).into()),
            ..Default::default()
        };
        let topics = Some(names.iter().map(topic).collect());
        let request =
            MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
        let found = broker.call(&request)?.topics;
        if found.iter().any(|topic| topic.error_code == ErrorCode::TopicAuthorizationFailed) {
            return Ok(Some(
                "topics may be missing: you lack the right DESCRIBE on some".to_owned(),
            ));
        }
    }
    Ok(None)
}

/// A name for each set of topics that the ACLs can tell apart.
fn probes(acls: &[Acl], scope: &Scope) -> BTreeSet<String> {
    let on_topics = acls.iter().filter(|acl| acl.resource_type == ResourceType::Topic);
    let named = on_topics.map(|acl| acl.resource_name.clone()).filter(|name| name != WILDCARD);
    let unnamed = scope.prefixes.iter().map(String::as_str).chain([""]);
    let all = named.chain(unnamed.map(|prefix| format!("{prefix}{PROBE}")));
    all.filter(|name| scope.has_name(name) && !is_internal(&Id::Topic(name.clone()))).collect()
}
