//! The one remedy for a node that is down, which its findings as a voter and as a broker share.

use crate::cluster::some_partitions;
use crate::cluster::survey::Survey;

/// The active controller's own finding about a voter that stays absent. It becomes a part of
/// `voter_silent`, so that one voter has one problem and one remedy.
pub(super) const NOT_REPLACED: &str = "voter_not_replaced";

pub(super) const RISK: &str = "; no further voter may fail";

/// For how long a voter has been absent, and why it is not replaced, once that is due.
pub(super) fn not_replaced(survey: &Survey, id: i32) -> Option<&str> {
    let subject = format!("voter {id} ");
    let mut all = survey.control.quorum.as_ref()?.findings.iter();
    let found = all.find(|one| one.kind == NOT_REPLACED && one.problem.starts_with(&subject))?;
    Some(found.problem.trim_end_matches(RISK))
}

/// The step before the removal of a node that is such a voter.
pub(super) fn replacement(survey: &Survey, id: i32) -> &'static str {
    match not_replaced(survey, id) {
        Some(_) => {
            "start another controller, which with autopilot=on becomes a voter in its place and \
             otherwise needs `corelog cluster add-voter`; then "
        }
        None => "",
    }
}

/// The remedy for a broker that is down.
pub(super) fn start_or_decommission(survey: &Survey, id: i32) -> String {
    let sole = survey.partitions().filter(|(_, partition)| partition.replicas == [id]);
    let sole = Vec::from_iter(sole.map(|(topic, one)| format!("{}-{}", topic.name, one.index)));
    let first = replacement(survey, id);
    let removal = format!("{first}run `corelog cluster decommission {id}`");
    if sole.is_empty() {
        return format!("start it, or an empty node with its id; to do without it, {removal}");
    }
    format!(
        "start it with its data: it has the only replica of {}, whose records are lost without \
         its disks; to do without it, delete those topics, and {removal}",
        some_partitions(&sole)
    )
}
