//! Findings about the quorum.

use corelog_client::shell;

use super::absent::{RISK, not_replaced, replacement, start_or_decommission};
use super::{Finding, disks};
use crate::cluster::quorum::{Quorum, Replica, State, majority};
use crate::cluster::survey::Survey;
use crate::cluster::voters::newcomer;
use crate::output::{counted, duration};

const EFFECT: &str = "leaders keep serving, but no leader, ISR or topic can change";

pub(super) fn findings(survey: &Survey) -> Vec<Finding> {
    let Some(quorum) = &survey.control.quorum else { return vec![no_leader(survey)] };
    let mut findings = Vec::new();
    if let Some(why) = survey.control.source_failure.as_ref().filter(|_| survey.has_metadata) {
        findings.push(Finding::fault(
            "broker_cut_off",
            format!("the broker that was asked does not reach the active controller ({why})"),
            "its metadata on this page may be old; check its network, and ask another broker",
        ));
    }
    let count = quorum.voters.len();
    let heard = quorum.voters.iter().filter(|voter| voter.state != State::Silent).count();
    if heard < majority(count) {
        findings.push(no_majority(survey, format!("its leader hears {heard} of {count} voters")));
    }
    findings.extend(quorum.voters.iter().filter_map(|voter| {
        let mut found = of_voter(survey, quorum, voter)?;
        if voter.state == State::Silent && heard == majority(count) {
            found.problem += RISK;
        }
        Some(Finding { remedy: disks::remedy(survey, [voter.id]).unwrap_or(found.remedy), ..found })
    }));
    if !survey.is_single_node() {
        findings.extend(non_voters(survey, quorum));
    }
    if count == 2 {
        findings.push(Finding::fault(
            "two_voters",
            "the quorum has two voters and needs both, so no further voter may fail".to_owned(),
            "add a third with `corelog cluster add-voter`; with `remove-voter`, the quorum would \
             at least depend on only one",
        ));
    } else if count.is_multiple_of(2) {
        findings.push(Finding::note(
            "even_voters",
            format!("{count} voters survive no more failures than {}", count.saturating_sub(1)),
            "make their number odd with `corelog cluster add-voter` or `remove-voter`",
        ));
    }
    findings
}

fn no_leader(survey: &Survey) -> Finding {
    let control = &survey.control;
    let voters = control.voters();
    if let Some(finding) = not_formed(survey) {
        return finding;
    }
    let (mut running, mut missing) = (0, Vec::new());
    for (id, address) in &voters {
        match control.view_of(address.as_ref()) {
            Some(Ok(view)) if view.is_corelog && view.voters.is_empty() => {
                missing.push(format!("node {id} runs without the quorum's log"));
            }
            Some(Ok(_)) => running += 1,
            Some(Err(why)) => missing.push(format!("node {id}: {why}")),
            None => {}
        }
    }
    if voters.is_empty() {
        if let Some((address, _)) = control.controllers.iter().find(|(_, one)| one.view.is_ok()) {
            return Finding::fault(
                "no_majority",
                format!(
                    "no majority is known: the controller at {address} has not joined a quorum"
                ),
                "start the other voters, since a new cluster needs all of them; its log names the \
                 missing ones",
            );
        }
        let failures = control.controllers.values().filter_map(|one| one.view.clone().err());
        missing.extend(failures.chain(control.source_failure.clone()));
    }
    if running >= majority(voters.len()) {
        return Finding::fault(
            "no_controller",
            format!("a majority of the voters runs, but none is the active controller; {EFFECT}"),
            disks::remedy(survey, voters.into_keys()).as_deref().unwrap_or(
                "an election takes a second, or controller.quorum.restart.wait.ms after a restart \
                 while a voter is down; if this lasts, check the network between the voters",
            ),
        );
    }
    let count = match voters.len() {
        0 => "no voter responds".to_owned(),
        all => format!("{running} of {} can vote", counted(all, "voter")),
    };
    no_majority(survey, format!("{count} ({})", missing.join("; ")))
}

/// A new cluster: every controller that responds waits to form the quorum.
fn not_formed(survey: &Survey) -> Option<Finding> {
    let control = &survey.control;
    let voters = &control.views().next()?.initial_voters;
    if control.views().any(|view| view.initial_voters.is_empty()) {
        return None;
    }
    let missing = Vec::from_iter(voters.iter().filter_map(|(id, address)| {
        Some(format!("node {id} ({})", control.view_of(Some(address))?.as_ref().err()?))
    }));
    let (cause, remedy) = match missing.is_empty() {
        true => ("although all voters run".to_owned(), "their logs have the reason"),
        false => (
            format!("and waits for {}", missing.join(" and ")),
            "start the missing voters, since a new cluster needs all of them",
        ),
    };
    Some(Finding::fault("no_majority", format!("the quorum has not formed, {cause}"), remedy))
}

/// A recovery can lose metadata, so only a survivor's report of a lasting outage advises one.
fn no_majority(survey: &Survey, evidence: String) -> Finding {
    let control = &survey.control;
    let voters = control.voters();
    let runs = |at: &Option<String>| control.view_of(at.as_ref()).is_some_and(Result::is_ok);
    let remedy = if control.quorum.is_some() && voters.values().all(runs) {
        let wait = "all voters run; if this lasts, check the network between the voters";
        disks::remedy(survey, voters.into_keys()).unwrap_or_else(|| wait.to_owned())
    } else if control.views().any(|view| view.has_lasting_outage && !view.voters.is_empty()) {
        "start the missing voters; if they are lost for good, `corelog cluster recover` restarts \
         the quorum from a survivor"
            .to_owned()
    } else {
        "start the missing voters; docs/failures.md covers voters that are lost for good".to_owned()
    };
    let problem = format!("the quorum has no majority: {evidence}; {EFFECT}");
    Finding::fault("no_majority", problem, remedy)
}

fn of_voter(survey: &Survey, quorum: &Quorum, voter: &Replica) -> Option<Finding> {
    let id = voter.id;
    if voter.state == State::Lagging {
        let lag = voter.lag.map_or("far".to_owned(), |lag| format!("{lag} offsets"));
        return Some(Finding::fault(
            "voter_lagging",
            format!("voter {id} is {lag} behind"),
            "wait if it has just started; else check its disk and its network",
        ));
    }
    if voter.state != State::Silent {
        return None;
    }
    let add = add_voter(id, voter.address.as_deref());
    let problem = match voter.last_contact_ms_ago {
        Some(ago) => format!("voter {id} has been silent for {}", duration(ago)),
        None => format!("voter {id} has been silent since the last election"),
    };
    Some(match survey.control.view_of(voter.address.as_ref()) {
        Some(Ok(view)) if view.may_lack_log(id) && newcomer(quorum, id).is_some() => {
            Finding::fault(
                "voter_wiped",
                format!("node {id} runs, but has lost the quorum's log and cannot vote"),
                format!(
                    "wait until it has caught up, or else read its log; with \
                     controller.quorum.auto.join.enable=false, run {add}"
                ),
            )
        }
        Some(Ok(_)) => Finding::fault(
            "voter_silent",
            format!("{problem}, although it runs"),
            format!("check its log and its network; if its disk was replaced, run {add}"),
        ),
        _ if survey.brokers.get(&id).is_some_and(|broker| broker.report.is_ok()) => Finding::fault(
            "voter_silent",
            format!("{problem}, although its broker runs"),
            format!(
                "read its log, and restart it; if it should only be a broker, run `corelog cluster \
                 remove-voter {id}`"
            ),
        ),
        _ => Finding::fault(
            "voter_silent",
            not_replaced(survey, id).map_or(problem, str::to_owned),
            match survey.brokers.contains_key(&id) {
                true => start_or_decommission(survey, id),
                false => format!(
                    "start it; if it is gone for good, {}run `corelog cluster remove-voter {id}`",
                    replacement(survey, id)
                ),
            },
        ),
    })
}

/// Running controllers whose id is no voter's.
fn non_voters(survey: &Survey, quorum: &Quorum) -> Vec<Finding> {
    let combined = survey.reports().filter(|(.., report)| report.is_controller());
    let mut nodes: Vec<_> = combined
        .map(|(id, broker, report)| (id, report.controller_address(id, &broker.address)))
        .collect();
    if survey.has_metadata {
        let observers = quorum.observers.iter().filter(|one| one.state != State::Silent);
        let others = observers.filter(|one| !survey.brokers.contains_key(&one.id));
        nodes.extend(others.map(|one| (one.id, None)));
    }
    nodes.retain(|(id, _)| quorum.voter(*id).is_none());
    nodes.sort();
    nodes.dedup();
    let finding = |(id, address): (i32, Option<String>)| {
        let add = add_voter(id, address.as_deref());
        let (problem, remedy) = match survey.brokers.contains_key(&id) {
            true => ("is a controller but no voter", format!("to make it one, run {add}")),
            false => (
                "has just fetched the metadata log, but is neither a broker nor a voter",
                format!("if it is a controller that should vote, run {add}"),
            ),
        };
        Finding::note("not_a_voter", format!("node {id} {problem}"), remedy)
    };
    nodes.into_iter().map(finding).collect()
}

fn add_voter(id: i32, address: Option<&str>) -> String {
    format!(
        "`corelog cluster add-voter {id} {}`",
        shell::flag("address", address.unwrap_or("HOST:PORT"))
    )
}
