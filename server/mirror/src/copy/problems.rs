//! Why a partition does not follow, and what to do about it.

use std::fmt::Display;

use corelog_client::escape::Escaped;
use corelog_client::shell;
use corelog_metadata::schedule;
use corelog_wire::error_code::ErrorCode;

use crate::batches::{HEAP_PER_BYTE, Malformed};
use crate::report::Problem;

const COPY_AGAIN: &str = "keep the copy with `corelog mirror failover NAME --topics TOPIC`, or \
    delete the local topic to have it copied again";
const RETRY: &str = "then run `corelog mirror pause NAME` and `corelog mirror resume NAME`";

/// Puts the real names in the place of NAME and TOPIC in the remedy's commands.
pub(super) fn named(problem: &Problem, mirror: &str, topic: &str) -> Problem {
    let fill = |part: &str| {
        let (verb, flags) = part.strip_prefix("corelog ")?.split_once(" NAME")?;
        let flags = match flags {
            "" => String::new(),
            // Only a dot of a topic's name has a meaning in a regular expression.
            " --topics TOPIC" => shell::flag("topics", &topic.replace('.', "[.]")),
            _ => flags.strip_prefix(' ')?.to_owned(),
        };
        Some(shell::command(verb, mirror, &flags))
    };
    let parts = problem.remedy.split('`').map(|part| fill(part).unwrap_or_else(|| part.to_owned()));
    Problem { remedy: Vec::from_iter(parts).join("`"), ..problem.clone() }
}

/// A stop whose evidence the source's retention or compaction may remove, so that a checkpoint
/// has to keep it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Break {
    /// The records at this offset differ.
    Diverged(i64),
    /// The source ended at this offset, before the copy.
    Truncated(i64),
    /// A topic without an id was missing.
    Deleted,
    /// Compaction has removed something at this offset that the copy may need.
    Compacted(i64),
    /// The batches at this offset have different bytes, and one is too large to expand.
    Unproven(i64),
}

impl Break {
    pub(super) fn problem(self) -> Problem {
        let (kind, problem) = match self {
            Break::Diverged(offset) => (
                "diverged",
                format!("the source has another record at offset {offset} than the copy"),
            ),
            Break::Truncated(end) => (
                "source_truncated",
                format!("the source's log ended at offset {end}, before the copy's"),
            ),
            Break::Deleted => return topic_missing(),
            Break::Unproven(offset) => {
                let why = "its bytes differ from the copy's, and its records cannot be expanded";
                let batch = Malformed { lacks_memory: true, ..Malformed::at(offset, why) };
                let Problem { problem, remedy, .. } = malformed(&batch);
                let remedy = format!("{remedy}. If the source has deleted the batch, {COPY_AGAIN}");
                return Problem::fault("batch_too_large", problem, remedy);
            }
            Break::Compacted(offset) => (
                "compaction_missed",
                format!(
                    "the source has compacted offset {offset} while the copy was behind for more \
                     than delete.retention.ms, so tombstones or transaction markers may be missing"
                ),
            ),
        };
        Problem::fault(kind, problem, COPY_AGAIN)
    }
}

pub(super) fn records_missed(end: i64, start: i64) -> Problem {
    let problem =
        format!("the source has deleted offsets {end} to {} before they were copied", start - 1);
    Problem::fault("records_missed", problem, COPY_AGAIN)
}

pub(super) fn topic_missing() -> Problem {
    let remedy = "this may be the last copy: keep it with `corelog mirror failover NAME --topics \
        TOPIC`, or delete the local topic if its records are not needed";
    Problem::fault("topic_missing", "the partition was deleted at the source", remedy)
}

pub(super) fn topic_recreated() -> Problem {
    let problem = "the source's topic was deleted and created again: it has another id";
    Problem::fault("topic_recreated", problem, COPY_AGAIN)
}

pub(super) fn other_cluster(expected: &str, found: &str) -> Problem {
    let (expected, found) = (Escaped(expected), Escaped(found));
    let problem = format!("the copy is from cluster {expected}, but cluster {found} answers");
    let remedy = "give the right address with `corelog mirror create NAME --from HOST:PORT`, or \
        keep the copy with `corelog mirror failover NAME`";
    Problem::fault("other_cluster", problem, remedy)
}

pub(super) fn malformed(batch: &Malformed) -> Problem {
    let (offset, why) = (batch.offset, Escaped(&batch.why));
    if batch.lacks_memory {
        let problem = format!("the batch at offset {offset} is too large for this node: {why}");
        let remedy = format!(
            "set services.memory.bytes to {HEAP_PER_BYTE} times the batch's size, and see that \
             memory.per.core and journal.file.bytes admit the batch; {RETRY}"
        );
        return Problem::fault("batch_too_large", problem, remedy);
    }
    let problem = format!("the source's batch at offset {offset} is malformed: {why}");
    let remedy = format!(
        "have a sound replica lead the partition at the source; {RETRY}. If none has the \
         batch, {COPY_AGAIN}"
    );
    Problem::fault("malformed_batch", problem, remedy)
}

pub(super) fn too_large(offset: i64) -> Problem {
    let problem = format!("a batch at or after offset {offset} is too large for this node");
    let remedy = format!("raise memory.per.core or journal.file.bytes, as the log says; {RETRY}");
    Problem::fault("batch_too_large", problem, remedy)
}

pub(super) fn blocked(what: &str, why: impl Display) -> Problem {
    let problem = format!("this node cannot {what}: {}", Escaped(why));
    Problem::fault("blocked", problem, "see `corelog cluster status`; copying resumes by itself")
}

pub(super) fn unserved(why: impl Display) -> Problem {
    let problem = format!("the source does not serve the partition: {why}");
    let remedy = "check the partition's replicas at the source; copying resumes by itself";
    Problem::fault("unreachable", problem, remedy)
}

pub(super) fn stalled(offset: i64, end: i64) -> Problem {
    let problem = format!("the source ends at offset {end}, but sends nothing from {offset} on");
    let remedy = "if those offsets have no records, write one to the partition at the source";
    Problem::fault("stalled", problem, remedy)
}

/// The source's error for a partition.
pub(super) fn refused(code: ErrorCode) -> Problem {
    match code {
        ErrorCode::TopicAuthorizationFailed => Problem::fault(
            "denied",
            "the source does not let the mirror read the topic",
            "grant the mirror's user Read on the topic at the source",
        ),
        code => unserved(code.name()),
    }
}

/// The note on a holding topic whose progress does not let the copy delete what the source has.
pub(super) fn deletion_held(topic: &str) -> Problem {
    let text = format!(
        "the copy of holding topic `{topic}` grows: it keeps records that the source has deleted, \
         since its progress here is missing or would send them again"
    );
    let remedy = format!(
        "remedy any problem of its target or of group `{}`, or fail the topic over; records that \
         were deleted by hand go after two grace periods",
        schedule::GROUP
    );
    Problem::note("deletion_held", text, remedy)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remedy_can_be_pasted() {
        for (problem, mirror, topic, expected) in [
            (topic_missing(), "m", "t", "failover m --topics t"),
            (topic_missing(), "TOPIC", "a.NAME", "failover TOPIC --topics 'a[.]NAME'"),
            (topic_missing(), "-m", "-t", "failover --topics=-t -- -m"),
            (too_large(0), "m", "t", "pause m` and `corelog mirror resume m"),
            (other_cluster("a", "b"), "m", "", "create m --from HOST:PORT"),
        ] {
            let remedy = named(&problem, mirror, topic).remedy;
            assert!(remedy.contains(&format!("`corelog mirror {expected}`")), "{remedy}");
        }
    }
}
