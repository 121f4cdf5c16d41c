//! The decisions of a restore. No I/O.

pub(crate) mod groups;
pub(crate) mod newcomers;
pub(crate) mod ownership;
pub(crate) mod retention;
pub(crate) mod settings;
#[cfg(test)]
mod tests;
pub(crate) mod topics;

/// The schema registry's topic.
pub(crate) const SCHEMAS: &str = "_schemas";

/// The names that a line of the report shows.
const SHOWN: usize = 5;

/// The first few names, and the number of the others.
pub(crate) fn some(names: &[impl AsRef<str>]) -> String {
    let first = Vec::from_iter(names.iter().take(SHOWN).map(AsRef::as_ref));
    match names.len() - first.len() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}
