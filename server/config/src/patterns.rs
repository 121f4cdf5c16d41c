//! Matches names against lists with wildcards.

/// Whether `name` is one of `patterns`, which are separated by white space and may have one `*`.
pub(super) fn is_among(patterns: &str, name: &str) -> bool {
    patterns.split_ascii_whitespace().any(|pattern| match pattern.split_once('*') {
        Some((start, end)) => name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => name == pattern,
    })
}
