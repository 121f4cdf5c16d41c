//! A set of ACLs. A decision costs a few hash lookups for each pattern that applies to the
//! resource, and at most one for each length of prefixes, however many ACLs there are.

use core::net::IpAddr;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{BuildHasher, Hasher};
use std::sync::Arc;

use foldhash::fast::FixedState;

use crate::acl::filter::{AclFilter, PatternFilter};
use crate::acl::model::{
    Acl, AclId, GROUP_PREFIX, PatternType, Permission, ResourceType, WILDCARD, WILDCARD_PRINCIPAL,
};
use crate::acl::range::{HOST_RANGES_SINCE, Ranges};
use crate::acl::table::Table;
use crate::sorted::Sorted;

/// ACLs with their ids. Clones share almost everything, also after a change.
#[derive(Clone, Default)]
pub struct Acls {
    index: Option<Arc<Index>>,
    /// See [`Acls::set_metadata_version`].
    ranges_only_deny: bool,
}

type Entry = Arc<(Acl, AclId)>;

#[derive(Clone, Default)]
struct Index {
    /// In the order of [`order`], then by id.
    all: Sorted<Entry>,
    /// By resource name, then in that order.
    by_name: Sorted<Entry>,
    /// For the hash of each pattern, the numbers of its ACLs. If two patterns collide, a resource
    /// without ACLs may count as one with some, which only denies.
    patterns: Table<Scopes>,
    /// The ACLs that share a pattern, a principal and a host. No list is empty.
    rules: Table<Arc<[Entry]>>,
    ranges: Ranges,
    /// By resource type, in ascending order.
    lengths: [Vec<PrefixLength>; ResourceType::User as usize + 1],
    /// The exclusive or of the hashes of all entries.
    fingerprint: u64,
}

/// The numbers of a pattern's ACLs.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Scopes {
    /// By [`scope`].
    pub(super) all: [u32; 4],
    /// Those among them whose principal is a group.
    pub(super) of_groups: u32,
}

/// The prefixes of one length.
#[derive(Clone, Copy)]
struct PrefixLength {
    len: usize,
    acls: usize,
    /// The [`ending`] of each, and perhaps of removed ones. It saves most lookups.
    endings: u64,
}

/// A bit for the last byte of a prefix.
fn ending(prefix: &[u8]) -> u64 {
    1 << (prefix.last().unwrap_or(&0) % 64)
}

/// From 0 to 3: whether the principal (2) and the host (1) are wildcards.
fn scope(acl: &Acl) -> usize {
    2 * usize::from(acl.principal == WILDCARD_PRINCIPAL) + usize::from(acl.host == WILDCARD)
}

/// A text with its hash.
#[derive(Clone, Copy)]
pub(super) struct Hashed<'a>(&'a str, u64);

impl<'a> Hashed<'a> {
    pub(super) fn new(text: &'a str) -> Hashed<'a> {
        Hashed(text, hash(0, text))
    }
}

fn hash(kind: u64, text: &str) -> u64 {
    let mut hasher = FixedState::default().build_hasher();
    hasher.write(text.as_bytes());
    hasher.write_u64(kind);
    hasher.finish()
}

/// A resource pattern with its hash.
#[derive(Clone, Copy)]
pub(super) struct Pattern<'a> {
    resource_type: ResourceType,
    pattern_type: PatternType,
    pub(super) name: &'a str,
    hash: u64,
}

impl<'a> Pattern<'a> {
    pub(super) fn new(
        resource_type: ResourceType,
        pattern_type: PatternType,
        name: &'a str,
    ) -> Self {
        let hash = hash(((resource_type as u64) << 8) | pattern_type as u64, name);
        Pattern { resource_type, pattern_type, name, hash }
    }

    fn of(acl: &'a Acl) -> Self {
        Pattern::new(acl.resource_type, acl.pattern_type, &acl.resource_name)
    }

    fn is_of(&self, acl: &Acl) -> bool {
        (self.resource_type, self.pattern_type) == (acl.resource_type, acl.pattern_type)
            && self.name == acl.resource_name
    }

    /// The hash of a list of rules, and the test for it.
    fn rules(
        self,
        principal: Hashed<'a>,
        host: Hashed<'a>,
    ) -> (u64, impl Fn(&Arc<[Entry]>) -> bool) {
        let is_wanted = move |rules: &Arc<[Entry]>| {
            let acl = &rules[0].0;
            self.is_of(acl) && principal.0 == acl.principal && host.0 == acl.host
        };
        (self.hash ^ principal.1.rotate_left(21) ^ host.1.rotate_left(42), is_wanted)
    }
}

fn order(a: &Acl, b: &Acl) -> Ordering {
    let codes = |acl: &Acl| (acl.resource_type, acl.operation, acl.permission, acl.pattern_type);
    (a.principal.cmp(&b.principal))
        .then_with(|| a.host.cmp(&b.host))
        .then_with(|| codes(a).cmp(&codes(b)))
        .then_with(|| a.resource_name.cmp(&b.resource_name))
}

/// The same order, by the fields that a filter has before the first that it leaves open.
fn leading_order(acl: &Acl, filter: &AclFilter) -> Ordering {
    let pattern = match filter.pattern {
        PatternFilter::Only(pattern) => Some(pattern),
        PatternFilter::Any | PatternFilter::Match => None,
    };
    let fields = [
        filter.principal.as_ref().map(|wanted| acl.principal.cmp(wanted)),
        filter.host.as_ref().map(|wanted| acl.host.cmp(wanted)),
        filter.resource_type.map(|wanted| acl.resource_type.cmp(&wanted)),
        filter.operation.map(|wanted| acl.operation.cmp(&wanted)),
        filter.permission.map(|wanted| acl.permission.cmp(&wanted)),
        pattern.map(|wanted| acl.pattern_type.cmp(&wanted)),
        filter.resource_name.as_ref().map(|wanted| acl.resource_name.cmp(wanted)),
    ];
    fields.into_iter().map_while(|field| field).fold(Ordering::Equal, Ordering::then)
}

impl Index {
    /// Adds an entry to the tables, or removes it from them.
    fn update(&mut self, entry: &Entry, is_added: bool) {
        self.fingerprint ^= FixedState::default().hash_one(entry);
        self.ranges.update(entry, is_added);
        let (acl, pattern) = (&entry.0, Pattern::of(&entry.0));
        let place = |other: &Entry| {
            let by_name = other.0.resource_name.cmp(&acl.resource_name);
            by_name.then_with(|| order(&other.0, acl).then(other.1.cmp(&entry.1)))
        };
        match is_added {
            true => _ = self.by_name.insert(entry.clone(), place),
            false => _ = self.by_name.remove(place),
        }
        let mut scopes = self.patterns.remove(pattern.hash, |_| true).unwrap_or_default();
        let of_groups = acl.principal.starts_with(GROUP_PREFIX).then_some(&mut scopes.of_groups);
        for count in of_groups.into_iter().chain([&mut scopes.all[scope(acl)]]) {
            *count = if is_added { *count + 1 } else { *count - 1 };
        }
        if scopes != Scopes::default() {
            self.patterns.insert(pattern.hash, scopes);
        }
        let (hash, is_wanted) = pattern.rules(Hashed::new(&acl.principal), Hashed::new(&acl.host));
        let before = self.rules.remove(hash, is_wanted).unwrap_or_default();
        let others = before.iter().filter(|other| !Arc::ptr_eq(other, entry));
        let mut rules: Vec<Entry> = others.chain(is_added.then_some(entry)).cloned().collect();
        // The deciding ACL must not depend on the order of the records.
        rules.sort();
        if !rules.is_empty() {
            self.rules.insert(hash, rules.into());
        }
        if acl.pattern_type == PatternType::Prefixed {
            let lengths = &mut self.lengths[acl.resource_type as usize];
            let (len, endings) = (pattern.name.len(), ending(pattern.name.as_bytes()));
            match lengths.binary_search_by_key(&len, |one| one.len) {
                Err(at) => lengths.insert(at, PrefixLength { len, acls: 1, endings }),
                Ok(at) if is_added => {
                    lengths[at].acls += 1;
                    lengths[at].endings |= endings;
                }
                Ok(at) if lengths[at].acls == 1 => _ = lengths.remove(at),
                Ok(at) => lengths[at].acls -= 1,
            }
        }
    }
}

impl Acls {
    /// The number of ACLs.
    #[must_use]
    pub fn len(&self) -> usize {
        self.index.as_ref().map_or(0, |index| index.all.len())
    }

    /// Whether there is no ACL.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Below [`HOST_RANGES_SINCE`] an ALLOW for a range grants nothing. Older releases have stored
    /// such ACLs without effect, and a new binary alone must not widen access. A DENY always holds.
    pub fn set_metadata_version(&mut self, level: i16) {
        self.ranges_only_deny = level < HOST_RANGES_SINCE;
    }

    /// A hash of all ACLs, their ids and the effect of ranges; 0 if there are none.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        self.index.as_ref().map_or(0, |index| {
            index.fingerprint ^ u64::from(self.ranges_only_deny && !index.ranges.is_empty())
        })
    }

    /// All ACLs, by principal and host.
    pub fn iter(&self) -> impl Iterator<Item = &Acl> {
        self.entries().map(|entry| &entry.0)
    }

    /// Whether exactly this ACL exists.
    #[must_use]
    pub fn contains(&self, acl: &Acl) -> bool {
        self.index
            .as_ref()
            .is_some_and(|index| index.all.get(|other| order(&other.0, acl)).is_some())
    }

    /// The ACLs that a filter selects.
    pub fn matching(&self, filter: &AclFilter) -> impl Iterator<Item = &Acl> {
        self.candidates(filter).map(|(acl, _)| acl).filter(move |acl| filter.matches(acl))
    }

    /// A superset of them, with their ids: all ACLs, unless the filter has a principal or an exact
    /// resource name.
    pub(crate) fn candidates(&self, filter: &AclFilter) -> impl Iterator<Item = &(Acl, AclId)> {
        let name = filter.resource_name.as_ref().filter(|_| filter.pattern != PatternFilter::Match);
        let place = move |entry: &Entry| {
            let by_name = name.map_or(Ordering::Equal, |name| entry.0.resource_name.cmp(name));
            by_name.then_with(|| leading_order(&entry.0, filter))
        };
        let list = self.index.iter().map(move |index| name.map_or(&index.all, |_| &index.by_name));
        list.flat_map(move |list| list.range(place)).map(Arc::as_ref)
    }

    pub(crate) fn insert(&mut self, id: AclId, acl: Acl) {
        let (index, entry) =
            (Arc::make_mut(self.index.get_or_insert_default()), Arc::new((acl, id)));
        if index.all.insert(entry.clone(), |other| order(&other.0, &entry.0).then(other.1.cmp(&id)))
        {
            index.update(&entry, true);
        }
    }

    pub(crate) fn remove(&mut self, id: AclId, acl: &Acl) {
        let Some(index) = self.index.as_mut().map(Arc::make_mut) else { return };
        if let Some(entry) = index.all.remove(|other| order(&other.0, acl).then(other.1.cmp(&id))) {
            index.update(&entry, false);
        }
    }

    /// The numbers of a pattern's ACLs; `None` if it has none.
    pub(super) fn scopes(&self, pattern: Pattern<'_>) -> Option<&Scopes> {
        self.index.as_ref()?.patterns.get(pattern.hash, |_| true)
    }

    /// The ACLs with exactly this pattern, principal and host.
    pub(super) fn rules(
        &self,
        pattern: Pattern<'_>,
        principal: Hashed<'_>,
        host: Hashed<'_>,
    ) -> &[Entry] {
        let (hash, is_wanted) = pattern.rules(principal, host);
        let found = self.index.as_ref().and_then(|index| index.rules.get(hash, is_wanted));
        found.map_or(&[], |rules| &rules[..])
    }

    /// The address of a host, if any ACL has a range.
    pub(super) fn address_for_ranges(&self, host: &str) -> Option<IpAddr> {
        self.index.as_ref().filter(|index| !index.ranges.is_empty()).and_then(|_| host.parse().ok())
    }

    /// The ACLs in force that apply to these principals through a range with their address: those
    /// of one pattern, or of all patterns of the type.
    pub(super) fn range_rules<'a, 'p>(
        &'a self,
        address: IpAddr,
        principals: impl IntoIterator<Item = &'p str> + Clone,
        of: ResourceType,
        pattern: Option<Pattern<'_>>,
    ) -> impl Iterator<Item = &'a Acl> {
        let pattern = pattern.map(|pattern| (pattern.pattern_type, pattern.name));
        let found = self.index.iter().flat_map(move |index| {
            let principals = principals.clone().into_iter();
            principals.flat_map(move |principal| index.ranges.find(address, principal, of, pattern))
        });
        found.filter(move |acl| acl.permission == Permission::Deny || !self.ranges_only_deny)
    }

    /// The prefixes of a name that an ACL may have, the longest first.
    pub(super) fn prefixes<'a>(
        &'a self,
        of: ResourceType,
        name: &'a str,
    ) -> impl Iterator<Item = Pattern<'a>> {
        let lengths = self.index.as_ref().map_or(&[][..], |index| &index.lengths[of as usize][..]);
        let lengths = &lengths[..lengths.partition_point(|one| one.len <= name.len())];
        let is_possible =
            move |one: &&PrefixLength| one.endings & ending(&name.as_bytes()[..one.len]) != 0;
        let prefixes =
            lengths.iter().rev().filter(is_possible).filter_map(|one| name.get(..one.len));
        prefixes.map(move |prefix| Pattern::new(of, PatternType::Prefixed, prefix))
    }

    fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.index.iter().flat_map(|index| index.all.iter())
    }
}

impl FromIterator<Acl> for Acls {
    fn from_iter<I: IntoIterator<Item = Acl>>(all: I) -> Acls {
        let mut acls = Acls::default();
        (0u128..).zip(all).for_each(|(id, acl)| acls.insert(id.to_be_bytes(), acl));
        acls
    }
}

impl PartialEq for Acls {
    fn eq(&self, other: &Acls) -> bool {
        self.entries().eq(other.entries())
    }
}

impl fmt::Debug for Acls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}
