//! Runs the planner in the command, for a cluster whose controllers have no autopilot.

use corelog_core::autopilot::history::Stance;
use corelog_wire::messages::autopilot::AutopilotLine;

use crate::client::Cluster;
use crate::clock;
use crate::cluster::moves::plan::{Goal, Plan};
use crate::cluster::reassignments::{Move, bytes_to_copy};
use crate::cluster::survey::Survey;
use crate::cluster::{size, some_partitions};
use crate::output::print_omission;

/// The plan needs more rights than the rest of the page, which does without it.
pub(super) fn lines(cluster: &mut Cluster) -> Vec<AutopilotLine> {
    let survey = Survey::complete(cluster);
    let advice = survey.and_then(|survey| Ok(advise(&survey, &Plan::new(&survey, Goal::Balance)?)));
    let advice = advice.inspect_err(|why| print_omission("there is no advice", why));
    let line = |(kind, text): (&'static str, String)| AutopilotLine {
        time_ms: clock::now().0,
        stance: Stance::Advises.name().into(),
        kind: kind.into(),
        text: text.into(),
    };
    advice.unwrap_or_default().into_iter().map(line).collect()
}

fn advise(survey: &Survey, plan: &Plan) -> Vec<(&'static str, String)> {
    let is_absent = |id: &i32| survey.brokers.get(id).is_none_or(|broker| broker.is_fenced);
    let mut advice = Vec::new();
    for (id, share) in plan.before.iter().filter(|(id, it)| it.replicas > 0 && is_absent(id)) {
        let text = format!(
            "broker {id} is absent, with {} of the replicas; if it is gone for good, rebuild them \
             with `corelog cluster decommission {id}`",
            share.replicas
        );
        advice.push(("repair", text));
    }
    if !plan.moves.is_empty() {
        let partitions = some_partitions(&Vec::from_iter(plan.moves.iter().map(Move::name)));
        let copied = size(bytes_to_copy(&plan.moves));
        let text = format!("`corelog cluster balance` would move {partitions}, and copy {copied}");
        advice.push(("balance", text));
    }
    advice
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_names_the_command_that_helps() {
        type Change = fn(&mut Survey);
        let changes: [(Change, &[&str]); 3] = [
            (|_| {}, &[]),
            (|survey| survey.broker_mut(3).is_fenced = true, &["repair"]),
            (|survey| survey.add_topic("u", &[&[1][..]; 9]), &["balance"]),
        ];
        for (change, expected) in changes {
            let mut survey = Survey::healthy();
            change(&mut survey);
            let advice = advise(&survey, &Plan::new(&survey, Goal::Balance).expect("a plan"));
            assert_eq!(Vec::from_iter(advice.iter().map(|(kind, _)| *kind)), expected);
        }
    }
}
