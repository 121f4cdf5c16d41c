//! The batches that a remote manifest lists, read from the store.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bytes::Bytes;
use corelog_core::id::{Offset, TopicPartition};
use corelog_core::remote::manifest::{Name, ObjectRef, Purpose, RemoteLog, RemoteManifest};
use corelog_core::remote::memory::MemoryStore;
use corelog_core::remote::{keys, page};

use crate::sim::batch::Batch;

/// The batches of each object that has been read, by key.
pub(super) type Parsed = BTreeMap<String, Vec<Rc<Batch>>>;

/// A manifest with its contents.
#[derive(Debug)]
pub(super) struct Listing {
    pub(super) manifest: RemoteManifest,
    /// Those that end after the manifest's start.
    pub(super) batches: Vec<Rc<Batch>>,
    /// The manifest, and the objects and pages of its log.
    pub(super) keys: BTreeSet<String>,
}

fn get<'a>(store: &'a MemoryStore, key: &str) -> Result<&'a Bytes, String> {
    store.objects.get(key).ok_or_else(|| format!("T3: {key} is listed, but missing"))
}

/// The objects that end after the start. Their keys and those of the pages are added to `used`.
pub(super) fn objects(
    (partition, log): (TopicPartition, &RemoteLog),
    store: &MemoryStore,
    used: &mut BTreeSet<String>,
) -> Result<Vec<ObjectRef>, String> {
    let mut all = Vec::new();
    for one in &log.pages {
        let key = keys::page(partition, one.name);
        all.extend(
            page::decode(one, get(store, &key)?).map_err(|it| format!("T3: {key}: {it:?}"))?,
        );
        used.insert(key);
    }
    all.extend(&log.objects);
    all.retain(|one: &ObjectRef| one.end > log.start);
    for one in &all {
        let key = keys::object(partition, one.name);
        if get(store, &key)?.len() as u64 != one.total_len() {
            return Err(format!("T3: {key} has another length than {one:?}"));
        }
        used.insert(key);
    }
    Ok(all)
}

impl Listing {
    /// T3: everything that the manifest lists is in the store.
    pub(super) fn read(
        partition: TopicPartition,
        store: &MemoryStore,
        parsed: &mut Parsed,
    ) -> Result<Listing, String> {
        let manifest = RemoteManifest::decode(partition, get(store, &keys::manifest(partition))?);
        let manifest = manifest.map_err(|why| format!("T3: the manifest is {why:?}"))?;
        Listing::of(partition, manifest, store, parsed)
    }

    pub(super) fn of(
        partition: TopicPartition,
        manifest: RemoteManifest,
        store: &MemoryStore,
        parsed: &mut Parsed,
    ) -> Result<Listing, String> {
        let (mut used, mut batches) = (BTreeSet::from([keys::manifest(partition)]), Vec::new());
        let all = objects((partition, &manifest.log), store, &mut used)?;
        let bytes: u64 = all.iter().map(|one| u64::from(one.bytes)).sum();
        if bytes != manifest.log.bytes {
            return Err(format!("T3: {bytes} bytes are in {:?}", manifest.log));
        }
        for object in all {
            let key = keys::object(partition, object.name);
            if !parsed.contains_key(&key) {
                let all = Batch::parse_all(&get(store, &key)?.slice(..object.bytes as usize));
                let all = all.map_err(|why| format!("T3: {why} in {key}"))?;
                parsed.insert(key.clone(), all.into_iter().map(Rc::new).collect());
            }
            let live = parsed[&key].iter().filter(|batch| batch.end() > manifest.log.start);
            batches.extend(live.cloned());
        }
        Ok(Listing { manifest, batches, keys: used })
    }

    pub(super) fn is_tiered(&self) -> bool {
        self.manifest.purpose == Purpose::Tiered
    }

    pub(super) fn has(&self, batch: &Batch) -> bool {
        let at = self.batches.binary_search_by_key(&batch.base(), |listed| listed.base());
        // Either may have lost deleted records.
        let listed = at.ok().map(|at| &self.batches[at]);
        listed.is_some_and(|it| it.is_copy_of(batch, false) || batch.is_copy_of(it, false))
    }

    /// Whether an orphan is expired or of an earlier generation, or its writer may have had the
    /// record that is listed at its base. For a page, that is the last record of the page there.
    pub(super) fn supersedes(&self, name: Name, is_page: bool) -> bool {
        let log = &self.manifest.log;
        let page = log.pages.iter().find(|page| page.end > name.base);
        let offset = if is_page { page.map(|page| page.end.plus(-1)) } else { Some(name.base) };
        let epoch = offset.and_then(|offset| log.epoch_at(offset));
        name.base < log.start
            || name.epoch < self.manifest.history.generation.epoch
            || epoch.is_some_and(|epoch| epoch <= name.epoch)
    }

    /// The first offset of the manifest's range that no batch has.
    pub(super) fn gap(&self) -> Option<Offset> {
        let mut next = self.manifest.log.start;
        for batch in &self.batches {
            if batch.base() > next {
                break;
            }
            next = batch.end();
        }
        (next < self.manifest.log.end).then_some(next)
    }
}
