//! What a group's configs, the broker's dynamic configs and the feature level make of the settings.

use super::{Backoff, OffsetReset, ShareGroupConfig, ShareSettings};
use crate::metadata::image::{Image, SHARE_VERSION};
use crate::metadata::record::{ConfigRecord, ConfigResource, Record};

/// The config of group `g`. Each entry is `RESOURCE NAME=VALUE`; `*` is all brokers.
fn config(level: i16, entries: &[&str]) -> ShareGroupConfig {
    let mut image = Image::default();
    image.replay(&Record::FeatureLevel { name: SHARE_VERSION.into(), level }).unwrap();
    for entry in entries {
        let (of, pair) = entry.split_once(' ').unwrap();
        let (name, value) = pair.split_once('=').unwrap();
        let record = ConfigRecord {
            resource: if of == "g" { ConfigResource::Group } else { ConfigResource::Broker },
            resource_name: of.replace('*', ""),
            name: name.to_owned(),
            value: Some(value.to_owned()),
        };
        image.replay(&Record::Config(record)).unwrap();
    }
    ShareSettings::default().of(&image, "g")
}

#[test]
fn a_groups_configs_count_within_the_brokers_bounds() {
    type Change = fn(&mut ShareGroupConfig);
    let cases: [(&[&str], Change); 10] = [
        (&["g share.record.lock.duration.ms= 2000"], |it| it.lock_ms = 2_000),
        (&["g share.delivery.count.limit=26"], |it| it.delivery_limit = 25),
        (&["g share.partition.max.record.locks=1"], |it| it.max_record_locks = 100),
        (&["g share.auto.offset.reset=earliest"], |it| it.offset_reset = OffsetReset::Earliest),
        (&[], |it| it.is_read_committed = true),
        (&["g share.isolation.level=read_committed"], |it| it.is_read_committed = true),
        (&["g share.isolation.level=read_uncommitted"], |it| it.is_read_committed = false),
        (&["g share.renew.acknowledge.enable=FALSE"], |it| it.allows_renew = false),
        (
            &["* group.share.assignment.interval.ms=1", "1 group.share.assignment.interval.ms=2"],
            |it| it.assignment_interval_ms = 2,
        ),
        (&["1 group.share.assignment.interval.ms=2", "g share.assignment.interval.ms=3"], |it| {
            it.assignment_interval_ms = 3;
        }),
    ];
    for (entries, change) in cases {
        let mut expected = ShareGroupConfig::default();
        change(&mut expected);
        assert_eq!(config(2, entries), expected, "{entries:?}");
    }
}

#[test]
fn a_backoff_doubles_up_to_a_maximum_that_is_never_below_the_first_pause() {
    let first = "g share.delivery.backoff.ms=1000";
    // The entries; then the pauses after 1, 2 and 1,000 deliveries.
    let cases: [(&[&str], _); 6] = [
        (&["g share.delivery.backoff.max.ms=5"], None),
        (&["g share.delivery.backoff.ms=0"], None),
        (&[first], Some([1_000, 2_000, 300_000])),
        (&[first, "g share.delivery.backoff.max.ms=1500"], Some([1_000, 1_500, 1_500])),
        (&[first, "g share.delivery.backoff.max.ms=0"], Some([1_000; 3])),
        (&["g share.delivery.backoff.ms=2147483647"], Some([2_147_483_647; 3])),
    ];
    for (entries, expected) in cases {
        let pauses = |backoff: Backoff| [1, 2, 1_000].map(|count| backoff.pause_ms(count));
        assert_eq!(config(2, entries).backoff.map(pauses), expected, "{entries:?}");
    }
}

#[test]
fn dead_letters_need_level_two_and_follow_dynamic_configs() {
    let named = "g errors.deadletterqueue.topic.name=failed";
    // The level and the entries; then whether the name has the prefix, and the topic is created.
    let cases: [(i16, &[&str], _); 5] = [
        (1, &[named], None),
        (2, &["g errors.deadletterqueue.topic.name="], None),
        (2, &[named], Some((false, false))),
        (2, &[named, "* errors.deadletterqueue.topic.name.prefix="], Some((true, false))),
        (
            2,
            &[named, "1 errors.deadletterqueue.auto.create.topics.enable=true"],
            Some((false, true)),
        ),
    ];
    for (level, entries, expected) in cases {
        let found = config(level, entries).dead_letters;
        let found = found.map(|it| (it.topic.starts_with(&*it.prefix), it.creates_topic));
        assert_eq!(found, expected, "{entries:?}");
    }
}
