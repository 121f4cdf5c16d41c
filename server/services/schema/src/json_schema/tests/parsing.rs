//! What registers, what is refused, and the stored text.

use super::support::{encode, json, parse_with, rows, schema};
use crate::schema::SchemaError;

/// A schema, and a part of its error.
const INVALID: &str = r"
[] | at #: expected a schema
'string' | at #: expected a schema
{'type': | invalid JSON
{'type':'record'} | at #/type: expected null, boolean
{'properties':{'a/b':{'type':['string',1]}}} | at #/properties/a~1b/type:
{'properties':{'a':'string'}} | at #/properties/a: expected a schema
{'properties':[]} | at #/properties: expected an object
{'required':true} | at #/required: expected an array of strings, found true
{'items':[{},{'minLength':1.5}]} | at #/items/1/minLength: expected a whole number
{'maxItems':-1} | at #/maxItems:
{'multipleOf':0} | at #/multipleOf: expected a number above 0
{'exclusiveMinimum':true} | at #/exclusiveMinimum: expected a number
{'enum':'a'} | at #/enum: expected an array
{'oneOf':{}} | at #/oneOf: expected an array of schemas
{'title':1} | at #/title: expected a string
{'dependencies':{'a':[1]}} | at #/dependencies/a:
{'pattern':'(a'} | lacks a )
{'pattern':'a)'} | closes a group
{'pattern':'*a'} | repeats nothing
{'patternProperties':{'[a':{}}} | at #/patternProperties: the pattern '[a' lacks a ]
{'$ref':'#/definitions/a','definitions':{'a':{'type':1}}} | at #/definitions/a/type:
{@2020,'$defs':{'a':{'type':1}}} | at #/$defs/a/type:
{'$ref':1} | at #/$ref: expected a string
{'items':{'$ref':'#/definitions/a'}} | at #/items/$ref: '#/definitions/a' points to nothing
{'$ref':'#anchor'} | points to nothing
{'$ref':'other.json'} | files and URLs are never read
{'$ref':'https://schemas.invalid/a.json#/b'} | 'https://schemas.invalid/a.json' is neither
{'$ref':'#'} | leads back to itself
{'items':{'$ref':'#/a'},'a':{'$ref':'#/b'},'b':{'$ref':'#/a'}} | leads back to itself
{'properties':{'\u001b[2J':1}} | at #/properties/\u{1b}[2J:
";

#[test]
fn an_invalid_schema_is_refused_with_its_path() {
    for row in rows(INVALID) {
        match parse_with(&row[0], &[]) {
            Err(SchemaError::Invalid(why)) => assert!(why.contains(&json(&row[1])), "{why}"),
            other => panic!("{}: {other:?}", row[0]),
        }
    }
}

#[test]
fn what_confluent_tolerates_registers() {
    for text in [
        "true",
        "false",
        "{'$schema':'https://schemas.invalid/own','type':'string','own':{'type':1}}",
        "{@2020,'$defs':{'a':{@4,'minimum':1,'exclusiveMinimum':true}}}",
        "{'definitions':{'unused':{'type':'nonsense'}}}",
        "{'$ref':'#/a','type':'nonsense','a':{}}",
        "{'required':['a','a'],'enum':[],'allOf':[],'type':['null','null'],'format':'own'}",
        r"{'pattern':'^\\p{Alpha}++\\Q(\\E[(]\\)$'}",
        "{'oneOf':[{'$ref':'#'},{'type':'null'}]}",
    ] {
        assert_eq!(schema(text).canonical(), json(text));
    }
}

#[test]
fn the_stored_text_keeps_order_and_identity_does_not() {
    let written = schema("{ 'type': 'object', 'title': 'W',\n 'x': [{'b': 1.50, 'a': 2}] }");
    assert_eq!(written.canonical(), json("{'type':'object','title':'W','x':[{'b':1.50,'a':2}]}"));
    assert_eq!(written.normalized(), json("{'title':'W','type':'object','x':[{'a':2,'b':1.50}]}"));
    assert_eq!(written.record_name().as_deref(), Some("W"));
    let identity = |x: &str| schema(&format!("{{'title':'W','type':'object','x':{x}}}")).identity();
    assert_eq!(written.identity(), identity("[{'a':2,'b':1.5}]"));
    assert_ne!(written.identity(), identity("[{'a':2,'b':1.6}]"));
}

#[test]
fn numbers_are_stored_as_java_prints_them() {
    for (written, stored) in [
        ("100", "100"),
        ("-0", "0"),
        ("-0.0", "0.0"),
        ("-12.50", "-12.50"),
        ("1e2", "1E+2"),
        ("1.25e1", "12.5"),
        ("1e-06", "0.000001"),
        ("0.00000012", "1.2E-7"),
        ("123456789012345678901234", "123456789012345678901234"),
    ] {
        let text = |number: &str| json(&format!("{{'minimum':{number}}}"));
        assert_eq!(schema(&text(written)).canonical(), text(stored));
    }
}

/// A schema that must turn out to mean "an integer", and the names and texts of its references.
const REFERENCES: &str = r"
{'$ref':'#/definitions/a~1b~0%20c','definitions':{'a/b~ c':{'type':'integer'}}}
{'$ref':'#/definitions/List<é>','definitions':{'List<é>':{'type':'integer'}}}
{'$ref':'#/$defs/a','definitions':{'a':{'type':'integer'}}}
{'$ref':'#/own/1','own':[{},{'type':'integer'}]}
{'$ref':'#a','definitions':{'enum':{'$id':'#a','type':'integer'}}}
{@4,'$ref':'urn:own:a','definitions':{'a':{'id':'urn:own:a','type':'integer'}}}
{@2019,'$ref':'#a','$defs':{'x':{'$anchor':'a','type':'integer'}}}
{'$id':'urn:own:a','allOf':[{'$ref':'urn:own:a#/n'}],'n':{'type':'integer'}}
{'$ref':'b.json','n':{},'b':{'$id':'b.json','allOf':[{'$ref':'#/n'}],'n':{'type':'integer'}}}
{'allOf':[{'$id':'b.json','allOf':[{'$ref':'#/n'}]}],'n':{'type':'integer'}}
{'$ref':'n.json'} | n.json | {'type':'integer'}
{'$ref':'./n.json#'} | n.json | {'type':'integer'}
{'$ref':'my number'} | my number | {'type':'integer'}
{'$id':'urn:own:a','$ref':'n'} | n | {'type':'integer'}
{'$ref':'n.json#/a','b':{}} | n.json | {'a':{'$ref':'#/b'},'b':{'type':'integer'}}
{'$ref':'n.json#a'} | n.json | {@2020,'$defs':{'x':{'$anchor':'a','type':'integer'}}}
{'$id':'https://s.invalid/a/b','$ref':'../n'} | https://s.invalid/n | {'type':'integer'}
{'$id':'https://s.invalid/a/b','$ref':'https://s.invalid/a/n'} | n | {'type':'integer'}
{'$ref':'https://s.invalid/n'} | n | {'$id':'https://s.invalid/n','type':'integer'}
{'$ref':'a/b.json'} | n.json | {'type':'integer'} | a/b.json | {'$ref':'n.json'}
{'$ref':'a/b.json'} | a/n.json | {'type':'integer'} | a/b.json | {'$ref':'n.json'}
{'$id':'urn:same','$ref':'n','a':{}} | n | {'$id':'urn:same','$ref':'#/a','a':{'type':'integer'}}
{@2020,'$ref':'n','$defs':{'a':{'$dynamicAnchor':'t','type':'integer'}}}
  | n | {'$dynamicRef':'#t','$defs':{'a':{'$dynamicAnchor':'t'}}}
{@2020,'$ref':'n'} | n | {'$dynamicRef':'#t','$defs':{'a':{'$dynamicAnchor':'t','type':'integer'}}}
";

#[test]
fn references_resolve_by_pointer_id_anchor_and_name() {
    for row in rows(REFERENCES) {
        let references = Vec::from_iter(row[1..].chunks(2).map(|one| (&*one[0], &*one[1])));
        let parsed = parse_with(&row[0], &references).expect(&row[0]);
        assert_eq!(encode(&*parsed, "1").as_deref(), Ok("1"), "{row:?}");
        assert!(encode(&*parsed, "'1'").is_err(), "{row:?}");
    }
}

#[test]
fn an_error_in_a_reference_names_the_reference() {
    for (text, part) in [
        ("syntax = 3;", "the reference \"n.json\" is no JSON Schema"),
        ("{'items':{'$ref':'#/a'},'a':{'type':1}}", "at n.json#/a/type:"),
        ("{'type':1}", "at n.json#/type:"),
    ] {
        let why = parse_with("{'$ref':'n.json'}", &[("n.json", text)]).expect_err(text);
        assert!(why.to_string().contains(part), "{why}");
    }
}
