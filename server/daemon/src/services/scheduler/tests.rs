//! Reports become findings and metrics.

use corelog_scheduler::assignment::{Inherit, Led, Obstacle};
use corelog_scheduler::report::Due;

use super::*;

const NOW: i64 = 1_000_000_000;

fn holding(obstacle: Option<Obstacle>, partitions: &[i32]) -> Holding {
    let (with_same_id, with_other_id) = (Inherit::Nothing, Inherit::Nothing);
    let led =
        |index: &i32| (*index, Led { leader_epoch: 0, origin: 0, with_same_id, with_other_id });
    let (name, target) = ("later".to_owned(), "jobs".to_owned());
    let led = partitions.iter().map(led).collect();
    Holding {
        name,
        id: [1; 16],
        target,
        target_shape: None,
        obstacle,
        grace_ms: 0,
        keep_ms: None,
        led,
    }
}

/// A partition whose one record, at offset 7, was due so many seconds before [`NOW`].
fn late(partition: i32, seconds: i64) -> PartitionReport {
    PartitionReport {
        topic: "later".to_owned(),
        partition,
        waiting: Some(1),
        next: Some(Due { at_ms: NOW - seconds * 1000, offset: 7 }),
        sent: 0,
        refused: 0,
        deleted: 0,
        refusal: None,
        problem: None,
    }
}

fn unread(partition: i32) -> PartitionReport {
    PartitionReport { waiting: None, next: None, ..late(partition, 0) }
}

/// One line for each finding, notes first.
fn found(obstacle: Option<Obstacle>, reports: Option<&[PartitionReport]>) -> Vec<String> {
    let all = survey(&[&holding(obstacle, &[0, 1])], reports, NOW, &mut Tallies::default());
    let examples = all.findings.kinds().flat_map(|(examples, _)| examples);
    Vec::from_iter(examples.map(|one| {
        assert_eq!(one.kind, "scheduler");
        format!("{} {}; {}", if one.is_fault { "fault" } else { "note" }, one.problem, one.remedy)
    }))
}

/// The parts of each expected line are separated by `*`.
#[track_caller]
fn check(found: &[String], expected: &[&str]) {
    assert_eq!(found.len(), expected.len(), "{found:?} for {expected:?}");
    for (line, parts) in found.iter().zip(expected) {
        assert!(parts.split('*').all(|part| line.contains(part)), "{line} lacks {parts}");
    }
}

#[test]
fn a_partitions_trouble_is_a_fault_once_a_record_suffers() {
    let failing = |report| PartitionReport { problem: Some("no leader".to_owned()), ..report };
    let refusal = Some("too large".to_owned());
    let cases: [(PartitionReport, &[&str]); 11] = [
        (late(1, -5), &[]),
        (late(1, 59), &[]),
        (unread(1), &[]),
        (late(2, 60), &[]),
        (late(1, 60), &["fault holding topic later, partition 1:*offset 7 is 60 s*behind"]),
        (late(1, 3 * 86_400), &["fault *3 d overdue"]),
        (failing(late(1, 0)), &["fault *offset 7 is 0 s overdue: no leader"]),
        (failing(late(1, -5)), &["note *partition 1*no progress: no leader"]),
        (failing(unread(1)), &["fault *partition 1*no progress: no leader"]),
        (PartitionReport { refusal, ..late(1, -5) }, &["fault *jobs refuses records: too large"]),
        (PartitionReport { deleted: 3, ..late(1, -5) }, &["note *3 of its records were deleted"]),
    ];
    for (report, expected) in cases {
        check(&found(None, Some(&[report])), expected);
    }
}

#[test]
fn an_obstacle_is_one_finding_with_the_latest_record() {
    for (obstacle, seconds, expected) in [
        (Obstacle::Paused, -5, "note *later sends nothing*topic later delivery.paused=false"),
        (Obstacle::Paused, 600, "note *partition 1*offset 7 is 10 min overdue*paused"),
        (Obstacle::NoTarget, -5, "note *jobs does not exist*topic create jobs"),
        (Obstacle::NoTarget, 1, "fault *partition 1*offset 7 is 1 s overdue*does not exist"),
        (Obstacle::TargetIsReadOnly, -5, "note *read-only*promote"),
        (Obstacle::TargetIsReadOnly, 7200, "fault *2 h overdue*read-only"),
        (Obstacle::TargetIsNotAllowed, -5, "note *internal*delivery.target.topic=TOPIC"),
        (Obstacle::TargetIsNotAllowed, 0, "fault *0 s overdue*internal"),
    ] {
        let reports = [late(0, seconds - 1), late(1, seconds)];
        check(&found(Some(obstacle), Some(&reports)), &[expected]);
    }
}

#[test]
fn a_silent_scheduler_is_a_fault_only_while_it_has_work() {
    check(&found(None, None), &["fault *does not respond*holding topic later;"]);
    check(&found(None, Some(&[])), &[]);
    let idle = survey(&[], None, NOW, &mut Tallies::default());
    assert_eq!((idle.findings.kinds().count(), idle.topics.len()), (0, 0));
}

#[test]
fn the_overdue_time_grows_during_a_pause_and_while_it_is_unknown() {
    let (paused, mut tallies) = (holding(Some(Obstacle::Paused), &[0, 1]), Tallies::default());
    // The seconds after NOW, the reports, the waiting records and the overdue seconds.
    for (seconds, reports, waiting, overdue) in [
        (0, None, None, 0),
        (70, None, None, 70),
        (80, Some(vec![late(0, -90), late(1, -100)]), Some(2), 0),
        (95, Some(vec![late(0, -90), late(1, -100)]), Some(2), 5),
        (100, None, None, 5),
        (130, Some(vec![late(0, -200)]), None, 35),
        (160, Some(vec![late(0, -200), unread(1)]), None, 65),
        (170, Some(vec![late(0, 0), unread(1)]), None, 170),
        (180, Some(vec![late(0, -200), late(1, -200)]), Some(2), 0),
    ] {
        let all = survey(&[&paused], reports.as_deref(), NOW + seconds * 1000, &mut tallies);
        let figures = &all.topics[0];
        assert_eq!((figures.waiting, figures.overdue_ms), (waiting, overdue * 1000), "{seconds}");
    }
}

#[test]
fn counters_outlast_restarts_and_partitions_that_leave() {
    let mut tallies = Tallies::default();
    // The led partitions, the count that each reports, and the total.
    for (led, count, total) in [
        (&[0, 1][..], Some(5), 10),
        (&[0, 1][..], None, 10),
        (&[0, 1][..], Some(6), 12),
        (&[0][..], Some(7), 13),
        (&[0][..], Some(2), 15),
        (&[0, 1][..], Some(8), 29),
    ] {
        let reports = count.map(|sent| {
            let (refused, deleted) = (2 * sent, 3 * sent);
            let report = |at: &i32| PartitionReport { sent, refused, deleted, ..late(*at, -5) };
            Vec::from_iter(led.iter().map(report))
        });
        let all = survey(&[&holding(None, led)], reports.as_deref(), NOW, &mut tallies);
        let one = &all.topics[0];
        assert_eq!((one.sent, one.refused, one.deleted), (total, 2 * total, 3 * total));
    }
}
