//! When each topic was last written and read on this broker.
//!
//! ```text
//! requests ──▶ marks (of each shard) ──▶ ledger ──▶ file
//!                            metadata ──▶   └─────▶ reports, which the command line combines
//! ```
//!
//! Marks get their time when the ledger takes them: in each period of the recorder, before each
//! report, and at the stop.

mod file;
mod ledger;
mod marks;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use corelog_core::group::redrive::TOPIC_CONFIG;
use corelog_core::id::TopicId;
use corelog_core::metadata::{Image, Topic};
use corelog_drive::Identity;
use corelog_security::clock::now_ms;
use corelog_wire::messages::usage::UsageReport;

use ledger::{Ledger, Moment, Placed};
use marks::Marks;
pub use marks::{Marker, Use};

/// Shared by all threads. A shard only calls [`Marker::set`], since the rest takes time.
#[derive(Default)]
pub struct Usage {
    shards: Mutex<Vec<Arc<Marks>>>,
    /// `None` until the broker has started.
    open: Mutex<Option<Open>>,
    /// Held during a save, so that no older state replaces a newer one.
    has_failed: Mutex<bool>,
}

struct Open {
    ledger: Ledger,
    path: PathBuf,
    /// The ledger's watch at this start.
    began: (Instant, u64),
    /// Of the metadata that the ledger has taken in.
    version: Option<u64>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Usage {
    /// The marks of a shard that is starting.
    pub(crate) fn register(&self, marks: Arc<Marks>) {
        lock(&self.shards).push(marks);
    }

    /// Reads the file. Without a readable one the record begins now.
    pub fn open(&self, identity: &Identity) {
        let path = identity.directories[0].path.join(file::NAME);
        let stored = file::read(&path).unwrap_or_else(|error| {
            let path = path.display();
            tracing::warn!(%path, %error, "the record of when topics were used starts over");
            None
        });
        let ledger = Ledger::resume(stored, identity.node_id, identity.start);
        let began = (Instant::now(), ledger.watch());
        *lock(&self.open) = Some(Open { ledger, path, began, version: None });
    }

    /// Brings the ledger up to date, and returns whether it should be [saved](Self::save).
    pub(crate) fn update(&self, image: &Image) -> bool {
        self.with_ledger(Some(image), |open, watch| open.ledger.is_due(watch)).unwrap_or(false)
    }

    /// Waits for the disk. A failure costs only what a crash does.
    pub(crate) fn save(&self) {
        let mut has_failed = lock(&self.has_failed);
        let stamped = self.with_ledger(None, |open, watch| {
            open.ledger.stamp(watch);
            (open.path.clone(), file::encode(&open.ledger))
        });
        let Some((path, text)) = stamped else { return };
        let error = file::replace(&path, &text).err();
        if let Some(error) = error.as_ref().filter(|_| !*has_failed) {
            let path = path.display();
            tracing::warn!(%path, %error, "cannot store when topics were used");
        }
        *has_failed = error.is_some();
    }

    /// Saves the ledger as complete. Call it when all shards have ended.
    pub fn close(&self) {
        self.with_ledger(None, |open, _| open.ledger.close());
        self.save();
    }

    /// The use of these topics. It has none while the broker starts.
    pub fn report(&self, image: &Image, topics: &[TopicId]) -> UsageReport {
        let report = |Open { ledger, .. }: &mut Open, watch| UsageReport {
            unbroken_ms: ledger.unbroken_ms(watch),
            topics: topics.iter().filter_map(|topic| ledger.report(*topic, watch)).collect(),
        };
        self.with_ledger(Some(image), report).unwrap_or_default()
    }

    /// Takes in the marks and the metadata, and calls `then` with the watch.
    fn with_ledger<T>(
        &self,
        image: Option<&Image>,
        then: impl FnOnce(&mut Open, u64) -> T,
    ) -> Option<T> {
        let mut open = lock(&self.open);
        let open = open.as_mut()?;
        // Before the clocks are read, so that no use is later than its time.
        let marked = Vec::from_iter(lock(&self.shards).iter().map(|marks| marks.take()));
        let watch = open.began.1.saturating_add(open.began.0.elapsed().as_millis() as u64);
        let now = Moment(now_ms(), watch);
        for (topic, uses) in marked.into_iter().flatten() {
            for kind in [Use::Write, Use::Read].into_iter().filter(|kind| uses[*kind as usize]) {
                open.ledger.note(topic, kind, now);
            }
        }
        if let Some(image) = image.filter(|image| Some(image.version()) > open.version) {
            open.version = Some(image.version());
            open.ledger.place(placed(image), watch);
        }
        Some(then(open, watch))
    }
}

/// The engine appends to internal and dead-letter topics without a request.
fn placed(image: &Image) -> impl Iterator<Item = Placed> {
    let named = |group: &Arc<str>| Some(image.group_configs(group)?.get(TOPIC_CONFIG)?.trim());
    let dead_letters: BTreeSet<&str> = image.configured_groups().filter_map(named).collect();
    image.topics_by_id().map(move |topic| Placed {
        id: topic.id,
        hosts: hosts(topic),
        is_unmetered: topic.is_internal() || dead_letters.contains(&*topic.name),
    })
}

fn hosts(topic: &Topic) -> BTreeSet<i32> {
    let mut hosts = BTreeSet::new();
    for partition in topic.partitions_from(0) {
        hosts.extend(topic.replicas(partition.index).map(|(broker, _)| broker.0));
    }
    hosts
}
