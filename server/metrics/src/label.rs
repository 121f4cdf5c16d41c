//! Labels: names that clients choose at a fit length, and how Prometheus reads them.

use std::borrow::Cow;
use std::fmt::Display;
use std::hash::{DefaultHasher, Hasher};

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
        for character in value.to_string().chars() {
            match character {
                '\\' | '"' | '\n' => text.extend(character.escape_default()),
                _ => text.push(character),
            }
        }
        text.push('"');
    }
    if text.len() > start {
        text.push('}');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_names_become_short_and_stay_distinct() {
        let (one, other) = ("é".repeat(10_000), "é".repeat(10_001));
        assert!(shortened(&one).len() < 300);
        assert_ne!(shortened(&one), shortened(&other));
    }
}
