//! Whether two subschemas have the same constraints, at any depth.

use std::collections::{HashMap, HashSet};
use std::iter::zip;

use super::faults::Pair;
use super::likeness::Likeness;
use super::view::View;
use crate::json_schema::graph::{ANNOTATIONS, Argument, FALSE};

pub(super) fn is_constraint(keyword: &str) -> bool {
    !ANNOTATIONS.contains(&keyword)
}

/// The subschemas of a keyword on both sides, if nothing else in it differs.
pub(super) fn paired<'a>(
    (one, other): Pair<'a>,
    keyword: &str,
    likeness: &mut dyn FnMut(View<'a>) -> u64,
) -> Option<Vec<Pair<'a>>> {
    let is_by_draft = matches!(keyword, "format" | "additionalItems");
    if is_by_draft && one.node().is_modern != other.node().is_modern {
        return None;
    }
    match (one.node().get(keyword)?, other.node().get(keyword)?) {
        (Argument::Value(a), Argument::Value(b)) if a == b => Some(Vec::new()),
        (Argument::One(a), Argument::One(b)) => Some(vec![(one.at(*a), other.at(*b))]),
        (Argument::List(a), Argument::List(b)) if a.len() == b.len() => {
            let mut sides = [(one, a), (other, b)].map(|(view, ids)| {
                Vec::from_iter(ids.iter().map(|id| (likeness(view.at(*id)), view.at(*id))))
            });
            // Members may have moved.
            let mut sorted = sides.clone();
            sorted.iter_mut().for_each(|side| side.sort_by_key(|member| member.0));
            if keyword != "prefixItems" && zip(&sorted[0], &sorted[1]).all(|(a, b)| a.0 == b.0) {
                sides = sorted;
            }
            Some(zip(&sides[0], &sides[1]).map(|(a, b)| (a.1, b.1)).collect())
        }
        (Argument::Named(a), Argument::Named(b)) if a.len() == b.len() => {
            let b = other.by_name(keyword);
            a.iter().map(|(name, a)| Some((one.at(*a), other.at(*b.get(name.as_str())?)))).collect()
        }
        _ => None,
    }
}

/// The pairs of subschemas within two nodes, if nothing else in them differs.
fn within<'a>(pair @ (one, other): Pair<'a>, likeness: &mut Likeness) -> Option<Vec<Pair<'a>>> {
    let keywords = |view: View<'_>| {
        Vec::from_iter(view.node().keywords.iter().map(|k| k.0).filter(|k| is_constraint(k)))
    };
    let own = keywords(one);
    if own != keywords(other) || (one.id == FALSE) != (other.id == FALSE) {
        return None;
    }
    let mut likeness = |view: View<'a>| likeness.of(view.graph, view.id);
    let inner: Option<Vec<_>> = own.iter().map(|one| paired(pair, one, &mut likeness)).collect();
    Some(inner?.concat())
}

#[derive(Default)]
pub(super) struct Sameness<'a>(HashMap<Pair<'a>, bool>);

impl<'a> Sameness<'a> {
    /// Also returns the number of pairs that it has read, and their bytes.
    pub(super) fn of(&mut self, root: Pair<'a>, likeness: &mut Likeness) -> (bool, usize, usize) {
        let (mut seen, mut bytes) = (HashSet::new(), 0);
        // The pairs on the way from the root, each with the pairs within it that remain.
        let mut path = vec![(root, vec![root])];
        while let Some((_, waiting)) = path.last_mut() {
            let Some(pair) = waiting.pop() else {
                path.pop();
                continue;
            };
            let known = self.0.get(&pair).copied();
            if known == Some(true) || !seen.insert(pair) {
                continue;
            }
            if known.is_none() {
                bytes += pair.0.node().bytes + pair.1.node().bytes;
                if let Some(inner) = within(pair, likeness) {
                    path.push((pair, inner));
                    continue;
                }
            }
            self.0.extend(path.iter().map(|(outer, _)| (*outer, false)));
            return (false, seen.len(), bytes);
        }
        let count = seen.len();
        self.0.extend(seen.into_iter().map(|pair| (pair, true)));
        (true, count, bytes)
    }
}
