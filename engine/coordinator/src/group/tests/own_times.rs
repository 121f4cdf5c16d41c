//! Consumer groups with times of their own.

use super::consumer::{Consumer, SESSION};
use super::*;
use crate::group::name::partition_of;
use crate::group::request::GroupState;
use crate::group::settings::{
    ASSIGNMENT_INTERVAL_CONFIG, ConsumerSettings, HEARTBEAT_CONFIG, SESSION_CONFIG,
};

#[test]
fn a_groups_own_times_count_within_the_brokers_bounds() {
    let table = [
        // The config, its value, then session, heartbeat and interval.
        (SESSION_CONFIG, "50000", (50_000, 5_000, 0)),
        (SESSION_CONFIG, " 50000 ", (50_000, 5_000, 0)),
        (SESSION_CONFIG, "10", (45_000, 5_000, 0)),
        (SESSION_CONFIG, "60001", (60_000, 5_000, 0)),
        (HEARTBEAT_CONFIG, "6000", (45_000, 6_000, 0)),
        (HEARTBEAT_CONFIG, "1", (45_000, 5_000, 0)),
        (HEARTBEAT_CONFIG, "2147483647", (45_000, 15_000, 0)),
        (ASSIGNMENT_INTERVAL_CONFIG, "77", (45_000, 5_000, 77)),
        (ASSIGNMENT_INTERVAL_CONFIG, "-1", (45_000, 5_000, 0)),
        (ASSIGNMENT_INTERVAL_CONFIG, "15001", (45_000, 5_000, 15_000)),
        // What an older or newer program may have let pass.
        (SESSION_CONFIG, "long", (45_000, 5_000, 0)),
        ("consumer.something.else", "1", (45_000, 5_000, 0)),
    ];
    for (name, value, expected) in table {
        let mut world = World::prompt();
        world.topics.configure(GROUP, name, Some(value));
        let times = world.settings.consumer.times(world.topics.image().group_configs(GROUP));
        let found = (times.session_ms, times.heartbeat_ms, times.assignment_interval_ms);
        assert_eq!(found, expected, "{name}={value}");
    }
}

#[test]
fn members_are_told_and_timed_by_their_groups_own_times() {
    let mut world = World::prompt();
    world.topics.create("t", 1);
    let mut a = Consumer::new("a");
    assert_eq!(world.enters(&mut a, &["t"]).interval_ms, 5_000);
    world.topics.configure(GROUP, HEARTBEAT_CONFIG, Some("15000"));
    world.topics.configure(GROUP, SESSION_CONFIG, Some("60000"));
    assert_eq!(world.stays(&mut a).interval_ms, 15_000);
    world.pass(SESSION);
    assert_eq!(world.state(), GroupState::Stable, "it may be silent for longer now");
    world.pass(60_000 - SESSION);
    assert_eq!(world.state(), GroupState::Empty);

    world.enters(&mut a, &["t"]);
    world.topics.configure(GROUP, HEARTBEAT_CONFIG, None);
    world.topics.configure(GROUP, SESSION_CONFIG, None);
    assert_eq!(world.stays(&mut a).interval_ms, 5_000);
    world.pass(SESSION);
    assert_eq!(world.state(), GroupState::Empty);
}

#[test]
fn few_members_are_heard_of_more_often() {
    let settings = ConsumerSettings { quick_heartbeat_ms: 250, ..ConsumerSettings::default() };
    for (members, expected) in [(1, 250), (10, 250), (49, 1_225), (50, 5_000), (10_000, 5_000)] {
        assert_eq!(settings.heartbeat_ms(None, members), expected, "{members}");
    }
    let mut world = World::prompt();
    world.settings.consumer.quick_heartbeat_ms = 250;
    let mut world = World::with(world.settings);
    world.topics.create("t", 1);
    let mut a = Consumer::new("a");
    assert_eq!(world.enters(&mut a, &["t"]).interval_ms, 250);
    world.topics.configure(GROUP, HEARTBEAT_CONFIG, Some("5000"));
    assert_eq!(world.stays(&mut a).interval_ms, 5_000, "as its group says");
}

/// A coordinator with the broker's quick interval, and a topic `t` of two partitions.
fn quick() -> World {
    let mut settings = World::prompt().settings;
    settings.consumer.quick_heartbeat_ms = 250;
    let mut world = World::with(settings);
    world.topics.create("t", 2);
    world
}

fn member_of(group: &str, id: &str) -> Consumer {
    let mut member = Consumer::new(id);
    member.beat.group = group.into();
    member
}

#[test]
fn classic_members_slow_nobody_down() {
    let mut world = quick();
    let classic = |number: u8| Member::new("c").with(|join| join.fresh = [number; 16]);
    world.stable(&mut Vec::from_iter((0..200).map(classic)));
    for number in 0..10 {
        let mut member = member_of("new", &number.to_string());
        assert_eq!(world.enters(&mut member, &["none"]).interval_ms, 250);
    }
}

#[test]
fn only_few_members_that_wait_for_their_parts_are_quick() {
    let mut world = quick();
    let told = Vec::from_iter((0..60).map(|number| {
        let group = number.to_string();
        world.enters(&mut member_of(&group, "a"), &["t"]);
        world.enters(&mut member_of(&group, "b"), &["t"]).interval_ms
    }));
    assert_eq!([told[9], told[19], told[49], told[59]], [250, 500, 5_000, 5_000]);
}

#[test]
fn members_count_from_a_restart_on() {
    let mut world = quick();
    let mut all = Vec::from_iter((0..50).map(|number| member_of(&number.to_string(), "a")));
    all.iter_mut().for_each(|member| _ = world.enters(member, &["t"]));
    world.restart();
    assert_eq!(world.stays(&mut all[0]).interval_ms, 5_000);
}

#[test]
fn ten_thousand_settled_members_send_no_more_heartbeats_than_is_configured() {
    for coordinators in [1, 50] {
        let mut worlds = Vec::from_iter((0..coordinators).map(|_| quick()));
        let mut members = Vec::from_iter((0..10_000).map(|number| {
            let group = format!("group-{}", number / 10);
            (partition_of(&group, coordinators) as usize, member_of(&group, &number.to_string()))
        }));
        members.iter_mut().for_each(|(at, member)| _ = worlds[*at].enters(member, &["t"]));
        let mut an_hour = 0;
        // The first member of each group gives up a partition, and another one takes it.
        for _ in 0..3 {
            let told = members.iter_mut().map(|(at, member)| worlds[*at].tells(member).interval_ms);
            an_hour = told.map(|ms| 3_600_000 / ms).sum();
        }
        assert_eq!(an_hour, 10_000 * (3_600_000 / 5_000), "on {coordinators}");
    }
}

#[test]
fn a_member_that_waits_for_its_part_is_quick_beside_settled_groups() {
    let mut world = quick();
    for number in 0..200 {
        world.enters(&mut member_of(&number.to_string(), "other"), &["t"]);
    }
    assert_eq!(world.enters(&mut Consumer::new("a"), &["t"]).interval_ms, 5_000);
    assert_eq!(world.enters(&mut Consumer::new("b"), &["t"]).interval_ms, 250);
}

#[test]
fn a_group_waits_as_long_between_two_assignments_as_the_strongest_config_says() {
    for (own, brokers, quick_heartbeat_ms) in [
        (Some("2000"), &[][..], 5_000),
        (Some("2000"), &[("1", "9")], 250),
        (None, &[("", "2000"), ("2", "9")], 5_000),
        (None, &[("", "9"), ("1", "2000")], 5_000),
        (None, &[("1", "10000")], 1_000),
    ] {
        let mut settings = World::prompt().settings;
        settings.consumer.quick_heartbeat_ms = quick_heartbeat_ms;
        let mut world = World::with(settings);
        for (broker, ms) in brokers {
            world.topics.configure_broker(broker, "group.consumer.assignment.interval.ms", ms);
        }
        world.topics.create("t", 2);
        world.topics.configure(GROUP, ASSIGNMENT_INTERVAL_CONFIG, own);
        let (mut a, mut b) = (Consumer::new("a"), Consumer::new("b"));
        world.enters(&mut a, &["t"]);
        world.enters(&mut b, &["t"]);
        world.pass(1_999);
        world.stays(&mut b);
        assert_eq!(world.state(), GroupState::Assigning);
        world.pass(1);
        world.stays(&mut b);
        assert_ne!(world.state(), GroupState::Assigning);
    }
}
