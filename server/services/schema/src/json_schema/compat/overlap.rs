//! Finds a branch of a `oneOf` that may have come to fit the records of another. Those records then
//! fit two branches, and are invalid.
//!
//! The rules here do not ask whether two subschemas are compatible: within a recursive schema, a
//! yes may still be withdrawn.

use std::collections::{BTreeSet, HashMap, HashSet};

use super::faults::{Faults, Judge, Pair};
use super::sameness::{is_constraint, paired};
use super::shape::{LEVELS, Shape};
use super::view::{Part, View};
use crate::json::Json;

/// The reader is a `oneOf`, of which only one branch may take the records of each old one.
pub(super) fn compare<'a>(faults: &mut Faults<'_, 'a>, (writer, reader): Pair<'a>) {
    let branches = |of: View<'a>| Vec::from_iter(of.node().list("oneOf").iter().map(|b| of.at(*b)));
    let (around, old) = match writer.part {
        Part::OneOf => (Shape::around(writer), branches(writer)),
        _ => (Shape::any(true), vec![writer]),
    };
    let judge = &mut *faults.judge;
    let (is_kept, fresh) = sort_out(judge, &old, branches(reader));
    let shapes = fresh.iter().map(|one| Shape::any(false).and(judge, *one)).collect();
    let mut fresh = Fresh { former: vec![0; fresh.len()], views: fresh, shapes, tags: [].into() };
    let overlapped = (0..old.len()).find(|&at| {
        let allowed = usize::from(!is_kept[at]);
        if fresh.views.len() <= allowed || !judge.read(0) {
            return false;
        }
        let own = around.and(judge, old[at]);
        let mut rivals = fresh.candidates(judge, &own);
        rivals.retain(|rival| !own.is_apart(judge, &fresh.shapes[*rival], LEVELS));
        rivals.len() > allowed && {
            rivals.retain(|rival| !fresh.overlapped_before(judge, *rival, &own, (&old, at)));
            rivals.len() > allowed
        }
    });
    if let Some(at) = overlapped {
        let before = format!("{}, which may allow such a record", old[at].describe());
        let after = "two branches that may both fit one record, which makes that record invalid \
                     (to keep them apart, give each branch a required property with a different \
                     const)";
        faults.add("oneOf", "ONE_OF_BRANCHES_OVERLAP", &before, after);
    }
}

/// Whether each old branch is unchanged, and the branches that are new or changed.
fn sort_out<'a>(
    judge: &mut dyn Judge<'a>,
    old: &[View<'a>],
    mut new: Vec<View<'a>>,
) -> (Vec<bool>, Vec<View<'a>>) {
    let mut alike: HashMap<u64, Vec<usize>> = HashMap::new();
    for (at, one) in old.iter().enumerate().filter(|(_, one)| one.is_whole_node()) {
        alike.entry(judge.likeness(*one)).or_default().push(at);
    }
    let mut is_kept = vec![false; old.len()];
    new.retain(|one| {
        let Some(free) = alike.get_mut(&judge.likeness(*one)) else { return true };
        let twin = free.iter().position(|at| judge.is_same((old[*at], *one)));
        twin.inspect(|twin| is_kept[free.swap_remove(*twin)] = true).is_none()
    });
    (is_kept, new)
}

/// The branches by the constants that they allow in one place.
#[derive(Default)]
struct Tags<'a> {
    by_value: HashMap<&'a Json, Vec<usize>>,
    untagged: Vec<usize>,
}

/// The reader's new and changed branches.
struct Fresh<'a> {
    views: Vec<View<'a>>,
    shapes: Vec<Shape<'a>>,
    /// For each, the old branch that it was last found to stem from.
    former: Vec<usize>,
    /// By the name of a property, or `None` for the value itself.
    tags: HashMap<Option<&'a str>, Tags<'a>>,
}

impl<'a> Fresh<'a> {
    /// Those that no constant keeps apart from a shape, so that a wide union has few pairs.
    fn candidates(&mut self, judge: &mut dyn Judge<'a>, own: &Shape<'a>) -> Vec<usize> {
        let mut fewest: Option<BTreeSet<usize>> = None;
        let names = own.required.iter().copied().filter(|_| own.is_object());
        for place in [None].into_iter().chain(names.map(Some)) {
            let Some(values) = constants_at(judge, own, place) else { continue };
            let tags = self.tags.entry(place).or_insert_with(|| tags(judge, &self.shapes, place));
            let tagged = values.iter().filter_map(|value| tags.by_value.get(value)).flatten();
            let found = Vec::from_iter(tagged.chain(&tags.untagged).copied());
            if !judge.read(found.len()) {
                return Vec::new();
            }
            if fewest.as_ref().is_none_or(|fewest| found.len() < fewest.len()) {
                fewest = Some(BTreeSet::from_iter(found));
            }
        }
        fewest.map_or_else(|| (0..self.views.len()).collect(), Vec::from_iter)
    }

    /// Whether the values of an old branch that fit a rival were invalid already, because they
    /// fitted another old branch too.
    fn overlapped_before(
        &mut self,
        judge: &mut dyn Judge<'a>,
        rival: usize,
        own: &Shape<'a>,
        (old, at): (&[View<'a>], usize),
    ) -> bool {
        let mut others = (self.former[rival]..old.len()).chain(0..self.former[rival]);
        let new = self.views[rival];
        let found = others.find(|&one| one != at && fitted(judge, own, (old[one], new), LEVELS));
        found.inspect(|found| self.former[rival] = *found).is_some()
    }
}

fn constants_at<'a>(
    judge: &mut dyn Judge<'a>,
    shape: &Shape<'a>,
    place: Option<&str>,
) -> Option<HashSet<&'a Json>> {
    place.map_or_else(|| shape.constants.clone(), |name| shape.property(judge, name).constants)
}

fn tags<'a>(judge: &mut dyn Judge<'a>, shapes: &[Shape<'a>], place: Option<&str>) -> Tags<'a> {
    let mut tags = Tags::default();
    for (at, shape) in shapes.iter().enumerate() {
        match constants_at(judge, shape, place) {
            Some(all) => all.into_iter().for_each(|v| tags.by_value.entry(v).or_default().push(at)),
            None => tags.untagged.push(at),
        }
    }
    tags
}

/// Whether each value of a shape that fits the second subschema surely fits the first.
fn fitted<'a>(judge: &mut dyn Judge<'a>, own: &Shape<'a>, pair: Pair<'a>, levels: u8) -> bool {
    let (Some(below), (old, new)) = (levels.checked_sub(1), pair) else { return false };
    if !judge.read(old.node().bytes + new.node().bytes)
        || own.is_empty()
        || old.part == Part::Anything
        || own.views().chain([new]).any(|one| judge.is_same((old, one)))
    {
        return true;
    }
    let keywords = old.node().keywords.iter().chain(&new.node().keywords);
    let keywords = BTreeSet::from_iter(keywords.map(|one| one.0).filter(|one| is_constraint(one)));
    let holds = |keyword| {
        let inner = paired(pair, keyword, &mut |one| judge.likeness(one));
        match (keyword, inner) {
            ("properties", _) => properties_fitted(judge, own, pair, below),
            ("required", _) => {
                let still = HashSet::<&str>::from_iter(new.node().names(keyword));
                old.node()
                    .names(keyword)
                    .all(|one| still.contains(one) || own.required.contains(one))
            }
            (_, None) => false,
            ("allOf" | "anyOf" | "$ref", Some(inner)) => {
                inner.into_iter().all(|pair| fitted(judge, own, pair, below))
            }
            (_, Some(inner)) => inner.into_iter().all(|pair| judge.is_same(pair)),
        }
    };
    old.part != Part::Nothing && keywords.into_iter().all(holds)
}

fn properties_fitted<'a>(
    judge: &mut dyn Judge<'a>,
    own: &Shape<'a>,
    (old, new): Pair<'a>,
    levels: u8,
) -> bool {
    let (before, after) = (old.by_name("properties"), new.by_name("properties"));
    BTreeSet::from_iter(before.keys().chain(after.keys())).into_iter().all(|name| {
        let values = own.property(judge, name);
        let (Some(before), Some(after)) = (before.get(name), after.get(name)) else {
            return values.is_empty();
        };
        fitted(judge, &values, (old.at(*before), new.at(*after)), levels) || {
            let taken = Shape::any(false).and(judge, new.at(*after));
            values.is_apart(judge, &taken, levels)
        }
    })
}
