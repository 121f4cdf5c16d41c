//! Reads a schema into a graph, and refuses a keyword whose value has the wrong form.
//!
//! As in Confluent's registry, unknown keywords are ignored, and before draft 2019-09 so are
//! the keywords beside a `$ref` and the definitions that nothing refers to.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};

use super::engine;
use super::graph::{
    ANNOTATIONS, Argument, ENTRY_BYTES, FALSE, Graph, Id, Node, TRUE, TYPES, Unbound,
};
use super::number;
use super::resolve::{Draft, Located, Resolver, Scope, address, meta_schema};
use super::text::{excerpt, segment, shown};
use crate::json::Json;
use crate::schema::SchemaError;

/// What a keyword takes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Anything,
    Text,
    Flag,
    Count,
    Number,
    /// A number, or in draft 4 a flag.
    Exclusive,
    Positive,
    Pattern,
    Type,
    Values,
    Names,
    NamedNames,
    Schema,
    Schemas,
    NamedSchemas,
}

/// The keywords that are kept, each with the draft that brought it.
const KEYWORDS: [(&str, Draft, Form); 45] = [
    ("type", Draft::Four, Form::Type),
    ("title", Draft::Four, Form::Text),
    ("properties", Draft::Four, Form::NamedSchemas),
    ("required", Draft::Four, Form::Names),
    ("default", Draft::Four, Form::Anything),
    ("enum", Draft::Four, Form::Values),
    ("const", Draft::Six, Form::Anything),
    ("format", Draft::Four, Form::Text),
    ("pattern", Draft::Four, Form::Pattern),
    ("minLength", Draft::Four, Form::Count),
    ("maxLength", Draft::Four, Form::Count),
    ("minimum", Draft::Four, Form::Number),
    ("maximum", Draft::Four, Form::Number),
    ("exclusiveMinimum", Draft::Four, Form::Exclusive),
    ("exclusiveMaximum", Draft::Four, Form::Exclusive),
    ("multipleOf", Draft::Four, Form::Positive),
    ("items", Draft::Four, Form::Schema),
    ("prefixItems", Draft::Modern, Form::Schemas),
    ("additionalItems", Draft::Four, Form::Schema),
    ("unevaluatedItems", Draft::Modern, Form::Schema),
    ("minItems", Draft::Four, Form::Count),
    ("maxItems", Draft::Four, Form::Count),
    ("uniqueItems", Draft::Four, Form::Flag),
    ("contains", Draft::Six, Form::Schema),
    ("minContains", Draft::Modern, Form::Count),
    ("maxContains", Draft::Modern, Form::Count),
    ("patternProperties", Draft::Four, Form::NamedSchemas),
    ("additionalProperties", Draft::Four, Form::Schema),
    ("unevaluatedProperties", Draft::Modern, Form::Schema),
    ("propertyNames", Draft::Six, Form::Schema),
    ("minProperties", Draft::Four, Form::Count),
    ("maxProperties", Draft::Four, Form::Count),
    ("dependentRequired", Draft::Modern, Form::NamedNames),
    ("dependentSchemas", Draft::Modern, Form::NamedSchemas),
    ("allOf", Draft::Four, Form::Schemas),
    ("anyOf", Draft::Four, Form::Schemas),
    ("oneOf", Draft::Four, Form::Schemas),
    ("not", Draft::Four, Form::Schema),
    ("if", Draft::Seven, Form::Schema),
    ("then", Draft::Seven, Form::Schema),
    ("else", Draft::Seven, Form::Schema),
    ("contentEncoding", Draft::Four, Form::Anything),
    ("connect.type", Draft::Four, Form::Anything),
    ("connect.index", Draft::Four, Form::Anything),
    ("connect.parameters", Draft::Four, Form::Anything),
];

/// A node that stands for the target of a `$ref`, which may not be read yet.
struct Link<'a> {
    id: Id,
    target: Located<'a>,
    place: String,
}

struct Loader<'a> {
    resolver: Resolver<'a>,
    nodes: Vec<Node>,
    hasher: RandomState,
    by_hash: HashMap<u64, Id>,
    by_address: HashMap<usize, Id>,
    links: Vec<Link<'a>>,
    link_by_address: HashMap<usize, Id>,
    /// The pointer to what is being read.
    path: String,
}

/// Reads a schema and the parts of the named documents that it refers to.
pub(super) fn load(root: &Json, references: &[(&str, Json)]) -> Result<Graph, SchemaError> {
    let mut loader = Loader {
        resolver: Resolver::new(root, references)?,
        nodes: vec![Node::default(), Node::default()],
        hasher: RandomState::new(),
        by_hash: HashMap::new(),
        by_address: HashMap::new(),
        links: Vec::new(),
        link_by_address: HashMap::new(),
        path: "#".to_owned(),
    };
    let top = loader.schema(loader.resolver.root())?;
    // A list of work, so that a chain of references takes no stack.
    let mut next = 0;
    while let Some(link) = loader.links.get(next) {
        let (id, target) = (link.id, link.target);
        loader.path.clone_from(&link.place);
        let target = loader.schema(target)?;
        loader.nodes[id].keywords.push(("$ref", Argument::One(target)));
        next += 1;
    }
    loader.shorten_aliases()?;
    loader.nodes.shrink_to_fit();
    let pattern_count = loader.nodes.iter().flat_map(Node::patterns).count();
    let unbound = loader.resolver.unbound.map(|reference| {
        let all = references.iter().map(|(name, json)| (*name, json)).chain([("", root)]);
        let documents = all.map(|(name, json)| (name.to_owned(), respelled(json).to_string()));
        Unbound { reference, documents: documents.collect() }
    });
    Ok(Graph { nodes: loader.nodes, root: top, pattern_count, unbound })
}

/// One spelling for equal values.
fn respelled(value: &Json) -> Json {
    let mut value = value.clone();
    value.sort_keys();
    number::respell(&mut value, number::by_value);
    value
}

impl<'a> Loader<'a> {
    fn invalid(&self, why: &str) -> SchemaError {
        SchemaError::Invalid(format!("invalid JSON Schema at {}: {why}", excerpt(&self.path, 1000)))
    }

    fn expected(&self, what: &str, found: &Json) -> SchemaError {
        self.invalid(&format!("expected {what}, found {}", shown(found)))
    }

    fn below<T>(&mut self, name: &str, read: impl FnOnce(&mut Self) -> T) -> T {
        let length = self.path.len();
        self.path.push('/');
        self.path.push_str(&segment(name));
        let result = read(self);
        self.path.truncate(length);
        result
    }

    fn subschema(&mut self, json: &'a Json, outer: Scope) -> Result<Id, SchemaError> {
        self.schema(self.resolver.enter(json, outer))
    }

    fn schema(&mut self, Located { json, scope }: Located<'a>) -> Result<Id, SchemaError> {
        let fields = match json {
            Json::Bool(accepts) => return Ok(if *accepts { TRUE } else { FALSE }),
            Json::Object(fields) => fields,
            other => return Err(self.expected("a schema, which is an object or a boolean", other)),
        };
        if let Some(id) = self.by_address.get(&address(json)) {
            return Ok(*id);
        }
        let mut node = Node { is_modern: scope.draft == Draft::Modern, ..Node::default() };
        let is_alias = !node.is_modern && json.get("$ref").is_some();
        for (name, value) in fields {
            if !is_alias || name == "$ref" || ANNOTATIONS.contains(&name.as_str()) {
                self.below(name, |loader| loader.keyword(&mut node, name, value, scope))?;
            }
        }
        let id = self.intern(node);
        self.by_address.insert(address(json), id);
        Ok(id)
    }

    fn intern(&mut self, mut node: Node) -> Id {
        node.keywords.sort_by_key(|(name, _)| *name);
        node.keywords.shrink_to_fit();
        node.bytes = node.keywords.iter().map(|(_, argument)| size(argument)).sum();
        let known = *self.by_hash.entry(self.hasher.hash_one(&node)).or_insert(self.nodes.len());
        if self.nodes.get(known) == Some(&node) {
            return known;
        }
        self.nodes.push(node);
        self.nodes.len() - 1
    }

    fn keyword(
        &mut self,
        node: &mut Node,
        name: &str,
        value: &'a Json,
        scope: Scope,
    ) -> Result<(), SchemaError> {
        let (name, form) = match name {
            "$ref" => return self.reference(node, value, scope, false),
            "$dynamicRef" | "$recursiveRef" if node.is_modern => {
                return self.reference(node, value, scope, true);
            }
            "$defs" if node.is_modern => {
                return self.argument(Form::NamedSchemas, value, scope).map(drop);
            }
            "$id" | "description" => return self.literal(Form::Text, value, scope).map(drop),
            "dependencies" => return self.dependencies(node, value, scope),
            "items" if value.as_array().is_some() => ("prefixItems", Form::Schemas),
            _ => match KEYWORDS.iter().find(|(known, ..)| *known == name) {
                Some((name, since, form)) if *since <= scope.draft => (*name, *form),
                _ => return Ok(()),
            },
        };
        let argument = self.argument(form, value, scope)?;
        if let ("patternProperties", Argument::Named(entries)) = (name, &argument) {
            for (pattern, _) in entries {
                engine::check_syntax(pattern).map_err(|why| self.invalid(&why))?;
            }
        }
        add(node, name, argument);
        Ok(())
    }

    fn argument(
        &mut self,
        form: Form,
        value: &'a Json,
        scope: Scope,
    ) -> Result<Argument, SchemaError> {
        match (form, value) {
            (Form::Schema, _) => self.subschema(value, scope).map(Argument::One),
            (Form::Schemas, Json::Array(elements)) => {
                let mut ids = Vec::with_capacity(elements.len());
                for (index, one) in elements.iter().enumerate() {
                    ids.push(self.below(&index.to_string(), |this| this.subschema(one, scope))?);
                }
                Ok(Argument::List(ids))
            }
            (Form::NamedSchemas, Json::Object(fields)) => {
                let mut entries = Vec::with_capacity(fields.len());
                for (name, one) in fields {
                    let id = self.below(name, |this| this.subschema(one, scope))?;
                    entries.push((name.clone(), id));
                }
                Ok(Argument::Named(entries))
            }
            _ => self.literal(form, value, scope).map(Argument::Value),
        }
    }

    /// A keyword's value, with one spelling for equal values.
    fn literal(&self, form: Form, value: &Json, scope: Scope) -> Result<Json, SchemaError> {
        if let Some(what) = lack(form, value, scope.draft) {
            return Err(self.expected(what, value));
        }
        if let (Form::Pattern, Json::String(pattern)) = (form, value) {
            engine::check_syntax(pattern).map_err(|why| self.invalid(&why))?;
        }
        let mut value = respelled(value);
        match (form, &mut value) {
            (Form::Type | Form::Names, names) => remove_repeats(names),
            (Form::NamedNames, Json::Object(lists)) => {
                lists.iter_mut().for_each(|(_, names)| remove_repeats(names));
            }
            _ => {}
        }
        Ok(value)
    }

    fn dependencies(
        &mut self,
        node: &mut Node,
        value: &'a Json,
        scope: Scope,
    ) -> Result<(), SchemaError> {
        let fields = value.as_object().ok_or_else(|| self.expected("an object", value))?;
        let (mut lists, mut schemas) = (Vec::new(), Vec::new());
        for (name, one) in fields {
            if one.as_array().is_some() {
                let names = self.below(name, |this| this.literal(Form::Names, one, scope))?;
                lists.push((name.clone(), names));
            } else {
                schemas.push((name.clone(), self.below(name, |this| this.subschema(one, scope))?));
            }
        }
        add(node, "dependentRequired", Argument::Value(Json::Object(lists)));
        add(node, "dependentSchemas", Argument::Named(schemas));
        Ok(())
    }

    fn reference(
        &mut self,
        node: &mut Node,
        value: &Json,
        scope: Scope,
        is_dynamic: bool,
    ) -> Result<(), SchemaError> {
        let reference = value.as_str().ok_or_else(|| self.expected("a string", value))?;
        let id = match (self.resolver.find(reference, scope), meta_schema(reference)) {
            (Ok(found), _) => {
                let target =
                    if is_dynamic { self.resolver.rebind(found, reference) } else { found };
                let id = self.nodes.len();
                let known = *self.link_by_address.entry(address(target.json)).or_insert(id);
                if known == id {
                    self.nodes.push(Node::default());
                    let place = self.resolver.place(reference, scope);
                    self.links.push(Link { id, target, place });
                }
                known
            }
            (Err(_), Some((_, uri))) => {
                let keywords = vec![("$schema", Argument::Value(Json::String(uri.to_owned())))];
                self.intern(Node { keywords, ..Node::default() })
            }
            (Err(why), None) => return Err(self.invalid(&why)),
        };
        match node.has("$ref") {
            true => add(node, "allOf", Argument::List(vec![id])),
            false => add(node, "$ref", Argument::One(id)),
        }
        Ok(())
    }

    /// Points each alias at the end of its chain of aliases, and refuses a chain without an end.
    fn shorten_aliases(&mut self) -> Result<(), SchemaError> {
        for start in 0..self.nodes.len() {
            let (mut chain, mut end) = (Vec::new(), start);
            while let Some(next) = self.nodes[end].alias() {
                if chain.len() > self.nodes.len() {
                    let link = self.links.iter().find(|link| link.id == end || link.id == next);
                    self.path = link.expect("every other alias is a link").place.clone();
                    return Err(self.invalid("its $ref leads back to itself and to no schema"));
                }
                chain.push(end);
                end = next;
            }
            for id in chain {
                let mut keywords = self.nodes[id].keywords.iter_mut();
                keywords.find(|(name, _)| *name == "$ref").expect("an alias").1 =
                    Argument::One(end);
            }
        }
        Ok(())
    }
}

/// Adds a keyword. If two spellings of one keyword meet, their entries are joined.
fn add(node: &mut Node, name: &'static str, argument: Argument) {
    let known = node.keywords.iter_mut().find(|(known, _)| *known == name);
    match (known.map(|(_, known)| known), argument) {
        (None, argument) => node.keywords.push((name, argument)),
        (Some(Argument::List(ids)), Argument::List(more)) => ids.extend(more),
        (Some(Argument::Named(entries)), Argument::Named(more)) => entries.extend(more),
        (Some(Argument::Value(Json::Object(lists))), Argument::Value(Json::Object(more))) => {
            lists.extend(more);
        }
        (Some(_), _) => unreachable!("{name} has one spelling"),
    }
}

/// What a value should be, if it has not the form.
fn lack(form: Form, value: &Json, draft: Draft) -> Option<&'static str> {
    let number = if let Json::Number(digits) = value { Some(number::double(digits)) } else { None };
    let is_flag = matches!(value, Json::Bool(_));
    let is_type = |one: &Json| one.as_str().is_some_and(|name| TYPES.contains(&name));
    let are_names =
        |list: &Json| list.as_array().is_some_and(|all| all.iter().all(|n| n.as_str().is_some()));
    let (is_right, what) = match form {
        Form::Anything => return None,
        Form::Text | Form::Pattern => (value.as_str().is_some(), "a string"),
        Form::Flag => (is_flag, "true or false"),
        Form::Count => (number.is_some_and(|n| n >= 0.0 && n.fract() == 0.0), "a whole number"),
        Form::Number => (number.is_some(), "a number"),
        Form::Exclusive => (number.is_some() || (is_flag && draft == Draft::Four), "a number"),
        Form::Positive => (number.is_some_and(|n| n > 0.0), "a number above 0"),
        Form::Type => (
            value.as_array().map_or_else(|| is_type(value), |all| all.iter().all(is_type)),
            "null, boolean, integer, number, string, array, object or a list of these names",
        ),
        Form::Values => (value.as_array().is_some(), "an array"),
        Form::Names => (are_names(value), "an array of strings"),
        Form::NamedNames => (
            value.as_object().is_some_and(|all| all.iter().all(|(_, list)| are_names(list))),
            "an object with arrays of strings",
        ),
        Form::Schema => (false, "a schema"),
        Form::Schemas => (false, "an array of schemas"),
        Form::NamedSchemas => (false, "an object with schemas"),
    };
    (!is_right).then_some(what)
}

fn remove_repeats(list: &mut Json) {
    if let Json::Array(elements) = list {
        let mut seen = HashSet::new();
        elements.retain(|element| seen.insert(element.clone()));
    }
}

fn size(argument: &Argument) -> usize {
    match argument {
        Argument::Value(value) => value.to_string().len(),
        Argument::One(_) => ENTRY_BYTES,
        Argument::List(ids) => ENTRY_BYTES * ids.len(),
        Argument::Named(entries) => entries.iter().map(|(name, _)| ENTRY_BYTES + name.len()).sum(),
    }
}
