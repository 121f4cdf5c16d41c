//! Waits for reports that show the loads where they are now, so that a balance does not repeat or
//! undo the last one.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::{Duration, Instant};

use corelog_core::autopilot::figures::is_idle;
use corelog_core::autopilot::report::Figures;
use corelog_core::id::TopicPartition;

use crate::client::Cluster;
use crate::cluster::ids;
use crate::cluster::nodes::Disks;
use crate::cluster::survey::Survey;
use crate::failure::Failure;
use crate::progress;

/// A broker that has got so many bytes since its report is not idle, whatever that says.
const GROWTH: u64 = 16 << 20;

/// The command waits for two rounds, within these bounds in milliseconds.
const PATIENCE: (u64, u64) = (5_000, 120_000);

/// The least and the most milliseconds between two surveys.
const PAUSE: (u64, u64) = (500, 10_000);

/// Surveys again until no report is behind. A dry run only warns.
pub(in crate::cluster) fn await_current(
    cluster: &mut Cluster,
    mut survey: Survey,
    is_dry_run: bool,
) -> Result<Survey, Failure> {
    let began = Instant::now();
    loop {
        let behind = behind(&survey);
        let Some(([round_ms, age_ms], brokers)) =
            behind.values().max().map(|times| (*times, ids(behind.keys().copied())))
        else {
            return Ok(survey);
        };
        let patience = round_ms.saturating_mul(2).clamp(PATIENCE.0, PATIENCE.1);
        if is_dry_run || began.elapsed() >= Duration::from_millis(patience) {
            progress::warn(format_args!(
                "the report of broker {brokers} does not show the latest changes yet, so the plan \
                 may go by earlier loads"
            ));
            return Ok(survey);
        }
        progress::set(format_args!("waiting for the next report of broker {brokers}"));
        let pause = round_ms.saturating_sub(age_ms).clamp(PAUSE.0, PAUSE.1);
        thread::sleep(Duration::from_millis(pause));
        survey = cluster.persisting(Survey::complete)?;
    }
}

/// The brokers whose next reports would change the plan, each with the length of its round and the
/// age of its report. In an idle cluster there is none, since the plan has the present sizes.
fn behind(survey: &Survey) -> BTreeMap<i32, [u64; 2]> {
    let available = survey.available();
    let all = survey.reports().filter(|(id, ..)| available.contains(id));
    let all = Vec::from_iter(all.map(|(id, _, report)| (id, &report.disks)));
    let is_busy = |disks: &Disks| disks.measured().is_some_and(|it| !is_idle(&it));
    let is_useful = all.len() > 1
        && all.iter().all(|(_, disks)| disks.autopilot.is_some())
        && all.iter().any(|(_, disks)| is_busy(disks) || has_woken(disks))
        && survey.reassignments.as_ref().is_some_and(|open| open.0.is_empty());
    let outdated = all.iter().filter(|(id, disks)| is_useful && !is_current(survey, *id, disks));
    let times = outdated.filter_map(|(id, disks)| {
        let state = disks.autopilot.as_ref()?;
        Some((*id, [state.interval_ms, state.report_age_ms].map(i64::unsigned_abs)))
    });
    times.collect()
}

/// Whether traffic has begun since the report.
fn has_woken(disks: &Disks) -> bool {
    let report = disks.measured().filter(is_idle);
    report.is_some_and(|it| disks.bytes() > it.total().bytes.saturating_add(GROWTH))
}

/// Whether a broker's report has its present replicas and leaderships.
fn is_current(survey: &Survey, broker: i32, disks: &Disks) -> bool {
    let Some(report) = disks.measured().filter(|_| !has_woken(disks)) else { return false };
    let is_whole = report.disks.iter().all(|disk| disk.listed.len() >= disk.replicas as usize);
    let listed = report.disks.iter().flat_map(|disk| &disk.listed);
    let key = |(id, _): &(TopicPartition, Figures)| (id.topic.0, id.index.0);
    let led = BTreeSet::from_iter(listed.clone().filter(|(_, it)| it.leader_load > 0).map(key));
    let listed = BTreeSet::from_iter(listed.map(key));
    survey.partitions().all(|(topic, partition)| {
        let key = (topic.id.0, partition.index.cast_unsigned());
        let is_held = partition.replicas.contains(&broker) && !partition.offline.contains(&broker);
        match listed.contains(&key) {
            true => is_held && (partition.leader == Some(broker) || !led.contains(&key)),
            false => !(is_held && is_whole),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_balance_waits_only_for_reports_that_would_change_it() {
        type Change = fn(&mut Survey);
        let moved: Change = |survey| {
            let partition = survey.partition_mut();
            (partition.replicas, partition.leader) = (vec![2], Some(2));
        };
        let elected: Change = |survey| survey.partition_mut().leader = Some(2);
        let woken: Change = |survey| {
            survey.report_mut(3).disks.sizes = [("u".to_owned(), [(4, 3 << 30)].into())].into();
        };
        let with_java: Change = |survey| {
            survey.partition_mut().leader = Some(2);
            survey.report_mut(3).disks.autopilot = None;
        };
        let rows: [(u64, Change, &[i32]); 6] = [
            (9_000_000, |_| {}, &[]),
            (9_000_000, moved, &[1, 2]),
            (9_000_000, elected, &[1]),
            (9_000_000, with_java, &[]),
            (0, moved, &[]),
            (0, woken, &[3]),
        ];
        for (row, (load, change, expected)) in rows.into_iter().enumerate() {
            let mut survey = Survey::with_loads([100; 3], load);
            change(&mut survey);
            assert_eq!(Vec::from_iter(behind(&survey).into_keys()), expected, "row {row}");
        }
    }
}
