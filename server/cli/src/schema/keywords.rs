//! Tells a JSON Schema from data. Any object is a valid JSON Schema, which accepts every record if
//! it has no keyword.

use corelog_schema::json::Json;

const TYPES: &str = "object array string number integer boolean null";

/// Keywords that records rarely have as fields.
const DISTINCT: &str = "$schema $ref $id $defs $dynamicRef $recursiveRef allOf anyOf oneOf not if \
    enum const pattern minimum maximum exclusiveMinimum exclusiveMaximum multipleOf minLength \
    maxLength minItems maxItems uniqueItems prefixItems additionalItems unevaluatedItems contains \
    minProperties maxProperties additionalProperties patternProperties unevaluatedProperties \
    propertyNames dependentRequired dependentSchemas contentEncoding contentMediaType";

/// Keywords that prove nothing beside a field that is no keyword.
const COMMON: &str = "type properties required definitions dependencies format title description \
    default examples deprecated readOnly writeOnly $comment $anchor";

fn is_in(words: &str, name: &str) -> bool {
    words.split(' ').any(|word| word == name)
}

/// Whether this is an object that was hardly meant as a schema.
pub(super) fn is_data(json: &Json) -> bool {
    let fields = json.as_object().unwrap_or_default();
    !fields.iter().any(|(name, value)| is_keyword(name, value))
        && fields.iter().any(|(name, _)| !is_in(COMMON, name))
}

fn is_keyword(name: &str, value: &Json) -> bool {
    let is_schema = |it: &Json| matches!(it, Json::Bool(_) | Json::Object(_)) && !is_data(it);
    let values = value.as_array().unwrap_or(std::slice::from_ref(value));
    match name {
        "type" => values.iter().filter_map(Json::as_str).any(|name| is_in(TYPES, name)),
        "items" => values.iter().any(is_schema),
        "required" => value.as_array().is_some(),
        _ if is_in(DISTINCT, name) => true,
        // A library has its schemas under `definitions`, or under any name that a $ref points to.
        _ => value.as_object().is_some_and(|all| all.iter().any(|(at, it)| is_keyword(at, it))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_and_exports_are_data() {
        for (text, expected) in [
            ("{'amount':12.50}", true),
            ("{'id':'a'}", true),
            ("{'id':1,'title':'a','type':'book','required':true}", true),
            ("{'items':[{'sku':'a'}],'properties':{'color':'red'}}", true),
            ("{'corelogSchemaExport':1,'configs':{},'modes':{},'versions':[]}", true),
            ("{}", false),
            ("true", false),
            ("{'title':'Anything'}", false),
            ("{'type':['null','string'],'x-owner':'a'}", false),
            ("{'properties':{'a':{'type':'string'}},'javaType':'A'}", false),
            ("{'items':{'$ref':'a'}}", false),
            ("{'components':{'schemas':{'A':{'type':'object'}}}}", false),
        ] {
            let json = Json::parse(&text.replace('\'', "\"")).expect(text);
            assert_eq!(is_data(&json), expected, "{text}");
        }
    }
}
