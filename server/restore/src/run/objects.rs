//! Reads and checks the objects of one partition.

use std::ops::Range;

use bytes::Bytes;
use corelog_base::id::{Offset, TopicPartition};
use corelog_remote::keys::Key;
use corelog_remote::manifest::{ObjectRef, RemoteLog};
use corelog_remote::object::{self, EndState, Outcome};
use corelog_remote::store::{Excess, Operation};
use corelog_remote::{Malformed, keys, page};

use super::bucket::Bucket;
use super::context::{Context, all};
use crate::error::Result;
use crate::plan::topics::Planned;

/// Objects are downloaded together up to this size.
const GROUP_BYTES: u64 = 24 << 20;

/// A partition in the store.
#[derive(Clone, Copy)]
pub(super) struct Source<'a> {
    pub(super) cx: &'a Context,
    /// Its topic's name.
    pub(super) name: &'a str,
    pub(super) partition: TopicPartition,
    pub(super) log: &'a RemoteLog,
}

/// A verified object.
pub(super) struct Object {
    pub(super) offsets: Range<Offset>,
    pub(super) batches: Bytes,
    /// The transactions that are open at its end.
    pub(super) open: Vec<Outcome>,
}

impl<'a> Source<'a> {
    pub(super) fn all(cx: &'a Context, topic: &'a Planned) -> impl Iterator<Item = Source<'a>> {
        topic.partitions().map(move |(partition, log)| Source {
            cx,
            name: topic.name(),
            partition,
            log,
        })
    }

    pub(super) fn name(self) -> String {
        format!("{}-{}", self.name, self.partition.index.0)
    }

    pub(super) fn loss(self, base: Offset, end: Offset) -> String {
        format!("offsets {} to {} of {}", base.max(self.log.start), end.plus(-1), self.name())
    }

    /// The log's objects, without those of skipped pages.
    pub(super) async fn objects(self) -> Result<Vec<ObjectRef>> {
        let mut objects = Vec::new();
        for one in &self.log.pages {
            let (key, loss) =
                (keys::page(self.partition, one.name), self.loss(one.name.base, one.end));
            let get = Operation::get(key, None);
            let read = Bucket(self.cx).read(get, &loss, |bytes| page::decode(one, &bytes));
            objects.extend(read.await?.into_iter().flatten());
        }
        objects.extend(&self.log.objects);
        objects.retain(|one| one.end > self.log.start);
        Ok(objects)
    }

    /// Checks that all objects exist. A log that is not loaded `restarts` from the state in its
    /// last object: returns a shorter log if that object is skipped.
    pub(super) async fn check(self, restarts: bool) -> Result<Option<(TopicPartition, RemoteLog)>> {
        let (bucket, mut objects) = (Bucket(self.cx), self.objects().await?);
        if objects.is_empty() {
            return Ok(None);
        }
        let lengths = bucket.list(&keys::folder(self.partition)).await?;
        for one in &objects {
            let key = keys::object(self.partition, one.name);
            let length = lengths.get(&key).copied();
            if length != Some(one.total_len()) {
                let excess = length.and_then(|length| Excess::of(length, one.total_len()));
                bucket.damaged(
                    &key,
                    excess.map(Malformed::TooLong),
                    &self.loss(one.name.base, one.end),
                )?;
            }
        }
        while let Some(last) = objects.last().copied().filter(|_| restarts) {
            let key = keys::object(self.partition, last.name);
            let (loss, range) = (self.loss(last.name.base, last.end), Some(last.state_range()));
            let get = Operation::get(key, range);
            let state = bucket.read(get, &loss, |bytes| EndState::decode(&last, &bytes));
            if state.await?.is_some() {
                break;
            }
            objects.pop();
        }
        let is_shorter = objects.last() != self.log.objects.last();
        Ok(is_shorter.then(|| (self.partition, shortened(self.log, objects))))
    }

    /// Passes these objects to `take` in order, apart from skipped ones.
    pub(super) async fn download(
        self,
        mut objects: &[ObjectRef],
        mut take: impl AsyncFnMut(Object) -> Result<()>,
    ) -> Result<()> {
        while !objects.is_empty() {
            let (mut count, mut bytes) = (0, 0);
            while count < objects.len() && bytes < GROUP_BYTES {
                (count, bytes) = (count + 1, bytes + objects[count].total_len());
            }
            let group = objects.split_off(..count).expect("they were counted");
            let _memory = self.cx.reserve(bytes).await;
            for object in all(group.iter().map(|one| self.read(one))).await?.into_iter().flatten() {
                let bytes = object.batches.len() as u64;
                take(object).await?;
                self.cx.advance(bytes);
            }
        }
        Ok(())
    }

    /// Passes the batches of a coordinator's other objects to `take`, in the order of their bases.
    pub(super) async fn download_unlisted(
        self,
        listed: &[ObjectRef],
        mut take: impl FnMut(&Bytes) -> Result<()>,
    ) -> Result<()> {
        let (bucket, last_epoch) = (Bucket(self.cx), self.log.epochs.last().map(|last| last.0));
        let loss = format!("the newest groups and queues of {}", self.name());
        for (key, length) in bucket.list(&keys::folder(self.partition)).await? {
            let Some(Key::Object(_, name)) = keys::parse(&key) else { continue };
            let is_listed = listed.binary_search_by_key(&name, |one| one.name).is_ok();
            if is_listed || Some(name.epoch) < last_epoch {
                continue;
            }
            let _memory = self.cx.reserve(length).await;
            let decode = |bytes: Bytes| object::verify_unlisted(name, &bytes);
            let batches = match bucket.get(&key).await?.map(|bytes| decode(bytes?)) {
                Some(Ok(batches)) => Some(batches),
                Some(Err(_)) => bucket.read(Operation::get(key, None), &loss, decode).await?,
                // A leader that still runs has swept it.
                None => None,
            };
            batches.iter().try_for_each(&mut take)?;
        }
        Ok(())
    }

    async fn read(self, one: &ObjectRef) -> Result<Option<Object>> {
        let (key, base) = (keys::object(self.partition, one.name), one.name.base);
        let decode = |bytes: Bytes| {
            let open = object::verify(one, &bytes)?.1.open;
            Ok(Object { offsets: base..one.end, batches: bytes.slice(..one.bytes as usize), open })
        };
        let get = Operation::get_whole(key, one.total_len());
        Bucket(self.cx).read(get, &self.loss(base, one.end), decode).await
    }
}

/// The log up to the last of these objects.
fn shortened(log: &RemoteLog, mut objects: Vec<ObjectRef>) -> RemoteLog {
    let Some(end) = objects.last().map(|last| last.end) else {
        return RemoteLog::starting_at(log.end);
    };
    let bytes = objects.iter().map(|one| u64::from(one.bytes)).sum();
    let pages = Vec::from_iter(log.pages.iter().copied().filter(|page| page.end < end));
    objects.retain(|one| pages.last().is_none_or(|page| one.end > page.end));
    let epochs = log.epochs.iter().copied().filter(|(_, first)| *first < end).collect();
    RemoteLog { end, bytes, epochs, pages, objects, ..*log }
}
