//! Seeded mutations of schemas: nothing panics, and what parses keeps its promises.

use super::support::{encode, json};
use crate::json::Json;
use crate::json_schema::parse;

const SEEDS: [&str; 4] = [
    "{'type':'object','title':'T','required':['a'],'additionalProperties':false,'properties':{
     'a':{'type':['null','string'],'maxLength':3,'pattern':'^a','format':'date','default':null},
     'b':{'$ref':'#/definitions/b'}},'dependencies':{'a':['b'],'b':{'minProperties':1}},
     'definitions':{'b':{'$id':'b.json','items':[{'$ref':'#'},{'enum':[1,'é']}]}}}",
    "{@2020,'prefixItems':[{'$ref':'#a','maximum':1.5}],'items':{'$dynamicRef':'#d'},
     'contains':{'const':1},'minContains':0,'unevaluatedItems':false,'$dynamicAnchor':'d',
     '$defs':{'a':{'$anchor':'a','multipleOf':0.5,'unevaluatedProperties':{'type':'null'}}}}",
    "{'oneOf':[{'type':'integer','connect.type':'int32'},{'not':{'anyOf':[{'minimum':0},true]}},
     {'allOf':[{'properties':{'a':{'$ref':'#'}}},{'patternProperties':{'^a':{'type':'null'}}}]}],
     'if':{'type':'array'},'then':{'uniqueItems':true},'else':{'propertyNames':{'minLength':1}}}",
    "{@4,'id':'urn:a','minimum':1e2,'exclusiveMinimum':true,'items':[],'additionalItems':{}}",
];

const RECORDS: [&str; 5] = ["null", "1", "'a'", "[1,[1],{}]", "{'a':'a','b':[{'a':null},1]}"];

struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) as usize % bound
    }
}

fn gather(json: &Json, fields: &mut Vec<(String, Json)>) {
    json.as_array().unwrap_or_default().iter().for_each(|element| gather(element, fields));
    for field in json.as_object().unwrap_or_default() {
        fields.push(field.clone());
        gather(&field.1, fields);
    }
}

/// Removes, replaces or adds something, with the fields of all the seeds as the material.
fn mutate(json: &mut Json, material: &[(String, Json)], random: &mut Random) {
    let new = material[random.below(material.len())].clone();
    match (json, random.below(5)) {
        (Json::Object(fields), 0) => fields.push(new),
        (Json::Object(fields), action) if !fields.is_empty() => {
            let index = random.below(fields.len());
            match action {
                1 => drop(fields.remove(index)),
                _ => mutate(&mut fields[index].1, material, random),
            }
        }
        (Json::Array(elements), 0) => drop(elements.pop()),
        (Json::Array(elements), _) if !elements.is_empty() => {
            let index = random.below(elements.len());
            mutate(&mut elements[index], material, random);
        }
        (json, _) => *json = new.1,
    }
}

#[test]
fn mutated_schemas_are_refused_or_work() {
    let seeds = SEEDS.map(|seed| Json::parse(&json(seed)).expect(seed));
    let mut material = Vec::new();
    seeds.iter().for_each(|seed| gather(seed, &mut material));
    let (mut random, mut parsed) = (Random(1), 0);
    for round in 0..1200 {
        let mut tree = seeds[round % seeds.len()].clone();
        let original = parse(&tree.to_string(), &[]).expect("a seed");
        (0..=random.below(4)).for_each(|_| mutate(&mut tree, &material, &mut random));
        let text = tree.to_string();
        let Ok(schema) = parse(&text, &[]) else { continue };
        parsed += 1;
        let sorted = parse(&schema.normalized(), &[]).expect(&text);
        assert_eq!(sorted.identity(), schema.identity(), "{text}");
        assert_eq!(sorted.check_reads(&*schema), Ok(Vec::new()), "{text}");
        assert!(original.check_reads(&*schema).is_ok(), "{text}");
        assert!(schema.check_reads(&*original).is_ok() && schema.columns().is_ok(), "{text}");
        for record in RECORDS {
            if let Err(why) = encode(&*schema, record).map_err(|error| error.to_string()) {
                let reasons = ["does not match the schema", "applies itself", "the pattern"];
                assert!(reasons.iter().any(|reason| why.contains(reason)), "{text}: {why}");
            }
        }
    }
    assert!((400..1100).contains(&parsed), "{parsed} mutations parse");
}
