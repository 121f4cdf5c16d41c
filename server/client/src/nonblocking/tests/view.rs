//! When metadata are used again, and when other brokers are asked.

use std::time::Duration;

use tokio::time::Instant;

use super::mock::metadata;
use crate::nonblocking::view::{MAX_AGE, View};

fn view(now: Instant) -> View {
    let mut view = View::default();
    view.learn("t", metadata(&[(1, 5)]), false, now).expect("a topic");
    view
}

#[test]
fn one_caller_refreshes_an_expired_topic_and_all_refresh_an_old_or_doubted_one() {
    let start = Instant::now();
    for (age, is_doubted, expected) in [
        (MAX_AGE / 2, false, [true, true]),
        (MAX_AGE, false, [false, true]),
        (2 * MAX_AGE, false, [false, false]),
        (Duration::ZERO, true, [false, false]),
    ] {
        let mut view = view(start);
        if is_doubted {
            view.doubt("t");
        }
        assert_eq!([(); 2].map(|()| view.cached("t", start + age).is_some()), expected, "{age:?}");
    }
}

#[test]
fn other_brokers_are_asked_if_this_node_does_not_explain_a_failure() {
    let start = Instant::now();
    // The leader afterwards, and how many others are to be asked.
    for (is_doubted, is_reader, ms, told, expected) in [
        (false, false, 60_000, (1, 5), (1, 0)),
        (true, false, 1_000, (2, 6), (2, 0)),
        (true, false, 1_000, (1, 5), (1, 3)),
        (true, false, 1_000, (2, 4), (1, 3)),
        (true, false, 10, (1, 5), (1, 0)),
        (false, true, 1_000, (1, 5), (1, 0)),
        (false, true, 10_000, (1, 5), (1, 3)),
    ] {
        let mut view = view(start);
        if is_doubted {
            view.doubt("t");
        }
        let now = start + Duration::from_millis(ms);
        let (topic, others) = view.learn("t", metadata(&[told]), is_reader, now).expect("a topic");
        let found = (topic.leader(0).expect("a leader"), others.len());
        assert_eq!(found, expected, "{is_doubted} {is_reader} {ms} {told:?}");
    }
}

#[test]
fn only_a_later_epoch_is_taken_from_another_broker() {
    for (told, expected) in [((2, 4), 1), ((2, 5), 1), ((2, 6), 2)] {
        let (mut view, now) = (view(Instant::now()), Instant::now() + MAX_AGE);
        view.doubt("t");
        view.learn("t", metadata(&[(1, 5)]), false, now).expect("a topic");
        assert_eq!(view.merge("t", metadata(&[told])), expected == 2);
        assert_eq!(view.cached("t", now), None, "nobody uses the topic during the round");
        view.cross_checked("t", now);
        assert_eq!(view.cached("t", now).expect("cached").partitions[0].leader, Some(expected));
    }
}
