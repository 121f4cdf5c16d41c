//! Decides which holding topics send once they are sealed, and tells the operator.

use std::collections::BTreeSet;

use corelog_client::shell;
use corelog_core::mirror::Seal;
use corelog_core::schedule::PAUSED;
use corelog_mirror::report::Problem;

use super::topics::Marked;

/// Has the seal of each holding topic also set its pause, and returns a note for each. A promotion
/// ends the pause that it has demanded at the source. The source has chosen the target, and the
/// scheduler has its node's rights, so a target outside the `mirrored` topics needs the operator.
pub(super) fn decide(sealed: &mut Marked, mirrored: &BTreeSet<String>) -> Vec<Problem> {
    let mut notes = Vec::new();
    for (topic, marks) in sealed {
        let Some(target) = &marks.target else { continue };
        let seal = marks.sealed.as_deref().and_then(Seal::parse).map(|(_, seal)| seal);
        let resume = shell::command("topic alter", topic, &format!("--config {PAUSED}=false"));
        let (pauses, kind, text, remedy) = if !mirrored.contains(target) {
            let text = format!("is paused, since its target `{target}` was not mirrored with it");
            let remedy = format!("if it may write to this cluster's `{target}`, run `{resume}`");
            (Some(true), "schedule_paused", text, remedy)
        } else if seal == Some(Seal::Promoted) {
            let remedy = "leave it paused at the source".to_owned();
            (Some(false), "schedule_moved", format!("now sends to `{target}` here"), remedy)
        } else if marks.is_paused {
            let remedy = format!("to have it send to `{target}`, run `{resume}`");
            (None, "schedule_paused", "stays paused".to_owned(), remedy)
        } else {
            let remedy = "it repeats what the source has sent in its last grace periods".to_owned();
            (None, "schedule_moved", format!("sends to `{target}` once both are sealed"), remedy)
        };
        marks.pauses = pauses;
        notes.push(Problem::note(kind, format!("holding topic `{topic}` {text}"), remedy));
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::super::topics::Marks;
    use super::*;

    #[test]
    fn only_a_promotion_with_the_target_ends_a_pause() {
        let mirrored = BTreeSet::from(["jobs".to_owned()]);
        for (target, is_paused, is_promoted, pauses, kind) in [
            (Some("jobs"), true, true, Some(false), "schedule_moved"),
            (Some("jobs"), true, false, None, "schedule_paused"),
            (Some("jobs"), false, false, None, "schedule_moved"),
            (Some("local"), true, true, Some(true), "schedule_paused"),
            (Some("local"), false, false, Some(true), "schedule_paused"),
            (None, false, true, None, ""),
        ] {
            let marks = Marks { target: target.map(str::to_owned), is_paused, ..Marks::default() };
            let marks = marks.after_seal("m", is_promoted.then(|| vec![5]).as_ref());
            let mut sealed = Marked::from([("later".to_owned(), marks)]);
            let kinds =
                String::from_iter(decide(&mut sealed, &mirrored).into_iter().map(|it| it.kind));
            assert_eq!((sealed["later"].pauses, &*kinds), (pauses, kind), "{target:?}");
        }
    }
}
