//! Hosts of ACLs that are CIDR ranges (KIP-1276), and the index of those ACLs.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::acl::model::{Acl, AclId, PatternType, ResourceType};
use crate::sorted::Sorted;

/// The first `metadata.version` with ranges: 4.4-IV1.
pub const HOST_RANGES_SINCE: i16 = 32;

/// The addresses of one family that share a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostRange {
    first: IpAddr,
    prefix_len: u8,
}

impl HostRange {
    /// Reads `address/length` as Kafka does: bits beyond the prefix are ignored, and an octet with
    /// leading zeros is decimal.
    #[must_use]
    pub fn parse(text: &str) -> Option<HostRange> {
        let (address, prefix_len) = text.split_once('/')?;
        if address.contains(':') {
            let bare = address.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
            let address: IpAddr = bare.unwrap_or(address).split('%').next()?.parse().ok()?;
            // A client with a mapped address counts as one of IPv4, so such a range would be empty.
            let range = HostRange::around(address, prefix_len.parse().ok()?);
            return range.filter(|_| address.to_canonical().is_ipv6());
        }
        let octets: Option<Vec<u8>> = address.split('.').map(decimal).collect();
        let prefix_len = decimal(prefix_len).filter(|_| prefix_len.len() <= 2)?;
        HostRange::around(<[u8; 4]>::try_from(octets?).ok()?.into(), prefix_len)
    }

    /// The lowest address.
    #[must_use]
    pub fn first(self) -> IpAddr {
        self.first
    }

    /// `None` if the prefix is longer than the address.
    fn around(address: IpAddr, prefix_len: u8) -> Option<HostRange> {
        let host_bits = |all: u32| all.checked_sub(prefix_len.into());
        let first = match address {
            IpAddr::V4(address) => {
                Ipv4Addr::from(address.to_bits() & u32::MAX.unbounded_shl(host_bits(32)?)).into()
            }
            IpAddr::V6(address) => {
                Ipv6Addr::from(address.to_bits() & u128::MAX.unbounded_shl(host_bits(128)?)).into()
            }
        };
        Some(HostRange { first, prefix_len })
    }
}

fn decimal(text: &str) -> Option<u8> {
    text.parse().ok().filter(|_| text.len() <= 3 && !text.starts_with('+'))
}

type Entry = (HostRange, Arc<(Acl, AclId)>);

/// The ACLs whose host is a range. A lookup costs one binary search for each prefix length in use.
#[derive(Clone, Default)]
pub(super) struct Ranges {
    /// By [`scope`], then by [`pattern`].
    all: Sorted<Entry>,
    /// The number of ACLs with each prefix length.
    lengths: BTreeMap<u8, usize>,
}

fn scope((range, entry): &Entry) -> (HostRange, &str, ResourceType) {
    (*range, &entry.0.principal, entry.0.resource_type)
}

fn pattern((_, entry): &Entry) -> (PatternType, &str) {
    (entry.0.pattern_type, &entry.0.resource_name)
}

impl Ranges {
    pub(super) fn is_empty(&self) -> bool {
        self.lengths.is_empty()
    }

    /// Adds or removes an ACL, if its host is a range.
    pub(super) fn update(&mut self, entry: &Arc<(Acl, AclId)>, is_added: bool) {
        let Some(range) = HostRange::parse(&entry.0.host) else { return };
        let own = (range, entry.clone());
        let place = |other: &Entry| {
            (scope(other), pattern(other), &other.1).cmp(&(scope(&own), pattern(&own), entry))
        };
        let count = self.lengths.entry(range.prefix_len).or_default();
        if is_added {
            *count += usize::from(self.all.insert(own.clone(), place));
        } else {
            *count -= usize::from(self.all.remove(place).is_some());
        }
        self.lengths.retain(|_, count| *count > 0);
    }

    /// A principal's ACLs whose range has the address, the narrowest range first: those of one
    /// pattern, or of all patterns of the type.
    pub(super) fn find<'a>(
        &'a self,
        address: IpAddr,
        principal: &str,
        of: ResourceType,
        wanted: Option<(PatternType, &str)>,
    ) -> impl Iterator<Item = &'a Acl> {
        let lengths = self.lengths.keys().rev();
        let ranges = lengths.filter_map(move |len| HostRange::around(address, *len));
        let found = ranges.flat_map(move |range| {
            self.all.range(move |other| {
                let by_pattern = || wanted.map_or(Ordering::Equal, |one| pattern(other).cmp(&one));
                scope(other).cmp(&(range, principal, of)).then_with(by_pattern)
            })
        });
        found.map(|(_, entry)| &entry.0)
    }
}
