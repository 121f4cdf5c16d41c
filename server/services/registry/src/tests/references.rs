//! References that disagree on a version, and other spellings of a registered schema.

use corelog_schema::{Format, JsonStyle};
use serde_json::json;

use super::decisions::look_up;
use super::{Node, avro, draft, stored};
use crate::decide::draft::Draft;
use crate::definition::Reference;

const FORMATS: [Format; 3] = [Format::Avro, Format::Protobuf, Format::Json];

/// A type with fields such as `cents`, a number, and `Money@2`, which has that version's type.
fn shape(format: Format, name: &str, fields: &str) -> Draft {
    let (mut references, mut parts, mut imports) = (Vec::new(), Vec::new(), String::new());
    let mut names = Vec::from_iter(fields.split(' ').map(|field| match field.split_once('@') {
        Some((kind, version)) => {
            let version = version.parse().expect("a number");
            references.push(Reference { name: kind.into(), subject: kind.into(), version });
            (kind.to_lowercase(), Some(kind))
        }
        None => (field.to_owned(), None),
    }));
    names.sort();
    for (number, (field, kind)) in (1..).zip(names) {
        imports.extend(kind.map(|kind| format!("import \"{kind}\";")));
        parts.push(match format {
            Format::Avro => format!("{field}:{}", kind.unwrap_or("int")),
            Format::Protobuf => format!("{} {field} = {number};", kind.unwrap_or("int32")),
            Format::Json => {
                format!("\"{field}\":{}", kind.map_or(json!({}), |it| json!({"$ref": it})))
            }
        });
    }
    let text = match format {
        Format::Avro => avro(&parts.join(" ")).text.replace("\"R\"", &format!("\"{name}\"")),
        Format::Protobuf => {
            format!("syntax = 'proto3'; {imports} message {name} {{{}}}", parts.concat())
        }
        Format::Json => {
            format!(r#"{{"additionalProperties":false,"properties":{{{}}}}}"#, parts.join(","))
        }
    };
    Draft { references, ..draft(format, &text) }
}

fn shop(format: Format) -> Node {
    let mut node = Node::default();
    node.configure("", r#"{"compatibility":"NONE"}"#).expect("a config");
    for (name, fields) in
        [("Money", "cents"), ("Money", "cents unit"), ("Line", "Money@1"), ("Tax", "Money@2")]
    {
        node.register(name, &shape(format, name, fields)).expect(name);
    }
    node
}

/// Whether the subject `t` keeps a record with `line`, with `other`, and with a `unit` in both.
fn keeps_unit(node: &Node, other: &str) -> bool {
    let money = json!({"cents": 1, "unit": 2});
    let held = if other == "money" { money.clone() } else { json!({"money": money}) };
    let record = json!({"line": {"money": money}, other: held}).to_string();
    let entry = node.catalog.read().version("t", None, false).expect("a version");
    let (schema, mut payload) = (node.catalog.stored(&entry).expect("a schema"), Vec::new());
    schema.encode(&record, None, &mut payload).is_ok()
        && schema.decode(&payload, JsonStyle::Plain) == Ok(record)
}

#[test]
fn an_older_indirect_reference_loses_in_any_order() {
    for (fields, other) in [
        ("Line@1 Money@2", "money"),
        ("Money@2 Line@1", "money"),
        ("Line@1 Tax@1", "tax"),
        ("Tax@1 Line@1", "tax"),
    ] {
        for (format, normalize) in FORMATS.into_iter().flat_map(|it| [(it, false), (it, true)]) {
            let (mut node, mut order) = (shop(format), shape(format, "Order", fields));
            order.normalize = normalize;
            assert_eq!(node.register("t", &order), Ok((1, 5)));
            assert!(keeps_unit(&node, other), "{order:?}");
            let entry = node.catalog.read().version("t", None, false).expect("a version");
            assert_eq!(entry.version.definition.references[1].name, "Line", "{order:?}");
            for _ in 0..2 {
                assert_eq!(look_up(&node, "t", &order, false), Some(1), "{order:?}");
                order.references.reverse();
            }
        }
    }
}

#[test]
fn a_stored_order_keeps_its_id_and_the_layout_of_avro() {
    for format in FORMATS {
        let mut node = shop(format);
        let orders = ["Money@2 Line@1", "Line@1 Money@2"].map(|it| shape(format, "Order", it));
        node.append([stored("t", 1, 5, &orders[0]), stored("t", 2, 6, &orders[1])]);
        assert_eq!(orders.map(|it| node.register("t", &it)), [Ok((1, 5)), Ok((2, 6))]);
        assert_eq!(keeps_unit(&node, "money"), format != Format::Avro);
    }
}

#[test]
fn a_schema_is_found_by_its_text_normalized_or_not() {
    for (format, text) in [
        (Format::Avro, r#"{"type": "string", "connect.version": 1, "connect.name": "x"}"#),
        (Format::Avro, r#"{"type":"error","name":"E","doc":"","aliases":["b","a"],"fields":[]}"#),
        (Format::Json, r#"{"type": "number", "minimum": 1.50}"#),
        (Format::Protobuf, "syntax = 'proto3'; message A { B b = 2; int32 a = 1; } message B {}"),
    ] {
        for (first, second) in [(false, false), (false, true), (true, false), (true, true)] {
            let mut node = Node::default();
            let [first, second] =
                [first, second].map(|normalize| Draft { normalize, ..draft(format, text) });
            node.register("s", &first).expect(text);
            assert_eq!(look_up(&node, "s", &second, false), Some(1), "{second:?}");
            // Without normalizing, Protobuf's fields in another order are a new version.
            let is_new = format == Format::Protobuf && first.normalize && !second.normalize;
            let expected = if is_new { (2, 2) } else { (1, 1) };
            assert_eq!(node.register("s", &second), Ok(expected), "{second:?}");
        }
    }
}
