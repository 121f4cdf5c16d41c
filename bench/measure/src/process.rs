//! What a process uses, as the kernel accounts for it in `/proc`.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::devices::Devices;

/// A process by its id. Nothing can be read of one that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pid(pub u32);

impl Pid {
    /// This process.
    pub fn own() -> Pid {
        Pid(std::process::id())
    }

    /// Processor time used so far, on all cores, the kernel's work for the process included.
    pub fn cpu(self) -> io::Result<Duration> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.0))?;
        let ticks = parse_ticks(&stat).ok_or(io::ErrorKind::InvalidData)?;
        Ok(Duration::from_secs_f64(ticks as f64 / rustix::param::clock_ticks_per_second() as f64))
    }

    /// Minor page faults so far, which are mostly first touches of memory.
    pub fn faults(self) -> io::Result<u64> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.0))?;
        parse_faults(&stat).ok_or_else(|| io::ErrorKind::InvalidData.into())
    }

    /// Memory in RAM, in bytes.
    pub fn resident(self) -> io::Result<u64> {
        self.memory("VmRSS:")
    }

    /// The most memory in RAM that it ever had, in bytes.
    pub fn peak(self) -> io::Result<u64> {
        self.memory("VmHWM:")
    }

    fn memory(self, field: &str) -> io::Result<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.0))?;
        parse_memory(&status, field).ok_or_else(|| io::ErrorKind::InvalidData.into())
    }

    /// How often a thread that still runs gave a core away, willingly or not.
    pub fn switches(self) -> io::Result<u64> {
        let threads = fs::read_dir(format!("/proc/{}/task", self.0))?;
        // A thread may end while it is looked for.
        let told = threads.flatten().map(|thread| fs::read_to_string(thread.path().join("status")));
        Ok(told.flatten().map(|status| parse_switches(&status)).sum())
    }
}

/// Switches of threads of this process that have ended, which the kernel no longer tells.
static ENDED: AtomicU64 = AtomicU64::new(0);

/// Keeps the account of the thread that calls this and then ends.
pub fn thread_ends() {
    let status = fs::read_to_string("/proc/thread-self/status");
    ENDED.fetch_add(status.map_or(0, |status| parse_switches(&status)), Ordering::Relaxed);
}

/// User and system time are the 14th and 15th field; the second, the name, may hold anything.
fn parse_ticks(stat: &str) -> Option<u64> {
    let (_, after_name) = stat.rsplit_once(')')?;
    let mut fields = after_name.split_ascii_whitespace().skip(11);
    let user: u64 = fields.next()?.parse().ok()?;
    let system: u64 = fields.next()?.parse().ok()?;
    Some(user + system)
}

/// Minor faults are the 10th field.
fn parse_faults(stat: &str) -> Option<u64> {
    stat.rsplit_once(')')?.1.split_ascii_whitespace().nth(7)?.parse().ok()
}

fn parse_memory(status: &str, field: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(field))?;
    let kilobytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kilobytes * 1024)
}

fn parse_switches(status: &str) -> u64 {
    let counts = status.lines().filter_map(|line| {
        let (name, count) = line.split_once(':')?;
        name.ends_with("voluntary_ctxt_switches").then_some(count.trim().parse::<u64>().ok()?)
    });
    counts.sum()
}

/// Processor time of the whole machine, in the kernel's ticks, and what it has written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Machine {
    all: u64,
    stolen: u64,
    busy: u64,
    /// Bytes that have gone to its block devices.
    pub written: u64,
    /// The requests that its disks have completed.
    pub devices: Devices,
}

impl Machine {
    /// Up to now.
    fn now() -> io::Result<Machine> {
        let stat = fs::read_to_string("/proc/stat")?;
        let machine = Machine::parse(&stat).ok_or(io::ErrorKind::InvalidData)?;
        let counters = fs::read_to_string("/proc/vmstat")?;
        let kib = counters.lines().find_map(|line| line.strip_prefix("pgpgout ")?.parse().ok());
        let devices = Devices::read(Path::new("/sys/block"));
        Ok(Machine { written: kib.unwrap_or(0) << 10, devices, ..machine })
    }

    /// The first line has the sums of all cores: user, nice, system, idle, iowait, irq, softirq,
    /// steal; what follows is in the first two already.
    fn parse(stat: &str) -> Option<Machine> {
        let line = stat.lines().next()?.strip_prefix("cpu ")?;
        let fields: Vec<u64> =
            line.split_ascii_whitespace().map_while(|field| field.parse().ok()).take(8).collect();
        let stolen = *fields.get(7)?;
        let busy = fields[..3].iter().chain(&fields[5..7]).sum();
        Some(Machine { all: fields.iter().sum(), stolen, busy, ..Machine::default() })
    }

    fn since(self, earlier: Machine) -> Machine {
        let all = self.all.saturating_sub(earlier.all);
        let written = self.written.saturating_sub(earlier.written);
        let devices = self.devices.since(earlier.devices);
        let busy = self.busy.saturating_sub(earlier.busy);
        Machine { all, busy, written, devices, stolen: self.stolen.saturating_sub(earlier.stolen) }
    }

    /// Seconds of CPU time of all processes, kernel threads and interrupts.
    #[must_use]
    pub fn busy_seconds(self) -> f64 {
        self.busy as f64 / rustix::param::clock_ticks_per_second() as f64
    }

    /// What a virtual machine wanted and its host gave to others, in percent of all time. Nothing
    /// that takes milliseconds can be told apart from it.
    #[must_use]
    pub fn steal(self) -> f64 {
        self.stolen as f64 / self.all.max(1) as f64 * 100.0
    }
}

/// What both sides of a load took from the kernel.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// The machine that they are on, or the client's.
    pub machine: Machine,
    /// The load generator, which is this process.
    pub client: Taken,
    /// The broker, where its process is known.
    pub broker: Option<Taken>,
}

/// A side by its name in reports, with what it took.
pub type Side = (&'static str, Taken);

/// What a process took.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Taken {
    /// Which one.
    pub process: Pid,
    /// Processor time.
    pub cpu: Duration,
    /// How often a thread gave a core away.
    pub switches: u64,
    /// Minor page faults.
    pub faults: u64,
}

impl Taken {
    fn by(process: Pid) -> io::Result<Taken> {
        let (cpu, switches) = (process.cpu()?, process.switches()?);
        Ok(Taken { process, cpu, switches, faults: process.faults()? })
    }

    fn since(self, earlier: Taken) -> Taken {
        Taken {
            process: self.process,
            cpu: self.cpu.saturating_sub(earlier.cpu),
            switches: self.switches.saturating_sub(earlier.switches),
            faults: self.faults.saturating_sub(earlier.faults),
        }
    }
}

impl Usage {
    /// What was taken up to now.
    ///
    /// # Errors
    /// A process has ended.
    pub fn now(broker: Option<Pid>) -> io::Result<Usage> {
        let broker = broker.map(Taken::by).transpose()?;
        let own = Taken::by(Pid::own())?;
        let switches = own.switches + ENDED.load(Ordering::Relaxed);
        Ok(Usage { machine: Machine::now()?, client: Taken { switches, ..own }, broker })
    }

    /// What was taken since `earlier`.
    pub fn since(self, earlier: Usage) -> Usage {
        let broker = self.broker.zip(earlier.broker).map(|(now, then)| now.since(then));
        let machine = self.machine.since(earlier.machine);
        Usage { machine, client: self.client.since(earlier.client), broker }
    }

    /// The sides that are known.
    pub fn sides(self) -> impl Iterator<Item = Side> {
        [("client", Some(self.client)), ("broker", self.broker)]
            .into_iter()
            .filter_map(|(name, taken)| Some((name, taken?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_follow_a_name_of_any_characters() {
        let stat = "42 (a) b (c) S 1 42 42 0 -1 4194304 100 0 0 0 250 50 7 8 20 0 4 0 99 0";
        assert_eq!(parse_ticks(stat), Some(300));
        assert_eq!(parse_faults(stat), Some(100));
        assert_eq!(parse_ticks("42 (a) S 1"), None);
        assert_eq!(parse_ticks(""), None);
    }

    #[test]
    fn memory_is_in_kilobytes() {
        let status = "VmHWM:\t 9 kB\nVmRSS:\t    3736 kB\n";
        assert_eq!(parse_memory(status, "VmRSS:"), Some(3736 * 1024));
        assert_eq!(parse_memory(status, "VmHWM:"), Some(9 * 1024));
        assert_eq!(parse_memory("Name: x\n", "VmRSS:"), None);
    }

    #[test]
    fn what_the_host_took_is_a_share_of_all_time() {
        let earlier = Machine::parse("cpu  1 1 1 1 1 1 1 1 9 9\ncpu0 1 1").expect("a machine");
        let now = Machine::parse("cpu  11 11 11 51 1 1 11 11 9 9\n").expect("a machine");
        assert_eq!((earlier.all, now.since(earlier).steal()), (8, 10.0));
        assert_eq!(now.since(earlier).busy, 40);
        assert_eq!(Machine::default().steal(), 0.0);
        assert_eq!(Machine::parse("cpu  1 1 1 1 1 1 1"), None);
    }

    #[test]
    fn switches_of_both_kinds_count() {
        let status = "Threads:\t7\nvoluntary_ctxt_switches:\t5\nnonvoluntary_ctxt_switches:\t2\n";
        assert_eq!((parse_switches(status), parse_switches("Threads:\t7\n")), (7, 0));
    }

    #[test]
    fn this_process_uses_something() {
        let own = Pid::own();
        let resident = || own.resident().expect("an account");
        assert!(resident() > 100 << 10);
        // The kernel notes only a rough peak when another test frees memory between the two looks.
        assert!((0..100).any(|_| resident() <= own.peak().expect("an account")));
        let work = || {
            (0..3).for_each(|_| std::thread::sleep(Duration::from_millis(1)));
            thread_ends();
        };
        let measure = |_| {
            let before = Usage::now(Some(own)).expect("an account");
            std::thread::spawn(work).join().expect("a thread");
            Usage::now(Some(own)).expect("an account").since(before)
        };
        // The thread of another test takes its switches out of the sum when it exits.
        let used = (0..100).map(measure).find(|used| used.client.switches >= 3);
        let used = used.expect("three sleeps are three switches");
        assert!(used.broker.is_some());
    }
}
