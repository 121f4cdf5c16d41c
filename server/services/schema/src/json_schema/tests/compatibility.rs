//! Verdicts, error types and paths.

use super::support::{faults, parse_with, rows, schema};

/// A narrow schema, a wider one that reads its data, and what stops the narrow one from reading
/// the wider one's data.
const WIDENED: &str = r"
false | {'type':'string'} | TYPE_CHANGED #/
{'type':'string'} | {} | TYPE_CHANGED #/
{'type':'integer'} | {'type':'number'} | TYPE_NARROWED #/
{'type':'string','maxLength':1,'minLength':1,'pattern':'a'} | {'type':'string'}
  | MAX_LENGTH_ADDED #/maxLength | MIN_LENGTH_ADDED #/minLength | PATTERN_ADDED #/pattern
{'maxLength':2,'minLength':2} | {'maxLength':3,'minLength':1}
  | MAX_LENGTH_DECREASED #/maxLength | MIN_LENGTH_INCREASED #/minLength
{'type':'number','maximum':1,'minimum':1,'multipleOf':1} | {'type':'number'}
  | MAXIMUM_ADDED #/maximum | MINIMUM_ADDED #/minimum | MULTIPLE_OF_ADDED #/multipleOf
{'exclusiveMaximum':2,'exclusiveMinimum':0} | {'exclusiveMaximum':2.5,'exclusiveMinimum':-1}
  | EXCLUSIVE_MAXIMUM_DECREASED #/exclusiveMaximum | EXCLUSIVE_MINIMUM_INCREASED #/exclusiveMinimum
{'multipleOf':0.3} | {'multipleOf':0.1} | MULTIPLE_OF_EXPANDED #/multipleOf
{'multipleOf':1e30} | {'multipleOf':0.25} | MULTIPLE_OF_EXPANDED #/multipleOf
{'enum':[1]} | {'enum':['a',1.0]} | ENUM_ARRAY_NARROWED #/enum
{'type':'string','enum':['a']} | {'enum':['a','b'],'type':'string'}
  | COMBINED_TYPE_SUBSCHEMAS_CHANGED #/ | ENUM_ARRAY_NARROWED #/allOf/0/enum
{'type':'string','enum':['a']} | {'type':'string'} | TYPE_CHANGED #/
{'not':{'type':'number'}} | {'not':{'type':'integer'}} | NOT_TYPE_EXTENDED #/not
// Objects
{'properties':{'a':{'type':'null'}}} | {'type':'object'}
  | OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL #/properties/a
{'properties':{'a':{'type':'null'},'b':{'type':'null','default':null}},'required':['a','b']}
  | {'type':'object'} | REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL #/properties/a
  | REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL #/properties/b
{'properties':{'a':{}},'required':['a']} | {'properties':{'a':{}}}
  | REQUIRED_ATTRIBUTE_ADDED #/required/a
{'additionalProperties':false} | {'properties':{'a':{}},'additionalProperties':false}
  | PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL #/properties/a
{'additionalProperties':false}
  | {'properties':{'a':{'default':1}},'required':['a'],'additionalProperties':false}
  | PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL #/properties/a
{@2020,'unevaluatedProperties':false} | {@2020,'properties':{'a':{}},'unevaluatedProperties':false}
  | PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL #/properties/a
{'additionalProperties':false} | {'additionalProperties':true}
  | ADDITIONAL_PROPERTIES_REMOVED #/additionalProperties
{'additionalProperties':{'type':'null'}} | {'type':'object'}
  | ADDITIONAL_PROPERTIES_NARROWED #/additionalProperties
{@2020,'unevaluatedProperties':false} | {@2020,'unevaluatedProperties':{}}
  | UNEVALUATED_PROPERTIES_REMOVED #/unevaluatedProperties
{'additionalProperties':{'type':'integer'}}
  | {'properties':{'a':{'type':'number'}},'additionalProperties':{'type':'integer'}}
  | TYPE_NARROWED #/properties/a
  | PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL #/properties/a
{'properties':{'n1':{'type':'integer'}},'patternProperties':{'^s':false,'^n':{'type':'number'}}}
  | {'patternProperties':{'^s':false,'^n':{'type':'number'}}} | TYPE_NARROWED #/properties/n1
  | PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL #/properties/n1
{'maxProperties':1,'minProperties':1} | {'maxProperties':2}
  | MAX_PROPERTIES_DECREASED #/maxProperties | MIN_PROPERTIES_ADDED #/minProperties
{'dependencies':{'a':['x','y'],'b':['x'],'c':{}}} | {@2020,'dependentRequired':{'a':['x']}}
  | DEPENDENCY_ARRAY_EXTENDED #/dependencies/a | DEPENDENCY_ARRAY_ADDED #/dependencies/b
  | DEPENDENCY_SCHEMA_ADDED #/dependencies/c
{'dependencies':{'a':{'maxProperties':1}}} | {'dependencies':{'a':{'maxProperties':2}}}
  | MAX_PROPERTIES_DECREASED #/dependencies/a/maxProperties
// Arrays
{'items':{'type':'null'}} | {'type':'array'} | SCHEMA_ADDED #/items
{'items':{'type':'integer'}} | {'items':{'type':'number'}} | TYPE_NARROWED #/items
{'maxItems':1,'minItems':1,'uniqueItems':true} | {'minItems':0} | MAX_ITEMS_ADDED #/maxItems
  | MIN_ITEMS_INCREASED #/minItems | UNIQUE_ITEMS_ADDED #/uniqueItems
{'items':[{},{'type':'null'}]} | {'items':[{}]} | ITEM_ADDED_TO_OPEN_CONTENT_MODEL #/items/1
{'items':[{}],'additionalItems':false} | {@2020,'prefixItems':[{},{}],'items':false}
  | ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL #/items/1
{@2020,'prefixItems':[{}],'items':false} | {@2020,'prefixItems':[{}]}
  | ADDITIONAL_ITEMS_REMOVED #/additionalItems
{'items':[],'additionalItems':{'type':'null'}} | {'items':[{}],'additionalItems':{'type':'null'}}
  | TYPE_CHANGED #/items/0 | ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL #/items/0
{'items':[false],'additionalItems':{'type':'null'}} | {'items':[],'additionalItems':{'type':'null'}}
  | TYPE_CHANGED #/items/0 | ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL #/items/0
{@2020,'contains':{},'minContains':2} | {@2020,'contains':{}} | MIN_CONTAINS_INCREASED #/minContains
{@2020,'unevaluatedItems':{'type':'null'}} | {'type':'array'}
  | UNEVALUATED_ITEMS_NARROWED #/unevaluatedItems
// What Confluent's check skips
{'if':{'minimum':5},'then':{'maximum':6}} | {'if':{'minimum':5},'then':{'maximum':7}}
  | MAXIMUM_DECREASED #/then/maximum
{'if':{'minimum':5},'else':false} | {'if':{'minimum':5}} | TYPE_CHANGED #/else
{'contains':{'type':'integer'}} | {'contains':{'type':'number'}} | TYPE_NARROWED #/contains
{'contains':{}} | {'type':'array'} | MIN_CONTAINS_ADDED #/minContains
{'propertyNames':{'maxLength':1}} | {'propertyNames':{'maxLength':2}}
  | MAX_LENGTH_DECREASED #/propertyNames/maxLength
{'propertyNames':{'maxLength':1}} | {'type':'object'} | TYPE_CHANGED #/propertyNames
{'patternProperties':{'a':{'type':'integer'}}} | {'patternProperties':{'a':{'type':'number'}}}
  | TYPE_NARROWED #/patternProperties/a
{'patternProperties':{'a':false}} | {'type':'object'} | PATTERN_PROPERTY_ADDED #/patternProperties/a
{'properties':{'b':{}},'additionalProperties':false}
  | {'properties':{'b':{}},'patternProperties':{'a':{'type':'null'}},'additionalProperties':false}
  | PATTERN_PROPERTY_REMOVED #/patternProperties/a
{'properties':{'b':{'type':'null'}},'patternProperties':{'a':{}}} | {'patternProperties':{'a':{}}}
  | OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL #/properties/b
{'required':['a']} | {'type':'object'} | REQUIRED_ATTRIBUTE_ADDED #/required/a
{'properties':{'a':{}},'required':['a']} | {'type':'object'}
  | REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL #/properties/a
{'format':'date'} | {'type':'string'} | FORMAT_CHANGED #/format
{@4,'minimum':1,'exclusiveMinimum':true} | {@4,'minimum':1}
  | EXCLUSIVE_MINIMUM_ADDED #/exclusiveMinimum
{'$ref':'http://json-schema.org/schema#'} | {'type':'object'} | TYPE_CHANGED #/$schema
{'maximum':9007199254740992} | {'maximum':9007199254740993} | MAXIMUM_DECREASED #/maximum
{'minimum':0.10000000000000000001} | {'minimum':0.1} | MINIMUM_INCREASED #/minimum
// Combined schemas
{'type':'string'} | {'type':['null','string']} | TYPE_CHANGED #/
{'type':['null','string']} | {'anyOf':[{'type':'string'},{'type':'integer'},{'type':'null'}]}
  | SUM_TYPE_NARROWED #/
{'type':'integer'} | {'oneOf':[{'type':'null'},{'type':'number'}]} | TYPE_CHANGED #/
{'oneOf':[{'const':1},{'const':2}]} | {'anyOf':[{'const':2},{'const':1}]} | COMBINED_TYPE_CHANGED #/
{'allOf':[{'minimum':1},{'maximum':2}]} | {'allOf':[{'maximum':2}]} | PRODUCT_TYPE_EXTENDED #/
{'oneOf':[{'type':'null'},{'properties':{'a':{'type':'integer'}}}]}
  | {'oneOf':[{'properties':{'a':{'type':'number'}}},{'type':'null'}]}
  | COMBINED_TYPE_SUBSCHEMAS_CHANGED #/ | TYPE_NARROWED #/oneOf/0/properties/a
// The first member must give its partner to the second.
{'anyOf':[{'maximum':1},{'maximum':5}]} | {'anyOf':[{'maximum':5},{'maximum':2}]}
  | COMBINED_TYPE_SUBSCHEMAS_CHANGED #/ | MAXIMUM_DECREASED #/anyOf/1/maximum
// References
{'properties':{'a':{'$ref':'#/n'},'b':{'$ref':'#/n'}},'n':{'type':'integer'}}
  | {'properties':{'a':{'type':'number'},'b':{'type':'number'}}}
  | TYPE_NARROWED #/properties/a | TYPE_NARROWED #/properties/b
{'properties':{'next':{'$ref':'#'},'v':{'type':'integer'}}}
  | {'properties':{'next':{'$ref':'#'},'v':{'type':'number'}}} | TYPE_NARROWED #/properties/v
{@2020,'$ref':'#/n','maximum':1,'n':{'type':'integer'}} | {'type':'integer'} | TYPE_CHANGED #/
";

/// A writer's schema, a reader's, and the incompatibilities.
const CHANGED: &str = r"
{'type':'string','title':'a','default':'a'} | {'type':'string','$id':'b','description':'c'}
{'type':'object'} | {'properties':{'a':{'description':'anything'}}}
{'properties':{'a':{'default':1}}} | {'properties':{'a':{'default':1}},'required':['a']}
{'properties':{'a':false},'additionalProperties':false} | {'additionalProperties':false}
{'multipleOf':0.5} | {'multipleOf':0.50}
{'allOf':[{'type':'null'}]} | {'oneOf':[{'type':'null'},{'type':'string'}]}
{'type':'string','connect.type':'bytes'} | {'type':'number','connect.type':'bytes'}
{'oneOf':[{'$ref':'#'},{'type':'null'}]} | {'oneOf':[{'type':'null'},{'$ref':'#'}]}
{'type':'string'} | {'type':'integer'} | TYPE_CHANGED #/
{'pattern':'a'} | {'pattern':'b'} | PATTERN_CHANGED #/pattern
{'multipleOf':0.2} | {'multipleOf':0.3} | MULTIPLE_OF_CHANGED #/multipleOf
{'enum':[1,2]} | {'enum':[2,3]} | ENUM_ARRAY_CHANGED #/enum
{'const':1} | {'const':2} | ENUM_ARRAY_CHANGED #/const
{'dependencies':{'a':['b']}} | {'dependencies':{'a':['c']}}
  | DEPENDENCY_ARRAY_CHANGED #/dependencies/a
{'additionalProperties':false}
  | {'properties':{'a':{}},'required':['a'],'additionalProperties':false}
  | REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL #/properties/a
{'allOf':[{'type':'string'},{'maxLength':1}]} | {'allOf':[{'maxLength':1},{'type':'null'}]}
  | COMBINED_TYPE_SUBSCHEMAS_CHANGED #/
{'type':'string'} | {'type':'string','format':'colour'}
{'type':'object'} | {'type':'object','propertyNames':{'type':'string'}}
{'type':'object'} | {'propertyNames':false} | TYPE_CHANGED #/propertyNames
{'type':'string'} | {@2020,'type':'string','format':'date'}
{'format':'date'} | {'format':'time'} | FORMAT_CHANGED #/format
{'if':{'minimum':5},'then':false} | {'if':{'minimum':4},'then':false} | CONDITION_CHANGED #/if
{'if':{'minimum':4},'else':false} | {'if':{'minimum':5},'else':false} | CONDITION_CHANGED #/if
{@2020,'contains':{'const':1},'maxContains':1} | {@2020,'contains':{},'maxContains':1}
  | CONTAINS_CHANGED #/contains
{'properties':{'a':{}},'additionalProperties':false}
  | {'properties':{'a':{}},'patternProperties':{'a':false},'additionalProperties':false}
  | PATTERN_PROPERTY_ADDED #/patternProperties/a
{'const':0.1} | {'const':0.10000000000000000001} | ENUM_ARRAY_CHANGED #/const
{'multipleOf':0.1} | {'multipleOf':0.10000000000000000001} | MULTIPLE_OF_CHANGED #/multipleOf
// A record that fits two branches of a oneOf is invalid.
{'type':'integer'} | {'oneOf':[{'type':'integer'},{'type':'number'}]}
  | ONE_OF_BRANCHES_OVERLAP #/oneOf
{'oneOf':[{'type':'null'},{'type':'string'}]}
  | {'oneOf':[{'type':'null'},{'type':'string'},{'const':'a'}]} | ONE_OF_BRANCHES_OVERLAP #/oneOf
{'oneOf':[{'enum':[1,2]},{'enum':[3]}]} | {'oneOf':[{'enum':[1,2]},{'enum':[2,3]}]}
  | ONE_OF_BRANCHES_OVERLAP #/oneOf
{'oneOf':[{'required':['a']}]} | {'oneOf':[{'required':['a']},{'properties':{'b':{'const':1}}}]}
  | ONE_OF_BRANCHES_OVERLAP #/oneOf
{'oneOf':[{'properties':{'a':{}},'additionalProperties':false}]}
  | {'oneOf':[{'properties':{'a':{}},'additionalProperties':false},
  {'properties':{'a':{},'b':{}},'additionalProperties':false}]} | ONE_OF_BRANCHES_OVERLAP #/oneOf
{'oneOf':[{'properties':{'a':{}},'additionalProperties':false}]}
  | {'oneOf':[{'properties':{'a':{}},'additionalProperties':false},
  {'properties':{'b':{}},'additionalProperties':false}]} | ONE_OF_BRANCHES_OVERLAP #/oneOf
{'oneOf':[{'required':['a']}]} | {'oneOf':[{'required':['a']},{'required':['b']}]}
{'oneOf':[{'properties':{'k':{'const':1},'n':{'$ref':'#'}}}]}
  | {'oneOf':[{'properties':{'k':{'const':1},'n':{'$ref':'#'}}},
  {'properties':{'n':{'$ref':'#'},'k':{'const':2}},'required':['k']}]}
{'oneOf':[{'allOf':[{'properties':{'k':{'const':1}},'required':['k']}]}]}
  | {'oneOf':[{'allOf':[{'properties':{'k':{'const':1}},'required':['k']}]},
  {'properties':{'k':{'const':2}}}]}
{'oneOf':[{'type':'integer'},{'type':'number'}]}
  | {'oneOf':[{'type':'integer'},{'type':'number','title':'a'},{'type':'null'}]}
// What stands beside the oneOf describes the records too.
{'properties':{'b':{'type':'null'}},'oneOf':[{'required':['a']}]}
  | {'properties':{'b':{'type':'null'}},'oneOf':[{'required':['a']},{'required':['b']}]}
  | COMBINED_TYPE_SUBSCHEMAS_CHANGED #/ | ONE_OF_BRANCHES_OVERLAP #/allOf/0/oneOf
{'required':['k'],'oneOf':[{'properties':{'k':{'const':1}}}]}
  | {'required':['k'],'oneOf':[{'properties':{'k':{'const':1}}},{'properties':{'k':{'const':2}}}]}
// Branches that overlap may change where that takes no further record of another.
{'oneOf':[{'properties':{'a':{}},'additionalProperties':false},
  {'properties':{'b':{}},'additionalProperties':false}]}
  | {'oneOf':[{'properties':{'a':{},'c':{}},'additionalProperties':false},
  {'properties':{'b':{},'c':{}},'additionalProperties':false}]}
{'oneOf':[{'properties':{'a':{}},'additionalProperties':false},
  {'properties':{'b':{}},'additionalProperties':false}]}
  | {'oneOf':[{'properties':{'a':{}},'additionalProperties':false},
  {'properties':{'b':{},'a':{}},'additionalProperties':false}]} | ONE_OF_BRANCHES_OVERLAP #/oneOf
{'oneOf':[{'type':'integer','maximum':5},{'type':'integer','minimum':5}]}
  | {'oneOf':[{'type':'integer','maximum':5},{'type':'integer','minimum':0}]}
  | ONE_OF_BRANCHES_OVERLAP #/oneOf
// What serializers derive from classes: optional objects, shared types, and further events.
{'type':'object','properties':{'a':{}},'additionalProperties':false} | {'oneOf':[{'type':'null'},
  {'type':'object','properties':{'a':{},'b':{}},'additionalProperties':false}]}
{'oneOf':[{'type':'null'},{'properties':{'a':{}},'additionalProperties':false}]}
  | {'oneOf':[{'type':'null'},{'properties':{'a':{},'b':{}},'additionalProperties':false}]}
{'oneOf':[{'properties':{'a':{},'s':{'$ref':'#/s'}},'additionalProperties':false},
  {'properties':{'b':{},'s':{'$ref':'#/s'}},'additionalProperties':false}],'s':{'enum':[1]}}
  | {'oneOf':[{'properties':{'a':{},'s':{'$ref':'#/s'}},'additionalProperties':false},
  {'properties':{'b':{},'s':{'$ref':'#/s'}},'additionalProperties':false}],'s':{'enum':[1,2]}}
{'oneOf':[{'properties':{'id':{},'a':{}},'additionalProperties':false},
  {'properties':{'id':{},'b':{}},'additionalProperties':false}]}
  | {'oneOf':[{'properties':{'id':{},'a':{}},'additionalProperties':false},
  {'properties':{'id':{},'b':{}},'additionalProperties':false},
  {'properties':{'id':{},'c':{}},'additionalProperties':false}]}
// `b` seems compatible while `a` is being judged, and is not.
{'properties':{'x':{'$ref':'#/a'},'y':{'$ref':'#/b'}},
  'a':{'items':{'$ref':'#/b'},'maxItems':2},'b':{'items':{'$ref':'#/a'}}}
  | {'properties':{'x':{'anyOf':[{'$ref':'#/a'},{}]},'y':{'$ref':'#/b'}},
  'a':{'items':{'$ref':'#/b'},'maxItems':1},'b':{'items':{'$ref':'#/a'}}}
  | MAX_ITEMS_DECREASED #/properties/y/items/maxItems
";

/// The branches of an old `oneOf`, those that are added to them, and the verdict.
const ADDED_BRANCHES: &str = r"
{'type':'null'} | {'type':'null'} | overlap
{'type':'null'} | {'required':['a']} | overlap
{'type':'integer','maximum':10} | {'type':'integer','minimum':10} | overlap
{'type':'integer','maximum':10} | {'type':'number','exclusiveMinimum':10} | apart
{'type':'integer','multipleOf':2} | {'type':'integer','multipleOf':3} | overlap
{'type':'integer','minimum':0} | {'enum':[-1,0.5,'a']} | apart
{'type':'integer','minimum':0} | {'enum':[-1,7]} | overlap
{'type':'string','pattern':'^a'} | {'type':'string','pattern':'b$'} | overlap
{'type':'string','pattern':'^a'} | {'const':'b'} | apart
{'type':'string','pattern':'^a'} | {'const':'ab'} | overlap
{'type':'string','maxLength':2} | {'type':'string','minLength':3} | apart
{'type':['string','null'],'maxLength':2} | {'type':['string','null'],'minLength':3} | overlap
{'type':'array','items':{'type':'null'}} | {'type':'array','items':{'type':'string'}} | overlap
{'type':'array','items':{'type':'null'}} | {'items':{'type':'string'},'minItems':1} | apart
{'anyOf':[{'const':1},{'type':'null'}]} | {'anyOf':[{'const':2},{'type':'string'}]} | apart
{'anyOf':[{'const':1},{'type':'null'}]} | {'anyOf':[{'type':'null'},{'type':'string'}]} | overlap
// Events
{'properties':{'id':{},'a':{}},'required':['id','a']} | {'required':['id','b']} | apart
{'properties':{'a':{},'b':{}},'required':['a']} | {'required':['b']} | overlap
{'allOf':[{'required':['a']},{'properties':{'b':{}}}]} | {'required':['b']} | overlap
{'allOf':[{'required':['a']},{'properties':{'c':{}}}]} | {'required':['b']} | apart
{'required':['a'],'additionalProperties':{'type':'null'}} | {'required':['b']} | overlap
{'type':'object'} | {'required':['b']} | overlap
{'required':['a']} | {'properties':{'b':{}},'additionalProperties':false} | apart
{'properties':{'k':{'const':1}}} | {'properties':{'k':{'const':2}}} | overlap
{'properties':{'k':{'const':1,'default':1}}} | {'properties':{'k':{'const':2}}} | apart
{'properties':{'h':{'properties':{'k':{'const':1}},'required':['k']}},'required':['h']}
  | {'properties':{'h':{'properties':{'k':{'const':2}}}}} | apart
";

/// A schema whose `$dynamicRef` gets its target from the resource `a`, not from the top.
const DYNAMIC: &str = "{@2020,'$ref':'a','$defs':{
    'a':{'$id':'a','$ref':'b','$defs':{'t':{'$dynamicAnchor':'t','type':'TYPE'}}},
    'b':{'$id':'b','$dynamicRef':'#t','$defs':{'t':{'$dynamicAnchor':'t'}}}}}";

#[test]
fn a_new_branch_must_be_apart_from_the_old_ones() {
    let many = String::from_iter((0..120).map(|number| format!(",{{'const':'#{number}'}}")));
    let more = many.replace('#', "+");
    let wide = [format!("{{'const':1}}{many}"), format!("{{'const':1.0}}{more}"), "overlap".into()];
    for row in rows(ADDED_BRANCHES).into_iter().chain([wide.to_vec()]) {
        let old = schema(&format!("{{'oneOf':[{}]}}", row[0]));
        let new = schema(&format!("{{'oneOf':[{},{}]}}", row[0], row[1]));
        let expected = (row[2] == "overlap").then_some("ONE_OF_BRANCHES_OVERLAP #/oneOf");
        assert_eq!(faults(&*old, &*new), expected.as_slice(), "{row:?}");
        assert_eq!(faults(&*new, &*new), [""; 0], "{row:?}");
    }
}

#[test]
fn an_overlap_names_its_remedy() {
    let old = schema("{'oneOf':[{'type':'object'},{'type':'null'}]}");
    let new = schema("{'oneOf':[{'type':'object'},{'type':'null'},{'required':['a']}]}");
    let found = new.check_reads(&*old).expect("a verdict");
    assert_eq!(found[0].writer, "type object, which may allow such a record");
    assert!(found[0].reader.contains("a required property with a different const"), "{found:?}");
}

#[test]
fn a_change_at_any_depth_of_a_branch_counts() {
    let deep = |core: &str| "{'items':".repeat(9) + core + &"}".repeat(9);
    let with = |core| schema(&format!("{{'oneOf':[{},{}]}}", deep("{'const':1}"), deep(core)));
    let found = faults(&*with("{'enum':[2]}"), &*with("{'enum':[1,2]}"));
    assert_eq!(found, ["ONE_OF_BRANCHES_OVERLAP #/oneOf"]);
}

#[test]
fn a_schema_with_an_unbound_dynamic_reference_may_not_change() {
    let (old, new) = (DYNAMIC.replace("TYPE", "null"), DYNAMIC.replace("TYPE", "string"));
    let refused = ["DYNAMIC_REFERENCE_CHANGED #/"];
    for (writer, reader) in [(&*old, &*new), ("{}", &old)] {
        assert_eq!(faults(&*schema(writer), &*schema(reader)), refused, "{writer} {reader}");
    }
    let with = |text| parse_with("{@2020,'$ref':'n'}", &[("n", text)]).expect(text);
    assert_eq!(faults(&*with(&old), &*with(&new)), refused);
    assert_eq!(faults(&*schema(&old), &*schema(&schema(&old).normalized())), [""; 0]);
}

#[test]
fn a_schema_may_widen_and_may_not_narrow() {
    for row in rows(WIDENED) {
        let (narrow, wide) = (schema(&row[0]), schema(&row[1]));
        assert_eq!(faults(&*narrow, &*wide), [""; 0], "{row:?}");
        assert_eq!(faults(&*wide, &*narrow), row[2..], "{row:?}");
    }
}

#[test]
fn other_changes_have_their_verdicts() {
    for row in rows(CHANGED) {
        assert_eq!(faults(&*schema(&row[0]), &*schema(&row[1])), row[2..], "{row:?}");
    }
}

#[test]
fn a_change_within_a_reference_shows_both_sides() {
    let with = |text| parse_with("{'items':{'$ref':'n'}}", &[("n", text)]).expect(text);
    for (old, new, writer, reader) in [
        ("{'type':'string'}", "{'type':['null']}", "type string", "type [\"null\"]"),
        ("{'type':'string'}", "{'maxLength':3}", "no maxLength", "maxLength 3"),
        ("{'enum':[1,2]}", "{'enum':[1]}", "an enum with 2", "an enum without 2"),
    ] {
        let found = with(new).check_reads(&*with(old)).expect("a verdict");
        assert_eq!((&*found[0].writer, &*found[0].reader), (writer, reader));
        assert!(found[0].path.starts_with("#/items"), "{found:?}");
    }
}
