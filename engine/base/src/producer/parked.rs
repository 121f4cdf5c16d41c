//! Producers that have made room for others, and may still retry a batch. They are kept as a
//! snapshot spells them: that takes an eighth of the memory, and a snapshot only copies them.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};

use super::VERSION;
use super::entry::{Entry, Known};
use crate::id::{Instant, Offset, ProducerId, Timestamp};

/// Bytes with which a chunk is full. A lookup decodes one chunk.
const CHUNK_BYTES: usize = if cfg!(test) { 40 } else { 512 };

/// The parked producers of one partition. None has an open transaction.
#[derive(Clone, Debug, Default)]
pub(super) struct Parked {
    /// Where each wrote last.
    offsets: BTreeMap<ProducerId, Offset>,
    /// A chunk has those that wrote last between its key and the next one. None is empty.
    chunks: BTreeMap<Offset, Chunk>,
}

/// Producers that wrote at about the same time. The fields are upper bounds for all of them.
#[derive(Clone, Debug)]
pub(super) struct Chunk {
    bytes: Vec<u8>,
    pub(super) last: Offset,
    pub(super) timestamp: Timestamp,
    pub(super) written: Instant,
}

impl Chunk {
    /// Each producer, with its place among the bytes.
    fn entries(&self) -> impl Iterator<Item = (ProducerId, Entry, Range<usize>)> {
        let (mut rest, len) = (&self.bytes[..], self.bytes.len());
        std::iter::from_fn(move || {
            let from = len - rest.len();
            let (id, Known::Entry(mut entry, _)) = Entry::decode(VERSION, &mut rest).ok()? else {
                return None;
            };
            entry.written = self.written;
            Some((id, *entry, from..len - rest.len()))
        })
    }
}

impl Parked {
    pub(super) fn len(&self) -> usize {
        self.offsets.len()
    }

    pub(super) fn contains(&self, id: ProducerId) -> bool {
        self.offsets.contains_key(&id)
    }

    pub(super) fn get(&self, id: ProducerId) -> Option<Entry> {
        let (_, chunk) = self.chunks.range(..=*self.offsets.get(&id)?).next_back()?;
        chunk.entries().find(|(found, ..)| *found == id).map(|(_, entry, _)| entry)
    }

    /// Those from an id on, by id.
    pub(super) fn ids(&self, from: Bound<ProducerId>) -> impl Iterator<Item = ProducerId> {
        self.offsets.range((from, Bound::Unbounded)).map(|(id, _)| *id)
    }

    /// Adds a producer that is not here.
    pub(super) fn insert(&mut self, id: ProducerId, entry: &Entry) {
        let key = self.push(id, entry);
        // Producers that come out of order have filled the chunk.
        if self.chunks[&key].bytes.len() > 4 * CHUNK_BYTES + 256
            && let Some(chunk) = self.chunks.remove(&key)
        {
            let mut all = Vec::from_iter(chunk.entries());
            all.sort_by_key(|(_, entry, _)| entry.latest().offset);
            all.iter().for_each(|(id, entry, _)| _ = self.push(*id, entry));
        }
    }

    /// Returns the key of the producer's chunk.
    fn push(&mut self, id: ProducerId, entry: &Entry) -> Offset {
        let (latest, written) = (entry.latest(), entry.written);
        let before = self.chunks.range(..=latest.offset).next_back();
        let before =
            before.filter(|(_, one)| one.bytes.len() < CHUNK_BYTES || latest.offset <= one.last);
        let key = before.map_or(latest.offset, |(key, _)| *key);
        let chunk = self.chunks.entry(key).or_insert_with(|| Chunk {
            bytes: Vec::with_capacity(CHUNK_BYTES + CHUNK_BYTES / 8),
            last: latest.offset,
            timestamp: latest.timestamp,
            written,
        });
        entry.encode_whole(id, &mut chunk.bytes);
        chunk.last = chunk.last.max(latest.offset);
        chunk.timestamp = chunk.timestamp.max(latest.timestamp);
        chunk.written = chunk.written.max(written);
        self.offsets.insert(id, latest.offset);
        key
    }

    pub(super) fn remove(&mut self, id: ProducerId) -> Option<Entry> {
        let offset = self.offsets.remove(&id)?;
        let (&key, chunk) = self.chunks.range_mut(..=offset).next_back()?;
        let (_, entry, place) = chunk.entries().find(|(found, ..)| *found == id)?;
        chunk.bytes.drain(place);
        if chunk.bytes.is_empty() {
            self.chunks.remove(&key);
        } else if chunk.bytes.len() < chunk.bytes.capacity() / 4 {
            chunk.bytes.shrink_to_fit();
        }
        Some(entry)
    }

    /// The producers that wrote longest ago.
    pub(super) fn oldest(&self) -> Option<&Chunk> {
        self.chunks.values().next()
    }

    /// Takes those out.
    pub(super) fn pop_oldest(&mut self) -> Vec<ProducerId> {
        let Some((_, chunk)) = self.chunks.pop_first() else { return Vec::new() };
        let ids = Vec::from_iter(chunk.entries().map(|(id, ..)| id));
        ids.iter().for_each(|id| _ = self.offsets.remove(id));
        ids
    }

    /// The chunks that may have a producer that wrote last at `offset` or later.
    fn chunks_since(&self, offset: Offset) -> impl Iterator<Item = &Chunk> {
        let first = self.chunks.range(..=offset).next_back().map_or(offset, |(key, _)| *key);
        self.chunks.range(first..).map(|(_, chunk)| chunk).filter(move |one| one.last >= offset)
    }

    /// Those that have written from `end` on.
    pub(super) fn since(&self, end: Offset) -> impl Iterator<Item = (ProducerId, Entry)> {
        let all = self.chunks_since(end).flat_map(Chunk::entries);
        all.filter(move |(_, one, _)| one.latest().offset >= end).map(|(id, one, _)| (id, one))
    }

    /// The snapshot entries of at least those that have written from `offset` on.
    pub(super) fn encoded_since(&self, offset: Offset) -> impl Iterator<Item = &[u8]> {
        self.chunks_since(offset).map(|chunk| &chunk.bytes[..])
    }
}
