//! Why recovery refuses a directory: it would lose acknowledged records.

use corelog_core::boot::BootRefusal;

use crate::refusal::Refusal;

const KEEP_AND_LOOK: &str = "nothing was changed: copy the directory before anything else, and \
                             look for errors of the disk with `dmesg` and `smartctl`";

const BRING_BACK: &str = "nothing was changed: mount the volume it is on, or put it back as it was \
                          when the broker ended, then start again; of a backup only a whole \
                          directory of one moment is of use, since what was acknowledged may be in \
                          this file alone";

const FETCH_AGAIN: &str = "to rejoin without it, wait until other brokers lead this one's \
                           partitions (`corelog topic describe`), then move all its directories \
                           aside and start with empty ones: it fetches the metadata and its \
                           replicas again, and records without another replica are lost";

pub(super) fn of_refusal(refusal: &BootRefusal, is_in_cluster: bool) -> Refusal {
    let (remedy, is_damage) = match refusal {
        BootRefusal::Io(_) => (
            "see `dmesg` for the disk, and `df` for its space; nothing is lost, start again when \
             it is repaired",
            false,
        ),
        BootRefusal::Newer { .. } => {
            ("start the newer Corelog again; an older one cannot read what it wrote", false)
        }
        BootRefusal::NoJournals(_) => (BRING_BACK, false),
        BootRefusal::JournalFile { .. } | BootRefusal::NoManifests { .. } => (BRING_BACK, true),
        BootRefusal::Journal { .. }
        | BootRefusal::UnclaimedJournal(_)
        | BootRefusal::Damaged(_)
        | BootRefusal::Stale(_)
        | BootRefusal::Metadata(_) => (KEEP_AND_LOOK, true),
    };
    let remedy = match is_damage && is_in_cluster {
        true => format!("{remedy}; {FETCH_AGAIN}"),
        false => remedy.to_owned(),
    };
    Refusal::new(format!("recovery: {refusal}"), remedy)
}
