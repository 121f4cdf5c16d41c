//! Makes metrics and findings from a node's reports.

use std::collections::BTreeMap;

use corelog_config::mirror::State;
use corelog_core::finding::{Finding, Findings};
use corelog_metrics::mirrors::{MirrorFigures, MirrorSurvey, MirroredLag};
use corelog_mirror::catalog::Catalog;
use corelog_mirror::report::{CopyState, NodeReport, PartitionReport, Problem};

use crate::services::kinds::COPIER;

const STATES: [(CopyState, &str); 6] = [
    (CopyState::Copying, "copying"),
    (CopyState::Starting, "starting"),
    (CopyState::Paused, "paused"),
    (CopyState::Blocked, "blocked"),
    (CopyState::Unreachable, "unreachable"),
    (CopyState::Stopped, "stopped"),
];

pub(super) fn survey(catalog: &Catalog, reports: &BTreeMap<String, NodeReport>) -> MirrorSurvey {
    let mut survey = MirrorSurvey::default();
    for (name, report) in reports {
        add_faults(name, report, &mut survey.findings);
        let state = catalog.get(name).filter(|own| own.is_syncing).map(|own| own.mirror.state);
        if state == Some(State::Paused) {
            let problem = format!("mirror {name} is paused, and its topics fall behind");
            let remedy = format!("run `corelog mirror resume {name}`");
            survey.findings.add(Finding::note(COPIER.finding, problem, remedy));
        }
        let led = report.topics.values().flat_map(|topic| &topic.led);
        let count = |(state, word)| (word, led.clone().filter(|one| one.state == state).count());
        let sync = report.sync.as_ref().filter(|_| state == Some(State::Active));
        survey.mirrors.push(MirrorFigures {
            name: name.clone(),
            partitions: STATES.map(count).into(),
            copied_bytes: report.copied_bytes,
            sync_age_ms: sync.and_then(|sync| sync.age_ms),
        });
        for (topic, own) in report.topics.iter().filter(|(_, own)| !own.led.is_empty()) {
            survey.topics.push(MirroredLag {
                mirror: name.clone(),
                topic: topic.clone(),
                records: own
                    .led
                    .iter()
                    .try_fold(0, |sum, one| Some(lag_records(one)?.saturating_add(sum))),
                ms: own.led.iter().filter_map(|one| one.lag_ms).max(),
            });
        }
    }
    survey
}

fn lag_records(partition: &PartitionReport) -> Option<u64> {
    Some(partition.source_end?.saturating_sub(partition.end?).max(0).cast_unsigned())
}

/// A partition without a problem of its own is left to its node's fault, if there is one.
fn add_faults(mirror: &str, report: &NodeReport, findings: &mut Findings) {
    let of_sync = report.sync.iter().flat_map(|sync| &sync.problems);
    let of_sync = of_sync.filter(|one| !report.problems.contains(one));
    for one in report.problems.iter().chain(of_sync).filter(|one| one.is_fault) {
        let problem = format!("mirror {mirror}: {}", one.problem);
        findings.add(Finding::fault(COPIER.finding, problem, &one.remedy));
    }
    let is_explained = report.problems.iter().any(|one| one.is_fault);
    let remedy = format!("see `corelog mirror status {mirror}`");
    let unexplained = Problem::fault("", "it does not follow the source", remedy);
    for (topic, own) in &report.topics {
        for one in &own.led {
            let is_halted = one.state >= CopyState::Blocked;
            let cause = one.problem.as_ref().filter(|problem| is_halted || problem.is_fault);
            if let Some(cause) = cause.or((is_halted && !is_explained).then_some(&unexplained)) {
                let (index, why) = (one.partition, &cause.problem);
                let problem = format!("mirror {mirror}, partition {topic}-{index}: {why}");
                findings.add(Finding::fault(COPIER.finding, problem, &cause.remedy));
            }
        }
    }
}
