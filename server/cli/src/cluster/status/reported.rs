//! Findings that the nodes report themselves.

use std::collections::BTreeMap;

use corelog_core::finding::INTERNAL_TOPICS;
use corelog_wire::messages::shared::NodeFinding;

use super::Finding;
use super::absent::NOT_REPLACED;
use crate::cluster::survey::Survey;

pub(super) fn findings(survey: &Survey) -> Vec<Finding> {
    let names = BTreeMap::from_iter(survey.topics.iter().map(|one| (one.id, &one.name)));
    let finding = |role: &str, id: i32, found: &NodeFinding| {
        let partition = match names.get(&found.topic_id) {
            _ if found.partition < 0 => String::new(),
            Some(name) => format!(", {name}-{}", found.partition),
            None => format!(", {}-{}", found.topic_id, found.partition),
        };
        Finding {
            kind: found.kind.to_string(),
            is_fault: found.is_fault,
            problem: format!("{role} {id}{partition}: {}", found.problem),
            remedy: found.remedy.to_string(),
            node: Some(id),
        }
    };
    let mut all = Vec::new();
    if let Some(quorum) = &survey.control.quorum {
        let others = quorum.findings.iter().filter(|one| one.kind != NOT_REPLACED);
        all.extend(others.map(|one| ("controller", quorum.leader, one)));
    }
    for (id, _, report) in survey.reports() {
        all.extend(report.disks.findings.iter().map(|one| ("broker", id, one)));
    }
    all.sort_by_key(|(.., one)| {
        names.get(&one.topic_id).is_some_and(|name| INTERNAL_TOPICS.contains(&name.as_str()))
    });
    all.into_iter().map(|(role, id, one)| finding(role, id, one)).collect()
}
