//! Limits the methods of a type across the files of its crate, so that a feature gets a type of
//! its own.

use std::collections::BTreeMap;

use crate::source::{Source, function_name, has_word};
use crate::{report, sources};

const METHODS: usize = 80;

/// The largest types, each with the folder whose `mod.rs` declares it. All of that folder sees the
/// type's fields, so a function there that takes the type counts too. The numbers only ever shrink.
const LARGE_TYPES: &[(&str, &str, usize)] = &[
    ("engine/core/src/storage/", "Storage", 228),
    ("engine/core/src/log/", "Log", 235),
    ("engine/core/src/partition/", "Partitions", 150),
    ("engine/core/src/shard/", "Shard", 80),
];

/// The index of each function's first line, with its type if it is in an inherent `impl` block at
/// the top level of the file.
fn functions(source: &Source) -> Vec<(usize, Option<&str>)> {
    let (mut owner, mut found) = (None, Vec::new());
    for (index, line) in source.text.lines().enumerate() {
        if let Some(head) = line.strip_prefix("impl").filter(|head| !head.contains(" for ")) {
            let name = head.strip_prefix(' ').or_else(|| Some(head.split_once("> ")?.1));
            owner = name.and_then(|name| name.split([' ', '<']).next());
        } else if line == "}" {
            owner = None;
        } else if function_name(line).is_some() {
            found.push((index, owner));
        }
    }
    found
}

/// The type of each method.
fn owners(source: &Source) -> Vec<&str> {
    functions(source).into_iter().filter_map(|(_, owner)| owner).collect()
}

/// The number of functions that take a type and are neither its methods nor tests.
fn functions_taking(source: &Source, name: &str) -> usize {
    let (lines, end) = (source.code_lines(), source.lines_outside_tests());
    let takes = |start: usize| {
        let mut depth = 0;
        let first = lines[start].1.split_once("fn ").map_or("", |(_, rest)| rest);
        let code = first.chars().chain(lines[start + 1..].iter().flat_map(|line| line.1.chars()));
        let parameters = code.take_while(|c| {
            depth += i32::from(*c == '(') - i32::from(*c == ')');
            *c != ')' || depth > 0
        });
        has_word(&String::from_iter(parameters), name)
    };
    let all = functions(source).into_iter();
    all.filter(|&(start, owner)| start < end && owner != Some(name) && takes(start)).count()
}

/// The files that declare a struct or an enum of each name.
fn declarations(sources: &[Source]) -> BTreeMap<&str, Vec<&str>> {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for source in sources {
        for line in source.text.lines().filter(|line| !line.starts_with([' ', '/'])) {
            let words = line.split([' ', '<', '(', ';']);
            if let Some(name) = words.skip_while(|word| !["struct", "enum"].contains(word)).nth(1) {
                found.entry(name).or_default().push(&*source.path);
            }
        }
    }
    found
}

#[test]
fn types_do_not_grow() {
    let (sources, mut counts) = (sources(), BTreeMap::<_, usize>::new());
    let declarations = declarations(&sources);
    for source in sources.iter().filter(|source| !source.is_test()) {
        // Of several types with one name, a file means the nearest.
        let nearness = |path: &&str| {
            path.split(['/', '.'])
                .zip(source.path.split(['/', '.']))
                .take_while(|(a, b)| a == b)
                .count()
        };
        for owner in owners(source) {
            let paths = declarations.get(owner).into_iter().flatten().copied();
            let path = paths.max_by_key(nearness).unwrap_or(&source.path);
            *counts.entry((path, owner)).or_default() += 1;
        }
    }
    let wrong = counts.into_iter().filter_map(|((path, name), count)| {
        let large = LARGE_TYPES.iter().find(|large| large.1 == name && path.starts_with(large.0));
        let Some(&(folder, _, limit)) = large else {
            return (count > METHODS)
                .then(|| format!("{path}: {name} has {count} methods, at most {METHODS}"));
        };
        let near = sources.iter().filter(|one| one.path.starts_with(folder) && !one.is_test());
        let others: usize = near.map(|source| functions_taking(source, name)).sum();
        (count + others > limit).then(|| {
            format!(
                "{path}: {name} has {count} methods and {others} functions that take it, at most \
                 {limit} together"
            )
        })
    });
    report(&Vec::from_iter(wrong));
}

#[test]
fn only_inherent_methods_count() {
    let text = "impl A {\n    fn a() {}\n}\nfn free() {}\nimpl Drop for A {\n    fn drop() {}\n}\n\
                impl<T: Into<u8>> B<T> {\n    pub fn b() {}\n    const fn c() {}\n}\n";
    assert_eq!(owners(&Source { path: String::new(), text: text.to_owned() }), ["A", "B", "B"]);
}

#[test]
fn functions_that_take_a_type_count_once() {
    let rows = [
        ("pub(crate) fn f(a: &mut A, other: &A) {}", 1),
        ("fn f<'a>(\n    (b, c): (B, C),\n    a: &'a A,\n) {\n}", 1),
        ("impl B {\n    fn f(&self, a: Option<A>) {}\n}", 1),
        ("impl A {\n    fn f(&self, other: &A) {}\n}", 0),
        ("fn f(b: &AB) -> &A {\n    g(|a: &A| a)\n}", 0),
        ("mod tests {\n    fn f(a: &A) {}\n}", 0),
    ];
    for (text, expected) in rows {
        let source = Source { path: String::new(), text: text.to_owned() };
        assert_eq!(functions_taking(&source, "A"), expected, "{text}");
    }
}
