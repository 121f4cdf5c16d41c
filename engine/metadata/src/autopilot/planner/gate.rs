//! The conditions under which nothing moves, or nothing but the urgent moves.

use super::flights::Flights;
use super::round::Round;
use super::watch::{Doubt, Watch};
use super::words;
use crate::autopilot::round::Decision;
use crate::autopilot::settings::{REPLACE_AFTER, is_supported_by};
use crate::finding::Finding;
use crate::metadata::image::{Reason, tiered};
use crate::metadata::record::BrokerId;

/// The rounds for which a broker must have been present, as this planner has seen it. Meanwhile it
/// gets its leaderships back, and its figures settle.
pub(super) const WARM_UP: u64 = 20;

const OPERATOR: &str = "Does not balance while an operator moves replicas, or has just done so.";

/// The absent brokers that have not been replaced.
fn missed(round: Round<'_>, watch: &Watch) -> Vec<BrokerId> {
    watch.those(|id, seen| !seen.is_present() && round.image.replica_load(id).replicas > 0)
}

/// Whether all moves must wait. Says why, and which absent brokers are not yet replaced.
pub(super) fn stops_all(round: Round<'_>, watch: &Watch, out: &mut Decision) -> bool {
    if tiered::is_restoring(round.image) {
        round.decline(out, "restore", "Moves nothing until the restore has ended.".to_owned());
        return true;
    }
    let absent = missed(round, watch);
    let all = absent.len() + watch.brokers.values().filter(|seen| seen.is_present()).count();
    if absent.len() * 3 > all {
        let problem = format!(
            "{} of {all} brokers are absent ({}), which is over a third",
            absent.len(),
            words::brokers(&absent)
        );
        round.decline(out, "absent", format!("Moves nothing: {problem}."));
        if absent.iter().any(|id| watch.is(*id, |seen| seen.is_gone)) {
            let problem = format!("the autopilot has stopped: {problem}");
            let remedy = "bring the brokers back, or decommission those that are lost";
            out.findings.push(Finding::note("too_many_absent", problem, remedy));
        }
        return true;
    }
    let (drained, waiting): (Vec<_>, Vec<_>) = absent
        .into_iter()
        .filter(|id| watch.is(*id, |seen| !seen.is_gone))
        .partition(|id| round.situation.drained.contains(id));
    if !drained.is_empty() {
        let text =
            format!("Does not replace {}: drained for maintenance.", words::brokers(&drained));
        round.decline(out, "drained", text);
    }
    if let Some(longest) = waiting.iter().map(|id| watch.brokers[id].absent_ms(round)).max() {
        let [absent, limit] = [longest, round.settings.replace_after_ms].map(words::duration);
        let text = format!(
            "Does not yet replace {}: absent for {absent}, and {REPLACE_AFTER} is {limit}.",
            words::brokers(&waiting)
        );
        round.decline(out, Reason::Repair.name(), text);
    }
    false
}

/// The line that says why balancing must wait, if it must.
pub(super) fn stops_balance(round: Round<'_>, watch: &Watch, flights: &Flights) -> Option<String> {
    let doubted = |doubt| watch.those(|_, seen| seen.is_present() && seen.doubt == Some(doubt));
    let is_foreign = |id| round.image.broker(id).is_some_and(|one| !is_supported_by(one));
    let line = |ids: Vec<BrokerId>, [one, several]: [&str; 2], rest: &str| {
        let verb = if ids.len() == 1 { one } else { several };
        let subject = (!ids.is_empty()).then(|| words::brokers(&ids))?;
        Some(format!("Does not balance while {subject} {verb} {rest}."))
    };
    let (is, reports) = (["is", "are"], ["reports", "report"]);
    let lagging = || {
        let replicas = words::counted(flights.lagging.values().sum(), "replica");
        line(flights.lagging.keys().copied().collect(), is, &format!("catching up with {replicas}"))
    };
    let new = || {
        let ids = watch.those(|_, seen| seen.is_present() && seen.up_rounds <= WARM_UP);
        let rounds = WARM_UP + 1 - ids.iter().map(|id| watch.brokers[id].up_rounds).min()?;
        let left = words::duration(rounds.saturating_mul(round.settings.interval_ms));
        line(ids, is, &format!("newly started or new to this controller, for another {left}"))
    };
    let has_replicas = |id| round.image.replica_load(id).replicas > 0;
    let drained = watch.those(|id, _| round.situation.drained.contains(&id) && has_replicas(id));
    let foreign = watch.those(|id, seen| seen.is_present() && is_foreign(id));
    line(missed(round, watch), is, "absent")
        .or_else(|| line(foreign, ["runs", "run"], "Apache Kafka or an earlier release"))
        .or_else(|| line(Vec::from_iter(round.situation.sidelined), is, "sidelined as slow"))
        .or_else(|| line(drained, is, "drained"))
        .or_else(|| flights.has_operator(round, WARM_UP).then(|| OPERATOR.to_owned()))
        .or_else(lagging)
        .or_else(new)
        .or_else(|| line(doubted(Doubt::Missing), ["has", "have"], "no fresh report"))
        .or_else(|| line(doubted(Doubt::Impossible), reports, "impossible figures"))
        .or_else(|| line(doubted(Doubt::Contradicted), reports, "sizes that peers contradict"))
}
