//! Findings about brokers.

use std::collections::BTreeSet;

use super::absent::start_or_decommission;
use super::{Finding, disks};
use crate::cluster::ids;
use crate::cluster::survey::{Broker, Survey};

pub(super) fn findings(survey: &Survey) -> Vec<Finding> {
    let mut findings: Vec<_> =
        survey.brokers.iter().filter_map(|one| of_broker(survey, one)).collect();
    for (id, _, report) in survey.reports() {
        findings.extend(report.disks.failed.iter().map(|path| {
            let problem = format!("directory {path} of broker {id} has failed");
            let remedy = "repair or replace its disk, and restart the broker; a new disk first \
                          needs `corelog format --ignore-formatted`";
            Finding::fault("directory_failed", problem, remedy).about(id)
        }));
    }
    let placed = survey.partitions().flat_map(|(_, partition)| &partition.replicas);
    let unregistered: BTreeSet<_> = placed.filter(|id| !survey.brokers.contains_key(id)).collect();
    findings.extend(unregistered.into_iter().map(|id| {
        let problem = format!("broker {id} has replicas, but is not registered");
        Finding::fault("broker_unregistered", problem, start_or_decommission(survey, *id))
            .about(*id)
    }));
    findings.extend(survey.drained().into_iter().map(|id| {
        let remedy = format!("after its maintenance, run `corelog cluster undrain {id}`");
        Finding::note("drained", format!("node {id} is drained"), remedy).about(id)
    }));
    let rackless = survey.brokers.iter().filter(|(_, broker)| broker.rack.is_none());
    let rackless: Vec<i32> = rackless.map(|(id, _)| *id).collect();
    if !rackless.is_empty() && rackless.len() < survey.brokers.len() {
        findings.push(Finding::note(
            "rack_missing",
            format!("broker {} has no rack, unlike the others", ids(rackless)),
            "set broker.rack; until then, the brokers without one count as a rack",
        ));
    }
    findings
}

fn of_broker(survey: &Survey, (id, broker): (&i32, &Broker)) -> Option<Finding> {
    let finding = match (&broker.report, broker.is_fenced) {
        (Ok(_), false) => return None,
        (Ok(_), true) => Finding::fault(
            "broker_fenced",
            format!("broker {id} runs, but is fenced"),
            disks::remedy(survey, [*id]).as_deref().unwrap_or(
                "wait if it is starting; else read its log, and check its disk and its way to the \
                 controllers",
            ),
        ),
        (Err(why), true) => Finding::fault(
            "broker_fenced",
            format!("broker {id} is fenced ({why})"),
            start_or_decommission(survey, *id),
        ),
        (Err(why), false) => Finding::fault(
            "broker_unreachable",
            format!("broker {id} is not fenced, but does not respond ({why})"),
            "check that it runs, and that clients can reach its advertised.listeners",
        ),
    };
    Some(finding.about(*id))
}
