//! The sentences that say what is at stake. `subject` names one topic or several.

use corelog_config::keeping::Loss;
use corelog_core::schedule::PAUSED;

use super::Cut;
use super::backup::Backup;
use super::count::{Count, Precision};
use crate::escape::Escaped;
use crate::output::{counted, duration, size};

pub(super) const SCHEMAS: &str =
    "These are all schemas of the registry, without which records cannot be decoded.";

pub(super) const WITHOUT_LETTERS: &str = "without it, failed jobs cannot become dead letters";

pub(super) const COMPACTED_LETTERS: &str = "compaction keeps only the newest letter of each key";

/// `about 10 of 25 records`.
fn share(count: &Count) -> String {
    let precision = match count.precision {
        _ if count.records == 0 => "",
        Precision::Exact => "",
        Precision::About => "about ",
        Precision::AtMost => "up to ",
    };
    let total = counted(usize::try_from(count.total).unwrap_or(usize::MAX), "record");
    match count.records == count.total {
        true if count.precision == Precision::Exact && count.total > 1 => format!("all {total}"),
        true => format!("{precision}{total}"),
        false => format!("{precision}{} of {total}", count.records),
    }
}

fn rule(loss: &Loss) -> String {
    match *loss {
        Loss::Age(ms @ 1_000..) => {
            format!("the records that are older than {}", duration(ms.cast_signed()))
        }
        Loss::Size(bytes) => {
            format!("the records beyond {} of a partition", size(bytes.cast_signed()))
        }
        other => other.to_string(),
    }
}

fn uncounted(count: &Count) -> Option<String> {
    let partitions = counted(count.uncounted_partitions, "partition");
    (count.uncounted_partitions > 0)
        .then(|| format!("That leaves out {partitions}, whose records could not be counted."))
}

/// Which records go.
pub(super) fn loss(subject: &str, cut: Cut<'_>, count: &Count) -> Vec<String> {
    let share = share(count);
    let first = match cut {
        Cut::Topic => format!("This deletes {subject} with {share}, and its groups' offsets."),
        Cut::Before(_) => format!("This deletes {share} of {subject}."),
        Cut::Losses(losses) => {
            let rules = Vec::from_iter(losses.iter().map(rule)).join(", and ");
            format!("With this change, {subject} will lose {rules}: at present {share}.")
        }
    };
    [first].into_iter().chain(uncounted(count)).collect()
}

/// The same if the value that would apply is not known.
pub(super) fn unknown_default(subject: &str, count: &Count) -> Vec<String> {
    let first = format!(
        "With this change, {subject} will follow a default of the brokers that cannot be read \
         here, and may lose {}.",
        share(&count.at_most())
    );
    [first].into_iter().chain(uncounted(count)).collect()
}

/// The same if only those topics can lose records whose configs were not read.
pub(super) fn unseen(count: &Count) -> String {
    let partitions = counted(count.uncounted_partitions, "partition");
    format!("This change may delete records in {partitions}, whose topics could not be looked at.")
}

/// What a new holding topic does with the records that it has.
pub(super) fn start(name: &str, target: &str, count: &Count) -> Vec<String> {
    let first = format!(
        "With this change, `{name}` will send the records that it already has to `{target}`, \
         except any that it has sent before. It stores {} in all. Those without a later time in a \
         header are due at once.",
        share(count)
    );
    [first].into_iter().chain(uncounted(count)).collect()
}

/// What becomes of the records of a topic that is no longer a holding topic.
pub(super) fn stop(name: &str, target: &str, count: &Count) -> Vec<String> {
    let first = format!(
        "With this change, `{name}` will not send its waiting records to `{target}`, and retention \
         and compaction may delete them. It stores {}, sent and waiting ones together.",
        share(count)
    );
    let last = format!("To stop the delivery and keep them, set {PAUSED}=true instead.");
    [first].into_iter().chain(uncounted(count)).chain([last]).collect()
}

/// What deleting the records of a holding topic means.
pub(super) fn unsent(target: &str) -> String {
    format!(
        "It is a holding topic, so that count includes sent records; those that still wait will \
         never reach `{target}`."
    )
}

/// What deleting the target of these holding topics means.
pub(super) fn senders(names: &[&str]) -> Option<String> {
    let all = match names {
        [] => return None,
        [one] => format!("the holding topic `{one}`"),
        [first, ..] => format!("{} holding topics, such as `{first}`", names.len()),
    };
    Some(format!(
        "It is the target of {all}, whose records will wait until a topic has this name again."
    ))
}

/// What a change of the dead-letter topic of these share groups means.
pub(super) fn letters(groups: &[String], effect: &str) -> Option<String> {
    let first = Escaped(groups.first()?);
    let all = match groups.len() {
        1 => format!("the share group `{first}`"),
        count => format!("{count} share groups, such as `{first}`"),
    };
    Some(format!("It is the dead-letter topic of {all}: {effect}."))
}

/// What the backup has of them.
pub(super) fn backup(backup: Backup, count: &Count) -> Vec<String> {
    let keep_ms = match backup {
        Backup::Unknown => return vec!["You may not see whether a backup has them.".to_owned()],
        Backup::Off => return vec!["No backup has them: they will be gone for good.".to_owned()],
        Backup::Ended => {
            let text = "Backups are off, so newer records will be gone for good. The store may \
                        still have older ones: `corelog topic history` shows until when.";
            return vec![text.to_owned()];
        }
        Backup::Follows => {
            return vec!["The backup keeps no history: they will be gone for good.".to_owned()];
        }
        Backup::Kept { keep_ms } => keep_ms,
    };
    let unknown = || "the time in remote.log.backup.keep.ms, which may be 0".to_owned();
    let time = keep_ms.map_or_else(unknown, duration);
    match count.saved.filter(|_| count.records > 0) {
        None => vec![format!("The backup keeps those that it has saved for {time}.")],
        Some(saved) if saved >= count.records => {
            vec![format!("The backup has them all, and keeps them for {time}.")]
        }
        Some(0) => vec!["The backup has not saved any of them yet: they may be lost.".to_owned()],
        Some(saved) => vec![
            format!("The backup has {saved} of them, and keeps those for {time}."),
            format!("It has not saved the other {} yet: those may be lost.", count.records - saved),
        ],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(records: i64, precision: Precision, saved: Option<i64>) -> Count {
        Count { records, precision, total: 10, saved, ..Count::default() }
    }

    #[test]
    fn the_loss_is_told_with_its_precision() {
        let offline = Count { uncounted_partitions: 2, ..count(10, Precision::Exact, None) };
        for (cut, count, expected) in [
            (Cut::Topic, offline, "`t` with all 10 records, and its groups' offsets. That leaves"),
            (Cut::Topic, count(10, Precision::AtMost, None), "with up to 10 records"),
            (
                Cut::Losses(&[Loss::Age(12), Loss::Size(2_048)]),
                count(4, Precision::About, None),
                "than 12 ms, and the records beyond 2.0 KiB of a partition: at present about 4 of",
            ),
            (
                Cut::Losses(&[Loss::Age(3_600_000)]),
                count(0, Precision::About, None),
                "older than 1 h: at present 0 of 10 records.",
            ),
        ] {
            let text = loss("`t`", cut, &count).join(" ");
            assert!(text.contains(expected), "{text}");
        }
    }

    #[test]
    fn the_holding_topics_of_a_target_are_named() {
        assert_eq!(senders(&[]), None);
        for (names, expected) in [
            (&["a"][..], "of the holding topic `a`,"),
            (&["a", "b"], "2 holding topics, such as `a`,"),
        ] {
            assert!(senders(names).is_some_and(|text| text.contains(expected)), "{names:?}");
        }
    }

    #[test]
    fn unsaved_records_are_not_promised() {
        for (saved, expected) in [
            (Some(4), "has them all, and keeps them for 3 d."),
            (Some(3), "has 3 of them, and keeps those for 3 d. It has not saved the other 1 yet"),
            (Some(0), "has not saved any"),
            (None, "keeps those that it has saved for 3 d."),
        ] {
            let kept = Backup::Kept { keep_ms: Some(259_200_000) };
            let text = backup(kept, &count(4, Precision::Exact, saved)).join(" ");
            assert!(text.contains(expected), "{text}");
        }
    }
}
