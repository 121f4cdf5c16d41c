//! Tables for the decisions of the sync.

use std::collections::BTreeSet;

use corelog_config::mirror::Mirror;
use corelog_wire::messages::metadata::{MetadataResponse, MetadataResponseTopic};
use corelog_wire::uuid::Uuid;

use super::acls::{self, ALL, ALLOW, Acl, CLUSTER, CLUSTER_ACTION, GROUP, PREFIXED, Scope, TOPIC};
use super::configs::{self, Changes, Described, Local};
use super::offsets::{self, Limits, Obstacle, Position};
use super::topics::{self, Cluster, Writer};
use crate::assignment::MirroredTopic;
use crate::report::{CopyState, PartitionReport};

/// From `NAME=VALUE` pairs, with `!` before those that the resource sets itself.
pub(super) fn described(text: &str) -> Described {
    let mut all = Described::default();
    for (name, value) in text.split_whitespace().filter_map(|pair| pair.split_once('=')) {
        all.own.extend(name.strip_prefix('!').map(str::to_owned));
        all.values.insert(name.trim_start_matches('!').to_owned(), value.to_owned());
    }
    all
}

pub(super) fn shown(changes: &Changes) -> String {
    let pairs = changes.iter().map(|(name, to)| format!("{name}={}", to.as_deref().unwrap_or("-")));
    Vec::from_iter(pairs).join(" ")
}

fn cluster(topics: &[(&str, u8, usize)]) -> Cluster {
    let topics = topics.iter().map(|&(name, id, partitions)| MetadataResponseTopic {
        name: Some(name.into()),
        topic_id: Uuid([id; 16]),
        partitions: vec![Default::default(); partitions],
        ..Default::default()
    });
    let (cluster_id, topics) = (Some("a".into()), topics.collect());
    Cluster::new(MetadataResponse { cluster_id, topics, ..Default::default() })
}

#[test]
fn effective_configs_are_translated_and_the_others_listed() {
    let expand =
        |text: &str| text.replace("MAX", &i64::MAX.to_string()).replace('~', "message.timestamp.");
    for (source, local, changes, omitted) in [
        ("retention.ms=-1 min.insync.replicas=2", "", "retention.ms=-1", ""),
        ("retention.ms=-1", "retention.ms=-1", "", ""),
        ("retention.ms=-3600000", "retention.ms=5", "retention.ms=-1", ""),
        ("retention.bytes=18446744073709551615", "", "retention.bytes=-1", ""),
        ("delete.retention.ms=-1 segment.ms=-1", "", "delete.retention.ms=MAX segment.ms=MAX", ""),
        ("compression.type=none", "", "compression.type=producer", ""),
        ("cleanup.policy=none", "", "cleanup.policy=", ""),
        (
            "cleanup.policy=x retention.ms=5",
            "",
            "retention.bytes=-1 retention.ms=-1",
            "cleanup.policy=x",
        ),
        ("segment.bytes=4294967296", "", "segment.bytes=2147483647", ""),
        ("!segment.bytes=100 retention.ms=5", "", "retention.ms=5", "segment.bytes=100"),
        ("!~difference.max.ms=9", "", "~after.max.ms=9 ~before.max.ms=9", ""),
        (
            "~difference.max.ms=9 ~after.max.ms=1 ~before.max.ms=MAX",
            "",
            "~after.max.ms=1 ~before.max.ms=9",
            "",
        ),
        (
            "min.compaction.lag.ms=9 max.compaction.lag.ms=1",
            "",
            "min.compaction.lag.ms=9",
            "max.compaction.lag.ms=1",
        ),
        ("!remote.storage.enable=true !mirror.name=m", "", "", "remote.storage.enable=true"),
        ("!delivery.target.topic=t !delivery.paused=true", "", "", ""),
        ("!local.retention.ms=5", "", "", "local.retention.ms=5"),
        ("!remote.storage.enable=false", "remote.storage.enable=true", "", ""),
        ("!min.insync.replicas=2", "min.insync.replicas=1", "", ""),
        ("segment.jitter.ms=0", "", "", ""),
        ("segment.jitter.ms=0", "segment.jitter.ms=5", "segment.jitter.ms=0", ""),
    ] {
        let (own, none) = (described(local).values, Described::default());
        let local = Local { topic: "t", own: &own, defaults: &none.values };
        let found = configs::of_topic(&described(&expand(source)), local);
        assert_eq!((shown(&found.0), found.1.join(" ")), (expand(changes), expand(omitted)));
    }
}

#[test]
fn a_copy_overrides_only_what_its_original_sets_or_what_differs() {
    let defaults = described("retention.ms=7 cleanup.policy=compact").values;
    // The source with its default of `retention.ms`, the local overrides, and the changes.
    for (source, default, own, expected) in [
        ("retention.ms=7", "7", "", ""),
        ("retention.ms=7", "7", "retention.ms=7", "retention.ms=-"),
        ("retention.ms=9", "9", "", "retention.ms=9"),
        ("!retention.ms=7", "9", "", "retention.ms=7"),
        ("!retention.ms=7 !mirror.source=a/", "7", "", "retention.ms=7"),
        ("!retention.ms=7 !mirror.source=a/", "9", "", ""),
        ("!retention.ms=7 !mirror.source=a/", "9", "retention.ms=7", ""),
        ("!retention.ms=5 !mirror.source=a/", "9", "", "retention.ms=5"),
        ("cleanup.policy=compact", "7", "", "cleanup.policy=compact"),
    ] {
        let inherited = described(&format!("retention.ms={default}")).values;
        let original = Described { defaults: inherited, ..described(source) };
        let local = Local { topic: "t", own: &described(own).values, defaults: &defaults };
        let (changes, _) = configs::of_topic(&original, local);
        assert_eq!(shown(&changes), expected, "{source}, {default}, {own}");
    }
}

#[test]
fn a_default_counts_only_if_every_broker_has_it() {
    let own = "retention.ms=7 segment.ms=5";
    for (other, expected) in [
        (Some(own), own),
        (Some("retention.ms=1 segment.ms=5"), "segment.ms=5"),
        (Some("retention.ms=7 segment.ms=1"), "retention.ms=7"),
        (None, "segment.ms=5"),
    ] {
        let (own, other) = (described(own).values, other.map(|it| described(it).values));
        let found = configs::shared(own.clone(), [Some(&own), other.as_ref()]);
        assert_eq!(found, described(expected).values, "{other:?}");
    }
}

#[test]
fn a_queue_gets_the_configs_that_it_sets_at_the_source() {
    for (source, local, expected) in [
        ("!share.a=1 share.b=2 !consumer.c=3", "share.a=1 share.b=3", "share.a=1"),
        ("!share.a=1", "!share.a=1", ""),
        ("errors.a=1", "!errors.a=2", "errors.a=-"),
    ] {
        assert_eq!(shown(&configs::of_queue(&described(source), &described(local))), expected);
    }
}

#[test]
fn only_the_original_of_a_copy_is_followed() {
    let source = cluster(&[("new", 1, 2), ("old", 0, 2)]);
    let origin = |id| source.origin(Uuid([id; 16]));
    for (name, origin, partitions, expected) in [
        ("new", origin(1), 1, None),
        ("new", origin(0), 2, None),
        ("old", origin(1), 2, None),
        ("new", origin(2), 2, Some("topic_recreated")),
        ("old", origin(0), 3, Some("topic_recreated")),
        ("old", "b/".to_owned(), 2, Some("other_cluster")),
        ("gone", origin(1), 2, Some("topic_missing")),
    ] {
        let configs = described(&format!("mirror.source={origin}")).values;
        let copy = MirroredTopic { partitions, configs, ..Default::default() };
        let found = source.has_original(name, &copy).err().map(|problem| problem.kind);
        assert_eq!(found.as_deref(), expected, "{name} {origin}");
    }
}

#[test]
fn no_pattern_selects_a_coordinators_topic() {
    let source = cluster(&[("__consumer_offsets", 1, 1), ("__x", 2, 1), ("t", 3, 1), ("u", 4, 0)]);
    let all = Mirror { topics: Some(".*".to_owned()), ..Mirror::default() };
    assert_eq!(source.selected(&all), Ok(vec!["__x", "t"]));
    assert_eq!(source.selected(&Mirror::default()), Ok(vec!["t"]));
}

#[test]
fn a_local_topic_has_one_writer() {
    for (local, expected) in [
        ("mirror.name=m", Writer::ThisMirror),
        ("mirror.name=n", Writer::OtherMirror("n")),
        ("mirror.name= mirror.sealed=m:promoted", Writer::Sealed),
        ("mirror.sealed=n:failed-over", Writer::Clients),
    ] {
        assert_eq!(topics::writer("m", &described(local)), expected);
    }
}

#[test]
fn a_cluster_replicates_copies_unless_told_otherwise() {
    for (default, is_set, brokers, expected) in
        [(1, false, 1, -1), (1, false, 2, 2), (1, false, 5, 3), (1, true, 3, -1), (4, false, 5, -1)]
    {
        assert_eq!(topics::replication_factor(default, is_set, brokers), expected);
    }
}

#[test]
fn promoted_ends_count_only_for_the_topic_that_was_copied() {
    for (source, expected) in [
        ("mirror.source=a/1 mirror.sealed.ends=5,0", &[5i64, 0][..]),
        ("mirror.source=a/2 mirror.sealed.ends=5,0", &[]),
        ("mirror.source=a/1 mirror.sealed.ends=x,0", &[]),
        ("mirror.source=a/1", &[]),
    ] {
        assert_eq!(topics::promoted_ends(&described(source), "a/1"), expected);
    }
}

#[test]
fn offsets_follow_as_far_as_the_copy_reaches() {
    let at = |offset| Position { offset, metadata: String::new() };
    let (capped, stopped) = (Some(Obstacle::Capped { offset: 5, end: 3 }), Obstacle::Stopped);
    for (local, limit, renews, commit, obstacle) in [
        (None, Ok(5), false, Some(5), None),
        (Some(8), Ok(9), false, Some(5), None),
        (Some(5), Ok(9), false, None, None),
        (Some(5), Err(Obstacle::Unverified), true, Some(5), None),
        (Some(1), Ok(3), false, Some(3), capped),
        (Some(3), Ok(3), false, None, capped),
        (Some(1), Err(stopped), false, None, Some(stopped)),
        (Some(1), Err(stopped), true, Some(1), Some(stopped)),
        (None, Err(stopped), true, None, Some(stopped)),
    ] {
        let found = offsets::follow(&at(5), local.map(at).as_ref(), limit, renews);
        assert_eq!(found, (commit.map(at), obstacle), "{local:?} {limit:?} {renews}");
    }
}

#[test]
fn the_latest_leader_sets_the_limit() {
    let mut limits = Limits::default();
    for (leader_epoch, state, expected) in [
        (1, CopyState::Starting, Err(Obstacle::Unverified)),
        (2, CopyState::Copying, Ok(7)),
        (4, CopyState::Stopped, Err(Obstacle::Stopped)),
        (3, CopyState::Copying, Err(Obstacle::Stopped)),
    ] {
        let report = PartitionReport { leader_epoch, state, end: Some(7), ..Default::default() };
        limits.learn("t".to_owned(), &[report]);
        assert_eq!(limits.get(("t", 0)), expected);
    }
}

#[test]
fn acls_of_the_cluster_and_of_nodes_stay() {
    let acl = |(resource_type, user, operation): (i8, &str, i8)| Acl {
        resource_type,
        name: "x".to_owned(),
        pattern_type: 3,
        principal: format!("User:{user}"),
        host: "*".to_owned(),
        operation,
        permission: ALLOW,
    };
    let (topic, group) = ((TOPIC, "a", ALL), (GROUP, "a", ALL));
    // Missing, surplus, followed, spared.
    for (source, local, expected) in [
        (vec![topic], vec![group], [1, 1, 1, 0]),
        (vec![topic, group], vec![topic, group], [0, 0, 2, 0]),
        (vec![(CLUSTER, "a", ALL)], vec![(CLUSTER, "b", ALL)], [0; 4]),
        (vec![topic], vec![group, (CLUSTER, "a", CLUSTER_ACTION)], [0, 0, 0, 1]),
        (vec![(TOPIC, "*", ALL)], vec![(CLUSTER, "*", ALL)], [1, 0, 1, 0]),
    ] {
        let [source, local] =
            [source, local].map(|it| BTreeSet::from_iter(it.into_iter().map(acl)));
        let found = acls::compare(&source, &local, &Scope::default());
        let counts = [found.missing.len(), found.surplus.len(), found.followed, found.spared.len()];
        assert_eq!(counts, expected, "{found:?}");
    }
}

#[test]
fn acls_follow_unless_they_are_about_this_clusters_own_topics() {
    // A right on a `t`opic, a topic's `p`refix or a `g`roup.
    let acl = |word: &str| Acl {
        resource_type: if word.starts_with('g') { GROUP } else { TOPIC },
        name: word[2..].to_owned(),
        pattern_type: if word.starts_with('p') { PREFIXED } else { 3 },
        principal: "User:a".to_owned(),
        host: "*".to_owned(),
        operation: ALL,
        permission: ALLOW,
    };
    let set = |words: &str| BTreeSet::from_iter(words.split_whitespace().map(str::to_owned));
    // The sealed topics, a user's local ACLs that the source lacks, and how many of them go.
    for (sealed, local, surplus) in [
        ("", "t:shop t:absent g:g", 3),
        ("", "t:* g:g", 2),
        ("", "t:own g:g t:shop", 1),
        ("shop-moved", "t:shop g:g", 2),
        ("shop-moved", "t:shop-moved p:shop- g:g", 0),
        ("shop-moved", "t:absent g:g", 0),
        ("shop-moved", "t:* p:sh g:g", 2),
    ] {
        let own = set(&format!("own {sealed}"));
        let scope = Scope { mirrored: set("shop"), own, sealed: set(sealed) };
        let (none, acls) = (BTreeSet::new(), local.split(' ').map(acl).collect());
        let found = acls::compare(&none, &acls, &scope);
        assert_eq!(
            (found.surplus.len(), found.own.len()),
            (surplus, acls.len() - surplus),
            "{local}"
        );
    }
}
