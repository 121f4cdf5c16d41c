//! Infers a table's columns from JSON records that have no schema.

use std::collections::HashMap;

use crate::column::{Column, ColumnType};
use crate::json::Json;

/// The columns that hold all the records, whose timestamps are in ISO 8601.
///
/// Fields come in the order of their first sight, and all are nullable. Integers are `BigInt`,
/// since a sample cannot show that they stay small. A field with conflicting types, or with only
/// nulls, is a string. Records that are no objects count only if no record is an object, and then
/// make one unnamed column. Without any record or field there is no column.
#[must_use]
pub fn columns(records: &[Json]) -> Vec<Column> {
    let has_objects = records.iter().any(|record| record.as_object().is_some());
    let mut seen = Seen::Nothing;
    for record in records.iter().filter(|record| record.as_object().is_some() == has_objects) {
        seen.add(record);
    }
    match seen {
        Seen::Nothing => Vec::new(),
        Seen::Row(row) => row.columns(),
        other => vec![other.column("")],
    }
}

/// What the values at one place have been.
enum Seen<'a> {
    Nothing,
    Scalar(ColumnType),
    Array(Box<Seen<'a>>),
    Row(Row<'a>),
}

#[derive(Default)]
struct Row<'a> {
    fields: Vec<(&'a str, Seen<'a>)>,
    places: HashMap<&'a str, usize>,
}

impl Row<'_> {
    fn columns(self) -> Vec<Column> {
        self.fields.into_iter().map(|(name, seen)| seen.column(name)).collect()
    }
}

impl<'a> Seen<'a> {
    fn add(&mut self, value: &'a Json) {
        if matches!(self, Seen::Nothing) {
            *self = match value {
                Json::Null => return,
                Json::Array(_) => Seen::Array(Box::new(Seen::Nothing)),
                Json::Object(_) => Seen::Row(Row::default()),
                _ => Seen::Scalar(scalar(value)),
            };
        }
        match (&mut *self, value) {
            (_, Json::Null) => {}
            (Seen::Array(seen), Json::Array(elements)) => {
                elements.iter().for_each(|element| seen.add(element));
            }
            (Seen::Row(row), Json::Object(fields)) => {
                for (name, value) in fields {
                    let place = *row.places.entry(name).or_insert(row.fields.len());
                    if place == row.fields.len() {
                        row.fields.push((name, Seen::Nothing));
                    }
                    row.fields[place].1.add(value);
                }
            }
            (Seen::Scalar(kind), _) => *kind = widen(kind, scalar(value)),
            _ => *self = Seen::Scalar(ColumnType::String),
        }
    }

    fn column(self, name: &str) -> Column {
        let kind = match self {
            Seen::Scalar(kind) => kind,
            Seen::Array(element) => ColumnType::Array(Box::new(element.column(""))),
            Seen::Row(row) if !row.fields.is_empty() => ColumnType::Row(row.columns()),
            Seen::Row(_) | Seen::Nothing => ColumnType::String,
        };
        Column { name: name.to_owned(), kind, nullable: true }
    }
}

fn scalar(value: &Json) -> ColumnType {
    match value {
        Json::Bool(_) => ColumnType::Boolean,
        Json::Number(digits) if digits.parse::<i64>().is_ok() => ColumnType::BigInt,
        Json::Number(digits) => match digits.parse::<i128>() {
            Ok(integer) if integer.unsigned_abs() < 10_u128.pow(38) => {
                ColumnType::Decimal { precision: 38, scale: 0 }
            }
            _ => ColumnType::Double,
        },
        Json::String(text) => temporal(text).unwrap_or(ColumnType::String),
        Json::Null | Json::Array(_) | Json::Object(_) => ColumnType::String,
    }
}

fn widen(known: &ColumnType, new: ColumnType) -> ColumnType {
    use ColumnType::{BigInt, Decimal, Double, String, Timestamp};
    match (known.clone(), new) {
        (known, new) if known == new => new,
        (BigInt, wide @ Decimal { .. }) | (wide @ Decimal { .. }, BigInt) => wide,
        (BigInt | Decimal { .. } | Double, BigInt | Decimal { .. } | Double) => Double,
        (Timestamp { precision, is_utc }, Timestamp { precision: other, is_utc: also })
            if is_utc == also =>
        {
            Timestamp { precision: precision.max(other), is_utc }
        }
        _ => String,
    }
}

/// A date or a timestamp. Flink reads no zone other than `Z`, so one with an offset is text.
fn temporal(text: &str) -> Option<ColumnType> {
    let (date, rest) = text.split_at_checked(10)?;
    let [year, month, day] = numbers(date, '-', [4, 2, 2])?;
    let is_leap = year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
    let days = match month {
        2 => 28 + u32::from(is_leap),
        4 | 6 | 9 | 11 => 30,
        1..=12 => 31,
        _ => return None,
    };
    if !(1..=days).contains(&day) {
        return None;
    }
    if rest.is_empty() {
        return Some(ColumnType::Date);
    }
    let (time, is_utc) = rest.strip_suffix('Z').map_or((rest, false), |time| (time, true));
    let (time, fraction) = time.split_once('.').unwrap_or((time, "0"));
    let [hour, minute, second] = numbers(time.strip_prefix('T')?, ':', [2, 2, 2])?;
    let is_fraction =
        (1..=9).contains(&fraction.len()) && fraction.bytes().all(|byte| byte.is_ascii_digit());
    let precision = u8::try_from(fraction.len().next_multiple_of(3)).ok()?;
    (is_fraction && hour < 24 && minute < 60 && second < 60)
        .then_some(ColumnType::Timestamp { precision, is_utc })
}

/// Three numbers with so many digits each.
fn numbers(text: &str, separator: char, widths: [usize; 3]) -> Option<[u32; 3]> {
    let mut parts = text.splitn(3, separator);
    let [first, second, third] = widths.map(|width| {
        let part = parts.next().filter(|part| part.len() == width && !part.starts_with('+'));
        part?.parse().ok()
    });
    Some([first?, second?, third?])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inferred(records: &str) -> Vec<Column> {
        columns(Json::parse(records).expect(records).as_array().expect("a list"))
    }

    fn column(name: &str, kind: ColumnType) -> Column {
        Column { name: name.to_owned(), kind, nullable: true }
    }

    #[test]
    fn a_type_holds_all_its_values() {
        use ColumnType::{Array, BigInt, Boolean, Date, Decimal, Double, String, Timestamp};
        let timestamp = |precision, is_utc| Timestamp { precision, is_utc };
        for (values, kind) in [
            ("null, true", Boolean),
            ("1, null, -9223372036854775808", BigInt),
            ("1, 2.5, 3", Double),
            ("1e3", Double),
            ("1, 18446744073709551615, 2", Decimal { precision: 38, scale: 0 }),
            ("18446744073709551615, 0.5", Double),
            (r#"1, "1", 2"#, String),
            ("[1], 2, [3]", String),
            ("1, [2]", String),
            ("[], [null, 1], [2.5]", Array(Box::new(column("", Double)))),
            ("[]", Array(Box::new(column("", String)))),
            (r#""2024-02-29""#, Date),
            (r#""2023-02-29""#, String),
            (r#""2024-13-01""#, String),
            (r#""2024-02-2é""#, String),
            (r#""2024-02-29", "soon""#, String),
            (r#""2024-02-29T23:59:59Z""#, timestamp(3, true)),
            (r#""2024-02-29T10:00:00.1234", "2024-02-29T10:00:00""#, timestamp(6, false)),
            (r#""2024-02-29T10:00:00Z", "2024-02-29T10:00:00""#, String),
            (r#""2024-02-29T10:00:00+01:00""#, String),
            (r#""2024-02-29T24:00:00Z""#, String),
            (r#""2024-02-29T10:00:00.Z""#, String),
        ] {
            assert_eq!(inferred(&format!("[{values}]")), [column("", kind)], "{values}");
        }
    }

    #[test]
    fn fields_come_in_the_order_of_first_sight() {
        let records = r#"[{"z":null,"at":{"y":1},"e":{}}, 7, {"a":true,"at":{"x":"s","y":0.5}}]"#;
        let at = vec![column("y", ColumnType::Double), column("x", ColumnType::String)];
        let expected = [
            column("z", ColumnType::String),
            column("at", ColumnType::Row(at)),
            column("e", ColumnType::String),
            column("a", ColumnType::Boolean),
        ];
        assert_eq!(inferred(records), expected);
        for records in ["[]", "[null]", "[{}]"] {
            assert_eq!(inferred(records), [], "{records}");
        }
    }
}
