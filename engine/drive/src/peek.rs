//! Reads the first bytes of what a fetch has found, for threads that serve no client.

use std::io::{self, ErrorKind};

use corelog_core::file::SegmentId;
use corelog_core::log::Piece;
use corelog_os::aligned::AlignedBuf;
use corelog_os::file::{self, Access, Existence};

use crate::storage::aligned::{aligned_len, block_start};
use crate::storage::identity::Identity;
use crate::storage::layout::Layout;

/// At most `most` bytes from the start of consecutive pieces. Blocks: not for a shard's thread.
///
/// # Errors
/// A segment's file cannot be read.
pub fn peek(identity: &Identity, pieces: &[Piece], most: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(most);
    for piece in pieces {
        let len = piece.len().min((most - bytes.len()) as u64) as usize;
        match piece {
            _ if len == 0 => {}
            Piece::Memory(memory) => bytes.extend(&memory[..len]),
            Piece::File { directory, segment, at, .. } => {
                let directory = &identity.directories[usize::from(directory.0)];
                let layout = Layout::new(&directory.path).buffered(directory.is_buffered);
                bytes.extend(read(&layout, *segment, *at, len)?);
            }
        }
    }
    Ok(bytes)
}

/// Past the page cache: the kernel would read ahead into blocks that are being written.
fn read(layout: &Layout, segment: SegmentId, at: u64, len: usize) -> io::Result<Vec<u8>> {
    let file = file::open(
        &layout.segment(segment),
        layout.access(Access::ReadDirect),
        Existence::Present,
    )?;
    let mut blocks = AlignedBuf::zeroed(aligned_len(at, len));
    let read = rustix::io::pread(&file, &mut blocks[..], block_start(at))?;
    let skipped = (at - block_start(at)) as usize;
    let wanted = blocks[..read].get(skipped..skipped + len);
    Ok(wanted.ok_or(ErrorKind::UnexpectedEof)?.to_vec())
}
