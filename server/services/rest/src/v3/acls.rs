//! Searches, creates and deletes ACLs.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use corelog_client::nonblocking::Target;
use corelog_metadata::acl::{ANY, Operation, PatternFilter, PatternType, Permission, ResourceType};
use corelog_wire::messages::acls::{
    AclCreation, CreateAclsRequest, DeleteAclsFilter, DeleteAclsRequest, DescribeAclsRequest,
};
use corelog_wire::text::Str;
use serde::Deserialize;

use crate::admin::{ask, change};
use crate::call::{Call, Reply, choose, located, no_content};
use crate::error::{Result, bad_request, check, only};
use crate::json::{self, Object};
use crate::link;

/// A field of an ACL whose values have codes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Field {
    ResourceType,
    PatternType,
    Operation,
    Permission,
}

impl Field {
    fn name(self) -> &'static str {
        ["resource_type", "pattern_type", "operation", "permission"][self as usize]
    }

    /// The names and codes of an ACL's values, or of a filter's.
    pub(crate) fn values(self, is_filter: bool) -> Vec<(&'static str, i8)> {
        let mut values = match self {
            Field::ResourceType => {
                Vec::from_iter(ResourceType::ALL.iter().map(|v| (v.name(), v.code())))
            }
            Field::PatternType => {
                Vec::from_iter(PatternType::ALL.iter().map(|v| (v.name(), v.code())))
            }
            Field::Operation => Vec::from_iter(Operation::ALL.iter().map(|v| (v.name(), v.code()))),
            Field::Permission => {
                Vec::from_iter(Permission::ALL.iter().map(|v| (v.name(), v.code())))
            }
        };
        if is_filter {
            values.push(("ANY", ANY));
            if let Field::PatternType = self {
                values.push(("MATCH", PatternFilter::Match.code()));
            }
        }
        values
    }

    fn value_name(self, code: i8) -> &'static str {
        self.values(true)
            .into_iter()
            .find(|value| value.1 == code)
            .map_or("UNKNOWN", |value| value.0)
    }

    fn parse(self, text: &str) -> Result<i8> {
        let refusal = |names| bad_request(format!("`{}` must be {names}", self.name()));
        choose(text, &self.values(false)).map_err(refusal)
    }
}

/// An ACL, or a filter in which an empty text is any text. The order is Confluent's.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Acl {
    resource_type: i8,
    resource_name: Str,
    pattern_type: i8,
    principal: Str,
    host: Str,
    operation: i8,
    permission: i8,
}

impl Acl {
    /// The filter of the query. One that deletes must name each field that has a code.
    fn filter(call: &Call, deletes: bool) -> Result<Acl> {
        let code = |field: Field| match call.choice(field.name(), &field.values(true))? {
            None if deletes => Err(bad_request(format!("give `{}`; it may be ANY", field.name()))),
            code => Ok(code.unwrap_or(ANY)),
        };
        let text = |name| Str::from(call.text(name).unwrap_or_default());
        Ok(Acl {
            resource_type: code(Field::ResourceType)?,
            resource_name: text("resource_name"),
            pattern_type: code(Field::PatternType)?,
            principal: text("principal"),
            host: text("host"),
            operation: code(Field::Operation)?,
            permission: code(Field::Permission)?,
        })
    }

    fn wire_filter(&self) -> DeleteAclsFilter {
        let given = |text: &Str| Some(text.clone()).filter(|text| !text.is_empty());
        DeleteAclsFilter {
            resource_type_filter: self.resource_type,
            resource_name_filter: given(&self.resource_name),
            pattern_type_filter: self.pattern_type,
            principal_filter: given(&self.principal),
            host_filter: given(&self.host),
            operation: self.operation,
            permission_type: self.permission,
        }
    }

    fn fields(&self) -> [(&'static str, &str); 7] {
        let named = |field: Field, code| (field.name(), field.value_name(code));
        [
            named(Field::ResourceType, self.resource_type),
            ("resource_name", &self.resource_name),
            named(Field::PatternType, self.pattern_type),
            ("principal", &self.principal),
            ("host", &self.host),
            named(Field::Operation, self.operation),
            named(Field::Permission, self.permission),
        ]
    }

    fn url(&self, call: &Call) -> String {
        link::with_query(&call.cluster().url_of("acls"), self.fields().into_iter())
    }

    fn describe(&self, call: &Call) -> Object {
        let object = Object::new()
            .with("kind", "KafkaAcl")
            .with_object("metadata", Object::new().with("self", self.url(call)))
            .with("cluster_id", call.path("cluster_id"));
        self.fields().into_iter().fold(object, |object, (name, value)| object.with(name, value))
    }
}

pub(crate) async fn search(call: Call) -> Reply {
    let filter = Acl::filter(&call, false)?;
    let wire = filter.wire_filter();
    let request = DescribeAclsRequest {
        resource_type_filter: wire.resource_type_filter,
        resource_name_filter: wire.resource_name_filter,
        pattern_type_filter: wire.pattern_type_filter,
        principal_filter: wire.principal_filter,
        host_filter: wire.host_filter,
        operation: wire.operation,
        permission_type: wire.permission_type,
    };
    let found = ask(call.client(), Target::Any, &request, |found| found.error_code).await?;
    check(found.error_code, found.error_message.as_deref(), "ACLs cannot be described")?;
    let mut acls = Vec::from_iter(found.resources.iter().flat_map(|resource| {
        resource.acls.iter().map(|acl| Acl {
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            pattern_type: resource.pattern_type,
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation: acl.operation,
            permission: acl.permission_type,
        })
    }));
    acls.sort();
    call.ok(link::list(
        "KafkaAclList",
        &filter.url(&call),
        acls.iter().map(|acl| acl.describe(&call)),
    )?)
}

pub(crate) async fn delete(call: Call) -> Reply {
    let filter = Acl::filter(&call, true)?;
    call.check_parameters(&filter.fields().map(|field| field.0))?;
    let request = DeleteAclsRequest { filters: vec![filter.wire_filter()] };
    let result = only(change(call.client(), Target::Controller, &request).await?.filter_results)?;
    check(result.error_code, result.error_message.as_deref(), "ACLs cannot be deleted")?;
    let mut acls = Vec::new();
    for acl in result.matching_acls {
        check(acl.error_code, acl.error_message.as_deref(), "an ACL cannot be deleted")?;
        acls.push(Acl {
            resource_type: acl.resource_type,
            resource_name: acl.resource_name,
            pattern_type: acl.pattern_type,
            principal: acl.principal,
            host: acl.host,
            operation: acl.operation,
            permission: acl.permission_type,
        });
    }
    acls.sort();
    let data = json::array(acls.iter().map(|acl| acl.describe(&call)))?;
    call.ok(Object::new().with_json("data", &data))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Creation {
    resource_type: String,
    resource_name: String,
    pattern_type: String,
    principal: String,
    host: String,
    operation: String,
    permission: String,
}

impl Creation {
    fn checked(self) -> Result<Acl> {
        Ok(Acl {
            resource_type: Field::ResourceType.parse(&self.resource_type)?,
            resource_name: self.resource_name.into(),
            pattern_type: Field::PatternType.parse(&self.pattern_type)?,
            principal: self.principal.into(),
            host: self.host.into(),
            operation: Field::Operation.parse(&self.operation)?,
            permission: Field::Permission.parse(&self.permission)?,
        })
    }
}

pub(crate) async fn create(call: Call) -> Reply {
    let acls = [call.body::<Creation>().await?.checked()?];
    create_all(&call, &acls).await?;
    Ok(located(StatusCode::CREATED.into_response(), &acls[0].url(&call)))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Batch {
    data: Vec<Creation>,
}

pub(crate) async fn create_batch(call: Call) -> Reply {
    let creations = call.body::<Batch>().await?.data;
    let acls = creations.into_iter().map(Creation::checked).collect::<Result<Vec<_>>>()?;
    create_all(&call, &acls).await?;
    Ok(no_content())
}

async fn create_all(call: &Call, acls: &[Acl]) -> Result<()> {
    let creations = Vec::from_iter(acls.iter().map(|acl| AclCreation {
        resource_type: acl.resource_type,
        resource_name: acl.resource_name.clone(),
        resource_pattern_type: acl.pattern_type,
        principal: acl.principal.clone(),
        host: acl.host.clone(),
        operation: acl.operation,
        permission_type: acl.permission,
    }));
    let response =
        change(call.client(), Target::Controller, &CreateAclsRequest { creations }).await?;
    response.results.iter().zip(1..).try_for_each(|(result, number)| {
        let what = format!("ACL {number} of {} cannot be created", acls.len());
        check(result.error_code, result.error_message.as_deref(), what)
    })
}
