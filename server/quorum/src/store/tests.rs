//! Tests of the store: openraft's suite, crashes and damage.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use corelog_core::file::SnapshotId;
use corelog_core::id::{LeaderEpoch, Offset, Timestamp};
use corelog_core::quorum::forming::QuorumId;
use corelog_core::quorum::foundation::Foundation;
use corelog_sim_runtime::SimRuntime;
use futures_util::FutureExt;
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{AsyncRuntime, EntryPayload, StorageError};

use super::files::segment_name;
use super::sector::SECTOR;
use super::*;
use crate::codec::seal;
use crate::options::{Format, Options};
use crate::tests::disk::{Files, MemoryDisk};
use crate::tests::{empty_format, options, voter};
use crate::types::{
    Batch, Entry, LogId, Membership, Snapshot, SnapshotFile, SnapshotMeta, StoredMembership, Types,
    Vote,
};

type Config = Types<SimRuntime>;

fn run<T>(test: impl Future<Output = T>) -> T {
    SimRuntime::with_seed(0).block_on(test)
}

async fn open(disk: &MemoryDisk) -> Arc<Store> {
    let contents = load(disk).await.unwrap();
    let (store, writer) =
        Store::open::<SimRuntime>(Arc::new(disk.clone()), contents).await.unwrap();
    drop(SimRuntime::spawn(writer));
    store
}

/// An empty store whose segments have four sectors.
async fn created() -> (MemoryDisk, Arc<Store>) {
    let disk = MemoryDisk::default();
    create(&disk, &options(1), empty_format(1), false, 4).await.unwrap();
    let store = open(&disk).await;
    (disk, store)
}

fn loaded(files: Files) -> Result<Contents, LoadError> {
    load(&MemoryDisk::of(files)).now_or_never().unwrap()
}

fn entry(term: u64, index: u64, bytes: usize) -> Entry {
    let payload = EntryPayload::Normal(Batch(vec![index as u8; bytes].into()));
    Entry { log_id: LogId::new_term_index(term, index), payload }
}

fn snapshot(term: u64, index: u64) -> Snapshot {
    let last_log_id = Some(LogId::new_term_index(term, index));
    let membership = Membership::from(BTreeMap::from([(1.into(), voter(1).endpoints)]));
    let meta = SnapshotMeta {
        last_log_id,
        last_membership: StoredMembership::new(last_log_id, membership),
    };
    let id = SnapshotId { end: Offset(index as i64 + 1), epoch: LeaderEpoch(term as i32) };
    Snapshot {
        meta,
        snapshot: SnapshotFile { id, bytes: Bytes::from_static(b"snapshot"), image: None },
    }
}

/// The vote, the purged entry, the entries and the snapshot.
type Summary = (Option<Vote>, Option<LogId>, Vec<Entry>, Option<SnapshotMeta>);

fn in_memory(store: &Store) -> Summary {
    let meta = store.snapshot().map(|snapshot| snapshot.meta);
    (store.vote(), store.purged(), store.entries(0..u64::MAX, usize::MAX), meta)
}

fn on_disk(files: Files) -> Summary {
    let Contents { state, log, snapshot, .. } = loaded(files).unwrap();
    let entries = log.entries.into_iter().map(|(_, entry)| entry).collect();
    (state.vote, state.purged, entries, snapshot.map(|snapshot| snapshot.meta))
}

const STEPS: usize = 13;

/// One of a series of changes of every kind, each durable at its end.
async fn step(store: &Store, step: usize) {
    match step {
        0 => store.found("cluster".into(), QuorumId([1; 16]), snapshot(1, 0)).await.unwrap(),
        1 => store.save_vote(Vote::new(2, 2.into())).await.unwrap(),
        2 => store.append((1..4).map(|index| entry(2, index, 10))),
        3 => store.append([entry(2, 4, 2_200)]),
        4 => store.truncate(4),
        5 => store.append([entry(3, 4, 600), entry(3, 5, 10)]),
        6 => assert!(store.save_snapshot(snapshot(3, 4)).await.unwrap()),
        7 => store.purge(LogId::new_term_index(2, 3)),
        8 => store.install(snapshot(4, 20)).await.unwrap(),
        9 => store.append([entry(4, 21, 10)]),
        10 => store.found("cluster".into(), QuorumId([2; 16]), snapshot(9, 0)).await.unwrap(),
        11 => store.append([entry(10, 1, 10)]),
        _ => store.append([entry(10, 2, 1_200)]),
    }
    store.flush().await.unwrap();
}

struct Builder;

impl StoreBuilder<Config, RaftLog, StateMachine<SimRuntime>> for Builder {
    async fn build(&self) -> Result<((), RaftLog, StateMachine<SimRuntime>), StorageError<Config>> {
        let (_, store) = created().await;
        Ok(((), RaftLog(store.clone()), StateMachine::new(store, drop)))
    }
}

#[test]
fn the_store_passes_the_suite_of_openraft() {
    run(Box::pin(Suite::test_all(Builder))).unwrap();
}

/// The files that a crash during the change of one file can leave.
fn crashes(name: &str, before: &Files, after: &Files) -> Vec<Files> {
    let with = |file: Vec<u8>| {
        let mut files = before.clone();
        files.insert(name.to_owned(), file);
        files
    };
    let (Some(old), Some(new)) = (before.get(name), after.get(name)) else {
        return vec![after.clone(), after.get(name).map_or(before.clone(), |_| with(vec![0; 7]))];
    };
    let mixes = (0..1 << (new.len() / SECTOR)).map(|written: u32| {
        let sectors = old.chunks(SECTOR).zip(new.chunks(SECTOR)).enumerate();
        let chosen =
            sectors.flat_map(|(at, (old, new))| if written >> at & 1 == 1 { new } else { old });
        with(chosen.copied().collect())
    });
    mixes.collect()
}

#[test]
fn a_crash_at_any_write_leaves_the_state_before_or_after_it_and_the_store_continues() {
    let mut outcomes = Vec::new();
    run(async {
        let (disk, store) = created().await;
        for number in 0..STEPS {
            let (old, mut before) = (in_memory(&store), disk.state().files.clone());
            disk.state().history = Some(Vec::new());
            step(&store, number).await;
            let new = in_memory(&store);
            assert_eq!(on_disk(disk.state().files.clone()), new, "step {number}");
            let history = disk.state().history.take().unwrap();
            for (name, after) in history {
                for files in crashes(&name, &before, &after) {
                    let found = on_disk(files.clone());
                    assert!(found == old || found == new, "step {number}, {name}: {found:?}");
                    outcomes.push(files);
                }
                before = after;
            }
        }
    });
    outcomes.dedup();
    for files in outcomes {
        run(async {
            let disk = MemoryDisk::of(files);
            let store = open(&disk).await;
            store.append([entry(11, store.last().map_or(0, |last| last.index + 1), 1)]);
            store.flush().await.unwrap();
            assert_eq!(on_disk(disk.state().files.clone()), in_memory(&store));
        });
    }
}

#[test]
fn a_start_erases_a_torn_commit_again_since_the_previous_start_may_not_have_synced() {
    run(async {
        let (disk, store) = created().await;
        let first = segment_name(0);
        let blank = disk.state().files[&first].clone();
        store.append([entry(1, 0, 2_200)]);
        store.flush().await.unwrap();
        let mut torn = disk.state().files.clone();
        torn.insert(first, blank);
        let disk = MemoryDisk::of(torn);
        for start in 0..2 {
            disk.state().history = Some(Vec::new());
            assert_eq!(open(&disk).await.last(), None);
            let history = disk.state().history.take().unwrap();
            assert!(history.iter().any(|(name, _)| *name == segment_name(1)), "start {start}");
        }
    });
}

#[test]
fn a_commit_is_one_write_of_a_segment_and_later_appends_share_one() {
    run(async {
        let (disk, store) = created().await;
        step(&store, 0).await;
        store.close().await.unwrap();
        disk.state().history = Some(Vec::new());
        (1..5).for_each(|index| store.append([entry(1, index, 10)]));
        store.flush().await.unwrap();
        let history = disk.state().history.take().unwrap();
        assert!(matches!(&history[..], [(name, _)] if name.ends_with(".segment")));
    });
}

/// The files after all steps, the last of which is an acknowledged commit; and those of a node with
/// a single node's foundation.
fn directories() -> [Files; 2] {
    run(async {
        let (disk, store) = created().await;
        for number in 0..STEPS {
            step(&store, number).await;
        }
        let mut files = disk.state().files.clone();
        let leftovers = loaded(files.clone()).unwrap().leftovers;
        files.retain(|name, _| !leftovers.contains(name));
        let foundation = Foundation::new_cluster(&options(1).controller, &[], Timestamp(1)).ok();
        let founded = MemoryDisk::default();
        create(&founded, &options(1), Format { foundation, ..empty_format(1) }, false, 1)
            .await
            .unwrap();
        [files, founded.state().files.clone()]
    })
}

#[test]
fn every_changed_byte_and_every_missing_or_resized_file_is_damage() {
    for files in directories() {
        assert!(loaded(files.clone()).is_ok());
        for (name, file) in &files {
            let flipped = (0..file.len()).map(|at| {
                let mut file = file.clone();
                file[at] ^= 1 << (at % 8);
                file
            });
            let zeroed = (0..file.len() / SECTOR).map(|sector| {
                let mut file = file.clone();
                file[sector * SECTOR..][..SECTOR].fill(0);
                file
            });
            let lengths = [0, file.len().saturating_sub(SECTOR), file.len() - 1];
            let resized = lengths.map(|length| file[..length].to_vec()).into_iter();
            let longer = [[&file[..], &[0]].concat()];
            for changed in
                flipped.chain(zeroed).chain(resized).chain(longer).map(Some).chain([None])
            {
                let mut files = files.clone();
                files.remove(name);
                files.extend(changed.map(|file| (name.clone(), file)));
                assert!(matches!(loaded(files), Err(LoadError::Damaged(_))), "{name}");
            }
        }
    }
}

#[test]
fn a_lost_commit_is_damage_once_a_later_write_has_recorded_it() {
    for later in ["nothing", "commit", "vote", "stop"] {
        run(async {
            let (disk, store) = created().await;
            step(&store, 0).await;
            let name = files::segment_name(0);
            let blank = disk.state().files[&name][..SECTOR].to_vec();
            step(&store, 2).await;
            match later {
                "commit" => store.append([entry(2, 4, 1)]),
                "vote" => step(&store, 1).await,
                "stop" => store.close().await.unwrap(),
                _ => {}
            }
            store.flush().await.unwrap();
            let mut files = disk.state().files.clone();
            files.get_mut(&name).unwrap()[..SECTOR].copy_from_slice(&blank);
            assert_eq!(loaded(files).is_ok(), later == "nothing", "{later}");
        });
    }
}

#[test]
fn a_newer_format_and_another_owner_are_refused_and_are_not_damage() {
    let [mut files, _] = directories();
    let contents = loaded(files.clone()).unwrap();
    let of = |id: &str| Options { cluster_id: Some(id.into()), ..options(1) };
    for (options, is_owner) in [(of("cluster"), true), (of("other"), false), (options(2), false)] {
        assert_eq!(contents.check_owner(&options).is_ok(), is_owner);
    }
    files.insert("identity".into(), seal(BytesMut::from(&b"CLQI\0\x02"[..])).into());
    assert!(matches!(loaded(files), Err(LoadError::Failed(it)) if it.fault.contains("format 2")));
}

#[test]
fn the_longest_cluster_id_fits_in_the_state() {
    run(async {
        let (disk, store) = created().await;
        let id = "c".repeat(files::MAX_CLUSTER_ID_BYTES);
        assert!(
            check_cluster_id(Some(&id)).is_ok()
                && check_cluster_id(Some(&(id.clone() + "c"))).is_err()
        );
        store.found(id.into(), QuorumId([1; 16]), snapshot(1, 0)).await.unwrap();
        assert_eq!(open(&disk).await.standing(), store.standing());
    });
}
