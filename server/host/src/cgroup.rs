//! The limits of this process's cgroup and its ancestors, in cgroup v2 and v1.

use std::path::{Path, PathBuf};

use crate::host::Host;

/// Cgroup v1 shows "no limit" as a number near `i64::MAX`.
const UNLIMITED_BYTES: u64 = 1 << 62;

/// The strictest limit of one kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CgroupLimit<T> {
    /// The limit.
    pub value: T,
    /// The file that sets it.
    pub file: PathBuf,
}

impl Host {
    /// The CPU quota, in thousandths of a core.
    #[must_use]
    pub fn cpu_quota(&self) -> Option<CgroupLimit<u64>> {
        let limits = self.limits("cpu", &["cpu.max", "cpu.cfs_quota_us"], |file, text| {
            let (quota, period) = match text.split_once(' ') {
                Some((quota, period)) => (quota, period.parse().ok()?),
                None => (text, self.number(file.with_file_name("cpu.cfs_period_us"))?),
            };
            quota.parse::<u64>().ok()?.saturating_mul(1000).checked_div(period)
        });
        strictest(limits)
    }

    /// The bytes beyond which the process is throttled or killed.
    #[must_use]
    pub fn memory_limit(&self) -> Option<CgroupLimit<u64>> {
        let names = ["memory.max", "memory.high", "memory.limit_in_bytes"];
        let bytes = |_: &Path, text: &str| text.parse().ok().filter(|n| *n < UNLIMITED_BYTES);
        strictest(self.limits("memory", &names, bytes))
    }

    /// Whether the OOM killer ends all processes of the cgroup together, as under Kubernetes.
    #[must_use]
    pub fn oom_kills_group(&self) -> bool {
        let is_set = |_: &Path, text: &str| (text == "1").then_some(());
        !self.limits("memory", &["memory.oom.group"], is_set).is_empty()
    }

    /// The limit on threads.
    #[must_use]
    pub fn task_limit(&self) -> Option<CgroupLimit<u64>> {
        strictest(self.limits("pids", &["pids.max"], |_, text| text.parse().ok()))
    }

    /// The limits on block I/O, as lines that begin with a device's `MAJOR:MINOR`.
    #[must_use]
    pub fn io_limits(&self) -> Vec<CgroupLimit<String>> {
        let names =
            ["io.max", "blkio.throttle.write_bps_device", "blkio.throttle.write_iops_device"];
        self.limits("blkio", &names, |_, text| (!text.is_empty()).then(|| text.to_owned()))
    }

    fn limits<T>(
        &self,
        v1_controller: &str,
        names: &[&str],
        parse: impl Fn(&Path, &str) -> Option<T>,
    ) -> Vec<CgroupLimit<T>> {
        let groups = self.groups(v1_controller);
        let files = groups.iter().flat_map(|group| names.iter().map(|name| group.join(name)));
        let limit = |file: PathBuf| {
            let value = parse(&file, &self.read(&file)?)?;
            Some(CgroupLimit { value, file })
        };
        files.filter_map(limit).collect()
    }

    /// The directories of the cgroup and its ancestors. A container may see only the topmost.
    fn groups(&self, v1_controller: &str) -> Vec<PathBuf> {
        let mut groups = Vec::new();
        for line in self.read("/proc/self/cgroup").unwrap_or_default().lines() {
            let fields: Vec<&str> = line.splitn(3, ':').collect();
            let [_, controllers, group] = fields[..] else { continue };
            let mount = match controllers {
                "" => PathBuf::from("/sys/fs/cgroup"),
                _ if controllers.split(',').any(|name| name == v1_controller) => {
                    Path::new("/sys/fs/cgroup").join(v1_controller)
                }
                _ => continue,
            };
            let ancestors = Path::new(group.trim_start_matches('/')).ancestors();
            groups.extend(ancestors.map(|group| mount.join(group)));
        }
        groups
    }
}

fn strictest(limits: Vec<CgroupLimit<u64>>) -> Option<CgroupLimit<u64>> {
    limits.into_iter().min_by_key(|limit| limit.value)
}
