//! The note about an autopilot that does not act. An upgraded cluster, in which nobody has
//! chosen that, gets it only where the autopilot would help.

use corelog_core::autopilot::settings::{MODE, Mode};
use corelog_core::finding::DISK_FULL;

use super::Finding;
use crate::cluster::survey::Survey;

/// The kinds of findings that an autopilot acts on.
const CURABLE: [&str; 5] =
    ["broker_fenced", "broker_unregistered", "imbalance", "disk_low", DISK_FULL];

/// `None` for a cluster whose autopilot cannot act on all its nodes.
fn mode(survey: &Survey) -> Option<Mode> {
    let modes = survey.reports().map(|(.., it)| Mode::parse(&it.disks.autopilot.as_ref()?.mode));
    let mode = modes.collect::<Option<Vec<_>>>()?.first().copied();
    mode.filter(|_| !survey.is_single_node() && survey.has_corelog_controllers() == Some(true))
}

pub(super) fn finding(survey: &Survey, others: &[Finding]) -> Option<Finding> {
    let state = match mode(survey)? {
        Mode::On => return None,
        Mode::Advise => "only advises",
        Mode::Off => "is off",
    };
    let is_chosen = survey.defaults().any(|configs| configs.has(MODE));
    (is_chosen || others.iter().any(|one| CURABLE.contains(&one.kind.as_str()))).then(|| {
        Finding::note(
            "autopilot_paused",
            format!("the autopilot {state}, so it rebuilds no replicas and evens out nothing"),
            "run `corelog cluster autopilot resume`, unless you heal and balance the cluster \
             yourself",
        )
    })
}

#[cfg(test)]
mod tests {
    use corelog_wire::messages::autopilot::AutopilotState;

    use super::*;

    #[test]
    fn a_pause_is_a_note_and_an_unset_mode_only_where_it_matters() {
        // The mode, whether it is set, the brokers that tell it, whether one is fenced; whether
        // there is a note.
        for (mode, is_set, brokers, is_fenced, expected) in [
            ("advise", false, 3, true, true),
            ("advise", true, 3, false, true),
            ("off", true, 3, false, true),
            ("on", true, 3, true, false),
            ("advise", false, 3, false, false),
            ("advise", false, 2, true, false),
        ] {
            let mut survey = Survey::healthy();
            survey.set_defaults(&[(MODE, mode)][..usize::from(is_set)]);
            for id in 1..=brokers {
                let state = AutopilotState { mode: mode.into(), ..AutopilotState::default() };
                survey.report_mut(id).disks.autopilot = Some(state);
            }
            survey.broker_mut(2).is_fenced = is_fenced;
            let found = super::super::findings(&survey);
            let note = found.iter().find(|one| one.kind == "autopilot_paused");
            assert_eq!(note.map(|one| one.is_fault), expected.then_some(false), "{mode} {brokers}");
        }
    }
}
