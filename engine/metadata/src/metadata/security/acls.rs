//! Decides CreateAcls and DeleteAcls.

use std::collections::BTreeSet;

use crate::acl::{Acl, AclFilter, AclId, CLUSTER, HOST_RANGES_SINCE, HostRange, ResourceType};
use crate::metadata::image::{Image, acl_record};
use crate::metadata::record::{MAX_STRING, Record, Value};
use crate::metadata::registration::NO_AUTHORIZER;
use crate::metadata::security::refusal::SecurityRefusal::{self, InvalidAcl, Limit};

/// ACLs that one request may create or delete, as in Kafka.
const PER_REQUEST: usize = if cfg!(test) { 10 } else { 10_000 };
/// ACLs of a cluster.
const MAX_ACLS: usize = if cfg!(test) { 15 } else { 1_000_000 };
/// Comparisons of a filter with an ACL in one request, which take about 0.1 s.
const COMPARISONS: usize = if cfg!(test) { 100 } else { 5_000_000 };
/// Bytes of the texts in one response, where each filter lists all ACLs that it selects.
const LISTED_BYTES: usize = 16 << 20;

const SPLIT: &str = "split the request";

type Created = (Vec<Record>, Vec<Result<(), SecurityRefusal>>);

pub(super) fn create(
    image: &Image,
    all: &[Acl],
    random: AclId,
) -> Result<Created, SecurityRefusal> {
    check_authorizers(image)?;
    let mut ids = (0..).map(|step| u128::from_be_bytes(random).wrapping_add(step).to_be_bytes());
    let (mut records, mut new) = (Vec::new(), BTreeSet::new());
    let results = all.iter().map(|acl| {
        check(acl)?;
        check_host(image, &acl.host)?;
        if !image.acls().contains(acl) && !new.contains(acl) {
            if image.acls().len() + new.len() >= MAX_ACLS {
                return Err(Limit(MAX_ACLS, "ACLs", "replace some by prefixed ones"));
            }
            let id = ids.find(|id| !image.has_acl_id(*id)).expect("the ids have no end");
            records.push(acl_record(id, acl));
            new.insert(acl);
        }
        Ok(())
    });
    let results = results.collect();
    match records.len() {
        ..=PER_REQUEST => Ok((records, results)),
        _ => Err(Limit(PER_REQUEST, "new ACLs in a request", SPLIT)),
    }
}

/// The first ACL would end every broker without an authorizer, even one that is fenced.
fn check_authorizers(image: &Image) -> Result<(), SecurityRefusal> {
    let brokers = image.brokers();
    let mut open =
        brokers.filter(|one| one.features.iter().any(|(name, _)| **name == *NO_AUTHORIZER));
    match open.next().filter(|_| !image.has_acls()) {
        Some(first) => Err(SecurityRefusal::NoAuthorizer(first.id, open.count())),
        None => Ok(()),
    }
}

fn check(acl: &Acl) -> Result<(), SecurityRefusal> {
    let texts = [&acl.resource_name, &acl.principal, &acl.host];
    Err(InvalidAcl(if acl.resource_type == ResourceType::Cluster && acl.resource_name != CLUSTER {
        "the cluster has only one resource name; use kafka-cluster"
    } else if acl.resource_name.is_empty() {
        "the resource name is empty; give a name, a prefix, or * for all"
    } else if !acl.principal.contains(':') {
        "the principal has no type; write it as User:name"
    } else if texts.iter().any(|text| text.len() > MAX_STRING) {
        "the resource name, principal or host has more than 32767 bytes; shorten it"
    } else {
        return Ok(());
    }))
}

fn check_host(image: &Image, host: &str) -> Result<(), SecurityRefusal> {
    if host.is_empty() {
        Err(InvalidAcl("the host is empty; give an address, a CIDR range, or * for all"))
    } else if !host.contains('/') {
        Ok(())
    } else if image.metadata_version() < Some(HOST_RANGES_SINCE) {
        Err(SecurityRefusal::MetadataVersion(HOST_RANGES_SINCE))
    } else {
        let why = "the host is no CIDR range; write it as 10.1.0.0/16 or 2001:db8::/32";
        HostRange::parse(host).map(drop).ok_or(InvalidAcl(why))
    }
}

pub(super) fn delete(
    image: &Image,
    filters: &[AclFilter],
) -> Result<(Vec<Record>, Vec<Vec<Acl>>), SecurityRefusal> {
    let (mut ids, mut results) = (BTreeSet::new(), Vec::new());
    let (mut comparisons, mut bytes) = (0, 0);
    for filter in filters {
        let mut selected = Vec::new();
        for (acl, id) in image.acls().candidates(filter) {
            comparisons += 1;
            if filter.matches(acl) {
                ids.insert(*id);
                bytes += size_of::<Acl>() + acl.resource_name.len();
                bytes += acl.principal.len() + acl.host.len();
                selected.push(acl.clone());
            }
            if ids.len() > PER_REQUEST {
                return Err(SecurityRefusal::TooManyDeletions(PER_REQUEST));
            } else if comparisons > COMPARISONS {
                let remedy = "send fewer filters, or give each a principal or an exact name";
                return Err(Limit(COMPARISONS, "comparisons of a filter with an ACL", remedy));
            } else if bytes > LISTED_BYTES {
                return Err(Limit(LISTED_BYTES, "bytes of deleted ACLs in a response", SPLIT));
            }
        }
        results.push(selected);
    }
    let removal =
        |id| Record::of_type("remove_access_control_entry", vec![("id", Value::Uuid(id))]);
    Ok((ids.into_iter().map(removal).collect(), results))
}
