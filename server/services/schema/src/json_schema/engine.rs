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
