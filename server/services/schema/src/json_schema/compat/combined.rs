//! The rules for `allOf`, `anyOf` and `oneOf`.
//!
//! Confluent reports only that the members differ. Here the faults of the likeliest pair of
//! members follow, so that a refusal names the field.

use std::collections::{HashMap, VecDeque};

use super::faults::{Faults, Pair};
use super::view::View;

/// Members that are considered as the changed form of a member without a partner.
const CANDIDATES: usize = 4;

/// In a longer list, a member's likely partners are tried before the others.
const FEW_MEMBERS: usize = 16;

/// The pairs of which any one makes a combined schema compatible with a plain one.
pub(super) fn alternatives(pair @ (writer, reader): Pair<'_>) -> Vec<(String, Pair<'_>)> {
    let (combined, criterion, is_enough) = match (writer.criterion(), reader.criterion()) {
        (None, Some(criterion)) => (reader, criterion, criterion != "allOf"),
        (Some(criterion), None) => (writer, criterion, criterion == "allOf"),
        _ => return Vec::new(),
    };
    let members = combined.members();
    if !is_enough && members.len() != 1 {
        return Vec::new();
    }
    let with = |member| if combined == pair.1 { (writer, member) } else { (member, reader) };
    let place = |index: usize| format!("{criterion}/{index}");
    members.into_iter().enumerate().map(|(index, member)| (place(index), with(member))).collect()
}

/// Compares two combined schemas.
pub(super) fn compare<'a>(faults: &mut Faults<'_, 'a>, pair @ (writer, reader): Pair<'a>) {
    let (old, new) = (writer.members(), reader.members());
    let (from, to) =
        (writer.criterion().unwrap_or_default(), reader.criterion().unwrap_or_default());
    let is_extended = to == "anyOf"
        || (old.len() == 1 && (new.len() == 1 || to == "oneOf"))
        || (new.len() == 1 && from == "allOf");
    if from != to && !is_extended {
        return faults.add_pair("", "COMBINED_TYPE_CHANGED", pair);
    }
    if old.len() < new.len() && to == "allOf" {
        faults.add_pair("", "PRODUCT_TYPE_EXTENDED", pair);
    } else if old.len() > new.len() && from != "allOf" {
        faults.add_pair("", "SUM_TYPE_NARROWED", pair);
    }
    // Each member of the shorter list needs a partner of its own.
    let (few, many) = (old.len().min(new.len()), old.len().max(new.len()));
    let places = |row, column| if old.len() == few { (row, column) } else { (column, row) };
    let members =
        |(of_old, of_new): (usize, usize)| -> (View<'a>, View<'a>) { (old[of_old], new[of_new]) };
    let twins =
        if old.len() == few { twins(faults, &old, &new) } else { twins(faults, &new, &old) };
    let mut owners = vec![None; many];
    let mut fits = |row, column| faults.judge.is_compatible(members(places(row, column)));
    let Some(row) = first_unmatched(&twins, &mut owners, &mut fits) else { return };
    let free = (row..many).chain(0..row).filter(|column| owners[*column].is_none());
    let alike = free.filter(|column| {
        let (writer, reader) = members(places(row, *column));
        writer.is_like(reader)
    });
    let likeliest =
        alike.take(CANDIDATES).find(|column| !(row + 1..few).any(|later| fits(later, *column)));
    faults.add_pair("", "COMBINED_TYPE_SUBSCHEMAS_CHANGED", pair);
    if let Some(likeliest) = likeliest.map(|column| places(row, column)) {
        faults.compare(&format!("{from}/{}", likeliest.0), members(likeliest));
    }
}

/// For each row of a long list, a column that is written alike.
fn twins<'a>(
    faults: &mut Faults<'_, 'a>,
    rows: &[View<'a>],
    columns: &[View<'a>],
) -> Vec<Option<usize>> {
    if rows.len() <= FEW_MEMBERS {
        return vec![None; rows.len()];
    }
    let mut alike: HashMap<u64, Vec<usize>> = HashMap::new();
    for (column, view) in columns.iter().enumerate().rev() {
        alike.entry(faults.judge.likeness(*view)).or_default().push(column);
    }
    rows.iter().map(|view| alike.get_mut(&faults.judge.likeness(*view))?.pop()).collect()
}

/// Gives each row a column that fits it, and returns the first row for which that is impossible.
/// Lists mostly keep their members, or keep or reverse their order, so few pairs are tried.
fn first_unmatched(
    twins: &[Option<usize>],
    owners: &mut [Option<usize>],
    fits: &mut dyn FnMut(usize, usize) -> bool,
) -> Option<usize> {
    let mut next = 0_usize;
    for (row, twin) in twins.iter().enumerate() {
        let previous = next.checked_sub(2).filter(|_| twins.len() > FEW_MEMBERS);
        let mut columns =
            twin.iter().copied().chain(previous).chain(next..owners.len()).chain(0..next);
        match columns.find(|column| owners[*column].is_none() && fits(row, *column)) {
            Some(column) => (owners[column], next) = (Some(row), column + 1),
            None if augment(row, owners, fits) => {}
            None => return Some(row),
        }
    }
    None
}

/// Finds a column for a row by moving other rows to other columns: a breadth-first search.
fn augment(
    start: usize,
    owners: &mut [Option<usize>],
    fits: &mut dyn FnMut(usize, usize) -> bool,
) -> bool {
    // For each column, the row that wants it and the column which that row would give up.
    let mut wanted: Vec<Option<(usize, Option<usize>)>> = vec![None; owners.len()];
    let mut unwanted = Vec::from_iter(0..owners.len());
    let mut queue = VecDeque::from([(start, None)]);
    while let Some((row, held)) = queue.pop_front() {
        for column in unwanted.extract_if(.., |column| fits(row, *column)) {
            wanted[column] = Some((row, held));
            if let Some(owner) = owners[column] {
                queue.push_back((owner, Some(column)));
                continue;
            }
            let mut freed = Some(column);
            while let Some(column) = freed {
                let (row, held) = wanted[column].expect("on the path");
                (owners[column], freed) = (Some(row), held);
            }
            return true;
        }
    }
    false
}
