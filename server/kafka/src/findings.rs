//! Puts a node's findings into a response.

use corelog_core::finding::{Finding, Findings};
use corelog_wire::messages::shared::NodeFinding;
use corelog_wire::uuid::Uuid;

/// The examples of each kind, and one more row that counts the others.
pub(crate) fn rows(findings: &Findings) -> Vec<NodeFinding> {
    let mut rows = Vec::new();
    for (examples, count) in findings.kinds() {
        rows.extend(examples.iter().cloned().map(row));
        if count > examples.len() {
            let Finding { kind, is_fault, .. } = examples[0];
            let problem = format!("{} more findings of the kind {kind}", count - examples.len());
            let more = Finding::note(kind, problem, "see the node's log");
            rows.push(row(Finding { is_fault, ..more }));
        }
    }
    rows
}

fn row(Finding { kind, is_fault, partition, problem, remedy }: Finding) -> NodeFinding {
    NodeFinding {
        kind: kind.into(),
        is_fault,
        topic_id: partition.map(|one| Uuid(one.topic.0)).unwrap_or_default(),
        partition: partition.map_or(-1, |one| one.index.0.cast_signed()),
        problem: problem.into(),
        remedy: remedy.into(),
    }
}
