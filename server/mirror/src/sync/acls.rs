//! Has ACLs follow, and finds the users that this cluster lacks.

use std::collections::BTreeSet;

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::acls::{
    AclCreation, CreateAclsRequest, DeleteAclsFilter, DeleteAclsRequest, DescribeAclsRequest,
};
use corelog_wire::messages::describe_user_scram_credentials::DescribeUserScramCredentialsRequest;

use super::context::Context;
use super::peer::{Peer, denied};
use super::plan::acls::{ALLOW, Acl, CLUSTER, Scope, compare, users};
use super::plan::topics::Cluster;
use super::problems::{names, some_of};
use crate::assignment::Assignment;
use crate::report::Problem;

const ANY: i8 = 1;
/// ACLs in one request.
const CHANGES_MAX: usize = 1000;

/// Returns the number of ACLs that follow.
pub(super) async fn sync(context: &Context<'_>) -> usize {
    let (local, source) = (context.local, context.source);
    let (mut followed, mut named) = (0, BTreeSet::new());
    context.tolerate("cluster", may_describe_cluster(source).await);
    if context.work.mirror.has_acls
        && let Some(scope) = context.tolerate("ACLs", scope_of(context).await)
        && let Some((originals, copies)) = context.tolerate("ACLs", both(source, local).await)
    {
        let difference = compare(&originals, &copies, &scope);
        (followed, named) = (difference.followed, users(&originals));
        if !difference.spared.is_empty() {
            let principals = names(&difference.spared);
            let text = format!("ACLs of principals with ClusterAction do not follow: {principals}");
            let remedy = "add those that are needed with `corelog acl add`";
            context.report("ACLs", Problem::note("acl_omitted", text, remedy));
        }
        if !difference.own.is_empty() {
            let acls = some_of(&difference.own, ", ");
            let text = format!(
                "ACLs of this cluster's own topics and their users differ from the source's: {acls}"
            );
            let remedy = "they do not follow; change them here with `corelog acl`";
            context.report("own ACLs", Problem::note("acl_omitted", text, remedy));
        }
        apply(context, &difference.missing, &difference.surplus).await;
    }
    if let Some(note) = missing_users(source, local, named).await {
        context.report("users", note);
    }
    followed
}

async fn scope_of(context: &Context<'_>) -> Result<Scope, Problem> {
    let mut selected = context.source_cluster.selected(&context.work.mirror)?;
    selected.retain(|name| !context.work.sealed.contains_key(*name));
    scope(context.local, Some(context.work), &selected).await
}

/// The scope of a mirror once it writes the `selected` topics too.
pub(super) async fn scope(
    local: &Peer,
    work: Option<&Assignment>,
    selected: &[&str],
) -> Result<Scope, Problem> {
    let mut scope = Scope::default();
    scope.mirrored.extend(selected.iter().map(|name| (*name).to_owned()));
    if let Some(work) = work {
        scope.mirrored.extend(work.topics.keys().cloned());
        scope.sealed.extend(work.sealed.keys().cloned());
    }
    let all = Cluster::new(local.metadata(None).await?).topics.into_keys();
    scope.own = all.filter(|name| !scope.mirrored.contains(name)).collect();
    scope.sealed.retain(|name| !scope.mirrored.contains(name));
    Ok(scope)
}

/// At no step does anybody have a right that neither the old ACLs nor the new ones give.
async fn apply(context: &Context<'_>, missing: &[&Acl], surplus: &[&Acl]) {
    let ((new_allows, new_denies), (old_allows, old_denies)) = (split(missing), split(surplus));
    let local = context.local;
    let has_denies = context.tolerate("new denials", create(local, &new_denies).await).is_some();
    if has_denies {
        context.tolerate("new grants", create(local, &new_allows).await);
    }
    if context.tolerate("old grants", delete(local, &old_allows).await).is_some() && has_denies {
        context.tolerate("old denials", delete(local, &old_denies).await);
    }
}

fn split<'a>(acls: &[&'a Acl]) -> (Vec<&'a Acl>, Vec<&'a Acl>) {
    acls.iter().copied().partition(|acl| acl.permission == ALLOW)
}

fn filter(resource_type_filter: i8) -> DescribeAclsRequest {
    DescribeAclsRequest {
        resource_type_filter,
        pattern_type_filter: ANY,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    }
}

/// Without this right, a list of groups silently lacks those that may not be described. Of the
/// requests that need the right, every release has DescribeAcls.
pub(super) async fn may_describe_cluster(source: &Peer) -> Result<(), Problem> {
    match source.attempt(None, &filter(CLUSTER)).await.map(|response| response.error_code) {
        Ok(ErrorCode::ClusterAuthorizationFailed) => Err(denied("Describe", "the cluster")),
        _ => Ok(()),
    }
}

/// All ACLs of the source, and all local ones.
pub(super) async fn both(
    source: &Peer,
    local: &Peer,
) -> Result<(BTreeSet<Acl>, BTreeSet<Acl>), Problem> {
    let copies = list(local, "this cluster").await?;
    Ok((list(source, "the source").await?, copies))
}

async fn list(peer: &Peer, who: &str) -> Result<BTreeSet<Acl>, Problem> {
    let response = peer.call(None, &filter(ANY)).await?;
    if response.error_code == ErrorCode::SecurityDisabled {
        let text = format!("ACLs cannot follow, because {who} has no authorizer");
        let remedy = "set its authorizer.class.name, or leave out --acls";
        return Err(Problem::fault("no_authorizer", text, remedy));
    }
    peer.check(response.error_code, response.error_message.as_ref(), "list its ACLs")?;
    let mut all = BTreeSet::new();
    for resource in &response.resources {
        all.extend(resource.acls.iter().map(|acl| Acl {
            resource_type: resource.resource_type,
            name: resource.resource_name.to_string(),
            pattern_type: resource.pattern_type,
            principal: acl.principal.to_string(),
            host: acl.host.to_string(),
            operation: acl.operation,
            permission: acl.permission_type,
        }));
    }
    Ok(all)
}

/// Tries all ACLs, and returns the first refusal.
async fn create(local: &Peer, acls: &[&Acl]) -> Result<(), Problem> {
    let mut outcome = Ok(());
    for some in acls.chunks(CHANGES_MAX) {
        let creations = Vec::from_iter(some.iter().map(|acl| AclCreation {
            resource_type: acl.resource_type,
            resource_name: acl.name.as_str().into(),
            resource_pattern_type: acl.pattern_type,
            principal: acl.principal.as_str().into(),
            host: acl.host.as_str().into(),
            operation: acl.operation,
            permission_type: acl.permission,
        }));
        let response = local.call(None, &CreateAclsRequest { creations }).await?;
        for (acl, one) in some.iter().zip(response.results) {
            let action = format!("create an ACL for {acl}");
            outcome = outcome.and(local.check(one.error_code, one.error_message.as_ref(), &action));
        }
    }
    outcome
}

/// Tries all ACLs, and returns the first refusal.
async fn delete(local: &Peer, acls: &[&Acl]) -> Result<(), Problem> {
    let mut outcome = Ok(());
    for some in acls.chunks(CHANGES_MAX) {
        let filters = Vec::from_iter(some.iter().map(|acl| DeleteAclsFilter {
            resource_type_filter: acl.resource_type,
            resource_name_filter: Some(acl.name.as_str().into()),
            pattern_type_filter: acl.pattern_type,
            principal_filter: Some(acl.principal.as_str().into()),
            host_filter: Some(acl.host.as_str().into()),
            operation: acl.operation,
            permission_type: acl.permission,
        }));
        let response = local.call(None, &DeleteAclsRequest { filters }).await?;
        for (acl, one) in some.iter().zip(response.filter_results) {
            let action = format!("delete an ACL for {acl}");
            outcome = outcome.and(local.check(one.error_code, one.error_message.as_ref(), &action));
        }
    }
    outcome
}

/// The source's SCRAM users that this cluster lacks. If the source lists none, as a managed one or
/// Kafka before 2.7, the users that are `named` in its ACLs count.
pub(super) async fn missing_users(
    source: &Peer,
    local: &Peer,
    named: BTreeSet<String>,
) -> Option<Problem> {
    let wanted = scram_users(source).await.filter(|users| !users.is_empty()).unwrap_or(named);
    let missing = &wanted - &scram_users(local).await?;
    let text = format!("users of the source have no SCRAM password here: {}", names(&missing));
    let remedy = "passwords cannot be copied: run `corelog user add` for each user who logs in \
                  with SCRAM";
    (!missing.is_empty()).then(|| Problem::note("user_missing", text, remedy))
}

async fn scram_users(peer: &Peer) -> Option<BTreeSet<String>> {
    let response =
        peer.attempt(None, &DescribeUserScramCredentialsRequest::default()).await.ok()?;
    let users = response.results.into_iter().map(|result| result.user.into());
    (response.error_code == ErrorCode::None).then(|| users.collect())
}
