//! Elections for offline partitions, on request, and for balance.

use super::*;
use crate::io::peer::PeerError;
use crate::quorum::partitions::elections::PERIODIC_CHANGES;
use crate::quorum::partitions::{balance_leaders, elect, elect_for_leaderless, elect_uncleanly};
use crate::quorum::request::ControllerError::{
    self, ElectionNotNeeded, EligibleLeadersNotAvailable, PreferredLeaderNotAvailable,
};
use crate::quorum::request::Election::{Preferred, Unclean};

#[test]
fn an_offline_partition_gets_the_safest_leader() {
    #[rustfmt::skip]
    let rows = [
        ("no-elr", "123 isr=2", "123 isr=2 leader=2 epoch=1"),
        ("no-elr fenced=2", "123 isr=2", ""),
        ("min=2", "132 elr=23 last=2", "132 isr=3 leader=3 elr=2 epoch=1"),
        ("min=2 fenced=3", "132 elr=23 last=3", "132 isr=2 leader=2 elr=3 epoch=1"),
        ("min=2 fenced=2 stopping=3", "123 elr=23 last=2", ""),
        ("fenced=3", "123 elr=3 last=2", ""),
        ("", "123 last=2", "123 isr=2 leader=2 recovering epoch=1"),
        ("fenced=2", "123 last=2", ""),
        ("", "123 last=4", ""),
        ("unclean", "123 last=2", "123 isr=2 leader=2 recovering epoch=1"),
        ("unclean fenced=3", "123 elr=3 last=3", "123 isr=1 leader=1 recovering epoch=1"),
        ("drained=3", "123 elr=3 last=3", "123 isr=3 leader=3 epoch=1"),
        ("unclean", "123 isr=23 leader=2", ""),
    ];
    for (words, before, after) in rows {
        let case = format!("{words}, {before}");
        let mut cluster = Cluster::new(words, &[before]);
        let mut periodic = cluster.clone();
        cluster.decide(elect_for_leaderless);
        cluster.expect(before, after, &case);
        assert_eq!(cluster.unclean_elections, u64::from(has(after, "recovering")), "{case}");
        assert!(!periodic.decide(elect_uncleanly), "{case}");
        periodic.expect(before, if has(words, "unclean") { after } else { "" }, &case);
    }
}

#[test]
fn a_replica_in_an_offline_directory_is_not_elected() {
    let mut cluster = Cluster::new("min=2", &["12 elr=12 last=1"]);
    cluster.register(BrokerId(1), "", &[DirectoryId([9; 16])]);
    cluster.decide(elect_for_leaderless);
    assert_eq!(cluster.show(0), "12 isr=2 leader=2 elr=1 epoch=1");
}

#[test]
fn a_requested_election_has_kafkas_result() {
    #[rustfmt::skip]
    let rows = [
        ("", Preferred, "123 isr=123 leader=2", Ok("123 isr=123 leader=1 epoch=1")),
        ("", Preferred, "123 isr=123 leader=1", Err(ElectionNotNeeded)),
        ("unclean", Preferred, "123 isr=23 leader=3", Err(PreferredLeaderNotAvailable)),
        ("stopping=1", Preferred, "123 isr=123 leader=2", Err(PreferredLeaderNotAvailable)),
        ("drained=1", Preferred, "123 isr=123 leader=2", Err(PreferredLeaderNotAvailable)),
        ("drained=12", Preferred, "12 isr=12 leader=2", Err(PreferredLeaderNotAvailable)),
        ("", Unclean, "123 isr=2 leader=2", Err(ElectionNotNeeded)),
        ("fenced=123", Unclean, "123 elr=1 last=1", Err(EligibleLeadersNotAvailable)),
        ("fenced=1", Unclean, "123 elr=1 last=1", Ok("123 isr=2 leader=2 recovering epoch=1")),
        ("", Unclean, "123 elr=3 last=3", Ok("123 isr=3 leader=3 epoch=1")),
    ];
    for (words, election, before, after) in rows {
        let case = format!("{words}, {election:?}, {before}");
        for named in [Some(&[id(0)][..]), None] {
            let mut cluster = Cluster::new(words, &[before]);
            let results = cluster.decide(|draft| elect(draft, election, named));
            let results = results.into_iter().map(|(id, result)| (id, result.map_err(|e| e.error)));
            let is_listed = named.is_some() || after != Err(ElectionNotNeeded);
            let wanted = is_listed.then_some((id(0), after.map(|_| ())));
            assert_eq!(Vec::from_iter(results), Vec::from_iter(wanted), "{case}");
            cluster.expect(before, after.unwrap_or(""), &case);
        }
    }
}

#[test]
fn a_request_may_name_unknown_partitions_or_one_twice() {
    let mut cluster = Cluster::new("", &["12 isr=12 leader=2"]);
    let named = [id(1), TopicPartition::default(), id(0), id(0)];
    let results = cluster.decide(|draft| elect(draft, Preferred, Some(&named)));
    let errors = results.into_iter().map(|(_, result)| result.err().map(|refused| refused.error));
    let unknown = Some(ControllerError::Peer(PeerError::UnknownTopicOrPartition));
    assert_eq!(Vec::from_iter(errors), [unknown, unknown, None, Some(ElectionNotNeeded)]);
    let summary = "Info: requested election: changed 1 partition(s), 1 with a new leader";
    assert_eq!(cluster.log(), [summary]);
}

#[test]
fn leaderships_leave_drained_nodes_and_return_to_preferred_replicas() {
    // The new leader without and with `to_preferred`.
    let rows = [
        ("", "123 isr=123 leader=2", [2, 1]),
        ("", "123 isr=23 leader=3", [3, 3]),
        ("stopping=1", "123 isr=123 leader=3", [3, 3]),
        ("drained=1", "123 isr=123 leader=1", [2, 2]),
        ("drained=1", "123 isr=123 leader=3", [3, 3]),
        ("drained=3", "123 isr=123 leader=3", [1, 1]),
        ("drained=12", "123 isr=123 leader=1", [3, 3]),
        ("drained=12", "123 isr=12 leader=2", [2, 2]),
        ("drained=1 unclean min=2", "123 isr=1 leader=1 elr=2", [1, 1]),
        ("", "123 elr=2 last=2", [-1, 2]),
    ];
    for (words, before, leaders) in rows {
        for (to_preferred, leader) in [false, true].into_iter().zip(leaders) {
            let mut cluster = Cluster::new(words, &[before]);
            assert!(!cluster.decide(|draft| balance_leaders(draft, to_preferred)));
            let case = format!("{words}, {before}, {to_preferred}");
            assert_eq!(cluster.image.partition(id(0)).unwrap().leader.0, leader, "{case}");
            let stays = list(before, "leader").pop().unwrap_or(BrokerId::NONE).0 == leader;
            assert_eq!(cluster.records, usize::from(!stays), "{case}");
        }
    }
}

#[test]
fn periodic_decisions_are_bounded_and_pass_over_partitions_that_cannot_change() {
    type Decision = fn(&mut Draft<'_>) -> bool;
    let rows: [(Decision, &str, &str); 3] = [
        (|draft| balance_leaders(draft, true), "12 isr=12 leader=2", "52 isr=52 leader=2"),
        (|draft| balance_leaders(draft, false), "32 isr=32 leader=3", "35 isr=35 leader=3"),
        (elect_uncleanly, "41 elr=4 last=4", "45 elr=4 last=4"),
    ];
    for (decision, changing, stuck) in rows {
        let partitions = [stuck; PERIODIC_CHANGES].into_iter();
        let partitions = Vec::from_iter(partitions.chain([changing; 2 * PERIODIC_CHANGES]));
        let mut cluster = Cluster::new("drained=3 fenced=4 stopping=5 unclean", &partitions);
        for (has_more, rounds) in [(true, 1), (false, 2), (false, 2)] {
            assert_eq!(cluster.decide(decision), has_more, "{changing}");
            assert_eq!(cluster.records, rounds * PERIODIC_CHANGES, "{changing}");
        }
    }
}
