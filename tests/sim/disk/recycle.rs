//! Segments that begin in the file of an earlier one.

use corelog_core::file::SegmentId;

use super::{Disk, File, Inode, Landing, Name, Op, Stage};

impl Disk {
    /// Gives a segment that has no file one that is full of earlier batches of its log. Its name is
    /// not durable yet.
    pub fn recycle(&mut self, segment: SegmentId) {
        let (name, all) = (Name::Segment(segment), self.segments(segment.partition));
        let earlier =
            all.into_iter().find(|(old, len)| old.base < segment.base && *len < self.free());
        let old = earlier.and_then(|(old, _)| self.find(Name::Segment(old)));
        let (Some(old), None) = (old, self.find(name)) else { return };
        let (op, inode, view) = (Op(self.fresh()), Inode(self.fresh()), self.view(old).to_vec());
        self.files.insert(inode, File { stable: view.clone(), view, ..File::default() });
        self.rename(op, name, Some(inode), Stage::Flying);
        self.land(op, Landing::Volatile);
    }
}
