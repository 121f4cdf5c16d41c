//! Each state of a cluster has its finding, and no other.

use corelog_wire::messages::shared::NodeFinding;
use corelog_wire::uuid::Uuid;

use super::page::Page;
use super::{findings, is_degraded};
use crate::cluster::configs::{Configs, MIN_ISR, TEMPORARY_THROTTLE, THROTTLED_RATES};
use crate::cluster::nodes::View;
use crate::cluster::quorum::{Replica, State};
use crate::cluster::reassignments::{Move, Open};
use crate::cluster::survey::Survey;

/// A change of a healthy cluster, the kind of its finding, and words of the problem or remedy.
type Case = (fn(&mut Survey), &'static str, &'static str);

fn check(cases: &[Case], is_fault: bool) {
    for (change, kind, words) in cases {
        let mut survey = Survey::healthy();
        change(&mut survey);
        let found = findings(&survey);
        let kinds: Vec<_> = found.iter().map(|one| (&*one.kind, one.is_fault)).collect();
        assert_eq!(kinds, [(*kind, is_fault)], "{found:?}");
        let page = Page::new(&survey, found);
        assert!(page.to_string().contains(words), "{words}: {page}");
        assert_eq!(page.healthy, !is_fault);
    }
}

fn silence(survey: &mut Survey, view: Result<View, String>) {
    survey.quorum_mut().voters[2].state = State::Silent;
    *survey.view_mut(3) = view;
}

fn unlisted() -> Result<View, String> {
    Ok(View { is_corelog: true, voters: [(2, "c2:1".to_owned())].into(), ..View::default() })
}

fn lose_leader(survey: &mut Survey, down: &[i32]) {
    (survey.control.quorum, survey.reassignments) = (None, None);
    down.iter().for_each(|id| *survey.view_mut(*id) = Err("down".to_owned()));
}

#[test]
fn a_healthy_cluster_has_no_findings() {
    let survey = Survey::healthy();
    let expected = "healthy: cluster without an id, 1 topic, 3 partitions\n\n\
        node  roles              rack  address  state  replicas  leaders  size  free\n\
        1     broker,controller  -     b1:1     up     3         1        0 B   -\n\
        2     broker,controller  -     b2:1     up     3         1        0 B   -\n\
        3     broker,controller  -     b3:1     up     3         1        0 B   -\n\n\
        quorum: leader 1, epoch 0, offset 0\n\
        voter  address  state     lag  last contact\n\
        1      c1:1     leader    0    -\n\
        2      c2:1     follower  0    0 ms ago\n\
        3      c3:1     follower  0    0 ms ago";
    assert_eq!(Page::new(&survey, findings(&survey)).to_string(), expected);
}

#[test]
fn faults_of_the_quorum_have_remedies() {
    fn one_down_one_wiped(survey: &mut Survey) {
        lose_leader(survey, &[2]);
        *survey.view_mut(1) = Ok(View { is_corelog: true, ..View::default() });
    }
    fn restarted(survey: &mut Survey) {
        lose_leader(survey, &[2]);
        *survey.view_mut(3) = unlisted();
    }
    fn wiped(survey: &mut Survey) {
        silence(survey, unlisted());
        let observer = Replica { id: 3, directory_id: Uuid([7; 16]), ..Replica::default() };
        survey.quorum_mut().observers.push(observer);
    }
    fn cut_off(survey: &mut Survey) {
        let view = survey.view_mut(3).clone();
        silence(survey, view);
    }
    fn unformed(survey: &mut Survey) {
        lose_leader(survey, &[2, 3]);
        *survey.view_mut(1) = Ok(View::default());
        survey.control.controllers.values_mut().for_each(|controller| controller.id = None);
    }
    let cases: [Case; 12] = [
        (unformed, "no_majority", "c1:1 has not joined a quorum"),
        (|s| lose_leader(s, &[2, 3]), "no_majority", "1 of 3 voters can vote (node 2: down;"),
        (|s| lose_leader(s, &[1, 2, 3]), "no_majority", "0 of 3 voters"),
        (one_down_one_wiped, "no_majority", "node 1 runs without the quorum's log"),
        (|s| lose_leader(s, &[1]), "no_controller", "an election"),
        (|s| s.control.source_failure = Some(String::new()), "broker_cut_off", "may be old"),
        (|s| s.quorum_mut().voters[1].state = State::Lagging, "voter_lagging", "voter 2 is"),
        (|s| silence(s, Err(String::new())), "voter_silent", "although its broker runs"),
        (cut_off, "voter_silent", "although it runs"),
        (restarted, "no_controller", "an election"),
        (|s| silence(s, unlisted()), "voter_silent", "although it runs"),
        (wiped, "voter_wiped", "`corelog cluster add-voter 3 --address c3:1`"),
    ];
    check(&cases, true);
}

#[test]
fn only_a_silent_voter_whose_broker_is_down_is_to_be_decommissioned() {
    for (is_broker_down, command) in [(true, "decommission 3`"), (false, "remove-voter 3`")] {
        let mut survey = Survey::healthy();
        silence(&mut survey, Err(String::new()));
        if is_broker_down {
            survey.broker_mut(3).report = Err(String::new());
        }
        let found = findings(&survey);
        assert!(found[0].kind == "voter_silent" && found[0].remedy.contains(command), "{found:?}");
    }
}

fn bury(survey: &mut Survey, id: i32) {
    let broker = survey.broker_mut(id);
    (broker.is_fenced, broker.report) = (true, Err("down".to_owned()));
}

#[test]
fn a_dead_voter_has_one_problem_and_its_broker_the_same_remedy() {
    for is_due in [false, true] {
        let mut survey = Survey::healthy();
        silence(&mut survey, Err(String::new()));
        bury(&mut survey, 3);
        let why = "voter 3 has been absent for 900 s, and no spare runs; no further voter may fail";
        let (kind, problem) = ("voter_not_replaced".into(), why.into());
        let reported = NodeFinding { kind, problem, is_fault: true, ..Default::default() };
        survey.quorum_mut().findings.extend(is_due.then_some(reported));
        let found = findings(&survey);
        let [voter, broker] = &found[..] else { panic!("{found:?}") };
        assert_eq!((&*voter.kind, &voter.remedy), ("voter_silent", &broker.remedy));
        assert_eq!([voter.problem == why, voter.remedy.contains("add-voter")], [is_due; 2]);
    }
}

#[test]
fn the_remedies_for_a_sole_replica_warn_of_its_loss_and_advise_no_election() {
    let mut survey = Survey::healthy();
    survey.add_broker(4, "broker");
    survey.add_topic("lone", &[&[4]]);
    survey.partition_mut().leader = None;
    bury(&mut survey, 4);
    let found = findings(&survey);
    let [broker, offline] = [0, 1].map(|at| found[at].remedy.as_str());
    assert!(broker.contains("only replica of 1 partition (lone-0), whose records are lost"));
    assert!(offline.contains("loses them") && !offline.contains("elect"), "{offline}");
    assert!(!broker.contains("empty node"), "{broker}");
}

#[test]
fn faults_of_brokers_and_partitions_have_remedies() {
    fn dead(survey: &mut Survey) {
        let broker = survey.broker_mut(2);
        (broker.is_fenced, broker.report) = (true, Err("a\nb".to_owned()));
    }
    let cases: [Case; 9] = [
        (dead, "broker_fenced", "broker 2 is fenced (a\\nb)"),
        (|s| s.broker_mut(2).is_fenced = true, "broker_fenced", "runs, but is fenced"),
        (|s| s.broker_mut(2).report = Err(String::new()), "broker_unreachable", "advertised"),
        (|s| s.report_mut(2).disks.failed.push("/d".into()), "directory_failed", "/d of broker 2"),
        (|s| s.add_topic("u", &[&[1, 9]]), "broker_unregistered", "decommission 9`"),
        (|s| s.partition_mut().leader = None, "offline", "1 partition (t-0) without a leader"),
        (|s| s.partition_mut().leader = None, "offline", "cluster elect --unclean"),
        (|s| s.partition_mut().in_sync = vec![1], "under_min_isr", "refusing acks=all"),
        (|s| s.partition_mut().in_sync = vec![1, 2], "under_replicated", "(t-0)"),
    ];
    check(&cases, true);
}

#[test]
fn a_quorum_that_needs_all_its_running_voters_is_not_healthy() {
    fn two_voters(survey: &mut Survey) {
        survey.quorum_mut().voters.pop();
        survey.add_broker(3, "broker");
    }
    let cases: [Case; 2] = [
        (two_voters, "two_voters", "no further voter may fail"),
        (|s| silence(s, Err("down".to_owned())), "voter_silent", "no further voter may fail"),
    ];
    check(&cases, true);
}

#[test]
fn notes_leave_a_cluster_healthy() {
    fn reassigning(survey: &mut Survey) {
        survey.add_broker(4, "broker");
        survey.partition_mut().replicas = vec![1, 2, 4, 3];
        let (topic, from, to) = ("t".to_owned(), vec![1, 2, 3], vec![1, 2, 4]);
        survey.reassignments = Some(Open(vec![Move { topic, from, to, ..Move::default() }]));
    }
    fn four_voters(survey: &mut Survey) {
        survey.quorum_mut().voters.push(Replica { id: 7, ..Replica::default() });
    }
    fn grown(survey: &mut Survey) {
        survey.add_topic("__i", &[&[1]]);
        survey.topic_configs.insert("__i".to_owned(), Configs::default());
    }
    fn racks(survey: &mut Survey) {
        for (id, rack) in [(1, "a"), (2, "a"), (3, "b")] {
            survey.broker_mut(id).rack = Some(rack.to_owned());
        }
        survey.add_topic("u", &[&[1, 2]]);
    }
    fn observer(survey: &mut Survey) {
        survey.quorum_mut().observers.push(Replica { id: 7, ..Replica::default() });
    }
    let cases: [Case; 12] = [
        (|s| s.add_topic("u", &[&[1]]), "unreplicated", "1 topic with only one replica: u"),
        (|s| s.set_defaults(&[("drained.nodes", "2")]), "drained", "up, drained"),
        (|s| s.add_broker(4, "broker,controller"), "not_a_voter", "add-voter 4 --address c4:1"),
        (observer, "not_a_voter", "add-voter 7 --address HOST:PORT"),
        (four_voters, "even_voters", "4 voters survive no more failures than 3"),
        (grown, "internal_topic_factor", "__i --replication-factor 3 --config min.insync"),
        (reassigning, "reassigning", "1 partition (t-0) being reassigned"),
        (|s| s.set_defaults(&[(TEMPORARY_THROTTLE, "1")]), "leftover_throttle", "--cancel"),
        (|s| s.set_defaults(&[(THROTTLED_RATES[0], "1")]), "throttle", "on all brokers"),
        (|s| s.broker_mut(1).rack = Some("a".into()), "rack_missing", "broker 2,3 has no rack"),
        (racks, "rack_violation", "1 partition (u-0) in fewer racks"),
        (
            |s| s.add_topic("u", &[&[1, 2][..]; 12]),
            "imbalance",
            "3 replicas, where its share is 11",
        ),
    ];
    check(&cases, false);
}

#[test]
fn only_a_minimum_of_one_that_three_replicas_inherit_is_a_note() {
    for (name, replicas, configs, is_noted) in [
        ("inherited", &[1, 2, 3][..], Configs::inherited(MIN_ISR, "1"), true),
        ("its own", &[1, 2, 3], Configs::of(&[(MIN_ISR, "1")]), false),
        ("higher", &[1, 2, 3], Configs::inherited(MIN_ISR, "2"), false),
        ("two replicas", &[1, 2], Configs::inherited(MIN_ISR, "1"), false),
    ] {
        let mut survey = Survey::healthy();
        survey.add_topic("u", &[replicas]);
        survey.topic_configs.insert("u".to_owned(), configs);
        let found = findings(&survey);
        let found = Vec::from_iter(found.iter().map(|one| (&*one.kind, one.is_fault)));
        assert_eq!(found, Vec::from_iter(is_noted.then_some(("low_min_isr", false))), "{name}");
    }
}

fn report(survey: &mut Survey, broker: i32, kind: &str, topic_id: Uuid) {
    let partition = if topic_id.is_zero() { -1 } else { 0 };
    let finding = NodeFinding {
        kind: kind.into(),
        is_fault: true,
        topic_id,
        partition,
        ..Default::default()
    };
    survey.report_mut(broker).disks.findings.push(finding);
}

#[test]
fn a_full_disk_comes_first_and_is_the_remedy_of_its_effects() {
    let effects: [fn(&mut Survey); 6] = [
        |s| s.partition_mut().in_sync = vec![1],
        |s| s.partition_mut().in_sync = vec![1, 2],
        |s| s.partition_mut().leader = None,
        |s| s.broker_mut(2).is_fenced = true,
        |s| s.quorum_mut().voters[1..].iter_mut().for_each(|one| one.state = State::Silent),
        |s| lose_leader(s, &[]),
    ];
    for effect in effects {
        let mut survey = Survey::healthy();
        (1..=3).for_each(|id| report(&mut survey, id, "disk_full", Uuid::ZERO));
        effect(&mut survey);
        let found = findings(&survey);
        assert!(found.len() > 3 && found[0].kind == "disk_full", "{found:?}");
        for remedy in found[3..].iter().map(|one| &one.remedy) {
            assert!(remedy.starts_with("free disk space") && !remedy.contains("start"), "{remedy}");
        }
    }
}

#[test]
fn only_a_broker_that_is_down_is_to_be_started() {
    let mut survey = Survey::healthy();
    survey.partition_mut().in_sync = vec![1];
    survey.broker_mut(3).report = Err(String::new());
    let remedy = &findings(&survey)[1].remedy;
    assert!(remedy.starts_with("start broker 3; wait for the replicas on broker 2 "), "{remedy}");
}

#[test]
fn only_a_lasting_outage_calls_for_a_recovery() {
    for is_lasting in [false, true] {
        let mut survey = Survey::healthy();
        lose_leader(&mut survey, &[2, 3]);
        survey.view_mut(1).as_mut().expect("a view").has_lasting_outage = is_lasting;
        assert_eq!(findings(&survey)[0].remedy.contains("cluster recover"), is_lasting);
    }
}

#[test]
fn users_topics_are_named_before_internal_ones() {
    let mut survey = Survey::healthy();
    survey.add_topic("__consumer_offsets", &[&[1, 2, 3][..]; 6]);
    survey.add_topic("_schemas", &[&[1, 2, 3]]);
    for at in 0..3_u8 {
        let topic = &mut survey.topics[usize::from(at)];
        topic.id = Uuid([at + 1; 16]);
        topic.partitions.iter_mut().for_each(|partition| partition.leader = None);
        report(&mut survey, 1, "segment_damaged", Uuid([at + 1; 16]));
    }
    let found = findings(&survey);
    assert!(found[0].problem.starts_with("broker 1, t"), "{found:?}");
    assert!(found[3].problem.contains("(t-0, t-1, t-2, __consumer_offsets-0"), "{found:?}");
}

#[test]
fn hidden_configs_matter_only_while_a_replica_is_missing() {
    let configs_denial = Some(crate::failure::Failure::Declined(String::new()));
    let mut survey = Survey { configs_denial, ..Survey::healthy() };
    survey.topic_configs.clear();
    assert!(findings(&survey).is_empty());
    survey.topics[0].partitions[0].in_sync.truncate(1);
    let kinds = Vec::from_iter(findings(&survey).into_iter().map(|one| one.kind));
    assert_eq!(kinds, ["under_replicated", "configs_hidden"]);
}

#[test]
fn only_an_absent_or_lagging_node_degrades_a_cluster() {
    fn add_fenced(survey: &mut Survey) {
        survey.add_broker(4, "broker");
        let broker = survey.broker_mut(4);
        (broker.is_fenced, broker.report) = (true, Err("down".to_owned()));
    }
    type Change = fn(&mut Survey);
    let rows: [(&str, Change, bool); 6] = [
        ("a healthy cluster", |_| {}, false),
        ("a voter is silent", |survey| silence(survey, Err("down".to_owned())), true),
        ("a broker has just stopped", |it| it.broker_mut(3).report = Err("down".to_owned()), true),
        ("a replica catches up", |survey| survey.partition_mut().in_sync.truncate(2), true),
        ("an emptied broker has left", add_fenced, false),
        ("a topic has one replica", |survey| survey.add_topic("lone", &[&[1]]), false),
    ];
    for (name, change, expected) in rows {
        let mut survey = Survey::healthy();
        change(&mut survey);
        assert_eq!(is_degraded(&survey), expected, "{name}");
    }
}
