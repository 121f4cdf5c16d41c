//! Kafka's names for the levels of `metadata.version`.

/// Each release, with the level of its `IV0` and its last level.
const RELEASES: [(&str, i16, i16); 12] = [
    ("3.3", 4, 7),
    ("3.4", 8, 8),
    ("3.5", 9, 11),
    ("3.6", 12, 14),
    ("3.7", 15, 19),
    ("3.8", 20, 20),
    ("3.9", 21, 21),
    ("4.0", 22, 25),
    ("4.1", 26, 27),
    ("4.2", 28, 29),
    ("4.3", 30, 30),
    ("4.4", 31, 33),
];

/// The level of `4.2`, `4.2.1` or `4.2-IV0`.
pub(super) fn level(text: &str) -> Option<i16> {
    RELEASES.iter().find_map(|&(release, first, last)| match text.trim().strip_prefix(release)? {
        rest if rest.is_empty() || rest.starts_with('.') => Some(last),
        rest => (first..=last).find(|level| rest == format!("-IV{}", level - first)),
    })
}

/// The release that has introduced a supported level.
pub(super) fn name(level: i16) -> &'static str {
    RELEASES.iter().find(|(.., last)| level <= *last).expect("a supported level has a release").0
}
