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
use crate::position::{Boundary, LogVersion};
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
    assert_eq!((image.tiered_start, image.log_start), (log.tiered_start(), log.local_start()));
    assert_eq!(image.epochs.all(), log.epochs().all());
}

#[test]
fn the_local_start_is_never_taken_for_the_log_start() {
    let (mut log, mut records) = rescanned();
    let deleted = |start| ReadError::OutOfRange { start: Offset(start), end: Offset(20) };
    // Each change, the two starts after it, and the result of a read at offset 5.
    for (change, offset, starts, error) in [
        ("local", 12, (0, 10), ReadError::OffsetNotAvailable),
        ("raise", 2, (0, 10), ReadError::OffsetNotAvailable),
        ("set", 3, (3, 10), ReadError::Remote),
        ("local", 12, (3, 12), ReadError::Remote),
        ("raise", 6, (6, 12), deleted(6)),
        ("set", 3, (6, 12), deleted(6)),
        ("raise", 15, (15, 15), deleted(15)),
    ] {
        match change {
            "set" => log.set_tiered_start(Offset(offset), &EPOCHS),
            "raise" => log.raise_start(Offset(offset)),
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
        shard.partitions[1].log.tiered_start = Some(Offset::ZERO);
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
fn a_log_that_is_dropped_for_its_leaders_start_knows_that_start() {
    for start in [0, 5, 20, 30].map(Offset) {
        let (mut log, mut records) = rescanned();
        log.begin_anew(log.dropped(start), None);
        log.drop_empty_epochs();
        record(&mut log, &mut records);
        assert_eq!(log.known_start(), Some(start));
    }
}

/// After an unclean election, the leader has records below the truncation.
#[test]
fn a_truncation_below_the_log_start_leaves_that_start_unknown() {
    let (mut log, mut records) = rescanned();
    log.raise_start(Offset(10));
    record(&mut log, &mut records);
    let CutStep::Found(image, _) = CutSearch::new(Offset(7)).next(&log) else {
        panic!("the truncation reads a log that it drops");
    };
    assert_eq!((image.log_start, image.tiered_start), (Offset(7), None));
}
