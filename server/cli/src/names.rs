//! Names that brokers store and compare exactly, so that a stray character goes unnoticed: those
//! in ACLs, credentials and quotas.

use corelog_client::escape::needs_escape;

use crate::progress;

const QUOTES: [char; 6] = ['"', '\'', '\u{2018}', '\u{2019}', '\u{201c}', '\u{201d}'];

fn is_invisible(character: char) -> bool {
    character.is_whitespace()
        || needs_escape(character)
        || matches!(character, '\u{ad}' | '\u{2060}')
}

/// The name without white space, a CR or a byte order mark at its ends.
pub(super) fn trim(name: &str) -> &str {
    name.trim_matches(is_invisible)
}

/// Replaces a name with its trimmed form, and warns if the two differ.
pub(super) fn correct(name: &mut String, trimmed: impl Fn(&str) -> String) {
    let trimmed = trimmed(name);
    if *name != trimmed {
        progress::warn(format_args!("{name:?} is taken as {trimmed:?}"));
        *name = trimmed;
    }
}

fn has_invisible(name: &str) -> bool {
    trim(name) != name || name.chars().any(|one| one != ' ' && is_invisible(one))
}

/// The name for a table: in quotes if a reader would miss a part.
pub(super) fn shown(name: &str) -> String {
    if name.is_empty() || has_invisible(name) { format!("{name:?}") } else { name.to_owned() }
}

/// Why a name is probably not the intended one.
pub(super) fn flaw(name: &str) -> Option<&'static str> {
    // A distinguished name has commas, and may have a wildcard certificate's `*`.
    let is_distinguished = name.contains('=');
    if name.is_empty() {
        Some("the name is empty")
    } else if has_invisible(name) {
        Some("the name has white space at an end, or an invisible character")
    } else if name.starts_with(QUOTES) {
        Some("the quotes count as a part of the name")
    } else if !is_distinguished && name.contains([',', ';']) {
        Some("a list counts as one name, so give each name separately")
    } else if name.len() > 1 && name.contains('*') && (!is_distinguished || name.ends_with('*')) {
        Some("a `*` within a name is no wildcard")
    } else {
        None
    }
}

/// Whether a user's name is written as a principal.
pub(super) fn has_type(user: &str) -> bool {
    user.split_once(':').is_some_and(|(kind, _)| kind.eq_ignore_ascii_case("user"))
}

/// The same as [`flaw`] for a user, whose name may be a certificate's subject.
pub(super) fn user_flaw(name: &str) -> Option<&'static str> {
    let is_spaced = |part: &str| part.split_once('=').is_some_and(|(key, _)| key.trim() != key);
    if has_type(name) {
        Some("`User:` counts as a part of the name")
    } else if name.split([',', ';']).any(|part| has_type(part.trim())) {
        Some("a list counts as one name, so give each name separately")
    } else if name.starts_with("subject=")
        || (name.starts_with('/') && name.contains('='))
        || name.replace("\\,", "").split(',').any(is_spaced)
    {
        Some("a certificate's subject has the form CN=a,O=b of RFC 2253")
    } else {
        flaw(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_is_probably_unintended_has_a_flaw() {
        for (names, words) in [
            (&["eve", "*", "a b", "o'neil", "j\u{fc}rgen", "kafka/n1@A.B", "urn:a:b"][..], ""),
            (&["CN=a b,O=c\\, Inc.", "CN=*.example.com", "cn=a,o=b"], ""),
            (&[""], "empty"),
            (&["eve ", "eve\r", "\u{feff}eve", "a\u{a0}b", "e\u{200b}ve", "a\tb"], "invisible"),
            (&["\"eve\"", "'eve'", "\u{201c}eve\u{201d}"], "quotes"),
            (&["a,b", "a;b", "CN=a;User:CN=b"], "list"),
            (&["app-*", "*@example.com", "CN=a,*"], "no wildcard"),
            (&["User:eve", "user:eve"], "`User:`"),
            (&["CN=a, O=b", "CN = a", "/O=b/CN=a", "subject=CN=a"], "RFC 2253"),
        ] {
            for name in names {
                let found = user_flaw(name).unwrap_or_default();
                assert!(found.contains(words) && found.is_empty() == words.is_empty(), "{name:?}");
                assert_eq!(shown(name) != *name, ["empty", "invisible"].contains(&words));
            }
        }
    }
}
