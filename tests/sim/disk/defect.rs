//! Bytes that go bad at rest. Only the process sees them; the audit reads what was written.

use bytes::Bytes;

use super::{Disk, Inode, Name};

/// One bad byte. It lasts as long as its file.
#[derive(Clone, Copy, Debug)]
pub struct Defect {
    /// The file.
    pub name: Name,
    /// The position.
    pub at: u64,
    /// The byte that a read returns; `None` if the read fails.
    pub byte: Option<u8>,
}

impl Disk {
    /// Adds a defect to a file that exists.
    pub fn add_defect(&mut self, defect: Defect) {
        self.defects.push((self.find(defect.name).expect("the file exists"), defect));
    }

    /// The defects of the files that still exist.
    pub fn defects(&self) -> impl Iterator<Item = Defect> {
        let all = self.defects.iter().copied();
        all.filter(|(inode, one)| self.find(one.name) == Some(*inode)).map(|(_, one)| one)
    }

    /// [`read`](Self::read) with the file's defects; `None` for an I/O error.
    #[must_use]
    pub fn read_device(&self, inode: Inode, at: u64, len: u64) -> Option<Bytes> {
        let mut bytes = Vec::from(self.read(inode, at, len));
        for (_, defect) in self.defects.iter().filter(|(of, one)| *of == inode && one.at >= at) {
            if let Some(byte) = bytes.get_mut((defect.at - at) as usize) {
                *byte = defect.byte?;
            }
        }
        Some(bytes.into())
    }
}
