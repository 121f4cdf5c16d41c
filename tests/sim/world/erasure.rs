//! No copy of a record stays in a journal, or behind the end of a recycled segment.

use std::collections::BTreeSet;

use corelog_core::journal::commit::CommitHead;
use corelog_core::record::stale::FILLER;
use corelog_mem::BLOCK;

use super::{Step, World, broken};
use crate::sim::disk::{Disk, Name};

/// Microseconds that the rounds themselves may take.
const ROUNDS_US: u64 = 20_000_000;

/// Microseconds between two looks.
const LOOK_US: u64 = 3_000_000;

/// Where a block of a file is, and its checksum.
type Block = (Name, usize, u32);

/// Whether a block is a commit without entries.
fn is_empty_commit(block: &[u8]) -> bool {
    let head = CommitHead::decode(block).filter(|head| head.size() == BLOCK as u64);
    head.is_some_and(|head| head.verify(block) && head.entries(block).next().is_none())
}

/// The blocks of the journals that may have records, and the last ones of recycled segments.
fn copies(disk: &Disk) -> Vec<Block> {
    let mut found = Vec::new();
    for name in disk.names().filter(|name| matches!(name, Name::Journal(_) | Name::Segment(_))) {
        let Some(file) = disk.find(name).map(|inode| disk.read(inode, 0, u64::MAX >> 1)) else {
            continue;
        };
        let blocks = file.chunks(BLOCK).enumerate();
        let blocks = blocks.filter(|(at, block)| match name {
            Name::Journal(_) => **block != [0; BLOCK] && !is_empty_commit(block),
            _ => (at + 1) * BLOCK == file.len() && block.ends_with(&[FILLER; 32]),
        });
        found.extend(blocks.map(|(at, block)| (name, at * BLOCK, crc32c::crc32c(block))));
    }
    found
}

impl World {
    /// What any earlier life or this one has left is gone after two intervals, whether or not
    /// clients go on.
    pub(super) fn await_erasure(&mut self, meanwhile: fn(&mut World) -> Step<()>) -> Step<()> {
        let interval_us = self.node.geometry.limits.erase_interval_ms * 1_000;
        let mut left = self.copies();
        let until = self.env.now + 2 * interval_us + ROUNDS_US;
        meanwhile(self)?;
        loop {
            self.pass(until.saturating_sub(self.env.now).min(LOOK_US))?;
            left = &left & &self.copies();
            match left.first() {
                None => return Ok(()),
                Some((name, at, _)) if self.env.now >= until => {
                    return broken(format!("byte {at} of {name:?} is not erased"));
                }
                Some(_) => {}
            }
        }
    }

    fn copies(&self) -> BTreeSet<Block> {
        self.node.directories.used().flat_map(|one| copies(&one.disk)).collect()
    }
}
