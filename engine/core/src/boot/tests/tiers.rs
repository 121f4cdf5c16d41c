//! The starts of a tiered log, in memory and after a replay of its manifest.

use std::sync::Arc;

use crate::boot::manifest::ManifestState;
use crate::boot::{BootReport, Recovered, RegistrationPlan};
use crate::id::{LeaderEpoch, Offset, ShardId, TopicPartition};
use crate::io::setup::ShardSetup;
use crate::journal::commit::{Incarnation, Seq};
use crate::lifecycle::tests::controller::{Controller, DIRECTORY, INCARNATION, ME, partition};
use crate::log::{
    CutSearch, CutStep, Log, LogConfig, LogImage, ManifestEntry, ManifestUpdate, ReadError,
    RestartState, Tiering,
};
use crate::manifest::record::{Header, Record, decode, encode};
use crate::metadata::record::{ConfigRecord, ConfigResource};
use crate::metadata::tiering::TieringCommand;
use crate::metadata::{self, Command};
use crate::position::{Boundary, LogVersion, SegmentEnd};
use crate::producer::Producers;
use crate::tiered;

const PARTITION: TopicPartition = TopicPartition::METADATA;
const EPOCHS: [(LeaderEpoch, Offset); 2] =
    [(LeaderEpoch(1), Offset(0)), (LeaderEpoch(2), Offset(8))];

/// A log with the offsets 10 to 19, as a rescan finds it, and its manifest.
fn rescanned() -> (Log, Vec<Record>) {
    let mut image = LogImage::starting(LogVersion::default(), Offset(10));
    image.synced.at = 4_096;
    image.end = Boundary { offset: Offset(20), position: image.synced };
    image.epochs.start(LeaderEpoch(2), Offset(10));
    image.settle_start(true, true);
    let tiering = Tiering { is_enabled: true, ..Tiering::OFF };
    let config = Arc::new(LogConfig { tiering, ..LogConfig::default() });
    let mut log = Log::new(PARTITION, image, config, LeaderEpoch(2), ManifestEntry::Missing);
    let header =
        Header { start: 1, shard: ShardId(0), shards: 1, incarnation: Incarnation([0; 16]) };
    let mut records = vec![Record::Header(header), Record::Needed(Seq(1))];
    record(&mut log, &mut records);
    (log, records)
}

/// Records the log's changes, and checks that a crash would keep them.
fn record(log: &mut Log, records: &mut Vec<Record>) {
    let sync = log.recorded();
    records.extend(log.records(sync, ManifestUpdate::Changes));
    log.set_recorded(sync);
    log.start_as_told();
    assert!(!log.awaits_start());
    let state =
        ManifestState::replay(decode(&encode(records)).expect("records")).expect("a manifest");
    let image = &state.partitions[&PARTITION];
    assert_eq!((image.epochs_from(), image.log_start), (log.log_start(), log.local_start()));
    assert_eq!(image.epochs.all(), log.epochs().all());
}

#[test]
fn the_local_start_is_never_taken_for_the_log_start() {
    let (mut log, mut records) = rescanned();
    let deleted = |start| ReadError::OutOfRange { start: Offset(start), end: Offset(20) };
    // Each change, the two starts after it, and the result of a read at offset 5.
    for (change, offset, starts, error) in [
        ("raise", 2, (2, 10), ReadError::OffsetNotAvailable),
        ("raise", 3, (3, 10), ReadError::OffsetNotAvailable),
        ("epochs", 0, (3, 10), ReadError::Remote),
        ("local", 12, (3, 12), ReadError::Remote),
        ("raise", 6, (6, 12), deleted(6)),
        ("raise", 3, (6, 12), deleted(6)),
        ("raise", 15, (15, 15), deleted(15)),
    ] {
        match change {
            "epochs" => log.add_earlier_epochs(Offset(offset), &EPOCHS),
            "raise" => log.delete_before(Offset(offset)),
            _ => log.delete_local(Offset(offset)),
        }
        record(&mut log, &mut records);
        assert_eq!((log.log_start().0, log.local_start().0), starts, "{change} {offset}");
        assert_eq!(log.check_range(Offset(5)), Err(error), "{change} {offset}");
        assert_eq!(
            log.epochs().at(Offset(5)),
            (error == ReadError::Remote).then_some(LeaderEpoch(1))
        );
    }
}

#[test]
fn a_restart_is_one_append_and_keeps_records_that_differ() {
    for (end, epochs, differs) in [(30, 2, false), (30, 1, true), (15, 2, true)] {
        let (mut log, mut records) = rescanned();
        let (epochs, producers) = (EPOCHS[..epochs].to_vec(), Producers::new(1));
        let restart_state = RestartState {
            start: Offset(3),
            end: Offset(end),
            epochs,
            producers,
            keeps_records: false,
        };
        let (image, keeps) = log.restarted(&restart_state);
        assert_eq!(keeps, differs, "{restart_state:?}");
        log.begin_anew(image, None);
        log.drop_empty_epochs();
        record(&mut log, &mut records);
        assert_eq!((log.log_start(), log.local_start()), (restart_state.start, restart_state.end));
    }
}

#[test]
fn a_start_that_dies_before_its_registration_leaves_its_holds_to_the_next() {
    let mut controller = Controller::new();
    controller.admit(ME, INCARNATION, &[DIRECTORY]);
    (0..2).for_each(|_| controller.add_partition(DIRECTORY, &[1], &[1]));
    controller.append(tiered::config_record(tiered::OWNER, Some("us")));
    controller.append(metadata::Record::Config(ConfigRecord {
        resource: ConfigResource::Topic,
        resource_name: "t".to_owned(),
        name: tiered::ENABLE.to_owned(),
        value: Some("true".to_owned()),
    }));
    for (rescanned, last, held) in [(0, INCARNATION, 0), (0, [9; 16], 1), (1, INCARNATION, 2)] {
        let mut shard = ShardSetup::small([0, 1].map(partition));
        for (one, epochs) in shard.partitions.iter_mut().zip([&[][..], &EPOCHS]) {
            one.log = LogImage::starting(LogVersion::default(), Offset(10));
            one.log.settle_start(true, true);
            one.log.epochs.prepend(epochs, Offset(10));
        }
        let last_incarnation = Some(last);
        let report = BootReport { rescanned, last_incarnation, ..BootReport::default() };
        let mut start = Recovered { shards: vec![shard], image: controller.image.clone(), report };
        start.plan_registration(RegistrationPlan::default());
        let found: Vec<_> = match &start.shards[0].registration[0] {
            Command::Tiering(TieringCommand::Hold(all)) => {
                all.iter().map(|one| one.partition).collect()
            }
            _ => Vec::new(),
        };
        assert_eq!(found, Vec::from_iter((0..held).map(partition)), "{rescanned} {last:?}");
    }
}

#[test]
fn a_log_that_is_dropped_for_its_leaders_start_records_that_start() {
    for start in [0, 5, 20, 30].map(Offset) {
        let (mut log, mut records) = rescanned();
        log.begin_anew(log.starting_at(start), None);
        log.drop_empty_epochs();
        record(&mut log, &mut records);
        assert_eq!(records.ends_with(&[Record::Tiered(PARTITION, start)]), start > Offset::ZERO);
    }
}

#[test]
fn a_truncation_below_the_local_start_keeps_the_log_start_unless_it_is_lower() {
    for (to, start) in [(7, 5), (3, 3)] {
        let (mut log, mut records) = rescanned();
        log.delete_before(Offset(5));
        record(&mut log, &mut records);
        let CutStep::Found(image, _) = CutSearch::new(Offset(to)).next(&log) else {
            panic!("the truncation reads a log that it drops");
        };
        assert_eq!((image.log_start.0, image.tiered_start), (start, Some(Offset(start))));
    }
}

#[test]
fn recovery_gives_every_log_a_start_and_needs_no_new_format_without_a_store() {
    // What the manifest has, whether the topic is tiered, whether there is a store; the result.
    for row @ (recorded, is_tiered, has_store, expected) in [
        (None, false, false, None),
        (None, false, true, Some(10)),
        (None, true, true, Some(0)),
        (None, true, false, Some(0)),
        (Some(10), true, true, Some(10)),
        (Some(10), true, false, Some(10)),
        (Some(10), false, false, None),
        (Some(4), false, false, Some(4)),
    ] {
        let mut image = LogImage::starting(LogVersion::default(), Offset(10));
        image.tiered_start = recorded.map(Offset);
        // A rescan also reads the deleted records of the first segment.
        image.epochs.start(LeaderEpoch(2), Offset(8));
        image.settle_start(is_tiered, has_store);
        assert_eq!(image.tiered_start, expected.map(Offset), "{row:?}");
        assert_eq!(image.epochs.at(Offset(9)).is_some(), recorded == Some(4), "{row:?}");
    }
}

#[test]
fn a_store_whose_first_batch_follows_its_start_supplies_all_epochs() {
    let (mut log, _) = rescanned();
    log.add_earlier_epochs(Offset(0), &[(LeaderEpoch(2), Offset(10))]);
    assert!(!log.lacks_epochs());
}

#[test]
fn a_local_start_inside_a_segment_is_the_log_start() {
    // The segments have the offsets 10 to 19 and 20 to 29. The last gap ends at `purged`.
    for (local, purged, start) in [(10, 0, 0), (13, 0, 13), (13, 20, 0), (20, 0, 0), (30, 0, 0)] {
        let mut image = LogImage::starting(LogVersion::default(), Offset(10));
        image.roll(SegmentEnd { next_offset: Offset(20), bytes: 100 });
        (image.log_start, image.purged, image.end.offset) =
            (Offset(local), Offset(purged), Offset(30));
        image.settle_start(true, true);
        assert_eq!(image.tiered_start, Some(Offset(start)), "{local} {purged}");
    }
}
