//! The OpenAPI document of the routes.

use serde_json::{Map, Value, json};

use super::route::Route;
use super::shapes::{Schemas, fields};
use crate::media::{self, V2_FORMATS};

pub(super) const PATH: &str = "/openapi.json";

pub(super) fn document(routes: &[Route]) -> Value {
    let (mut schemas, mut paths) = (Schemas::default(), json!({}));
    for route in routes {
        paths[route.path()][route.method().to_ascii_lowercase()] = operation(route, &mut schemas);
    }
    let itself = json!({"description": "OK", "content": content(&[media::JSON], &json!({}))});
    let error = reply("An error", &[media::JSON], &schemas.of("Error"));
    let responses = json!({"200": itself, "default": error});
    paths[PATH]["get"] = json!({"summary": "Get this document", "responses": responses});
    json!({
        "openapi": "3.1.0",
        "info": {"title": "Corelog REST proxy", "version": env!("CARGO_PKG_VERSION")},
        "paths": paths,
        "security": [{}, {"basic": []}, {"bearer": []}],
        "components": {
            "schemas": schemas.0,
            "securitySchemes": {
                "basic": {"type": "http", "scheme": "basic"},
                "bearer": {"type": "http", "scheme": "bearer"},
            },
        },
    })
}

fn operation(route: &Route, schemas: &mut Schemas) -> Value {
    let path = route.path();
    let is_v3 = path.starts_with("/v3/");
    let usual = if is_v3 { vec![media::JSON] } else { vec![media::V2, media::JSON] };
    let embedded = V2_FORMATS.map(|format| format.2);
    let mut parameters = parameters(route, schemas);
    let mut responses = Map::new();
    for text in route.replies.split(' ') {
        let (status, kind) = text.split_once(':').unwrap_or((text, ""));
        let response = match kind {
            "" => json!({"description": "Done"}),
            "Produced" if status == "403" => {
                reply("The records are denied", &usual, &schemas.of("Produced|Error"))
            }
            "[Consumed]" => reply("OK", &[&embedded[..], &usual].concat(), &schemas.of(kind)),
            "Page" => {
                let id = json!({"type": "string"});
                parameters.push(json!({"name": "Last-Event-ID", "in": "header", "schema": id}));
                let mut page = reply("A page, or events", &[media::JSON], &schemas.of(kind));
                page["content"][media::EVENT_STREAM] = json!({});
                page
            }
            "Receipt|Error" => {
                let mut lines = reply("A line for each record", &usual, &schemas.of(kind));
                lines["content"][media::TEXT] = json!({"example": ""});
                lines
            }
            _ => reply("OK", &usual, &schemas.of(kind)),
        };
        responses.insert(status.to_owned(), response);
    }
    for (statuses, what) in [("4XX", "The request is refused"), ("5XX", "The cluster has failed")] {
        responses.insert(statuses.to_owned(), reply(what, &usual, &schemas.of("Error")));
    }
    let name = format!("{} {path}", route.method()).to_ascii_lowercase().replace("/-", "/all");
    let words = name.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let mut operation = json!({
        "operationId": Vec::from_iter(words).join("_"),
        "summary": route.summary,
        "tags": [if is_v3 { "v3" } else { "v2" }],
        "parameters": parameters,
        "responses": responses,
    });
    if !route.body.is_empty() {
        let types = if route.body == "Records" { &embedded[..] } else { &usual };
        let kind = route.body.strip_suffix('?').map(|kind| format!("{kind}|null"));
        let content = content(types, &schemas.of(kind.as_deref().unwrap_or(route.body)));
        operation["requestBody"] = json!({"required": kind.is_none(), "content": content});
    }
    operation
}

fn parameters(route: &Route, schemas: &mut Schemas) -> Vec<Value> {
    let path = route.path();
    let names = path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let in_path = names.map(|name| match name {
        "topic_name" => (name, "path", true, "topic"),
        "partition_id" | "broker_id" => (name, "path", true, "index"),
        _ => (name, "path", true, "string"),
    });
    let in_query = fields(route.query).into_iter();
    let in_query = in_query.map(|(name, is_required, kind)| (name, "query", is_required, kind));
    let all = in_path.chain(in_query).map(|(name, place, is_required, kind)| {
        let schema = schemas.of(kind);
        let mut one = json!({"name": name, "in": place, "required": is_required, "schema": schema});
        // A flag without a value is true.
        if kind == "bool" {
            one["allowEmptyValue"] = true.into();
        }
        one
    });
    all.collect()
}

fn reply(description: &str, types: &[&str], schema: &Value) -> Value {
    json!({"description": description, "content": content(types, schema)})
}

fn content(types: &[&str], schema: &Value) -> Value {
    Value::from_iter(types.iter().map(|media_type| (*media_type, json!({"schema": schema}))))
}
