//! Limits the methods of a type across the files of its crate, so that a feature gets a type of
//! its own.

use std::collections::BTreeMap;

use crate::source::{Source, function_name};
use crate::{report, sources};

const METHODS: usize = 80;

/// Types of `engine/core` above the limit. The numbers only ever shrink.
const LARGE_TYPES: &[(&str, usize)] = &[("Storage", 219), ("Log", 192), ("Partitions", 145)];

/// The type of each function in an inherent `impl` block at the top level of a file.
fn owners(source: &Source) -> Vec<&str> {
    let (mut owner, mut found) = (None, Vec::new());
    for line in source.text.lines() {
        if let Some(head) = line.strip_prefix("impl").filter(|head| !head.contains(" for ")) {
            let name = head.strip_prefix(' ').or_else(|| Some(head.split_once("> ")?.1));
            owner = name.and_then(|name| name.split([' ', '<']).next());
        } else if line == "}" {
            owner = None;
        } else if function_name(line).is_some() {
            found.extend(owner);
        }
    }
    found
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
        let large = LARGE_TYPES
            .iter()
            .find(|(large, _)| *large == name && path.starts_with("engine/core/"));
        let limit = large.map_or(METHODS, |(_, limit)| *limit);
        (count > limit).then(|| format!("{path}: {name} has {count} methods, at most {limit}"))
    });
    report(&Vec::from_iter(wrong));
}

#[test]
fn only_inherent_methods_count() {
    let text = "impl A {\n    fn a() {}\n}\nfn free() {}\nimpl Drop for A {\n    fn drop() {}\n}\n\
                impl<T: Into<u8>> B<T> {\n    pub fn b() {}\n    const fn c() {}\n}\n";
    assert_eq!(owners(&Source { path: String::new(), text: text.to_owned() }), ["A", "B", "B"]);
}
