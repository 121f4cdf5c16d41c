//! Reads the groups in a token's claims.

use std::slice;

use serde_json::Value;

use crate::groups::Groups;

/// The groups in the claim `name`, which is a string or a list of strings. A token without that
/// claim has none. The error continues "the token".
pub(super) fn groups(claims: &Value, name: &str) -> Result<Groups, String> {
    let listed = match find(claims, name) {
        // Entra ID puts one of these in the place of a long list.
        Value::Null if !claims["_claim_names"][name].is_null() || claims["hasgroups"] == true => {
            return Err(format!(
                "only refers to its {name} claim; let the provider name fewer groups"
            ));
        }
        Value::Null => &[][..],
        Value::Array(items) => items,
        one => slice::from_ref(one),
    };
    if !listed.iter().all(Value::is_string) {
        return Err(format!("has a {name} claim that is no string and no list of strings"));
    }
    let names = listed.iter().filter_map(Value::as_str).filter(|name| !name.is_empty());
    Groups::new(names).map_err(|excess| format!("has {excess}; let the provider name fewer"))
}

/// The member `path`. Unless one has that very name, such as a URL, a dot leads into an object.
fn find<'a>(object: &'a Value, path: &str) -> &'a Value {
    let nested = path.match_indices('.').filter_map(|(at, _)| {
        Some(find(object.get(&path[..at])?, &path[at + 1..])).filter(|found| !found.is_null())
    });
    object.get(path).into_iter().chain(nested).next().unwrap_or(&Value::Null)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_claim_is_a_string_or_a_list_at_any_depth() {
        for (claims, name, expected) in [
            (json!({"g": ["b", "a", ""]}), "g", Ok("a|b")),
            (json!({"g": "a, b"}), "g", Ok("a, b")),
            (json!({"other": ["a"], "g": null}), "g", Ok("")),
            (json!({"realm_access": {"roles": ["a"]}}), "realm_access.roles", Ok("a")),
            (json!({"https://a.example/g": ["a"]}), "https://a.example/g", Ok("a")),
            (json!({"r": {"my.app": {"roles": ["a"]}, "my": {}}}), "r.my.app.roles", Ok("a")),
            (json!({"r": "text"}), "r.roles", Ok("")),
            (json!({"g": ["a", 1]}), "g", Err("no list of strings")),
            (json!({"g": {"a": true}}), "g", Err("no list of strings")),
            (json!({"g": vec!["a"; 501]}), "g", Err("more than 500 groups")),
            (json!({"_claim_names": {"g": "src1"}}), "g", Err("only refers")),
            (json!({"hasgroups": true}), "groups", Err("only refers")),
        ] {
            match (groups(&claims, name), expected) {
                (Ok(found), Ok(names)) => {
                    assert_eq!(Vec::from_iter(found.names()).join("|"), names)
                }
                (Err(why), Err(words)) => assert!(why.contains(words), "{why}"),
                (found, _) => panic!("{claims}: {found:?}"),
            }
        }
    }
}
