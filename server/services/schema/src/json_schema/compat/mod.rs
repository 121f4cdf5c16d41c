//! Whether a reader's schema accepts what a writer's schema does, by Confluent's rules and
//! those of `unlisted` and `overlap`.
//!
//! Schemas are recursive, so a pair of subschemas counts as compatible until a fault is found in
//! it; then the pairs that relied on it are judged again. No verdict changes twice, and a list of
//! work takes the place of deep recursion.

mod array;
mod combined;
mod content;
mod faults;
mod likeness;
mod object;
mod overlap;
mod sameness;
mod shape;
mod unlisted;
mod values;
mod view;

use std::collections::{HashMap, HashSet, VecDeque};

use jsonschema::error::ValidationErrorKind;
use serde_json::json;

use self::faults::{Fault, Faults, Judge, Pair};
use self::likeness::Likeness;
use self::sameness::Sameness;
use self::view::{Part, View};
use super::engine;
use super::graph::{Graph, TRUE};
use super::text::quoted;
use crate::limits::{CHECK_STEPS, INCOMPATIBILITIES};
use crate::schema::{Incompatibility, SchemaError};

/// Pairs that are judged within one another, before the next goes to the list of work.
const NESTING: usize = 16;

/// So many bytes of keywords count as one step.
const STEP_BYTES: usize = 128;

/// The steps that compiling a pattern counts as.
const PATTERN_STEPS: usize = 500;

/// Bytes of a path, beyond which its middle is left out.
const PATH_BYTES: usize = 2000;

pub(super) fn check(writer: &Graph, reader: &Graph) -> Result<Vec<Incompatibility>, SchemaError> {
    if let Some(unbound) = reader.unbound.as_ref().or(writer.unbound.as_ref()) {
        let is_unchanged = reader.unbound.as_ref().zip(writer.unbound.as_ref());
        let is_unchanged = is_unchanged.is_some_and(|(new, old)| new.documents == old.documents);
        return Ok(Vec::from_iter((!is_unchanged).then(|| dynamic(reader, &unbound.reference))));
    }
    let pair = (View::of(writer, writer.root), View::of(reader, reader.root));
    let mut check = Check::default();
    let found = if check.is_compatible(pair) { Vec::new() } else { check.explain(pair) };
    check.error.map_or(Ok(found), Err)
}

/// The graph has only one of the targets of such a reference, so no change can be judged.
fn dynamic(reader: &Graph, reference: &str) -> Incompatibility {
    let own = format!("the dynamic reference {reference}, whose target depends on the path to it");
    let other = "other definitions, which cannot be compared with that".to_owned();
    let (reader, writer) = if reader.unbound.is_some() { (own, other) } else { (other, own) };
    Incompatibility { kind: "DYNAMIC_REFERENCE_CHANGED", path: "#/".to_owned(), reader, writer }
}

fn apply_rules<'a>(faults: &mut Faults<'_, 'a>, pair @ (writer, reader): Pair<'a>) {
    if !writer.is_like(reader) {
        return unlike(faults, pair);
    }
    match (writer.part, writer.type_name()) {
        (_, Some("string")) => values::strings(faults, pair),
        (_, Some("integer" | "number")) => values::numbers(faults, pair),
        (_, Some("object")) => object::compare(faults, pair),
        (_, Some("array")) => array::compare(faults, pair),
        (Part::Enum, _) => values::enums(faults, pair),
        (Part::Const, _) => values::constants(faults, pair),
        (Part::Conditional, _) => unlisted::conditions(faults, pair),
        (Part::Not, _) => {
            let excluded = |view: View<'a>| view.at(view.node().one("not").unwrap_or(TRUE));
            let (old, new) = (excluded(writer), excluded(reader));
            if !faults.judge.is_compatible((new, old)) {
                let phrase = |view: View<'_>| format!("anything but {}", view.describe());
                faults.add("not", "NOT_TYPE_EXTENDED", &phrase(old), &phrase(new));
            }
        }
        _ if writer.criterion().is_some() => combined::compare(faults, pair),
        _ => {}
    }
}

fn unlike<'a>(faults: &mut Faults<'_, 'a>, pair @ (writer, reader): Pair<'a>) {
    // Kafka Connect has written its decimals both as strings and as numbers.
    let is_bytes =
        |view: View<'_>| view.node().text("connect.type") == Some("bytes") && view.is_whole_node();
    if writer.part == Part::Nothing
        || reader.part == Part::Anything
        || (is_bytes(writer) && is_bytes(reader))
    {
        return;
    }
    let alternatives = combined::alternatives(pair);
    if !alternatives.iter().any(|(_, pair)| faults.judge.is_compatible(*pair)) {
        faults.add_pair("", "TYPE_CHANGED", pair);
        if let Some((at, pair)) = alternatives.iter().find(|(_, (old, new))| old.is_like(*new)) {
            faults.compare(at, *pair);
        }
    }
}

struct Verdict<'a> {
    pair: Pair<'a>,
    is_compatible: bool,
    is_queued: bool,
    /// The verdicts that have relied on this one.
    dependents: Vec<usize>,
}

#[derive(Default)]
struct Check<'a> {
    places: HashMap<Pair<'a>, usize>,
    verdicts: Vec<Verdict<'a>>,
    /// The verdicts that are being judged, within one another.
    open: Vec<usize>,
    queue: VecDeque<usize>,
    patterns: HashMap<&'a str, jsonschema::Validator>,
    likeness: Likeness,
    sameness: Sameness<'a>,
    steps: usize,
    /// With an error every answer is yes, which ends the rules' searches at once.
    error: Option<SchemaError>,
}

impl<'a> Check<'a> {
    /// Counts work, and says whether the check goes on.
    fn spend(&mut self, steps: usize) -> bool {
        self.steps += steps;
        if self.steps > CHECK_STEPS && self.error.is_none() {
            self.error = Some(SchemaError::Limit(format!(
                "comparing the schemas exceeds the limit of {CHECK_STEPS} steps"
            )));
        }
        self.error.is_none()
    }

    fn faults(&mut self, pair: Pair<'a>) -> Vec<(String, Fault<'a>)> {
        if !self.spend(reading_steps(pair)) {
            return Vec::new();
        }
        let mut faults = Faults { judge: self, found: Vec::new() };
        apply_rules(&mut faults, pair);
        if faults.found.is_empty() && pair.1.part == Part::OneOf {
            overlap::compare(&mut faults, pair);
        }
        faults.found
    }

    fn judge(&mut self, place: usize) {
        self.open.push(place);
        let is_compatible = self.faults(self.verdicts[place].pair).is_empty();
        self.open.pop();
        if !is_compatible {
            self.verdicts[place].is_compatible = false;
            for dependent in std::mem::take(&mut self.verdicts[place].dependents) {
                if !std::mem::replace(&mut self.verdicts[dependent].is_queued, true) {
                    self.queue.push_back(dependent);
                }
            }
        }
    }

    /// Makes every verdict final.
    fn settle(&mut self) {
        while let Some(place) = self.queue.pop_front() {
            self.verdicts[place].is_queued = false;
            if self.verdicts[place].is_compatible {
                self.judge(place);
            }
        }
    }

    /// The faults of an incompatible pair and of the pairs within it. Where a pair comes up
    /// again, only its own faults are repeated.
    fn explain(&mut self, root: Pair<'a>) -> Vec<Incompatibility> {
        let mut found = Vec::new();
        let (mut seen, mut around) = (HashSet::from([root]), HashSet::from([root]));
        let mut stack = vec![(root, "#".to_owned(), self.faults(root).into_iter())];
        while found.len() < INCOMPATIBILITIES
            && let Some((pair, path, faults)) = stack.last_mut()
        {
            let Some((at, fault)) = faults.next() else {
                around.remove(pair);
                stack.pop();
                continue;
            };
            let path = extend(path, &at);
            match fault {
                Fault::Own { kind, writer, reader } => {
                    let path = if path == "#" { path + "/" } else { path };
                    found.push(Incompatibility { kind, path, reader, writer });
                }
                Fault::Inner(pair) if around.insert(pair) => {
                    let mut faults = self.faults(pair);
                    if !seen.insert(pair) {
                        faults.retain(|(_, fault)| matches!(fault, Fault::Own { .. }));
                    }
                    stack.push((pair, path, faults.into_iter()));
                }
                Fault::Inner(_) => {}
            }
        }
        assert!(!found.is_empty() || self.error.is_some(), "an incompatible pair has a fault");
        found
    }
}

fn reading_steps((writer, reader): Pair<'_>) -> usize {
    (writer.node().bytes + reader.node().bytes) / STEP_BYTES
}

fn extend(path: &str, at: &str) -> String {
    let path = if at.is_empty() { path.to_owned() } else { format!("{path}/{at}") };
    if path.len() <= PATH_BYTES {
        return path;
    }
    let head = path.floor_char_boundary(PATH_BYTES / 4);
    let tail = path.floor_char_boundary(path.len() - PATH_BYTES / 4);
    format!("{}...{}", &path[..head], &path[tail..])
}

impl<'a> Judge<'a> for Check<'a> {
    /// The answer is final unless another pair is being judged.
    fn is_compatible(&mut self, pair: Pair<'a>) -> bool {
        if !self.spend(1) {
            return true;
        }
        let place = *self.places.entry(pair).or_insert(self.verdicts.len());
        if place == self.verdicts.len() {
            let is_queued = self.open.len() >= NESTING;
            let dependents = Vec::new();
            self.verdicts.push(Verdict { pair, is_compatible: true, is_queued, dependents });
            if is_queued { self.queue.push_front(place) } else { self.judge(place) }
        }
        match self.open.last() {
            Some(asker) if self.verdicts[place].is_compatible => {
                self.verdicts[place].dependents.push(*asker);
            }
            Some(_) => {}
            None => self.settle(),
        }
        self.verdicts[place].is_compatible
    }

    fn read(&mut self, bytes: usize) -> bool {
        self.spend(1 + bytes / STEP_BYTES)
    }

    fn is_same(&mut self, pair: Pair<'a>) -> bool {
        if !self.spend(1) {
            return true;
        }
        let (is_same, pairs, bytes) = self.sameness.of(pair, &mut self.likeness);
        !self.spend(pairs + bytes / STEP_BYTES) || is_same
    }

    fn likeness(&mut self, view: View<'a>) -> u64 {
        self.likeness.of(view.graph, view.id)
    }

    fn matches(&mut self, graph: &'a Graph, pattern: &'a str, name: &str) -> bool {
        let is_new = !self.patterns.contains_key(pattern);
        let bytes = pattern.len() + name.len();
        if !self.spend(1 + bytes / STEP_BYTES + if is_new { PATTERN_STEPS } else { 0 }) {
            return true;
        }
        if is_new
            && let Ok(new) = engine::compile(&json!({"pattern": pattern}), graph.pattern_count)
        {
            self.patterns.insert(pattern, new);
        }
        let text = json!(name);
        match self.patterns.get(pattern).map(|compiled| compiled.validate(&text)) {
            Some(Ok(())) => return true,
            Some(Err(error)) if matches!(error.kind(), ValidationErrorKind::Pattern { .. }) => {
                return false;
            }
            _ => {}
        }
        let (pattern, name) = (quoted(pattern), quoted(name));
        self.error = Some(SchemaError::Invalid(format!(
            "cannot tell whether the pattern {pattern} matches the property {name}: the pattern \
             is not ECMA 262, or is too large, or backtracks too much"
        )));
        true
    }
}
