//! Reads from a store that answers after 50 ms. The sizes are a sixteenth of the defaults.

mod fetches;
mod load;
mod lookups;
mod queues;
mod repairs;

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;

use super::{World, partition, setup};
use crate::id::{Instant, LeaderEpoch, Offset, ProducerId, Ticket, Timestamp};
use crate::io::event::Event;
use crate::io::remote::{RemoteLimits, StoreRequest};
use crate::io::request::{Append, Fetch, FetchPart, Fetched, Reply, Request};
use crate::log::{Isolation, Piece, ReadError, RestartState};
use crate::partition::Partitions;
use crate::producer::AbortedTransaction;
use crate::record::batch::stamp;
use crate::record::{BatchBuilder, BatchHeader, Codec, NewRecord, split};
use crate::remote::manifest::{Claim, Name, Purpose, RemoteLog, RemoteManifest};
use crate::remote::memory::MemoryStore;
use crate::remote::object::{Builder, EndState, Settings};
use crate::remote::store::{Outage, Response, StoreError};
use crate::remote::{keys, page};

const LATENCY_MS: u64 = 50;
/// The length of a batch, which has one record.
const BATCH: u32 = 4 << 10;
/// The batches of an object. An interval has 4.
const OBJECT: i64 = 128;
const READ_BYTES: u64 = 4 << 20;

/// It spans three objects.
const ABORTED: AbortedTransaction = AbortedTransaction {
    producer: ProducerId(7),
    first: Offset(100),
    last: Offset(300),
    stable: Offset(301),
};

/// The timestamp is ten times the offset, except for a late one at offset 600.
fn batch(offset: i64) -> Bytes {
    let timestamp = Timestamp(if offset == 600 { 99_000 } else { 10 * offset });
    let (mut builder, value) = (BatchBuilder::new(Codec::None), [7; BATCH as usize - 70]);
    builder.append(NewRecord { timestamp, value: Some(&value), ..NewRecord::default() });
    let mut bytes = Vec::from(builder.build().expect("a batch"));
    assert_eq!(bytes.len(), BATCH as usize);
    stamp(&mut bytes, Offset(offset), LeaderEpoch(0));
    bytes.into()
}

fn name(object: i64) -> Name {
    Name { base: Offset(object * OBJECT), epoch: LeaderEpoch(0), nonce: 1 }
}

/// The offsets of a response, which must be consecutive.
fn offsets(fetched: &Fetched) -> Range<i64> {
    let pieces = Vec::from_iter(fetched.pieces.iter().filter_map(Piece::memory).cloned());
    let bytes = Bytes::from(pieces.concat());
    let all = Vec::from_iter(split(&bytes).map(|one| one.expect("whole").0.base_offset.0));
    let range = all.first().map_or(0..0, |first| *first..first + all.len() as i64);
    assert_eq!(all, Vec::from_iter(range.clone()));
    range
}

struct Tiered {
    world: World,
    store: MemoryStore,
    latency_ms: u64,
    is_down: bool,
    in_flight: VecDeque<(Instant, StoreRequest)>,
    requests: usize,
    downloaded: u64,
}

impl Tiered {
    fn limits() -> RemoteLimits {
        RemoteLimits { read_bytes: READ_BYTES, ..RemoteLimits::new([1; 16]) }
    }

    fn empty(partitions: u32) -> Tiered {
        let mut setup = setup(1, partitions);
        setup.limits.remote = Some(Tiered::limits());
        let (store, is_down, in_flight, requests, downloaded) = Default::default();
        let (world, latency_ms) = (World::new(setup), LATENCY_MS);
        Tiered { world, store, latency_ms, is_down, in_flight, requests, downloaded }
    }

    /// Partitions whose offsets below `end` are only in the store. Two local records follow.
    fn new(partitions: u32, end: i64) -> Tiered {
        let mut tiered = Tiered::empty(partitions);
        tiered.upload(partitions, end);
        for index in 0..partitions {
            let restart_state = RestartState {
                start: Offset::ZERO,
                end: Offset(end),
                epochs: vec![(LeaderEpoch(0), Offset::ZERO)],
                producers: EndState::default().producers(10).expect("no producers"),
                keeps_records: false,
            };
            tiered.world.act(|shard, _| {
                shard.partitions.restart_log(partition(index), restart_state);
            });
        }
        tiered.world.settle();
        tiered.world.pass(5_000);
        (0..partitions).for_each(|index| tiered.produce(index, end..end + 2));
        tiered
    }

    fn produce(&mut self, index: u32, offsets: Range<i64>) {
        for batch in offsets.map(batch) {
            let header = BatchHeader::parse(&batch).expect("a header");
            assert_eq!(
                self.world.produce(Append::new(partition(index), header, batch)),
                Some(Ok(()))
            );
        }
    }

    fn upload(&mut self, partitions: u32, end: i64) {
        let (mut log, all) = (RemoteLog::default(), || (0..partitions).map(partition));
        let settings = Settings {
            interval_bytes: 4 * BATCH,
            max_producers: 10,
            producer_expiration_ms: 1,
            recent: Offset(i64::MAX),
        };
        let page_entries = if end < 1_000 { 2 } else { 16 };
        while log.end.0 < end {
            let name = name(log.end.0 / OBJECT);
            let mut builder =
                Builder::new(name, &EndState::default(), settings).expect("a builder");
            for offset in log.end.0..end.min(log.end.0 + OBJECT) {
                builder.push(batch(offset)).expect("a sound batch");
            }
            let built = builder.finish(&[ABORTED], Timestamp(0)).expect("an object");
            let bytes = Bytes::from(built.parts.concat());
            self.store.objects.extend(all().map(|one| (keys::object(one, name), bytes.clone())));
            log.push(built.object, &built.epochs);
            for (listed, objects) in log.spill(page_entries, LeaderEpoch(0), || 1) {
                let entry = |one| (keys::page(one, listed.name), page::encode(&listed, &objects));
                self.store.objects.extend(all().map(entry));
            }
        }
        let claim = Claim { epoch: LeaderEpoch(0), incarnation: [1; 16] };
        let (owner, purpose) = ("owner".to_owned(), Purpose::Tiered);
        let manifest = RemoteManifest::new(owner, claim, purpose, log);
        for one in all() {
            self.store.objects.insert(keys::manifest(one), manifest.encode(one));
            self.partitions().set_remote_manifest(one, manifest.clone().into());
        }
    }

    fn partitions(&mut self) -> &mut Partitions {
        &mut self.world.shard.partitions
    }

    fn forget_manifest(&mut self) {
        self.partitions().remote_reads_mut().expect("a store").forget(partition(0));
    }

    fn flip(&mut self, key: &str, at: u32) {
        let mut bytes = self.store.objects[key].to_vec();
        bytes[at as usize] ^= 1;
        self.store.objects.insert(key.to_owned(), bytes.into());
    }

    fn raise_start(&mut self, offset: i64) {
        let slot = self.world.shard.partitions.slot(partition(0)).expect("a log");
        self.world.shard.partitions.raise_start(slot, Offset(offset));
        self.world.settle();
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms / 10 {
            let due = self.world.now.instant.plus_ms(self.latency_ms);
            self.requests += self.world.fx.remote.len();
            self.in_flight.extend(self.world.fx.remote.drain(..).map(|request| (due, request)));
            self.world.pass(10);
            let now = self.world.now.instant;
            while let Some((_, request)) = self.in_flight.pop_front_if(|(due, _)| *due <= now) {
                let result = match self.is_down {
                    true => Err(StoreError::Unavailable(Outage::Unreachable, "down".into())),
                    false => self.store.perform(&request.operation),
                };
                if let Ok(Response::Object(bytes, _)) = &result {
                    self.downloaded += bytes.len() as u64;
                }
                self.world.step(Event::Stored(request.id, result));
            }
            while !self.world.jobs.is_empty() {
                self.world.run_job();
            }
        }
    }

    fn reply(&mut self, ticket: Ticket) -> Reply {
        for _ in 0..10_000 {
            if let Some(at) = self.world.replies.iter().position(|(of, _)| *of == ticket) {
                return self.world.replies.swap_remove(at).1;
            }
            self.pass(10);
        }
        panic!("{ticket:?} has no reply");
    }

    /// A fetch of these partitions and offsets that waits for 500 ms.
    fn request(&self, parts: &[(u32, i64)], max_bytes: u32) -> Fetch {
        let part = |&(index, offset): &(u32, i64)| FetchPart {
            partition: partition(index),
            offset: Offset(offset),
            max_bytes,
            epoch: None,
            last_epoch: None,
            log_start: Offset::ZERO,
        };
        Fetch {
            max_bytes: u32::MAX,
            min_bytes: 1,
            deadline: self.world.now.instant.plus_ms(500),
            isolation: Isolation::ReadCommitted,
            parts: parts.iter().map(part).collect(),
            reader: Default::default(),
        }
    }

    fn fetch(&mut self, fetch: Fetch) -> Vec<Result<Fetched, ReadError>> {
        let ticket = self.world.ask(Request::Fetch(fetch));
        let Reply::Fetch(results) = self.reply(ticket) else { panic!("no fetch") };
        results
    }

    fn read(&mut self, offset: i64, batches: u32) -> Result<Range<i64>, ReadError> {
        let mut results = self.fetch(self.request(&[(0, offset)], batches * BATCH));
        results.remove(0).map(|fetched| offsets(&fetched))
    }
}
