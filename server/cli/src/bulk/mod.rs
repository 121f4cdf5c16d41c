//! Requests about many partitions or groups at once, for lists: a few for each broker, and none
//! twice. What a broker does not answer, or the user may not see, is a gap and fails nothing.
//!
//! - [`offsets`]: where partitions begin and end
//! - [`timestamps`]: when the records at given offsets were written

pub(crate) mod offsets;
pub(crate) mod timestamps;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use corelog_client::failure::refusal;
use corelog_console::FailureKind;
use corelog_wire::error_code::ErrorCode;
use serde::ser::{Serialize, SerializeMap, Serializer};

use crate::client::{Cluster, Connection, Topic};
use crate::failure::{Failure, kind_of};

/// Partitions in one request: far fewer than a broker has the memory to answer.
pub(crate) const PARTITIONS_PER_REQUEST: usize = 10_000;
/// Groups or transactional ids in one request. Each may have thousands of partitions.
pub(crate) const NAMES_PER_REQUEST: usize = 250;

/// A partition: its topic's position in the list of topics, and its index.
pub(crate) type PartitionKey = (usize, i32);

/// What is missing from a list, and why. Each reason appears once.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Gaps(BTreeMap<String, FailureKind>);

impl Gaps {
    /// Notes that `what` is missing, for this reason.
    pub(crate) fn add(&mut self, what: &str, why: impl fmt::Display) {
        self.insert(what, why, FailureKind::Other);
    }

    fn insert(&mut self, what: &str, why: impl fmt::Display, kind: FailureKind) {
        self.0.insert(format!("{what} are missing: {why}"), kind);
    }

    /// Notes an error code, and returns whether there is none.
    pub(crate) fn check(&mut self, what: &str, code: ErrorCode) -> bool {
        if code != ErrorCode::None {
            self.insert(what, refusal(code, None), kind_of(code));
        }
        code == ErrorCode::None
    }

    /// Notes a failure. A refusal loses its names, since thousands may have the same reason.
    pub(crate) fn add_failure(&mut self, what: &str, failure: &Failure) {
        match failure {
            Failure::Refused { code, .. } => {
                self.insert(what, refusal(*code, None), kind_of(*code))
            }
            other => self.insert(what, other, other.kind()),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Two fields of a list, for `#[serde(flatten)]`: the texts, and their kinds in the same order.
impl Serialize for Gaps {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_map(Some(2))?;
        fields.serialize_entry("gaps", &Vec::from_iter(self.0.keys()))?;
        fields.serialize_entry("gap_kinds", &Vec::from_iter(self.0.values()))?;
        fields.end()
    }
}

/// The lines under a table; nothing without gaps.
impl fmt::Display for Gaps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_empty() { "" } else { "\n" })?;
        self.0.keys().try_for_each(|gap| write!(f, "\n{}", crate::escape::Escaped(gap)))
    }
}

/// The brokers of a cluster, without those that have failed to respond.
pub(crate) struct Brokers<'a> {
    cluster: &'a mut Cluster,
    /// Those that metadata list: a fenced broker is not among them.
    listed: Vec<i32>,
    silent: BTreeSet<i32>,
    pub(crate) gaps: Gaps,
}

impl<'a> Brokers<'a> {
    pub(crate) fn new(cluster: &'a mut Cluster) -> Result<Brokers<'a>, Failure> {
        let listed = cluster.brokers()?;
        Ok(Brokers { cluster, listed, silent: BTreeSet::new(), gaps: Gaps::default() })
    }

    pub(crate) fn listed(&self) -> Vec<i32> {
        self.listed.clone()
    }

    /// One attempt to get `what` from a broker. A broker that fails to respond is not asked again.
    pub(crate) fn ask<T>(
        &mut self,
        node: i32,
        what: &str,
        ask: impl FnOnce(&mut Connection) -> Result<T, Failure>,
    ) -> Option<T> {
        if self.silent.contains(&node) {
            return None;
        }
        let failure = match self.cluster.broker(node).map_err(Failure::from).and_then(ask) {
            Ok(found) => return Some(found),
            Err(failure) => failure,
        };
        if self.cluster.connected(node).is_some() {
            self.gaps.add_failure(what, &failure);
        } else {
            self.silent.insert(node);
            self.gaps.add(&format!("the answers of broker {node}"), failure);
        }
        None
    }

    /// Asks a coordinator about groups or transactional ids, many in each request. `ask` returns a
    /// result for each name that it is given.
    pub(crate) fn ask_each<'n, T>(
        &mut self,
        node: i32,
        what: &str,
        names: &[&'n str],
        ask: impl Fn(&mut Connection, &[&'n str]) -> Result<Vec<Result<T, Failure>>, Failure>,
    ) -> Vec<(&'n str, T)> {
        let mut found = Vec::new();
        for names in names.chunks(NAMES_PER_REQUEST) {
            let mut left = names.to_vec();
            while !left.is_empty() {
                let Some(results) = self.ask(node, what, |broker| ask(broker, &left)) else {
                    return found;
                };
                left = sort_out(&left, results, &mut found, |failure| {
                    self.gaps.add_failure(what, failure);
                });
            }
        }
        found
    }

    /// These partitions by their leaders. Those without a leader are a gap of `what`.
    pub(crate) fn by_leader(
        &mut self,
        what: &str,
        topics: &[Topic],
        partitions: impl IntoIterator<Item = PartitionKey>,
    ) -> BTreeMap<i32, Vec<PartitionKey>> {
        let mut led: BTreeMap<i32, Vec<PartitionKey>> = BTreeMap::new();
        for (topic, index) in partitions {
            match topics[topic].leader(index) {
                Ok(leader) => led.entry(leader).or_default().push((topic, index)),
                Err(_) => self.gaps.add(what, "a partition has no leader"),
            }
        }
        led
    }
}

/// Keeps what has been found, and returns the names to ask for again: a response that is too large
/// for a broker's memory ends in COORDINATOR_LOAD_IN_PROGRESS. There are fewer each time.
fn sort_out<'n, T>(
    names: &[&'n str],
    results: Vec<Result<T, Failure>>,
    found: &mut Vec<(&'n str, T)>,
    mut on_gap: impl FnMut(&Failure),
) -> Vec<&'n str> {
    assert_eq!(names.len(), results.len(), "a result for each name");
    let is_left_out = |failure: &Failure| failure.has_code(ErrorCode::CoordinatorLoadInProgress);
    let has_progress = results.iter().any(|result| !result.as_ref().is_err_and(is_left_out));
    let mut again = Vec::new();
    for (name, result) in names.iter().zip(results) {
        match result {
            Ok(value) => found.push((*name, value)),
            Err(failure) if has_progress && is_left_out(&failure) => again.push(*name),
            // It was deleted after it had been listed.
            Err(Failure::NoGroup(_) | Failure::NoTransactionalId(_)) => {}
            Err(failure) => on_gap(&failure),
        }
    }
    again
}

/// The result for each of `names`, from the entries of a response, which may come in any order.
pub(crate) fn for_each_name<E, T>(
    names: &[&str],
    entries: Vec<E>,
    name_of: impl Fn(&E) -> String,
    take: impl Fn(&str, Option<E>) -> T,
) -> Vec<T> {
    let mut entries: BTreeMap<String, E> =
        entries.into_iter().map(|entry| (name_of(&entry), entry)).collect();
    names.iter().map(|name| take(name, entries.remove(*name))).collect()
}

/// A topic's position among `topics`, which are sorted by name.
pub(crate) fn position(topics: &[Topic], name: &str) -> Option<usize> {
    topics.binary_search_by(|topic| topic.name.as_str().cmp(name)).ok()
}

/// Every partition of these topics, in order.
pub(crate) fn all_partitions(topics: &[Topic]) -> impl Iterator<Item = PartitionKey> {
    let topics = topics.iter().enumerate();
    topics.flat_map(|(at, topic)| topic.partitions.iter().map(move |one| (at, one.index)))
}

/// Partitions that are in order, as the topics of a request.
pub(crate) fn by_topic<'t>(
    topics: &'t [Topic],
    partitions: &[PartitionKey],
) -> Vec<(&'t Topic, Vec<i32>)> {
    let runs = partitions.chunk_by(|one, next| one.0 == next.0);
    runs.map(|run| (&topics[run[0].0], run.iter().map(|key| key.1).collect())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result(letter: char) -> Result<(), Failure> {
        let refused = |code| Failure::Refused { what: "group `x`".to_owned(), code, message: None };
        match letter {
            'L' => Err(refused(ErrorCode::CoordinatorLoadInProgress)),
            'D' => Err(refused(ErrorCode::GroupAuthorizationFailed)),
            'N' => Err(Failure::NoGroup("x".to_owned())),
            _ => Ok(()),
        }
    }

    #[test]
    fn names_are_asked_again_only_after_progress() {
        for (results, kept, again, reasons) in [
            ("...", "abc", "", 0),
            (".LL", "a", "bc", 0),
            ("LLL", "", "", 1),
            ("DDL", "", "c", 1),
            ("N.N", "b", "", 0),
        ] {
            let (mut found, mut gaps) = (Vec::new(), Gaps::default());
            let all = results.chars().map(result).collect();
            let left = sort_out(&["a", "b", "c"], all, &mut found, |failure| {
                gaps.add_failure("members", failure);
            });
            let found: String = found.iter().map(|(name, ())| *name).collect();
            assert_eq!((&*found, &*left.concat(), gaps.0.len()), (kept, again, reasons));
        }
    }

    #[test]
    fn entries_are_matched_by_name() {
        let entries = vec![("c", 3), ("a", 1), ("other", 9)];
        let name_of = |entry: &(&str, i32)| entry.0.to_owned();
        let found = for_each_name(&["a", "b", "c"], entries, name_of, |_, one| one.map(|it| it.1));
        assert_eq!(found, [Some(1), None, Some(3)]);
    }

    #[test]
    fn gaps_follow_a_table_after_an_empty_line() {
        let mut gaps = Gaps::default();
        assert!(gaps.check("sizes", ErrorCode::None));
        assert_eq!(gaps.to_string(), "");
        gaps.add("sizes", "a\nb");
        assert_eq!(gaps.to_string(), "\n\nsizes are missing: a\\nb");
    }
}
