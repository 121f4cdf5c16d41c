//! Makes a holding topic's findings from the reports on its partitions.

use corelog_core::finding::Finding;
use corelog_core::schedule::{PAUSED, TARGET};
use corelog_scheduler::assignment::{Holding, Obstacle};
use corelog_scheduler::report::PartitionReport;

use crate::services::kinds::SCHEDULER;

/// A record that nothing is known to hold back is overdue so long after it is due.
const OVERDUE_MS: i64 = 60_000;

const SEE_CAUSE: &str = "see the other findings and the node's log; the scheduler keeps trying";

/// The process has not answered, although it has `count` holding topics.
pub(super) fn silence(first: &Holding, count: usize) -> Finding {
    let others = if count > 1 { format!(" and {} more", count - 1) } else { String::new() };
    let problem = format!(
        "{} does not respond, so nothing is sent from the holding topic {}{others}",
        SCHEDULER.title, first.name
    );
    let remedy = "see the node's log; if memory has run out, raise services.memory.bytes";
    Finding::fault(SCHEDULER.finding, problem, remedy)
}

pub(super) fn of_topic(
    holding: &Holding,
    reports: &[&PartitionReport],
    now_ms: i64,
) -> Vec<Finding> {
    let due = reports.iter().filter_map(|report| Late::of(report, now_ms));
    let latest = due.max_by_key(|late| late.ms);
    let mut all = Vec::from_iter(holding.obstacle.map(|one| held_back(holding, one, latest)));
    for report in reports {
        all.extend(delay(holding, report, now_ms));
        all.extend(refusal(holding, report));
        all.extend(deletion(holding, report));
    }
    all
}

/// A partition's earliest record, which is due and unsent.
struct Late {
    partition: i32,
    offset: i64,
    ms: i64,
}

impl Late {
    fn of(report: &PartitionReport, now_ms: i64) -> Option<Late> {
        let next = report.next.as_ref()?;
        let ms = now_ms.saturating_sub(next.at_ms);
        (ms >= 0).then_some(Late { partition: report.partition, offset: next.offset, ms })
    }

    fn text(&self, holding: &Holding) -> String {
        let time = match self.ms / 1000 {
            seconds @ ..120 => format!("{seconds} s"),
            seconds @ 120..7200 => format!("{} min", seconds / 60),
            seconds @ 7200..172_800 => format!("{} h", seconds / 3600),
            seconds => format!("{} d", seconds / 86_400),
        };
        let place = place(holding, self.partition);
        format!("{place}: the record at or after offset {} is {time} overdue", self.offset)
    }
}

fn place(holding: &Holding, partition: i32) -> String {
    format!("holding topic {}, partition {partition}", holding.name)
}

/// An obstacle concerns all partitions, so its one finding names the record that has waited most.
fn held_back(holding: &Holding, obstacle: Obstacle, latest: Option<Late>) -> Finding {
    let Holding { name, target, .. } = holding;
    let retarget = format!("`corelog config set topic {name} {TARGET}=TOPIC`");
    let (cause, remedy) = match obstacle {
        Obstacle::Paused => (
            "its delivery is paused".to_owned(),
            format!("resume it with `corelog config set topic {name} {PAUSED}=false`"),
        ),
        Obstacle::NoTarget => (
            format!("its target {target} does not exist"),
            format!("run `corelog topic create {target}`, or choose another with {retarget}"),
        ),
        Obstacle::TargetIsReadOnly => (
            format!("its target {target} is read-only, since it is mirrored or being restored"),
            format!(
                "promote the target's mirror, finish its restore, or choose another with {retarget}"
            ),
        ),
        Obstacle::TargetIsNotAllowed => (
            format!("its target {target} is an internal topic or a holding topic"),
            format!("choose another with {retarget}"),
        ),
    };
    let is_fault = latest.is_some() && obstacle != Obstacle::Paused;
    let problem = match latest {
        Some(late) => format!("{}, because {cause}", late.text(holding)),
        None => format!("holding topic {name} sends nothing, because {cause}"),
    };
    Finding { is_fault, ..Finding::note(SCHEDULER.finding, problem, remedy) }
}

/// A problem is a fault if it holds a record back, or hides whether it does.
fn delay(holding: &Holding, report: &PartitionReport, now_ms: i64) -> Option<Finding> {
    let late = Late::of(report, now_ms).filter(|_| holding.obstacle.is_none());
    match (late, &report.problem) {
        (Some(late), Some(cause)) => {
            let problem = format!("{}: {cause}", late.text(holding));
            Some(Finding::fault(SCHEDULER.finding, problem, SEE_CAUSE))
        }
        (Some(late), None) => (late.ms >= OVERDUE_MS).then(|| {
            let problem = format!("{}, because the scheduler is behind", late.text(holding));
            let remedy = "wait while corelog_scheduled_sent_records_total rises; if this recurs, \
                          spread the due times, or the holding topic's partitions over more nodes";
            Finding::fault(SCHEDULER.finding, problem, remedy)
        }),
        (None, Some(cause)) => {
            let place = place(holding, report.partition);
            let problem = format!("{place}: the scheduler makes no progress: {cause}");
            let is_fault = report.waiting.is_none();
            Some(Finding { is_fault, ..Finding::note(SCHEDULER.finding, problem, SEE_CAUSE) })
        }
        (None, None) => None,
    }
}

fn refusal(holding: &Holding, report: &PartitionReport) -> Option<Finding> {
    let (reason, target) = (report.refusal.as_ref()?, &holding.target);
    let place = place(holding, report.partition);
    let problem = format!("{place}: the target {target} refuses records: {reason}");
    let remedy = format!(
        "make {target} accept them with `corelog config set topic {target}`; they are tried again \
         with growing pauses"
    );
    Some(Finding::fault(SCHEDULER.finding, problem, remedy))
}

fn deletion(holding: &Holding, report: &PartitionReport) -> Option<Finding> {
    (report.deleted > 0).then(|| {
        let (place, count) = (place(holding, report.partition), report.deleted);
        let problem = format!("{place}: {count} of its records were deleted before they were sent");
        let remedy = "if that was a mistake, produce them again; `corelog cluster changes` shows \
                      who has deleted records";
        Finding::note(SCHEDULER.finding, problem, remedy)
    })
}
