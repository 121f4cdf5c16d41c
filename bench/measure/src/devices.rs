//! The writes and flushes that the machine's disks have completed, from `/sys/block`.

use std::fs;
use std::path::Path;

/// The unit of sizes in a `stat` file, whatever the device's sector size.
const SECTOR: u64 = 512;

/// Counters, summed over all disks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Devices {
    /// Write requests after merging. Linux counts the empty request of a sync as a write too.
    pub writes: u64,
    /// Cache flushes. Concurrent syncs may share one.
    pub flushes: u64,
    /// Bytes written.
    pub bytes: u64,
}

impl Devices {
    /// Skips stacked devices (loop, dm, md) and NVMe's hidden paths, which would count twice.
    pub(crate) fn read(sys_block: &Path) -> Devices {
        let entries = fs::read_dir(sys_block).into_iter().flatten().flatten();
        let read = |disk: &Path, name| fs::read_to_string(disk.join(name)).unwrap_or_default();
        let disks = entries.map(|entry| entry.path()).filter(|disk| disk.join("device").exists());
        let mut sum = Devices::default();
        for disk in disks.filter(|disk| read(disk, "hidden").trim() != "1") {
            let stat = read(&disk, "stat");
            let field = |nth| stat.split_ascii_whitespace().nth(nth)?.parse::<u64>().ok();
            sum.writes += field(4).unwrap_or(0);
            sum.bytes += field(6).unwrap_or(0) * SECTOR;
            sum.flushes += field(15).unwrap_or(0);
        }
        sum
    }

    pub(crate) fn since(self, earlier: Devices) -> Devices {
        Devices {
            writes: self.writes.saturating_sub(earlier.writes),
            flushes: self.flushes.saturating_sub(earlier.flushes),
            bytes: self.bytes.saturating_sub(earlier.bytes),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_physical_disk_counts_once() {
        let root = std::env::temp_dir().join(format!("corelog-devices-{}", std::process::id()));
        for (name, is_physical, hidden) in
            [("vda", true, 0), ("nvme0n1", true, 0), ("nvme0c0n1", true, 1), ("dm-0", false, 0)]
        {
            let disk = root.join(name);
            let inner = if is_physical { "device" } else { "slaves" };
            fs::create_dir_all(disk.join(inner)).expect("a directory");
            fs::write(disk.join("hidden"), format!("{hidden}\n")).expect("a file");
            fs::write(disk.join("stat"), "  1 1 1 1 30 1 80 1 0 1 1 1 1 1 1 7 1\n")
                .expect("a file");
        }
        let devices = Devices::read(&root);
        fs::remove_dir_all(&root).expect("a directory");
        assert_eq!(devices, Devices { writes: 60, flushes: 14, bytes: 160 * SECTOR });
        assert_eq!(Devices::read(&root), Devices::default());
    }
}
