//! Conditions that only a node itself can see, for `corelog cluster status` and the metrics.

use std::collections::{BTreeMap, BTreeSet};

use crate::id::{TopicId, TopicPartition};

/// Findings of one kind whose text is kept. Further ones are only counted.
const EXAMPLES: usize = 16;

/// Findings that one call builds in search of examples: more than the internal topics' partitions.
const CANDIDATES: usize = 256;

/// The topics that Corelog keeps for itself. Findings name users' topics before these.
pub const INTERNAL_TOPICS: [&str; 4] =
    ["__consumer_offsets", "__transaction_state", "__share_group_state", "_schemas"];

/// The kind of the finding that a broker refuses producers for lack of disk space.
pub const DISK_FULL: &str = "disk_full";

/// The kind of the finding that a controller has known no leader for longer than a failover takes.
pub const LEADERLESS: &str = "leaderless";

/// A condition and its remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// A stable name, for programs.
    pub kind: &'static str,
    /// Whether the condition makes the cluster unhealthy.
    pub is_fault: bool,
    /// The affected partition.
    pub partition: Option<TopicPartition>,
    /// What is wrong.
    pub problem: String,
    /// What the operator should do.
    pub remedy: String,
}

impl Finding {
    /// A condition that makes the cluster unhealthy.
    pub fn fault(
        kind: &'static str,
        problem: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Finding {
        let (problem, remedy) = (problem.into(), remedy.into());
        Finding { kind, is_fault: true, partition: None, problem, remedy }
    }

    /// A condition that the operator should know of.
    pub fn note(
        kind: &'static str,
        problem: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Finding {
        Finding { is_fault: false, ..Finding::fault(kind, problem, remedy) }
    }

    /// Names the affected partition.
    #[must_use]
    pub fn of(self, partition: TopicPartition) -> Finding {
        Finding { partition: Some(partition), ..self }
    }
}

/// Any number of findings, in bounded memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    kinds: BTreeMap<(&'static str, bool), (Vec<Finding>, usize)>,
    internal: BTreeSet<TopicId>,
}

impl Findings {
    /// No findings yet. Examples about the `internal` topics will give way to all others.
    #[must_use]
    pub fn new(internal: BTreeSet<TopicId>) -> Findings {
        Findings { kinds: BTreeMap::new(), internal }
    }

    /// Adds one finding.
    pub fn add(&mut self, finding: Finding) {
        self.add_counted([finding].into_iter(), 1);
    }

    /// Adds findings of one kind and severity. Only the first few are built.
    pub fn add_all(&mut self, findings: impl ExactSizeIterator<Item = Finding>) {
        let count = findings.len();
        self.add_counted(findings, count);
    }

    /// Adds the findings of another source.
    pub fn merge(&mut self, other: Findings) {
        self.internal.extend(other.internal);
        for (examples, count) in other.kinds.into_values() {
            self.add_counted(examples.into_iter(), count);
        }
    }

    /// For each kind and severity, at least one example and the number of all findings.
    pub fn kinds(&self) -> impl Iterator<Item = (&[Finding], usize)> {
        self.kinds.values().map(|(examples, count)| (&examples[..], *count))
    }

    fn add_counted(&mut self, findings: impl Iterator<Item = Finding>, count: usize) {
        let mut findings = findings.peekable();
        let Some(first) = findings.peek() else { return };
        let (examples, total) = self.kinds.entry((first.kind, first.is_fault)).or_default();
        *total += count;
        let is_internal =
            |one: &Finding| one.partition.is_some_and(|it| self.internal.contains(&it.topic));
        for finding in findings.take(CANDIDATES) {
            let of_users = examples.partition_point(|one| !is_internal(one));
            if of_users == EXAMPLES {
                break;
            }
            examples.insert(if is_internal(&finding) { examples.len() } else { of_users }, finding);
            examples.truncate(EXAMPLES);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_topics_do_not_crowd_out_a_users_topic() {
        let (internal, users) = (TopicId([1; 16]), TopicId([2; 16]));
        let about =
            |topic| Finding::fault("a", "", "").of(TopicPartition { topic, ..Default::default() });
        let mut all = Findings::default();
        for _shard in 0..2 {
            let mut findings = Findings::new([internal].into());
            findings.add_all((0..51).map(|at| about(if at < 50 { internal } else { users })));
            all.merge(findings);
        }
        let (kept, count) = all.kinds().next().expect("one kind");
        assert_eq!((kept.len(), count), (EXAMPLES, 102));
        assert_eq!(kept[..3], [users, users, internal].map(about));
    }

    #[test]
    fn all_findings_are_counted_and_few_are_kept() {
        for (first, second, kept) in [(0, 1, 1), (3, 4, 7), (15, 2, 16), (1 << 40, 20, 16)] {
            let [mut all, other] = [first, second].map(|count: usize| {
                let mut findings = Findings::default();
                findings.add_all((0..count).map(|_| Finding::fault("a", "", "")));
                findings.add(Finding::note("a", "", ""));
                findings
            });
            all.merge(other);
            let kinds = all.kinds().map(|(kept, count)| (kept[0].is_fault, kept.len(), count));
            assert_eq!(Vec::from_iter(kinds), [(false, 2, 2), (true, kept, first + second)]);
        }
    }
}
