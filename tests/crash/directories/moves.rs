//! Where partitions are, and their moves.

use std::io;
use std::thread::sleep;
use std::time::{Duration, Instant};

use corelog_live::calls::CallError;
use corelog_live::client::Client;
use corelog_live::log_dirs::{self, Held};
use corelog_live::report::Outcome;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::populate::Seed;

use super::site::{PARTITIONS, Site, Step, expect, soon};
use crate::load::{load, writers};
use crate::world::{Phase, World};
use crate::writer::Writer;

const BOTH: [&str; 2] = ["a", "b"];
/// The kernel chooses a connection's shard: of so many, each of two has one almost surely.
const CONNECTIONS: usize = 8;
const LOAD_MS_MIN: usize = 500;
const LOAD_MS_MAX: usize = 2_000;
/// Between two moves, at most.
const PAUSE_MS_MAX: usize = 60;

/// Partitions are spread evenly, and stay where they are whatever the list and the cores.
pub(super) fn any_order(site: &mut Site) -> Outcome {
    let all = |site: &Site| -> Step<Vec<Held>> {
        ["a", "b", "c"].iter().map(|name| site.held(name)).collect()
    };
    site.begin(&["a", "b", "c"], "0")?;
    let first = all(site)?;
    expect("partitions", first.iter().map(|held| held.current.len()).collect(), vec![2; 3])?;
    for (names, cores) in [(&["c", "a", "b"][..], "0,1"), (&["new", "b", "c", "a"], "1")] {
        site.start(names, cores)?;
        expect("what is where", &all(site)?, &first)?;
        site.write(3)?;
        site.verify(&format!("with {names:?}"))?;
    }
    site.move_all("new")?;
    site.start(&["new", "a"], "0,1")?;
    site.verify("without the directories that were emptied")?;
    Ok(String::new())
}

/// No shard goes on reading a file that a partition had before it moved.
pub(super) fn there_and_back(site: &mut Site) -> Outcome {
    site.begin(&BOTH, "0,1")?;
    site.write(30)?;
    // After a start, as after a move, records come from files.
    site.start(&BOTH, "0,1")?;
    let mut bytes = 0;
    for way in [&[][..], &["b", "a"], &["b", "a"], &["b"]] {
        for to in way {
            site.write(5)?;
            site.move_all(to)?;
        }
        for _ in 0..CONNECTIONS {
            bytes = site.verify(&format!("after moves to {way:?}"))?.bytes;
        }
    }
    expect("what a has", site.held("a")?, Held::default())?;
    site.expect_logged(&format!("has moved to {}", site.path("b")), PARTITIONS as usize)?;
    Ok(format!("{} MiB", bytes >> 20))
}

/// A slow move is seen on its way; a move to where the partition is ends it, and so does a start.
pub(super) fn cancelled(site: &mut Site) -> Outcome {
    site.set("replica.alter.log.dirs.io.max.bytes.per.second=64KiB");
    site.begin(&BOTH, "0,1")?;
    site.write(100)?;
    let (a, b) = (site.held("a")?, site.held("b")?);
    let partition = *a.current.first().ok_or("a has no partition")?;
    let on_its_way = Held { future: vec![partition], ..b.clone() };
    for (to, wanted) in [("b", &on_its_way), ("a", &b), ("b", &on_its_way)] {
        expect("a move", site.ask_move(partition, to)?, ErrorCode::None)?;
        site.write(5)?;
        soon(&format!("what b has, after a move to {to}"), || site.held("b"), wanted)?;
    }
    site.start(&BOTH, "0,1")?;
    expect("what is where", (site.held("a")?, site.held("b")?), (a, b))?;
    site.verify("after the start")?;
    Ok(String::new())
}

/// `kill -9` while partitions are written, read, created, deleted, and moved back and forth.
pub(super) fn killed(site: &mut Site) -> Outcome {
    site.begin(&BOTH, "0,1")?;
    let mut writers = writers(&mut site.seed);
    let mut bytes = 0;
    for round in 1..=site.rounds {
        // The fewer write, the more moves come to their end.
        let first = site.seed.below(writers.len());
        load_and_kill(site, &mut writers[first..])?;
        let names = if site.seed.one_in(2) { BOTH } else { ["b", "a"] };
        let cores = if site.seed.one_in(3) { "1" } else { "0,1" };
        site.start(&names, cores)?;
        bytes += site.verify(&format!("round {round}"))?.bytes;
    }
    site.expect_logged("has moved to", 1)?;
    Ok(format!("{} moves, {} MiB compared", site.logged("has moved to")?, bytes >> 20))
}

fn load_and_kill(site: &mut Site, writers: &mut [Writer]) -> Step {
    let (mut client, paths) = (site.client()?, BOTH.map(|name| site.path(name)));
    let broker = site.broker.take().ok_or("there is no broker")?;
    let (world, seed) = (&site.world, &mut site.seed);
    let topics = Seed(seed.next_u64());
    Ok(load(broker.socket_address(), world, writers, Some(topics), Duration::ZERO, || {
        let moved = keep_moving(&mut client, world, &paths, seed);
        world.enter(Phase::Killed);
        broker.kill().and(moved.map_err(|error| io::Error::other(format!("a move: {error}"))))
    })?)
}

/// Sends any partition anywhere for a while, whether or not it is on its way.
fn keep_moving(
    client: &mut Client,
    world: &World,
    paths: &[String],
    seed: &mut Seed,
) -> Result<(), CallError> {
    let ms = LOAD_MS_MIN + seed.below(LOAD_MS_MAX - LOAD_MS_MIN);
    let end = Instant::now() + Duration::from_millis(ms as u64);
    while Instant::now() < end {
        let picked = {
            let topics = world.topics();
            topics.pick(1, seed).pop().map(|one| (one, topics.by_id[&one.topic].name.clone()))
        };
        let Some((partition, name)) = picked else { continue };
        let to = &paths[seed.below(paths.len())];
        match log_dirs::begin_move(client, &name, partition.index, to) {
            Err(CallError::Refused(ErrorCode::ReplicaNotAvailable)) => {}
            Err(CallError::Refused(_)) if !world.topics().is_live(partition.topic) => {}
            other => other?,
        }
        sleep(Duration::from_millis(seed.below(PAUSE_MS_MAX) as u64));
    }
    Ok(())
}
