//! Power cuts while a log writes over the files of its deleted segments (docs/design/storage.md).
//! Each batch is one record that follows from its offset, so old bytes are known wherever they
//! show. The rounds take the two routes in turns, and some lose the log's manifest too.

mod early_roll;

use std::collections::HashMap;
use std::fmt;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::SeqCst};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use bytes::Bytes;
use corelog_base::id::Timestamp;
use corelog_base::record::{BatchBuilder, Codec, FrameError, NewRecord, split};
use corelog_live::calls::{self, CallError, EARLIEST, LATEST, Limits, NewTopic, Place};
use corelog_live::client::Client;
use corelog_live::process::{Broker, Launch};
use corelog_live::report::{NotPassed, Outcome, Report};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::populate::Seed;
use corelog_wire::uuid::Uuid;

use crate::options::Options;
use crate::power::RecordedDisk;
use crate::rounds::{PATIENCE, READY_WITHIN};

const TOPIC: &str = "recycled";
const CONFIGS: [(&str, &str); 5] = [
    // Shard 0 cannot do without its manifest.
    ("pinned.cores", "1"),
    ("segment.bytes", "5242880"),
    ("retention.bytes", "12582912"),
    ("retention.ms", "-1"),
    ("file.delete.delay.ms", "1"),
];
/// The tail is smaller than a segment, so that the active one is read from its file, too.
const SETTINGS: [&str; 4] = [
    "log.retention.check.interval.ms=20",
    "memory.per.core=64MiB",
    "memory.share.tail=2",
    "journal.file.bytes=6MiB",
];
const ROUTES: [&str; 2] = ["journal.direct.bytes=1GiB", "journal.direct.bytes=64KiB"];
/// The same for all: behind the end of the log an old batch begins, whole and with a good checksum.
const VALUE_BYTES: usize = 200 << 10;
/// So many batches are within `retention.bytes`.
const RETAINED: i64 = 61;
/// The cut comes after up to so many more batches than recycling took to begin: four segments.
const MORE_MAX: usize = 100;
const LIMITS: Limits = Limits { max_bytes: 1 << 20, max_wait_ms: 0 };
const RECYCLED_WITHIN: Duration = Duration::from_secs(90);
const PAUSE: Duration = Duration::from_millis(5);

/// The one partition.
struct Log {
    topic: Uuid,
    /// All before this offset was acknowledged, or given to the reader.
    promised: AtomicI64,
}

pub(crate) fn run(options: &Options, report: &mut Report) {
    let dir = options.dir.join("recycled");
    // What an earlier run has kept there for somebody to look at.
    let _ = fs::remove_dir_all(&dir);
    if report.test("power/recycled-files", || cuts(options, &dir)) {
        // Nobody needs it; a rest of it does no harm.
        let _ = fs::remove_dir_all(&dir);
    }
    report.test("power/early-roll", || early_roll::cuts(options));
}

fn cuts(options: &Options, dir: &Path) -> Outcome {
    let mut seed = Seed(options.seed);
    let launch = Launch::new(&options.broker, dir)?;
    let mut disk = RecordedDisk::new(dir)?;
    let launch = SETTINGS.into_iter().fold(launch.data(disk.path().join("data")), Launch::set);
    let (mut broker, _) = launch.ready("0,1", READY_WITHIN)?;
    let topic = NewTopic { name: TOPIC, partitions: 1, configs: &CONFIGS };
    let topic = calls::create_topic(&mut broker.connect(PATIENCE)?, topic)?;
    let log = Log { topic, promised: AtomicI64::new(0) };
    let mut recycled = 0;
    for round in 0..options.rounds {
        recycled += log.load_and_cut(broker, &mut disk, seed.below(MORE_MAX) as i64)?;
        (disk, _) = disk.restore(&mut seed)?;
        let data = disk.path().join("data");
        let loses_manifest = round % 3 > 0;
        for path in fs::read_dir(data.join("manifest"))?.flatten().map(|entry| entry.path()) {
            if loses_manifest && path.to_string_lossy().ends_with("-s1.manifest") {
                fs::remove_file(path)?;
            }
        }
        (broker, _) = launch.clone().set(ROUTES[round % 2]).ready("0,1", READY_WITHIN)?;
        log.verify(&mut broker.connect(PATIENCE)?)?;
        if let Some(orphan) = fs::read_dir(data.join("orphans"))?.next() {
            return Err(format!("{} was set aside", orphan?.path().display()).into());
        }
    }
    let (cuts, batches) = (options.rounds, log.promised.into_inner());
    Ok(format!("{cuts} cuts, {batches} batches, {recycled} recycled files seen"))
}

impl Log {
    /// Gives how many recycled files were seen.
    fn load_and_cut(
        &self,
        broker: Broker,
        disk: &mut RecordedDisk,
        more: i64,
    ) -> Result<usize, NotPassed> {
        let (writer, reader) = (broker.connect(PATIENCE)?, broker.connect(PATIENCE)?);
        let is_cut = AtomicBool::new(false);
        let repeat = |mut client, step: fn(&Log, &mut Client) -> Result<(), Fault>| loop {
            match step(self, &mut client) {
                Ok(()) => {}
                Err(Fault::Call(_)) if is_cut.load(SeqCst) => return Ok(()),
                Err(fault) => return Err(fault),
            }
        };
        scope(|scope| {
            let threads = [
                scope.spawn(|| repeat(writer, Log::write)),
                scope.spawn(|| repeat(reader, Log::verify)),
            ];
            let has_failed = || threads.iter().any(|thread| thread.is_finished());
            let recycled = self.await_recycled(disk.path(), more, has_failed);
            is_cut.store(true, SeqCst);
            disk.cut(|| broker.kill())?;
            for thread in threads {
                thread.join().map_err(|_| "a client has panicked")??;
            }
            recycled
        })
    }

    /// Waits until the newest segment has the file of an earlier one, `more` batches or more after
    /// that was first so. Reads no file: that would change the page cache under the broker.
    fn await_recycled(
        &self,
        disk: &Path,
        more: i64,
        has_failed: impl Fn() -> bool,
    ) -> Result<usize, NotPassed> {
        let (mut first_names, mut recycled) = (HashMap::new(), Vec::new());
        let (began, mut cut_at) = (Instant::now(), None);
        while began.elapsed() < RECYCLED_WITHIN && !has_failed() {
            sleep(PAUSE);
            let mut is_recycled = false;
            let mut paths = segments(disk);
            paths.sort_by(|a, b| a.file_name().cmp(&b.file_name()));
            for path in &paths {
                let Ok(facts) = fs::metadata(path) else { continue };
                // A new file may get the number of a deleted one, but not its time of birth.
                let file = (facts.ino(), facts.created()?);
                is_recycled = first_names.entry(file).or_insert_with(|| path.clone()) != path;
            }
            if is_recycled {
                recycled.extend(paths.pop());
                recycled.dedup();
                let end = self.promised.load(SeqCst);
                if end >= *cut_at.get_or_insert(end + more) {
                    return Ok(recycled.len());
                }
            }
        }
        Err(format!("no recycled file to cut the power under; {} were seen", recycled.len()).into())
    }

    /// Appends batches until that fails.
    fn write(&self, client: &mut Client) -> Result<(), Fault> {
        for offset in offset_at(client, LATEST)?.. {
            let send = || calls::produce(client, self.topic, 0, batch(offset));
            let given = calls::eventually(PATIENCE, send)?;
            if given != offset {
                return Err(Fault::Wrong(format!("batch {offset} was put at {given}")));
            }
            self.promised.fetch_max(offset + 1, SeqCst);
        }
        Ok(())
    }

    /// Reads the log from its start to its end, which is not before what was promised.
    fn verify(&self, client: &mut Client) -> Result<(), Fault> {
        let promised = self.promised.load(SeqCst);
        let (mut offset, end) = (offset_at(client, EARLIEST)?, offset_at(client, LATEST)?);
        // Retention may count the one batch that is being written.
        if end < promised || offset > (end + 1 - RETAINED).max(0) {
            return Err(Fault::Wrong(format!("the log has {offset}..{end} of {promised} batches")));
        }
        while offset < end {
            offset = match self.compare(client, offset) {
                Err(Fault::Call(CallError::Refused(ErrorCode::OffsetOutOfRange)))
                    if offset_at(client, EARLIEST)? > offset =>
                {
                    return self.verify(client);
                }
                next => next?,
            };
            self.promised.fetch_max(offset, SeqCst);
        }
        Ok(())
    }

    /// Holds the next batches against those that were sent; gives the offset behind them.
    fn compare(&self, client: &mut Client, from: i64) -> Result<i64, Fault> {
        let place = Place { topic: self.topic, partition: 0, offset: from };
        let (began, mut offset) = (Instant::now(), from);
        while offset == from {
            if began.elapsed() > PATIENCE {
                return Err(Fault::Wrong(format!("there is nothing at {from}")));
            }
            let data = calls::eventually(PATIENCE, || calls::fetch(client, place, LIMITS))?;
            let Some(records) = data.records.as_ref().and_then(|all| all.as_bytes()) else {
                continue;
            };
            for found in split(records) {
                let (header, found) = match found {
                    Ok(found) => found,
                    Err(FrameError::Truncated { .. }) if offset > from => break,
                    Err(error) => return Err(Fault::Wrong(format!("at {offset}: {error}"))),
                };
                // Before the magic are offset, length and leader epoch.
                if header.base_offset.0 != offset || found[16..] != batch(offset)[16..] {
                    return Err(Fault::Wrong(format!("other bytes at {offset}: {header:?}")));
                }
                offset += 1;
            }
        }
        Ok(offset)
    }
}

/// Why a client stops.
enum Fault {
    /// As it must after a cut.
    Call(CallError),
    /// An answer that no cut excuses.
    Wrong(String),
}

impl From<CallError> for Fault {
    fn from(error: CallError) -> Fault {
        Fault::Call(error)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Call(error) => error.fmt(f),
            Fault::Wrong(why) => why.fmt(f),
        }
    }
}

fn offset_at(client: &mut Client, timestamp: i64) -> Result<i64, CallError> {
    calls::eventually(PATIENCE, || calls::offset_at(client, TOPIC, 0, timestamp))
}

/// The batch that belongs at an offset. Its value repeats out of step with sectors.
fn batch(offset: i64) -> Bytes {
    let mut seed = Seed(offset.cast_unsigned());
    let piece: Vec<u8> = (0..625).flat_map(|_| seed.next_u64().to_be_bytes()).collect();
    let value = piece.repeat(VALUE_BYTES.div_ceil(piece.len()));
    let (value, timestamp) = (Some(&value[..VALUE_BYTES]), Timestamp(offset));
    let mut batch = BatchBuilder::new(Codec::None);
    batch.append(NewRecord { value, timestamp, ..NewRecord::default() });
    batch.build().expect("far below 2 GiB")
}

/// The files of segments at or below a path, without those that were set aside.
fn segments(path: &Path) -> Vec<PathBuf> {
    if path.extension().is_some_and(|extension| extension == "log") {
        return vec![path.into()];
    }
    let below = fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path());
    let in_use = below.filter(|path| !path.ends_with("removed") && !path.ends_with("orphans"));
    in_use.flat_map(|path| segments(&path)).collect()
}
