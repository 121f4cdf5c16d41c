//! Finds the values of headers. Any header may carry a credential, and each plugin has its own
//! way to write headers.

use std::ops::Range;
use std::sync::LazyLock;

use regex::Regex;

use super::{Config, value};

/// In the transformations of these packages, `header` and `headers` have only names.
const NAMING_PACKAGES: [&str; 2] = ["org.apache.kafka.", "io.debezium."];
/// A shorter part of a header's value is taken for a common word, such as `Bearer` or `json`.
const SHORTEST_TOKEN: usize = 8;

/// The only group of each pattern has values. Nothing but its line's end surely ends a value.
static INSIDE: LazyLock<[Regex; 4]> = LazyLock::new(|| {
    [
        r#"(?i-u:header[\w.-]*)(?: *=|\\?["'] *:) *((?:\{[^}]*|\[[^\]]*)?[^\r\n]+)"#,
        r"(?i-u:headers):? *((?:\{[^}]*|\[[^\]]*)[^\r\n]+)",
        r#"(?:^|\s)(?:-H|--header) +["']?[A-Za-z0-9_-]+: *([^\r\n]+)"#,
        concat!(
            r#"(?:^|[\s"'\[{(,;|])"#,
            r#"(?:(?:(?i-u:[\w-]*authorization)|X-[A-Za-z0-9_-]+)\\?["']? *[:=]"#,
            r#"|(?i-u:x-[\w-]+|[\w-]+-(?:secret|token|key|auth))(?:\\?["'] *:|: )) *([^\r\n]+)"#
        ),
    ]
    .map(|pattern| Regex::new(pattern).expect("the pattern is valid"))
});

pub(super) fn is_named_in(name: &str) -> bool {
    name.to_ascii_lowercase().contains("header")
}

/// Whether this setting has the value of a header, or a list of headers.
pub(super) fn is_setting(config: &Config, name: &str) -> bool {
    let mut own_name = name.strip_prefix("header.converter.").unwrap_or(name);
    if let [kind @ ("transforms" | "predicates"), alias, rest] =
        Vec::from_iter(name.splitn(3, '.'))[..]
    {
        let class = value(config, &format!("{kind}.{alias}.type")).unwrap_or_default().trim();
        if rest.ends_with("value.literal") || (is_named_in(class) && rest.contains("value")) {
            return true;
        }
        if NAMING_PACKAGES.iter().any(|package| class.starts_with(package)) {
            return false;
        }
        own_name = rest;
    }
    is_named_in(own_name) && !own_name.ends_with(".separator") && !own_name.ends_with(".delimiter")
}

/// Where any other text has values of headers.
pub(super) fn inside(text: &str) -> impl Iterator<Item = Range<usize>> {
    let captures = INSIDE.iter().flat_map(move |pattern| pattern.captures_iter(text));
    let groups = captures.filter_map(|found| found.get(1));
    groups.filter(|group| !matches!(group.as_str(), "true" | "false")).map(|group| group.range())
}

/// What an error may quote of one value or of a list of headers, whatever its separator is.
pub(super) fn parts(text: &str) -> Vec<&str> {
    let is_wrapping = |c: char| c.is_whitespace() || "\"'\\{}[]".contains(c);
    let is_in_token = |c: char| c.is_alphanumeric() || "_.~+/%-".contains(c);
    let mut parts = vec![text];
    for entry in text.split(['\n', ',', ';', '|', '&']) {
        let entry = entry.trim_matches(is_wrapping);
        // Base64 ends in `=`.
        let named = entry.split_once([':', '=']).filter(|(_, it)| !matches!(*it, "" | "="));
        let value = named.map_or(entry, |(_, value)| value.trim_matches(is_wrapping));
        parts.push(value);
        parts.extend(value.split_whitespace().next_back());
        parts.extend(value.split(|c| !is_in_token(c)).filter(|it| it.len() >= SHORTEST_TOKEN));
    }
    parts
}
