//! Kafka's `range` assignor, which the leader of a classic group runs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use corelog_coordinator::group::embedded::Named;

/// A member as the leader sees it.
#[derive(Debug)]
pub(super) struct Subscriber<'a> {
    pub(super) member_id: &'a str,
    pub(super) instance_id: Option<&'a str>,
    pub(super) topics: BTreeSet<Arc<str>>,
}

/// The partitions of each subscriber, in the subscribers' order. `counts` has the number of
/// partitions of each topic that exists.
pub(super) fn range(
    subscribers: &[Subscriber<'_>],
    counts: &BTreeMap<Arc<str>, i32>,
) -> Vec<Named> {
    // Static members come first, by a name that survives their restarts.
    let mut order = Vec::from_iter(0..subscribers.len());
    order.sort_by_key(|&index| {
        let subscriber = &subscribers[index];
        (subscriber.instance_id.is_none(), subscriber.instance_id, subscriber.member_id)
    });
    let mut assignments = vec![Named::new(); subscribers.len()];
    for (topic, &count) in counts {
        let subscribes = |index: &&usize| subscribers[**index].topics.contains(topic);
        let takers = Vec::from_iter(order.iter().filter(subscribes));
        let mut partitions = 0..count;
        for (rank, &&index) in takers.iter().enumerate() {
            let share = partitions.len().div_ceil(takers.len() - rank);
            if share > 0 {
                let taken = partitions.by_ref().take(share).collect();
                assignments[index].insert(Arc::clone(topic), taken);
            }
        }
    }
    assignments
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_topic_is_cut_into_ranges_in_the_order_of_the_members() {
        let counts = BTreeMap::from([("a".into(), 5), ("b".into(), 1)]);
        for (members, expected) in [
            (&[("m", None, "a b gone")][..], r#"[{"a": {0, 1, 2, 3, 4}, "b": {0}}]"#),
            (
                &[("n", None, "a b"), ("m", None, "a b")],
                r#"[{"a": {3, 4}}, {"a": {0, 1, 2}, "b": {0}}]"#,
            ),
            (
                &[("m", None, "a"), ("n", None, "a b"), ("o", Some("static"), "a")],
                r#"[{"a": {2, 3}}, {"a": {4}, "b": {0}}, {"a": {0, 1}}]"#,
            ),
            (&[("m", None, "gone")], "[{}]"),
        ] {
            let subscribers = members.iter().map(|&(member_id, instance_id, topics)| {
                let topics = topics.split(' ').map(Arc::from).collect();
                Subscriber { member_id, instance_id, topics }
            });
            assert_eq!(format!("{:?}", range(&Vec::from_iter(subscribers), &counts)), expected);
        }
    }
}
