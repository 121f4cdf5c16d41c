//! Whether a restarted broker's replicas are back in sync, so that the next broker may stop.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use corelog_core::metadata::Image;
use corelog_core::metadata::image::PartitionState;
use corelog_core::metadata::record::BrokerId;

use crate::report::{Check, Problem, keep_example};

const REMEDY: &str = "wait before you stop another broker; if the number does not fall, \
                      `corelog cluster status` has the reason";

/// The check `replicas`. Once all replicas were in sync it never fails again: a replica that falls
/// behind later may have a failed leader, and a broker must not lose its traffic for that.
#[derive(Default)]
pub(super) struct Rejoin {
    was_in_sync: AtomicBool,
}

impl Rejoin {
    pub(super) fn check(&self, image: &Image, own: BrokerId) -> Option<Problem> {
        if self.was_in_sync.load(Relaxed) {
            return None;
        }
        // A fenced broker's partitions may lack a leader only because of that fence.
        let reason = match image.broker(own).is_some_and(|broker| !broker.is_fenced) {
            true => self.out_of_sync(image, own),
            false => Some("the broker is fenced, so its replicas are not in sync".to_owned()),
        };
        reason.map(|reason| Problem::new(Check::Replicas, reason, REMEDY))
    }

    /// A replica without a leader cannot catch up, and so fails the check only once it has one.
    fn out_of_sync(&self, image: &Image, own: BrokerId) -> Option<String> {
        let (mut count, mut example, mut is_leaderless) = (0_u64, None, false);
        for topic in image.topics() {
            for partition in topic.partitions_from(0) {
                match topic.partition(partition.index).filter(|state| is_missed(state, own)) {
                    Some(state) if state.leader == BrokerId::NONE => is_leaderless = true,
                    Some(_) => {
                        count += 1;
                        keep_example(&mut example, &topic.name, partition.index.0);
                    }
                    None => {}
                }
            }
        }
        self.was_in_sync.fetch_or(count == 0 && !is_leaderless, Relaxed);
        example.map(|example| match count {
            1 => format!("the replica of {example} is not in sync yet"),
            _ => format!("{count} replicas are not in sync yet, {example} among them"),
        })
    }
}

/// As in Kafka, a replica that a reassignment adds is not missed.
fn is_missed(state: &PartitionState<'_>, own: BrokerId) -> bool {
    state.replicas.contains(&own) && !state.isr.contains(&own) && !state.adding.contains(&own)
}

#[cfg(test)]
mod tests {
    use corelog_core::id::{LeaderEpoch, PartitionIndex, TopicId};
    use corelog_core::metadata::image::METADATA_VERSION;
    use corelog_core::metadata::record::{LeaderRecovery, PartitionRecord, Record};

    use super::*;

    const OWN: BrokerId = BrokerId(1);

    /// A partition's leader, replicas, ISR, and the replicas that are being added.
    type State = (i32, &'static [i32], &'static [i32], &'static [i32]);

    const BEHIND: State = (2, &[1, 2], &[2], &[]);

    fn image(states: &[State]) -> Image {
        let (mut image, topic) = (Image::default(), TopicId([7; 16]));
        image.replay(&Record::FeatureLevel { name: METADATA_VERSION.into(), level: 30 }).unwrap();
        image.replay(&Record::Topic { name: "t".into(), id: topic }).unwrap();
        let ids = |ids: &[i32]| Vec::from_iter(ids.iter().copied().map(BrokerId));
        for (index, (leader, replicas, isr, adding)) in (0..).zip(states) {
            let partition = PartitionRecord {
                topic,
                index: PartitionIndex(index),
                isr: ids(isr),
                replicas: ids(replicas),
                removing: Vec::new(),
                adding: ids(adding),
                leader: BrokerId(*leader),
                recovery: LeaderRecovery::Recovered,
                leader_epoch: LeaderEpoch(0),
                partition_epoch: 0,
                directories: Vec::new(),
                eligible_leaders: None,
                last_eligible_leaders: None,
            };
            image.replay(&Record::Partition(partition)).unwrap();
        }
        image
    }

    #[test]
    fn only_replicas_that_can_catch_up_and_are_missed_fail_the_check() {
        // The partitions, the reason, and whether the check has passed for good.
        let cases: [(&[State], Option<&str>, bool); 8] = [
            (&[], None, true),
            (&[(2, &[1, 2], &[1, 2], &[])], None, true),
            (&[(1, &[1, 2], &[1], &[])], None, true),
            (&[(-1, &[2, 3], &[2], &[])], None, true),
            (&[(2, &[1, 2], &[2], &[1])], None, true),
            (&[(-1, &[1, 2], &[2], &[])], None, false),
            (&[(1, &[1], &[1], &[]), BEHIND], Some("the replica of t-1 is not in sync yet"), false),
            (&[BEHIND, BEHIND], Some("2 replicas are not in sync yet, t-0 among them"), false),
        ];
        for (states, reason, is_final) in cases {
            let rejoin = Rejoin::default();
            assert_eq!(rejoin.out_of_sync(&image(states), OWN).as_deref(), reason, "{states:?}");
            // This image has no registration, so the broker counts as fenced.
            assert_eq!(rejoin.check(&image(&[BEHIND]), OWN).is_none(), is_final, "{states:?}");
        }
    }
}
