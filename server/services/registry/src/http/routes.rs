//! The table of routes, from which the OpenAPI document is made too.
//!
//! Matching is ours, because any route may follow `/contexts/{context}` or end with a slash.

use percent_encoding::percent_decode_str;

use crate::error::{Code, Result};
use crate::subject::DEFAULT_CONTEXT;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Root,
    Ready,
    OpenApi,
    ClusterId,
    ServerVersion,
    Deployment,
    Types,
    Schemas,
    SchemaById,
    TextById,
    SubjectsOfId,
    VersionsOfId,
    SchemaByGuid,
    IdsOfGuid,
    Subjects,
    LookUp,
    DeleteSubject,
    ByMetadata,
    Versions,
    Register,
    Version,
    DeleteVersion,
    TextOfVersion,
    ReferencedBy,
    Test,
    Config,
    SetConfig,
    DeleteConfig,
    Mode,
    SetMode,
    DeleteMode,
    Contexts,
    DeleteContext,
    HighestIds,
    Associations,
}

#[derive(Debug)]
pub(super) struct Route {
    pub(super) method: &'static str,
    pub(super) path: &'static str,
    pub(super) action: Action,
    /// The names of the query's parameters.
    pub(super) query: &'static str,
    /// The request's and the response's schemas in `openapi.json`.
    pub(super) body: &'static str,
    pub(super) response: &'static str,
    pub(super) summary: &'static str,
}

macro_rules! routes {
    ($($method:ident $path:literal $action:ident($query:literal $($body:ident)?)
        -> $response:ident $summary:literal;)*) => {
        &[$(Route {
            method: stringify!($method),
            path: $path,
            action: Action::$action,
            query: $query,
            body: concat!("" $(, stringify!($body))?),
            response: stringify!($response),
            summary: $summary,
        }),*]
    };
}

pub(super) const ROUTES: &[Route] = routes! {
    GET "/schemas/ids/{id}" SchemaById("subject format referenceFormat fetchMaxId") -> Schema
        "Get the schema with an id";
    GET "/schemas/ids/{id}/schema" TextById("subject format") -> Text
        "Get the text of the schema with an id";
    GET "/schemas/ids/{id}/subjects" SubjectsOfId("subject deleted offset limit") -> Names
        "List the subjects that have a schema";
    GET "/schemas/ids/{id}/versions" VersionsOfId("subject deleted offset limit") -> Places
        "List the versions that have a schema";
    GET "/schemas/guids/{guid}" SchemaByGuid("format") -> Schema "Get the schema with a GUID";
    GET "/schemas/guids/{guid}/ids" IdsOfGuid("") -> ContextIds "List the ids of a GUID";
    GET "/schemas/types" Types("") -> Names "List the schema types";
    GET "/schemas" Schemas("subjectPrefix aliases deleted latestOnly ruleType offset limit")
        -> Versions "List versions with their schemas";
    GET "/subjects" Subjects("subjectPrefix deleted deletedOnly offset limit") -> Names
        "List the subjects";
    POST "/subjects/{subject}" LookUp("normalize format deleted" SchemaRequest) -> Version
        "Find the version that has a schema";
    DELETE "/subjects/{subject}" DeleteSubject("permanent") -> Numbers "Delete a subject";
    GET "/subjects/{subject}/metadata" ByMetadata("key value format deleted") -> Version
        "Get the latest version with these metadata properties";
    GET "/subjects/{subject}/versions"
        Versions("deleted deletedOnly deletedAsNegative offset limit") -> Numbers
        "List a subject's versions";
    POST "/subjects/{subject}/versions" Register("normalize format force" SchemaRequest)
        -> Version "Register a schema";
    GET "/subjects/{subject}/versions/{version}" Version("format referenceFormat deleted")
        -> Version "Get a version";
    DELETE "/subjects/{subject}/versions/{version}" DeleteVersion("permanent") -> Number
        "Delete a version";
    GET "/subjects/{subject}/versions/{version}/schema" TextOfVersion("format deleted") -> Text
        "Get the text of a version's schema";
    GET "/subjects/{subject}/versions/{version}/referencedby" ReferencedBy("deleted offset limit")
        -> Numbers "List the ids of the schemas that refer to a version";
    POST "/compatibility/subjects/{subject}/versions" Test("normalize verbose" SchemaRequest)
        -> Verdict "Check a schema as a registration would";
    POST "/compatibility/subjects/{subject}/versions/{version}"
        Test("normalize verbose" SchemaRequest) -> Verdict "Check a schema against one version";
    GET "/config" Config("defaultToGlobal") -> Config "Get the registry's config";
    PUT "/config" SetConfig("" ConfigUpdate) -> Config "Change the registry's config";
    DELETE "/config" DeleteConfig("") -> Config "Reset the registry's config";
    GET "/config/{subject}" Config("defaultToGlobal") -> Config
        "Get the config of a subject or a context";
    PUT "/config/{subject}" SetConfig("" ConfigUpdate) -> Config
        "Change the config of a subject or a context";
    DELETE "/config/{subject}" DeleteConfig("") -> Config
        "Delete the config of a subject or a context";
    GET "/mode" Mode("defaultToGlobal") -> Mode "Get the registry's mode";
    PUT "/mode" SetMode("force" ModeUpdate) -> Mode "Set the registry's mode";
    DELETE "/mode" DeleteMode("recursive") -> Mode "Reset the registry's mode";
    GET "/mode/{subject}" Mode("defaultToGlobal") -> Mode "Get the mode of a subject or a context";
    PUT "/mode/{subject}" SetMode("force" ModeUpdate) -> Mode
        "Set the mode of a subject or a context";
    DELETE "/mode/{subject}" DeleteMode("recursive") -> Mode
        "Delete the mode of a subject or a context";
    GET "/contexts" Contexts("contextPrefix offset limit") -> Names "List the contexts";
    DELETE "/contexts/{context}" DeleteContext("") -> Nothing "Delete an empty context";
    GET "/associations/subjects/{subject}" Associations("") -> Associations
        "List a subject's associations; there are none";
    GET "/associations/resources/{resource}" Associations("") -> Associations
        "List a resource's associations; there are none";
    GET "/associations/resources/{resource}/{name}" Associations("") -> Associations
        "List the associations of a resource in a namespace; there are none";
    GET "/" Root("") -> Object "Check that the registry responds";
    POST "/" Root("") -> Object "Check that the registry responds";
    GET "/status/ready" Ready("") -> Object "Check that the registry has read its topic";
    GET "/v1/metadata/id" ClusterId("") -> Object "Get the id of the Kafka cluster";
    GET "/v1/metadata/version" ServerVersion("") -> Object "Get Corelog's version";
    GET "/v1/metadata/deployment" Deployment("") -> Object "Get the deployment's attributes";
    GET "/v1/metadata/highest-ids" HighestIds("") -> Object
        "Get the highest id that each context has used, also for a schema that is gone";
    GET "/openapi.json" OpenApi("") -> Object "Get this document";
};

/// A request's path, decoded.
#[derive(Debug)]
pub(super) struct Path {
    /// From `/contexts/{context}/...`.
    pub(super) context: Option<String>,
    segments: Vec<String>,
}

impl Path {
    pub(super) fn parse(path: &str) -> Result<Path> {
        let decoded = path.split('/').filter(|segment| !segment.is_empty()).map(|segment| {
            let text = percent_decode_str(segment).decode_utf8().map(String::from);
            text.map_err(|_| Code::BadRequest.error("The path is not percent-encoded UTF-8."))
        });
        let mut segments = decoded.collect::<Result<Vec<_>>>()?;
        let mut context = None;
        if segments.len() > 2 && segments[0] == "contexts" {
            context = Some(context_name(&segments[1])?);
            segments.drain(..2);
        }
        Ok(Path { context, segments })
    }

    /// The routes with this path, one for each method.
    pub(super) fn routes(&self) -> impl Iterator<Item = &'static Route> {
        ROUTES.iter().filter(|route| {
            let mut parts = parts(route);
            let mut is_next = |segment: &String| {
                parts.next().is_some_and(|part| part.starts_with('{') || part == segment)
            };
            self.segments.iter().all(&mut is_next) && parts.next().is_none()
        })
    }

    /// The segment in the place of a parameter such as `{id}`.
    pub(super) fn parameter(&self, route: &Route, name: &str) -> Option<&str> {
        parts(route).position(|part| part == name).map(|at| self.segments[at].as_str())
    }

    /// The feature of Confluent's registry that this path belongs to, if Corelog lacks it.
    pub(super) fn unsupported(&self) -> Option<&'static str> {
        match &Vec::from_iter(self.segments.iter().map(String::as_str))[..] {
            ["exporters", ..] => Some("exporters; use 'corelog schema export' and 'import'"),
            ["dek-registry", ..] => Some("the registry of encryption keys"),
            ["subjects", _, "versions", _, "tags"] => Some("changing a schema's tags"),
            [first, ..] if first.starts_with("associations") => Some("associations"),
            _ => None,
        }
    }
}

pub(super) fn parts(route: &Route) -> impl Iterator<Item = &'static str> + use<> {
    route.path.split('/').filter(|part| !part.is_empty())
}

/// `.name` for `name`, `.name` and `:.name:`.
pub(super) fn context_name(text: &str) -> Result<String> {
    let name = text.strip_prefix(':').unwrap_or(text);
    let name = name.strip_suffix(':').unwrap_or(name);
    if name.contains(':') {
        return Code::BadRequest.refuse(format!("The context's name '{name}' has a colon."));
    }
    Ok(if name.starts_with('.') { name.to_owned() } else { format!("{DEFAULT_CONTEXT}{name}") })
}
