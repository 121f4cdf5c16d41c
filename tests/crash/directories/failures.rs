//! A directory that is gone takes its own partitions offline, and no others.

use std::fs;
use std::os::unix::fs::symlink;

use corelog_live::calls::{self, Limits, Place};
use corelog_live::log_dirs;
use corelog_live::report::Outcome;
use corelog_wire::error_code::ErrorCode::{self, KafkaStorageError};

use super::site::{PARTITIONS, Site, Step, code, expect, soon};
use crate::ledger::Ledger;
use crate::mount::Mount;
use crate::world::Partition;

const BOTH: [&str; 2] = ["a", "b"];
const CORES: &str = "0,1";
const DISK_BYTES: u64 = 512 << 20;
const LIMITS: Limits = Limits { max_bytes: 1 << 20, max_wait_ms: 0 };

/// Left out of the list, not there, empty: then it comes back whole.
pub(super) fn missing(site: &mut Site) -> Outcome {
    site.begin(&BOTH, CORES)?;
    let (theirs, id, b) = (site.held("b")?.current, id_of(site, "b")?, site.path("b"));
    site.start(&["a"], CORES)?;
    expect_offline(site, &theirs, "left-out")?;
    fs::rename(&b, site.path("away"))?;
    for how in ["not-there", "empty"] {
        site.start(&["b", "a"], CORES)?;
        expect_offline(site, &theirs, how)?;
        expect_no_moves(site, &theirs, "b")?;
        fs::create_dir_all(&b)?;
    }
    site.expect_logged(&format!("data directory {b} is not in use"), 2)?;
    site.expect_logged(&format!("3 partitions are offline: their directory, with id {id}"), 3)?;
    site.kill()?;
    expect("formatted", fs::exists(site.path("b/meta.properties"))?, false)?;
    fs::remove_dir_all(&b)?;
    fs::rename(site.path("away"), &b)?;
    expect_whole(site, &BOTH)
}

/// With `lost.log.dirs` its partitions begin anew, and an empty directory takes its place.
pub(super) fn given_up(site: &mut Site) -> Outcome {
    site.begin(&BOTH, CORES)?;
    let (theirs, id) = (site.held("b")?.current, id_of(site, "b")?);
    site.kill()?;
    fs::rename(site.path("b"), site.path("old"))?;
    for index in theirs {
        site.world.on(Partition { topic: site.topic, index }, |ledger| {
            *ledger = Ledger::default();
            Ok(())
        });
    }
    site.set(&format!("lost.log.dirs={id}"));
    site.start(&BOTH, CORES)?;
    soon("partitions that take nothing", || site.write_each(), &vec![])?;
    site.verify("after it was given up")?;
    site.expect_logged(&format!("the directory with id {id} is given up"), 1)?;
    expect("the id is the old one", id_of(site, "b")? == id, false)?;
    site.move_all("b")?;
    // What was given up does not come back with its disk.
    expect_whole(site, &["a", "b", "old"])
}

/// Lists with which there is no start, and which harm nothing.
pub(super) fn refused(site: &mut Site) -> Outcome {
    site.set("cluster.id=AQEBAQEBAQEBAQEBAQEBAQ");
    site.start(&["other"], CORES)?;
    site.begin(&BOTH, CORES)?;
    site.kill()?;
    symlink(site.path("b"), site.path("link"))?;
    let metadata = format!("has directory.id={}", id_of(site, "a")?);
    for (names, remedy, times) in [
        (&["b"][..], metadata.as_str(), 1),
        (&["empty", "b"], &metadata, 2),
        (&["a", "b", "link"], "name only one of the two", 1),
        (&["a", "b", "other"], "only the directories of one broker", 1),
    ] {
        expect(&format!("a start with {names:?}"), site.start(names, CORES).is_ok(), false)?;
        site.expect_logged(remedy, times)?;
    }
    expect_whole(site, &BOTH)
}

/// Its file system gives up under the broker, and is still so at the next start.
pub(super) fn while_running(site: &mut Site) -> Outcome {
    let mount = Mount::ext4(&site.dir, DISK_BYTES)?;
    let names @ [_, b] = ["a", "disk/b"];
    site.begin(&names, CORES)?;
    let theirs = site.held(b)?.current;
    mount.abort()?;
    soon("partitions that take nothing", || site.write_each(), &theirs)?;
    expect_no_moves(site, &theirs, b)?;
    expect_offline(site, &theirs, "failed")?;
    let told = [" is offline", " failed"].map(|what| site.path(b) + what);
    soon("the log names it", || Ok(site.logged(&told[0])? + site.logged(&told[1])? > 0), &true)?;
    site.start(&names, CORES)?;
    expect_offline(site, &theirs, "still-failed")?;
    site.expect_logged(&format!("{} is not in use", site.path(b)), 1)?;
    site.kill()?;
    mount.repair()?;
    expect_whole(site, &names)
}

/// These partitions are neither written nor read, the others are; a new topic is all in `a`.
fn expect_offline(site: &mut Site, offline: &[i32], when: &str) -> Step {
    expect(&format!("{when}: partitions that take nothing"), &site.write_each()?[..], offline)?;
    let mut client = site.client()?;
    for partition in 0..PARTITIONS {
        let place = Place { topic: site.topic, partition, offset: 0 };
        let found = code(calls::fetch(&mut client, place, LIMITS))?;
        let wanted = if offline.contains(&partition) { KafkaStorageError } else { ErrorCode::None };
        expect(&format!("{when}: reading {partition}"), found, wanted)?;
    }
    let topics = calls::topics(&mut client)?.into_iter().filter(|one| one.topic_id == site.topic);
    let all = topics.flat_map(|topic| topic.partitions);
    let unled = all.filter(|one| one.leader_id < 0 && !one.offline_replicas.is_empty());
    let unled: Vec<i32> = unled.map(|one| one.partition_index).collect();
    expect(&format!("{when}: partitions without a leader"), &unled[..], offline)?;
    site.create(when)?;
    let held = log_dirs::held(&mut client, &site.path("a"), when)?;
    expect(&format!("{when}: new partitions in a"), held.current, (0..PARTITIONS).collect())
}

/// The directory is described as offline, and nothing moves to it or from it.
fn expect_no_moves(site: &Site, offline: &[i32], name: &str) -> Step {
    soon("its description", || Ok(site.held(name)?.error), &KafkaStorageError)?;
    (0..PARTITIONS).try_for_each(|partition| {
        let to = if offline.contains(&partition) { "a" } else { name };
        expect(&format!("a move to {to}"), site.ask_move(partition, to)?, KafkaStorageError)
    })
}

fn expect_whole(site: &mut Site, names: &[&str]) -> Outcome {
    site.start(names, CORES)?;
    site.write(3)?;
    Ok(format!("{} batches compared", site.verify(&format!("with {names:?}"))?.batches))
}

fn id_of(site: &Site, name: &str) -> Step<String> {
    let text = fs::read_to_string(site.dir.join(name).join("meta.properties"))?;
    let id = text.lines().find_map(|line| line.strip_prefix("directory.id="));
    Ok(id.ok_or("no directory.id")?.to_owned())
}
