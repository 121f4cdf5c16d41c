//! DescribeAcls, CreateAcls and DeleteAcls. Without an authorizer all three fail with
//! SECURITY_DISABLED: MirrorMaker and consoles go on after this error, and after no other.

use std::collections::BTreeMap;

use corelog_config::broker::Config;
use corelog_core::acl::{
    ANY, Acl, AclFilter, Operation, PatternFilter, PatternType, Permission, ResourceType,
};
use corelog_core::metadata::security::{SecurityCommand, SecurityOutcome};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::acls::{
    AclCreation, AclCreationResult, AclDescription, CreateAclsRequest, CreateAclsResponse,
    DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsRequest,
    DeleteAclsResponse, DescribeAclsRequest, DescribeAclsResource, DescribeAclsResponse,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::cost::{ADMIN_ELEMENTS, Cost, ElementLimit};
use crate::forwarding::refusals::Refuse;
use crate::security_changes::{ACL_MEMORY, Change, Context, apply};
use crate::translate::{self, ApiError, invalid_request};

/// Refuses a request about ACLs on a node that does not enforce them.
pub(crate) fn check_authorizer(config: &Config) -> Result<(), ApiError> {
    let why = Str::from_static("There is no authorizer; set authorizer.class.name to use ACLs.");
    match config.security.authorizer {
        Some(_) => Ok(()),
        None => Err(ApiError { code: ErrorCode::SecurityDisabled, message: Some(why) }),
    }
}

fn code<T>(field: &str, code: i8, parse: fn(i8) -> Option<T>) -> Result<T, ApiError> {
    let why = || invalid_request(format!("The {field} {code} is not valid here; correct it."));
    parse(code).ok_or_else(why)
}

fn code_or_any<T>(field: &str, of: i8, parse: fn(i8) -> Option<T>) -> Result<Option<T>, ApiError> {
    (of != ANY).then(|| code(field, of, parse)).transpose()
}

fn acl(creation: &AclCreation) -> Result<Acl, ApiError> {
    Ok(Acl {
        resource_type: code("resource type", creation.resource_type, ResourceType::from_code)?,
        resource_name: creation.resource_name.to_string(),
        pattern_type: code("pattern type", creation.resource_pattern_type, PatternType::from_code)?,
        principal: creation.principal.to_string(),
        host: creation.host.to_string(),
        operation: code("operation", creation.operation, Operation::from_code)?,
        permission: code("permission type", creation.permission_type, Permission::from_code)?,
    })
}

fn filter(sent: &DeleteAclsFilter) -> Result<AclFilter, ApiError> {
    let text = |text: &Option<Str>| text.as_deref().map(str::to_owned);
    let resource_type = sent.resource_type_filter;
    Ok(AclFilter {
        resource_type: code_or_any("resource type", resource_type, ResourceType::from_code)?,
        resource_name: text(&sent.resource_name_filter),
        pattern: code("pattern type", sent.pattern_type_filter, PatternFilter::from_code)?,
        principal: text(&sent.principal_filter),
        host: text(&sent.host_filter),
        operation: code_or_any("operation", sent.operation, Operation::from_code)?,
        permission: code_or_any("permission type", sent.permission_type, Permission::from_code)?,
    })
}

/// The filter of a request, on a node with an authorizer.
pub(crate) fn described(
    sent: &DescribeAclsRequest,
    config: &Config,
) -> Result<AclFilter, ApiError> {
    check_authorizer(config)?;
    filter(&DeleteAclsFilter {
        resource_type_filter: sent.resource_type_filter,
        resource_name_filter: sent.resource_name_filter.clone(),
        pattern_type_filter: sent.pattern_type_filter,
        principal_filter: sent.principal_filter.clone(),
        host_filter: sent.host_filter.clone(),
        operation: sent.operation,
        permission_type: sent.permission_type,
    })
}

/// ACLs by their patterns.
#[derive(Default)]
pub(crate) struct Listing<'a>(BTreeMap<(i8, &'a str, i8), Vec<AclDescription>>);

impl<'a> Listing<'a> {
    pub(crate) fn add(&mut self, acl: &'a Acl) {
        let pattern = (acl.resource_type.code(), &*acl.resource_name, acl.pattern_type.code());
        self.0.entry(pattern).or_default().push(AclDescription {
            principal: acl.principal.as_str().into(),
            host: acl.host.as_str().into(),
            operation: acl.operation.code(),
            permission_type: acl.permission.code(),
        });
    }

    pub(crate) fn response(self) -> DescribeAclsResponse {
        let resources = self.0.into_iter().map(|((resource_type, name, pattern_type), acls)| {
            DescribeAclsResource { resource_type, resource_name: name.into(), pattern_type, acls }
        });
        let (resources, error_message) = (resources.collect(), Some(Str::new()));
        DescribeAclsResponse { resources, error_message, ..Default::default() }
    }
}

impl Refuse for DescribeAclsRequest {
    fn refuse(self, error: ApiError) -> DescribeAclsResponse {
        let (error_code, error_message) = (error.code, error.message);
        DescribeAclsResponse { error_code, error_message, ..Default::default() }
    }
}

impl Handler for DescribeAclsRequest {
    const DENIAL: Option<Denial<Self>> = Denial::of_cluster(|request, _, why| request.refuse(why));

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let filter = match described(&self, &call.broker.config) {
            Ok(filter) => filter,
            Err(error) => return call.respond(self.refuse(error)).await,
        };
        let image = call.broker.image();
        let measure = move || {
            let texts = |acl: &Acl| acl.resource_name.len() + acl.principal.len() + acl.host.len();
            let sizes =
                image.acls().matching(&filter).map(|acl| ACL_MEMORY + 2 * texts(acl) as u64);
            (sizes.sum::<u64>(), image, filter)
        };
        let (mut call, (bytes, image, filter)) = call.offload(measure).await;
        call.grow(bytes).await;
        call.respond_offloaded(move || {
            let mut listing = Listing::default();
            image.acls().matching(&filter).for_each(|acl| listing.add(acl));
            listing.response()
        })
        .await
    }
}

impl Refuse for CreateAclsRequest {
    fn refuse(self, error: ApiError) -> CreateAclsResponse {
        let result = AclCreationResult { error_code: error.code, error_message: error.message };
        CreateAclsResponse { results: vec![result; self.creations.len()], throttle_time_ms: 0 }
    }
}

impl Change for CreateAclsRequest {
    fn command(&self, cx: &Context) -> Result<SecurityCommand, ApiError> {
        check_authorizer(&cx.config)?;
        Ok(SecurityCommand::CreateAcls(self.creations.iter().flat_map(acl).collect(), cx.random))
    }

    fn response(&self, _: &Context, outcome: SecurityOutcome) -> CreateAclsResponse {
        let SecurityOutcome::AclsCreated(decided) = outcome else { unreachable!("{outcome:?}") };
        let mut decided = decided.into_iter();
        let results = self.creations.iter().map(|creation| {
            let created = acl(creation).and_then(|_| {
                let result = decided.next().expect("each valid ACL has a result");
                result.map_err(|why| translate::security::refused(&why))
            });
            let (error_code, message) = ApiError::fields(created.err());
            AclCreationResult { error_code, error_message: Some(message.unwrap_or_default()) }
        });
        CreateAclsResponse { results: results.collect(), throttle_time_ms: 0 }
    }
}

impl Handler for CreateAclsRequest {
    const COST: Cost<Self> = Cost { per_element: 2048, ..Cost::DEFAULT };
    const DENIAL: Option<Denial<Self>> = Denial::of_cluster(|request, _, why| request.refuse(why));
    const ELEMENTS: Option<ElementLimit<Self>> = Some(ElementLimit {
        max: |_| ADMIN_ELEMENTS,
        code: ErrorCode::PolicyViolation,
        refuse: |request, _, error| request.refuse(error),
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        apply(self, call).await
    }
}

impl Change for DeleteAclsRequest {
    fn command(&self, cx: &Context) -> Result<SecurityCommand, ApiError> {
        check_authorizer(&cx.config)?;
        Ok(SecurityCommand::DeleteAcls(self.filters.iter().flat_map(filter).collect()))
    }

    fn response(&self, _: &Context, outcome: SecurityOutcome) -> DeleteAclsResponse {
        let SecurityOutcome::AclsDeleted(decided) = outcome else { unreachable!("{outcome:?}") };
        let mut decided = decided.into_iter();
        let deleted = |acl: Acl| DeleteAclsMatchingAcl {
            resource_type: acl.resource_type.code(),
            resource_name: acl.resource_name.into(),
            pattern_type: acl.pattern_type.code(),
            principal: acl.principal.into(),
            host: acl.host.into(),
            operation: acl.operation.code(),
            permission_type: acl.permission.code(),
            ..Default::default()
        };
        let results = self.filters.iter().map(|sent| {
            let error = filter(sent).err();
            let acls = if error.is_none() { decided.next() } else { None };
            let matching_acls = acls.into_iter().flatten().map(deleted).collect();
            let (error_code, error_message) = ApiError::fields(error);
            DeleteAclsFilterResult { error_code, error_message, matching_acls }
        });
        DeleteAclsResponse { filter_results: results.collect(), throttle_time_ms: 0 }
    }
}

impl Handler for DeleteAclsRequest {
    const DENIAL: Option<Denial<Self>> = Denial::of_cluster(|request, _, why| request.refuse(why));
    const ELEMENTS: Option<ElementLimit<Self>> = Some(ElementLimit {
        max: |_| ADMIN_ELEMENTS,
        code: ErrorCode::PolicyViolation,
        refuse: |request, _, error| request.refuse(error),
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        apply(self, call).await
    }
}
