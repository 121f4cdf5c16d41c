//! Verdicts on pairs of schemas.

use super::{PROTO2, PROTO3, parse, proto3, serialized, try_parse};
use crate::limits::INCOMPATIBILITIES;
use crate::schema::Schema;

fn verdict(old: &dyn Schema, new: &dyn Schema) -> String {
    let found = new.check_reads(old).expect("a verdict");
    Vec::from_iter(found.iter().map(|one| format!("{} {}", one.kind, one.path))).join(", ")
}

fn check(syntax: &str, cases: &[(&str, &str, &str)]) {
    let others = "message B {} message C {} enum E { Z = 0; }";
    for (old, new, expected) in cases {
        let file = |body| format!("syntax = '{syntax}'; message A {{ {body} }} {others}");
        assert_eq!(verdict(&*parse(&file(old)), &*parse(&file(new))), *expected, "{old} / {new}");
    }
}

#[test]
fn types_must_share_an_encoding() {
    let classes: [&[&str]; 7] = [
        &["int32", "int64", "uint32", "uint64", "bool", "E"],
        &["sint32", "sint64"],
        &["string", "bytes"],
        &["fixed32", "sfixed32"],
        &["fixed64", "sfixed64"],
        &["float"],
        &["double"],
    ];
    let schema =
        |kind| parse(&proto3(&format!("message A {{ {kind} a = 1; }} enum E {{ Z = 0; }}")));
    let all = classes.iter().flat_map(|class| class.iter().map(move |kind| (class, schema(kind))));
    let all = Vec::from_iter(all);
    for (class, old) in &all {
        for (other, new) in &all {
            let expected = if class == other { "" } else { "FIELD_SCALAR_KIND_CHANGED A.a" };
            assert_eq!(verdict(&**old, &**new), expected, "{old:?} {new:?}");
        }
    }
}

#[test]
fn proto3_changes() {
    let (both, apart) = ("oneof o { B a = 1; B b = 2; }", "B a = 1; B b = 2;");
    let cases = [
        ("B a = 1;", "B renamed = 1; C added = 2;", ""),
        ("B a = 1; enum Gone { G = 0; } map<bool, B> m = 2;", "", ""),
        ("B a = 1;", "C a = 1;", "FIELD_NAMED_TYPE_CHANGED A.a"),
        ("B a = 1;", "bytes a = 1;", "FIELD_KIND_CHANGED A.a"),
        ("map<bool, B> a = 1;", "repeated B a = 1;", "FIELD_KIND_CHANGED A.a"),
        ("map<int32, B> a = 1;", "map<int64, B> renamed = 1;", ""),
        ("map<int32, B> a = 1;", "map<string, B> a = 1;", "FIELD_SCALAR_KIND_CHANGED A.a"),
        ("map<int32, B> a = 1;", "map<int32, C> a = 1;", "FIELD_NAMED_TYPE_CHANGED A.a"),
        ("message I {} message J {}", "message J {}", "MESSAGE_REMOVED A.I"),
        ("message I { B a = 1; }", "message I { E a = 1; }", "FIELD_KIND_CHANGED A.I.a"),
        ("int32 a = 1;", "repeated int32 a = 1;", ""),
        ("optional int32 a = 1;", "repeated int32 a = 1;", "FIELD_NUMERIC_LABEL_CHANGED A.a"),
        ("optional string a = 1; optional B b = 2;", "repeated string a = 1;", ""),
        (both, "", ""),
        (both, apart, ""),
        (both, "oneof p { B a = 1; B b = 2; B c = 3; }", ""),
        (both, "oneof o { B a = 1; }", "ONEOF_FIELD_REMOVED A.b"),
        (both, "B a = 1;", "ONEOF_FIELD_REMOVED A.b"),
        ("optional B a = 1;", both, ""),
        (apart, both, "MULTIPLE_FIELDS_MOVED_TO_ONEOF A.o"),
        ("oneof o { B a = 1; } B b = 2;", both, "FIELD_MOVED_TO_EXISTING_ONEOF A.o"),
    ];
    check("proto3", &cases);
}

#[test]
fn proto2_changes() {
    let group = "optional group G = 1 { optional B a = 1; }";
    let cases = [
        ("", "required B a = 1;", "REQUIRED_FIELD_ADDED A.a"),
        ("required B a = 1;", "", "REQUIRED_FIELD_REMOVED A.a"),
        ("required E a = 1;", "optional E a = 1;", "FIELD_NUMERIC_LABEL_CHANGED A.a"),
        ("required string a = 1;", "optional string a = 1;", ""),
        (group, "", ""),
        (group, "optional group G = 1 { optional E a = 1; }", "FIELD_KIND_CHANGED A.G.a"),
        (group, "optional G g = 1; message G {}", "FIELD_KIND_CHANGED A.g"),
    ];
    check("proto2", &cases);
}

#[test]
fn a_schema_reads_itself_in_every_form() {
    for schema in [PROTO2, PROTO3].map(parse) {
        for text in [schema.normalized(), serialized(&*schema)] {
            assert_eq!(verdict(&*schema, &*parse(&text)) + &verdict(&*parse(&text), &*schema), "");
        }
    }
}

#[test]
fn imported_types_are_compared() {
    let schema = |package: &str, kind: &str| {
        let import = proto3(&format!("package {package}; message T {{ T t = 1; {kind} v = 2; }}"));
        let text = proto3(&format!("import 't'; message A {{ {package}.T t = 1; }}"));
        try_parse(&text, &[("t", &import)]).expect("a schema")
    };
    assert_eq!(verdict(&*schema("p", "int32"), &*schema("q", "int64")), "");
    assert_eq!(
        verdict(&*schema("p", "int32"), &*schema("p", "float")),
        "FIELD_SCALAR_KIND_CHANGED T.v, FIELD_NAMED_TYPE_CHANGED A.t"
    );
}

#[test]
fn a_report_has_both_sides_and_is_bounded() {
    let schema = |package: &str, kind: &str| {
        let fields = String::from_iter((1..200).map(|n| format!("{kind} f{n} = {n};")));
        parse(&proto3(&format!("{package} message A {{ {fields} }}")))
    };
    let found = schema("package p;", "string").check_reads(&*schema("", "repeated bool")).unwrap();
    let sides = |at: usize| (found[at].kind, &*found[at].reader, &*found[at].writer);
    assert_eq!(sides(0), ("PACKAGE_CHANGED", "package p", "no package"));
    assert_eq!(sides(1), ("FIELD_SCALAR_KIND_CHANGED", "string f1 = 1", "repeated bool f1 = 1"));
    assert_eq!(found.len(), INCOMPATIBILITIES);
}
