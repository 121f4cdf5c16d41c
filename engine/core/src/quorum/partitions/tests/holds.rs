//! Which leaders of tiered partitions wait for the store.

use super::*;
use crate::id::Timestamp;
use crate::io::log_end::LogEnd;
use crate::metadata::record::HoldReason;
use crate::quorum::foundation::Foundation;
use crate::quorum::partitions::Departure::{Clean, Unclean};
use crate::quorum::partitions::{
    Comparison, elect_by_logs, elect_for_leaderless, elect_uncleanly, remove_broker,
};

fn is_held(cluster: &Cluster) -> bool {
    assert!(value(&cluster.show(0), "leader").is_some(), "{}", cluster.show(0));
    tiered::is_held(&cluster.image, id(0))
}

#[test]
fn a_restart_holds_only_a_leader_that_may_have_lost_records() {
    for (before, departure, expected) in [
        ("1 isr=1 leader=1", Clean, false),
        ("1 isr=1 leader=1", Unclean, true),
        ("123 isr=1 leader=1", Clean, false),
        ("123 isr=1 leader=1", Unclean, true),
        ("123 isr=12 leader=1", Unclean, false),
        ("123 isr=1 leader=1 recovering", Clean, true),
        ("123 isr=12 leader=1 recovering", Clean, true),
    ] {
        for words in ["tiered", "tiered no-elr"] {
            let mut cluster = Cluster::new(words, &[before]);
            cluster.decide(|draft| remove_broker(draft, BrokerId(1), departure));
            cluster.decide(elect_for_leaderless);
            assert_eq!(is_held(&cluster), expected, "{words}: {before}, {departure:?}");
        }
    }
}

#[test]
fn a_comparison_holds_its_leader_unless_it_is_clean_and_confirmed() {
    use LeaderRecovery::{Held, Recovered, Recovering};
    for (before, logs, expected) in [
        ("123 elr=12 last=1", "11 11", Recovered),
        ("123 elr=1 last=1", "11 11 1", Recovered),
        ("123 elr=12 last=1", "11+", Recovered),
        ("123 elr=12 last=1", "11", Held(HoldReason::Unconfirmed)),
        ("123 elr=1 last=1", "11 ...| 1", Held(HoldReason::Unconfirmed)),
        ("123 elr=12 last=1", "11 11 111|", Held(HoldReason::Unconfirmed)),
        ("123 last=1", "1 111 11", Recovering),
    ] {
        let mut cluster = Cluster::new("tiered min=2", &[before]);
        let logs = ids("123").into_iter().zip(logs.split(' '));
        let logs = logs.map(|(id, log)| (id, epoch(id), LogEnd::parse(log))).collect();
        let comparison = Comparison { leader_epoch: LeaderEpoch(0), logs, is_overdue: true };
        cluster.decide(|draft| elect_by_logs(draft, [(id(0), &comparison)].into_iter()));
        let found = (is_held(&cluster), cluster.image.partition(id(0)).unwrap().recovery);
        assert_eq!(found, (expected != Recovered, expected), "{before}: {comparison:?}");
    }
}

#[test]
fn only_a_tiered_partition_that_is_being_restored_risks_nothing_in_an_unclean_election() {
    for (words, is_restoring, warns) in
        [("tiered", true, false), ("tiered", false, true), ("", true, true)]
    {
        let mut cluster = Cluster::new(words, &["123 isr=1 leader=1"]);
        cluster.configure("", "unclean.leader.election.enable", "true");
        if is_restoring {
            cluster.replay(tiered::config_record(tiered::RESTORING, Some("old")));
        }
        cluster.decide(|draft| remove_broker(draft, BrokerId(1), Unclean));
        cluster.decide(elect_uncleanly);
        let has_warned = cluster.log().iter().any(|line| line.contains("may be lost"));
        assert_eq!((has_warned, is_held(&cluster)), (warns, words == "tiered"), "{words}");
    }
}

#[test]
fn a_recovered_quorum_holds_its_tiered_leaders() {
    for (words, expected) in [("tiered", true), ("", false)] {
        let mut cluster = Cluster::new(words, &["123 isr=123 leader=1"]);
        let foundation = Foundation::of_survivor(&cluster.image, LeaderEpoch(1), Timestamp(0));
        cluster.image = Image::clone(&foundation.metadata.image);
        assert_eq!(has(&cluster.show(0), "recovering"), expected);
    }
}
