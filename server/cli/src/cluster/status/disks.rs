//! Findings about disk space. A broker reports a full disk itself.

use corelog_core::finding::DISK_FULL;

use super::Finding;
use crate::cluster::nodes::Directory;
use crate::cluster::survey::Survey;
use crate::cluster::{ids, size};

/// A disk is low once producers have less than this part of it left.
const LOW_PART: u64 = 10;
/// A large disk that other files have mostly used is not low while producers have this many bytes
/// left, and the logs could still double.
const AMPLE_BYTES: u64 = 1 << 30;

pub(super) fn findings(survey: &Survey) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (id, _, report) in survey.reports() {
        for directory in &report.disks.directories {
            // The broker's own finding names a disk that is full already.
            let named = format!(" {} ", directory.path);
            let mut full = report.disks.findings.iter().filter(|one| one.kind == DISK_FULL);
            let left =
                low_space(directory).filter(|_| !full.any(|one| one.problem.contains(&named)));
            findings.extend(left.map(|left| {
                let (left, path) = (size(left), &directory.path);
                let problem =
                    format!("broker {id} has only {left} left for records on the disk of {path}");
                let remedy = "free or add disk space; `corelog topic retention TOPIC` shows what \
                              holds records";
                Finding::note("disk_low", problem, remedy).about(id)
            }));
        }
    }
    findings
}

/// The bytes that producers can still write, if those are few.
fn low_space(directory: &Directory) -> Option<u64> {
    let left = directory.free_bytes?.saturating_sub(directory.reserved_bytes);
    let least = (directory.total_bytes? / LOW_PART).min(directory.bytes.max(AMPLE_BYTES));
    (left < least).then_some(left)
}

/// Whether this broker reports a full disk.
pub(super) fn is_full(survey: &Survey, id: i32) -> bool {
    let report = survey.brokers.get(&id).and_then(|broker| broker.report.as_ref().ok());
    report.is_some_and(|report| report.disks.findings.iter().any(|one| one.kind == DISK_FULL))
}

/// The remedy for a fault of these nodes, if any of them has a full disk.
pub(super) fn remedy(survey: &Survey, nodes: impl IntoIterator<Item = i32>) -> Option<String> {
    let full = Vec::from_iter(nodes.into_iter().filter(|id| is_full(survey, *id)));
    (!full.is_empty()).then(|| format!("free disk space on broker {}", ids(full)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_low_before_its_reserve_unless_the_logs_have_ample_room() {
        // In MiB.
        for (total, free, reserved, logs, expected) in [
            (2_000_u64, 800_u64, 500_u64, 900_u64, None),
            (2_000, 600, 500, 900, Some(100)),
            (2_000, 400, 500, 900, Some(0)),
            (1_000_000, 150_000, 500, 800_000, None),
            (1_000_000, 90_500, 500, 800_000, Some(90_000)),
            (1_000_000, 5_000, 500, 100, None),
            (1_000_000, 1_000, 500, 100, Some(500)),
            (0, 0, 0, 100, None),
        ] {
            let mut disk = Directory::default();
            (disk.total_bytes, disk.free_bytes) = (Some(total << 20), Some(free << 20));
            (disk.reserved_bytes, disk.bytes) = (reserved << 20, logs << 20);
            assert_eq!(low_space(&disk).map(|left| left >> 20), expected, "{free} of {total}");
        }
    }
}
