//! How much memory this process may use, and how much of it nobody does.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

/// Where a version of cgroups tells of memory (the kernel's `cgroup-v1/memory.rst`,
/// `cgroup-v2.rst`).
#[derive(Clone, Copy)]
struct GroupFiles {
    /// What comes before the group's path in `/proc/self/cgroup`.
    line: &'static str,
    mount: &'static str,
    limit: &'static str,
    used: &'static str,
    /// The lines of `memory.stat` that count page cache.
    cached: [&'static str; 2],
}

const VERSION_1: GroupFiles = GroupFiles {
    line: ":memory:/",
    mount: "memory",
    limit: "memory.limit_in_bytes",
    used: "memory.usage_in_bytes",
    cached: ["total_inactive_file ", "total_active_file "],
};

const VERSION_2: GroupFiles = GroupFiles {
    line: "0::/",
    mount: "",
    limit: "memory.max",
    used: "memory.current",
    cached: ["inactive_file ", "active_file "],
};

/// Memory that a process may use: the machine's, or less if one of its cgroups allows less.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Memory {
    /// All of it, in bytes.
    pub total: u64,
    /// What is free, or would be at once: page cache is.
    pub available: u64,
}

impl Memory {
    /// That of this process.
    ///
    /// # Errors
    /// The kernel does not tell (`/proc/meminfo`).
    pub fn now() -> io::Result<Memory> {
        let machine = Memory::of_machine(&fs::read_to_string("/proc/meminfo")?);
        let machine = machine.ok_or(ErrorKind::InvalidData)?;
        let own = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        let root = Path::new("/sys/fs/cgroup");
        Ok(Memory::of_groups(root, &own).fold(machine, Memory::within))
    }

    /// What the cgroups of a process allow, its own and all above it. `own` is its
    /// `/proc/self/cgroup`. In a container only the topmost may be there, which is the container's.
    fn of_groups(root: &Path, own: &str) -> impl Iterator<Item = Memory> {
        [VERSION_1, VERSION_2].into_iter().flat_map(move |files| {
            let own = own.lines().find_map(|line| line.split_once(files.line));
            Path::new(own.unwrap_or_default().1).ancestors().filter_map(move |group| {
                let group = root.join(files.mount).join(group);
                let read = |name| fs::read_to_string(group.join(name)).ok();
                let (limit, used) = (read(files.limit)?, read(files.used)?);
                Memory::of_group(&limit, &used, &read("memory.stat")?, files.cached)
            })
        })
    }

    fn within(self, other: Memory) -> Memory {
        Memory {
            total: self.total.min(other.total),
            available: self.available.min(other.available),
        }
    }

    fn of_machine(meminfo: &str) -> Option<Memory> {
        let kilobytes = |name| {
            let line = meminfo.lines().find_map(|line| line.strip_prefix(name))?;
            line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()
        };
        let (total, available) = (kilobytes("MemTotal:")?, kilobytes("MemAvailable:")?);
        Some(Memory { total: total * 1024, available: available * 1024 })
    }

    /// `None` where there is no limit; version 1 tells a huge one then.
    fn of_group(limit: &str, used: &str, stat: &str, cached: [&str; 2]) -> Option<Memory> {
        let total: u64 = limit.trim().parse().ok()?;
        let used: u64 = used.trim().parse().ok()?;
        let cached = cached.map(|name| {
            let line = stat.lines().find_map(|line| line.strip_prefix(name));
            line.and_then(|bytes| bytes.parse::<u64>().ok()).unwrap_or(0)
        });
        let used = used.saturating_sub(cached.iter().sum());
        Some(Memory { total, available: total.saturating_sub(used) })
    }
}

/// Whether this process gets transparent huge pages of so many bytes when it asks for them.
#[must_use]
pub fn has_huge_pages(bytes: usize) -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    !status.contains("THP_enabled:\t0")
        && offers_huge_pages(Path::new("/sys/kernel/mm/transparent_hugepage"), bytes)
}

fn offers_huge_pages(root: &Path, bytes: usize) -> bool {
    let read = |name: &str| fs::read_to_string(root.join(name)).unwrap_or_default();
    let own = read(&format!("hugepages-{}kB/enabled", bytes >> 10));
    let mode = if own.is_empty() || own.contains("[inherit]") { read("enabled") } else { own };
    read("hpage_pmd_size").trim().parse() == Ok(bytes)
        && (mode.contains("[always]") || mode.contains("[madvise]"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testdir::TestDir;

    #[test]
    fn huge_pages_need_the_right_size_and_a_mode_that_follows_advice() {
        for row @ (size, mode, own, expected) in [
            ("2097152\n", "always [madvise] never\n", "", true),
            ("2097152\n", "[always] madvise never\n", "always [inherit] never\n", true),
            ("2097152\n", "always madvise [never]\n", "always [inherit] never\n", false),
            ("2097152\n", "[always] madvise never\n", "always inherit [never]\n", false),
            ("536870912\n", "[always] madvise never\n", "", false),
            ("", "", "", false),
        ] {
            let dir = TestDir::new();
            fs::create_dir(dir.path().join("hugepages-2048kB")).expect("made");
            let names = ["hpage_pmd_size", "enabled", "hugepages-2048kB/enabled"];
            for (name, text) in names.into_iter().zip([size, mode, own]) {
                fs::write(dir.path().join(name), text).expect("written");
            }
            assert_eq!(offers_huge_pages(dir.path(), 2 << 20), expected, "{row:?}");
        }
    }

    #[test]
    fn the_machine_tells_in_kilobytes() {
        let told = "MemTotal:       100 kB\nMemFree:        10 kB\nMemAvailable:   60 kB\n";
        let expected = Memory { total: 100 << 10, available: 60 << 10 };
        assert_eq!(Memory::of_machine(told), Some(expected));
        assert_eq!(Memory::of_machine("MemTotal: 100 kB\n"), None);
    }

    #[test]
    fn a_group_of_either_version_may_allow_less() {
        let stat = "anon 50\ninactive_file 10\nactive_file 5\ntotal_inactive_file 20\n";
        let (old, new) = ("4:memory:/a/b\n0::/\n", "0::/a/b\n");
        for (own, files, group, limit, expected) in [
            (new, VERSION_2, "a/b", "max\n", None),
            (new, VERSION_2, "a/b", "100\n", Some((100, 45))),
            (new, VERSION_2, "a", "50\n", Some((50, 0))),
            (new, VERSION_2, "c", "100\n", None),
            (old, VERSION_1, "a/b", "100\n", Some((100, 50))),
            (old, VERSION_1, "", "100\n", Some((100, 50))),
            (old, VERSION_1, "c", "100\n", None),
        ] {
            let dir = TestDir::new();
            let group = dir.path().join(files.mount).join(group);
            fs::create_dir_all(&group).expect("made");
            for (name, text) in [(files.limit, limit), (files.used, "70\n"), ("memory.stat", stat)]
            {
                fs::write(group.join(name), text).expect("written");
            }
            let found = Memory::of_groups(dir.path(), own).next();
            assert_eq!(found.map(|m| (m.total, m.available)), expected, "{group:?}");
        }
        let (machine, group) =
            (Memory { total: 100, available: 20 }, Memory { total: 50, available: 40 });
        assert_eq!(machine.within(group), Memory { total: 50, available: 20 });
    }

    #[test]
    fn this_process_may_use_some() {
        let memory = Memory::now().expect("an account");
        assert!(memory.total > 64 << 20 && memory.available <= memory.total, "{memory:?}");
    }
}
