//! Log lines about leaders.

use corelog_core::id::TopicPartition;
use corelog_core::io::notice::replica::ReplicaNotice;
use corelog_core::metadata::Image;
use corelog_core::metadata::record::BrokerId;

use crate::refusal::Refusal;
use crate::severity::Severity;

const CHECK_FOLLOWERS: &str = "check the followers' logs, disks and network";

pub(super) fn words(image: &Image, notice: &ReplicaNotice) -> (Severity, Refusal) {
    let (severity, what, remedy) = match notice {
        ReplicaNotice::IsrShrunk { partition, removed, isr, .. }
            if removed.iter().all(|id| image.sidelined() == Some(*id)) =>
        {
            let (name, isr, removed) = (name(image, *partition), list(isr), list(removed));
            let what = format!("the ISR of {name} shrank to {isr}: {removed} is sidelined as slow");
            (Severity::Info, what, "see `corelog cluster status`")
        }
        ReplicaNotice::IsrShrunk { partition, removed, isr, min_isr } => {
            let mut what = format!(
                "the ISR of {} shrank to {}: {} lagged for more than replica.lag.time.max.ms",
                name(image, *partition),
                list(isr),
                list(removed),
            );
            if isr.len() < usize::from(*min_isr) {
                what += &format!("; below min.insync.replicas={min_isr}, acks=all is refused");
            }
            (Severity::Warn, what, CHECK_FOLLOWERS)
        }
        ReplicaNotice::IsrExpanded { partition, added, isr } => {
            let (name, isr) = (name(image, *partition), list(isr));
            let what = format!("the ISR of {name} expanded to {isr}: broker {} caught up", added.0);
            (Severity::Info, what, "no action is needed")
        }
        ReplicaNotice::IsrChangeFailed { partition, error } => {
            let name = name(image, *partition);
            let what = format!("the controller refused an ISR change of {name} with {error:?}");
            (Severity::Info, what, "if this repeats, check the controller's log")
        }
        ReplicaNotice::MoreIsrChanges { shrinks, expansions, failures } => {
            let what = format!(
                "{shrinks} more ISR shrinks, {expansions} expansions and {failures} refused \
                 changes were not logged"
            );
            match shrinks {
                0 => (Severity::Info, what, "no action is needed"),
                _ => (Severity::Warn, what, CHECK_FOLLOWERS),
            }
        }
    };
    (severity, Refusal::new(what, remedy))
}

fn name(image: &Image, TopicPartition { topic, index }: TopicPartition) -> String {
    match image.topic_by_id(topic) {
        Some(found) => format!("{}-{}", found.name, index.0),
        None => format!("{topic}-{}", index.0),
    }
}

fn list(brokers: &[BrokerId]) -> String {
    format!("{:?}", brokers.iter().map(|broker| broker.0).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shrink_names_the_followers_and_says_when_produces_are_refused() {
        for (min_isr, is_refused) in [(1, false), (2, true)] {
            let (removed, isr) = (vec![BrokerId(2), BrokerId(3)], vec![BrokerId(1)]);
            let partition = TopicPartition::METADATA;
            let notice = ReplicaNotice::IsrShrunk { partition, removed, isr, min_isr };
            let (severity, Refusal { what, .. }) = words(&Image::default(), &notice);
            assert_eq!(severity, Severity::Warn);
            assert!(what.contains("shrank to [1]: [2, 3] lagged"), "{what}");
            assert_eq!(what.contains("acks=all is refused"), is_refused, "{what}");
        }
    }
}
