//! What another registry leaves behind: its schemas, its defaults and its subjects' names.

use corelog_schema::Format;

use super::decisions::{look_up, set_mode};
use super::{Node, avro, draft, stored};
use crate::config::{Defaults, Level, Mode};
use crate::decide::draft::Draft;
use crate::decide::{compatibility, register};
use crate::index::{Index, SchemaId};

#[test]
fn a_version_that_does_not_parse_is_found_evolved_and_imported() {
    let proto =
        |fields| draft(Format::Protobuf, &format!("syntax = 'proto3'; message A {{{fields}}}"));
    let json = |fields| draft(Format::Json, &format!("{{{fields}}}"));
    // The stored text, a successor with its fault, a repaired one, and one with another fault.
    for [old, next, repaired, other] in [
        ["a-b:int", "c:int=0 a-b:int", "ab:int=0", "c:Gone"].map(avro),
        ["Gone a = 1;", "bool b = 2;\nGone a = 1;", "bool b = 2;", "bool b;"].map(proto),
        [r#""$ref":"gone""#, r#""$ref":"gone","title":"T""#, "", r#""$ref":"lost""#].map(json),
    ] {
        let mut node = Node::default();
        assert_eq!(node.register("s", &old), Err(42201), "{old:?}");
        node.append([stored("s", 1, 1, &old)]);
        node.configure("s", r#"{"compatibility":"FULL_TRANSITIVE"}"#).expect("a config");
        let respelled =
            Draft { text: old.text.replace('{', "{\n "), normalize: true, ..old.clone() };
        for known in [&old, &respelled] {
            assert_eq!(look_up(&node, "s", known, false), Some(1), "{known:?}");
            assert_eq!(node.register("s", known), Ok((1, 1)));
        }
        let verdict = compatibility::test(&node.catalog, "s", &repaired, None).expect("a verdict");
        assert!(verdict.faults[0].contains("Version 1 cannot be compared"), "{verdict:?}");
        node.configure("s", r#"{"validateNewSchemas":true}"#).expect("a config");
        assert_eq!(node.register("s", &next), Err(42201), "{old:?}");
        node.configure("s", r#"{"validateNewSchemas":null}"#).expect("a config");
        let outcomes = [&other, &next, &repaired].map(|it| node.register("s", it));
        assert_eq!(outcomes, [Err(42201), Err(409), Err(409)], "{old:?}");
        let forced = [other, next, repaired].map(|it| Draft { force: true, ..it });
        let outcomes = forced.map(|it| node.register("s", &it));
        assert_eq!(outcomes, [Err(42201), Ok((2, 2)), Ok((3, 3))], "{old:?}");
        set_mode(&mut node, "copy", Mode::Import, false).expect("a mode");
        let cut = Draft { text: old.text[..old.text.len() - 1].to_owned(), ..old.clone() };
        let imports = [cut, old].map(|it| node.register("copy", &Draft { id: Some(9), ..it }));
        assert_eq!(imports, [Err(42201), Ok((1, 9))]);
    }
}

#[test]
fn a_hyphen_is_refused_only_where_it_is_new() {
    let hyphen = |fields| draft(Format::Avro, &avro(fields).text.replace("\"R\"", "\"db-1.R\""));
    let mut node = Node::default();
    let refusal = register::register(&node.catalog, "s", &hyphen("a:int")).expect_err("strict");
    assert!(refusal.message.contains("validateNewSchemas"), "{refusal}");
    node.append([stored("s", 1, 1, &hyphen("a:int"))]);
    assert_eq!(node.register("s", &hyphen("a:int b:int")), Err(409));
    assert_eq!(node.register("s", &hyphen("a:int b:int=0")), Ok((2, 2)));
    node.configure("s", r#"{"validateNewSchemas":true}"#).expect("a config");
    node.catalog.write().defaults.validates_new_schemas = false;
    assert_eq!(node.register("s", &hyphen("a:long")), Err(42201));
    assert_eq!(node.register("new", &hyphen("a:long")), Ok((1, 3)));
}

#[test]
fn the_default_level_applies_wherever_no_config_names_one() {
    let mut node = Node::default();
    node.catalog.write().defaults = Defaults::new("full", false, true).expect("a level");
    node.configure("own", r#"{"normalize":true}"#).expect("a config");
    node.configure("none", r#"{"compatibility":"NONE"}"#).expect("a config");
    let level = |scope| node.catalog.read().effective_config(scope).level();
    assert_eq!(["", "s", ":.c:s", "own"].map(level), [Level::Full; 4]);
    assert_eq!(level("none"), Level::None);
}

#[test]
fn a_transitive_check_goes_on_where_it_has_stopped() {
    let (mut node, new) = (Node::default(), avro("a:long"));
    node.configure("s", r#"{"compatibility":"BACKWARD_TRANSITIVE"}"#).expect("a config");
    node.append((2..=101).map(|at| stored("s", at, at, &avro(&format!("a:int f{at}:int")))));
    while let Err(error) = register::register(&node.catalog, "s", &new) {
        assert!(crate::error::Code::Again.is(&error), "{error}");
    }
    assert_eq!(new.passed.lock().expect("no panic").len(), 100);
    node.append([stored("s", 1, 1, &avro("a:string"))]);
    assert_eq!(node.register("s", &new), Err(409));
}

#[test]
fn the_index_compares_record_names() {
    let record = draft(Format::Avro, r#"{"type":"record","name":"A","namespace":"p","fields":[]}"#);
    let file = draft(Format::Protobuf, "package my-db.p; message A { message B {} } message C {}");
    for (schema, subject, prefix, is_accepted) in [
        (&record, "p.A", "", true),
        (&record, "A", "", false),
        (&record, "t-p.A", "", false),
        (&record, "t-p.A", "t-", true),
        (&record, "t-eu-p.A", "t-", false),
        (&record, ":.c:p.A", "", false),
        (&file, "t-my-db.p.A.B", "t-", true),
        (&file, "my-db.p.C", "", true),
        (&file, "my-db.p.B", "", false),
        (&file, "dir/a.proto", "", false),
        (&draft(Format::Protobuf, "import public 'a.proto';"), "p.A", "", true),
        (&draft(Format::Json, r#"{"title":"api-key"}"#), "api-key", "", true),
        (&draft(Format::Json, r#"{"title":"B"}"#), "A", "", false),
        (&draft(Format::Json, r#"{"title":"A B"}"#), "B", "", false),
        (&draft(Format::Json, "{}"), "A", "", true),
    ] {
        let (mut index, record) = (Index::new(), stored(subject, 1, 1, schema));
        index.apply(0, Some(&record.key), record.value.as_deref());
        let found = index.contains_by_name(prefix, SchemaId::Id(1), |_| true);
        assert_eq!(found, is_accepted, "{subject} after '{prefix}'");
    }
}

#[test]
fn an_alias_may_have_the_name_of_any_message() {
    let file = draft(Format::Protobuf, "package p; message A { message B {} } message C {}");
    for subject in ["a.proto", "p.C"] {
        for (alias, is_accepted) in
            [("t-p.A", true), ("t-p.A.B", true), ("t-p.C", true), ("t-p.B", false)]
        {
            let (mut node, mut index) = (Node::default(), Index::new());
            node.append([stored(subject, 1, 1, &file)]);
            node.configure(alias, &format!(r#"{{"alias":"{subject}"}}"#)).expect("an alias");
            for (offset, record) in &node.log.records {
                index.apply(*offset, Some(&record.key), record.value.as_deref());
            }
            let found = index.contains_by_name("t-", SchemaId::Id(1), |_| true);
            assert_eq!(found, is_accepted, "{alias} for {subject}");
        }
    }
}

#[test]
fn a_lookup_keeps_the_default_of_an_enum() {
    let file = |order: &str| {
        let values =
            Vec::from_iter(order.chars().map(|number| format!("V{number} = {number};"))).concat();
        draft(Format::Protobuf, &format!("message M {{ enum E {{ {values} }} optional E e = 1; }}"))
    };
    for (old, new, normalize, version) in [
        ("123", "132", false, Some(1)),
        ("123", "213", false, None),
        ("213", "123", true, None),
        ("213", "312", true, None),
        ("213", "231", true, Some(1)),
        // Registering this request stores the sorted text.
        ("123", "213", true, Some(1)),
    ] {
        let mut node = Node::default();
        node.append([stored("s", 1, 1, &file(old))]);
        let request = Draft { normalize, ..file(new) };
        assert_eq!(look_up(&node, "s", &request, false), version, "{old} by {new}");
    }
    let mut node = Node::default();
    assert_eq!(node.register("s", &Draft { normalize: true, ..file("213") }), Ok((1, 1)));
    assert_eq!(look_up(&node, "s", &file("213"), false), Some(1));
}
