//! Registrations, lookups, deletes, configs and modes.

use corelog_schema::Format;
use corelog_schema::limits::REFERENCE_DEPTH;
use serde_json::json;

use super::{Node, avro, raw, versions};
use crate::config::{Level, Mode};
use crate::contract::Contract;
use crate::decide::draft::Draft;
use crate::decide::{compatibility, delete, lookup, settings};
use crate::definition::Reference;
use crate::error::Code;

fn with_property(draft: Draft, name: &str, value: &str) -> Draft {
    let metadata = serde_json::from_value(json!({"properties": {name: value}})).expect("metadata");
    Draft { contract: Contract { metadata, rule_set: None }, ..draft }
}

/// The record `T{number}`, with a field of the type `T{number - 1}` from the subject `t{..}`.
fn link(number: usize, version: i32) -> Draft {
    let (mut draft, name) = (avro(""), format!("T{}", number.saturating_sub(1)));
    if number > 0 {
        draft = avro(&format!("inner:{name}"));
        draft.references.push(Reference { subject: name.to_lowercase(), name, version });
    }
    Draft { text: draft.text.replace("\"R\"", &format!("\"T{number}\"")), ..draft }
}

pub(super) fn look_up(
    node: &Node,
    subject: &str,
    draft: &Draft,
    with_deleted: bool,
) -> Option<i32> {
    loop {
        match lookup::look_up(&node.catalog, subject, draft, with_deleted) {
            Err(error) if Code::Again.is(&error) => {}
            found => return found.expect("a valid schema").map(|entry| entry.version.number),
        }
    }
}

pub(super) fn set_mode(node: &mut Node, scope: &str, mode: Mode, force: bool) -> Result<(), u32> {
    node.run(|all| settings::set_mode(&all.read(), scope, mode, force))
}

#[test]
fn each_level_checks_its_directions_and_versions() {
    // Against `a:int`, and then `a:int=0 b:int=0`.
    let drafts = ["a:long b:int=0", "a:int=0 b:int", "b:int=0", "a:int=0 c:int", "a:string"];
    for (level, verdicts) in [
        ("NONE", "yyyyy"),
        ("BACKWARD", "yyy--"),
        ("BACKWARD_TRANSITIVE", "y-y--"),
        ("FORWARD", "-yyy-"),
        ("FORWARD_TRANSITIVE", "-y-y-"),
        ("FULL", "-yy--"),
        ("FULL_TRANSITIVE", "-----"),
    ] {
        for (fields, verdict) in drafts.iter().zip(verdicts.chars()) {
            let mut node = Node::default();
            node.register("s", &avro("a:int")).expect("the first");
            node.register("s", &avro("a:int=0 b:int=0")).expect("the second");
            node.configure("s", &format!(r#"{{"compatibility":"{level}"}}"#)).expect(level);
            let wanted = if verdict == 'y' { Ok((3, 3)) } else { Err(409) };
            assert_eq!(node.register("s", &avro(fields)), wanted, "{level} {fields}");
        }
    }
}

#[test]
fn a_refusal_names_the_field_both_sides_and_the_version() {
    let mut node = Node::default();
    node.register("s", &avro("depth:int")).expect("the first");
    let json = Draft { format: Format::Json, text: "{}".to_owned(), ..Draft::default() };
    for (draft, parts) in [
        (avro("depth:string"), ["TYPE_MISMATCH", "depth", "string", "int"]),
        (json, ["new schema has the type JSON", "AVRO", "{oldSchemaVersion: 1}", "'BACKWARD'"]),
    ] {
        let messages =
            compatibility::test(&node.catalog, "s", &draft, None).expect("a verdict").faults;
        assert!(parts.iter().all(|part| messages.concat().contains(part)), "{messages:?}");
    }
}

#[test]
fn ids_are_shared_within_a_context_and_never_reused() {
    let mut node = Node::default();
    for (subject, fields, wanted) in [
        ("a", "x:int", (1, 1)),
        ("a", "x:long", (2, 2)),
        ("a", "x:int", (1, 1)),
        ("b", "x:long", (1, 2)),
        (":.c:a", "x:long", (1, 1)),
        ("c", "y:int", (1, 3)),
    ] {
        assert_eq!(node.register(subject, &avro(fields)), Ok(wanted), "{subject} {fields}");
    }
    for (subject, is_permanent) in [("b", false), ("c", false), ("c", true)] {
        node.run(|all| delete::subject(&all.read(), subject, is_permanent)).expect(subject);
    }
    node.log.compact();
    *node.catalog.write() = node.log.state();
    assert_eq!(node.register("b", &avro("x:long")), Ok((2, 2)));
    assert_eq!(node.register("c", &avro("y:int")), Ok((1, 4)));
    assert_eq!(versions(&node.catalog.read()), ":.c:a/1:1 a/1:1 a/2:2 b/2:2 c/1:4");
}

#[test]
fn deletes_go_from_soft_to_permanent_and_respect_references() {
    let mut node = Node::default();
    node.register("t0", &link(0, 0)).expect("a base");
    node.register("t1", &link(1, -1)).expect("a referrer");
    node.configure("t0", r#"{"compatibility":"NONE"}"#).expect("a config");
    for (subject, version, is_permanent, wanted) in [
        ("no", None, false, Err(40401)),
        ("t0", Some(2), false, Err(40402)),
        ("t0", Some(1), false, Err(42206)),
        ("t0", None, false, Err(42206)),
        ("t1", Some(1), true, Err(40407)),
        ("t1", None, true, Err(40405)),
        ("t1", Some(1), false, Ok(())),
        ("t1", Some(1), false, Err(40406)),
        ("t1", None, false, Err(40404)),
        ("t0", None, false, Ok(())),
        ("t0", None, true, Err(42206)),
        ("t1", Some(1), true, Ok(())),
        ("t0", None, true, Ok(())),
    ] {
        let found = match version {
            Some(_) => node
                .run(|all| delete::version(&all.read(), subject, version, is_permanent))
                .map(drop),
            None => node.run(|all| delete::subject(&all.read(), subject, is_permanent)).map(drop),
        };
        assert_eq!(found, wanted, "{subject} {version:?} {is_permanent}");
    }
    assert_eq!(versions(&node.catalog.read()), "");
    assert_eq!(node.catalog.read().config("t0"), None);
}

#[test]
fn references_are_pinned_inlined_and_bounded() {
    let mut node = Node::default();
    assert_eq!(node.register("t1", &link(1, 1)), Err(42201));
    for number in 0..=REFERENCE_DEPTH {
        node.register(&format!("t{number}"), &link(number, -1)).expect("within the limit");
    }
    assert_eq!(node.register("long", &link(REFERENCE_DEPTH + 1, 1)), Err(42209));
    assert_eq!(node.register(":.c:t1", &link(1, 1)), Err(42201));
    assert_eq!(look_up(&node, "t1", &link(1, 1), false), Some(1));
    let inline = link(1, 1).text.replace("\"T0\"", &link(0, 0).text);
    assert_eq!(look_up(&node, "t1", &Draft { text: inline, ..Draft::default() }, false), Some(1));
}

#[test]
fn an_import_keeps_ids_and_versions_and_overwrites_nothing() {
    let mut node = Node::default();
    let import = |fields, id, version| Draft { id: Some(id), version, ..avro(fields) };
    node.register("old", &avro("x:int")).expect("a schema");
    assert_eq!(node.register("s", &import("a:int", 50, 7)), Err(42205));
    assert_eq!(set_mode(&mut node, "", Mode::Import, false), Err(42205));
    node.run(|all| delete::subject(&all.read(), "old", false)).expect("a delete");
    assert_eq!(set_mode(&mut node, "", Mode::Import, false), Ok(()));
    for (draft, wanted) in [
        (import("a:int", 50, 7), Ok((7, 50))),
        (import("a:int", 50, 7), Ok((7, 50))),
        (import("a:string", 20, 3), Ok((3, 20))),
        (import("a:int", 21, 0), Ok((8, 21))),
        (import("b:int", 50, 9), Err(42205)),
        (import("b:int", 60, 7), Err(42205)),
        (avro("b:int"), Err(42205)),
    ] {
        assert_eq!(node.register("s", &draft), wanted, "{draft:?}");
    }
    set_mode(&mut node, "", Mode::Readwrite, false).expect("a mode");
    assert_eq!(node.register("t", &avro("b:int")), Ok((1, 51)));
    assert_eq!(versions(&node.catalog.read()), "old/1:1- s/3:20 s/7:50 s/8:21 t/1:51");
    set_mode(&mut node, "last", Mode::Import, false).expect("a mode");
    node.register("last", &import("z:int", i32::MAX, 1)).expect("the last id");
    assert_eq!(node.register("u", &avro("c:int")), Err(42205));
}

#[test]
fn modes_and_configs_are_inherited_within_a_context() {
    let mut node = Node::default();
    node.register("a", &avro("x:int")).expect("a schema");
    for (scope, level) in [("", "FULL"), (":.__GLOBAL:", "NONE"), (":.c:", "FORWARD")] {
        node.configure(scope, &format!(r#"{{"compatibility":"{level}"}}"#)).expect(scope);
    }
    let levels = ["a", ":.c:a", ":.d:a"].map(|it| node.catalog.read().effective_config(it).level());
    assert_eq!(levels, [Level::Full, Level::Forward, Level::None]);
    set_mode(&mut node, "free", Mode::Readwrite, false).expect("a mode");
    set_mode(&mut node, "", Mode::Readonly, false).expect("a mode");
    assert_eq!(node.register("a", &avro("x:int")), Ok((1, 1)));
    assert_eq!(node.register("a", &avro("x:int y:int=0")), Err(42205));
    assert_eq!(node.run(|all| delete::subject(&all.read(), "a", false)), Err(42205));
    assert_eq!(node.configure("a", "{}"), Err(42205));
    assert_eq!(node.register("free", &avro("x:int")), Ok((1, 1)));
    set_mode(&mut node, "", Mode::ReadonlyOverride, false).expect("a mode");
    assert_eq!(node.register("free", &avro("x:int y:int=0")), Err(42205));
    node.run(|all| settings::delete_mode(&all.read(), "", true)).expect("a delete");
    assert!(node.catalog.read().modes().is_empty());
}

#[test]
fn a_config_is_honoured_or_refused() {
    let rule = |fields| format!(r#"{{"defaultRuleSet":{{"domainRules":[{{{fields}}}]}}}}"#);
    for (body, wanted) in [
        (r#"{"compatibility":"backward","unknown":1,"alias":null}"#.to_owned(), Ok(())),
        (r#"{"compatibility":"SIDEWAYS"}"#.to_owned(), Err(42203)),
        (r#"{"compatibility":1}"#.to_owned(), Err(42203)),
        (r#"{"normalize":[]}"#.to_owned(), Err(400)),
        (r#"{"compatibilityPolicy":"LENIENT"}"#.to_owned(), Err(42205)),
        (r#"{"alias":"a\n"}"#.to_owned(), Err(42208)),
        (rule(r#""name":"r","type":"CEL""#), Ok(())),
        (rule(r#""name":"1","type":"CEL""#), Err(42210)),
        (rule(r#""name":"r""#), Err(42210)),
        (rule(r#""name":"r","type":"CEL","mode":"UPGRADE""#), Err(42210)),
    ] {
        assert_eq!(Node::default().configure("s", &body), wanted, "{body}");
    }
}

#[test]
fn a_sensitive_property_is_refused() {
    let mut node = Node::default();
    let secret = json!({"properties": {"token": "x"}, "sensitive": ["token"]});
    for name in ["defaultMetadata", "overrideMetadata"] {
        assert_eq!(node.configure("s", &json!({name: secret}).to_string()), Err(42205));
    }
    node.configure("s", r#"{"defaultMetadata":{"sensitive":["token"]}}"#).expect("no value");
    assert_eq!(node.register("s", &with_property(avro("x:int"), "token", "x")), Err(42205));
    assert_eq!(node.register("s", &with_property(avro("x:int"), "owner", "x")), Ok((1, 1)));
}

#[test]
fn metadata_is_inherited_merged_and_grouped() {
    let mut node = Node::default();
    let major = |fields, value| with_property(avro(fields), "major", value);
    let config = json!({
        "compatibilityGroup": "major",
        "defaultMetadata": {"properties": {"major": "0", "owner": "x"}},
        "overrideMetadata": {"properties": {"zone": "eu"}},
    });
    node.configure("s", &config.to_string()).expect("a config");
    for (draft, wanted) in [
        (major("a:int", "1"), Ok((1, 1))),
        (avro("a:int"), Ok((1, 1))),
        (avro("a:string"), Err(409)),
        (major("a:string", "2"), Ok((2, 2))),
        (major("a:long", "1"), Ok((3, 3))),
        (with_property(Draft::default(), "major", "3"), Ok((4, 4))),
        (Draft { version: 9, ..avro("a:long b:int=0") }, Err(42201)),
        (Draft { version: 5, ..avro("a:long b:int=0") }, Ok((5, 5))),
        (avro("a:long b:int=0"), Ok((5, 5))),
    ] {
        assert_eq!(node.register("s", &draft), wanted, "{draft:?}");
    }
    let latest = node.catalog.read().version("s", None, false).expect("a version");
    let wanted = json!({"confluent:version": "5", "major": "3", "owner": "x", "zone": "eu"});
    assert_eq!(json!(latest.version.definition.contract().metadata)["properties"], wanted);
}

#[test]
fn a_version_in_a_registration_demands_the_next_or_the_latest() {
    let mut node = Node::default();
    for (fields, version, wanted) in [
        ("a:int", 0, Ok((1, 1))),
        ("a:int", -1, Ok((1, 1))),
        ("a:int", 2, Ok((2, 2))),
        ("a:int", -1, Ok((2, 2))),
        ("a:int", 2, Err(42201)),
        ("a:int", 0, Ok((1, 1))),
        ("a:int b:int=0", 0, Ok((3, 3))),
        ("a:int", -1, Ok((4, 4))),
    ] {
        assert_eq!(node.register("s", &Draft { version, ..avro(fields) }), wanted, "{version}");
    }
}

#[test]
fn a_protobuf_descriptor_finds_the_version_of_its_text() {
    let mut node = Node::default();
    let text = r#"syntax = "proto3"; message A { B b = 1; } message B {}"#.to_owned();
    let draft = Draft { format: Format::Protobuf, text, ..Draft::default() };
    node.register("s", &draft).expect("a schema");
    let entry = node.catalog.read().version("s", None, false).expect("a version");
    let text = node.catalog.stored(&entry).expect("a schema").formatted("serialized");
    assert_eq!(node.register("s", &Draft { text: text.expect("base64"), ..draft }), Ok((1, 1)));
}

#[test]
fn a_protobuf_descriptor_with_other_options_finds_a_version_and_registers_its_own() {
    let mut node = Node::default();
    let protobuf = |text| Draft { format: Format::Protobuf, text, ..Draft::default() };
    let text = |options: &str| {
        format!(
            "syntax = 'proto3'; import 'google/protobuf/descriptor.proto';
             message A {{ bool a = 1 {options}; }}
             extend google.protobuf.FieldOptions {{ int32 rank = 5000; }}"
        )
    };
    node.register("s", &protobuf(text(""))).expect("a schema");
    for (options, found, registered) in
        [("[(rank) = 1]", 1, 2), ("[(rank) = 2]", 1, 3), ("[(rank) = 1]", 2, 2), ("", 1, 1)]
    {
        let schema = corelog_schema::parse(Format::Protobuf, &text(options), &[]).expect(options);
        let descriptor = protobuf(schema.formatted("serialized").expect("base64"));
        assert_eq!(look_up(&node, "s", &descriptor, false), Some(found), "{options}");
        for draft in [descriptor, protobuf(text(options))] {
            assert_eq!(node.register("s", &draft), Ok((registered, registered)), "{options}");
        }
    }
}

#[test]
fn a_protobuf_descriptor_is_found_after_an_import_has_got_its_options() {
    let mut node = Node::default();
    // A file, and the version of the one that it imports.
    let file = |body: &str, import: Option<(&str, i32)>| {
        let references = Vec::from_iter(import.map(|(subject, version)| Reference {
            name: format!("{subject}.proto"),
            subject: subject.to_owned(),
            version,
        }));
        let name = references.first().map_or("google/protobuf/descriptor.proto", |one| &one.name);
        let text = format!("syntax = 'proto3'; import '{name}'; {body}");
        Draft { format: Format::Protobuf, text, references, ..Draft::default() }
    };
    let rank = "extend google.protobuf.FieldOptions { int32 rank = 5000; }";
    for (fields, version) in [("", 1), ("[(rank) = 1]", 2), ("[(rank) = 1]; bool b = 2", 3)] {
        let a = file(&format!("message A {{ bool a = 1 {fields}; }} {rank}"), None);
        node.register("a", &a).expect(fields);
        node.register("b", &file("message B { A a = 1; }", Some(("a", version)))).expect(fields);
    }
    let text = |version| file("message C { B b = 1; }", Some(("b", version)));
    node.register("c", &text(1)).expect("a schema");
    let stored = node.catalog.read().version("c", None, false).expect("a version");
    let serialized = node.catalog.stored(&stored).expect("a schema").formatted("serialized");
    for (version, found) in [(1, Some(1)), (2, Some(1)), (3, None)] {
        let descriptor = Draft { text: serialized.clone().expect("base64"), ..text(version) };
        assert_eq!(look_up(&node, "c", &descriptor, false), found, "{version}");
    }
    assert_eq!(look_up(&node, "c", &text(2), false), None);
}

#[test]
fn reserved_names_stay_reserved() {
    let mut node = Node::default();
    let reserving = |fields, names| with_property(avro(fields), "confluent:reserved", names);
    node.configure("s", r#"{"validateFields":true}"#).expect("a config");
    node.register("s", &reserving("a:int", "b, c")).expect("a schema");
    assert_eq!(node.register("s", &avro("a:int b:int=0")), Err(409));
    assert_eq!(node.register("s", &reserving("a:int", "b")), Err(409));
    assert_eq!(node.register("s", &avro("a:int d:int=0")), Ok((2, 2)));
}

#[test]
fn a_subject_with_many_foreign_versions_is_searched_in_slices() {
    let mut node = Node::default();
    let foreign = |number: i32, field: &str| {
        let key = json!({"keytype": "SCHEMA", "subject": "s", "version": number, "magic": 1});
        let text = avro(&format!("{field}:int")).text.replace(',', ", ");
        raw(&key.to_string(), Some(&json!({"id": number, "schema": text}).to_string()))
    };
    node.append((1..=2100).map(|number| foreign(number, &format!("f{number}"))));
    let first = lookup::look_up(&node.catalog, "s", &avro("f2100:int"), false);
    assert!(first.is_err_and(|error| Code::Again.is(&error)));
    assert_eq!(node.register("s", &avro("f2100:int")), Ok((2100, 2100)));
    node.append([foreign(7, "other")]);
    node.run(|all| delete::version(&all.read(), "s", Some(8), false)).expect("a delete");
    for (field, with_deleted, wanted) in
        [("f7", true, None), ("other", false, Some(7)), ("f8", false, None), ("f8", true, Some(8))]
    {
        assert_eq!(look_up(&node, "s", &avro(&format!("{field}:int")), with_deleted), wanted);
    }
}
