//! A wall clock that is set ahead, and back: retention deletes nothing before its time.

use std::fs;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use corelog_base::id::Timestamp;
use corelog_base::record::{BatchBuilder, Codec, NewRecord};
use corelog_live::calls::{self, NewTopic};
use corelog_live::client::Client;
use corelog_live::process::{Broker, Launch};
use corelog_live::report::{NotPassed, Outcome, Report};

use crate::options::Options;
use crate::rounds::{PATIENCE, READY_WITHIN};

/// Where Debian has what fakes the clock of a process.
const LIBRARIES: &str = "/usr/lib";
const LIBRARY: &str = "faketime/libfaketime.so.1";

/// How far the clock is set, in seconds; twice the retention of what must stay.
const JUMP_S: i64 = 3_600;
const KEPT_MS: &str = "1800000";

/// Retention looks this often, and has looked several times after so long.
const LOOK: &str = "log.retention.check.interval.ms=200";
const A_WHILE: Duration = Duration::from_secs(2);
const SOON: Duration = Duration::from_secs(30);

/// More than three segments.
const BATCHES: usize = 14;
const BATCH_BYTES: usize = 256 << 10;
const SEGMENT_BYTES: (&str, &str) = ("segment.bytes", "1048576");

const EARLIEST: i64 = -2;

pub(crate) fn run(options: &Options, report: &mut Report) {
    report.test("clock/an-hour-ahead-and-back", || Site::new(options)?.ahead_and_back());
}

/// A broker whose clock is what a file says.
struct Site {
    offset: PathBuf,
    client: Client,
    _broker: Broker,
}

impl Site {
    fn new(options: &Options) -> Result<Site, NotPassed> {
        let library = library().ok_or(NotPassed::Skipped("libfaketime is missing".into()))?;
        let dir = options.dir.join("clock");
        if dir.exists() {
            fs::remove_dir_all(&dir)?;
        }
        let launch = Launch::new(&options.broker, &dir)?.set(LOOK);
        let offset = fs::canonicalize(&dir)?.join("offset");
        set_clock(&offset, 0)?;
        let launch = launch
            .env("LD_PRELOAD", library)
            .env("FAKETIME_TIMESTAMP_FILE", &offset)
            .env("FAKETIME_NO_CACHE", "1")
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        let (broker, _) = launch.ready("0", READY_WITHIN)?;
        Ok(Site { offset, client: broker.connect(PATIENCE)?, _broker: broker })
    }

    fn ahead_and_back(&mut self) -> Outcome {
        self.write("kept", &[("retention.ms", KEPT_MS), SEGMENT_BYTES])?;
        self.write("short", &[("retention.ms", "1000"), SEGMENT_BYTES])?;
        self.await_deletion("short")?;
        for jump in [JUMP_S, -JUMP_S, 0] {
            set_clock(&self.offset, jump)?;
            let name = format!("stamped-{jump}");
            self.write(&name, &[("message.timestamp.type", "LogAppendTime")])?;
            self.expect_time(&name, jump)?;
            sleep(A_WHILE);
            let earliest = calls::offset_at(&mut self.client, "kept", 0, EARLIEST)?;
            if earliest != 0 {
                let why = format!("records before {earliest} are gone, with a clock {jump} s off");
                return Err(NotPassed::Failed(why));
            }
        }
        Ok(String::new())
    }

    fn write(&mut self, name: &str, configs: &[(&str, &str)]) -> Result<(), NotPassed> {
        let topic = NewTopic { name, partitions: 1, configs };
        let topic = calls::create_topic(&mut self.client, topic)?;
        for _ in 0..BATCHES {
            let mut batch = BatchBuilder::new(Codec::None);
            let (value, timestamp) = (vec![0; BATCH_BYTES], Timestamp(now_s() * 1_000));
            batch.append(NewRecord { value: Some(&value), timestamp, ..NewRecord::default() });
            let batch = batch.build()?;
            calls::eventually(PATIENCE, || {
                calls::produce(&mut self.client, topic, 0, batch.clone())
            })?;
        }
        Ok(())
    }

    /// The broker's clock is so many seconds off: it has stamped what was written with that.
    fn expect_time(&mut self, topic: &str, jump: i64) -> Result<(), NotPassed> {
        let now = now_s();
        let around = [now + jump - JUMP_S / 2, now + jump + JUMP_S / 2];
        let found = around.map(|time| calls::offset_at(&mut self.client, topic, 0, time * 1_000));
        match found {
            [Ok(0..), Ok(-1)] => Ok(()),
            other => Err(NotPassed::Failed(format!("its clock was not set: {other:?}"))),
        }
    }

    fn await_deletion(&mut self, topic: &str) -> Result<(), NotPassed> {
        let began = Instant::now();
        while calls::offset_at(&mut self.client, topic, 0, EARLIEST)? == 0 {
            if began.elapsed() > SOON {
                return Err(NotPassed::Failed(format!("nothing of {topic} has been deleted")));
            }
            sleep(Duration::from_millis(100));
        }
        Ok(())
    }
}

/// Seconds since 1970.
fn now_s() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs().cast_signed())
}

fn library() -> Option<PathBuf> {
    let folders = fs::read_dir(Path::new(LIBRARIES)).ok()?.flatten();
    folders.map(|folder| folder.path().join(LIBRARY)).find(|library| library.exists())
}

/// In place of what is there at once: the broker may read it any time.
fn set_clock(offset: &Path, seconds: i64) -> Result<(), NotPassed> {
    let next = offset.with_extension("next");
    fs::write(&next, format!("{seconds:+}\n"))?;
    Ok(fs::rename(next, offset)?)
}
