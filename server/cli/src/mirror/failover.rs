//! `corelog mirror failover`

use std::process::ExitCode;

use corelog_mirror::report::Problem;

use super::arguments::Sealing;
use super::readiness::Ends;
use super::seal::Sealer;
use super::view::View;
use super::words::time;
use crate::failure::Failure;

pub(super) fn run(arguments: &Sealing) -> Result<ExitCode, Failure> {
    let mut sealer = Sealer::open(arguments)?;
    sealer.recall_losses();
    // First, so that the copy of all topics ends at about the same time.
    sealer.stop_mirror()?;
    if let Err(failure) = seal_topics(&mut sealer) {
        sealer.outcome.interrupt(failure)?;
    }
    sealer.print()
}

fn seal_topics(sealer: &mut Sealer<'_>) -> Result<(), Failure> {
    let topics = sealer.unsealed();
    if !topics.is_empty() {
        sealer.outcome.problems.extend(notes(&sealer.view));
        sealer.fail_over(&topics)?;
    }
    if !sealer.outcome.dry_run {
        sealer.settle(&Ends::new())?;
        sealer.raise_offsets()?;
    }
    Ok(())
}

/// What did not follow the source, such as capped groups. None of it fails a failover.
fn notes(view: &View) -> Vec<Problem> {
    let age = match view.sync_age_seconds {
        None => "the age of the groups' offsets is unknown".to_owned(),
        age => format!("the groups' offsets were synced {} ago", time(age)),
    };
    let age = Problem::note("sync_age", age, "consumers repeat what they have committed since");
    let known = view.problems.iter().filter(|one| one.kind != "unfinished");
    known.map(|one| Problem { is_fault: false, ..one.clone() }).chain([age]).collect()
}
