//! Values at the edge of Kafka's bounds, and the values that the broker uses for them.

use super::super::batch_limit::BatchLimit;
use super::super::broker::Config;
use super::super::topic::TopicConfig;
use super::{loaded, map, properties, refused, toml};

fn retention_ms(config: &Config) -> Option<u64> {
    TopicConfig::restore(config, &map(&[])).0.retention.ms
}

#[test]
fn values_that_kafka_accepts_are_accepted() {
    type Holds = fn(&Config) -> bool;
    let table: [(&str, Holds); 13] = [
        ("log.retention.ms=-2", |c| retention_ms(c).is_none()),
        ("log.retention.minutes=-60", |c| retention_ms(c).is_none()),
        ("log.retention.hours=-2147483648", |c| retention_ms(c).is_none()),
        ("connections.max.idle.ms=-5", |c| c.connections.idle_ms.is_none()),
        ("max.connection.creation.rate=0", |c| c.connections.per_second == Some(1)),
        ("log.cleaner.io.buffer.size=0", |c| c.topics.cleaner.piece_bytes == 4096),
        ("replica.alter.log.dirs.io.max.bytes.per.second=0", |c| c.move_bytes_per_second.is_some()),
        ("offsets.topic.segment.bytes=1", |c| c.groups.topic.segment_bytes == 1 << 20),
        ("transaction.state.log.segment.bytes=1", |c| {
            c.transactions.topic.segment_bytes == 1 << 20
        }),
        ("group.initial.rebalance.delay.ms=-9", |c| c.groups.coordinator.initial_delay_ms == 0),
        ("group.min.session.timeout.ms=-1", |c| c.groups.coordinator.min_session_ms == -1),
        ("metadata.max.retention.ms=-2", |c| c.metadata_log.retention.ms.is_none()),
        ("metadata.max.retention.bytes=-2", |c| c.metadata_log.retention.bytes.is_none()),
    ];
    for (line, holds) in table {
        assert!(holds(&properties(line).config), "{line}");
    }
    for line in ["log.retention.ms=0", "log.retention.hours=-2147483649"] {
        let said = refused(loaded((Some(("s.properties", line)), &[], &[])));
        assert!(said.contains("must be at least 1"), "{said}");
    }
}

#[test]
fn a_batch_size_beyond_the_broker_is_accepted_with_the_setting_to_raise() {
    for (more, expected) in [
        ("", "107374180 bytes; for more, raise memory.per.core or memory.share.requests"),
        ("journal.direct.bytes=1GiB", "8380416 bytes; for more, raise journal.file.bytes"),
        (
            "journal.direct.bytes=1GiB\njournal.file.bytes=1GiB\nmemory.share.dirty=10",
            "53687090 bytes; for more, raise memory.per.core or memory.share.dirty",
        ),
    ] {
        let found = properties(&format!("message.max.bytes=2147483647\n{more}"));
        let [notice] = found.notices.as_slice() else { panic!("{:?}", found.notices) };
        assert!(notice.why.ends_with(expected), "{notice}");
    }
    assert_eq!(properties("message.max.bytes=100MiB").notices, []);
    let largest = |name| map(&[(name, "2147483647")]);
    toml("").with_dynamic(&largest("message.max.bytes"), &map(&[])).unwrap();
    TopicConfig::validate(&toml(""), &largest("max.message.bytes")).unwrap();
}

#[test]
fn default_journals_shrink_with_many_shards_and_lower_no_limit() {
    // Shards, a setting; the size of a file in MiB, and that of shard 0 if it differs.
    for (shards, setting, file, unscaled) in [
        (2, "", 32, None),
        (16, "", 32, None),
        (24, "", 21, Some(32)),
        (64, "", 8, Some(32)),
        (128, "", 8, Some(32)),
        (128, "journal.file.bytes=32MiB", 32, None),
        (128, "journal.file.bytes=4MiB", 4, None),
        (128, "journal.files=2", 32, None),
        (128, "journal.direct.bytes=4MiB", 32, None),
    ] {
        let of = |shards| properties(&format!("shards.per.core={shards}\n{setting}")).config;
        let (few, many) = (of(1), of(shards));
        let found = (many.journal.file_bytes, many.journal.unscaled_file_bytes);
        assert_eq!(found, (file << 20, unscaled.map(|mib: u64| mib << 20)), "{shards} {setting}");
        assert_eq!(
            BatchLimit::of(many.memory, many.journal),
            BatchLimit::of(few.memory, few.journal)
        );
    }
}
