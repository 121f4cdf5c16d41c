//! Conditions that only a node itself can see, for `corelog cluster status` and the metrics.

use std::collections::BTreeMap;

use crate::id::TopicPartition;

/// Findings of one kind whose text is kept. Further ones are only counted.
const EXAMPLES: usize = 16;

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
pub struct Findings(BTreeMap<(&'static str, bool), (Vec<Finding>, usize)>);

impl Findings {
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
        for (examples, count) in other.0.into_values() {
            self.add_counted(examples.into_iter(), count);
        }
    }

    /// For each kind and severity, at least one example and the number of all findings.
    pub fn kinds(&self) -> impl Iterator<Item = (&[Finding], usize)> {
        self.0.values().map(|(examples, count)| (&examples[..], *count))
    }

    fn add_counted(&mut self, findings: impl Iterator<Item = Finding>, count: usize) {
        let mut findings = findings.peekable();
        let Some(first) = findings.peek() else { return };
        let (examples, total) = self.0.entry((first.kind, first.is_fault)).or_default();
        examples.extend(findings.take(EXAMPLES - examples.len()));
        *total += count;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
