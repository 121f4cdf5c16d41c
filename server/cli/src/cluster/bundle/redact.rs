//! Decides what a bundle shows of settings and of URLs.

use std::borrow::Cow;
use std::ops::RangeInclusive;
use std::sync::LazyLock;

use corelog_config::security::{is_secret, without_stray_secret};
use corelog_wire::messages::describe_configs::DescribeConfigsResourceResult;
use regex::{Captures, Regex};
use serde::de::IgnoredAny;
use serde_json::Value;

const HIDDEN: &str = "[hidden]";

/// Kafka's types from BOOLEAN to CLASS. The others are UNKNOWN, PASSWORD, and any future one.
const SHOWN_TYPES: RangeInclusive<i8> = 1..=8;

/// Parts of the names of settings that may hold an address with a login, also without a scheme.
const ADDRESSES: [&str; 3] = ["url", "endpoint", "proxy"];

/// The value of a setting; `None` if it is unset. An older release may show what is secret now.
pub(super) fn setting(entry: &DescribeConfigsResourceResult) -> Option<String> {
    let is_hidden =
        entry.is_sensitive || !SHOWN_TYPES.contains(&entry.config_type) || is_secret(&entry.name);
    if is_hidden {
        return Some(HIDDEN.to_owned());
    }
    let value = without_stray_secret(entry.value.as_deref()?);
    Some(match value.split_once("://") {
        Some((scheme, rest)) => format!("{scheme}://{}", address(rest)),
        None if ADDRESSES.iter().any(|part| entry.name.contains(part)) => address(&value),
        None => value,
    })
}

/// A file whose URLs have neither a login nor a query. JSON stays JSON, also as a line of a log.
pub(super) fn file(text: &str) -> String {
    let line = |line| in_json(line).unwrap_or_else(|| urls(line));
    in_json(text).map_or_else(|| text.split_inclusive('\n').map(line).collect(), Cow::into_owned)
}

/// Treats each string by itself; `None` if the text is not JSON.
fn in_json(text: &str) -> Option<Cow<'_, str>> {
    static STRING: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r#""(?:[^"\\]|\\.)*""#).expect("an expression"));
    serde_json::from_str::<IgnoredAny>(text).ok()?;
    Some(STRING.replace_all(text, |found: &Captures<'_>| {
        match serde_json::from_str::<String>(&found[0]) {
            Ok(string) if !string.contains("://") => found[0].to_owned(),
            Ok(string) => Value::from(urls(&string).into_owned()).to_string(),
            Err(_) => Value::from(HIDDEN).to_string(),
        }
    }))
}

/// A message whose URLs have neither a login nor a query. A password may contain any character, so
/// a login ends only at the message's last `@`.
pub(super) fn urls(message: &str) -> Cow<'_, str> {
    static URL: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"(?s)://((?:.*@)?(?:[^ \n]*[^ \n"])?)"#).expect("an expression")
    });
    URL.replace_all(message, |found: &Captures<'_>| format!("://{}", address(&found[1])))
}

/// What follows a scheme. People leave `/`, `?` and `@` in passwords unescaped, so this hides all
/// that may be a login or a query.
fn address(rest: &str) -> String {
    let start = rest.rfind('@').map_or(0, |at| at + 1);
    let end = rest.find(['?', '#']).unwrap_or(rest.len());
    let Some(place) = rest.get(start..end) else { return HIDDEN.to_owned() };
    let login = if start > 0 { "[hidden]@" } else { "" };
    let query = if end < rest.len() { "?[hidden]" } else { "" };
    format!("{login}{place}{query}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_is_shown_only_if_it_is_known_to_be_harmless() {
        let listeners = "A://a:1,B://b:2";
        for (name, config_type, is_sensitive, value, expected) in [
            ("num.partitions", 3, false, "3", "3"),
            ("listeners", 7, false, listeners, listeners),
            ("super.users", 2, false, "User:a@REALM", "User:a@REALM"),
            ("x", 2, true, "s", HIDDEN),
            ("x", 9, false, "s", HIDDEN),
            ("x", 0, false, "s", HIDDEN),
            ("x", 10, false, "s", HIDDEN),
            ("console.connect.clusters", 2, false, "s", HIDDEN),
            ("listener.name.a.ssl.key.password", 2, false, "s", HIDDEN),
            ("broker.rack", 2, false, "assl.key.password=s", "assl.key.password(hidden)"),
            ("x", 2, false, "https://u:s@h/p?k=s", "https://[hidden]@h/p?[hidden]"),
            ("x", 2, false, "https://u:s/s @s@h", "https://[hidden]@h"),
            ("x", 2, false, "https://u:s?s@h", "https://[hidden]"),
            ("x", 2, false, "https://h#s", "https://h?[hidden]"),
            ("x", 7, false, "http://a,http://u:s@b", "http://[hidden]@b"),
            ("a.proxy.host", 2, false, "u:s@h", "[hidden]@h"),
        ] {
            let (name, value) = (name.into(), Some(value.into()));
            let entry = DescribeConfigsResourceResult {
                name,
                value,
                config_type,
                is_sensitive,
                ..Default::default()
            };
            assert_eq!(setting(&entry).as_deref(), Some(expected), "{entry:?}");
        }
    }

    #[test]
    fn the_urls_in_a_text_lose_their_logins_and_queries() {
        for (text, expected) in [
            ("a@b at http://h:1/p, c?\nd@e\n", "a@b at http://h:1/p, c?\nd@e\n"),
            ("at http://u:s s@h failed", "at http://[hidden]@h failed"),
            ("at http://u:1 s://s@h", "at http://[hidden]@h"),
            (r#"at "http://u:s"s\s's@h" b"#, r#"at "http://[hidden]@h" b"#),
            (r#"at "http://h?k=s"s" b"#, r#"at "http://h?[hidden]" b"#),
            (r#"["a://u:s\" \ns@h", "b://h", "c@d"]"#, r#"["a://[hidden]@h", "b://h", "c@d"]"#),
            ("[\"a://h\",\"b@c\"]\n[\"a://s s@h\"]", "[\"a://h\",\"b@c\"]\n[\"a://[hidden]@h\"]"),
            ("a s3://k:s@b/p b\nc://h?s\nd", "a s3://[hidden]@b/p b\nc://h?[hidden]\nd"),
            (r#"{"why":"at \"http://h?s\""}"#, r#"{"why":"at \"http://h?[hidden]\""}"#),
        ] {
            assert_eq!(file(text), expected);
        }
    }
}
