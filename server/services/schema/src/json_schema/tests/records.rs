//! Validation, and records to and from their bytes.

use super::support::{encode, json, rows, schema};
use crate::schema::{JsonStyle, SchemaError};

/// A schema, a valid record, an invalid record, and a part of its error.
const RECORDS: &str = r"
{'properties':{'a':{'items':{'type':'integer'}}}} | {'a':[1]} | {'a':[1,'x']}
  | the field /a/1 does not match the schema: 'x' is not of type 'integer'
{'required':['a','a']} | {'a':1} | {} | the record does not match the schema: 'a' is a required
{'properties':{'a':{}},'additionalProperties':false} | {'a':1} | {'extra':1} | extra
{'properties':{'a':false}} | {} | {'a':1} | /a does not match the schema: the schema allows no
{'properties':{'n':{'$ref':'#'},'v':{'type':'null'}}} | {'n':{'n':{}}} | {'n':{'n':{'v':1}}}
  | /n/n/v
{'properties':{'a/b':{'oneOf':[{'type':'null'},{'type':'object','properties':{'c':
  {'anyOf':[{'type':'null'},{'type':'string','maxLength':1}]}}}]}}}
  | {'a/b':{'c':'x'}} | {'a/b':{'c':'xy'}} | /a~1b/c does not match the schema: 'xy' is longer
{'oneOf':[{'properties':{'k':{'const':1}}},{'properties':{'k':{'const':2}},'required':['b']}]}
  | {'k':1} | {'k':2} | 'b' is a required
{'oneOf':[{'const':1},{'const':2}]} | 2 | 3 | 3 matches no schema of its oneOf
{'anyOf':[{'type':'null'},{'type':'string'}]} | null | 3 | 3 matches no schema of its anyOf
{'oneOf':[{'type':'number'},{'type':'integer'}]} | 1.5 | 1 | more than one
{'items':{'anyOf':[]}} | [] | [1] | /0
{'items':{'type':[]}} | [] | [1] | /0
{'multipleOf':0.01} | 19.99 | 0.001 | multiple
{'enum':[1.0,{'b':1,'a':2}]} | {'a':2,'b':1} | 2 | 2 is not one of
{@4,'minimum':1,'exclusiveMinimum':true,'const':9} | 2 | 1 | minimum
{@4,'maximum':1,'exclusiveMaximum':false} | 1 | 2 | maximum
{'maximum':18446744073709551616} | 18446744073709551616 | 18446744073709551617 | `maximum` takes
{'maximum':9223372036854775807} | 9223372036854775807 | 9223372036854775808 | maximum of
{'minimum':0.10000000000000000001} | 0.20000000000000000001 | 0.1 | `minimum` takes
{'properties':{'a':{'type':'integer'},'b':{'type':'number'}}}
  | {'a':1e30,'b':1.00000000000000000001} | {'a':1.00000000000000000001}
  | the field /a cannot be validated
{'items':{'anyOf':[{'multipleOf':2}]}} | [18446744073709551614] | [18446744073709551617]
  | the field /0 cannot be validated
{'enum':[{'a':[1]}]} | {'a':[1.0]} | {'a':[1.00000000000000000001]} | `enum` takes
{'uniqueItems':true} | [9007199254740992,9007199254740993,0.10000000000000000001]
  | [9007199254740993,1,9007199254740993.0] | `uniqueItems` takes
{'not':{'uniqueItems':true}} | [[1],[1.0]] | [{'a':0.1},{'a':0.10000000000000000001}]
  | `uniqueItems` takes
{'items':[{'type':'null'}],'additionalItems':false} | [null] | [null,1] | /1
{'items':{'type':'null'},'additionalItems':false} | [null,null] | [1] | /0
{@2019,'items':[{}],'additionalItems':{'type':'null'}} | [1,null] | [1,1] | /1
{@2020,'prefixItems':[{}],'items':{'type':'null'}} | [1,null] | [1,1] | /1
{'dependencies':{'a':['b'],'b':{'required':['c']}}} | {'c':1} | {'a':1} | 'b' is a required
{'dependencies':{'a':['b'],'b':{'required':['c']}}} | {'b':1,'c':1} | {'b':1} | 'c' is a required
{'if':{'minimum':5},'then':{'multipleOf':5},'else':false} | 10 | 1 | allows no value
{'$ref':'#/a','maximum':1,'a':{'minimum':0}} | 2 | -1 | minimum
{@2020,'$ref':'#/a','maximum':1,'a':{'minimum':0}} | 1 | 2 | maximum
{@2020,'oneOf':[{'properties':{'a':{}}}],'unevaluatedProperties':false} | {'a':1} | {'zz':1} | zz
{'format':'date-time'} | '2024-01-01T00:00:00Z' | 'noon' | date-time
{@2020,'format':'date-time','maxLength':4} | 'noon' | 'night' | longer
{'pattern':'^(a+)+$'} | 'aa' | 'aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa!' | not match '^
{'pattern':'^((?!no).)*$'} | 'yes' | 'a no' | not match '^
{'patternProperties':{'^(?!x)':{'type':'null'}}} | {'x':1} | {'y':1} | /y
{'properties':{'s':{'$ref':'http://json-schema.org/draft-07/schema#'}}}
  | {'s':{'items':[{}]}} | {'s':{'minimum':'x'}} | /s/minimum
{'properties':{'s':{'$ref':'http://json-schema.org/schema#'}}}
  | {'s':{'items':[{}]}} | {'s':{'minimum':'x'}} | /s/minimum
{'properties':{'s':{'$ref':'https://json-schema.org/draft/2019-09/schema'}}}
  | {'s':{'items':[{}]}} | {'s':{'minimum':'x'}} | /s/minimum
";

#[test]
fn an_invalid_record_is_refused_with_its_field() {
    let mut wrong = Vec::new();
    for row in rows(RECORDS) {
        let parsed = schema(&row[0]);
        match (encode(&*parsed, &row[1]), encode(&*parsed, &row[2])) {
            (Ok(valid), Err(SchemaError::Invalid(why)))
                if valid == json(&row[1]) && why.contains(&json(&row[3])) => {}
            other => wrong.push(format!("{}: {other:?}", row[0])),
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_record_keeps_its_order_and_digits() {
    let parsed = schema("{'type':'object'}");
    let written = "{ 'z': 1.10,\n 'a': [12345678901234567890123, 1e2] }";
    let compact = json("{'z':1.10,'a':[12345678901234567890123,1e2]}");
    assert_eq!(encode(&*parsed, written).as_ref(), Ok(&compact));
    assert_eq!(parsed.decode(json(written).as_bytes(), JsonStyle::Plain), Ok(compact));
    for payload in [&b""[..], b"{", b"\"\xff\""] {
        let decoded = parsed.decode(payload, JsonStyle::Standard);
        assert!(matches!(decoded, Err(SchemaError::Invalid(_))), "{payload:?}");
    }
}

#[test]
fn a_schema_that_cannot_validate_says_why() {
    for (text, part) in [
        (r"{'pattern':'\\p{javaLowerCase}'}", "javaLowerCase}\" is not ECMA 262"),
        ("{'oneOf':[{'$ref':'#'},{'type':'null'}]}", "applies itself to the same value"),
        (
            "{@2020,'$ref':'a','$defs':{
              'a':{'$id':'a','$ref':'b','$defs':{'t':{'$dynamicAnchor':'t','type':'null'}}},
              'b':{'$id':'b','$dynamicRef':'#t','$defs':{'t':{'$dynamicAnchor':'t'}}}}}",
            "the dynamic reference \"#t\"",
        ),
        (
            "{@2019,'$ref':'a','$defs':{'a':{'$id':'a','$recursiveAnchor':true,'$ref':'b'},
              'b':{'$id':'b','$recursiveAnchor':true,'items':{'$recursiveRef':'#'}}}}",
            "the dynamic reference \"#\"",
        ),
    ] {
        let why = encode(&*schema(text), "'a'").expect_err(text).to_string();
        assert!(why.contains(part), "{why}");
    }
}
