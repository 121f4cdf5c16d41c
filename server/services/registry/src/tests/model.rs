//! Three writers decide on stale states and race for one log, which is compacted now and then.

use std::collections::BTreeMap;

use super::{Log, avro, observe};
use crate::catalog::Catalog;
use crate::config::{ConfigUpdate, Mode};
use crate::decide::draft::Draft;
use crate::decide::{Decision, delete, register, settings};
use crate::definition::{Guid, Reference};
use crate::error::Result;
use crate::record::Raw;
use crate::state::State;
use crate::subject;

const SUBJECTS: [&str; 4] = ["a", "b", "c", ":.x:a"];

struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) as usize % bound
    }
}

/// What a client is told.
#[derive(Debug)]
enum Told {
    Registered(&'static str, i32, i32, Guid),
    Deleted(&'static str, Vec<i32>),
    Nothing,
}

fn told<T>(decision: Result<Decision<T>>, tell: impl Fn(T) -> Told) -> Option<Decision<Told>> {
    let Decision { records, response, is_divisible } = decision.ok()?;
    Some(Decision { records, response: tell(response), is_divisible })
}

fn decide(catalog: &Catalog, random: &mut Random) -> Option<Decision<Told>> {
    let name = SUBJECTS[random.below(SUBJECTS.len())];
    let (number, is_permanent) = (random.below(4) as i32 + 1, random.below(2) == 0);
    match random.below(12) {
        choice @ 0..6 => {
            let mut draft = avro(&format!("f{}:int=0", random.below(6)));
            if choice == 0 {
                let subject = SUBJECTS[random.below(3)].to_owned();
                let reference = Reference { name: "R".to_owned(), subject, version: -1 };
                let text = r#"{"type":"array","items":"R"}"#.to_owned();
                draft = Draft { text, references: vec![reference], force: true, ..draft };
            }
            told(register::register(catalog, name, &draft), |entry| {
                let version = entry.version;
                Told::Registered(name, version.number, version.id, version.definition.guid)
            })
        }
        6 | 7 => {
            let decision = delete::version(&catalog.read(), name, Some(number), is_permanent);
            told(decision, |number| Told::Deleted(name, vec![number]))
        }
        8 | 9 => {
            let decision = delete::subject(&catalog.read(), name, is_permanent);
            told(decision, |numbers| Told::Deleted(name, numbers))
        }
        10 => {
            let level = ["NONE", "FULL"][random.below(2)].into();
            let update =
                ConfigUpdate::parse([("compatibility".into(), level)].into_iter().collect());
            let decision = settings::set_config(&catalog.read(), name, &update.expect("a level"));
            told(decision, |_| Told::Nothing)
        }
        _ => {
            let mode = [Mode::Import, Mode::Readwrite, Mode::Readwrite][random.below(3)];
            told(settings::set_mode(&catalog.read(), name, mode, false), |()| Told::Nothing)
        }
    }
}

#[derive(Default)]
struct Writer {
    catalog: Catalog,
    offset: i64,
    decided: Option<Decision<Told>>,
}

#[derive(Default)]
struct World {
    log: Log,
    /// The same records without compaction.
    history: Log,
    compacted_to: i64,
    ids: BTreeMap<(&'static str, i32), Guid>,
    live: BTreeMap<(&'static str, i32), i32>,
    conflicts: usize,
}

impl World {
    fn catch_up(&self, writer: &mut Writer) {
        if writer.offset < self.compacted_to {
            (*writer.catalog.write(), writer.offset) = (State::default(), 0);
        }
        self.log.replay(&mut writer.catalog.write(), writer.offset);
        writer.offset = self.log.end;
    }

    fn append(&mut self, offset: i64, decision: Decision<Told>, random: &mut Random) {
        if offset != self.log.end {
            self.conflicts += 1;
            return;
        }
        let mut records: Vec<Raw> = decision.records;
        if decision.is_divisible && random.below(3) == 0 {
            // The node is killed between two parts.
            records.truncate(random.below(records.len() + 1));
        }
        self.log.append(records.clone());
        self.history.append(records);
        match decision.response {
            Told::Registered(name, number, id, guid) => {
                let first = *self.ids.entry((subject::context(name), id)).or_insert(guid);
                assert_eq!(first, guid, "the id {id} has two schemas");
                assert_eq!(*self.live.entry((name, number)).or_insert(id), id);
            }
            Told::Deleted(name, numbers) => {
                self.live.retain(|(other, number), _| *other != name || !numbers.contains(number));
            }
            Told::Nothing => {}
        }
    }

    fn check(&self, seed: u64) {
        let state = self.log.state();
        assert_eq!(observe(&state), observe(&self.history.state()), "seed {seed}");
        let live = Vec::from_iter(state.entries_in("").filter(|at| !at.version.is_deleted));
        let found = live.iter().map(|at| ((&*at.subject, at.version.number), at.version.id));
        assert_eq!(BTreeMap::from_iter(found), self.live, "seed {seed}");
        for entry in state.entries_in("") {
            for Reference { subject: name, version, .. } in &entry.version.definition.references {
                let target = subject::within(subject::context(&entry.subject), name);
                let target = state.version(&target, Some(*version), entry.version.is_deleted);
                assert!(target.is_some() || entry.version.is_deleted, "seed {seed}: {entry:?}");
            }
        }
    }
}

#[test]
fn no_id_has_two_schemas_and_no_acknowledged_version_is_lost() {
    let (mut conflicts, mut ids) = (0, 0);
    for seed in 0..12 {
        let (mut random, mut world) = (Random(seed), World::default());
        let mut writers: [Writer; 3] = Default::default();
        for _ in 0..600 {
            let writer = &mut writers[random.below(3)];
            if let Some(decision) = writer.decided.take() {
                world.append(writer.offset, decision, &mut random);
            } else {
                world.catch_up(writer);
                writer.decided = decide(&writer.catalog, &mut random);
            }
            if random.below(60) == 0 {
                world.log.compact();
                world.compacted_to = world.log.end;
                world.check(seed);
            }
        }
        world.check(seed);
        (conflicts, ids) = (conflicts + world.conflicts, ids + world.ids.len());
    }
    assert!(conflicts > 100 && ids > 100, "{conflicts} conflicts, {ids} ids");
}
