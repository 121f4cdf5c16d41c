//! Names that clients choose, at a length that is fit for a label.

use std::borrow::Cow;
use std::hash::{DefaultHasher, Hasher};

/// Bytes of a name that are kept.
const LONGEST: usize = 255;

/// A name that is too long is cut, and ends with a hash that tells it from others.
pub(super) fn shortened(name: &str) -> Cow<'_, str> {
    if name.len() <= LONGEST {
        return name.into();
    }
    let mut hasher = DefaultHasher::new();
    hasher.write(name.as_bytes());
    format!("{}...{:016x}", &name[..name.floor_char_boundary(LONGEST)], hasher.finish()).into()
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
