//! The data directories, each on a disk of its own: which there are, and which a life has.

use std::ops::{Index, IndexMut};
use std::sync::Arc;

use corelog_core::id::{DirectoryIndex, ShardId};
use corelog_core::metadata::record::DirectoryId;

use crate::sim::disk::Disk;
use crate::sim::rng::Rng;

/// A data directory.
#[derive(Clone, Debug)]
pub(crate) struct Directory {
    pub(crate) id: DirectoryId,
    pub(crate) disk: Disk,
    /// Whether the faults of the run happen here.
    pub(crate) has_faults: bool,
    /// The last start whose manifests were all durable, as a broker would note it.
    pub(crate) settled: u32,
    /// The last thing that happened to it was a clean stop.
    pub(crate) is_clean: bool,
    /// A barrier has failed in this life, on any of its shards.
    pub(crate) barrier_failed: bool,
}

/// All of them. Those in use are found by their index, or by one of their shards.
#[derive(Debug)]
pub(crate) struct Directories {
    /// Those in use come first; the very first has the metadata.
    all: Vec<Directory>,
    used: usize,
    /// Once in so many lives one is left out; 0 is never. One that the first life leaves out is
    /// added by a later one.
    absence: u64,
    rng: Rng,
}

impl Directory {
    fn empty(id: DirectoryId, has_faults: bool) -> Directory {
        let disk = Disk::default();
        Directory { id, disk, has_faults, settled: 0, is_clean: false, barrier_failed: false }
    }
}

impl Directories {
    /// Those of a seed.
    pub(crate) fn draw(mut rng: Rng) -> Directories {
        let count = rng.pick(&[1, 1, 2, 3]);
        let only = rng.one_in(2).then(|| rng.below(count));
        let directory = |number| {
            Directory::empty(DirectoryId(rng.id()), only.is_none_or(|only| only == number))
        };
        let all: Vec<_> = (0..count).map(directory).collect();
        Directories { used: all.len(), all, absence: rng.pick(&[0, 3]), rng }
    }

    /// So many empty ones, all with faults, of which no life leaves one out.
    pub(crate) fn fresh(count: u64, rng: &mut Rng) -> Directories {
        let all: Vec<_> =
            (0..count).map(|_| Directory::empty(DirectoryId(rng.id()), true)).collect();
        Directories { used: all.len(), all, absence: 0, rng: Rng::stream(rng.bits(), "order") }
    }

    /// Whether this life goes without one.
    pub(crate) fn has_unused(&self) -> bool {
        self.used < self.all.len()
    }

    /// The next life has all of them, in any order behind the first.
    pub(crate) fn use_all(&mut self) {
        self.used = self.all.len();
        self.rng.shuffle(&mut self.all[1..]);
    }

    /// As above, but sometimes without one.
    pub(crate) fn use_most(&mut self) {
        self.use_all();
        if self.used > 1 && self.rng.one_in(self.absence) {
            self.used -= 1;
        }
    }

    /// This life goes without one.
    pub(crate) fn leave_out(&mut self, index: DirectoryIndex) {
        self.all[usize::from(index.0)..].rotate_left(1);
        self.used -= 1;
    }

    /// How many are in use.
    pub(crate) fn count(&self) -> u16 {
        self.used as u16
    }

    pub(crate) fn indexes(&self) -> impl Iterator<Item = DirectoryIndex> + use<> {
        (0..self.count()).map(DirectoryIndex)
    }

    pub(crate) fn of(&self, shard: ShardId) -> DirectoryIndex {
        DirectoryIndex(shard.0 % self.count())
    }

    pub(crate) fn used(&self) -> impl Iterator<Item = &Directory> {
        self.all[..self.used].iter()
    }

    pub(crate) fn ids(&self) -> Arc<[DirectoryId]> {
        self.used().map(|directory| directory.id).collect()
    }

    /// Those that are left out, too.
    pub(crate) fn all_mut(&mut self) -> impl Iterator<Item = &mut Directory> {
        self.all.iter_mut()
    }
}

impl Index<DirectoryIndex> for Directories {
    type Output = Directory;

    fn index(&self, index: DirectoryIndex) -> &Directory {
        &self.all[..self.used][usize::from(index.0)]
    }
}

impl IndexMut<DirectoryIndex> for Directories {
    fn index_mut(&mut self, index: DirectoryIndex) -> &mut Directory {
        &mut self.all[..self.used][usize::from(index.0)]
    }
}

impl Index<ShardId> for Directories {
    type Output = Directory;

    fn index(&self, shard: ShardId) -> &Directory {
        &self[self.of(shard)]
    }
}

impl IndexMut<ShardId> for Directories {
    fn index_mut(&mut self, shard: ShardId) -> &mut Directory {
        let index = self.of(shard);
        &mut self[index]
    }
}
