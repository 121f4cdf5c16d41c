//! Long chains, fan-out and backtracking end in a verdict or a named limit, on a test's stack.

use std::sync::Arc;

use super::support::{encode, faults, parse_with, schema};
use crate::limits::{DEPTH, INCOMPATIBILITIES};
use crate::schema::{Schema, SchemaError};

/// So many definitions, in each of which `NEXT` refers to the next, and then a last one.
fn chain(count: usize, each: &str, last: &str) -> Arc<dyn Schema> {
    let next = |index: usize| format!("{{'$ref':'#/d/{}'}}", index + 1);
    let all = Vec::from_iter((0..count).map(|index| each.replace("NEXT", &next(index))));
    schema(&format!("{{@2020,'$ref':'#/d/0','d':[{},{last}]}}", all.join(",")))
}

fn is_limit<T>(result: Result<T, SchemaError>) -> bool {
    matches!(result, Err(SchemaError::Limit(why)) if why.contains("limit"))
}

fn nested(levels: usize, core: &str) -> String {
    format!("{}{core}{}", "[".repeat(levels), "]".repeat(levels))
}

#[test]
fn patterns_count_by_what_they_repeat() {
    for (pattern, mebibytes) in [
        ("^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$", 0_usize),
        (r"^[\\p{L} ]{1,100}$", 6),
        ("(.{100}){50}", 5),
        ("((a{9999999}){9999999}){9999999}", 64),
    ] {
        let parsed = schema(&format!("{{'pattern':'{pattern}'}}"));
        assert_eq!(parsed.implied_bytes() >> 20, mebibytes, "{pattern}");
    }
}

#[test]
fn long_chains_take_no_stack() {
    for (each, validates) in [("NEXT", true), ("{'items':NEXT}", true), ("{'anyOf':[NEXT]}", false)]
    {
        let [old, new] = ["{'type':'number'}", "{'type':'integer'}"].map(|l| chain(3000, each, l));
        assert_eq!(faults(&*new, &*old), [""; 0], "{each}");
        let found = faults(&*old, &*new);
        assert!((1..=INCOMPATIBILITIES).contains(&found.len()) && found[0].len() < 2100, "{each}");
        assert_eq!(is_limit(encode(&*old, "1")), !validates, "{each}");
        assert_eq!(is_limit(old.columns()), each != "NEXT", "{each}");
    }
}

#[test]
fn fan_out_on_one_value_is_compared_and_not_validated() {
    let each = "{'allOf':[NEXT,{'anyOf':[NEXT,{'type':'null'}]}]}";
    let [old, new] = ["{'type':'number'}", "{'type':'integer'}"].map(|last| chain(50, each, last));
    assert_eq!(faults(&*new, &*old), [""; 0]);
    assert!(!faults(&*old, &*new).is_empty());
    assert!(is_limit(encode(&*old, "1")) && is_limit(old.columns()));
}

#[test]
fn fan_out_at_each_level_of_a_record_is_validated() {
    for each in [
        "{'allOf':[{'items':NEXT},{'items':NEXT,'minItems':1}]}",
        "{'anyOf':[{'items':NEXT},{'items':NEXT,'minItems':1}]}",
        "{'oneOf':[{'items':NEXT},{'items':NEXT,'contains':false}],'unevaluatedItems':false}",
    ] {
        let parsed = chain(50, each, "{'type':'integer'}");
        assert_eq!(encode(&*parsed, &nested(50, "1")).map(drop), Ok(()), "{each}");
        let refused = encode(&*parsed, &nested(50, "null"));
        assert!(matches!(refused, Err(SchemaError::Invalid(_))), "{each}");
    }
}

#[test]
fn the_deepest_schemas_and_records_fit_the_stack() {
    let text = "{'items':".repeat(DEPTH - 1) + "{'type':'integer'}" + &"}".repeat(DEPTH - 1);
    let deep = schema(&text);
    assert_eq!(faults(&*deep, &*schema(&text)), [""; 0]);
    assert!(deep.columns().is_ok() && encode(&*deep, &nested(DEPTH - 1, "1")).is_ok());
    let each = "{'oneOf':[NEXT,{'type':'null'}]}";
    let last = "{'type':'array','items':{'$ref':'#'}}";
    assert!(encode(&*chain(7, each, last), &nested(DEPTH, "null")).is_ok());
    let refused = encode(&*chain(7, each, last), &nested(DEPTH, "1"));
    assert!(matches!(refused, Err(SchemaError::Invalid(_))));
    assert!(is_limit(encode(&*chain(8, each, last), &nested(DEPTH, "null"))));
}

#[test]
fn wide_unions_are_compared_until_the_steps_run_out() {
    let union = |values: &mut dyn Iterator<Item = usize>| {
        let members = Vec::from_iter(values.map(|value| format!("{{'const':{value}}}")));
        schema(&format!("{{'oneOf':[{}]}}", members.join(",")))
    };
    assert_eq!(faults(&*union(&mut (1..3000)), &*union(&mut (0..3001))), [""; 0]);
    let enums = |stride: usize, more: &str| {
        let each = |index: usize| format!("{{'enum':['{}',{index}{more}]}}", "x".repeat(1000));
        let members = Vec::from_iter((0..800).map(|index| each(index * stride % 800)));
        schema(&format!("{{'oneOf':[{}]}}", members.join(",")))
    };
    assert!(is_limit(enums(401, ",null").check_reads(&*enums(1, ""))));
}

#[test]
fn the_members_of_a_wide_union_may_move() {
    let events = |stride: usize, id: &str| {
        let members = Vec::from_iter((0..500).map(|index| {
            let kind = index * stride % 500;
            let others = (0..12).map(|field| format!(",'f{field}':{{'type':'string'}}"));
            let others = Vec::from_iter(others).concat();
            let all = format!("'kind':{{'const':{kind}}},'id':{{'type':'{id}'}}{others}");
            format!("{{'properties':{{{all}}},'required':['kind']}}")
        }));
        schema(&format!("{{'oneOf':[{}]}}", members.join(",")))
    };
    let old = events(1, "integer");
    for (stride, id, reads) in [
        (499, "integer", true),
        (251, "integer", true),
        (499, "number", true),
        (499, "null", false),
    ] {
        assert_eq!(faults(&*old, &*events(stride, id)).is_empty(), reads, "{stride} {id}");
    }
}

#[test]
fn backtracking_and_uris_are_bounded() {
    let record = format!("'{}!'", "a".repeat(60));
    for text in [r"{'pattern':'^(a|aa)+\\1$'}", r"{'not':{'pattern':'^(a|aa)+\\1$'}}"] {
        let result = encode(&*schema(text), &record);
        assert!(is_limit(result.clone()), "{text}: {result:?}");
    }
    assert!(is_limit(parse_with(&format!("{{'$id':'{}'}}", "a".repeat(3000)), &[])));
}
