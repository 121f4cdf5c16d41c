//! Sectors that a power cut has garbled, and that recovery cannot rewrite because their commits are
//! lost. The process sees the garbage; the audit reads what was written.

use std::collections::BTreeMap;
use std::mem::take;
use std::ops::Range;

use bytes::Bytes;
use corelog_core::file::SegmentId;

use super::{Disk, Inode, Name};

/// A sector that has neither its old nor its new bytes.
#[derive(Clone, Debug)]
pub(super) struct Garbled {
    pub(super) at: usize,
    pub(super) old: Vec<u8>,
    pub(super) garbage: Vec<u8>,
}

impl Garbled {
    /// The number of garbled bytes that the file still has.
    fn remaining(&self, file: &[u8]) -> usize {
        file.iter().skip(self.at).zip(&self.garbage).take_while(|(a, b)| a == b).count()
    }

    fn undo(&self, file: &mut [u8]) {
        let old = &self.old[..self.remaining(file)];
        file.iter_mut().skip(self.at).zip(old).for_each(|(byte, old)| *byte = *old);
    }
}

impl Disk {
    /// Garbles durable bytes of a segment, as a power cut does while their block is rewritten, on a
    /// disk that has also lost the commit with that block's image.
    #[cfg(test)]
    pub(crate) fn tear_without_commit(&mut self, segment: SegmentId, bytes: Range<usize>) {
        let inode = self.find(Name::Segment(segment)).expect("the segment exists");
        let file = self.files.entry(inode).or_default();
        let (at, old) = (bytes.start, file.view[bytes.clone()].to_vec());
        let garbage = Vec::from_iter(old.iter().map(|byte| !byte));
        file.view[bytes.clone()].copy_from_slice(&garbage);
        file.stable[bytes].copy_from_slice(&garbage);
        file.garbled.push(Garbled { at, old, garbage });
        self.has_lost_commits = true;
    }

    /// Ends a recovery: garbage within these lengths of segments counts as torn from now on, but
    /// only if commits were lost. Returns the newly torn segments.
    pub fn note_torn(&mut self, lengths: &BTreeMap<SegmentId, u64>) -> Vec<SegmentId> {
        let (has_lost_commits, mut segments) = (take(&mut self.has_lost_commits), Vec::new());
        for (segment, len) in lengths.iter().filter(|_| has_lost_commits) {
            let Some(inode) = self.find(Name::Segment(*segment)) else { continue };
            let file = self.files.entry(inode).or_default();
            for mut sector in take(&mut file.garbled) {
                sector.garbage.truncate((*len as usize).saturating_sub(sector.at));
                let garbled = sector.garbage.len();
                if garbled > 0 && sector.remaining(&file.view) == garbled {
                    file.torn.push(sector);
                    segments.push(*segment);
                }
            }
        }
        self.files.values_mut().for_each(|file| file.garbled.clear());
        segments.dedup();
        segments
    }

    /// Whether any of these bytes is torn.
    #[must_use]
    pub fn is_torn(&self, segment: SegmentId, bytes: &Range<u64>) -> bool {
        let file = self.find(Name::Segment(segment)).and_then(|inode| self.files.get(&inode));
        file.is_some_and(|file| {
            let torn = file.torn.iter().flat_map(|one| one.at..one.at + one.remaining(&file.view));
            torn.map(|at| at as u64).any(|at| bytes.contains(&at))
        })
    }

    /// [`read`](Self::read) with the old bytes of torn sectors.
    #[must_use]
    pub fn read_as_written(&self, inode: Inode, at: u64, len: u64) -> Bytes {
        let Some(file) = self.files.get(&inode).filter(|file| !file.torn.is_empty()) else {
            return self.read(inode, at, len);
        };
        let mut bytes = file.view.clone();
        file.torn.iter().rev().for_each(|sector| sector.undo(&mut bytes));
        bytes.into_iter().skip(at as usize).take(len as usize).collect()
    }
}
