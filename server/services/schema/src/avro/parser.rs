//! From a schema's text to its model.
//!
//! The parser accepts what Confluent's registry accepts of a stored schema. The first name that a
//! new schema may not have is kept in the model.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::hash::Hash;

use super::logical::Logical;
use super::model::{Enum, Field, Id, Kind, Model, Name, Named, Properties, Record, Type};
use super::number::{float_json, parse_double, respelled};
use super::path::{Clipped, Fault};
use crate::json::Json;
use crate::schema::{Reference, SchemaError};

/// Bytes of all names, each with its namespace, at each use. A namespace is inherited, so the
/// length of the text does not bound them.
pub(super) const NAME_BYTES: usize = 16 << 20;

/// The longest array of a JVM.
const FIXED_BYTES: usize = i32::MAX as usize - 8;

const TYPE_ATTRIBUTES: [&str; 10] =
    ["type", "name", "namespace", "doc", "aliases", "fields", "symbols", "items", "values", "size"];

const FIELD_ATTRIBUTES: [&str; 6] = ["name", "type", "doc", "default", "order", "aliases"];

pub(super) fn parse(text: &str, references: &[Reference<'_>]) -> Result<Model, SchemaError> {
    let mut parser = Parser::default();
    for reference in references {
        let root = parser.document(reference.text).map_err(|fault| {
            let mut error = SchemaError::from(fault);
            let (SchemaError::Invalid(why) | SchemaError::Limit(why)) = &mut error;
            *why = format!("in the reference '{}': {why}", Clipped(reference.name));
            error
        })?;
        parser.model.referenced.push(root);
        parser.model.may_print_deeper = true;
    }
    parser.model.root = parser.document(text)?;
    parser.model.types.shrink_to_fit();
    Ok(parser.model)
}

#[derive(Default)]
struct Parser {
    model: Model,
    /// Each complete named type by its full name, and each primitive type without properties.
    defined: HashMap<String, Id>,
    /// Names used before the end of their definitions, each with a placeholder.
    pending: Vec<(Id, Name)>,
    /// The first and a later definition of one name.
    repeated: Vec<(Id, Id)>,
    name_bytes: usize,
}

impl Parser {
    fn document(&mut self, text: &str) -> Result<Id, Fault> {
        let json = Json::parse(&without_comments(text))?;
        let start = self.model.types.len();
        let root = self.schema(&json, "")?;
        let root = self.resolve(start, root)?;
        for created in &self.model.types[start..] {
            let Kind::Union(branches) = &created.kind else { continue };
            let mut labels = HashSet::new();
            let mut all = branches.iter().map(|&branch| self.model.kind(branch).label());
            if let Some(label) = all.find(|&label| !labels.insert(label)) {
                return Err(Fault::invalid(format!("a union has '{}' twice", Clipped(label))));
            }
        }
        for (first, later) in std::mem::take(&mut self.repeated) {
            if !is_same_definition(&self.model, first, later) {
                let name = Clipped(self.model.kind(first).label());
                return Err(Fault::invalid(format!("'{name}' has two different definitions")));
            }
        }
        Ok(self.model.kind(root).named().map_or(root, |named| self.defined[named.name.full()]))
    }

    /// Replaces the placeholders in the types from `start` on, and in `root`.
    fn resolve(&mut self, start: Id, mut root: Id) -> Result<Id, Fault> {
        let mut targets = HashMap::new();
        for (placeholder, name) in std::mem::take(&mut self.pending) {
            let undefined = || {
                let name = Clipped(name.full());
                format!("the type '{name}' is not defined in the schema or in its references")
            };
            let target = self.defined.get(name.full()).or_else(|| {
                // Java prints a name of the null namespace in this way, but cannot read it.
                self.model.tolerated.get_or_insert_with(undefined);
                self.defined.get(name.simple()).filter(|&&id| self.model.kind(id).named().is_some())
            });
            targets.insert(placeholder, *target.ok_or_else(|| Fault::invalid(undefined()))?);
            self.model.may_print_deeper = true;
        }
        let replace = |id: &mut Id| *id = targets.get(id).copied().unwrap_or(*id);
        for created in &mut self.model.types[start..] {
            match &mut created.kind {
                Kind::Array(id) | Kind::Map(id) => replace(id),
                Kind::Union(branches) => branches.iter_mut().for_each(replace),
                Kind::Record(record) => record.fields.iter_mut().for_each(|f| replace(&mut f.id)),
                _ => {}
            }
        }
        replace(&mut root);
        Ok(root)
    }

    fn add(&mut self, kind: Kind) -> Id {
        self.model.types.push(Type { kind, properties: Vec::new(), logical: None });
        self.model.types.len() - 1
    }

    fn schema(&mut self, json: &Json, namespace: &str) -> Result<Id, Fault> {
        match json {
            Json::String(name) => self.find(name, namespace),
            Json::Object(_) => self.definition(json, namespace),
            Json::Array(branches) => {
                if branches.iter().any(|branch| branch.as_array().is_some()) {
                    return Err(Fault::invalid("a union cannot be a branch of a union"));
                }
                let branches = branches.iter().map(|branch| self.schema(branch, namespace));
                let kind = Kind::Union(branches.collect::<Result<_, _>>()?);
                Ok(self.add(kind))
            }
            _ => Err(Fault::invalid(format!(
                "{} is not a type: write a name in quotes, an object or an array",
                Clipped(&json.to_string())
            ))),
        }
    }

    fn find(&mut self, written: &str, namespace: &str) -> Result<Id, Fault> {
        if let Some(kind) = Kind::primitive(written) {
            let id = self.defined.get(written).copied().unwrap_or_else(|| self.add(kind));
            return Ok(*self.defined.entry(written.to_owned()).or_insert(id));
        }
        if written.rfind('.') == Some(0) {
            let why = format!("the type '{}' is not defined: omit the first dot", Clipped(written));
            return Err(Fault::invalid(why));
        }
        let name = self.qualified(written, namespace)?;
        if let Some(&id) = self.defined.get(name.full()).or_else(|| self.defined.get(written)) {
            return Ok(id);
        }
        let placeholder = self.add(Kind::Union(Vec::new()));
        self.pending.push((placeholder, name));
        Ok(placeholder)
    }

    fn qualified(&mut self, written: &str, namespace: &str) -> Result<Name, Fault> {
        let name = Name::new(written, namespace);
        self.name_bytes += name.full().len();
        if self.name_bytes > NAME_BYTES {
            let why = format!("the names have more than {NAME_BYTES} bytes with their namespaces");
            return Err(Fault::limit(why));
        }
        Ok(name)
    }

    fn definition(&mut self, json: &Json, namespace: &str) -> Result<Id, Fault> {
        let keyword = text(json, "type", "a schema")?;
        let part = |name: &str| {
            let missing = || Fault::invalid(format!("the {keyword} has no \"{name}\""));
            json.get(name).ok_or_else(missing)
        };
        let kind = match keyword {
            "record" | "error" => self.record(json, namespace, keyword == "error")?,
            "enum" => self.enumeration(json, namespace)?,
            "fixed" => self.fixed(json, namespace)?,
            "array" => Kind::Array(self.schema(part("items")?, namespace)?),
            "map" => Kind::Map(self.schema(part("values")?, namespace)?),
            // Java accepts a named type here up to 1.12.1.
            _ => match Kind::primitive(keyword) {
                Some(kind) => kind,
                None => return self.find(keyword, namespace),
            },
        };
        let mut properties = properties(json, &TYPE_ATTRIBUTES);
        properties.retain(|(name, _)| keyword != "enum" || name != "default");
        let size = if let Kind::Fixed(_, size) = kind { Some(size) } else { None };
        let id = self.model.types.len();
        if let Some(named) = kind.named() {
            let first = *self.defined.entry(named.name.full().to_owned()).or_insert(id);
            self.repeated.extend((first != id).then_some((first, id)));
        }
        let logical = Logical::of(json, keyword, size);
        self.model.types.push(Type { kind, properties, logical });
        Ok(id)
    }

    fn named(&mut self, json: &Json, namespace: &str, what: &str) -> Result<Named, Fault> {
        let namespace = json.get("namespace").and_then(Json::as_str).unwrap_or(namespace);
        let name = self.qualified(text(json, "name", what)?, namespace)?;
        self.check_name(name.simple(), "name")?;
        if Kind::primitive(name.full()).is_some() {
            let why = format!("{what} cannot have the name of the type '{}'", name.full());
            return Err(Fault::invalid(why));
        }
        if !name.namespace().is_empty() && !name.namespace().split('.').all(is_identifier) {
            self.model.tolerated.get_or_insert_with(|| bad_name(name.namespace(), "namespace"));
        }
        let mut aliases = Vec::new();
        for alias in strings(json, "aliases")? {
            let alias = self.qualified(&alias, name.namespace())?;
            if !is_identifier(alias.simple()) {
                self.model.tolerated.get_or_insert_with(|| bad_name(alias.simple(), "alias"));
            }
            aliases.push(alias);
        }
        Ok(Named { name, doc: doc(json), aliases: distinct(aliases) })
    }

    /// A stored schema may have the letters and digits of any script.
    fn check_name(&mut self, name: &str, what: &str) -> Result<(), Fault> {
        if is_identifier(name) {
            return Ok(());
        }
        let starts_well = name.starts_with(|c: char| c.is_alphabetic() || c == '_');
        if !starts_well || !name.chars().all(|c| c.is_alphanumeric() || c == '_') {
            return Err(Fault::invalid(bad_name(name, what)));
        }
        self.model.tolerated.get_or_insert_with(|| bad_name(name, what));
        Ok(())
    }

    fn record(&mut self, json: &Json, namespace: &str, is_error: bool) -> Result<Kind, Fault> {
        let named = self.named(json, namespace, "a record")?;
        let fault =
            |what| Fault::invalid(format!("record '{}' {what}", Clipped(named.name.full())));
        let written = json.get("fields").and_then(Json::as_array);
        let written = written.ok_or_else(|| fault("needs an array \"fields\"".to_owned()))?;
        let (mut fields, mut positions) = (Vec::new(), HashMap::new());
        for json in written {
            let name = text(json, "name", "a field")?;
            self.check_name(name, "field name")?;
            if positions.insert(name.to_owned(), fields.len()).is_some() {
                return Err(fault(format!("has the field '{}' twice", Clipped(name))));
            }
            let field = self.field(json, name, named.name.namespace());
            fields.push(field.map_err(|fault| fault.within(name))?);
        }
        fields.shrink_to_fit();
        Ok(Kind::Record(Box::new(Record { named, is_error, fields, positions })))
    }

    fn field(&mut self, json: &Json, name: &str, namespace: &str) -> Result<Field, Fault> {
        let written = json.get("type").ok_or_else(|| Fault::invalid("the \"type\" is missing"))?;
        let id = self.schema(written, namespace)?;
        let order = json.get("order").map(|order| order.as_str().map(str::to_ascii_lowercase));
        let order = match order.as_ref().map(Option::as_deref) {
            None | Some(Some("ascending")) => None,
            Some(Some("descending")) => Some("descending"),
            Some(Some("ignore")) => Some("ignore"),
            _ => return Err(Fault::invalid("\"order\" must be ascending, descending or ignore")),
        };
        let default = match (json.get("default"), self.model.kind(id)) {
            (Some(Json::String(text)), Kind::Float | Kind::Double) => {
                let why = || format!("the default \"{}\" is not a number", Clipped(text));
                Some(float_json(parse_double(text).ok_or_else(|| Fault::invalid(why()))?))
            }
            (default, _) => default.map(respelled),
        };
        Ok(Field {
            name: name.to_owned(),
            id,
            doc: doc(json),
            default,
            order,
            aliases: distinct(strings(json, "aliases")?),
            properties: properties(json, &FIELD_ATTRIBUTES),
        })
    }

    fn enumeration(&mut self, json: &Json, namespace: &str) -> Result<Kind, Fault> {
        let named = self.named(json, namespace, "an enum")?;
        let fault = |what| Fault::invalid(format!("enum '{}' {what}", Clipped(named.name.full())));
        json.get("symbols").ok_or_else(|| fault("needs an array \"symbols\"".to_owned()))?;
        let (symbols, mut positions) = (strings(json, "symbols")?, HashMap::new());
        for (position, symbol) in symbols.iter().enumerate() {
            self.check_name(symbol, "symbol")?;
            if positions.insert(symbol.clone(), position).is_some() {
                return Err(fault(format!("has the symbol '{}' twice", Clipped(symbol))));
            }
        }
        let default = json.get("default").and_then(Json::as_str);
        if let Some(default) = default.filter(|&default| !positions.contains_key(default)) {
            return Err(fault(format!("has no symbol '{}' for its default", Clipped(default))));
        }
        let default = default.map(str::to_owned);
        Ok(Kind::Enum(Box::new(Enum { named, symbols, positions, default })))
    }

    fn fixed(&mut self, json: &Json, namespace: &str) -> Result<Kind, Fault> {
        let named = self.named(json, namespace, "a fixed type")?;
        if let Some(Json::Number(digits)) = json.get("size")
            && let Ok(size @ 0..=FIXED_BYTES) = digits.parse::<usize>()
        {
            return Ok(Kind::Fixed(Box::new(named), size));
        }
        let name = Clipped(named.name.full());
        Err(Fault::invalid(format!("fixed '{name}' needs a \"size\" from 0 to {FIXED_BYTES}")))
    }
}

/// Whether two definitions of a name agree in all but their documentation and aliases.
fn is_same_definition(model: &Model, first: Id, later: Id) -> bool {
    let sorted = |mut json: Json| {
        json.sort_keys();
        json
    };
    let same_properties = |one: &Properties, other: &Properties| {
        one.len() == other.len()
            && sorted(Json::Object(one.clone())) == sorted(Json::Object(other.clone()))
    };
    // A named type inside is compared on its own, when its definition is repeated.
    let same_type = |&one: &Id, &other: &Id| match model.kind(one).named() {
        Some(one) => model.kind(other).named().is_some_and(|other| one.name == other.name),
        None => is_same_definition(model, one, other),
    };
    let same_field = |(one, other): (&Field, &Field)| {
        (&one.name, one.order) == (&other.name, other.order)
            && same_type(&one.id, &other.id)
            && one.default.clone().map(sorted) == other.default.clone().map(sorted)
            && same_properties(&one.properties, &other.properties)
    };
    same_properties(&model.types[first].properties, &model.types[later].properties)
        && match (model.kind(first), model.kind(later)) {
            (Kind::Array(one), Kind::Array(other)) | (Kind::Map(one), Kind::Map(other)) => {
                same_type(one, other)
            }
            (Kind::Union(one), Kind::Union(other)) => {
                one.len() == other.len() && one.iter().zip(other).all(|(a, b)| same_type(a, b))
            }
            (Kind::Record(one), Kind::Record(other)) => {
                one.fields.len() == other.fields.len()
                    && one.fields.iter().zip(&other.fields).all(same_field)
            }
            (Kind::Enum(one), Kind::Enum(other)) => one.symbols == other.symbols,
            (Kind::Fixed(_, one), Kind::Fixed(_, other)) => one == other,
            (one, other) => one.keyword() == other.keyword(),
        }
}

fn is_identifier(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

fn bad_name(name: &str, what: &str) -> String {
    let name = Clipped(name);
    format!("'{name}' is not a valid {what}: use A-Z, a-z, _ and, after the first of them, 0-9")
}

fn text<'a>(json: &'a Json, attribute: &str, owner: &str) -> Result<&'a str, Fault> {
    json.get(attribute).and_then(Json::as_str).ok_or_else(|| {
        let json = json.to_string();
        Fault::invalid(format!("{owner} needs a string \"{attribute}\": {}", Clipped(&json)))
    })
}

fn doc(json: &Json) -> Option<String> {
    json.get("doc").and_then(Json::as_str).map(str::to_owned)
}

/// Empty if the attribute is absent.
fn strings(json: &Json, attribute: &str) -> Result<Vec<String>, Fault> {
    let Some(array) = json.get(attribute) else { return Ok(Vec::new()) };
    let owned = |all: &[Json]| all.iter().map(|one| one.as_str().map(str::to_owned)).collect();
    let fault = || Fault::invalid(format!("\"{attribute}\" must be an array of strings"));
    array.as_array().and_then(owned).ok_or_else(fault)
}

fn distinct<T: Clone + Eq + Hash>(mut all: Vec<T>) -> Vec<T> {
    let mut seen = HashSet::new();
    all.retain(|one| seen.insert(one.clone()));
    all
}

fn properties(json: &Json, attributes: &[&str]) -> Properties {
    let all = json.as_object().unwrap_or_default().iter();
    let others = all.filter(|(name, _)| !attributes.contains(&name.as_str()));
    others.map(|(name, value)| (name.clone(), respelled(value))).collect()
}

/// Java accepts `/* */` and `//`. Blanks replace them, so that an error keeps its position.
pub(super) fn without_comments(text: &str) -> Cow<'_, str> {
    let (mut cleaned, mut copied) = (String::new(), 0);
    let (bytes, mut at, mut in_string) = (text.as_bytes(), 0, false);
    while at < bytes.len() {
        let comment = match (in_string, &bytes[at..]) {
            (false, [b'/', b'/', ..]) => text[at..].find(['\n', '\r']).unwrap_or(text.len() - at),
            (false, [b'/', b'*', ..]) => match text[at + 2..].find("*/") {
                Some(length) => length + 4,
                None => break,
            },
            _ => {
                in_string ^= bytes[at] == b'"';
                at += if in_string && bytes[at] == b'\\' { 2 } else { 1 };
                continue;
            }
        };
        cleaned += &text[copied..at];
        cleaned
            .extend(bytes[at..at + comment].iter().map(|&b| if b == b'\n' { '\n' } else { ' ' }));
        at += comment;
        copied = at;
    }
    if copied == 0 { Cow::Borrowed(text) } else { Cow::Owned(cleaned + &text[copied..]) }
}
