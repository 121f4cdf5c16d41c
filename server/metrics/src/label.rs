//! Labels: names that clients choose at a fit length, and how Prometheus reads them.

use std::borrow::Cow;
use std::fmt::Display;
use std::hash::{DefaultHasher, Hasher};

use corelog_client::escape::needs_escape;

/// Bytes of a name that are kept.
const LONGEST: usize = 255;

/// Stands for the names beyond a bound.
pub(super) const OTHERS: &str = "(others)";

/// A name that is too long is cut, and ends with a hash that tells it from others.
pub(super) fn shortened(name: &str) -> Cow<'_, str> {
    if name.len() <= LONGEST {
        return name.into();
    }
    let mut hasher = DefaultHasher::new();
    hasher.write(name.as_bytes());
    format!("{}...{:016x}", &name[..name.floor_char_boundary(LONGEST)], hasher.finish()).into()
}

/// Whether [`shortened`] has cut the name that it returned.
pub(super) fn is_shortened(name: &str) -> bool {
    name.len() > LONGEST
}

/// Appends `{name="value",...}`, or nothing if there are none.
pub(super) fn write_all<'a>(
    text: &mut String,
    labels: impl Iterator<Item = (&'a str, impl Display)>,
) {
    let start = text.len();
    for (index, (name, value)) in labels.enumerate() {
        text.extend([if index == 0 { "{" } else { "," }, name, "=\""]);
        write_value(text, &value.to_string());
        text.push('"');
    }
    if text.len() > start {
        text.push('}');
    }
}

/// Prometheus has escapes only for backslashes, quotes and newlines. Other control characters
/// become text such as `\u{1b}`. So does the backslash of such text, so that names stay distinct.
fn write_value(text: &mut String, value: &str) {
    for (at, character) in value.char_indices() {
        if (needs_escape(character) && character != '\n') || value[at..].starts_with("\\u{") {
            text.push('\\');
            text.extend(character.escape_unicode());
        } else if matches!(character, '\\' | '"' | '\n') {
            text.extend(character.escape_default());
        } else {
            text.push(character);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_cannot_control_a_terminal_and_stay_distinct() {
        for (value, written) in [
            ("a\\b\"\n\u{e9}", "a\\\\b\\\"\\n\u{e9}"),
            ("\x1b\x07\u{9b}\u{202e}", r"\\u{1b}\\u{7}\\u{9b}\\u{202e}"),
            (r"\u{1b}", r"\\u{5c}u{1b}"),
        ] {
            let mut text = String::new();
            write_value(&mut text, value);
            assert_eq!(text, written);
        }
    }

    #[test]
    fn long_names_become_short_and_stay_distinct() {
        let (one, other) = ("é".repeat(10_000), "é".repeat(10_001));
        assert!(shortened(&one).len() < 300);
        assert_ne!(shortened(&one), shortened(&other));
    }
}
