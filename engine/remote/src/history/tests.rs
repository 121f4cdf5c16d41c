//! A history against a plain list of all states.

use std::collections::BTreeSet;

use corelog_base::id::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId};
use proptest::prelude::proptest;

use super::*;
use crate::manifest::{Claim, Name, ObjectRef, PageRef, Purpose, RemoteLog, RemoteManifest};
use crate::{Malformed, page};

const PARTITION: TopicPartition =
    TopicPartition { topic: TopicId([7; 16]), index: PartitionIndex(1) };
const KEEP_MS: u64 = 300;

/// A manifest, its pages, and each state since its time.
struct World {
    manifest: RemoteManifest,
    pages: Pages,
    states: Vec<(Timestamp, RemoteLog)>,
    now: Timestamp,
    nonce: u64,
    spacing_ms: u64,
}

impl World {
    fn new(spacing_ms: u64) -> World {
        let claim = Claim { epoch: LeaderEpoch(2), incarnation: [4; 16] };
        let (log, now) = (RemoteLog::default(), Timestamp(0));
        let mut manifest = RemoteManifest::new("me".into(), claim, Purpose::Backup, log.clone());
        manifest.upgrade(now, KEEP_MS);
        manifest.set_keep(Some(KEEP_MS), now);
        World { manifest, pages: Pages::new(), states: vec![(now, log)], now, nonce: 0, spacing_ms }
    }

    fn page(&self, one: &PageRef) -> Vec<ObjectRef> {
        page::decode(one, &self.pages[&keys::page(PARTITION, one.name)]).unwrap()
    }

    fn extend(&mut self, log: &mut RemoteLog) {
        self.nonce += 1;
        let object = ObjectRef {
            name: Name { base: log.end, epoch: LeaderEpoch(2), nonce: self.nonce },
            end: log.end.plus(10),
            bytes: 100,
            index_bytes: 5,
            state_bytes: 6,
            max_timestamp: self.now,
            aged_from: self.now,
            last_crc: 9,
        };
        let epochs = [0, 5].map(|at| (LeaderEpoch((log.end.0 + at) as i32 / 25), log.end.plus(at)));
        log.push(object, &epochs);
        log.saved = self.now;
    }

    fn step(&mut self, kind: u8, amount: i64) {
        self.now.0 += 10;
        let (mut log, now) = (self.manifest.log.clone(), self.now);
        match kind {
            0..6 => {
                self.extend(&mut log);
                self.manifest.advance(log, now, self.spacing_ms);
            }
            6..9 => {
                let start = log.start.plus(amount);
                log.trim(start, &[]).or_else(|page| log.trim(start, &self.page(&page))).unwrap();
                self.manifest.advance(log, now, self.spacing_ms);
            }
            9 => {
                let mut log = RemoteLog::starting_at(log.start);
                (0..amount % 5).for_each(|_| self.extend(&mut log));
                self.manifest.replace((log, Purpose::Backup, Generation::default()), now, 0);
            }
            10 => {
                let earlier = Timestamp(now.0 - 5 * amount);
                if let Ok(resolved) = self.resolve(earlier) {
                    self.manifest.restore(resolved.log, Purpose::Backup, now, KEEP_MS);
                }
            }
            _ => self.expire(),
        }
        self.write();
    }

    fn expire(&mut self) {
        let deadline = Deadline { time: self.now, count: 0 };
        let history = &mut self.manifest.history;
        history.expire(deadline);
        if let Some(page) = history.expiring_page(deadline) {
            let changes = page.decode(&self.pages[&keys::history(PARTITION, page.name)]).unwrap();
            history.expire_within(&changes, deadline);
        }
    }

    fn write(&mut self) {
        let nonce = &mut self.nonce;
        self.pages.extend(self.manifest.spill(PARTITION, 3, || {
            *nonce += 1;
            *nonce
        }));
        let bytes = self.manifest.encode(PARTITION);
        assert_eq!(RemoteManifest::decode(PARTITION, &bytes).as_ref(), Ok(&self.manifest));
        let log = &self.manifest.log;
        let paged = log.pages.iter().flat_map(|one| self.page(one));
        let objects = paged.chain(log.objects.clone()).filter(|one| one.end > log.start).collect();
        self.states.push((self.now, RemoteLog { pages: Vec::new(), objects, ..log.clone() }));
    }

    /// As a reader does it, which begins without a page.
    fn resolve(&self, time: Timestamp) -> Result<Resolved, Unresolved> {
        let mut read = Pages::new();
        loop {
            match resolve(PARTITION, &self.manifest, time, &read) {
                Err(Unresolved::Needs(keys)) => {
                    read.extend(
                        keys.into_iter().map(|key| (key.clone(), self.pages[&key].clone())),
                    );
                }
                result => return result,
            }
        }
    }

    fn check(&self) {
        let mut seen = BTreeSet::new();
        for (at, (since, _)) in self.states.iter().enumerate() {
            let time = Timestamp(since.0 + 5);
            let resolved = match self.resolve(time) {
                Err(Unresolved::Before(_)) if self.now.ms_since(time) > KEEP_MS as i64 => continue,
                result => result.unwrap(),
            };
            let mut close = self.states[..=at].iter().rev().take(1 + self.spacing_ms as usize / 10);
            assert!(close.any(|(_, log)| *log == resolved.log), "{time:?}: {resolved:?}");
            let (log, longer) = (resolved.log.clone(), resolved.extended());
            assert!(longer.is_valid() && longer.objects.starts_with(&log.objects));
            seen.extend(log.objects.iter().map(|one| one.name));
        }
        let recent = self.states.iter().filter(|(since, _)| *since > self.manifest.history.from);
        for object in recent.flat_map(|(_, log)| &log.objects) {
            assert!(seen.contains(&object.name), "no state has {object:?}");
        }
        let all = states(PARTITION, &self.manifest, &self.pages).unwrap();
        for (since, state) in all {
            assert_eq!(self.resolve(since).unwrap().state, state);
        }
    }
}

proptest! {
    #[test]
    fn each_time_resolves_to_its_state(
        steps in proptest::collection::vec((0..13u8, 1..40i64), 1..80),
        spacing in 0..2u64,
    ) {
        let mut world = World::new(spacing * 40);
        steps.into_iter().for_each(|(kind, amount)| world.step(kind, amount));
        world.check();
        world.now.0 += KEEP_MS as i64;
        world.expire();
        assert!(world.manifest.history.is_empty() && world.manifest.history.bytes() == 0);
    }
}

#[test]
fn a_state_is_extended_only_by_objects_that_may_be_cut() {
    for (compacted, end) in [(0, 20), (10, 20), (11, 10)] {
        let mut world = World::new(0);
        world.step(0, 0);
        let mut log = RemoteLog { compacted: Offset(compacted), ..world.manifest.log.clone() };
        world.now.0 += 10;
        world.extend(&mut log);
        world.manifest.advance(log, world.now, 0);
        world.step(0, 0);
        assert_eq!(world.resolve(Timestamp(15)).unwrap().extended().end, Offset(end));
    }
}

#[test]
fn the_first_complete_copy_is_not_forgotten() {
    let mut world = World::new(1_000);
    world.manifest.history.generation = Generation { reach: Offset(20), ..Generation::default() };
    world.manifest.history.from = Timestamp(1);
    (0..4).for_each(|_| world.step(0, 0));
    assert_eq!(world.resolve(Timestamp(15)), Err(Unresolved::Before(Timestamp(20))));
    assert_eq!(world.resolve(Timestamp(25)).unwrap().log.end, Offset(20));
}

#[test]
fn a_manifest_grows_as_the_root_of_its_changes() {
    let mut world = World::new(0);
    for time in 1..=20_000 {
        world.manifest.advance(RemoteLog::default(), Timestamp(time), 0);
        world.manifest.spill(PARTITION, 256, || 0);
    }
    assert!(world.manifest.encode(PARTITION).len() < 32_000);
}

#[test]
fn damaged_bytes_are_refused_without_a_panic() {
    let mut world = World::new(0);
    [0, 0, 0, 0, 0, 6, 9, 0, 0, 6].into_iter().for_each(|kind| world.step(kind, 13));
    let seal = |binding: &[u8], body: &[u8]| {
        [body, &crc32c::crc32c(&[binding, body].concat()).to_le_bytes()[..]].concat()
    };
    let variants = |bytes: &[u8]| {
        let body = bytes[..bytes.len() - 4].to_vec();
        (0..body.len()).flat_map(|at| [(at, 0x7f), (at, 0xff)]).map(move |(at, byte)| {
            let mut changed = body.clone();
            changed[at] = byte;
            changed
        })
    };
    let read = |manifest: &RemoteManifest, pages: &Pages| {
        for time in (5..110).step_by(20) {
            _ = resolve(PARTITION, manifest, Timestamp(time), pages).map(Resolved::extended);
        }
        _ = (states(PARTITION, manifest, pages), manifest.stored_bytes());
        manifest.history.clone().expire(Deadline { time: Timestamp(500), count: 2 });
    };
    let binding = [&PARTITION.topic.0[..], &[1, 0, 0, 0]].concat();
    for body in variants(&world.manifest.encode(PARTITION)) {
        if let Ok(manifest) = RemoteManifest::decode(PARTITION, &seal(&binding, &body)) {
            read(&manifest, &world.pages);
        }
    }
    let name = world.manifest.history.pages[1].name;
    let (key, mut pages) = (keys::history(PARTITION, name), world.pages.clone());
    for body in variants(&world.pages[&key]) {
        pages.insert(key.clone(), seal(&name.binding(), &body).into());
        read(&world.manifest, &pages);
    }
    pages.insert(key.clone(), bytes::Bytes::new());
    let damaged = Unresolved::Damaged(key, Malformed::Checksum);
    assert_eq!(states(PARTITION, &world.manifest, &pages), Err(damaged));
}
