//! Changes of logical types. Avro resolves only the underlying types, so a reader with another
//! scale or unit gets another value from the same bytes.

use std::collections::HashSet;

use super::branches::Branches;
use super::compatibility::is_resolvable;
use super::logical::Logical;
use super::model::{Id, Kind, Model, Type};
use super::path::join;
use crate::limits::{CHECK_STEPS, INCOMPATIBILITIES};
use crate::schema::Incompatibility;

/// A step of the path, a type of the new schema, and the type of the old schema that it reads.
type Part<'a> = (Option<&'a str>, Id, Id);

/// A named type is reported at its first use only.
pub(super) fn changes(new: &Model, old: &Model) -> Vec<Incompatibility> {
    let mut walk = Walk { new, old, branches: Branches::default(), steps: 0 };
    let (mut found, mut seen, mut path) = (Vec::new(), HashSet::new(), Vec::<&str>::new());
    let mut stack: Vec<(Part<'_>, usize)> = vec![((None, new.root, old.root), 0)];
    while let Some(((step, reader, writer), length)) = stack.pop()
        && found.len() < INCOMPATIBILITIES
        && walk.steps < CHECK_STEPS
    {
        path.truncate(length);
        path.extend(step);
        if !seen.insert((reader, writer)) {
            continue;
        }
        let (to, from) = (&new.types[reader], &old.types[writer]);
        if is_resolvable(&to.kind, &from.kind) && differs(to.logical, from.logical) {
            let (kind, path) = ("LOGICAL_TYPE_CHANGED", join(&path));
            found.push(Incompatibility {
                kind,
                path,
                reader: describe(to),
                writer: describe(from),
            });
        }
        let parts = walk.parts(reader, writer);
        walk.steps += parts.len();
        stack.extend(parts.into_iter().rev().map(|part| (part, path.len())));
    }
    found
}

struct Walk<'a> {
    new: &'a Model,
    old: &'a Model,
    branches: Branches<'a>,
    steps: usize,
}

impl<'a> Walk<'a> {
    fn parts(&mut self, reader: Id, writer: Id) -> Vec<Part<'a>> {
        match (self.new.kind(reader), self.old.kind(writer)) {
            (_, Kind::Union(all)) => all.iter().map(|&branch| (None, reader, branch)).collect(),
            (Kind::Union(_), written) => {
                let (like, steps) = self.branches.like(self.new, reader, written);
                self.steps += steps;
                let branch = like.into_iter().find(|&id| is_resolvable(self.new.kind(id), written));
                Vec::from_iter(branch.map(|branch| (None, branch, writer)))
            }
            (Kind::Array(one), Kind::Array(other)) | (Kind::Map(one), Kind::Map(other)) => {
                vec![(Some("[]"), *one, *other)]
            }
            (Kind::Record(new), Kind::Record(old)) => {
                Vec::from_iter(new.fields.iter().filter_map(|field| {
                    self.steps += 1 + field.aliases.len();
                    let mut names = std::iter::once(&field.name).chain(&field.aliases);
                    let before = names.find_map(|name| old.field(name))?;
                    Some((Some(field.name.as_str()), field.id, before.id))
                }))
            }
            _ => Vec::new(),
        }
    }
}

/// A number that gains or loses its unit is still that number.
fn differs(new: Option<Logical>, old: Option<Logical>) -> bool {
    use Logical::{BigDecimal, Decimal};
    match (new, old) {
        (Some(Decimal { scale: new, .. }), Some(Decimal { scale: old, .. })) => new != old,
        (Some(one), None) | (None, Some(one)) => matches!(one, Decimal { .. } | BigDecimal),
        _ => new != old,
    }
}

fn describe(defined: &Type) -> String {
    if let Some(Logical::Decimal { scale, .. }) = defined.logical {
        return format!("a decimal of scale {scale}");
    }
    let property = defined.properties.iter().find(|(name, _)| name == "logicalType");
    let name = defined.logical.and(property).and_then(|(_, name)| name.as_str());
    name.unwrap_or(defined.kind.keyword()).to_owned()
}
