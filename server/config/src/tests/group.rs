//! A group's own settings: what is refused, and how they are shown.

use corelog_coordinator::group::GroupSettings;

use super::super::describe::describe_group;
use super::super::group::{accepts, validate};
use super::super::rows::group_settings::INTERNAL;
use super::super::table;
use super::{loaded, map, properties, refused, toml};

#[test]
fn what_a_group_may_not_set() {
    let table: [(&[(&str, &str)], &str); 8] = [
        (
            &[("consumer.session.timeout", "1")],
            "Unknown group config name: consumer.session.timeout; describe the group for a list",
        ),
        (
            &[("retention.ms", "1")],
            "Unknown group config name: retention.ms; describe the group for a list",
        ),
        (
            &[("consumer.session.timeout.ms", "long")],
            "Invalid value long for configuration consumer.session.timeout.ms: not a number of \
             type INT",
        ),
        (
            &[("consumer.session.timeout.ms", "0")],
            "Invalid value 0 for configuration consumer.session.timeout.ms: must be at least 1ms",
        ),
        (
            &[("consumer.session.timeout.ms", "44999")],
            "Invalid value 44999 for configuration consumer.session.timeout.ms: must be from \
             45000 to 60000, the broker's bounds (group.consumer.min.* and group.consumer.max.*)",
        ),
        (
            &[("consumer.heartbeat.interval.ms", "15001")],
            "Invalid value 15001 for configuration consumer.heartbeat.interval.ms: must be from \
             5000 to 15000, the broker's bounds (group.consumer.min.* and group.consumer.max.*)",
        ),
        (
            &[("consumer.assignment.interval.ms", "15001")],
            "Invalid value 15001 for configuration consumer.assignment.interval.ms: must be from 0 \
             to 15000, the broker's bounds (group.consumer.min.* and group.consumer.max.*)",
        ),
        (
            &[("consumer.session.timeout.ms", "-1")],
            "Invalid value -1 for configuration consumer.session.timeout.ms: must be at least 1ms",
        ),
    ];
    for (overrides, expected) in table {
        let error = validate(&toml(""), &map(overrides)).expect_err(expected);
        assert_eq!(error.to_string(), expected);
    }
}

#[test]
fn members_are_heard_of_before_they_count_as_gone() {
    let config = properties(
        "group.consumer.min.session.timeout.ms=1000\ngroup.consumer.session.timeout.ms=6000",
    );
    let table: [(&[(&str, &str)], bool); 6] = [
        (&[], true),
        (&[("consumer.session.timeout.ms", "5001")], true),
        (&[("consumer.session.timeout.ms", "5000")], false),
        (&[("consumer.heartbeat.interval.ms", "6000")], false),
        (
            &[("consumer.heartbeat.interval.ms", "6000"), ("consumer.session.timeout.ms", "6001")],
            true,
        ),
        (
            &[("consumer.heartbeat.interval.ms", "6001"), ("consumer.session.timeout.ms", "6001")],
            false,
        ),
    ];
    for (overrides, fine) in table {
        assert_eq!(validate(&config.config, &map(overrides)).is_ok(), fine, "{overrides:?}");
    }
}

#[test]
fn a_groups_settings_are_shown_with_where_they_come_from() {
    let shown = |file: &str, overrides: &[(&str, &str)]| -> Vec<String> {
        let entries = describe_group(&properties(file).config, &map(overrides));
        assert_eq!(entries.len(), table::group().count() - INTERNAL.len());
        assert!(entries.is_sorted_by_key(|entry| entry.name.clone()));
        let text = |entry: &super::super::describe::ConfigEntry| {
            let synonyms = entry.synonyms.iter();
            let synonyms = synonyms.map(|s| format!("{}/{}", s.name, s.source as i8));
            let value = entry.value.as_deref().unwrap_or("null");
            format!("{value} {} {}", entry.source as i8, synonyms.collect::<Vec<_>>().join(" "))
        };
        let sessions = entries.iter().filter(|entry| entry.name == "consumer.session.timeout.ms");
        sessions.map(text).collect()
    };
    let broker = "group.consumer.session.timeout.ms";
    let file = "group.consumer.session.timeout.ms=50s";
    assert_eq!(shown("", &[]), [format!("45000 5 {broker}/5")]);
    assert_eq!(shown(file, &[]), [format!("50000 4 {broker}/4 {broker}/5")]);
    let own = [("consumer.session.timeout.ms", "60000")];
    let expected = format!("60000 8 consumer.session.timeout.ms/8 {broker}/4 {broker}/5");
    assert_eq!(shown(file, &own), [expected]);
}

#[test]
fn a_setting_that_the_broker_lacks_lists_its_own_default() {
    let (reset, topic) = ("share.auto.offset.reset", "errors.deadletterqueue.topic.name");
    let entries = describe_group(&properties("").config, &map(&[(reset, "earliest")]));
    for (name, expected) in [(reset, &[("earliest", 8), ("latest", 5)][..]), (topic, &[("", 5)])] {
        let synonyms = &entries.iter().find(|entry| entry.name == name).unwrap().synonyms;
        let found = synonyms.iter().map(|one| (one.value.as_deref().unwrap(), one.source as i8));
        assert_eq!(Vec::from_iter(found), expected);
    }
}

#[test]
fn one_value_alone_is_judged_by_its_own_bounds() {
    let table = [
        ("consumer.session.timeout.ms", "45000", true),
        ("consumer.session.timeout.ms", "44999", false),
        ("consumer.heartbeat.interval.ms", "15000", true),
        ("consumer.heartbeat.interval.ms", "x", false),
        ("share.session.timeout.ms", "45000", true),
        ("share.record.lock.duration.ms", "1000", true),
        ("share.record.lock.duration.ms", "60001", false),
        ("share.delivery.count.limit", "25", true),
        ("share.delivery.count.limit", "26", false),
        ("share.delivery.backoff.ms", "0", true),
        ("share.delivery.backoff.ms", "-1", false),
        ("share.delivery.backoff.max.ms", "86400000", true),
        ("share.partition.max.record.locks", "4001", false),
        ("share.auto.offset.reset", "by_duration:PT1H", true),
        ("share.auto.offset.reset", "none", false),
        ("share.isolation.level", "READ_COMMITTED", false),
        ("errors.deadletterqueue.topic.name", "", true),
        ("errors.deadletterqueue.topic.name", "__consumer_offsets", false),
        ("streams.num.standby.replicas", "3", false),
        ("streams.task.offset.interval.ms", "14999", false),
        ("streams.assignor.name", "range", false),
        ("streams.rack.aware.assignment.tags", "zone, rack", true),
        ("streams.rack.aware.assignment.tags", "zone, zone", false),
    ];
    for (name, text, fine) in table {
        assert_eq!(accepts(&toml(""), name, text), fine, "{name}={text}");
    }
}

#[test]
fn the_table_and_the_engine_have_the_same_defaults_for_share_and_streams_groups() {
    let (mut read, engine) = (toml("").groups.coordinator, GroupSettings::default());
    assert_eq!((read.share.state.replication_factor, read.share.state.min_isr), (1, 1));
    (read.share.state.replication_factor, read.share.state.min_isr) = (3, 2);
    assert_eq!((read.share, read.streams), (engine.share, engine.streams));
}

#[test]
fn settings_of_share_and_streams_groups_must_keep_their_bounds() {
    let table = [
        ("group.share.max.share.sessions=199", "group.share.max.size is 200, more than"),
        ("group.share.record.lock.duration.ms=2m", "is 120000, more than group.share.max.record"),
        ("group.streams.num.standby.replicas=3", "more than group.streams.max.standby.replicas"),
        (
            "group.share.min.session.timeout.ms=1s\ngroup.share.session.timeout.ms=5s",
            "is 5000, not less than group.share.session.timeout.ms (5000)",
        ),
    ];
    for (text, expected) in table {
        let said = refused(loaded((Some(("s.properties", text)), &[], &[])));
        assert!(said.contains(expected), "{said}");
    }
}
