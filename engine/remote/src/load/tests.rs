//! Loads of random logs, with crashes, lost appends and damage.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use corelog_base::id::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use corelog_base::producer::AbortedTransaction;
use corelog_base::record::batch::{crc_matches, stamp};
use corelog_base::record::{
    BatchBuilder, BatchHeader, Codec, Marker, NewRecord, Sequence, TransactionEnd, split,
};

use super::{Loader, LogState, Plan, Settings, Step, cut};
use crate::Malformed;
use crate::manifest::{Name, ObjectRef};
use crate::object::{self, Builder, EndState};

const SETTINGS: Settings =
    Settings { skips_damage: false, ends_transactions: true, append_bytes: 300, local_bytes: None };

struct Chance(u64);

impl Chance {
    fn below(&mut self, limit: usize) -> usize {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % limit
    }
}

/// A log in the store. Each batch has its offset as its timestamp.
struct Source {
    batches: Vec<Bytes>,
    objects: Vec<ObjectRef>,
    store: BTreeMap<Name, Bytes>,
}

fn records(offset: i64, producer: Option<i64>) -> Vec<u8> {
    let mut builder = BatchBuilder::new(Codec::None);
    if let Some(id) = producer {
        builder = builder.producer(ProducerId(id), ProducerEpoch(0), Sequence(0)).transactional();
    }
    for _ in 0..2 {
        builder.append(NewRecord { timestamp: Timestamp(offset), ..NewRecord::default() });
    }
    builder.build().unwrap().to_vec()
}

/// Records, gaps, and transactions that all end.
fn batches(chance: &mut Chance) -> (Vec<Bytes>, Vec<AbortedTransaction>) {
    let (mut all, mut aborted, mut open, mut end) = (Vec::new(), Vec::new(), BTreeMap::new(), 0);
    while all.len() < 30 || !open.is_empty() {
        end += if chance.below(5) == 0 { 3 } else { 0 };
        let id = chance.below(4) as i64;
        let mut batch = if open.contains_key(&id) && (all.len() >= 30 || chance.below(3) == 0) {
            let (producer, first) = (ProducerId(id), Offset(open.remove(&id).unwrap()));
            let outcome = [TransactionEnd::Aborted, TransactionEnd::Committed][chance.below(2)];
            if outcome == TransactionEnd::Aborted {
                let (last, stable) = (Offset(end), Offset::ZERO);
                aborted.push(AbortedTransaction { producer, first, last, stable });
            }
            let marker = Marker { end: outcome, coordinator_epoch: 0 };
            marker.batch(producer, ProducerEpoch(0), Timestamp(end)).1.to_vec()
        } else if id > 0 && all.len() < 30 {
            open.entry(id).or_insert(end);
            records(end, Some(id))
        } else {
            records(end, None)
        };
        stamp(&mut batch, Offset(end), LeaderEpoch(0));
        end = BatchHeader::parse(&batch).unwrap().next_offset().0;
        all.push(batch.into());
    }
    (all, aborted)
}

fn source(chance: &mut Chance) -> Source {
    let ((batches, aborted), mut state) = (batches(chance), EndState::default());
    let (mut objects, mut store) = (Vec::<ObjectRef>::new(), BTreeMap::new());
    let settings = object::Settings {
        interval_bytes: 100,
        max_producers: 10,
        producer_expiration_ms: 1_000_000,
        recent: Offset::ZERO,
    };
    for some in batches.chunks(1 + chance.below(6)) {
        let base = objects.last().map_or(Offset::ZERO, |last| last.end);
        let name = Name { base, epoch: LeaderEpoch(0), nonce: 0 };
        let mut builder = Builder::new(name, &state, settings).unwrap();
        builder.push(some.concat().into()).unwrap();
        let built = builder.finish(&aborted, Timestamp(0)).unwrap();
        store.insert(name, Bytes::from(built.parts.concat()));
        objects.push(built.object);
        state = built.state;
    }
    Source { batches, objects, store }
}

impl Source {
    fn plan(&self, start: Offset, end: Offset, undecided: Offset) -> Plan {
        Plan { offsets: start..end, undecided, saved: Timestamp(1), objects: self.objects.clone() }
    }

    fn whole(&self) -> Plan {
        let end = self.objects.last().unwrap().end;
        self.plan(Offset::ZERO, end, end)
    }
}

#[derive(Default)]
struct Log {
    batches: Vec<Bytes>,
    state: LogState,
    lost: BTreeSet<Name>,
    waits: usize,
}

impl Log {
    fn append(&mut self, bytes: &Bytes, count: usize) {
        for (header, batch) in split(bytes).map(Result::unwrap).take(count) {
            assert_eq!(header.base_offset, self.state.end);
            assert!(crc_matches(&header, &batch));
            assert!(header.producer_id.0 < 0 || header.producer_id.is_mirrored());
            self.state.end = header.next_offset();
            self.batches.push(batch);
        }
    }

    fn lose_last(&mut self) {
        let start = self.state.start;
        let base = |batch: &Bytes| BatchHeader::parse(batch).unwrap().base_offset;
        if let Some(last) = self.batches.pop_if(|last| base(last) >= start) {
            self.state.end = base(&last);
        }
    }
}

/// Downloads end in any order, appends are cut short, the log loses its end, and loaders die.
fn load(
    source: &Source,
    plan: &Plan,
    settings: Settings,
    chance: &mut Chance,
) -> Result<Log, Step> {
    let (mut log, mut pending) = (Log::default(), Vec::new());
    let mut loader = Loader::new(plan.clone(), settings, Offset::ZERO);
    for _ in 0..100_000 {
        pending.extend(loader.next_download());
        if !pending.is_empty() && chance.below(2) == 0 {
            let object: ObjectRef = pending.swap_remove(chance.below(pending.len()));
            if loader.on_download(object.name, source.store.get(&object.name).cloned().map(Ok)) {
                pending.push(object);
            }
        }
        match loader.step(log.state) {
            Step::Wait => {}
            Step::Append(batches, _) if chance.below(4) == 0 => {
                log.append(&batches, chance.below(3))
            }
            Step::Append(batches, offsets) => {
                assert!(batches.len() <= settings.append_bytes);
                log.append(&batches, usize::MAX);
                assert_eq!(log.state.end, offsets.end);
            }
            Step::Trim(start) => log.state.start = start,
            Step::Offload(start) => (log.state.local_start, log.waits) = (start, log.waits + 1),
            Step::Skip(damage) => _ = log.lost.insert(damage.object),
            refusal @ Step::Refuse(_) => return Err(refusal),
            Step::Done => return Ok(log),
        }
        match chance.below(60) {
            0 => (loader, pending) = (Loader::new(plan.clone(), settings, log.state.end), vec![]),
            1 => log.lose_last(),
            _ => {}
        }
    }
    panic!("the load does not end");
}

/// The offset of each batch of records, with that of its marker and whether it is committed.
fn outcomes(batches: &[Bytes]) -> BTreeMap<Offset, (Offset, bool)> {
    let (mut found, mut open) = (BTreeMap::new(), BTreeMap::<_, Vec<Offset>>::new());
    for batch in batches {
        let header = BatchHeader::parse(batch).unwrap();
        let (id, base) = (header.producer_id, header.base_offset);
        if let Some(marker) = Marker::of(&header, batch) {
            let outcome = (base, marker.end == TransactionEnd::Committed);
            found.extend(open.remove(&id).into_iter().flatten().map(|at| (at, outcome)));
        } else if header.is_transactional() {
            open.entry(id).or_default().push(base);
        } else if header.count() > 0 {
            found.insert(base, (base, true));
        }
    }
    assert!(open.is_empty(), "every transaction has ended");
    found
}

fn committed(batches: &[Bytes]) -> Vec<Offset> {
    outcomes(batches).into_iter().filter(|(_, (_, is))| *is).map(|(at, _)| at).collect()
}

#[test]
fn a_log_gets_the_committed_records_of_its_offsets() {
    for seed in 0..200 {
        let chance = &mut Chance(seed);
        let source = source(chance);
        let end = source.objects[chance.below(source.objects.len())].end;
        let start = Offset(chance.below(end.0 as usize + 1) as i64);
        let log = load(&source, &source.plan(start, end, end), SETTINGS, chance).unwrap();
        let mut expected = committed(&source.batches);
        expected.retain(|at| at.plus(2) > start && *at < end);
        assert_eq!(committed(&log.batches), expected, "seed {seed}");
        assert!(log.state.start == start && log.state.end >= end, "seed {seed}");
    }
}

#[test]
fn a_cut_aborts_only_what_was_undecided() {
    for seed in 0..200 {
        let chance = &mut Chance(seed);
        let source = source(chance);
        let at = chance.below(source.objects.len());
        let (object, saved) = (source.objects[at], source.objects[chance.below(at + 1)].name.base);
        let time = Timestamp(object.name.base.0 + chance.below(10) as i64);
        let bytes = &source.store[&object.name];
        assert_eq!(cut(&object, bytes, Timestamp(object.end.0)..=Timestamp(i64::MAX)), Ok(None));
        let end = cut(&object, bytes, Timestamp(0)..=time).unwrap().unwrap_or(object.name.base);
        let log = load(&source, &source.plan(Offset::ZERO, end, saved), SETTINGS, chance).unwrap();
        let all = outcomes(&source.batches);
        let was_saved = |marker: Offset| all.range(..saved).any(|(_, one)| one.0 == marker);
        let expected = all.iter().filter(|(at, (marker, is_committed))| {
            **at < end && *is_committed && (*marker < end || was_saved(*marker))
        });
        let expected = Vec::from_iter(expected.map(|(at, _)| *at));
        assert_eq!(committed(&log.batches), expected, "seed {seed}");
        assert!(expected.iter().all(|at| at.0 <= time.0), "seed {seed}");
    }
}

#[test]
fn damage_is_refused_or_becomes_a_gap_that_commits_nothing_aborted() {
    for seed in 0..200 {
        let chance = &mut Chance(seed);
        let mut source = source(chance);
        let object = source.objects[chance.below(source.objects.len())];
        let mut bytes = source.store.remove(&object.name).unwrap().to_vec();
        let fault = (seed % 2 == 0).then(|| {
            bytes[30] ^= 1;
            source.store.insert(object.name, bytes.into());
            Malformed::Checksum
        });
        let refusal = load(&source, &source.whole(), SETTINGS, chance).err();
        assert!(matches!(refusal, Some(Step::Refuse(damage)) if damage.fault == fault));
        let settings = Settings { skips_damage: true, ..SETTINGS };
        let log = load(&source, &source.whole(), settings, chance).unwrap();
        assert_eq!(Vec::from_iter(log.lost), [object.name], "seed {seed}");
        // A gap of fewer offsets than there are producers may lack the room for a marker.
        if object.end.0 - object.name.base.0 >= 3 {
            let mut expected = committed(&source.batches);
            expected.retain(|at| !(object.name.base..object.end).contains(at));
            assert_eq!(committed(&log.batches), expected, "seed {seed}");
        }
    }
}

#[test]
fn a_tiered_load_waits_only_for_what_can_leave_the_disk() {
    let mut offload = super::Offload::default();
    (0..10).for_each(|at| offload.add(Offset(at)..Offset(at + 1), 10, Some(10)));
    for (stable, expected) in [(2, None), (5, Some(2)), (10, Some(7))] {
        assert_eq!(offload.due(Offset(stable), 30), expected.map(Offset), "{stable}");
    }
    let settings = Settings { local_bytes: Some(200), ..SETTINGS };
    let waits = (0..20).map(|seed| {
        let chance = &mut Chance(seed);
        let source = source(chance);
        load(&source, &source.whole(), settings, chance).unwrap().waits
    });
    assert!(waits.sum::<usize>() > 0);
}
