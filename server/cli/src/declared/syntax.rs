//! Finds the lines of a file, and the likely causes of its syntax errors.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use corelog_config::odd_spaces;
use toml::de::DeTable;

use super::model::Problem;

const CURLY_QUOTES: [char; 6] =
    ['\u{2018}', '\u{2019}', '\u{201a}', '\u{201c}', '\u{201d}', '\u{201e}'];

/// The parser takes a word that begins like `true`, `false`, `inf` or `nan` for a typo of that.
const NO_SCALAR: [&str; 3] = ["number", "invalid boolean", "invalid float"];

/// A text with the offsets at which its lines begin.
pub(super) struct Lines<'a> {
    text: &'a str,
    starts: Vec<usize>,
}

impl<'a> Lines<'a> {
    pub(super) fn new(text: &'a str) -> Lines<'a> {
        let later = text.match_indices('\n').map(|(at, _)| at + 1);
        Lines { text, starts: [0].into_iter().chain(later).collect() }
    }

    /// The number of the line that has this byte, from 1.
    pub(super) fn at(&self, offset: usize) -> usize {
        self.starts.partition_point(|start| *start <= offset)
    }

    /// One problem for each line that has errors.
    pub(super) fn problems(&self, errors: &[toml::de::Error]) -> Vec<Problem> {
        let line = |error: &toml::de::Error| self.at(error.span().map_or(0, |span| span.start));
        let mut errors = Vec::from_iter(errors.iter().map(|error| (line(error), error.message())));
        errors.sort_by_key(|(line, _)| *line);
        errors.dedup_by_key(|(line, _)| *line);
        let problem = |(line, message): (usize, &str)| {
            let written = self.text[self.starts[line - 1]..].lines().next().unwrap_or_default();
            Problem::new(line, cause(written.trim_matches([' ', '\t']), message))
        };
        errors.into_iter().map(problem).collect()
    }
}

fn cause(line: &str, message: &str) -> String {
    let unquoted = || line.split('"').step_by(2).flat_map(str::chars).take_while(|it| *it != '#');
    if let Some(space) = unquoted().find(|it| odd_spaces::is_odd(*it)) {
        return odd_spaces::fault(space);
    }
    let cause = if line.contains(CURLY_QUOTES) {
        "the line has curly quotes, as word processors write them; type straight ones (\")"
    } else if ["<<<<<<<", "=======", ">>>>>>>"].iter().any(|mark| line.starts_with(mark)) {
        "the line is the mark of a merge conflict; resolve that conflict"
    } else if message.starts_with("string values must be quoted")
        || NO_SCALAR.iter().any(|words| message.contains(words)) && !line.contains('"')
    {
        "a value other than a number, true or false needs quotes, as in \"7d\" or \"compact\""
    } else if message == "duplicate key" {
        "this key is given twice; keep one"
    } else {
        message
    };
    cause.to_owned()
}

/// Empties the lines below a header such as `[[topics]]`, which itself stays to be reported. The
/// parser would add their `[topic.configs]` to another entry, and find keys that are given twice.
pub(super) fn without_unknown_entries(text: &str, known: &[&str]) -> String {
    // A line of a text in triple quotes can look like a header too.
    let keys = LazyCell::new(|| {
        let (document, _) = DeTable::parse_recoverable(text);
        BTreeSet::from_iter(document.get_ref().iter().map(|(key, _)| key.get_ref().to_string()))
    });
    let (mut kept, mut is_unknown) = (String::with_capacity(text.len()), false);
    for line in text.split_inclusive('\n') {
        let start = line.trim_start();
        let header = start.strip_prefix("[[").and_then(|rest| rest.split_once("]]"));
        if let Some((name, _)) = header {
            is_unknown = !known.contains(&name.trim()) && keys.contains(name.trim());
        } else if start.starts_with("[brokers") {
            is_unknown = false;
        }
        let is_emptied = is_unknown && header.is_none() && !start.starts_with('#');
        kept.push_str(if is_emptied { "\n" } else { line });
    }
    kept
}

/// The format of a file that is no TOML, if its first line reveals one.
pub(super) fn other_format(text: &str) -> Option<&'static str> {
    let is_content = |line: &&str| !line.is_empty() && !line.starts_with('#');
    let mut lines = text.lines().map(str::trim).filter(is_content);
    let (first, second) = (lines.next()?, lines.next().unwrap_or_default());
    let has_colon = first.split_once(':').is_some_and(|(key, _)| !key.contains(['=', '[']));
    if first.starts_with('{') || first.starts_with("[{") || first == "[" && second.starts_with('{')
    {
        Some("JSON")
    } else if first.starts_with("<?xml") {
        Some("XML")
    } else {
        (first == "---" || first.starts_with("- ") || has_colon).then_some("YAML")
    }
}
