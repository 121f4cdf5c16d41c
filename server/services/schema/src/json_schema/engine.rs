//! The `jsonschema` crate with its limits, and the patterns that it is given.

use jsonschema::{Draft, PatternOptions, ValidationError, Validator};
use serde_json::Value;

use super::text::quoted;

/// Steps back that one match may take, if a pattern has a lookaround or a backreference.
pub(super) const BACKTRACKS: usize = 100_000;

/// Bytes of all the compiled patterns of a schema. Each pattern has an equal share.
const PATTERN_BYTES: usize = 64 << 20;

/// Compiles a schema of draft 2020-12 that is, or is taken from, one with so many patterns.
/// Matching takes linear time unless some pattern can only be matched by backtracking.
pub(super) fn compile(
    schema: &Value,
    patterns: usize,
) -> Result<Validator, ValidationError<'static>> {
    let size = (PATTERN_BYTES / patterns.max(1)).min(10 << 20);
    let cache = size.min(2 << 20);
    let options = || {
        jsonschema::options().offline().with_draft(Draft::Draft202012).should_validate_formats(true)
    };
    let linear = PatternOptions::regex().size_limit(size).dfa_size_limit(cache);
    options().with_pattern_options(linear).build(schema).or_else(|_| {
        let backtracking = PatternOptions::fancy_regex().size_limit(size).dfa_size_limit(cache);
        options().with_pattern_options(backtracking.backtrack_limit(BACKTRACKS)).build(schema)
    })
}

/// About the memory of a schema's compiled patterns.
pub(super) fn compiled_bytes<'a>(patterns: impl Iterator<Item = &'a str>) -> usize {
    let each = patterns.map(|pattern| (8 << 10) + automaton_bytes(pattern).min(PATTERN_BYTES));
    each.sum::<usize>().min(PATTERN_BYTES)
}

/// A count in braces copies what it repeats, and a Unicode property takes hundreds of states.
fn automaton_bytes(pattern: &str) -> usize {
    // Where each open group began, and where the last thing began that a count may repeat.
    let (mut groups, mut start) = (Vec::<usize>::new(), 0_usize);
    let (mut bytes, mut in_class, mut rest) = (0_usize, false, pattern.chars());
    while let Some(character) = rest.next() {
        let mut more: usize = match character {
            '\\' if matches!(rest.clone().next(), Some('p' | 'P')) => {
                _ = rest.find(|one| *one == '}');
                64 << 10
            }
            '\\' => rest.next().map_or(0, |_| 1024),
            '[' | '.' => 1024,
            _ => 64,
        };
        match character {
            _ if in_class => in_class = character != ']',
            '(' => groups.push(bytes),
            ')' => start = groups.pop().unwrap_or(0),
            '{' => {
                let counts: String = rest.by_ref().take_while(|one| *one != '}').collect();
                let most = counts.split(',').filter_map(|it| it.trim().parse::<usize>().ok()).max();
                more = (bytes - start).saturating_mul(most.unwrap_or(0));
            }
            _ => (start, in_class) = (bytes, character == '['),
        }
        bytes = bytes.saturating_add(more);
    }
    bytes
}

/// Refuses what is a regular expression in no dialect. Confluent's registry takes Java's dialect,
/// so a pattern that [`compile`] would refuse must still register.
pub(super) fn check_syntax(pattern: &str) -> Result<(), String> {
    let refuse = |why: &str| Err(format!("the pattern {} {why}", quoted(pattern)));
    let (mut groups, mut in_class, mut can_repeat) = (0_usize, false, false);
    let mut rest = pattern.chars();
    while let Some(character) = rest.next() {
        match character {
            '\\' => match rest.next() {
                None => return refuse("ends with a backslash"),
                Some('Q') => rest = rest.as_str().split_once("\\E").unwrap_or_default().1.chars(),
                Some(_) => {}
            },
            _ if in_class => in_class = character != ']',
            '[' => in_class = true,
            '(' => groups += 1,
            ')' if groups == 0 => return refuse("closes a group that is not open"),
            ')' => groups -= 1,
            '*' | '+' if !can_repeat => return refuse("repeats nothing"),
            _ => {}
        }
        can_repeat = !matches!(character, '(' | '|');
    }
    match (in_class, groups) {
        (true, _) => refuse("lacks a ]"),
        (false, 1..) => refuse("lacks a )"),
        (false, 0) => Ok(()),
    }
}
