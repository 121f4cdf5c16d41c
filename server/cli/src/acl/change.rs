//! `corelog acl add` and `corelog acl remove`

use std::collections::HashSet;

use corelog_core::acl::Acl;
use corelog_wire::messages::acls::{
    AclCreation, CreateAclsRequest, DeleteAclsFilter, DeleteAclsRequest,
};

use super::binding::{Listing, describe};
use super::selection::Selection;
use crate::client::{ClientArguments, Cluster, Connection, connect};
use crate::confirm::confirm;
use crate::failure::{Failure, check};
use crate::output::{counted, print};

/// ACLs in one request. A controller takes at most 10,000.
const PER_REQUEST: usize = 500;

pub(super) fn add(mut selection: Selection, client: &ClientArguments) -> Result<(), Failure> {
    selection.trim(&[]);
    let acls = selection.acls()?;
    let mut cluster = connect(&client.bootstrap)?;
    for some in acls.chunks(PER_REQUEST) {
        cluster.retrying(|cluster| create(cluster.any()?, some))?;
    }
    await_change(&mut cluster, &acls, true);
    print(client.output, &Listing::new(Some("added"), &acls))
}

/// Removes exactly the ACLs that it has shown, even if others that match are added meanwhile.
pub(super) fn remove(
    mut selection: Selection,
    client: &ClientArguments,
    is_confirmed: bool,
    is_dry_run: bool,
) -> Result<(), Failure> {
    let mut cluster = connect(&client.bootstrap)?;
    let mut acls = cluster.retrying(|cluster| describe(cluster.any()?))?;
    selection.trim(&acls);
    let matcher = selection.matcher();
    acls.retain(|acl| matcher.removes(acl));
    if is_dry_run {
        return print(client.output, &Listing::new(Some("would remove"), &acls));
    }
    if !(is_confirmed || selection.is_complete() || acls.is_empty()) {
        print(client.output, &Listing::new(None, &acls))?;
        confirm(client.output, "remove", &counted(acls.len(), "ACL"))?;
    }
    for some in acls.chunks(PER_REQUEST) {
        cluster.retrying(|cluster| delete(cluster.any()?, some))?;
    }
    await_change(&mut cluster, &acls, false);
    print(client.output, &Listing::new(Some("removed"), &acls))
}

/// Waits until every broker has applied the change.
fn await_change(cluster: &mut Cluster, acls: &[Acl], is_present: bool) {
    cluster.await_brokers(|_, broker| {
        let all: HashSet<Acl> = describe(broker)?.into_iter().collect();
        Ok(acls.iter().all(|acl| all.contains(acl) == is_present))
    });
}

pub(crate) fn create(broker: &mut Connection, acls: &[Acl]) -> Result<(), Failure> {
    let creation = |acl: &Acl| AclCreation {
        resource_type: acl.resource_type as i8,
        resource_name: acl.resource_name.as_str().into(),
        resource_pattern_type: acl.pattern_type as i8,
        principal: acl.principal.as_str().into(),
        host: acl.host.as_str().into(),
        operation: acl.operation as i8,
        permission_type: acl.permission as i8,
    };
    let request = CreateAclsRequest { creations: acls.iter().map(creation).collect() };
    let mut results = broker.call(&request)?.results.into_iter();
    acls.iter().try_for_each(|acl| {
        let what =
            || format!("the ACL of {} on `{}` cannot be added", acl.principal, acl.resource_name);
        let result = results.next().ok_or_else(|| Failure::NoAnswer { what: what() })?;
        check(result.error_code, result.error_message, what)
    })
}

pub(crate) fn delete(broker: &mut Connection, acls: &[Acl]) -> Result<(), Failure> {
    let filter = |acl: &Acl| DeleteAclsFilter {
        resource_type_filter: acl.resource_type as i8,
        resource_name_filter: Some(acl.resource_name.as_str().into()),
        pattern_type_filter: acl.pattern_type as i8,
        principal_filter: Some(acl.principal.as_str().into()),
        host_filter: Some(acl.host.as_str().into()),
        operation: acl.operation as i8,
        permission_type: acl.permission as i8,
    };
    let request = DeleteAclsRequest { filters: acls.iter().map(filter).collect() };
    let mut results = broker.call(&request)?.filter_results.into_iter();
    acls.iter().try_for_each(|acl| {
        let what =
            || format!("the ACL of {} on `{}` cannot be removed", acl.principal, acl.resource_name);
        let result = results.next().ok_or_else(|| Failure::NoAnswer { what: what() })?;
        check(result.error_code, result.error_message, what)?;
        let mut matches = result.matching_acls.into_iter();
        matches.try_for_each(|one| check(one.error_code, one.error_message, what))
    })
}
