//! Keeps blank segments ahead of the log, so that a commit allocates nothing, and removes obsolete
//! files.

use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use openraft::AsyncRuntime;
use tokio::sync::Notify;

use super::files::{Identity, segment_name};
use super::sector::{SECTOR, Sealer};
use crate::platform::{Disk, lock};

/// The blank segments that are kept ahead of the log.
const RESERVE_SEGMENTS: u64 = 3;

/// Sectors that no batch may take, so that elections can still append their blank entries.
const MARGIN_SECTORS: u64 = 16;

/// The time between two attempts on a full disk, and before the first segment after a start.
pub(super) const RETRY: Duration = Duration::from_millis(500);

pub(super) fn is_full(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::StorageFull
}

/// The segments of a log.
pub(super) struct Space {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) sealer: Sealer,
    pub(super) segment_sectors: u64,
    /// The number after that of the last durable segment.
    segments: AtomicU64,
    /// A position that the queued records will not pass.
    promised: AtomicU64,
    is_full: AtomicBool,
    growing: tokio::sync::Mutex<()>,
    obsolete: Mutex<Vec<String>>,
    wake: Notify,
}

impl Space {
    pub(super) fn new(disk: Arc<dyn Disk>, identity: &Identity, segments: u64, end: u64) -> Space {
        Space {
            disk,
            sealer: identity.sealer(),
            segment_sectors: identity.segment_sectors,
            segments: segments.into(),
            promised: end.into(),
            is_full: false.into(),
            growing: tokio::sync::Mutex::new(()),
            obsolete: Mutex::default(),
            wake: Notify::new(),
        }
    }

    pub(super) fn segments(&self) -> u64 {
        self.segments.load(Relaxed)
    }

    fn capacity(&self) -> u64 {
        self.segments() * self.segment_sectors
    }

    fn reserve_end(&self) -> u64 {
        self.promised.load(Relaxed) + RESERVE_SEGMENTS * self.segment_sectors
    }

    pub(super) fn promise(&self, sectors: u64) {
        self.promised.fetch_add(sectors, Relaxed);
        if self.capacity() < self.reserve_end() {
            self.wake.notify_one();
        }
    }

    /// Takes back the sectors that merging records into one commit has saved.
    pub(super) fn release(&self, sectors: u64) {
        self.promised.fetch_sub(sectors, Relaxed);
    }

    /// Whether the disk is full and the reserve is used up.
    pub(super) fn is_exhausted(&self) -> bool {
        self.is_full.load(Relaxed)
            && self.promised.load(Relaxed) + MARGIN_SECTORS >= self.capacity()
    }

    /// Makes sure that so many more sectors can be written without waiting for space.
    pub(super) async fn admit(&self, sectors: u64) -> io::Result<()> {
        self.grow_to(self.promised.load(Relaxed) + sectors + MARGIN_SECTORS).await
    }

    /// Waits for the segment that is being created, if any.
    pub(super) async fn settle(&self) {
        drop(self.growing.lock().await);
    }

    /// Creates segments up to a position. Must not be cancelled: a creation that outlived the lock
    /// could replace a segment that is in use.
    pub(super) async fn grow_to(&self, end: u64) -> io::Result<()> {
        while self.capacity() < end {
            let _alone = self.growing.lock().await;
            let (number, start) = (self.segments(), self.capacity());
            if start >= end {
                break;
            }
            let (name, blank) = (segment_name(number), start..start + self.segment_sectors);
            if let Err(error) = self.disk.create(&name, self.sealer.blank(blank)).await {
                if is_full(&error) && !self.is_full.swap(true, Relaxed) {
                    tracing::warn!(
                        "cannot extend the quorum's log: {error}. Once its reserve is used up, \
                         this controller stores no metadata until the disk has room"
                    );
                }
                self.disk.remove(&name).await?;
                return Err(error);
            }
            self.segments.store(number + 1, Relaxed);
            if self.is_full.swap(false, Relaxed) {
                tracing::info!("the quorum's log can be extended again");
            }
        }
        Ok(())
    }

    /// Overwrites the sectors from a position on, in one or more segments.
    pub(super) async fn write(&self, mut position: u64, mut sectors: Bytes) -> io::Result<()> {
        let mut writes = Vec::new();
        while !sectors.is_empty() {
            let (number, within) =
                (position / self.segment_sectors, position % self.segment_sectors);
            let count = (self.segment_sectors - within).min((sectors.len() / SECTOR) as u64);
            let part = sectors.split_to(count as usize * SECTOR);
            writes.push(self.disk.overwrite(&segment_name(number), within * SECTOR as u64, part));
            position += count;
        }
        // A full disk must not hide another error.
        let errors = join_all(writes).await.into_iter().filter_map(Result::err);
        errors.min_by_key(is_full).map_or(Ok(()), Err)
    }

    /// Removes files in the background.
    pub(super) fn discard(&self, names: impl IntoIterator<Item = String>) {
        lock(&self.obsolete).extend(names);
        self.wake.notify_one();
    }

    pub(super) async fn remove_obsolete(&self) -> io::Result<()> {
        let obsolete = std::mem::take(&mut *lock(&self.obsolete));
        for name in obsolete {
            // The next start removes a file that is left.
            self.disk.remove(&name).await.or_else(|e| if is_full(&e) { Ok(()) } else { Err(e) })?;
        }
        Ok(())
    }

    /// Runs until an I/O error. `on_growth` is called when there are new segments.
    pub(super) async fn maintain<R: AsyncRuntime>(&self, on_growth: impl Fn()) -> io::Result<()> {
        // A start and its election need the disk first.
        R::sleep(RETRY).await;
        loop {
            self.remove_obsolete().await?;
            let before = self.segments();
            let grown = self.grow_to(self.reserve_end()).await;
            if self.segments() > before {
                on_growth();
            }
            match grown {
                Ok(()) => self.wake.notified().await,
                Err(error) if is_full(&error) => R::sleep(RETRY).await,
                Err(error) => return Err(error),
            }
        }
    }
}
