//! Scheduled delivery: the holding topics with a leader here, and the scheduler's process.

use std::sync::atomic::Ordering;

use super::family::{Family, counter, gauge};
use crate::services::SCHEDULER;

pub(super) const FAMILIES: &[Family] = &[
    gauge("corelog_scheduled_waiting_records", &["topic"])
        .help("Unsent records in the partitions led here; absent while the number is unknown.")
        .of(|s, out| out.holding(s, |one| one.waiting)),
    gauge("corelog_scheduled_overdue_seconds", &["topic"])
        .help("How long the earliest of them has been due; it also grows while that is unknown.")
        .of(|s, out| out.holding(s, |one| Some(one.overdue_ms as f64 / 1e3))),
    counter("corelog_scheduled_sent_records_total", &["topic"])
        .help("Records that this node has sent from the holding topic to its target.")
        .of(|s, out| out.holding(s, |one| Some(one.sent))),
    counter("corelog_scheduled_refused_records_total", &["topic"])
        .help("Refusals of a record by the target. The record is tried again later.")
        .of(|s, out| out.holding(s, |one| Some(one.refused))),
    counter("corelog_scheduled_deleted_records_total", &["topic"])
        .help("Records that were deleted while they waited, and so were never sent.")
        .of(|s, out| out.holding(s, |one| Some(one.deleted))),
    gauge("corelog_scheduler_running", &[])
        .help("1 while the process of the scheduler runs; it does so only while it has work.")
        .of(|_, out| out.add(&[], u8::from(SCHEDULER.is_running.load(Ordering::Relaxed)))),
    counter("corelog_scheduler_restarts_total", &[])
        .help("How often that process has failed.")
        .of(|_, out| out.add(&[], SCHEDULER.restarts.load(Ordering::Relaxed))),
];
