//! A schema's fields as the columns of a table.
//!
//! Flink's Avro formats take every `long` in a timestamp for milliseconds, and read no union of
//! several types. Only the full columns have those.

use std::collections::HashMap;

use super::logical::Logical;
use super::model::{Id, Kind, Model};
use crate::column::{Column, ColumnType};
use crate::limits::DEPTH;
use crate::schema::SchemaError;

/// Columns at all levels. A named type counts at each use, and a long name as several columns.
const COLUMNS: usize = 100_000;

/// The largest precision of SQL's DECIMAL.
const PRECISION: u32 = 38;

pub(super) fn columns(model: &Model, is_full: bool) -> Result<Vec<Column>, SchemaError> {
    let root = Table { model, is_full, around: Vec::new(), count: 0 }.column("", model.root)?;
    Ok(match root.kind {
        ColumnType::Row(columns) => columns,
        _ => vec![root],
    })
}

struct Table<'a> {
    model: &'a Model,
    is_full: bool,
    /// The types that contain the current one.
    around: Vec<Id>,
    count: usize,
}

impl Table<'_> {
    fn column(&mut self, name: &str, id: Id) -> Result<Column, SchemaError> {
        self.count += 1 + name.len() / 64;
        if self.count > COLUMNS || self.around.len() > DEPTH {
            let why = format!("the table has more than {COLUMNS} columns or {DEPTH} levels");
            return Err(SchemaError::Limit(why));
        }
        let is_null = |id: Id| matches!(self.model.kind(id), Kind::Null);
        let (id, nullable) = match self.model.kind(id) {
            Kind::Union(branches) => match branches[..] {
                [only] => (only, is_null(only)),
                [null, other] | [other, null] if is_null(null) => (other, true),
                _ => (id, true),
            },
            _ => (id, is_null(id)),
        };
        let is_recursive =
            matches!(self.model.kind(id), Kind::Record(_)) && self.around.contains(&id);
        self.around.push(id);
        let kind = match is_recursive {
            true => ColumnType::Unsupported("a recursive record".to_owned()),
            false => self.kind(id)?,
        };
        self.around.pop();
        Ok(Column { name: name.to_owned(), kind, nullable })
    }

    /// A field for each branch. A named type has its short name, unless another has that too.
    fn branches(&mut self, branches: &[Id]) -> Result<Vec<Column>, SchemaError> {
        let model = self.model;
        let short = |id: Id| {
            model.kind(id).named().map_or(model.kind(id).keyword(), |named| named.name.simple())
        };
        let mut uses = HashMap::new();
        branches.iter().for_each(|id| *uses.entry(short(*id)).or_insert(0) += 1);
        let column = |id: &Id| {
            let name = if uses[short(*id)] == 1 { short(*id) } else { model.kind(*id).label() };
            Ok(Column { nullable: true, ..self.column(name, *id)? })
        };
        branches.iter().filter(|id| !matches!(model.kind(**id), Kind::Null)).map(column).collect()
    }

    fn kind(&mut self, id: Id) -> Result<ColumnType, SchemaError> {
        let defined = &self.model.types[id];
        Ok(match (&defined.kind, defined.logical) {
            (_, Some(Logical::Decimal { precision: precision @ ..=PRECISION, scale })) => {
                ColumnType::Decimal { precision, scale }
            }
            (_, Some(Logical::Date)) => ColumnType::Date,
            (_, Some(Logical::Time { digits: 3 })) => ColumnType::Time { precision: 3 },
            (_, Some(Logical::Timestamp { digits, is_utc })) if digits == 3 || self.is_full => {
                ColumnType::Timestamp { precision: digits as u8, is_utc }
            }
            (Kind::Boolean, _) => ColumnType::Boolean,
            (Kind::Int, _) => ColumnType::Int,
            (Kind::Long, _) => ColumnType::BigInt,
            (Kind::Float, _) => ColumnType::Float,
            (Kind::Double, _) => ColumnType::Double,
            (Kind::Bytes | Kind::Fixed(..), _) => ColumnType::Bytes,
            (Kind::String | Kind::Enum(_), _) => ColumnType::String,
            (Kind::Array(items), _) => ColumnType::Array(Box::new(self.column("", *items)?)),
            (Kind::Map(values), _) => {
                let key = Column { name: String::new(), kind: ColumnType::String, nullable: false };
                ColumnType::Map(Box::new(key), Box::new(self.column("", *values)?))
            }
            (Kind::Record(record), _) => {
                let columns = record.fields.iter().map(|field| self.column(&field.name, field.id));
                ColumnType::Row(columns.collect::<Result<_, _>>()?)
            }
            (Kind::Null, _) => ColumnType::Unsupported("always null".to_owned()),
            (Kind::Union(branches), _) if self.is_full => ColumnType::Row(self.branches(branches)?),
            (Kind::Union(_), _) => ColumnType::Unsupported("a union of several types".to_owned()),
        })
    }
}
