//! Spares as real files.

use corelog_core::file::SegmentGeneration;
use corelog_core::id::Offset;
use corelog_core::record::{BatchBuilder, Codec, NewRecord};

use super::*;
use crate::storage::spliced::tests::Unread;
use crate::testdir::TestDir;

const LOG: TopicPartition = TopicPartition::METADATA;
const OLD: SegmentId = SegmentId::new(LOG, Offset(10));
const NEW: SegmentId = SegmentId::new(LOG, Offset(20));
const FULL: u64 = LEAST_BYTES + (64 << 10);

/// Those of a busy log that has begun a segment without a spare.
fn spares(dir: &TestDir, generation: SegmentGeneration) -> Spares {
    let layout = Layout::new(dir.path());
    [layout.removed(), layout.partition(LOG)]
        .iter()
        .try_for_each(fs::create_dir_all)
        .expect("made");
    let sweeper = Arc::new(Sweeper::start(&layout, 1, 0).expect("started"));
    let limits = SpareLimits {
        step: 1,
        retention_check_ms: 0,
        erase_ms: u64::MAX,
        scarce: 0,
        shards: 1,
        prewritten: FULL,
    };
    let spares = Spares::new(layout, sweeper, limits, Clock::start());
    let active = SegmentId { base: Offset(15), generation, ..OLD };
    spares.expire(u64::MAX);
    spares.change(|state, now| state.pool.note_write(active, 0..FULL, now));
    assert!(!spares.reuse(active, FULL, || {}));
    spares
}

/// Makes a file that ends with a batch.
fn make(spares: &Spares, segment: SegmentId, at: u64, offset: i64) {
    let mut batch = BatchBuilder::new(Codec::None).base_offset(Offset(offset));
    batch.append(NewRecord::default());
    let file = fs::File::create(spares.layout.segment(segment)).expect("made");
    file::write_all_at(&file, &batch.build().expect("small"), at).expect("written");
    // Dirty pages stay cached, as those of a socket do.
    file.sync_all().expect("synced");
}

#[test]
fn a_deleted_file_is_filled_up_and_renamed() {
    type Act = fn(&Spares);
    let nothing: Act = |_| {};
    let link: Act = |s| fs::hard_link(s.layout.segment(OLD), s.layout.lock()).expect("linked");
    let demand: Act = |s| {
        s.set_demand(ShardId(1), 100 * FULL);
        s.expire(100 * FULL);
    };
    // What happens before the old segment is removed, and after that; the log's cut.
    let rows: [(&str, Act, Act, u32, bool); 11] = [
        ("the next", nothing, nothing, 0, true),
        ("below a cut", nothing, nothing, 1, true),
        ("cut off", |s| make(s, OLD, LEAST_BYTES, 20), nothing, 1, false),
        ("it has a file", nothing, |s| make(s, NEW, 0, 20), 0, false),
        ("small", |s| make(s, OLD, 0, 10), nothing, 0, false),
        ("in a backup", link, nothing, 0, false),
        ("little room", nothing, |s| s.expire(99), 0, false),
        ("demanded by another shard", nothing, demand, 0, false),
        ("demanded earlier", demand, nothing, 0, false),
        ("stopping", Spares::stop, nothing, 0, false),
        ("gone", nothing, |s| s.forget(LOG), 0, false),
    ];
    for (name, before, after, cut, expected) in rows {
        let (dir, generation) = (TestDir::new(), SegmentGeneration::appended(cut));
        let (spares, new) = (spares(&dir, generation), SegmentId { generation, ..NEW });
        make(&spares, OLD, LEAST_BYTES, 14);
        before(&spares);
        spares.keep(OLD).expect("kept, or left");
        spares.prepare();
        after(&spares);
        let mut is_told = false;
        assert_eq!(spares.reuse(new, FULL, || is_told = true), expected, "{name}");
        assert_eq!(is_told, expected, "{name}");
        let bytes = fs::read(spares.layout.segment(new)).unwrap_or_default();
        assert_eq!(bytes.get(FULL as usize - 1) == Some(&FILLER), expected, "{name}");
        assert_eq!(spares.synced_len(new), if expected { FULL } else { 0 }, "{name}");
        spares.expire(0);
        let is_free = |_| {
            std::thread::sleep(std::time::Duration::from_millis(10));
            fs::read_dir(spares.layout.removed()).is_ok_and(|all| all.count() == 0)
        };
        assert!((0..1_000).any(is_free), "{name}: a spare is left");
        assert!(!spares.wants_measures(), "{name}");
    }
}

#[test]
fn a_file_with_spliced_pages_is_not_recycled() {
    for is_read in [false, true] {
        let dir = TestDir::new();
        let spares = spares(&dir, NEW.generation);
        let path = spares.layout.segment(OLD);
        let mut unread = Some(Unread::of_new_file(&path, LEAST_BYTES as usize, 0));
        assert!(spares.keep(OLD).expect("kept"));
        // The file waits for its reader, however slow this test is.
        spares.state().deleted[0].2 = Instant(0).plus_ms(1 << 30);
        spares.prepare();
        drop(unread.take_if(|_| is_read));
        spares.prepare();
        assert_eq!(spares.reuse(NEW, FULL, || {}), is_read);
    }
}

#[test]
fn zeros_are_written_only_while_the_disk_is_idle() {
    let dir = TestDir::new();
    let (stat, path) = (dir.path().join("stat"), dir.path().join("zeros"));
    let (mut disk, mut draft) =
        (IdleDisk::new(stat.clone()), Draft { path, len: 8192, written: 0 });
    // Milliseconds, the sectors read and written so far, and the bytes of the file then.
    for (ms, read, written, expected) in [
        (0, 0, 0, 0),
        (100, 0, 0, 0),
        (1_000, 600, 0, 0),
        (2_000, 600, 600, 0),
        (3_000, 700, 700, 8192),
    ] {
        fs::write(&stat, format!("1 0 {read} 0 1 0 {written} 0")).expect("written");
        disk.fill(&mut draft, Instant(0).plus_ms(ms), &AtomicBool::new(false)).expect("filled");
        assert_eq!(fs::read(&draft.path).unwrap_or_default(), vec![0; expected], "at {ms}");
    }
    let (spares, disk) = (spares(&dir, NEW.generation), Mutex::new(IdleDisk::new(stat)));
    while spares.state().pool.next_zeroed().is_some() {
        spares.prewrite(&disk);
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
    assert!(spares.reuse(NEW, FULL, || {}));
    assert_eq!(spares.begun(), SegmentsBegun { recycled: 0, prewritten: 1, new: 1 });
}

#[test]
fn a_stop_abandons_a_zeroed_file_and_no_segment_gets_that_file() {
    let dir = TestDir::new();
    let (spares, stat) = (spares(&dir, NEW.generation), dir.path().join("stat"));
    fs::write(&stat, "1 0 0 0 1 0 0 0").expect("written");
    let mut disk = IdleDisk::new(stat);
    let mut draft = Draft { path: spares.sweeper.unused_path(), len: FULL, written: 0 };
    // As if the stop came while a task was running.
    spares.stop();
    for ms in [0, 1_000] {
        disk.fill(&mut draft, Instant(0).plus_ms(ms), &spares.is_stopping).expect("abandoned");
    }
    assert_eq!((fs::metadata(&draft.path).expect("allocated").len(), draft.written), (FULL, 0));
    spares.prewrite(&Mutex::new(disk));
    assert!(!spares.state().has_draft, "a queued task begins no file");
    assert!(!spares.reuse(NEW, FULL, || {}));
}
