//! Segments that begin in a spare file.

use corelog_core::file::SegmentId;

use super::{Disk, File, Inode, Landing, Name, Op, Stage};

impl Disk {
    /// The bytes of a segment's file.
    pub fn contents(&self, segment: SegmentId) -> Option<Vec<u8>> {
        self.find(Name::Segment(segment)).map(|file| self.view(file).to_vec())
    }

    /// Gives a segment that has no file one with these bytes. Its name is not durable yet.
    pub fn recycle(&mut self, segment: SegmentId, view: Vec<u8>) {
        let (op, inode) = (Op(self.fresh()), Inode(self.fresh()));
        self.files.insert(inode, File { stable: view.clone(), view, ..File::default() });
        self.rename(op, Name::Segment(segment), Some(inode), Stage::Flying);
        self.land(op, Landing::Volatile);
    }
}
