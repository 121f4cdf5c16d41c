//! Finds the branches of a union that may read a type, without a look at every branch.

use std::collections::HashMap;

use super::model::{Id, Kind, Model};

/// The branches of each union by their simple names and aliases. A type without a name has "".
#[derive(Default)]
pub(super) struct Branches<'a>(HashMap<Id, HashMap<&'a str, Vec<Id>>>);

impl<'a> Branches<'a> {
    /// The namesakes of `written` in a union of `reader`, its own type first, and the steps taken.
    pub(super) fn like(
        &mut self,
        reader: &'a Model,
        union: Id,
        written: &Kind,
    ) -> (Vec<Id>, usize) {
        let Kind::Union(branches) = reader.kind(union) else { unreachable!("a union") };
        let mut steps = 0;
        let by_name = self.0.entry(union).or_insert_with(|| {
            let mut by_name: HashMap<&str, Vec<Id>> = HashMap::new();
            for &branch in branches {
                let kind = reader.kind(branch);
                let aliases = kind.named().into_iter().flat_map(|named| &named.aliases);
                for name in aliases.map(|alias| alias.simple()).chain([simple_name(kind)]) {
                    steps += 1 + name.len() / 256;
                    by_name.entry(name).or_default().push(branch);
                }
            }
            by_name
        });
        let name = simple_name(written);
        let mut found = by_name.get(name).cloned().unwrap_or_default();
        // Generated types often differ only in their namespaces.
        let same = found.iter().position(|&id| reader.kind(id).label() == written.label());
        if let Some(same) = same {
            found[..=same].rotate_right(1);
        }
        steps += name.len() / 256 + found.len() / 32;
        (found, steps)
    }
}

fn simple_name(kind: &Kind) -> &str {
    kind.named().map_or("", |named| named.name.simple())
}
