//! Reads the host that `recorded/README.md` describes.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{Host, Mount, core_list};

struct Recorded {
    root: PathBuf,
    host: Host,
}

impl Recorded {
    fn unpack(test: &str) -> Recorded {
        let root = std::env::temp_dir().join(format!("corelog-host-{}-{test}", std::process::id()));
        fs::create_dir_all(&root).expect("a directory");
        let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/recorded/two-sockets.tar.gz");
        let status = Command::new("tar").args(["-xzf", archive, "-C"]).arg(&root).status();
        assert!(status.expect("tar runs").success());
        Recorded { host: Host::at(&root), root }
    }

    fn write(&self, file: &str, text: &str) {
        let path = self.host.path(file);
        fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
        fs::write(path, text).expect("writable");
    }

    fn mount(&self, directory: &str) -> Mount {
        self.host.mount_of(Path::new(directory)).expect("a mount")
    }
}

impl Drop for Recorded {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.root);
    }
}

#[test]
fn cores_have_nodes_and_siblings() {
    let recorded = Recorded::unpack("cores");
    let host = &recorded.host;
    let nodes = [0, 63, 64, 127, 128].map(|core| host.numa_node_of_core(core));
    assert_eq!(nodes, [Some(0), Some(0), Some(1), Some(1), None]);
    assert_eq!(host.siblings(5), [4, 5]);
    assert_eq!(host.allowed_cores(), core_list::parse("0-127"));
    recorded.write("/proc/self/status", "Cpus_allowed:\tff\nCpus_allowed_list:\t2,126-255\n");
    assert_eq!(host.allowed_cores(), Some(vec![2, 126, 127]));
    assert_eq!(host.memory_of_node(0), Some(969_828 << 10));
}

#[test]
fn directories_lead_to_their_disks() {
    let recorded = Recorded::unpack("disks");
    let host = &recorded.host;
    let mounts = host.read("/proc/self/mountinfo").expect("recorded");
    let more = "90 1 0:90 / /mnt/btrfs rw - btrfs /dev/mapper/volume rw\n\
                91 1 0:91 / /mnt/nfs rw - nfs4 server:/export rw\n\
                92 1 0:92 / /mnt/virtio rw - btrfs /dev/vda rw";
    recorded.write("/proc/self/mountinfo", &format!("{mounts}\n{more}"));
    for (directory, disks, node, queues) in [
        ("/mnt/a/not/yet", "nvme3n1", Some(0), 16),
        ("/mnt/c", "nvme0n1", Some(1), 16),
        ("/mnt/d", "nvme1n1", Some(1), 16),
        ("/mnt/partition", "nvme5n1", Some(0), 16),
        ("/mnt/volume", "nvme2n1", Some(1), 16),
        ("/mnt/mirror", "nvme2n1 nvme5n1", None, 32),
        ("/mnt/btrfs", "nvme2n1", Some(1), 16),
        ("/mnt/virtio", "vda", None, 1),
        ("/mnt/nfs", "", None, 0),
    ] {
        let device = host.block_device(&recorded.mount(directory));
        let found = device.map(|device| device.disks).unwrap_or_default();
        let names: Vec<&str> = found.iter().map(|disk| disk.name.as_str()).collect();
        assert_eq!(names.join(" "), disks, "{directory}");
        assert_eq!(host.numa_node_of_path(Path::new(directory)), node, "{directory}");
        let interrupts = found.iter().flat_map(|disk| host.disk_interrupts(disk));
        assert_eq!(interrupts.count(), queues, "{directory}");
    }
}

#[test]
fn a_network_interface_has_a_node_and_queue_interrupts() {
    let recorded = Recorded::unpack("network");
    let interfaces = recorded.host.network_interfaces();
    let [eth0] = &interfaces[..] else { panic!("{interfaces:?}") };
    assert_eq!((eth0.name.as_str(), eth0.numa_node), ("eth0", Some(0)));
    let cores: Vec<u16> = eth0.interrupts.iter().flat_map(|one| one.cores.clone()).collect();
    assert_eq!(core_list::format(&cores), "15-22");
}

#[test]
fn the_strictest_cgroup_limit_counts_in_both_versions() {
    let recorded = Recorded::unpack("cgroups");
    let host = &recorded.host;
    let limits = || {
        [host.cpu_quota(), host.memory_limit(), host.task_limit()]
            .map(|limit| limit.map(|limit| limit.value))
    };
    assert_eq!(limits(), [None; 3]);
    assert_eq!(host.io_limits(), []);
    for (file, text) in [
        ("corelog/cpu.max", "800000 100000"),
        ("cpu.max", "125000 50000"),
        ("corelog/memory.max", "9000"),
        ("corelog/memory.high", "8000"),
        ("corelog/pids.max", "70"),
        ("cpu/cpu.cfs_quota_us", "400000"),
        ("cpu/cpu.cfs_period_us", "100000"),
        ("memory/memory.limit_in_bytes", "9223372036854771712"),
    ] {
        recorded.write(&format!("/sys/fs/cgroup/{file}"), text);
    }
    assert_eq!(limits(), [Some(2500), Some(8000), Some(70)]);
    assert_eq!(host.usable_memory(), Some(8000));
    for (text, expected) in [("0", false), ("1", true)] {
        recorded.write("/sys/fs/cgroup/corelog/memory.oom.group", text);
        assert_eq!(host.oom_kills_group(), expected);
    }
    recorded.write("/proc/self/cgroup", "3:cpu,cpuacct:/docker/1\n2:memory:/docker/1\n");
    assert_eq!(limits(), [Some(4000), None, None]);
}

#[test]
fn writers_are_found_in_any_mount_namespace() {
    let recorded = Recorded::unpack("writers");
    for (pid, name, flags, device) in [
        (10, "postgres", "0100002", "259:5"),
        (11, "reader", "0100000", "259:5"),
        (12, "elsewhere", "0100001", "259:10"),
    ] {
        recorded.write(&format!("/proc/{pid}/comm"), name);
        recorded.write(&format!("/proc/{pid}/fdinfo/3"), &format!("flags:\t{flags}\nmnt_id:\t7\n"));
        let mounts = format!("7 1 {device} /db /data rw - ext4 /dev/x rw");
        recorded.write(&format!("/proc/{pid}/mountinfo"), &mounts);
    }
    assert_eq!(Vec::from_iter(recorded.host.writers(&recorded.mount("/mnt/a"))), ["postgres"]);
    assert!(recorded.host.is_running("reader") && !recorded.host.is_running("irqbalance"));
}

#[test]
fn a_host_without_files_has_no_facts() {
    let host = Host::at(Path::new("/no/such/root"));
    assert_eq!((host.allowed_cores(), host.usable_memory()), (None, None));
    assert_eq!((host.numa_node_of_core(0), host.numa_node_of_path(Path::new("/"))), (None, None));
    assert_eq!((host.siblings(3), host.network_interfaces()), (vec![3], Vec::new()));
}
