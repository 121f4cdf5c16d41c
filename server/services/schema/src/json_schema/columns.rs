//! A schema as the columns of a table that reads its records.

use std::collections::{HashMap, HashSet};

use super::graph::{FALSE, Graph, Id, Node};
use crate::column::{Column, ColumnType};
use crate::json::Json;
use crate::limits::DEPTH;
use crate::schema::SchemaError;

/// Subschemas that the columns of one table are made from, with every `$ref` expanded.
const SUBSCHEMAS: usize = 100_000;

/// What a subschema says of a value.
enum Kind {
    Anything,
    /// Only null, or no value at all.
    Nothing,
    Is(ColumnType),
}

struct Shape {
    kind: Kind,
    nullable: bool,
}

impl Shape {
    const ANYTHING: Shape = Shape { kind: Kind::Anything, nullable: true };
    const NOTHING: Shape = Shape { kind: Kind::Nothing, nullable: false };

    fn of(kind: ColumnType) -> Shape {
        Shape { kind: Kind::Is(kind), nullable: false }
    }

    /// Flink reads any value into a string, as its JSON if need be.
    fn named(self, name: &str) -> Column {
        let kind = if let Kind::Is(kind) = self.kind { kind } else { ColumnType::String };
        Column { name: name.to_owned(), kind, nullable: self.nullable }
    }

    fn and(self, other: Shape) -> Shape {
        let kind = match (self.kind, other.kind) {
            (Kind::Anything, kind) | (kind, Kind::Anything) => kind,
            (Kind::Is(one), Kind::Is(other)) => Kind::Is(both(one, other)),
            _ => Kind::Nothing,
        };
        Shape { kind, nullable: self.nullable && other.nullable }
    }

    fn or(self, other: Shape) -> Shape {
        let kind = match (self.kind, other.kind) {
            (Kind::Nothing, kind) | (kind, Kind::Nothing) => kind,
            (Kind::Is(one), Kind::Is(other)) => Kind::Is(either(one, other)),
            _ => Kind::Anything,
        };
        Shape { kind, nullable: self.nullable || other.nullable }
    }
}

/// The type of a value that has both types.
fn both(one: ColumnType, other: ColumnType) -> ColumnType {
    use ColumnType::{Array, Double, Map, Row, String, Unsupported};
    let column = |one: Column, other: Column| Column {
        kind: both(one.kind, other.kind),
        nullable: one.nullable && other.nullable,
        name: one.name,
    };
    match (one, other) {
        (Row(one), Row(other)) => Row(merge(one, other, column, false)),
        (Array(one), Array(other)) => Array(Box::new(column(*one, *other))),
        (_, kind @ Unsupported(_)) | (kind, String) | (String | Double | Map(..), kind) => kind,
        (kind, _) => kind,
    }
}

/// A type that holds the values of two types.
fn either(one: ColumnType, other: ColumnType) -> ColumnType {
    use ColumnType::{Array, BigInt, Double, Float, Int, Row, String};
    let column = |one: Column, other: Column| Column {
        kind: either(one.kind, other.kind),
        nullable: one.nullable || other.nullable,
        name: one.name,
    };
    match (one, other) {
        (Row(one), Row(other)) => Row(merge(one, other, column, true)),
        (Array(one), Array(other)) => Array(Box::new(column(*one, *other))),
        (one, other) if one == other => one,
        (Int | BigInt, Int | BigInt) => BigInt,
        (Int | BigInt | Float | Double, Int | BigInt | Float | Double) => Double,
        _ => String,
    }
}

/// The fields of two rows. In a union, a field that only one of the rows has may be absent.
fn merge(
    first: Vec<Column>,
    second: Vec<Column>,
    join: impl Fn(Column, Column) -> Column,
    is_union: bool,
) -> Vec<Column> {
    let places: HashMap<String, usize> = second.iter().map(|c| c.name.clone()).zip(0..).collect();
    let mut second = Vec::from_iter(second.into_iter().map(Some));
    let alone = |column: Column| Column { nullable: column.nullable || is_union, ..column };
    let mut merged = Vec::new();
    for column in first {
        merged.push(match places.get(&column.name).and_then(|place| second[*place].take()) {
            Some(other) => join(column, other),
            None => alone(column),
        });
    }
    merged.extend(second.into_iter().flatten().map(alone));
    merged
}

struct Mapper<'a> {
    graph: &'a Graph,
    /// The nodes around the present one.
    open: Vec<Id>,
    visits: usize,
}

pub(super) fn of(graph: &Graph) -> Result<Vec<Column>, SchemaError> {
    Ok(match (Mapper { graph, open: Vec::new(), visits: 0 }).shape(graph.root)?.named("") {
        Column { kind: ColumnType::Row(columns), .. } => columns,
        column => vec![column],
    })
}

/// Timestamps keep all their digits, and a recursive part is JSON text.
pub(super) fn full(graph: &Graph) -> Result<Vec<Column>, SchemaError> {
    let mut columns = of(graph)?;
    columns.iter_mut().for_each(widen);
    Ok(columns)
}

fn widen(column: &mut Column) {
    match &mut column.kind {
        ColumnType::Timestamp { precision, .. } => *precision = 9,
        ColumnType::Unsupported(_) => column.kind = ColumnType::String,
        ColumnType::Array(inner) | ColumnType::Map(_, inner) => widen(inner),
        ColumnType::Row(fields) => fields.iter_mut().for_each(widen),
        _ => {}
    }
}

impl Mapper<'_> {
    fn shape(&mut self, id: Id) -> Result<Shape, SchemaError> {
        let id = self.graph.target(id);
        if id == FALSE {
            return Ok(Shape::NOTHING);
        }
        if self.open.contains(&id) {
            let kind = Kind::Is(ColumnType::Unsupported("a recursive schema".to_owned()));
            return Ok(Shape { kind, nullable: true });
        }
        let node = &self.graph.nodes[id];
        self.visits += 1 + node.bytes / 1024;
        if self.visits > SUBSCHEMAS || self.open.len() > DEPTH {
            return Err(SchemaError::Limit(format!(
                "with its $refs expanded, the schema exceeds the limit for a table: \
                 {SUBSCHEMAS} subschemas in {DEPTH} levels"
            )));
        }
        self.open.push(id);
        let mut shape = self.own(node)?;
        for part in node.one("$ref").iter().chain(node.list("allOf")) {
            shape = shape.and(self.shape(*part)?);
        }
        for keyword in ["anyOf", "oneOf"].into_iter().filter(|keyword| node.has(keyword)) {
            let mut union = Shape::NOTHING;
            for branch in node.list(keyword) {
                union = union.or(self.shape(*branch)?);
            }
            shape = shape.and(union);
        }
        self.open.pop();
        Ok(shape)
    }

    /// What a node says by its `type`, or without one by the keywords that suggest a type.
    fn own(&mut self, node: &Node) -> Result<Shape, SchemaError> {
        let mut types = Vec::from_iter(node.names("type"));
        if types.is_empty() {
            let listed = node.value("enum").and_then(Json::as_array).unwrap_or_default();
            types.extend(listed.iter().chain(node.value("const")).map(type_of));
            types.sort_unstable();
            types.dedup();
        }
        if types.is_empty() {
            match (node.has("properties"), node.has("items")) {
                (true, _) => types.extend(["object", "null"]),
                (false, true) => types.extend(["array", "null"]),
                (false, false) => return Ok(Shape::ANYTHING),
            }
        }
        let mut shape = Shape::NOTHING;
        for name in types {
            shape = shape.or(match name {
                "null" => Shape { nullable: true, ..Shape::NOTHING },
                "array" => Shape::of(self.array(node)?),
                "object" => Shape::of(self.object(node)?),
                _ => Shape::of(scalar(name, node)),
            });
        }
        Ok(shape)
    }

    /// The shape of values that match one of some schemas; `None` is a schema that is left out.
    fn any_of(&mut self, ids: &[Option<Id>]) -> Result<Box<Column>, SchemaError> {
        let mut shape = Shape::NOTHING;
        for id in ids {
            shape = shape.or(id.map_or(Ok(Shape::ANYTHING), |id| self.shape(id))?);
        }
        Ok(Box::new(shape.named("")))
    }

    fn array(&mut self, node: &Node) -> Result<ColumnType, SchemaError> {
        let items = node.items();
        let mut ids = Vec::from_iter(items.tuple.iter().copied().map(Some));
        ids.push(if items.tuple.is_empty() { items.all } else { items.rest });
        Ok(ColumnType::Array(self.any_of(&ids)?))
    }

    fn object(&mut self, node: &Node) -> Result<ColumnType, SchemaError> {
        let mut properties = Vec::from_iter(node.named("properties"));
        if properties.is_empty() {
            let mut ids = vec![node.one("additionalProperties")];
            ids.extend(node.named("patternProperties").iter().map(|(_, id)| Some(*id)));
            let key = Box::new(Shape::of(ColumnType::String).named(""));
            return Ok(ColumnType::Map(key, self.any_of(&ids)?));
        }
        properties.retain(|(_, id)| *id != FALSE);
        properties.sort_by_key(|(_, id)| {
            let index = self.graph.nodes[*id].digits("connect.index");
            index.and_then(|digits| digits.parse().ok()).unwrap_or(usize::MAX)
        });
        let required: HashSet<&str> = node.names("required").collect();
        let mut columns = Vec::new();
        for (name, id) in properties {
            let mut column = self.shape(*id)?.named(name);
            column.nullable |= !required.contains(name.as_str());
            columns.push(column);
        }
        Ok(ColumnType::Row(columns))
    }
}

fn type_of(value: &Json) -> &str {
    match value {
        Json::Null => "null",
        Json::Bool(_) => "boolean",
        Json::Number(digits) if digits.parse::<i64>().is_ok() => "integer",
        Json::Number(_) => "number",
        Json::String(_) => "string",
        Json::Array(_) => "array",
        Json::Object(_) => "object",
    }
}

/// Kafka Connect's dates and times are numbers, which Flink reads only as numbers.
fn scalar(name: &str, node: &Node) -> ColumnType {
    match (name, node.text("connect.type"), node.text("format")) {
        ("boolean", ..) => ColumnType::Boolean,
        ("integer" | "number", Some("int8" | "int16" | "int32"), _) => ColumnType::Int,
        ("integer", ..) | ("number", Some("int64"), _) => ColumnType::BigInt,
        ("number", Some("float32"), _) => ColumnType::Float,
        ("number", ..) => decimal(node).unwrap_or(ColumnType::Double),
        (_, Some("bytes"), _) => ColumnType::Bytes,
        (.., Some("date")) => ColumnType::Date,
        (.., Some("date-time")) => ColumnType::Timestamp { precision: 3, is_utc: true },
        _ if node.text("contentEncoding") == Some("base64") => ColumnType::Bytes,
        _ => ColumnType::String,
    }
}

fn decimal(node: &Node) -> Option<ColumnType> {
    const MOST: u32 = 38;
    let parameters = node.value("connect.parameters")?;
    let parameter = |name: &str| parameters.get(name)?.as_str()?.parse::<u32>().ok();
    let precision = parameter("connect.decimal.precision").unwrap_or(MOST);
    let scale = parameter("scale")?;
    let fits = (1..=MOST).contains(&precision) && scale <= precision;
    fits.then_some(ColumnType::Decimal { precision, scale })
}
