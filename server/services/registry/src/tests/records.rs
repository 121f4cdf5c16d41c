//! Reading the records of other registries, and writing ours.

use corelog_schema::Format;
use serde_json::{Value, json};

use super::{Node, avro, raw, versions};
use crate::config::Level;
use crate::decide::delete;
use crate::decide::draft::Draft;
use crate::definition::{Reference, parse_guid, print_guid};
use crate::index::{Index, SchemaId};
use crate::record::Raw;

fn key(subject: &str, version: i32) -> String {
    format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":{version},"magic":1}}"#)
}

fn value(id: i32, more: &str) -> String {
    format!(r#"{{"id":{id},"schema":"\"int\""{more}}}"#)
}

fn schema(subject: &str, version: i32, id: i32) -> Raw {
    raw(&key(subject, version), Some(&value(id, "")))
}

fn scoped(keytype: &str, subject: &str, value: &str) -> Raw {
    raw(&format!(r#"{{"keytype":"{keytype}","subject":{subject},"magic":0}}"#), Some(value))
}

fn sequenced(seq: i64, version: i32, value: Option<&str>) -> Raw {
    raw(&key("a", version).replace('}', &format!(r#","seq":{seq},"node":0}}"#)), value)
}

#[test]
fn records_after_two_versions_have_their_effect() {
    let deleted = value(1, r#","deleted":true"#);
    let subject_delete = || scoped("DELETE_SUBJECT", r#""a""#, r#"{"subject":"a","version":1}"#);
    for (what, records, wanted, highest_id) in [
        ("null", vec![raw(&key("a", 2), None)], "a/1:1", 2),
        ("empty value", vec![raw(&key("a", 2), Some(""))], "a/1:1", 2),
        ("soft delete", vec![raw(&key("a", 1), Some(&deleted))], "a/1:1- a/2:2", 2),
        ("overwrite", vec![schema("a", 1, 7)], "a/1:7 a/2:2", 7),
        ("subject", vec![subject_delete()], "a/1:1- a/2:2", 2),
        ("clear", vec![subject_delete(), scoped("CLEAR_SUBJECT", "null", "{}")], "a/2:2", 2),
        ("context", vec![schema(":.x:a", 1, 9)], ":.x:a/1:9 a/1:1 a/2:2", 2),
        ("seq is the offset", vec![sequenced(2, 3, Some(&value(3, "")))], "a/1:1 a/2:2 a/3:3", 3),
        ("seq lost", vec![sequenced(1, 2, Some(&value(9, "")))], "a/1:1 a/2:2", 2),
        ("seq in a tombstone", vec![sequenced(1, 2, None)], "a/1:1", 2),
        (
            "type",
            vec![raw(&key("b", 1), Some(&value(5, r#","schemaType":"X""#)))],
            "a/1:1 a/2:2",
            5,
        ),
        ("damaged", vec![raw("{", Some("{}")), raw(&key("a", 1), Some("[1"))], "a/1:1 a/2:2", 2),
        ("unknown key", vec![scoped("ASSOC", r#""a""#, "{}"), schema("a", 0, 4)], "a/1:1 a/2:2", 2),
    ] {
        let mut node = Node::default();
        node.append([schema("a", 1, 1), schema("a", 2, 2)]);
        node.append(records);
        let state = node.catalog.read();
        assert_eq!(
            (versions(&state).as_str(), state.highest_id(".")),
            (wanted, highest_id),
            "{what}"
        );
    }
}

#[test]
fn a_permanent_delete_outlasts_compaction_in_every_spelling() {
    let mut node = Node::default();
    let old_key = r#"{"subject":"a","version":1,"magic":0,"keytype":"SCHEMA"}"#;
    let level = r#"{"compatibilityLevel":"FULL"}"#;
    node.append([raw(old_key, Some(&value(5, ""))), sequenced(0, 1, Some(&value(5, "")))]);
    node.append([raw(r#"{"subject":"a","magic":0,"keytype":"CONFIG"}"#, Some(level))]);
    for is_permanent in [false, true] {
        assert_eq!(node.run(|all| delete::version(&all.read(), "a", Some(1), is_permanent)), Ok(1));
    }
    node.log.compact();
    let noop = raw(r#"{"keytype":"NOOP", "magic":0}"#, Some(r#"{"highestIds":{".":5}}"#));
    assert_eq!(Vec::from_iter(node.log.records.values()), [&noop]);
    assert_eq!(node.log.state().highest_id("."), 5);
}

#[test]
fn a_rewrite_keeps_unknown_fields() {
    let mut node = Node::default();
    let more = r#","md5":"AAAAAAAAAAAAAAAAAAAAAQ==","later":[1],"metadata":{"novel":true}"#;
    node.append([raw(&key("a", 1), Some(&value(1, more)))]);
    node.append([scoped("CONFIG", "null", r#"{"compatibilityLevel":"FULL","later":2}"#)]);
    node.run(|all| delete::version(&all.read(), "a", Some(1), false)).expect("a delete");
    node.configure("", r#"{"normalize":true}"#).expect("an update");
    let written = |offset: i64| -> Value {
        serde_json::from_slice(node.log.records[&offset].value.as_ref().expect("a value")).unwrap()
    };
    let full = value(1, &format!(r#"{more},"subject":"a","version":1,"deleted":true"#));
    assert_eq!(written(2), serde_json::from_str::<Value>(&full).expect("JSON"));
    assert_eq!(written(3), json!({"compatibilityLevel": "FULL", "normalize": true, "later": 2}));
    let state = node.catalog.read();
    assert_eq!(state.effective_config("b").level(), Level::Full);
    assert_eq!(Vec::from_iter(state.ids(".", 1_u128.to_be_bytes())), [1]);
}

#[test]
fn our_records_have_confluents_bytes() {
    let mut node = Node::default();
    let plain = |format, text: &str| Draft { format, text: text.to_owned(), ..Draft::default() };
    node.register("a", &plain(Format::Avro, r#"{ "type": "string" }"#)).expect("Avro");
    node.register(":.x:b", &plain(Format::Json, "{}")).expect("JSON");
    node.configure("", r#"{"compatibility":"full"}"#).expect("a config");
    node.run(|all| delete::subject(&all.read(), "a", false)).expect("a delete");
    let wanted = [
        (
            r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#,
            r#"{"subject":"a","version":1,"id":1,"schema":"\"string\"","deleted":false}"#,
        ),
        (
            r#"{"keytype":"CONTEXT","tenant":"default","context":".x","magic":0}"#,
            r#"{"context":".x","tenant":"default"}"#,
        ),
        (
            r#"{"keytype":"SCHEMA","subject":":.x:b","version":1,"magic":1}"#,
            concat!(
                r#"{"subject":":.x:b","version":1,"id":1,"schemaType":"JSON","schema":"{}","#,
                r#""deleted":false}"#
            ),
        ),
        (r#"{"keytype":"CONFIG","magic":0}"#, r#"{"compatibilityLevel":"FULL"}"#),
        (
            r#"{"keytype":"DELETE_SUBJECT","subject":"a","magic":0}"#,
            r#"{"subject":"a","version":1}"#,
        ),
    ];
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let found =
        node.log.records.values().map(|it| (text(&it.key), text(it.value.as_ref().unwrap())));
    assert_eq!(
        Vec::from_iter(found),
        wanted.map(|(key, value)| (key.to_owned(), value.to_owned()))
    );
}

/// The expected values are `md5sum` of the parts, joined as Confluent's registry joins them.
#[test]
fn a_guid_is_the_md5_of_text_references_metadata_and_rules() {
    let reference = json!([Reference { name: "n".into(), subject: "s".into(), version: 2 }]);
    let metadata = r#"{"sensitive":["z"],"properties":{"p":"v"},"tags":{"f":["B","A"]}}"#;
    let rules = r#"{"domainRules":[{"name":"r","type":"CEL","expr":"e","disabled":true}]}"#;
    for (more, wanted) in [
        (String::new(), "ef524ea1-b91e-7317-3d93-8ade36c1db32"),
        (format!(r#","references":{reference}"#), "f6cf3f7e-e2a5-c72d-e459-3565d4c45b2a"),
        (
            format!(r#","metadata":{metadata},"ruleSet":{rules}"#),
            "aa03ba1f-6a85-165b-b444-494a24273622",
        ),
    ] {
        let mut node = Node::default();
        node.append([raw(&key("a", 1), Some(&value(1, &more)))]);
        let guid =
            node.catalog.read().version("a", None, false).expect("one").version.definition.guid;
        assert_eq!(print_guid(guid), wanted);
        assert_eq!(parse_guid(wanted), Some(guid));
    }
}

#[test]
fn the_index_knows_live_and_soft_deleted_versions_and_aliases() {
    let mut node = Node::default();
    for (subject, fields) in [("a", "x:int"), ("b", "x:int"), ("c", "y:int"), (":.x:d", "z:int")] {
        node.register(subject, &avro(fields)).expect(subject);
    }
    node.configure("alias", r#"{"alias":"a"}"#).expect("an alias");
    for (subject, is_permanent) in [("b", false), ("c", false), ("c", true)] {
        node.run(|all| delete::subject(&all.read(), subject, is_permanent)).expect(subject);
    }
    let mut index = Index::new();
    for (offset, Raw { key, value }) in &node.log.records {
        index.apply(*offset, Some(key), value.as_deref());
    }
    let guid = node.catalog.read().version("a", None, false).expect("one").version.definition.guid;
    for id in [SchemaId::Id(1), SchemaId::Guid(guid)] {
        assert_eq!(Vec::from_iter(index.subjects(id)), ["a", "b"]);
        assert_eq!(
            ["a", "b", "alias", "c"].map(|it| index.contains(it, id)),
            [true, true, true, false]
        );
    }
    assert!(!index.contains("c", SchemaId::Id(2)));
    assert!(!index.contains(":.x:d", SchemaId::Guid(guid)));
}
