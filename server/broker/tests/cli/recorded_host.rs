//! A copy of the two-socket host of `server/host/recorded`, for commands with `--root`.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};

use crate::broker::{Directory, corelog, run};

/// One directory on each NVMe disk: two on node 0, two on node 1.
pub(crate) const DIRECTORIES: &str = "/mnt/a/log,/mnt/b/log,/mnt/c/log,/mnt/d/log";

pub(crate) struct RecordedHost(pub(crate) Directory);

impl RecordedHost {
    /// The recording, with 256 GiB on each node and frequency governors, which QEMU lacks.
    pub(crate) fn new() -> RecordedHost {
        let host = RecordedHost(Directory::new());
        let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/../host/recorded/two-sockets.tar.gz");
        let status = Command::new("tar").args(["-xzf", archive, "-C"]).arg(&host.0.0).status();
        assert!(status.expect("tar runs").success());
        host.write("proc/meminfo", "MemTotal: 536870912 kB");
        for node in 0..2 {
            let file = format!("sys/devices/system/node/node{node}/meminfo");
            host.write(&file, &format!("Node {node} MemTotal: 268435456 kB"));
        }
        for core in 0..128 {
            let cpus = "sys/devices/system/cpu";
            host.write(&format!("{cpus}/cpufreq/policy{core}/scaling_governor"), "powersave");
            let link = host.path(&format!("{cpus}/cpu{core}/cpufreq"));
            std::os::unix::fs::symlink(format!("../cpufreq/policy{core}"), link).expect("a link");
        }
        host
    }

    pub(crate) fn path(&self, file: &str) -> PathBuf {
        assert!(!file.starts_with('/'), "{file} would be a file of this machine");
        self.0.0.join(file)
    }

    pub(crate) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).expect(file).trim().to_owned()
    }

    pub(crate) fn write(&self, file: &str, text: &str) {
        let path = self.path(file);
        fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
        fs::write(path, format!("{text}\n")).expect(file);
    }

    /// Adds a line to the mount table.
    pub(crate) fn mount(&self, line: &str) {
        self.write("proc/self/mountinfo", &format!("{}\n{line}", self.read("proc/self/mountinfo")));
    }

    /// Runs `corelog` on this host, in its root directory.
    pub(crate) fn run(&self, arguments: &[&str]) -> Output {
        let mut command = corelog();
        command.current_dir(&self.0.0).args(arguments).arg("--root").arg(&self.0.0);
        run(command, b"")
    }
}
