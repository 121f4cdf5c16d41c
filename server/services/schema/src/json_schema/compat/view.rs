//! A subschema as Confluent's rules see it: of exactly one kind.
//!
//! A node with keywords of several kinds, such as `type` and `enum`, is an `allOf` of its parts,
//! and a list of types is an `anyOf`.

use std::collections::HashMap;
use std::hash::{Hash, Hasher};

use crate::json_schema::graph::{FALSE, Graph, Id, Node, TYPES};
use crate::json_schema::text::{excerpt, shown};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Part {
    Anything,
    Nothing,
    /// The keywords for one type. An index into [`TYPES`] keeps a view small.
    Type(u8),
    Enum,
    Const,
    Not,
    Conditional,
    /// A `$ref` beside other keywords. A view shows its target instead.
    Reference,
    /// All the parts of a node.
    Parts,
    /// The list of types.
    Types,
    AllOf,
    AnyOf,
    OneOf,
}

#[derive(Clone, Copy)]
pub(super) struct View<'a> {
    pub(super) graph: &'a Graph,
    pub(super) id: Id,
    pub(super) part: Part,
}

impl PartialEq for View<'_> {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.graph, other.graph) && (self.id, self.part) == (other.id, other.part)
    }
}

impl Eq for View<'_> {}

impl Hash for View<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.id, self.part).hash(state);
    }
}

fn type_part(name: &str) -> Part {
    Part::Type(TYPES.iter().position(|known| *known == name).expect("a checked type") as u8)
}

/// The type whose values a keyword constrains.
fn constrained_type(keyword: &str, node: &Node) -> Option<&'static str> {
    Some(match keyword {
        "minLength" | "maxLength" | "pattern" => "string",
        "format" if !node.is_modern => "string",
        "minimum" | "maximum" | "exclusiveMinimum" | "exclusiveMaximum" | "multipleOf" => "number",
        "items" | "contains" => "array",
        "properties" | "required" | "propertyNames" => "object",
        "dependentRequired" | "dependentSchemas" => "object",
        _ if keyword.ends_with("Items") => "array",
        _ if keyword.ends_with("Properties") => "object",
        _ => return None,
    })
}

fn parts(node: &Node) -> Vec<Part> {
    let is_declared = |name: &str| {
        node.names("type").any(|one| one == name || (one, name) == ("integer", "number"))
    };
    let mut parts = Vec::new();
    for (keyword, _) in &node.keywords {
        let part = match *keyword {
            "type" => node.text("type").map_or(Part::Types, type_part),
            "enum" => Part::Enum,
            "const" => Part::Const,
            "not" => Part::Not,
            "if" | "then" | "else" => Part::Conditional,
            "$ref" => Part::Reference,
            "$schema" => type_part("object"),
            "allOf" => Part::AllOf,
            "anyOf" => Part::AnyOf,
            "oneOf" => Part::OneOf,
            other => match constrained_type(other, node) {
                Some(name) if !is_declared(name) => type_part(name),
                _ => continue,
            },
        };
        if !parts.contains(&part) {
            parts.push(part);
        }
    }
    parts
}

impl<'a> View<'a> {
    pub(super) fn of(graph: &'a Graph, id: Id) -> View<'a> {
        let id = graph.target(id);
        let part = match parts(&graph.nodes[id])[..] {
            [] if id == FALSE => Part::Nothing,
            [] => Part::Anything,
            [part] if part != Part::Reference => part,
            _ => Part::Parts,
        };
        View { graph, id, part }
    }

    /// Another node of the same schema.
    pub(super) fn at(self, id: Id) -> View<'a> {
        View::of(self.graph, id)
    }

    pub(super) fn node(self) -> &'a Node {
        &self.graph.nodes[self.id]
    }

    /// The subschemas of a keyword that names them.
    pub(super) fn by_name(self, keyword: &str) -> HashMap<&'a str, Id> {
        self.node().named(keyword).iter().map(|(name, id)| (name.as_str(), *id)).collect()
    }

    pub(super) fn is_whole_node(self) -> bool {
        self == self.at(self.id)
    }

    pub(super) fn type_name(self) -> Option<&'static str> {
        if let Part::Type(index) = self.part { Some(TYPES[usize::from(index)]) } else { None }
    }

    /// The keyword by which a combined schema joins its members.
    pub(super) fn criterion(self) -> Option<&'static str> {
        match self.part {
            Part::Parts | Part::AllOf => Some("allOf"),
            Part::Types | Part::AnyOf => Some("anyOf"),
            Part::OneOf => Some("oneOf"),
            _ => None,
        }
    }

    /// Whether one set of rules compares the two.
    pub(super) fn is_like(self, other: View<'_>) -> bool {
        let is_number = |view: View<'_>| matches!(view.type_name(), Some("integer" | "number"));
        self.part == other.part
            || (is_number(self) && is_number(other))
            || (self.criterion().is_some() && other.criterion().is_some())
    }

    /// The members of a combined schema. Members that are written alike count once.
    pub(super) fn members(self) -> Vec<View<'a>> {
        let node = self.node();
        let view = |part| match node.one("$ref") {
            Some(target) if part == Part::Reference => self.at(target),
            _ => View { part, ..self },
        };
        match (self.part, self.criterion()) {
            (Part::Parts, _) => parts(node).into_iter().map(view).collect(),
            (Part::Types, _) => node.names("type").map(type_part).map(view).collect(),
            (_, Some(keyword)) => {
                let mut seen = std::collections::HashSet::new();
                let distinct = node.list(keyword).iter().filter(|id| seen.insert(**id));
                distinct.map(|id| self.at(*id)).collect()
            }
            (_, None) => Vec::new(),
        }
    }

    /// A phrase for messages.
    pub(super) fn describe(self) -> String {
        const LISTED: usize = 8;
        let value = |keyword: &str| self.node().value(keyword).map(shown).unwrap_or_default();
        match (self.part, self.criterion()) {
            (Part::Enum | Part::Const, _) => format!("{} {}", self.label(), value(self.label())),
            (Part::Type(_), _) => format!("type {}", self.label()),
            (Part::Types, _) => format!("type {}", value("type")),
            (_, Some(keyword)) => {
                let members = self.members();
                let mut labels = Vec::from_iter(members.iter().take(LISTED).map(|member| {
                    let title = member.node().text("title").filter(|_| member.id != self.id);
                    title.map_or_else(|| member.label().to_owned(), |title| excerpt(title, 40))
                }));
                if members.len() > LISTED {
                    labels.push(format!("{} more", members.len() - LISTED));
                }
                format!("{keyword} [{}]", labels.join(", "))
            }
            _ => self.label().to_owned(),
        }
    }

    fn label(self) -> &'static str {
        self.type_name().or_else(|| self.criterion()).unwrap_or(match self.part {
            Part::Anything => "a schema that allows any value",
            Part::Nothing => "a schema that allows no value",
            Part::Enum => "enum",
            Part::Const => "const",
            Part::Not => "a schema with not",
            _ => "a schema with a condition",
        })
    }
}
