//! Circles of modules: siblings in a folder that use each other, one by way of another. A folder's
//! `mod.rs` is no sibling: it is what the files beside it have in common.

use std::collections::{BTreeMap, BTreeSet};

use crate::source::Source;

/// A module, or an item in one, from the root of its crate.
type Path = Vec<String>;

/// The circles among the modules of a crate, each as a line; tests aside.
pub(crate) fn circles(sources: &[Source], folder: &str) -> Vec<String> {
    let modules: BTreeMap<Path, Vec<Use>> = sources
        .iter()
        .filter(|source| source.path.starts_with(folder) && !source.is_test())
        .map(|source| (module(&source.path[folder.len()..]), uses(source)))
        .collect();
    let names = Names::of(&modules);
    let mut siblings: BTreeMap<Path, BTreeMap<String, BTreeSet<String>>> = BTreeMap::new();
    for (user, uses) in &modules {
        for used in uses.iter().flat_map(|used| names.modules_on(user, &used.path)) {
            let shared = user.iter().zip(&used).take_while(|(a, b)| a == b).count();
            if let (Some(from), Some(to)) = (user.get(shared), used.get(shared)) {
                let folder = siblings.entry(user[..shared].to_vec()).or_default();
                folder.entry(from.clone()).or_default().insert(to.clone());
            }
        }
    }
    let found = siblings.iter().flat_map(|(folder, arrows)| {
        let looped = arrows.keys().filter(|module| reaches(arrows, module));
        looped.map(|module| format!("{}::{module} is in a circle", folder.join("::")))
    });
    found.collect()
}

/// Whether arrows lead from a module back to it.
fn reaches(arrows: &BTreeMap<String, BTreeSet<String>>, start: &str) -> bool {
    let (mut seen, mut next) = (BTreeSet::new(), vec![start]);
    while let Some(module) = next.pop() {
        for to in arrows.get(module).into_iter().flatten() {
            if to == start {
                return true;
            }
            if seen.insert(to) {
                next.push(to);
            }
        }
    }
    false
}

/// A path that a module writes, relative to it; whether others may use it from there.
struct Use {
    path: Path,
    exported: bool,
}

/// What the paths of a crate stand for.
struct Names<'a> {
    modules: &'a BTreeMap<Path, Vec<Use>>,
    /// Names that a module has from another.
    exports: BTreeMap<Path, Path>,
}

impl Names<'_> {
    fn of(modules: &BTreeMap<Path, Vec<Use>>) -> Names<'_> {
        let mut names = Names { modules, exports: BTreeMap::new() };
        for (module, uses) in modules {
            for used in uses.iter().filter(|used| used.exported) {
                let (Some(path), Some(name)) =
                    (names.absolute(module, &used.path), used.path.last())
                else {
                    continue;
                };
                let name = module.iter().chain([name]).cloned().collect();
                names.exports.insert(name, path);
            }
        }
        names
    }

    fn absolute(&self, user: &[String], path: &[String]) -> Option<Path> {
        let ups = path.iter().take_while(|part| *part == "super").count();
        let (base, rest) = match path.first()?.as_str() {
            "crate" => (&user[..0], &path[1..]),
            "self" => (user, &path[1..]),
            "super" => (&user[..user.len().checked_sub(ups)?], &path[ups..]),
            first => {
                let child: Path = user.iter().cloned().chain([first.to_owned()]).collect();
                (self.modules.contains_key(&child).then_some(user)?, path)
            }
        };
        Some([base, rest].concat())
    }

    /// The module that has what a path names, and those that re-export it on the way.
    fn modules_on(&self, user: &[String], path: &[String]) -> Vec<Path> {
        let origin = |path: &Path| self.exports.get(path).filter(|origin| *origin != path).cloned();
        let module = |mut path: Path| {
            while !self.modules.contains_key(&path) {
                path.pop()?;
            }
            Some(path)
        };
        std::iter::successors(self.absolute(user, path), origin).filter_map(module).collect()
    }
}

/// `a/b/mod.rs` and `a/b.rs` are `a::b`.
fn module(file: &str) -> Path {
    let parts = file.trim_end_matches(".rs").split('/').map(str::to_owned);
    parts.filter(|part| part != "mod" && part != "lib").collect()
}

/// All `use` items, one path each, and paths within code that start with `crate` or `super`.
fn uses(source: &Source) -> Vec<Use> {
    let lines = source.code_lines().into_iter().take(source.lines_outside_tests());
    let code: String = lines.map(|(_, line)| line.trim().to_owned() + " ").collect();
    let mut found = Vec::new();
    for statement in code.split_inclusive([';', '{', '}']).map(str::trim) {
        for start in ["crate::", "super::"] {
            let inside = statement.match_indices(start).filter(|_| !statement.contains("use "));
            found.extend(
                inside.map(|(at, _)| Use { path: path_of(&statement[at..]), exported: false }),
            );
        }
    }
    for (at, _) in code.match_indices("use ") {
        let before = code[..at].trim_end();
        let exported = before.ends_with("pub") || before.ends_with(')');
        if before.is_empty() || before.ends_with([';', '}', ']']) || exported {
            let tree = code[at + 4..].split(';').next().unwrap_or_default();
            let mut paths = Vec::new();
            expand(&[], tree, &mut paths);
            found.extend(paths.into_iter().map(|path| Use { path, exported }));
        }
    }
    found
}

fn path_of(text: &str) -> Path {
    let end = text.find(|c: char| !c.is_alphanumeric() && c != '_' && c != ':');
    let parts = text[..end.unwrap_or(text.len())].split("::").filter(|part| !part.is_empty());
    parts.map(str::to_owned).collect()
}

/// The paths of a tree such as `a::{b, c::{d, e}}`.
fn expand(prefix: &[String], tree: &str, into: &mut Vec<Path>) {
    let tree = tree.trim();
    let head = [prefix, &path_of(tree)].concat();
    let Some(open) = tree.find('{') else {
        return into.push(head);
    };
    let inner = tree[open + 1..].trim_end().trim_end_matches('}');
    let (mut depth, mut start) = (0, 0);
    for (at, c) in inner.char_indices() {
        match c {
            '{' => depth += 1,
            '}' => depth -= 1,
            ',' if depth == 0 => {
                expand(&head, &inner[start..at], into);
                start = at + 1;
            }
            _ => {}
        }
    }
    if !inner[start..].trim().is_empty() {
        expand(&head, &inner[start..], into);
    }
}

#[test]
fn a_circle_is_found() {
    let source = |path: &str, text: &str| Source { path: path.to_owned(), text: text.to_owned() };
    let rows = [
        ("use crate::b::B;", "", 0),
        ("use crate::b::B;", "use super::a::A;", 2),
        ("use crate::{\n    b::{self, B},\n    c::C,\n};", "fn f() { crate::a::g() }", 2),
        // By way of what the folder's own file has from there.
        ("use crate::B;", "use crate::a::A;", 2),
        ("", "use crate::B;", 0),
        // By way of a sibling's re-export.
        ("use crate::b::B;\npub use crate::c::C;", "use crate::a::C;", 2),
    ];
    for (a, b, expected) in rows {
        let lib = source("x/lib.rs", "mod a;\nmod b;\n\npub use b::B;\n");
        let sources = [lib, source("x/a.rs", a), source("x/b.rs", b)];
        assert_eq!(circles(&sources, "x/").len(), expected, "{a} {b}");
    }
}
