//! The decisions of the mirror commands.

use std::collections::BTreeMap;
use std::time::Duration;

use corelog_config::mirror::{Mirror, Selection, State, key};
use corelog_mirror::report::{
    CopyState, NodeReport, PartitionReport, Problem, SyncReport, TopicReport,
};

use super::adopt::{Verdict, judge};
use super::arguments::{Limit, Scope};
use super::create::{Given, plan, undo};
use super::logs::{Logs, Open, TopicLogs};
use super::outcome::{Outcome, losses, record, verify};
use super::readiness::{Ends, Readiness, Step, absent};
use super::seal::{is_writable, refreshed};
use super::status::Page;
use super::stored::Stored;
use super::topics::{Marked, Marks};
use super::view::View;
use crate::failure::Failure;

/// Partition 0, just after a contact with the source.
fn at(end: i64, source: i64) -> PartitionReport {
    PartitionReport {
        state: CopyState::Copying,
        end: Some(end),
        source_end: Some(source),
        source_stable: Some(source),
        contact_age_ms: Some(0),
        ..PartitionReport::default()
    }
}

fn in_state(state: CopyState) -> PartitionReport {
    PartitionReport { state, ..at(5, 5) }
}

fn aged(seconds: u64) -> PartitionReport {
    PartitionReport { contact_age_ms: Some(seconds * 1000), ..at(5, 5) }
}

/// The mirrored topic `t` and the promoted topic `old`. Each report is from another broker.
fn view(state: State, partitions: u32, led: Vec<PartitionReport>) -> View {
    let reports = (1..).zip(led).map(|(node, one)| {
        let report = NodeReport {
            topics: [("t".to_owned(), TopicReport { partitions, led: vec![one] })].into(),
            sealed: [("old".to_owned(), "promoted".to_owned())].into(),
            sync: Some(SyncReport::default()),
            ..NodeReport::default()
        };
        (node, Ok(BTreeMap::from([("m".to_owned(), report)])))
    });
    View::new(&Mirror { name: "m".to_owned(), state, ..Mirror::default() }, &reports.collect())
}

fn faults(problems: &[Problem]) -> String {
    Vec::from_iter(problems.iter().filter(|one| one.is_fault).map(|one| &*one.kind)).join(" ")
}

fn word(step: &Step) -> String {
    match step {
        Step::Fail(problem) => format!("fail {}", problem.kind),
        Step::Wait(problems) => faults(problems),
        Step::Watch => "watch".to_owned(),
        Step::Sync(_) => "sync".to_owned(),
        Step::Seal(ends) => format!("seal {:?}", ends["t"]),
    }
}

fn only(pattern: &str) -> Scope {
    Scope(Some(Selection::new(Some(pattern)).expect("valid")))
}

fn log(is_mirrored: bool, ends: &[Option<i64>], producers: &[Option<i64>]) -> TopicLogs {
    let open = producers.iter().map(|&producer_id| Open {
        topic: "t".to_owned(),
        partition: 0,
        start_offset: 1,
        producer_id,
    });
    let marks = vec![Marks { mirror: is_mirrored.then(|| "m".to_owned()), ..Marks::default() }];
    TopicLogs { marks, ends: ends.to_vec(), open: open.collect() }
}

#[test]
fn reports_are_merged() {
    use State::{Active, Paused, Sealed};
    let second = PartitionReport { partition: 1, ..at(1, 5) };
    let later = PartitionReport { leader_epoch: 1, ..at(4, 5) };
    for (state, partitions, led, lag, expected) in [
        (Active, 2, vec![at(2, 5), second], Some(7), ""),
        (Active, 1, vec![in_state(CopyState::Stopped), later.clone()], Some(1), ""),
        (Active, 1, vec![later, at(0, 5)], Some(1), ""),
        (Active, 1, vec![at(9, 5)], Some(0), ""),
        (Active, 2, vec![at(2, 5)], None, "no_report"),
        (Active, 1, vec![in_state(CopyState::Unreachable)], Some(0), "unreachable"),
        (Active, 1, vec![], None, "no_sync"),
        (Paused, 1, vec![in_state(CopyState::Paused)], Some(0), ""),
        (Sealed, 1, vec![at(5, 5)], None, "unfinished"),
        (Sealed, 1, vec![], None, ""),
    ] {
        let view = view(state, partitions, led);
        assert_eq!((view.lag.records, &*faults(&view.problems)), (lag, expected), "{view:?}");
        assert_eq!(view.is_healthy, expected.is_empty());
    }
}

#[test]
fn text_from_the_source_forges_no_line() {
    let problem = Some(Problem::fault("denied", "a\nforged\x1b[2J", "b\nforged"));
    let mirrors = vec![view(State::Active, 1, vec![PartitionReport { problem, ..at(1, 2) }])];
    let text = Page { mirrors, has_partitions: true }.to_string();
    assert!(text.contains("- t-0: a\\nforged"), "{text}");
    assert!(!text.contains("\nforged") && !text.contains('\x1b'), "{text}");
}

#[test]
fn a_promotion_names_what_is_in_its_way() {
    use State::{Active, Paused};
    let open = PartitionReport { source_stable: Some(3), ..at(5, 5) };
    for (state, partitions, led, topics, expected) in [
        (Active, 1, vec![at(5, 5)], "t", "watch"),
        (Active, 1, vec![at(4, 5)], "t", "behind"),
        (Active, 1, vec![at(6, 5)], "t", "behind"),
        (Active, 1, vec![open], "t", "open_transaction"),
        (Active, 1, vec![aged(31)], "t", "not_copying"),
        (Active, 2, vec![at(5, 5)], "t", "not_copying"),
        (Active, 1, vec![], "t", "not_copying"),
        (Active, 1, vec![in_state(CopyState::Starting)], "t", "not_copying"),
        (Active, 2, vec![in_state(CopyState::Stopped)], "t", "fail stopped"),
        (Active, 1, vec![in_state(CopyState::Stopped)], "other", "watch"),
        (Paused, 1, vec![at(5, 5)], "t", "fail paused"),
    ] {
        let (view, zero) = (view(state, partitions, led), Duration::ZERO);
        let step = Readiness::default().observe(&view, &only(topics), zero, zero);
        assert_eq!(word(&step), expected, "{view:?}");
    }
}

#[test]
fn the_source_confirms_its_ends_before_and_after_the_last_round() {
    let mut readiness = Readiness::default();
    for (second, report, expected) in [
        (0, at(5, 5), "watch"),
        (4, at(5, 5), "watch"),
        (6, aged(2), "watch"),
        (7, aged(2), "sync"),
        (8, aged(2), "watch"),
        (9, at(6, 6), "source_written"),
        (13, at(6, 6), "watch"),
        (14, at(6, 6), "sync"),
        (15, in_state(CopyState::Starting), "not_copying"),
        (16, at(6, 6), "watch"),
        (21, at(6, 6), "sync"),
        (22, at(6, 6), "seal [6]"),
    ] {
        let (view, now) = (view(State::Active, 1, vec![report]), Duration::from_secs(second));
        let step = readiness.observe(&view, &Scope::default(), now, now);
        assert_eq!(word(&step), expected, "at {second} s");
        if expected == "sync" {
            readiness.synced(now);
        }
    }
}

#[test]
fn the_copy_needs_all_partitions_of_the_source() {
    let view = view(State::Active, 1, vec![at(5, 5)]);
    for (topic, count, topics, is_absent) in [
        ("t", 1, ".*", false),
        ("t", 2, ".*", true),
        ("new", 1, ".*", true),
        ("new", 1, "t", false),
        ("old", 9, ".*", false),
    ] {
        let found = absent(&view, &only(topics), &[(topic.to_owned(), count)].into());
        assert_eq!(found.is_some(), is_absent, "{topic} {count} {topics}");
    }
}

#[test]
fn sealed_logs_are_compared_with_the_recorded_ends() {
    let (recorded, before) = (Ends::from([("t".to_owned(), vec![5])]), ["t".to_owned()]);
    for (ends, now, later) in [
        (vec![Some(5)], "", ""),
        (vec![Some(4)], "end_lower", "end_lower"),
        (vec![Some(6)], "end_higher", ""),
        (vec![Some(5), Some(1)], "end_higher", ""),
        (vec![None], "unverified", "unverified"),
    ] {
        let logs = Logs::from([("t".to_owned(), log(false, &ends, &[]))]);
        assert_eq!(faults(&verify(&recorded, &logs, &[])), now, "{ends:?}");
        assert_eq!(faults(&verify(&recorded, &logs, &before)), later, "{ends:?}");
    }
}

#[test]
fn a_transaction_that_only_the_copy_has_open_holds_up_a_promotion() {
    let view =
        view(State::Active, 1, vec![PartitionReport { has_open_transaction: true, ..at(5, 5) }]);
    let step =
        Readiness::default().observe(&view, &Scope::default(), Duration::ZERO, Duration::ZERO);
    assert_eq!(word(&step), "open_transaction");
}

#[test]
fn ends_are_recorded_if_they_fit() {
    for (ends, fits) in [(vec![0, 7], true), (vec![i64::MAX; 2000], false)] {
        let marks = Marks::default().after_seal("m", Some(&ends));
        assert_eq!(marks.sealed.as_deref(), Some("m:promoted"));
        assert_eq!(marks.recorded_ends(), fits.then_some(ends));
    }
}

#[test]
fn a_loss_counts_from_the_logs_end_and_is_unknown_without_a_report() {
    let logs = Logs::from([("t".to_owned(), log(true, &[Some(4), Some(4)], &[]))]);
    let found = losses(&view(State::Active, 2, vec![at(2, 9)]), &logs, &["t".to_owned()]);
    assert_eq!(Vec::from_iter(found.iter().map(|loss| loss.lag.records)), [None, Some(5)]);
}

#[test]
fn only_copied_transactions_keep_a_sealed_log_closed() {
    for (log, is_listed, expected) in [
        (log(false, &[None], &[]), false, true),
        (log(true, &[Some(5)], &[]), false, false),
        (log(false, &[Some(5)], &[Some(7)]), false, true),
        (log(false, &[Some(5)], &[Some((1 << 62) + 7)]), false, false),
        (log(false, &[Some(5)], &[None]), true, false),
        (log(false, &[Some(5)], &[None]), false, true),
    ] {
        let aborted = if is_listed { log.open.clone() } else { Vec::new() };
        assert_eq!(is_writable(&log, &aborted), expected, "{log:?}");
    }
}

#[test]
fn an_adopted_log_must_be_as_it_was_compared() {
    for (after, expected) in [
        (log(true, &[Some(5)], &[]), Verdict::Unchanged),
        (log(false, &[Some(5)], &[]), Verdict::Pending),
        (log(true, &[None], &[]), Verdict::Pending),
        (log(false, &[Some(6)], &[]), Verdict::Written),
        (log(true, &[Some(6)], &[]), Verdict::Written),
        (log(true, &[Some(5), Some(0)], &[]), Verdict::Written),
        (log(true, &[Some(5)], &[Some(7)]), Verdict::Written),
    ] {
        assert_eq!(judge(&log(false, &[Some(5)], &[]), Some(&after)), expected, "{after:?}");
    }
}

#[test]
fn an_update_changes_only_what_is_given() {
    let from = |from: &str| Given { from: Some(from.to_owned()), ..Given::default() };
    let login = [("bootstrap.servers", Some("a:1")), ("topics", Some("t")), ("credentials", None)];
    let sealed = [login[0], ("state", Some("sealed"))];
    for (known, given, expected) in [
        (&login[..0], from("a:1, b:2"), Ok("bootstrap.servers=a:1,b:2")),
        (&login[..0], Given::default(), Err("needs --from")),
        (&login[..], from("a:1"), Ok("")),
        (&login[..], Given { acls: Some(false), ..Given::default() }, Ok("acls=false")),
        (
            &login[..],
            Given { limit: Some(Limit(None)), ..from("a:1") },
            Ok("max.bytes.per.second="),
        ),
        (&login[..], from("b:2"), Err("--from-config again")),
        (&login[..2], from("b:2"), Ok("bootstrap.servers=b:2")),
        (&login[..], Given { topics: Some("*(".to_owned()), ..from("a:1") }, Err("--topics")),
        (&sealed[..], from("a:1"), Err("corelog mirror delete m")),
    ] {
        let stored = known.iter().map(|(name, value)| (key("m", name), value.map(str::to_owned)));
        match (plan("m", &given, &Stored(stored.collect())), expected) {
            (Ok((_, changes)), Ok(expected)) => {
                let all = changes.into_iter().map(|(key, to)| key + "=" + &to.unwrap_or_default());
                assert_eq!(String::from_iter(all).replace("mirror.m.", ""), expected);
            }
            (Err(why), Err(expected)) => assert!(why.to_string().contains(expected), "{why}"),
            (found, _) => panic!("{given:?}: {found:?}"),
        }
    }
}

#[test]
fn a_failed_adoption_takes_its_settings_back() {
    let all = ["bootstrap.servers", "credentials", "topics", "acls"];
    let changes = all.map(|name| (key("m", name), Some("new".to_owned())));
    for (known, expected) in [
        (&all[..0], "bootstrap.servers= credentials= topics= acls="),
        (&all[..3], "topics=old acls="),
    ] {
        let stored = known.iter().map(|name| (key("m", name), Some("old".to_owned())));
        let undone = undo("m", &Stored(stored.collect()), &changes).into_iter();
        let undone = Vec::from_iter(undone.map(|(key, to)| key + "=" + &to.unwrap_or_default()));
        assert_eq!(undone.join(" ").replace("mirror.m.", ""), expected);
    }
}

#[test]
fn a_promotion_waits_for_the_schedulers_that_read_or_write_its_topics() {
    for (topic, target, expected) in [
        ("t", "other", "schedule_running"),
        ("other", "t", "schedule_running"),
        ("other", "old", "watch"),
    ] {
        let sending = [(topic.to_owned(), target.to_owned())].into();
        let view = View { sending, ..view(State::Active, 1, vec![at(5, 5)]) };
        let zero = Duration::ZERO;
        let step = Readiness::default().observe(&view, &only("t|old"), zero, zero);
        assert_eq!(word(&step), expected);
    }
}

#[test]
fn a_promotion_sees_what_others_did_while_it_waited() {
    let mirrored = Marks { mirror: Some("m".to_owned()), ..Marks::default() };
    let known = Marked::from([("t".to_owned(), mirrored.clone())]);
    for (topic, marks, is_kept) in [
        ("t", mirrored.clone(), true),
        ("t", mirrored.after_seal("m", Some(&vec![5])), true),
        ("t", Marks::default(), false),
        ("new", mirrored, false),
    ] {
        let current = Marked::from([(topic.to_owned(), marks)]);
        let found = refreshed(&known, &current, "m");
        assert_eq!(found, if is_kept { current } else { Marked::new() });
    }
}

#[test]
fn a_failover_prints_its_losses_although_the_brokers_fail() {
    let failure = || Failure::Declined("no controller".to_owned());
    let mut outcome = Outcome::default();
    assert!(outcome.interrupt(failure()).is_err());
    let view = view(State::Active, 1, vec![at(2, 9)]);
    outcome.losses = losses(&view, &Logs::new(), &["t".to_owned()]);
    outcome.interrupt(failure()).expect("there are losses to print");
    assert_eq!(faults(&outcome.problems), "unfinished");
    let text = outcome.to_string();
    assert!(text.contains("(7 in all)") && text.contains("no controller"), "{text}");
}

#[test]
fn a_later_failover_reports_what_the_first_has_recorded() {
    for (partitions, fits) in [(2, true), (2000, false)] {
        let log = log(true, &vec![Some(4); partitions], &[Some(7)]);
        let (open, logs) = (log.open.clone(), Logs::from([("t".to_owned(), log)]));
        let mut first = losses(&view(State::Active, 1, vec![at(2, 9)]), &logs, &["t".to_owned()]);
        let (recorded, mut later) = (record(&first, &open), Outcome::default());
        assert_eq!(later.recall("t", recorded.get("t").map(String::as_str)), fits);
        if fits {
            first.reverse();
            assert_eq!((later.losses, later.aborted_transactions), (first, open));
        }
    }
}
