//! Where a file's bytes lie on its device, and what a sync costs there.

use std::fs;
use std::os::fd::{AsFd, AsRawFd};

use rustix::fs::{AtFlags, StatxFlags, fstatfs, statx};

/// `EXT4_SUPER_MAGIC`.
const EXT4: u32 = 0xEF53;

const FS_IOC_FIEMAP: u32 = 0xC020_660B;

/// `FIEMAP_EXTENT_LAST` and `FIEMAP_EXTENT_MERGED`. Other flags mark blocks that are unwritten,
/// shared, encoded or not yet allocated.
const PLAIN_FLAGS: u32 = 0x1 | 0x1000;

/// `struct fiemap`, followed by one `struct fiemap_extent`.
#[repr(C)]
#[derive(Default)]
struct Fiemap {
    start: u64,
    length: u64,
    flags: u32,
    mapped_extents: u32,
    extent_count: u32,
    reserved: u32,
    logical: u64,
    physical: u64,
    extent_length: u64,
    reserved64: [u64; 2],
    extent_flags: u32,
    reserved32: [u32; 3],
}

/// Consecutive bytes of a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    /// Bytes from the start of the device.
    pub physical: u64,
    /// Bytes.
    pub len: u64,
}

/// The written extent that begins at position `at`, up to `len` bytes. `None` for a hole, for
/// preallocated blocks, or if the file system does not tell.
#[must_use]
pub fn written_extent(file: impl AsFd, at: u64, len: u64) -> Option<Extent> {
    let mut map = Fiemap { start: at, length: len, extent_count: 1, ..Fiemap::default() };
    // SAFETY: the descriptor is borrowed. The struct has the kernel's shape, with room for the one
    // extent that is asked for, and outlives the call.
    let result = unsafe { libc::ioctl(file.as_fd().as_raw_fd(), FS_IOC_FIEMAP as _, &raw mut map) };
    let is_plain = result == 0 && map.mapped_extents == 1 && map.extent_flags & !PLAIN_FLAGS == 0;
    let skipped = at.checked_sub(map.logical).filter(|_| is_plain)?;
    let len = map.extent_length.checked_sub(skipped)?.min(len);
    Some(Extent { physical: map.physical + skipped, len })
}

/// A block device's major and minor number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Device(u32, u32);

impl Device {
    /// The device of a file whose completed O_DIRECT writes have always reached that device: on
    /// ext4, without `data=journal`. XFS may silently leave such a write in the page cache.
    #[must_use]
    pub fn of_direct_writes(file: impl AsFd) -> Option<Device> {
        let facts = statx(&file, c"", AtFlags::EMPTY_PATH, StatxFlags::DIOALIGN).ok()?;
        let is_direct =
            facts.stx_dio_offset_align > 0 && fstatfs(&file).ok()?.f_type as u32 == EXT4;
        is_direct.then_some(Device(facts.stx_dev_major, facts.stx_dev_minor))
    }

    /// Whether every durable write flushes the whole write cache, for lack of FUA.
    #[must_use]
    pub fn flushes_for_each_write(self) -> bool {
        let Device(major, minor) = self;
        let is = |name: &str, value: &str| {
            let read = |queue| {
                fs::read_to_string(format!("/sys/dev/block/{major}:{minor}/{queue}/{name}"))
            };
            // A partition has the queue of its disk.
            read("queue").or_else(|_| read("../queue")).is_ok_and(|text| text.trim() == value)
        };
        is("write_cache", "write back") && is("fua", "0")
    }
}
