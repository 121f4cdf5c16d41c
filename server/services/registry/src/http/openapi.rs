//! The OpenAPI document: the table of routes with the components in `openapi.json`.

use serde_json::{Value, json};

use super::routes::{Action, ROUTES, Route, parts};

/// The first is the default.
pub(super) const MEDIA_TYPES: [&str; 3] = [
    "application/vnd.schemaregistry.v1+json",
    "application/vnd.schemaregistry+json",
    "application/json",
];

/// The header of a list that its limit has cut, with the `offset` of the rest.
pub(super) const NEXT_OFFSET: &str = "corelog-next-offset";

pub(super) fn document(version: &str) -> Value {
    let mut document: Value = serde_json::from_str(include_str!("openapi.json")).expect("JSON");
    document["info"]["version"] = version.into();
    for route in ROUTES {
        document["paths"][route.path][route.method.to_ascii_lowercase()] = operation(route);
    }
    document
}

fn reference(kind: &str, name: &str) -> Value {
    json!({"$ref": format!("#/components/{kind}/{name}")})
}

fn content(schema: &str) -> Value {
    let media = json!({"schema": reference("schemas", schema)});
    MEDIA_TYPES.into_iter().map(|name| (name, media.clone())).collect()
}

fn operation(route: &Route) -> Value {
    let in_path = parts(route).filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let in_path = in_path.map(|name| reference("parameters", &format!("path.{name}")));
    let in_query = route.query.split_whitespace().map(|name| reference("parameters", name));
    let words = [route.method].into_iter().chain(parts(route));
    let words = words.map(|word| word.replace('{', "by_").replace('}', "").to_ascii_lowercase());
    let (status, success) = match route.response {
        "Nothing" => ("204", json!({"description": "Done"})),
        "Text" => {
            let any = Value::from_iter(MEDIA_TYPES.map(|name| (name, json!({}))));
            (
                "200",
                json!({"description": "The text itself; Protobuf's is no JSON", "content": any}),
            )
        }
        schema => ("200", json!({"description": "Success", "content": content(schema)})),
    };
    let mut operation = json!({
        "operationId": Vec::from_iter(words).join("_"),
        "summary": route.summary,
        "parameters": Vec::from_iter(in_path.chain(in_query)),
        "responses": {
            status: success,
            "4XX": {"description": "The request is refused", "content": content("Error")},
            "5XX": {"description": "The registry is unavailable", "content": content("Error")},
        },
    });
    if matches!(route.action, Action::Schemas | Action::ReferencedBy) {
        operation["responses"][status]["headers"][NEXT_OFFSET] = json!({
            "description": "The offset of the rest, if the limit has cut the list",
            "schema": {"type": "integer"},
        });
    }
    if !route.body.is_empty() {
        operation["requestBody"] = json!({"required": true, "content": content(route.body)});
    }
    operation
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::http::routes::Path;

    fn references<'a>(value: &'a Value, found: &mut BTreeSet<&'a str>) {
        found.extend(value["$ref"].as_str());
        let children = value.as_object().into_iter().flat_map(|fields| fields.values());
        children.chain(value.as_array().into_iter().flatten()).for_each(|it| references(it, found));
    }

    #[test]
    fn each_documented_operation_reaches_its_own_route() {
        let document = document("1");
        let mut ids = BTreeSet::new();
        for (template, operations) in document["paths"].as_object().expect("paths") {
            for (method, operation) in operations.as_object().expect("operations") {
                assert!(ids.insert(operation["operationId"].to_string()), "{operation}");
                let filled = template.replace('{', "a%2F").replace('}', "");
                let prefixed = (template != "/").then(|| format!("/contexts/c{filled}"));
                for path in [format!("{filled}/"), filled].into_iter().chain(prefixed) {
                    let path = Path::parse(&path).expect("a path");
                    let routes = path.routes().filter(|it| it.method.eq_ignore_ascii_case(method));
                    assert_eq!(Vec::from_iter(routes.map(|it| it.path)), [template], "{path:?}");
                }
            }
        }
        assert_eq!(ids.len(), ROUTES.len());
    }

    #[test]
    fn the_components_are_exactly_those_in_use() {
        let (document, mut used) = (document("1"), BTreeSet::new());
        references(&document, &mut used);
        let defined = ["parameters", "schemas"].into_iter().flat_map(|kind| {
            let names = document["components"][kind].as_object().expect(kind).keys();
            names.map(move |name| format!("#/components/{kind}/{name}"))
        });
        assert_eq!(BTreeSet::from_iter(defined), used.into_iter().map(str::to_owned).collect());
    }
}
