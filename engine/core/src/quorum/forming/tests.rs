//! Tests of forming and of early campaigns.

use std::sync::Arc;

use super::verdict::verdict;
use super::*;
use crate::id::LeaderEpoch;
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::quorum::voters::{Voter, VoterId};

fn address(node: i32) -> Address {
    Address { host: format!("n{node}").into(), port: 9093 }
}

fn asked(node: i32) -> (BrokerId, Address) {
    (BrokerId(node), address(node))
}

fn voter(node: i32) -> Voter {
    let id = VoterId { node: BrokerId(node), directory: DirectoryId([node as u8; 16]) };
    Voter { id, endpoints: vec![("CONTROLLER".into(), address(node))] }
}

fn staged(node: i32, stage: Stage) -> NodeStatus {
    NodeStatus { voter: voter(node), data_directory: None, cluster_id: None, stage }
}

fn listing(node: i32, voters: &[i32], has_foundation: bool) -> NodeStatus {
    staged(
        node,
        Stage::Unformed { voters: voters.iter().copied().map(asked).collect(), has_foundation },
    )
}

fn fresh(node: i32) -> NodeStatus {
    listing(node, &[1, 2, 3], false)
}

fn with_foundation(node: i32) -> NodeStatus {
    listing(node, &[1, 2, 3], true)
}

fn wiped(node: i32) -> NodeStatus {
    let mut status = fresh(node);
    status.voter.id.directory = DirectoryId([0xff; 16]);
    status
}

fn of(cluster: &str, status: NodeStatus) -> NodeStatus {
    NodeStatus { cluster_id: Some(cluster.into()), ..status }
}

fn member(node: i32, change: impl FnOnce(&mut Member)) -> NodeStatus {
    let mut member = Member {
        quorum: QuorumId([1; 16]),
        voters: (1..=3).map(voter).collect(),
        epoch: LeaderEpoch(5),
        leader: None,
        last_entry: (5, 10),
        can_campaign: true,
        is_campaigning: false,
    };
    change(&mut member);
    of("a", staged(node, Stage::Member(member)))
}

fn idle(node: i32) -> NodeStatus {
    member(node, |_| {})
}

fn led_by(node: i32, leader: i32) -> NodeStatus {
    member(node, |member| member.leader = Some(voter(leader)))
}

/// The verdict when these peers respond at their addresses, and the others of 1 to 3 refuse.
fn decide(own: &NodeStatus, peers: &[NodeStatus]) -> Verdict {
    let others = (1..=3).filter(|node| *node != own.voter.id.node.0);
    let mut responses: Responses = others.map(|n| (address(n), Err("refused".into()))).collect();
    responses.extend(peers.iter().map(|peer| (address(peer.voter.id.node.0), Ok(peer.clone()))));
    verdict(own, &responses.keys().cloned().collect::<Vec<_>>(), &responses)
}

#[test]
fn a_quorum_forms_only_when_every_listed_voter_agrees() {
    use FormingNotice::*;
    let found =
        |id: Option<&str>| Ok(Action::Found(id.map(Arc::from), (1..=3).map(voter).collect()));
    let ids = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect::<Vec<_>>();
    let clusters = OtherCluster(asked(3), "b".into(), "a".into());
    let rows = [
        (fresh(1), vec![fresh(2), fresh(3)], found(None)),
        (fresh(1), vec![fresh(2), of("a", fresh(3))], found(Some("a"))),
        (with_foundation(3), vec![fresh(1), fresh(2)], found(None)),
        (listing(1, &[1], false), vec![], Ok(Action::Found(None, vec![voter(1)]))),
        (fresh(2), vec![fresh(1), fresh(3)], Err(WaitingForFounder(BrokerId(1)))),
        (fresh(1), vec![fresh(2), with_foundation(3)], Err(WaitingForFounder(BrokerId(3)))),
        (fresh(1), vec![fresh(2)], Err(WaitingForVoter(asked(3), "refused".into()))),
        (
            with_foundation(1),
            vec![fresh(2), with_foundation(3)],
            Err(SeveralFoundations(ids(&[1, 3]))),
        ),
        (of("a", fresh(1)), vec![fresh(2), of("b", fresh(3))], Err(clusters.clone())),
        (fresh(1), vec![of("a", fresh(2)), of("b", fresh(3))], Err(clusters.clone())),
        (of("a", fresh(1)), vec![fresh(2), of("b", idle(3))], Err(clusters.clone())),
        (fresh(1), vec![idle(2), of("b", idle(3))], Err(clusters)),
        (
            fresh(1),
            vec![fresh(2), listing(3, &[3, 1], false)],
            Err(OtherVoters(asked(3), ids(&[1, 3]), ids(&[1, 2, 3]))),
        ),
        (fresh(1), vec![fresh(2), staged(3, Stage::Lost)], Err(VoterLost(asked(3)))),
        (fresh(1), vec![fresh(2), staged(3, Stage::Joining)], Err(OnlyJoins(asked(3)))),
        (staged(1, Stage::Lost), vec![fresh(2), fresh(3)], Err(Lost)),
        (staged(1, Stage::Joining), vec![], Err(NoQuorum(vec![address(2), address(3)]))),
    ];
    for (row, (own, peers, expected)) in rows.into_iter().enumerate() {
        let verdict = decide(&own, &peers);
        assert_eq!(verdict.action, expected.clone().ok(), "row {row}");
        assert_eq!(verdict.notices, Vec::from_iter(expected.err()), "row {row}");
        assert_eq!(verdict.cluster_id, None, "row {row}");
        assert!(verdict.notices.iter().all(|notice| !notice.to_string().is_empty()));
    }
}

#[test]
fn an_address_of_another_node_or_a_silent_bootstrap_server_stops_the_founder() {
    let addresses = [address(2), address(3), address(4)];
    let mut responses = Responses::from([(address(2), Ok(fresh(2))), (address(3), Ok(fresh(3)))]);
    assert_eq!(verdict(&fresh(1), &addresses, &responses), Verdict::default());
    responses.insert(address(4), Err("refused".into()));
    assert!(verdict(&fresh(1), &addresses, &responses).action.is_some());
    responses.insert(address(3), Ok(fresh(2)));
    let notices = vec![FormingNotice::WrongNode(asked(3), BrokerId(2))];
    assert_eq!(
        verdict(&fresh(1), &addresses, &responses),
        Verdict { notices, ..Verdict::default() }
    );
}

#[test]
fn a_node_that_finds_a_quorum_forms_no_other() {
    let command = || Some(FormingNotice::NotVoter(asked(1), address(3)));
    let no_leader = Some(FormingNotice::NotVoterWithoutLeader);
    let lost = NodeStatus { stage: Stage::Lost, ..wiped(1) };
    let rows = [
        (wiped(1), vec![led_by(2, 3), led_by(3, 3)], Some(Action::MarkLost), true, command()),
        (lost, vec![led_by(3, 3)], None, true, command()),
        (wiped(1), vec![wiped(2), idle(3)], Some(Action::MarkLost), false, no_leader),
        // It is a voter, and has not had the quorum's first message yet.
        (fresh(1), vec![fresh(2), led_by(3, 3)], None, true, None),
        (fresh(1), vec![fresh(2), member(3, |m| m.voters.clear())], None, false, None),
    ];
    for (row, (own, peers, action, has_leader, notice)) in rows.into_iter().enumerate() {
        let verdict = decide(&own, &peers);
        assert_eq!((verdict.action, verdict.cluster_id), (action, Some("a".into())), "row {row}");
        assert_eq!(
            verdict.leader.and_then(|it| it.voter),
            has_leader.then(|| voter(3)),
            "row {row}"
        );
        assert_eq!(verdict.notices, Vec::from_iter(notice), "row {row}");
    }
    let line = command().unwrap().to_string();
    assert!(line.ends_with("`corelog cluster add-voter 1 --address n1:9093 --controller n3:9093`"));
}

#[test]
fn a_node_with_a_foundation_stays_out_of_another_quorum_of_its_cluster() {
    let other = member(3, |m| (m.leader, m.voters) = (Some(voter(3)), vec![voter(3)]));
    let notices = vec![FormingNotice::UnusedFoundation(asked(3))];
    let verdict = decide(&of("a", with_foundation(1)), &[fresh(2), other]);
    assert_eq!(verdict, Verdict { notices, ..Verdict::default() });
}

#[test]
fn remedies_cover_a_restored_single_node_and_the_loss_of_every_voter() {
    let rows = [
        (FormingNotice::UnusedFoundation(asked(3)), "start this node with empty data directories"),
        (FormingNotice::Lost, "run it on a stopped node that is also a broker"),
    ];
    for (notice, remedy) in rows {
        assert!(notice.to_string().contains(remedy), "{notice}");
    }
}

#[test]
fn a_leader_reports_a_second_quorum_of_its_cluster() {
    let second = member(4, |member| member.quorum = QuorumId([2; 16]));
    let rows = [
        (second, vec![FormingNotice::OtherQuorum(asked(4))]),
        (idle(4), vec![]),
        (fresh(4), vec![]),
    ];
    for (other, notices) in rows {
        assert_eq!(rivalry(&led_by(1, 1), &address(4), &other), notices);
    }
}

#[test]
fn the_voter_with_the_longest_log_campaigns_once_a_majority_has_no_leader() {
    use FormingNotice::*;
    let ahead = |node| member(node, |member| member.last_entry = (5, 11));
    let alone = NoMajority(3, vec![asked(2), asked(3)]);
    let foreign = member(2, |member| member.quorum = QuorumId([2; 16]));
    let without_1 = member(3, |m| (m.leader, m.voters) = (Some(voter(3)), vec![voter(3)]));
    let joined = |node| member(node, |member| member.voters.clear());
    let campaigned = member(1, |member| member.epoch = LeaderEpoch(6));
    let rows = [
        (idle(1), vec![idle(2)], true, vec![]),
        (idle(2), vec![idle(1), idle(3)], false, vec![]),
        (idle(1), vec![ahead(2)], false, vec![]),
        (ahead(3), vec![idle(1)], true, vec![]),
        (idle(1), vec![fresh(2), fresh(3)], true, vec![]),
        (idle(2), vec![member(1, |member| member.can_campaign = false)], true, vec![]),
        (idle(1), vec![member(2, |member| member.is_campaigning = true)], false, vec![]),
        (idle(1), vec![led_by(2, 3)], false, vec![]),
        (ahead(1), vec![led_by(2, 3)], false, vec![]),
        (ahead(1), vec![idle(2), led_by(4, 3)], true, vec![]),
        (idle(1), vec![idle(2), led_by(4, 3)], true, vec![]),
        (idle(1), vec![], false, vec![alone.clone()]),
        (idle(1), vec![wiped(2)], false, vec![alone.clone()]),
        (idle(1), vec![foreign], false, vec![OtherQuorum(asked(2)), alone]),
        (campaigned, vec![without_1.clone()], false, vec![NotVoter(asked(1), address(3))]),
        (idle(1), vec![without_1], false, vec![NotVoter(asked(1), address(3))]),
        (joined(2), vec![wiped(1), fresh(3)], false, vec![NoMetadata]),
        (joined(2), vec![idle(1)], false, vec![]),
        (ahead(4), vec![idle(1), idle(2)], false, vec![NotVoterWithoutLeader]),
    ];
    for (row, (own, peers, campaigns, notices)) in rows.into_iter().enumerate() {
        let verdict = decide(&own, &peers);
        assert_eq!(verdict.action, campaigns.then_some(Action::Campaign), "row {row}");
        assert_eq!(verdict.notices, notices, "row {row}");
    }
}

#[test]
fn a_campaign_waits_briefly_for_a_silent_voter_and_for_the_previous_campaign() {
    let at = |ms| Instant(0).plus_ms(ms);
    let mut forming = Forming::new(at(0), Vec::new(), 0);
    assert_eq!(forming.step(at(0), &idle(1)).ask, [address(2), address(3)]);
    forming.responded(at(1), address(2), Ok(idle(2)));
    for (ms, campaigns) in [(1, false), (39, false), (40, true), (41, false), (80, true)] {
        let action = forming.step(at(ms), &idle(1)).verdict.action;
        assert_eq!(action.is_some(), campaigns, "at {ms} ms");
    }
}

#[test]
fn a_wait_is_logged_after_a_second_and_every_minute_and_a_request_ends_a_pause() {
    let mut forming = Forming::new(Instant(0), Vec::new(), 0);
    let (own, mut now, mut logged) = (listing(1, &[1, 2], false), Instant(0), Vec::new());
    while now < Instant(0).plus_ms(130_000) {
        let step = forming.step(now, &own);
        for address in step.ask {
            forming.responded(now, address, Err("refused".into()));
        }
        logged.extend(step.verdict.notices.iter().map(|_| now.0 / 1_000_000));
        now = step.deadline;
    }
    assert_eq!(logged, [1, 61, 121]);
    forming.responded(now, address(2), Err("refused".into()));
    assert_eq!(forming.step(now, &own).ask, []);
    forming.retry_failed(now);
    assert_eq!(forming.step(now, &own).ask, [address(2)]);
}

#[test]
fn a_caller_is_asked_in_return_only_by_a_node_that_knows_its_cluster() {
    for (own, is_asked) in [(of("a", wiped(1)), true), (wiped(1), false)] {
        let mut forming = Forming::new(Instant(0), Vec::new(), 0);
        forming.called_from(address(7));
        assert_eq!(forming.step(Instant(0), &own).ask.contains(&address(7)), is_asked);
    }
}

#[test]
fn a_recovery_is_advised_only_after_a_majority_has_been_missing_for_long() {
    for (returns_at_s, expected) in [(2, &[][..]), (29, &[]), (100, &[30, 90])] {
        let mut forming = Forming::new(Instant(0), Vec::new(), 0);
        let mut advised = Vec::new();
        for second in 0..130 {
            let now = Instant(0).plus_ms(second * 1_000);
            let status = if second < returns_at_s { Err("refused".into()) } else { Ok(idle(2)) };
            forming.responded(now, address(2), status);
            let notices = forming.step(now, &idle(1)).verdict.notices;
            if notices.iter().any(|notice| notice.to_string().contains("cluster recover")) {
                advised.push(second);
            }
        }
        assert_eq!(advised, expected, "a second voter returns after {returns_at_s} s");
    }
}

#[test]
fn no_quorum_is_founded_while_an_existing_cluster_calls() {
    let (controller, broker) = (Caller::Controller(BrokerId(7)), Caller::Broker(BrokerId(7)));
    let (alone, grown) = (|| listing(1, &[1], false), || listing(1, &[1], true));
    // The node, who calls it in its first 2 s, and the time at which it founds a quorum.
    let rows = [
        (alone(), None, 1_300),
        (alone(), Some(controller), 7_000),
        (alone(), Some(broker), 7_000),
        (grown(), Some(controller), 7_000),
        (grown(), Some(broker), 1_300),
        (listing(1, &[1, 2], false), None, 0),
        (listing(1, &[1, 2], false), Some(broker), 7_000),
    ];
    for (row, (own, caller, expected)) in rows.into_iter().enumerate() {
        let (mut forming, mut notices) = (Forming::new(Instant(0), Vec::new(), 1_300), Vec::new());
        let founded = (0..10_000).step_by(100).find(|ms| {
            let now = Instant(0).plus_ms(*ms);
            if let Some(caller) = caller.filter(|_| *ms <= 2_000) {
                forming.called_by(now, caller, &own);
            }
            forming.responded(now, address(2), Ok(listing(2, &[1, 2], false)));
            let verdict = forming.step(now, &own).verdict;
            notices.extend(verdict.notices);
            verdict.action.is_some()
        });
        assert_eq!(founded, Some(expected), "row {row}");
        let named = caller.filter(|_| expected == 7_000).map(FormingNotice::Called);
        assert_eq!(notices, Vec::from_iter(named), "row {row}");
    }
}

#[test]
fn only_a_recovered_quorum_without_an_entry_restarts_without_the_listed_controllers() {
    let (founded, recovered) = (QuorumId::founded_by(voter(1).id, [9; 16]), QuorumId([9; 16]));
    for (quorum, passes) in [(founded, false), (recovered, true)] {
        let own = member(1, |it| {
            (it.quorum, it.voters, it.last_entry) = (quorum, vec![voter(1)], (0, 0));
        });
        let listed = Vec::from_iter((1..=3).map(address));
        let mut check = RestartCheck::new(&own, listed.clone(), true, Instant(0), 0);
        listed.iter().for_each(|at| check.responded(Instant(0), at, None));
        assert_eq!(matches!(check.step(Instant(0), &own), Checked::Passed(_)), passes);
    }
}

/// Node 3 with a new directory, a later epoch and a longer log, which has these voters.
fn replacement(voters: &[Voter]) -> NodeStatus {
    let longer = member(3, |it| {
        (it.epoch, it.last_entry, it.voters) = (LeaderEpoch(6), (5, 12), voters.to_vec());
    });
    NodeStatus { voter: wiped(3).voter, ..longer }
}

/// The check of a node that has restarted with a wait of a second, and has got these responses.
fn restarted(own: &NodeStatus, peers: &[NodeStatus]) -> RestartCheck {
    let mut check = RestartCheck::new(own, Vec::new(), false, Instant(0), 1_000);
    for peer in peers {
        check.responded(Instant(0), &address(peer.voter.id.node.0), Some(peer));
    }
    check
}

#[test]
fn a_restarted_voter_awaits_the_log_of_a_replaced_disk_only_if_that_may_have_voted() {
    let former: &[Voter] = &[voter(1), voter(2), voter(3)];
    let joint: &[Voter] = &[voter(1), voter(2), voter(3), wiped(3).voter];
    let swapped: &[Voter] = &[voter(1), voter(2), wiped(3).voter];
    let without: &[Voter] = &[voter(1), voter(2)];
    // The voters in the logs of the nodes 1 to 3, and the index of node 2's floor.
    let rows = [
        ("is catching up", [former, former, former], 10),
        ("alone has the joint change", [former, former, joint], 12),
        ("has taken the place", [joint, former, swapped], 12),
        ("is a voter for the restarted node", [former, swapped, former], 12),
        ("is a voter for the third node", [swapped, former, former], 12),
        ("was added, and is being removed", [without, former, without], 12),
        ("does not know its voters yet", [former, former, &[]], 12),
    ];
    for (name, [first, second, third], index) in rows {
        let own = member(2, |it| it.voters = second.to_vec());
        let peers = [member(1, |it| it.voters = first.to_vec()), replacement(third)];
        let floor = Floor { epoch: LeaderEpoch(6), last_entry: (5, index) };
        let checked = restarted(&own, &peers).step(Instant(0), &own);
        assert_eq!(checked, Checked::Passed(floor), "node 3 {name}");
    }
}

#[test]
fn a_replaced_disk_does_not_hide_the_voter_with_the_longest_log() {
    let voters = Vec::from_iter((1..=5).map(voter));
    let at =
        |node, index| member(node, |it| (it.voters, it.last_entry) = (voters.clone(), (5, index)));
    let own = at(2, 10);
    let mut check = restarted(&own, &[at(1, 11), replacement(&voters), at(4, 10), at(5, 10)]);
    let floor = |index| Floor { epoch: LeaderEpoch(6), last_entry: (5, index) };
    assert_eq!(check.step(Instant(0), &own), Checked::Passed(floor(11)));
    assert_eq!(check.step(Instant(0).plus_ms(10_999), &own), Checked::Passed(floor(11)));
    let timed_out = Checked::TimedOut(floor(10), vec![BrokerId(1)]);
    assert_eq!(check.step(Instant(0).plus_ms(11_000), &own), timed_out);
}

#[test]
fn a_sole_voter_is_refuted_only_by_a_history_that_it_has_forgotten() {
    let (id, recovered) = (voter(1).id, QuorumId([8; 16]));
    let [founded, earlier] = [7, 9].map(|byte| QuorumId::founded_by(id, [byte; 16]));
    let leader = SoleVoter {
        id,
        quorum: founded,
        members: vec![id],
        since: (3, 5),
        applied: (4, 8),
        leads: true,
    };
    let waiting = SoleVoter { leads: false, ..leader.clone() };
    let adding = SoleVoter { members: vec![id, voter(2).id], ..leader };
    let survivor = SoleVoter { quorum: recovered, ..leader.clone() };
    let other = |quorum, last_entry, voters: &[i32]| {
        let voters = Vec::from_iter(voters.iter().copied().map(voter));
        member(2, |it| (it.quorum, it.last_entry, it.voters) = (quorum, last_entry, voters))
    };
    let follower = member(2, |it| (it.quorum, it.leader) = (founded, Some(voter(1))));
    let rows = [
        ("was added later", &leader, other(founded, (3, 9), &[1, 2]), true),
        ("has replaced it", &leader, other(founded, (6, 9), &[2, 3]), true),
        ("has missed its removal", &leader, other(founded, (3, 4), &[1, 2]), false),
        ("was a deposed leader", &leader, other(founded, (2, 90), &[1, 2]), false),
        ("knows of its removal", &leader, other(founded, (3, 9), &[1]), false),
        ("is taking its removal", &leader, follower, false),
        ("is being added", &adding, other(founded, (4, 9), &[1, 2]), false),
        ("can still be followed", &waiting, other(founded, (5, 9), &[1, 2]), false),
        ("contradicts applied entries", &waiting, other(founded, (4, 7), &[1, 2]), true),
        ("is in its first quorum", &leader, other(earlier, (1, 9), &[1, 2]), true),
        ("is in a stranger's quorum", &leader, other(earlier, (9, 9), &[2, 3]), false),
        ("is in the quorum before a recovery", &survivor, other(earlier, (9, 9), &[1, 2]), false),
        ("has no quorum", &leader, fresh(2), false),
    ];
    for (name, own, other, expected) in rows {
        assert_eq!(own.is_refuted_by_status(&other), expected, "the other {name}");
    }
}
