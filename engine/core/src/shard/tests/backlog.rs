//! A compacted log under a producer that never rests.

use super::*;
use crate::io::setup::CleanerLimits;
use crate::limits::Limit;
use crate::log::LogConfig;

type Setting = fn(&mut CleanerLimits, &mut LogConfig);

/// The end of a run.
#[derive(Debug)]
struct Run {
    log_kib: u64,
    is_throttled: bool,
    /// Whether the backlog was ever reported, and as a fault.
    finding: Option<bool>,
}

/// Offers 600 records of 1 KiB with so many keys, one every 100 ms, to a cleaner whose jobs take
/// `job_ms` each.
fn run(setting: Setting, keys: u32, job_ms: u64) -> Run {
    let mut plan = setup(1, 1);
    let mut config = LogConfig { segment_bytes: 8 << 10, ..LogConfig::default() };
    config.compaction.compacts = true;
    plan.limits.retention_check_ms = 5_000;
    plan.limits.cleaner.backlog_bytes = 16 << 10;
    plan.limits.cleaner.backoff_ms = 3_600_000;
    setting(&mut plan.limits.cleaner, &mut config);
    plan.partitions[0].config = Arc::new(config);
    let mut world = World::new(plan);
    let (mut worked_ms, mut is_throttled, mut finding) = (0, false, None);
    for number in 0..600 {
        let throttle_ms = produce(&mut world, number % keys);
        is_throttled |= throttle_ms > 0;
        for _ in 0..throttle_ms.max(100) / 50 {
            world.pass(50);
            worked_ms = if world.jobs.is_empty() { 0 } else { worked_ms + 50 };
            if worked_ms >= job_ms {
                worked_ms = 0;
                world.run_job();
            }
        }
        world.act(|shard, cx| {
            let findings = shard.findings(cx);
            let kinds = findings.kinds().filter(|(all, _)| all[0].kind == "compaction_backlog");
            finding = finding.max(kinds.map(|(all, _)| all[0].is_fault).max());
        });
    }
    let is_limit =
        |one: &Notice| matches!(one, Notice::LimitReached(_, Limit::CompactionBacklog(_)));
    assert_eq!(world.notices.iter().any(is_limit), is_throttled);
    let log_kib = world.shard.partitions.storage().logs().next().expect("a log").size() >> 10;
    Run { log_kib, is_throttled, finding }
}

/// Returns the milliseconds of the throttle.
fn produce(world: &mut World, key: u32) -> u16 {
    let (mut builder, key) = (BatchBuilder::new(Codec::None), key.to_be_bytes());
    builder.append(NewRecord { key: Some(&key), value: Some(&[7; 950]), ..NewRecord::default() });
    let batch = builder.build().expect("a batch");
    let header = BatchHeader::parse(&batch).expect("a header");
    world.ask(Request::Produce(vec![Append::new(partition(0), header, batch)]));
    match world.replies.pop() {
        Some((_, Reply::Produce(parts))) => parts[0].as_ref().expect("appended").throttle_ms,
        other => panic!("{other:?} for a produce"),
    }
}

#[test]
fn the_log_is_bounded_unless_the_operator_holds_compaction_back() {
    let rows: [(&str, Setting, _, _, _, _); 6] = [
        ("fast", |_, _| {}, 100, 0..50, false, None),
        ("slow", |_, _| {}, 800, 0..200, true, Some(false)),
        ("hanging", |_, _| {}, u64::MAX, 590..610, false, Some(true)),
        ("limited", |limits, _| limits.bytes_per_second = 500, 100, 500..610, false, Some(true)),
        ("disabled", |limits, _| limits.is_enabled = false, 100, 590..610, false, None),
        ("lag", |_, config| config.compaction.min_lag_ms = 1 << 40, 100, 590..610, false, None),
    ];
    for (name, setting, job_ms, log_kib, is_throttled, finding) in rows {
        let run = run(setting, 4, job_ms);
        assert!(log_kib.contains(&run.log_kib), "{name}: {run:?}");
        assert_eq!((run.is_throttled, run.finding), (is_throttled, finding), "{name}");
    }
}

#[test]
fn retention_reaches_a_log_that_is_always_being_compacted() {
    let setting: Setting = |_, config| {
        config.compaction.min_dirty = 0;
        config.retention.deletes = true;
        config.retention.bytes = Some(64 << 10);
    };
    let run = run(setting, u32::MAX, 200);
    assert!(run.log_kib < 200, "{run:?}");
}
