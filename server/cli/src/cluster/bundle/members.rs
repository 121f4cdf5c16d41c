//! Finds the nodes of a cluster and their addresses, also while its quorum has no leader.

use std::collections::BTreeMap;

use corelog_metrics::node_report::Part;

use super::contents;
use crate::client::{Connection, address};
use crate::cluster::nodes;
use crate::cluster::survey::{Control, Survey, describe_brokers, in_parallel};
use crate::failure::Failure;

/// Characters of an address in the name of a directory.
const NAME_CHARS: usize = 80;

#[derive(Clone, Debug)]
pub(super) struct Members {
    pub(super) cluster_id: Option<String>,
    pub(super) nodes: Vec<Member>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Member {
    /// `None` for a controller that is known only by its address.
    pub(super) id: Option<i32>,
    /// Its broker's first. Either listener of a combined node reports on the whole node.
    pub(super) addresses: Vec<String>,
}

impl Member {
    /// The path of one of its files in the bundle.
    pub(super) fn path(&self, file: &str) -> String {
        let safe = |one: char| if one.is_ascii_alphanumeric() || one == '.' { one } else { '-' };
        let by_address = || {
            let name = self.addresses.iter().flat_map(|at| at.chars()).take(NAME_CHARS).map(safe);
            format!("at-{}", String::from_iter(name))
        };
        format!("nodes/{}/{file}", self.id.map_or_else(by_address, |id| id.to_string()))
    }
}

impl Members {
    /// Asks a broker or a controller. `given` has the addresses of the command line.
    pub(super) fn find(source: &mut Connection, given: &str) -> Result<Members, Failure> {
        if !nodes::is_broker(source) {
            // The survey of a controller asks nothing but the other controllers.
            let survey = nodes::open(source.address()).ok().and_then(|it| Survey::take(it).ok());
            let Survey { cluster_id, control, .. } = survey.unwrap_or_default();
            let given = given.split(',').map(|address| (None, address.trim().to_owned()));
            let known = controllers(&control).chain(given).collect();
            return Ok(Members { cluster_id, nodes: merge(identified(known)) });
        }
        let cluster = describe_brokers(source)?;
        let listed = cluster.brokers.iter();
        let brokers = Vec::from_iter(listed.map(|it| (it.broker_id, address(&it.host, it.port))));
        let named = || {
            let of_each = in_parallel(&brokers, |(id, at)| nodes::controllers_of(*id, at).ok());
            of_each.into_iter().flatten().flatten().collect()
        };
        let control = Control::take(source.address(), Some(&cluster.cluster_id), named);
        let known = brokers.into_iter().map(|(id, address)| (Some(id), address));
        let known = known.chain(controllers(&control)).collect();
        Ok(Members { cluster_id: Some(cluster.cluster_id.into()), nodes: merge(identified(known)) })
    }
}

/// Addresses, each with its node's id if that is known.
type Known = Vec<(Option<i32>, String)>;

fn controllers(control: &Control) -> impl Iterator<Item = (Option<i32>, String)> {
    let voters = control.voters().into_iter().filter_map(|(id, at)| Some((Some(id), at?)));
    voters.chain(control.controllers.iter().map(|(address, one)| (one.id, address.clone())))
}

/// Asks for the ids that are not known.
fn identified(known: Known) -> Known {
    let (mut known, mut unknown): (Known, Known) = known.into_iter().partition(|it| it.0.is_some());
    unknown.retain(|(_, address)| known.iter().all(|(_, other)| other != address));
    known.extend(in_parallel(&unknown, |(_, address)| {
        let version = |mut node| contents::part(&mut node, Part::Version).ok().flatten();
        let version = nodes::open(address).ok().and_then(version);
        (
            version.and_then(|json| contents::Version::parse(&json)).map(|it| it.node),
            address.clone(),
        )
    }));
    known
}

/// One member for each id, and one for each address without an id.
fn merge(known: Known) -> Vec<Member> {
    let mut members = BTreeMap::new();
    for (id, address) in known {
        let addresses: &mut Vec<String> =
            members.entry(id.ok_or_else(|| address.clone())).or_default();
        if !addresses.contains(&address) {
            addresses.push(address);
        }
    }
    members.into_iter().map(|(id, addresses)| Member { id: id.ok(), addresses }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_has_one_directory_whatever_its_addresses() {
        let known = [
            (Some(10), "a:1"),
            (None, "../x:3"),
            (Some(2), "b:1"),
            (Some(10), "a:2"),
            (Some(10), "a:1"),
            (None, "../x:3"),
        ];
        let members = merge(known.map(|(id, address)| (id, address.to_owned())).into());
        let found =
            members.iter().map(|one| format!("{} {}", one.path("f"), one.addresses.join(",")));
        let expected = ["nodes/2/f b:1", "nodes/10/f a:1,a:2", "nodes/at-..-x-3/f ../x:3"];
        assert_eq!(Vec::from_iter(found), expected);
    }
}
