//! What a replica asks the store before it drops local records: whether objects cover them, and
//! the state with which its log restarts.

use std::fmt::Display;
use std::ops::Range;

use crate::id::{Offset, TopicPartition};
use crate::io::notice::remote::Stall;
use crate::limits::RECOVERED_PRODUCERS;
use crate::log::RestartState;
use crate::remote::manifest::{Located, ObjectRef, PageRef, Purpose, RemoteLog, RemoteManifest};
use crate::remote::object::EndState;
use crate::remote::store::{Operation, Response, StoreError, StoreResult};
use crate::remote::{keys, page};

/// Keys of one listing.
const LISTED: usize = if cfg!(test) { 2 } else { 1_000 };

/// Where a follower restarts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Restart {
    /// The leader's local start. The follower restarts at the first object end from there on.
    pub(super) local_start: Offset,
    /// Whether it restarts at the last object's end instead.
    pub(super) is_last: bool,
}

/// The result of an inquiry.
#[derive(Debug)]
pub(super) enum Verdict {
    /// The store lists all objects below this offset, with their lengths.
    Covered(Offset),
    Restart(Box<RestartState>),
}

#[derive(Debug)]
enum Stage {
    Manifest,
    Page(PageRef),
    /// The objects from this one on are listed.
    List(ObjectRef),
    State(ObjectRef),
}

/// The requests for one partition, one at a time.
#[derive(Debug)]
pub(super) struct Inquiry {
    partition: TopicPartition,
    /// The offsets whose objects are yet to be listed.
    unlisted: Range<Offset>,
    restart: Option<Restart>,
    lacks_object: bool,
    log: RemoteLog,
    /// The page that was read last.
    page: Vec<ObjectRef>,
    stage: Stage,
}

impl Inquiry {
    pub(super) fn new(
        partition: TopicPartition,
        unlisted: Range<Offset>,
        restart: Option<Restart>,
    ) -> Inquiry {
        let (log, page, stage) = (RemoteLog::default(), Vec::new(), Stage::Manifest);
        Inquiry { partition, unlisted, restart, lacks_object: false, log, page, stage }
    }

    pub(super) fn operation(&self) -> Operation {
        let mut key = self.key();
        match &self.stage {
            Stage::Manifest | Stage::Page(_) => Operation::get(key, None),
            Stage::State(object) => Operation::get(key, Some(object.state_range())),
            Stage::List(_) => {
                key.pop();
                Operation::List {
                    folder: keys::folder(self.partition),
                    after: Some(key),
                    limit: LISTED,
                }
            }
        }
    }

    /// Takes in the result of [`operation`](Self::operation); `None` if another one follows.
    pub(super) fn take(&mut self, result: StoreResult) -> Result<Option<Verdict>, Stall> {
        let response = result.map_err(|error| match error {
            StoreError::Unavailable(outage, text) => Stall::Store(outage, text),
            StoreError::TooLong(excess, _) => self.unusable(excess),
            _ => self.unusable("it is missing or too short"),
        })?;
        match (&self.stage, response) {
            (Stage::Manifest, Response::Object(bytes, _)) => {
                let manifest = RemoteManifest::decode(self.partition, &bytes)
                    .map_err(|why| self.unusable(why))?;
                if manifest.purpose != Purpose::Tiered {
                    return Err(self.unusable("it lists a backup, not a tiered log"));
                }
                self.log = manifest.log;
                self.unlisted.start = self.unlisted.start.max(self.log.start);
                let needed = self.restart.map_or(self.unlisted.end, |restart| restart.local_start);
                if self.log.end < needed {
                    return Err(Stall::Uncovered(self.log.end..needed));
                }
            }
            (Stage::Page(page), Response::Object(bytes, _)) => {
                self.page = page::decode(page, &bytes).map_err(|why| self.unusable(why))?;
            }
            (Stage::List(_), Response::Objects(listed)) => self.compare(&listed)?,
            (Stage::State(object), Response::Object(bytes, _)) => {
                let state = EndState::decode(object, &bytes);
                let producers = state.and_then(|state| state.producers(RECOVERED_PRODUCERS));
                return Ok(Some(Verdict::Restart(Box::new(RestartState {
                    start: self.log.start,
                    end: object.end,
                    epochs: self.log.epochs.clone(),
                    producers: producers.map_err(|why| self.unusable(why))?,
                    keeps_records: self.lacks_object,
                }))));
            }
            (stage, response) => unreachable!("{stage:?} is answered {response:?}"),
        }
        self.advance()
    }

    fn advance(&mut self) -> Result<Option<Verdict>, Stall> {
        let offset = match self.restart {
            _ if !self.unlisted.is_empty() => self.unlisted.start,
            None => return Ok(Some(Verdict::Covered(self.unlisted.end))),
            Some(restart) if restart.is_last => Offset(self.log.end.0 - 1),
            Some(restart) => Offset(restart.local_start.0 - 1),
        };
        self.stage = match self.locate(offset) {
            None => return Err(Stall::Uncovered(offset..offset.plus(1))),
            Some(Located::Page(page)) => Stage::Page(page),
            Some(Located::Object(object)) if self.unlisted.is_empty() => Stage::State(object),
            Some(Located::Object(object)) => Stage::List(object),
        };
        Ok(None)
    }

    fn compare(&mut self, listed: &[(String, u64)]) -> Result<(), Stall> {
        while !self.unlisted.is_empty()
            && let Some(Located::Object(object)) = self.locate(self.unlisted.start)
        {
            let wanted = (keys::object(self.partition, object.name), object.total_len());
            if listed.get(LISTED - 1).is_some_and(|(last, _)| *last < wanted.0) {
                break;
            }
            if listed.binary_search(&wanted).is_err() {
                if self.restart.is_none() {
                    return Err(Stall::Object(
                        wanted.0,
                        "it is missing or has another length".into(),
                    ));
                }
                self.lacks_object = true;
            }
            self.unlisted.start = object.end;
        }
        Ok(())
    }

    fn locate(&self, offset: Offset) -> Option<Located> {
        let located = self.log.locate(offset)?;
        Some(page::locate(&self.page, offset).map_or(located, Located::Object))
    }

    fn key(&self) -> String {
        match &self.stage {
            Stage::Manifest => keys::manifest(self.partition),
            Stage::Page(page) => keys::page(self.partition, page.name),
            Stage::List(object) | Stage::State(object) => keys::object(self.partition, object.name),
        }
    }

    fn unusable(&self, why: impl Display) -> Stall {
        Stall::Object(self.key(), why.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{LeaderEpoch, Timestamp};
    use crate::record::{BatchBuilder, Codec, NewRecord};
    use crate::remote::manifest::{Claim, Name};
    use crate::remote::memory::MemoryStore;
    use crate::remote::object::{Builder, Settings};

    const PARTITION: TopicPartition = TopicPartition::METADATA;

    /// Eight objects of ten records, six of them in pages, less the one with this base offset.
    fn store(missing: Option<i64>) -> MemoryStore {
        let (mut store, mut log, epoch) =
            (MemoryStore::default(), RemoteLog::default(), LeaderEpoch(1));
        let settings = Settings {
            interval_bytes: 100,
            max_producers: 1,
            producer_expiration_ms: 1,
            recent: Offset(i64::MAX),
        };
        for nonce in 0..8 {
            let name = Name { base: log.end, epoch, nonce };
            let mut batch = BatchBuilder::new(Codec::None).base_offset(log.end).leader_epoch(epoch);
            (0..10).for_each(|_| _ = batch.append(NewRecord::default()));
            let mut builder = Builder::new(name, &EndState::default(), settings).expect("a state");
            builder.push(batch.build().expect("small").into_iter().collect()).expect("a batch");
            let built = builder.finish(&[], Timestamp(1)).expect("an object");
            if missing != Some(name.base.0) {
                store.objects.insert(keys::object(PARTITION, name), built.parts.concat().into());
            }
            log.push(built.object, &built.epochs);
            for (page, objects) in log.spill(3, epoch, || nonce) {
                store
                    .objects
                    .insert(keys::page(PARTITION, page.name), page::encode(&page, &objects));
            }
        }
        let (claim, purpose) = (Claim { epoch, incarnation: [1; 16] }, Purpose::Tiered);
        let manifest = RemoteManifest::new("a".into(), claim, purpose, log);
        store.objects.insert(keys::manifest(PARTITION), manifest.encode(PARTITION));
        store
    }

    fn ask(missing: Option<i64>, until: i64, restart: Option<Restart>) -> Result<Verdict, Stall> {
        let mut store = store(missing);
        let mut inquiry = Inquiry::new(PARTITION, Offset::ZERO..Offset(until), restart);
        let mut steps = (0..30).map(|_| inquiry.take(store.perform(&inquiry.operation())));
        steps.find_map(Result::transpose).expect("the inquiry ends")
    }

    #[test]
    fn an_old_log_waits_for_every_covering_object() {
        for base in (0..80).step_by(10) {
            assert_eq!(ask(Some(base), 65, None).is_ok(), base > 65, "{base}");
        }
        assert_eq!(ask(None, 90, None).err(), Some(Stall::Uncovered(Offset(80)..Offset(90))));
    }

    #[test]
    fn a_follower_restarts_at_an_object_end_and_keeps_records_that_the_store_lacks() {
        for (missing, local_start, is_last, expected) in [
            (None, 40, false, Some((40, false))),
            (None, 41, false, Some((50, false))),
            (None, 41, true, Some((80, false))),
            (None, 81, true, None),
            (Some(10), 40, false, Some((40, true))),
            (Some(20), 40, false, Some((40, false))),
            (Some(30), 40, false, None),
        ] {
            let restart = Restart { local_start: Offset(local_start), is_last };
            let found = match ask(missing, 15, Some(restart)) {
                Ok(Verdict::Restart(restart_state)) => {
                    Some((restart_state.end.0, restart_state.keeps_records))
                }
                _ => None,
            };
            assert_eq!(found, expected, "{missing:?} {restart:?}");
        }
    }
}
