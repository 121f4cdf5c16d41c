//! Each fixed limit of groups is reported when it refuses a request.

use super::consumer::Consumer;
use super::*;
use crate::group::pattern::{MAX_PATTERN, Pattern};
use crate::group::request::ConsumerHeartbeat;

#[test]
fn every_way_to_create_a_group_reports_the_limit() {
    let mut world = World::with(GroupSettings { max_groups: 0, ..GroupSettings::default() });
    let joining = world.join(&Member::new("a"));
    let errors = [
        world.joined(joining).err().map(|refused| refused.error),
        world.beat(Consumer::new("a").joining(&["t"])).err().map(|refused| refused.error),
        world.commit(commit("t", 0, 1)).err(),
    ];
    assert_eq!(errors, [Some(GroupError::CoordinatorNotAvailable); 3]);
    assert_eq!(world.limits, [const { Limit::Groups(0) }; 3]);
}

#[test]
fn oversized_subscriptions_report_their_limit() {
    let mut world = World::prompt();
    world.enters(&mut Consumer::new("a"), &["t"]);
    let regex = Some(Pattern::new(&"a".repeat(MAX_PATTERN + 1)));
    let refused = world.beat(ConsumerHeartbeat { regex, ..Consumer::new("b").joining(&[]) });
    assert_eq!(refused.map_err(|refused| refused.error), Err(GroupError::InvalidRegex));
    let classic = Member::new("c").with(|join| {
        join.knows.member_id_required = false;
        join.protocols[0].metadata = vec![0; (1 << 20) + 1].into();
    });
    let joining = world.join(&classic);
    assert!(world.joined(joining).is_err());
    let expected = [Limit::Patterns(GROUP.into()), Limit::Subscription(GROUP.into(), 1 << 20)];
    assert_eq!(world.limits, expected);
}
