//! The series that clients have pushed.

use std::fmt::Write;

use crate::collect::Scrape;

/// The type follows from the name, so that clients cannot disagree about it.
pub(super) fn write(scrape: &Scrape, text: &mut String) {
    let mut all: Vec<_> = scrape.pushed.iter().flat_map(|pushed| &pushed.series).collect();
    all.sort_unstable_by_key(|(key, _)| *key);
    let mut family = "";
    for ((name, labels), value) in all {
        if name != family {
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            let _ = writeln!(text, "# HELP {name} Pushed by clients.\n# TYPE {name} {kind}");
            family = name;
        }
        // With an exponent where it would have hundreds of digits.
        let _ = writeln!(text, "{name}{labels} {value:?}");
    }
}
