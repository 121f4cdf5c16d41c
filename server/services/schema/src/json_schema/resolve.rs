//! Finds the target of a `$ref` in a schema and its registered references, and nowhere else.

use std::collections::HashMap;

use jsonschema::{Uri, uri};

use super::text::{excerpt, quoted};
use crate::json::Json;
use crate::limits::CLOSURE_BYTES;
use crate::schema::SchemaError;

/// Bytes of an `$id`, once it is resolved against the `$id`s around it.
const URI_BYTES: usize = 2048;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Draft {
    Four,
    Six,
    Seven,
    /// 2019-09 and 2020-12, each of which also gets the other's keywords.
    Modern,
}

/// The draft of a meta-schema, and the URI by which the validator knows that meta-schema.
pub(super) fn meta_schema(uri: &str) -> Option<(Draft, &'static str)> {
    let rest = uri.strip_prefix("http://").or_else(|| uri.strip_prefix("https://"))?;
    Some(match rest.strip_prefix("json-schema.org/")?.trim_end_matches('#') {
        "schema" | "draft-04/schema" => (Draft::Four, "http://json-schema.org/draft-04/schema"),
        "draft-06/schema" => (Draft::Six, "http://json-schema.org/draft-06/schema"),
        "draft-07/schema" => (Draft::Seven, "http://json-schema.org/draft-07/schema"),
        "draft/2019-09/schema" => (Draft::Modern, "https://json-schema.org/draft/2019-09/schema"),
        "draft/2020-12/schema" => (Draft::Modern, "https://json-schema.org/draft/2020-12/schema"),
        _ => return None,
    })
}

/// What a subschema inherits from those around it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Scope {
    resource: usize,
    pub(super) draft: Draft,
}

/// A subschema in its document.
#[derive(Clone, Copy)]
pub(super) struct Located<'a> {
    pub(super) json: &'a Json,
    pub(super) scope: Scope,
}

/// A document, or a subschema with an `$id` of its own.
struct Resource<'a> {
    uri: Uri<String>,
    root: Located<'a>,
    /// The resource that is the whole document.
    document: usize,
    /// The name of the reference, which is empty for the schema itself.
    name: &'a str,
}

/// The identity of a value within the documents, which do not move.
pub(super) fn address(json: &Json) -> usize {
    std::ptr::from_ref(json).addr()
}

#[derive(Default)]
pub(super) struct Resolver<'a> {
    /// The first is the schema itself.
    resources: Vec<Resource<'a>>,
    by_uri: HashMap<String, usize>,
    by_name: HashMap<&'a str, usize>,
    uri_bytes: usize,
    anchors: HashMap<(usize, String), Located<'a>>,
    /// How often each `$dynamicAnchor` is declared. A `$recursiveAnchor` has the empty name.
    dynamic_anchors: HashMap<&'a str, usize>,
    /// A dynamic reference whose target may depend on the way by which a validation reaches it.
    pub(super) unbound: Option<String>,
    /// By address, the subschemas whose scope differs from their parent's.
    scopes: HashMap<usize, Scope>,
    /// By address, the objects that a pointer has passed through.
    fields: HashMap<usize, HashMap<&'a str, &'a Json>>,
}

fn join(base: &Uri<String>, relative: &str) -> Option<Uri<String>> {
    uri::resolve_against(&base.borrow(), relative).ok()
}

fn split_fragment(uri: &str) -> (&str, &str) {
    uri.split_once('#').unwrap_or((uri, ""))
}

impl<'a> Resolver<'a> {
    pub(super) fn new(
        root: &'a Json,
        references: &'a [(&'a str, Json)],
    ) -> Result<Resolver<'a>, SchemaError> {
        let mut resolver = Resolver::default();
        let nowhere = uri::from_str("registry://schemas/").expect("a URI");
        resolver.add_document("", root, nowhere.clone(), Draft::Seven)?;
        let (base, draft) = (resolver.resources[0].uri.clone(), resolver.root().scope.draft);
        for (name, json) in references {
            let name = split_fragment(name).0;
            let uri = join(&base, name).or_else(|| join(&nowhere, name));
            let resource = resolver.resources.len();
            resolver.by_name.entry(name.trim_start_matches("./")).or_insert(resource);
            resolver.add_document(name, json, uri.unwrap_or_else(|| nowhere.clone()), draft)?;
        }
        Ok(resolver)
    }

    pub(super) fn root(&self) -> Located<'a> {
        self.resources[0].root
    }

    /// A value within a subschema of this scope.
    pub(super) fn enter(&self, json: &'a Json, outer: Scope) -> Located<'a> {
        Located { json, scope: self.scopes.get(&address(json)).copied().unwrap_or(outer) }
    }

    /// A `$ref` as messages name its target.
    pub(super) fn place(&self, reference: &str, from: Scope) -> String {
        let name = if reference.starts_with('#') { self.resources[from.resource].name } else { "" };
        let end = if reference.contains('#') { "" } else { "#" };
        format!("{}{}{end}", excerpt(name, 200), excerpt(reference, 200))
    }

    fn add_document(
        &mut self,
        name: &'a str,
        json: &'a Json,
        uri: Uri<String>,
        draft: Draft,
    ) -> Result<(), SchemaError> {
        let document = self.resources.len();
        let root = Located { json, scope: Scope { resource: document, draft } };
        self.add_uri(&uri, document)?;
        self.resources.push(Resource { uri, root, document, name });
        self.index(json, root.scope)?;
        self.resources[document].root = self.enter(json, root.scope);
        Ok(())
    }

    fn add_uri(&mut self, uri: &Uri<String>, resource: usize) -> Result<(), SchemaError> {
        let uri = uri.as_str();
        self.uri_bytes += uri.len();
        if uri.len() > URI_BYTES || self.uri_bytes > CLOSURE_BYTES {
            return Err(SchemaError::Limit(format!(
                "the URI {} exceeds the limit of {URI_BYTES} bytes for an $id or a reference's \
                 name, or of {CLOSURE_BYTES} bytes for all",
                quoted(uri)
            )));
        }
        self.by_uri.entry(uri.to_owned()).or_insert(resource);
        Ok(())
    }

    /// Records the ids and anchors within a value, also below unknown keywords.
    fn index(&mut self, json: &'a Json, outer: Scope) -> Result<(), SchemaError> {
        if let Json::Array(elements) = json {
            return elements.iter().try_for_each(|element| self.index(element, outer));
        }
        let Json::Object(fields) = json else { return Ok(()) };
        let scope = self.declare(json, outer)?;
        for (keyword, value) in fields {
            match keyword.as_str() {
                "enum" | "const" | "default" | "examples" => {}
                "properties" | "patternProperties" | "definitions" | "$defs" | "dependencies"
                | "dependentSchemas" => {
                    for (_, subschema) in value.as_object().unwrap_or_default() {
                        self.index(subschema, scope)?;
                    }
                }
                _ => self.index(value, scope)?,
            }
        }
        Ok(())
    }

    fn declare(&mut self, json: &'a Json, outer: Scope) -> Result<Scope, SchemaError> {
        let text = |keyword: &str| json.get(keyword).and_then(Json::as_str);
        let draft = text("$schema").and_then(meta_schema).map_or(outer.draft, |(draft, _)| draft);
        let mut scope = Scope { draft, ..outer };
        let id = text("$id").or_else(|| text("id").filter(|_| draft == Draft::Four));
        let (location, fragment) = split_fragment(id.unwrap_or_default());
        let around = &self.resources[outer.resource];
        if !location.is_empty()
            && let Some(uri) = join(&around.uri, location)
        {
            let (document, name) = (around.document, around.name);
            if address(around.root.json) == address(json) {
                self.add_uri(&uri, scope.resource)?;
                self.resources[scope.resource].uri = uri;
            } else {
                scope.resource = self.resources.len();
                self.add_uri(&uri, scope.resource)?;
                let root = Located { json, scope };
                self.resources.push(Resource { uri, root, document, name });
            }
        }
        for anchor in [Some(fragment), text("$anchor"), text("$dynamicAnchor")] {
            if let Some(anchor) = anchor.filter(|anchor| !anchor.is_empty()) {
                let key = (scope.resource, anchor.to_owned());
                self.anchors.entry(key).or_insert(Located { json, scope });
            }
        }
        let is_recursive = json.get("$recursiveAnchor") == Some(&Json::Bool(true));
        for anchor in text("$dynamicAnchor").into_iter().chain(is_recursive.then_some("")) {
            *self.dynamic_anchors.entry(anchor).or_default() += 1;
        }
        if scope != outer {
            self.scopes.insert(address(json), scope);
        }
        Ok(scope)
    }

    /// The target of a `$ref`, or why it has none.
    pub(super) fn find(&mut self, reference: &str, from: Scope) -> Result<Located<'a>, String> {
        let (location, fragment) = split_fragment(reference);
        let Some(resource) = self.resource(location, from.resource) else {
            return Err(format!(
                "{} is neither an $id in the schema nor the name of one of its references; files \
                 and URLs are never read, so register that schema and add it to \"references\"",
                quoted(location)
            ));
        };
        let decoded = uri::EncodedString::new(fragment).map(|text| text.decode().to_string_lossy());
        let fragment = decoded.as_deref().unwrap_or(fragment);
        // Generators put an `$id` on subschemas and still point from the top of the document.
        let document = self.resources[resource].document;
        let found = self.within(resource, fragment).or_else(|| self.within(document, fragment));
        found.ok_or_else(|| format!("{} points to nothing", quoted(reference)))
    }

    /// The target of a `$dynamicRef` or `$recursiveRef`. Only the schema itself, where every
    /// validation starts, overrides an anchor. If another could, the reference is `unbound`.
    pub(super) fn rebind(&mut self, found: Located<'a>, reference: &str) -> Located<'a> {
        let anchor = split_fragment(reference).1;
        let is_dynamic = |one: &Located<'_>| match anchor {
            "" => one.json.get("$recursiveAnchor") == Some(&Json::Bool(true)),
            _ => one.json.get("$dynamicAnchor").and_then(Json::as_str) == Some(anchor),
        };
        let outermost = match anchor {
            "" => Some(self.root()),
            _ => self.anchors.get(&(0, anchor.to_owned())).copied(),
        };
        if !is_dynamic(&found) {
            return found;
        }
        let outermost = outermost.filter(is_dynamic);
        if outermost.is_none() && self.dynamic_anchors.get(anchor).is_some_and(|count| *count > 1) {
            self.unbound.get_or_insert_with(|| quoted(reference));
        }
        outermost.unwrap_or(found)
    }

    /// An `$id` of the same document comes first, then a reference's name as it is written.
    fn resource(&self, location: &str, from: usize) -> Option<usize> {
        if location.is_empty() {
            return Some(from);
        }
        let here = &self.resources[from];
        let uri = join(&here.uri, location);
        let by_uri = uri.and_then(|uri| self.by_uri.get(uri.as_str()).copied());
        let local = by_uri.filter(|found| self.resources[*found].document == here.document);
        local.or_else(|| self.by_name.get(location.trim_start_matches("./")).copied()).or(by_uri)
    }

    fn within(&mut self, resource: usize, fragment: &str) -> Option<Located<'a>> {
        let root = self.resources[resource].root;
        match fragment.strip_prefix('/') {
            None if fragment.is_empty() => Some(root),
            None => self.anchors.get(&(resource, fragment.to_owned())).copied(),
            Some("") => self.follow(root, "").or(Some(root)),
            // As in Confluent's registry, `$defs` also finds what is in `definitions`.
            Some(pointer) => self.follow(root, pointer).or_else(|| {
                self.follow(root, &format!("definitions/{}", pointer.strip_prefix("$defs/")?))
            }),
        }
    }

    fn follow(&mut self, mut at: Located<'a>, pointer: &str) -> Option<Located<'a>> {
        for segment in pointer.split('/') {
            let name = segment.replace("~1", "/").replace("~0", "~");
            let next = match at.json {
                Json::Array(elements) => elements.get(name.parse::<usize>().ok()?)?,
                Json::Object(fields) => {
                    let table = self.fields.entry(address(at.json)).or_insert_with(|| {
                        fields.iter().map(|(name, value)| (name.as_str(), value)).collect()
                    });
                    *table.get(name.as_str())?
                }
                _ => return None,
            };
            at = self.enter(next, at.scope);
        }
        Some(at)
    }
}
