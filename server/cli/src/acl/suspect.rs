//! ACLs that a broker stores, but that do not match what their author meant.

use corelog_core::acl::{
    Acl, GROUP_PREFIX, HostRange, PatternType, ResourceType, WILDCARD, host_text,
};
use corelog_core::metadata::name::{self as topic_name, NameFault};

use crate::output::counted;
use crate::{names, progress};

/// The first part of an ACL that is probably a mistake, and why.
pub(crate) fn reason(acl: &Acl) -> Option<String> {
    let parts = [
        ("principal", &acl.principal, of_user_or_group(&acl.principal)),
        ("resource", &acl.resource_name, of_resource(acl)),
        ("host", &acl.host, of_host(&acl.host)),
    ];
    parts.into_iter().find_map(|(part, text, flaw)| Some(format!("{part} {text:?}: {}", flaw?)))
}

/// Whether no request can match a suspect ACL. Users and groups may have any name, and plug-ins of
/// Kafka add types of principals.
pub(super) fn is_certain(acl: &Acl) -> bool {
    let has_wrong_type = |name: &str| names::has_type(name) && !name.starts_with("User:");
    let name = &acl.resource_name;
    let is_checkable = match acl.resource_type {
        ResourceType::Topic => true,
        ResourceType::User => !name.contains(':') || has_wrong_type(name),
        _ => false,
    };
    acl.principal == "User:"
        || has_wrong_type(&acl.principal)
        || of_host(&acl.host).is_some()
        || (is_checkable && of_resource(acl).is_some())
}

/// Warns if some of these ACLs are suspect.
pub(super) fn warn(acls: &[Acl]) {
    let count = acls.iter().filter_map(reason).count();
    if count > 0 {
        progress::warn(format_args!(
            "{} may never match; see `corelog acl list --suspect`, add the intended \
             ACLs, and run `corelog acl remove --suspect`",
            counted(count, "ACL")
        ));
    }
}

fn of_user_or_group(principal: &str) -> Option<String> {
    match principal.split_once(':') {
        Some(("Group", WILDCARD)) => Some("only `User:*` stands for everybody".to_owned()),
        Some(("Group", name)) => names::flaw(name).map(str::to_owned),
        Some((kind, name)) if kind.eq_ignore_ascii_case("group") => {
            Some(format!("groups have the type `Group`, so write `{GROUP_PREFIX}{name}`"))
        }
        _ => of_principal(principal),
    }
}

fn of_principal(principal: &str) -> Option<String> {
    let name = match principal.split_once(':') {
        Some(("User", name)) => return names::user_flaw(name).map(str::to_owned),
        Some((_, name)) if names::has_type(principal) => name,
        _ => principal,
    };
    Some(format!("clients have the type `User`, so write `User:{name}`"))
}

fn of_resource(acl: &Acl) -> Option<String> {
    let (name, is_prefix) = (acl.resource_name.as_str(), acl.pattern_type == PatternType::Prefixed);
    match acl.resource_type {
        _ if name == WILDCARD && !is_prefix => None,
        _ if name.ends_with('*') => Some("use `*` alone, or --prefixed and a prefix".to_owned()),
        // A broker authorizes a token's owner by its whole principal.
        ResourceType::User if is_prefix && "User:".starts_with(name) => None,
        ResourceType::User => of_principal(name),
        kind => names::flaw(name).map(str::to_owned).or_else(|| {
            // The registry's imports and contexts are topic resources too.
            let is_subject = name.contains('/') || name.starts_with(":.");
            let is_topic = kind == ResourceType::Topic && !is_subject;
            let fault = topic_name::check(name).err().filter(|_| is_topic)?;
            let exception = "for a registry's subject the ACL works, and --verbatim adds it";
            (!is_prefix || fault != NameFault::Dots).then(|| format!("{fault} ({exception})"))
        }),
    }
}

fn of_host(host: &str) -> Option<String> {
    match host.parse().map(host_text) {
        Ok(text) => (text != host).then(|| format!("brokers write this address as {text}")),
        Err(_) if host == WILDCARD || HostRange::parse(host).is_some() => None,
        Err(_) => Some("expected an IP address, or a range such as 10.0.0.0/8".to_owned()),
    }
}
