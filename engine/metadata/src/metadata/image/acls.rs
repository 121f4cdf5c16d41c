//! The record of an ACL.

use crate::acl::{Acl, AclId, Operation, PatternType, Permission, ResourceType};
use crate::metadata::record::{AnyRecord, Record, Value};

/// The host of an ALLOW that cannot be understood. No client has this address.
const NO_HOST: &str = "unknown-codes";

/// The ACL of a record. Unknown codes fail closed: such a DENY covers every operation or every
/// name with its prefix, and such an ALLOW grants nothing but still counts as an ACL of its
/// resources. `None` for an unknown type of resource, which no request can name.
pub(super) fn parse(record: &AnyRecord) -> Option<(AclId, Acl)> {
    let code = |name| record.int(name) as i8;
    let Value::Uuid(id) = record.get("id") else { return None };
    let pattern_type = PatternType::from_code(code("pattern_type"));
    let operation = Operation::from_code(code("operation"));
    let permission = Permission::from_code(code("permission_type")).unwrap_or(Permission::Deny);
    let is_void = permission == Permission::Allow && pattern_type.zip(operation).is_none();
    let name = record.text("resource_name");
    let widest =
        if name == crate::acl::WILDCARD { PatternType::Literal } else { PatternType::Prefixed };
    let acl = Acl {
        resource_type: ResourceType::from_code(code("resource_type"))?,
        resource_name: name.to_owned(),
        pattern_type: pattern_type.unwrap_or(widest),
        principal: record.text("principal").to_owned(),
        host: if is_void { NO_HOST } else { record.text("host") }.to_owned(),
        operation: operation.unwrap_or(Operation::All),
        permission,
    };
    Some((*id, acl))
}

/// Kafka's `AccessControlEntryRecord`.
#[must_use]
pub fn acl_record(id: AclId, acl: &Acl) -> Record {
    let fields = vec![
        ("id", Value::Uuid(id)),
        ("resource_type", Value::Int(acl.resource_type.code().into())),
        ("resource_name", Value::Text(acl.resource_name.clone())),
        ("pattern_type", Value::Int(acl.pattern_type.code().into())),
        ("principal", Value::Text(acl.principal.clone())),
        ("host", Value::Text(acl.host.clone())),
        ("operation", Value::Int(acl.operation.code().into())),
        ("permission_type", Value::Int(acl.permission.code().into())),
    ];
    Record::of_type("access_control_entry", fields)
}
