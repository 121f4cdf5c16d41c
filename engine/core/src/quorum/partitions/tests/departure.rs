//! Brokers and directories that leave their partitions.

use super::*;
use crate::quorum::partitions::Departure::{Clean, Unclean};
use crate::quorum::partitions::{
    elect_for_leaderless, has_leaderships, remove_broker, remove_directories,
};

const ONE: BrokerId = BrokerId(1);

#[test]
fn a_broker_leaves_its_isrs_and_leaderships() {
    #[rustfmt::skip]
    let rows = [
        ("", Clean, "213 isr=213 leader=2", "213 isr=23 leader=2"),
        ("", Clean, "132 isr=123 leader=1", "132 isr=23 leader=3 epoch=1"),
        ("", Clean, "123 isr=23 leader=2", ""),
        ("stopping=2", Clean, "123 isr=123 leader=1", "123 isr=23 leader=3 epoch=1"),
        ("", Clean, "123 isr=1 leader=1", "123 elr=1 last=1 epoch=1"),
        ("no-elr", Clean, "123 isr=1 leader=1", "123 isr=1 epoch=1"),
        ("no-elr", Unclean, "123 isr=1 leader=1", "123 isr=1 epoch=1"),
        ("min=2", Clean, "123 isr=123 leader=2", "123 isr=23 leader=2"),
        ("min=2", Clean, "123 isr=12 leader=2", "123 isr=2 leader=2 elr=1"),
        ("min=2 no-elr", Clean, "123 isr=12 leader=2", "123 isr=2 leader=2"),
        ("min=2", Unclean, "123 isr=12 leader=2", "123 isr=2 leader=2"),
        ("min=2", Clean, "123 isr=2 leader=2 elr=1", ""),
        ("min=2", Unclean, "123 isr=2 leader=2 elr=1", "123 isr=2 leader=2"),
        ("min=2", Clean, "123 isr=1 leader=1 elr=3", "123 isr=3 leader=3 elr=1 epoch=1"),
        ("min=2 fenced=3", Clean, "123 isr=1 leader=1 elr=3", "123 elr=13 last=1 epoch=1"),
        ("min=2 fenced=3", Unclean, "123 isr=1 leader=1 elr=3", "123 elr=3 last=1 epoch=1"),
        ("min=2", Unclean, "123 elr=1 last=2", "123 isr=2 leader=2 recovering epoch=1"),
        ("unclean", Clean, "123 isr=1 leader=1", "123 isr=2 leader=2 recovering epoch=1"),
        ("unclean fenced=23", Clean, "123 isr=1 leader=1", "123 elr=1 last=1 epoch=1"),
        // A drained node is the last of the replicas that can be elected as cleanly.
        ("drained=2", Clean, "123 isr=123 leader=1", "123 isr=23 leader=3 epoch=1"),
        ("drained=23", Clean, "123 isr=123 leader=1", "123 isr=23 leader=2 epoch=1"),
        ("drained=2 unclean", Clean, "123 isr=12 leader=1", "123 isr=2 leader=2 epoch=1"),
        ("drained=2 unclean", Clean, "123 isr=1 leader=1", "123 isr=3 leader=3 recovering epoch=1"),
        ("drained=2 unclean", Unclean, "123 elr=1 last=2", "123 isr=2 leader=2 recovering epoch=1"),
        ("drained=2 min=3", Clean, "123 isr=1 leader=1 elr=23",
            "123 isr=3 leader=3 elr=12 epoch=1"),
    ];
    for (words, departure, before, after) in rows {
        let mut cluster = Cluster::new(words, &[before]);
        cluster.decide(|draft| remove_broker(draft, ONE, departure));
        let case = format!("{words}, {departure:?}, {before}");
        cluster.expect(before, after, &case);
        assert_eq!(cluster.unclean_elections, u64::from(has(after, "recovering")), "{case}");
        assert!(!has_leaderships(&cluster.image, ONE), "{case}");
    }
}

#[test]
fn a_config_comes_from_the_topic_or_the_cluster_or_the_settings() {
    // Topic, cluster default, settings, and whether the config is in effect.
    let rows = [
        (None, None, false, false),
        (None, None, true, true),
        (None, Some(true), false, true),
        (None, Some(false), true, false),
        (Some(true), Some(false), false, true),
        (Some(false), Some(true), true, false),
    ];
    for row @ (topic, default, setting, is_on) in rows {
        let mut cluster = Cluster::new("", &["123 isr=12 leader=2", "123 isr=1 leader=1"]);
        cluster.settings.min_insync_replicas = Some(1 + u32::from(setting));
        cluster.settings.allows_unclean_election = setting;
        for (resource, value) in [("t", topic), ("", default)] {
            let Some(value) = value else { continue };
            let (min, unclean) = if value { (" 2", "TRUE ") } else { ("1", "false") };
            cluster.configure(resource, "min.insync.replicas", min);
            cluster.configure(resource, "unclean.leader.election.enable", unclean);
        }
        cluster.decide(|draft| remove_broker(draft, ONE, Clean));
        // Leaders do not know the controller's file, so no ELR rests on its minimum.
        let is_stored = topic.or(default).is_some();
        assert_eq!(has(&cluster.show(0), "elr=1"), is_on && is_stored, "{row:?}");
        assert_eq!(has(&cluster.show(1), "recovering"), is_on, "{row:?}");
    }
}

#[test]
fn the_minimum_isr_does_not_depend_on_partition_0() {
    let mut cluster = Cluster::new("min=2", &["2 isr=2 leader=2", "123 isr=12 leader=2"]);
    cluster.decide(|draft| remove_broker(draft, ONE, Clean));
    assert_eq!(cluster.show(1), "123 isr=2 leader=2 elr=1");
}

#[test]
fn a_sole_replica_leads_again_after_an_unclean_restart() {
    let rows = [
        ("", "1 isr=1 leader=1", "1 isr=1 leader=1 recovering epoch=2"),
        ("min=2", "1 elr=1 last=1", "1 isr=1 leader=1 recovering epoch=1"),
        ("drained=1", "1 elr=1 last=1", "1 isr=1 leader=1 recovering epoch=1"),
        ("no-elr", "1 isr=1 leader=1", "1 isr=1 leader=1 epoch=2"),
        // The ELR was enabled, or cleared, while the partition was offline.
        ("", "1 isr=1", "1 isr=1 leader=1 recovering epoch=1"),
        ("", "1", "1 isr=1 leader=1 recovering epoch=1"),
    ];
    for (words, before, after) in rows {
        let mut cluster = Cluster::new(words, &[before]);
        cluster.decide(|draft| remove_broker(draft, ONE, Unclean));
        assert!(!has_leaderships(&cluster.image, ONE), "{words}, {before}");
        cluster.decide(elect_for_leaderless);
        assert!(has_leaderships(&cluster.image, ONE), "{words}, {before}");
        assert_eq!(cluster.show(0), after, "{words}, {before}");
        assert_eq!(cluster.unclean_elections, u64::from(has(after, "recovering")));
    }
}

#[test]
fn a_failed_directory_affects_only_its_replicas() {
    let mut cluster = Cluster::new("", &["12 isr=12 leader=1", "21 isr=21 leader=2"]);
    let others = [DirectoryId([9; 16]), directory(BrokerId(2))];
    cluster.decide(|draft| remove_directories(draft, ONE, &others));
    assert_eq!(cluster.records, 0);
    cluster.decide(|draft| remove_directories(draft, ONE, &[directory(ONE)]));
    assert_eq!(cluster.show(0), "12 isr=2 leader=2 epoch=1");
    assert_eq!(cluster.show(1), "21 isr=2 leader=2");
}

#[test]
fn a_decision_logs_a_summary_and_its_first_unclean_elections() {
    let mut partitions = vec!["12 isr=1 leader=1"; 5];
    partitions.extend(["13 isr=1 leader=1", "21 isr=21 leader=2", "2 isr=2 leader=2"]);
    let mut cluster = Cluster::new("unclean fenced=3", &partitions);
    cluster.decide(|draft| remove_broker(draft, ONE, Clean));
    assert_eq!(cluster.unclean_elections, 5);
    let starts = [
        "Error: unclean election of broker 2 for t-0:",
        "Error: unclean election of broker 2 for t-1:",
        "Error: further unclean elections",
        "Warning: broker 1 leaves its ISRs: changed 7 partition(s), 5 with a new leader, 1 offline",
    ];
    let log = cluster.log();
    assert_eq!(log.len(), starts.len(), "{log:?}");
    assert!(log.iter().zip(starts).all(|(line, start)| line.starts_with(start)), "{log:?}");
}
