//! A segment's file as its writers find it. A segment grows from its start without a gap, so one
//! that is gone, or shorter than what was written to it, is no place for the next bytes: made anew,
//! it would hold zeros where records were.

use std::fs;
use std::io::{self, ErrorKind, Read};
use std::ops::Range;
use std::os::fd::{AsFd, OwnedFd};

use corelog_core::file::SegmentId;
use corelog_os::file::{self, Access, Existence, Status};
use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;

use crate::storage::failure::{missing, short};
use crate::storage::layout::Layout;
use crate::storage::unsynced::Names;

/// Opens a segment to write at a position. Only a write at its start makes the file; names may have
/// changed even when that fails.
pub(crate) fn open(layout: &Layout, segment: SegmentId, at: u64) -> (io::Result<OwnedFd>, Names) {
    if at == 0 {
        return open_or_make(layout, segment, Access::WriteDirect);
    }
    let file = open_present(layout, segment);
    (file.and_then(|file| reaches(&file, at).map(|()| file)), Names::Same)
}

/// Opens a segment that is there.
pub(crate) fn open_present(layout: &Layout, segment: SegmentId) -> io::Result<OwnedFd> {
    file::open(&layout.segment(segment), layout.access(Access::WriteDirect), Existence::Present)
}

/// Opens a segment, or makes it, and its directory.
pub(crate) fn open_or_make(
    layout: &Layout,
    segment: SegmentId,
    access: Access,
) -> (io::Result<OwnedFd>, Names) {
    let (path, access) = (layout.segment(segment), layout.access(access));
    match file::open(&path, access, Existence::Present) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            // Another shard removes the topic's directory when its last partition there has left.
            let make = || fs::create_dir_all(layout.partition(segment.partition));
            let directory = make().or_else(|_| make());
            let open = |()| file::open(&path, access, Existence::Either);
            (directory.and_then(open), Names::Changed)
        }
        file => (file, Names::Same),
    }
}

/// Whether an open segment still has its name and all that was written before a position.
///
/// # Errors
/// What [`failure`](fn@crate::storage::failure::failure) calls missing or short, or what the kernel
/// says.
pub(crate) fn reaches(file: impl AsFd, at: u64) -> io::Result<()> {
    status_from(file, at).map(drop)
}

/// The status of a file that [`reaches`] `at`.
pub(crate) fn status_from(file: impl AsFd, at: u64) -> io::Result<Status> {
    let status = file::status(file)?;
    match status.is_linked {
        false => Err(missing()),
        true if status.size < at => Err(short()),
        true => Ok(status),
    }
}

/// The first byte from `at` on that is in no hole; `u64::MAX` if there is none.
fn next_data(file: impl AsFd, at: u64) -> u64 {
    seek(file, SeekFrom::Data(at))
        .unwrap_or_else(|error| if error == Errno::NXIO { u64::MAX } else { at })
}

/// Whether the byte before `reach` is in a hole.
pub(crate) fn has_hole_before(file: impl AsFd, reach: u64) -> bool {
    reach > 0 && next_data(file, reach - 1) >= reach
}

/// Fails if another program has truncated a file without holes just before a write or an allocation
/// extended it again, which leaves a hole before the `added` bytes. The extension is undone, so
/// that the next start notices the loss too.
pub(crate) fn check_extension(file: impl AsFd, added: Range<u64>) -> io::Result<()> {
    if !has_hole_before(&file, added.start) {
        return Ok(());
    }
    if let Ok(hole) = seek(&file, SeekFrom::Hole(0))
        && next_data(&file, hole) >= added.start
        && next_data(&file, added.end) == u64::MAX
    {
        file::truncate(&file, hole)?;
    }
    Err(short())
}

/// Whether a segment has only zeros, as after its preallocation.
pub(crate) fn is_blank(layout: &Layout, segment: SegmentId) -> io::Result<bool> {
    let (mut file, mut buffer) = (fs::File::open(layout.segment(segment))?, vec![0; 64 << 10]);
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(true),
            len if buffer[..len].iter().any(|byte| *byte != 0) => return Ok(false),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::failure::failure;
    use crate::testdir::TestDir;
    use corelog_core::id::{Offset, TopicPartition};
    use corelog_core::io::event::Failure;

    const SEGMENT: SegmentId = SegmentId::new(TopicPartition::METADATA, Offset(7));

    fn with_bytes(len: u64) -> impl Fn(&Layout) {
        move |layout| {
            let (file, _) = open(layout, SEGMENT, 0);
            file::truncate(file.expect("made"), len).expect("extended");
        }
    }

    #[test]
    fn only_a_write_at_the_start_makes_a_file() {
        let nothing: &dyn Fn(&Layout) = &|_| {};
        let directory: &dyn Fn(&Layout) = &|layout| {
            fs::create_dir_all(layout.partition(SEGMENT.partition)).expect("made");
        };
        let (same, changed) = (Names::Same, Names::Changed);
        for (there, at, expected, names) in [
            (nothing, 0, Ok(()), changed),
            (directory, 0, Ok(()), changed),
            (nothing, 4096, Err(Failure::Missing), same),
            (directory, 8192, Err(Failure::Missing), same),
            (&with_bytes(0), 0, Ok(()), same),
            (&with_bytes(0), 4096, Err(Failure::Short), same),
            (&with_bytes(8192), 4096, Ok(()), same),
            (&with_bytes(8192), 8192, Ok(()), same),
            (&with_bytes(8191), 8192, Err(Failure::Short), same),
        ] {
            let dir = TestDir::new();
            let layout = Layout::new(dir.path());
            there(&layout);
            let before = layout.segment(SEGMENT).exists();
            let (file, found) = open(&layout, SEGMENT, at);
            let outcome = file.map(drop).map_err(|error| failure(&error));
            assert_eq!((outcome, found), (expected, names), "at {at}");
            assert_eq!(layout.segment(SEGMENT).exists(), before || expected.is_ok(), "at {at}");
        }
    }

    #[test]
    fn a_segment_with_any_byte_but_zero_is_not_blank() {
        let dir = TestDir::new();
        let layout = Layout::new(dir.path());
        with_bytes(0)(&layout);
        for (zeros, last, expected) in [(0, 1, false), (200_000, 0, true), (200_000, 1, false)] {
            let bytes = [vec![0; zeros], vec![last]].concat();
            fs::write(layout.segment(SEGMENT), bytes).expect("written");
            assert_eq!(is_blank(&layout, SEGMENT).expect("read"), expected, "{zeros}, {last}");
        }
    }

    #[test]
    fn an_open_file_is_looked_at_again() {
        let dir = TestDir::new();
        let layout = Layout::new(dir.path());
        let (file, _) = open(&layout, SEGMENT, 0);
        let file = file.expect("made");
        let found = |at| reaches(&file, at).map_err(|error| failure(&error));
        file::truncate(&file, 8192).expect("extended");
        assert_eq!((found(0), found(8192)), (Ok(()), Ok(())));
        file::truncate(&file, 4096).expect("cut");
        assert_eq!((found(4096), found(8192)), (Ok(()), Err(Failure::Short)));
        fs::remove_file(layout.segment(SEGMENT)).expect("removed");
        assert_eq!((found(0), found(4096)), (Err(Failure::Missing), Err(Failure::Missing)));
    }
}
