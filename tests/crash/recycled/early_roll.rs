//! Power cuts while a growing log rolls early into a prewritten file (docs/design/storage.md).

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::{AtomicI64, Ordering::SeqCst};
use std::thread::{scope, sleep};
use std::time::Instant;

use corelog_live::addresses::free_address;
use corelog_live::calls::{self, NewTopic};
use corelog_live::metrics::scrape;
use corelog_live::process::Launch;
use corelog_live::report::{NotPassed, Outcome};
use corelog_wire::populate::Seed;

use super::{Fault, Log, PAUSE, RECYCLED_WITHIN, ROUTES, SETTINGS, TOPIC, batch, segments};
use crate::options::Options;
use crate::power::RecordedDisk;
use crate::rounds::{PATIENCE, READY_WITHIN};

const CONFIGS: [(&str, &str); 3] =
    [("pinned.cores", "1"), ("segment.bytes", "33554432"), ("retention.ms", "-1")];
/// So many batches fill a segment.
const FULL: i64 = 163;
const HAS_SPARE: &str = "corelog_disk_reclaimable_bytes{shard=\"1\"} 5242880";
const PREWRITTEN: &str = "corelog_segments_begun_total{shard=\"1\",file=\"prewritten\"} ";

pub(super) fn cuts(options: &Options) -> Outcome {
    let (dir, mut seed) = (options.dir.join("early-roll"), Seed(options.seed));
    let rounds = options.rounds.div_ceil(3);
    for _ in 0..rounds {
        // The files of the previous round, or of a run that has failed.
        let _ = fs::remove_dir_all(&dir);
        cut(options, &dir, &mut seed)?;
    }
    fs::remove_dir_all(&dir)?;
    Ok(format!("{rounds} cuts"))
}

fn cut(options: &Options, dir: &Path, seed: &mut Seed) -> Result<(), NotPassed> {
    let launch = Launch::new(&options.broker, dir)?;
    let mut disk = RecordedDisk::new(dir)?;
    let data = disk.path().join("data");
    let own = ["log.segment.prewrite.bytes=5MiB", ROUTES[seed.below(2)]];
    let launch = SETTINGS.into_iter().chain(own).fold(launch.data(data.clone()), Launch::set);
    let http = free_address()?;
    let (broker, _) =
        launch.clone().set(format!("http.listener={http}")).ready("0,1", READY_WITHIN)?;
    let mut client = broker.connect(PATIENCE)?;
    let topic = NewTopic { name: TOPIC, partitions: 1, configs: &CONFIGS };
    let log = Log { topic: calls::create_topic(&mut client, topic)?, promised: AtomicI64::new(0) };
    // The first roll finds no spare, so the idle broker writes one.
    for offset in 0..FULL + 3 {
        calls::eventually(PATIENCE, || calls::produce(&mut client, log.topic, 0, batch(offset)))?;
    }
    wait("a prewritten file", || Ok(scrape(http)?.contains(HAS_SPARE)))?;
    let spares = fs::read_dir(data.join("removed"))?.flatten();
    let spares: Vec<u64> = spares.filter_map(|entry| inode(&entry.path())).collect();
    let more = seed.below(30) as i64;
    let third = scope(|scope| {
        let writer = scope.spawn(|| log.write(&mut client));
        let mut third = None;
        let rolled = wait("a roll into the prewritten file", || {
            third = third_segment(&data);
            let Some((base, file)) = third else { return Ok(false) };
            // A late scrape could count a later segment.
            if !spares.contains(&file) {
                return Err(format!("segment {base} has not got the prewritten file").into());
            }
            // The counter rises only after the file has its name.
            Ok(log.promised.load(SeqCst) >= base + more && has_counted_spare(http)?)
        });
        disk.cut(|| broker.kill())?;
        if let Err(Fault::Wrong(why)) = writer.join().map_err(|_| "the writer has panicked")? {
            return Err(why.into());
        }
        rolled.map(|()| third)
    })?;
    if third.is_some_and(|(base, _)| base >= 2 * FULL) {
        return Err("the log has not rolled early".into());
    }
    let (_disk, _) = disk.restore(seed)?;
    let (broker, _) = launch.ready("0,1", READY_WITHIN)?;
    log.verify(&mut broker.connect(PATIENCE)?)?;
    Ok(())
}

/// Its base offset and its inode.
fn third_segment(data: &Path) -> Option<(i64, u64)> {
    let base_of = |path: &Path| path.file_name()?.to_str()?.get(..20)?.parse::<i64>().ok();
    let all = segments(data).into_iter().filter_map(|path| base_of(&path).zip(inode(&path)));
    all.filter(|(base, _)| *base > FULL).min()
}

fn inode(path: &Path) -> Option<u64> {
    fs::metadata(path).ok().map(|facts| facts.ino())
}

fn has_counted_spare(http: SocketAddr) -> Result<bool, NotPassed> {
    let metrics = scrape(http)?;
    let count = metrics.lines().find_map(|line| line.strip_prefix(PREWRITTEN));
    Ok(count.ok_or("the metrics lack the count of prewritten segments")? != "0")
}

fn wait(what: &str, mut holds: impl FnMut() -> Result<bool, NotPassed>) -> Result<(), NotPassed> {
    let began = Instant::now();
    while !holds()? {
        if began.elapsed() > RECYCLED_WITHIN {
            return Err(format!("timed out waiting for {what}").into());
        }
        sleep(4 * PAUSE);
    }
    Ok(())
}
