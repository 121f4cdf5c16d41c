//! The groups that an identity provider has named for a login.

use std::sync::Arc;

use ring::digest::{Context, SHA256};

/// The type of a group's principal, with its colon.
const PREFIX: &str = "Group:";

/// The groups of one login. Entra ID names at most 200 in a token, and Okta 100.
const MAX_GROUPS: usize = 500;
/// The bytes of all their names.
const MAX_BYTES: usize = 16 << 10;

/// A bounded, sorted set of principals `Group:NAME`. Clones share it, and an empty one is free.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Groups(Option<Arc<[String]>>);

impl Groups {
    /// The groups with these names.
    ///
    /// # Errors
    /// They exceed a limit. None is left out instead, since a DENY may name it.
    pub fn new(names: impl IntoIterator<Item: AsRef<str>>) -> Result<Groups, String> {
        let (mut all, mut bytes) = (Vec::new(), 0);
        for name in names {
            bytes += name.as_ref().len();
            if all.len() == MAX_GROUPS || bytes > MAX_BYTES {
                return Err(format!("more than {MAX_GROUPS} groups or {MAX_BYTES} bytes of names"));
            }
            all.push([PREFIX, name.as_ref()].concat());
        }
        all.sort_unstable();
        all.dedup();
        Ok(Groups((!all.is_empty()).then(|| all.into())))
    }

    /// Whether there is none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Each as `Group:NAME`.
    #[must_use]
    pub fn principals(&self) -> &[String] {
        self.0.as_deref().unwrap_or_default()
    }

    /// The same without a borrow; `None` if there is none.
    #[must_use]
    pub fn shared(&self) -> Option<Arc<[String]>> {
        self.0.clone()
    }

    /// Stands for the set in the key of a cache, which then keeps no names. `None` if it is empty.
    #[must_use]
    pub fn digest(&self) -> Option<[u8; 32]> {
        let principals = self.0.as_deref()?;
        let mut context = Context::new(&SHA256);
        for principal in principals {
            context.update(&principal.len().to_be_bytes());
            context.update(principal.as_bytes());
        }
        Some(context.finish().as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }

    /// The names that [`Groups::new`] takes.
    #[must_use]
    pub fn names(&self) -> impl ExactSizeIterator<Item = &str> {
        self.principals().iter().map(|principal| &principal[PREFIX.len()..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_a_bounded_set() {
        let groups = Groups::new(["b", "a:1", "b"]).expect("few");
        assert_eq!(groups.principals(), ["Group:a:1", "Group:b"]);
        assert_eq!(Groups::new(groups.names()).as_ref(), Ok(&groups));
        assert_eq!(Groups::new([""; 0]), Ok(Groups::default()));
        let many = |count| Groups::new((0..count).map(|it: usize| it.to_string())).is_ok();
        assert_eq!([MAX_GROUPS, MAX_GROUPS + 1].map(many), [true, false]);
        let long = |bytes: usize| Groups::new(["a".to_owned(), "b".repeat(bytes - 1)]).is_ok();
        assert_eq!([MAX_BYTES, MAX_BYTES + 1].map(long), [true, false]);
    }

    #[test]
    fn only_equal_sets_share_a_digest() {
        let digest = |names: &[&str]| Groups::new(names).expect("few").digest();
        assert_eq!(digest(&["b", "a", "b"]), digest(&["a", "b"]));
        let others: [&[&str]; 4] = [&[], &["a"], &["a", "c"], &["aGroup:b"]];
        for names in others {
            assert_ne!(digest(names), digest(&["a", "b"]), "{names:?}");
        }
    }
}
