//! A quorum directory in memory, with a page cache in front of its durable contents.
//!
//! As on a real machine, a write goes to the page cache and is then synced. A kill between the two
//! leaves it readable and not durable, until the file is synced again or the power is cut.

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::io::{self, ErrorKind};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::{Bytes, BytesMut};
use corelog_quorum::platform::{Boxed, Disk};
use corelog_quorum::store::{self, LoadError, Summary};
use corelog_tests::sim::rng::Rng;

use crate::counters::Path;
use crate::machine::Point;
use crate::runtime::{ProcessId, now, sleep, spawn};
use crate::world::{World, world};

const SECTOR: usize = 512;

/// The bytes of the checksum that begins a sector. The rest of a blank sector is zeros.
const CHECKSUM: usize = 4;

#[derive(Clone, Default)]
struct File {
    cached: Bytes,
    durable: Bytes,
    /// The overwritten sectors that the next sync writes.
    dirty: BTreeSet<usize>,
    /// Whether the file has been synced since its creation.
    is_complete: bool,
    has_durable_name: bool,
}

impl File {
    /// Whether a sector reads as blank, and a power cut may bring its former contents back.
    fn has_unsynced_blank(&self) -> bool {
        let is_blank = |sector: &[u8]| sector[CHECKSUM..] == [0; SECTOR - CHECKSUM];
        let (cached, _) = self.cached.as_chunks::<SECTOR>();
        let (durable, _) = self.durable.as_chunks::<SECTOR>();
        cached.iter().zip(durable).any(|(cached, durable)| is_blank(cached) && !is_blank(durable))
    }
}

fn patched(file: &Bytes, source: &Bytes, sectors: impl IntoIterator<Item = usize>) -> Bytes {
    let mut file = BytesMut::from(&file[..]);
    for range in sectors.into_iter().map(|sector| sector * SECTOR..(sector + 1) * SECTOR) {
        file[range.clone()].copy_from_slice(&source[range]);
    }
    file.freeze()
}

#[derive(Clone, Default)]
pub(crate) struct Directory {
    files: BTreeMap<String, File>,
    /// Files whose removal is not durable.
    removed: BTreeMap<String, Bytes>,
    /// The durable contents as they were last loaded, and whether they have changed since.
    summary: Option<Arc<Summary>>,
    has_changed: bool,
    /// Whether a load has found another entry in the place of the last one.
    pub(crate) was_truncated: bool,
}

/// The files that a power cut is certain to leave.
struct Durable(BTreeMap<String, Bytes>);

impl Disk for Durable {
    fn list(&self) -> Boxed<io::Result<Vec<String>>> {
        Box::pin(ready(Ok(self.0.keys().cloned().collect())))
    }

    fn read(&self, name: &str) -> Boxed<io::Result<Bytes>> {
        Box::pin(ready(Ok(self.0[name].clone())))
    }

    fn create(&self, name: &str, _: Bytes) -> Boxed<io::Result<()>> {
        unreachable!("loading creates {name}")
    }

    fn overwrite(&self, name: &str, _: u64, _: Bytes) -> Boxed<io::Result<()>> {
        unreachable!("loading overwrites {name}")
    }

    fn remove(&self, name: &str) -> Boxed<io::Result<()>> {
        unreachable!("loading removes {name}")
    }
}

impl Directory {
    /// The contents that a start would find after a power cut that loses every unsynced write.
    pub(crate) fn durable(&mut self) -> Result<Arc<Summary>, LoadError> {
        if let Some(summary) = self.summary.clone().filter(|_| !self.has_changed) {
            return Ok(summary);
        }
        let named = self.files.iter().filter(|(_, file)| file.has_durable_name);
        let disk =
            Durable(named.map(|(name, file)| (name.clone(), file.durable.clone())).collect());
        let loading = pin!(store::load(&disk));
        let Poll::Ready(loaded) = loading.poll(&mut Context::from_waker(Waker::noop())) else {
            unreachable!("every read is ready")
        };
        let summary = Arc::new(loaded?.summary());
        if let Some(&((term, index), _)) = self.summary.as_ref().and_then(|it| it.entries.last()) {
            let mut ids = summary.entries.iter().map(|(id, _)| id);
            self.was_truncated |= ids.any(|id| id.1 == index && id.0 != term);
        }
        (self.summary, self.has_changed) = (Some(summary.clone()), false);
        Ok(summary)
    }

    pub(crate) fn has_unsynced_data(&self) -> bool {
        self.files.values().any(|file| !file.dirty.is_empty() || !file.is_complete)
    }

    /// Whether a torn commit is erased only in the page cache.
    pub(crate) fn has_unsynced_blank(&self) -> bool {
        self.files.values().any(File::has_unsynced_blank)
    }

    /// Keeps a random part of the unsynced changes. Returns whether it has torn a write.
    pub(crate) fn cut_power(&mut self, rng: &mut Rng) -> bool {
        let mut is_torn = false;
        self.files.retain(|_, file| file.has_durable_name || rng.one_in(2));
        for (name, durable) in std::mem::take(&mut self.removed) {
            if !self.files.contains_key(&name) && rng.one_in(2) {
                self.files.insert(name, File { durable, is_complete: true, ..File::default() });
            }
        }
        for file in self.files.values_mut() {
            let kept = Vec::from_iter(file.dirty.iter().copied().filter(|_| rng.one_in(2)));
            is_torn |= !kept.is_empty() && kept.len() < file.dirty.len();
            let durable = match file.is_complete {
                true => patched(&file.durable, &file.cached, kept),
                false if rng.one_in(3) => vec![0; file.cached.len()].into(),
                false => file.cached.slice(..rng.within(0..=file.cached.len() as u64) as usize),
            };
            let (cached, dirty) = (durable.clone(), BTreeSet::new());
            *file = File { cached, durable, dirty, is_complete: true, has_durable_name: true };
        }
        self.has_changed = true;
        is_torn
    }

    /// Flips a bit of a file, truncates it or removes it, after a power cut. Returns its name.
    pub(crate) fn damage(&mut self, rng: &mut Rng) -> String {
        let name = self.files.keys().nth(rng.below(self.files.len() as u64) as usize);
        let name = name.expect("a directory has files").clone();
        let mut file = self.files.remove(&name).expect("the file exists");
        let mut bytes = file.durable.to_vec();
        self.has_changed = true;
        if !bytes.is_empty() && !rng.one_in(8) {
            let at = rng.below(bytes.len() as u64) as usize;
            if rng.one_in(8) {
                bytes.truncate(at)
            } else {
                bytes[at] ^= 1 << rng.below(8)
            }
            file.durable = bytes.into();
            file.cached = file.durable.clone();
            self.files.insert(name.clone(), file);
        }
        name
    }

    /// Puts files of an earlier copy back, after a power cut: in place of all files, over them, or
    /// only some, as when a disk has dropped confirmed writes.
    pub(crate) fn restore(&mut self, mut copy: Directory, rng: &mut Rng) {
        copy.cut_power(rng);
        match rng.below(3) {
            0 => self.files.clear(),
            1 => copy.files.retain(|_, _| rng.one_in(2)),
            _ => {}
        }
        self.files.extend(copy.files);
        self.summary = None;
    }

    fn write(&mut self, write: &Write, length: usize) {
        let bytes = write.bytes.slice(..length);
        let Some(position) = write.position else {
            let file = self.files.entry(write.name.clone()).or_default();
            self.has_changed |= file.has_durable_name;
            *file =
                File { cached: bytes, has_durable_name: file.has_durable_name, ..File::default() };
            return;
        };
        let file = self.files.get_mut(&write.name).expect("an overwritten file exists");
        assert!(
            position % SECTOR == 0 && write.bytes.len().is_multiple_of(SECTOR),
            "whole sectors"
        );
        let mut cached = BytesMut::from(&file.cached[..]);
        cached[position..position + length].copy_from_slice(&bytes);
        file.cached = cached.freeze();
        file.dirty.extend(position / SECTOR..(position + length) / SECTOR);
    }

    /// A failed sync drops the dirty sectors, and leaves them readable.
    fn sync(&mut self, write: &Write, fails: bool) {
        // The file may have been removed meanwhile.
        let Some(file) = self.files.get_mut(&write.name) else { return };
        let dirty = std::mem::take(&mut file.dirty);
        if fails {
            return;
        }
        self.has_changed = true;
        file.durable = match std::mem::replace(&mut file.is_complete, true) {
            true => patched(&file.durable, &file.cached, dirty),
            false => file.cached.clone(),
        };
        if write.position.is_none() {
            self.files.values_mut().for_each(|file| file.has_durable_name = true);
            self.removed.clear();
        }
    }

    fn remove(&mut self, name: &str) {
        if let Some(file) = self.files.remove(name).filter(|file| file.has_durable_name) {
            self.removed.insert(name.to_owned(), file.durable);
            self.has_changed = true;
        }
    }
}

/// The faults of a machine's disk.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Health {
    pub(crate) slow_until: u64,
    pub(crate) full_until: u64,
    /// Whether the next sync fails.
    pub(crate) fails_once: bool,
}

/// Creates a file, or overwrites it from a position on.
struct Write {
    name: String,
    position: Option<usize>,
    bytes: Bytes,
}

/// A directory as one process uses it.
#[derive(Clone, Copy)]
pub(crate) struct SimDisk {
    pub(crate) process: ProcessId,
    pub(crate) directory: usize,
}

impl World {
    /// Writes to the page cache, and returns the time of the sync.
    fn begin_write(&mut self, disk: SimDisk, write: &Write) -> io::Result<u64> {
        let host = self.processes[disk.process].host;
        let facts = [host.into(), write.position.unwrap_or(0) as u64, write.bytes.len() as u64];
        self.note(
            if write.position.is_some() { "overwrite" } else { "create" },
            &facts,
            &write.name,
        );
        let Health { slow_until, full_until, .. } = self.machine(host).health;
        let is_full = now() < full_until && (write.position.is_none() || self.plan.copies_on_write);
        let is_partial = is_full || (self.is_about_to_crash(host) && self.rng.one_in(3));
        let length = match write.bytes.len() {
            length if is_partial => self.rng.below(length as u64 + 1) as usize / SECTOR * SECTOR,
            length => length,
        };
        self.directories[disk.directory].write(write, length);
        self.reach(disk.process, Point::Disk);
        if write.position.is_some() && length > SECTOR {
            self.reach(disk.process, Point::LongWrite);
        }
        if is_full {
            self.count(Path::DiskFull);
            self.machine(host).has_met_full_disk = true;
            return Err(ErrorKind::StorageFull.into());
        }
        let us = match now() < slow_until {
            true => self.some_units(2),
            false => self.rng.spread(50..=self.weather.sync_us),
        };
        Ok(self.disturb_for(us) - now())
    }

    /// Whether a start fails to sync the blank sectors that erase a torn commit. The next start
    /// then finds no torn commit, although the disk still has one.
    fn fails_erasure(&mut self, disk: SimDisk, write: &Write) -> bool {
        let is_starting = self.machines[&self.processes[disk.process].host].node.is_none();
        let file = self.directories[disk.directory].files.get(&write.name);
        let erases = is_starting && file.is_some_and(File::has_unsynced_blank);
        let fails = erases && !self.is_healed && self.rng.one_in(2);
        if fails {
            self.count(Path::ErasureFailed);
        }
        fails
    }

    fn end_write(&mut self, disk: SimDisk, write: &Write) -> io::Result<()> {
        let host = self.processes[disk.process].host;
        let fails = std::mem::take(&mut self.machine(host).health.fails_once)
            || self.fails_erasure(disk, write);
        self.machine(host).has_met_io_error |= fails;
        self.note("sync", &[host.into(), fails.into()], &write.name);
        self.directories[disk.directory].sync(write, fails);
        self.reach(disk.process, Point::Disk);
        if fails { Err(io::Error::other("the sync has failed")) } else { Ok(()) }
    }
}

impl SimDisk {
    /// An operation begins when it is first polled, and goes on if its future is dropped.
    fn run<T: Send + 'static>(
        self,
        operation: impl Future<Output = io::Result<T>> + Send + 'static,
    ) -> Boxed<io::Result<T>> {
        Box::pin(async move {
            let operation = async {
                sleep(world(|w| w.rng.within(1..=30))).await;
                operation.await
            };
            spawn(self.process, operation).await.map_err(io::Error::other)?
        })
    }

    fn write(self, write: Write) -> Boxed<io::Result<()>> {
        self.run(async move {
            sleep(world(|w| w.begin_write(self, &write))?).await;
            world(|w| w.end_write(self, &write))
        })
    }
}

impl Disk for SimDisk {
    fn list(&self) -> Boxed<io::Result<Vec<String>>> {
        let names = world(|w| w.directories[self.directory].files.keys().cloned().collect());
        Box::pin(ready(Ok(names)))
    }

    fn read(&self, name: &str) -> Boxed<io::Result<Bytes>> {
        let read = |file: &File| file.cached.clone();
        let contents = world(|w| w.directories[self.directory].files.get(name).map(read));
        Box::pin(ready(contents.ok_or_else(|| ErrorKind::NotFound.into())))
    }

    fn create(&self, name: &str, bytes: Bytes) -> Boxed<io::Result<()>> {
        self.write(Write { name: name.to_owned(), position: None, bytes })
    }

    fn overwrite(&self, name: &str, position: u64, bytes: Bytes) -> Boxed<io::Result<()>> {
        self.write(Write { name: name.to_owned(), position: Some(position as usize), bytes })
    }

    fn remove(&self, name: &str) -> Boxed<io::Result<()>> {
        let (disk, name) = (*self, name.to_owned());
        disk.run(async move {
            world(|w| {
                w.note("remove", &[w.processes[disk.process].host.into()], &name);
                w.directories[disk.directory].remove(&name);
                w.reach(disk.process, Point::Disk);
            });
            Ok(())
        })
    }
}
