//! What Linux says of this process.

use std::fs::read_to_string;

/// `USER_HZ`, the unit of times in `/proc`.
const TICKS_PER_SECOND: f64 = 100.0;

/// Each is `None` where `/proc` does not have it.
pub(crate) struct Process {
    pub(crate) cpu_seconds: Option<f64>,
    pub(crate) resident_bytes: Option<f64>,
    pub(crate) read_bytes: Option<f64>,
    pub(crate) written_bytes: Option<f64>,
}

impl Process {
    pub(super) fn now() -> Process {
        let read = |name| read_to_string(format!("/proc/self/{name}")).unwrap_or_default();
        let io = read("io");
        Process {
            cpu_seconds: cpu_seconds(&read("stat")),
            resident_bytes: field(&read("status"), "VmRSS:").map(|kib| kib * 1024.0),
            read_bytes: field(&io, "read_bytes:"),
            written_bytes: field(&io, "write_bytes:"),
        }
    }
}

fn field(text: &str, name: &str) -> Option<f64> {
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

/// `utime` and `stime` are the twelfth and thirteenth fields behind the name.
fn cpu_seconds(stat: &str) -> Option<f64> {
    let times = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
    times.map(|ticks| Some(ticks.parse::<f64>().ok()? / TICKS_PER_SECOND)).sum()
}
