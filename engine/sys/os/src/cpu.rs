//! Cores: which there are, and which of them a thread runs on.

use std::io;
use std::mem;
use std::time::Duration;

use rustix::process::nice;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

/// A core, by the kernel's number for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CoreId(pub u16);

/// The cores this thread may run on, ascending: what a container or taskset left of the machine.
///
/// # Errors
/// What the kernel says.
pub fn allowed_cores() -> io::Result<Vec<CoreId>> {
    let set = sched_getaffinity(None)?;
    let numbers = (0..CpuSet::MAX_CPU).filter(|number| set.is_set(*number));
    Ok(numbers.filter_map(|number| u16::try_from(number).ok()).map(CoreId).collect())
}

/// Binds this thread, and the threads it starts from now on, to some cores.
///
/// # Errors
/// InvalidInput for none, for a core number out of range, or for cores that are not allowed.
pub fn pin_current_thread(cores: &[CoreId]) -> io::Result<()> {
    let mut set = CpuSet::new();
    for core in cores {
        set.set(in_range(*core)?);
    }
    Ok(sched_setaffinity(None, &set)?)
}

/// Lets all others have the processor first: where they want all of it, this thread gets about a
/// tenth of a core.
///
/// # Errors
/// What the kernel says.
pub fn yield_to_others() -> io::Result<()> {
    // On Linux this is a thread's, not the process's.
    nice(10)?;
    Ok(())
}

/// Lets this thread run only while its core has no other work (`SCHED_IDLE`).
///
/// # Errors
/// What the kernel says.
pub fn run_only_when_idle() -> io::Result<()> {
    // SAFETY: the parameters are integers, which this policy wants to be zero.
    let parameters: libc::sched_param = unsafe { mem::zeroed() };
    // SAFETY: the call only reads the parameters.
    match unsafe {
        libc::pthread_setschedparam(libc::pthread_self(), libc::SCHED_IDLE, &parameters)
    } {
        0 => Ok(()),
        code => Err(io::Error::from_raw_os_error(code)),
    }
}

/// Shortens this thread's time slice. Since Linux 6.12 it then preempts threads with longer slices
/// when it wakes, and keeps its share of the core. Only the default policy is changed.
///
/// # Errors
/// What the kernel says.
pub fn shorten_time_slice(slice: Duration) -> io::Result<()> {
    let (old, sched_runtime) = (scheduling()?, slice.as_nanos() as u64);
    // Older kernels report no slice.
    if old.sched_policy != libc::SCHED_OTHER.cast_unsigned() || old.sched_runtime <= sched_runtime {
        return Ok(());
    }
    let new = libc::sched_attr { sched_runtime, ..old };
    // SAFETY: the call accesses only the attributes, whose size the kernel has filled in.
    match unsafe { libc::syscall(libc::SYS_sched_setattr, 0, &raw const new, 0) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

fn scheduling() -> io::Result<libc::sched_attr> {
    // SAFETY: the attributes are integers.
    let mut attributes: libc::sched_attr = unsafe { mem::zeroed() };
    let size = size_of_val(&attributes);
    // SAFETY: the call writes at most `size` bytes.
    match unsafe { libc::syscall(libc::SYS_sched_getattr, 0, &raw mut attributes, size, 0) } {
        0 => Ok(attributes),
        _ => Err(io::Error::last_os_error()),
    }
}

/// The same set as the kernel's own structure, for calls that take it raw.
pub(crate) fn kernel_mask(cores: &[CoreId]) -> io::Result<libc::cpu_set_t> {
    // SAFETY: a `cpu_set_t` is an array of integers, for which zeros are a value: no core.
    let mut mask: libc::cpu_set_t = unsafe { mem::zeroed() };
    for core in cores {
        let number = in_range(*core)?;
        // SAFETY: the number is within the mask.
        unsafe { libc::CPU_SET(number, &mut mask) };
    }
    Ok(mask)
}

fn in_range(core: CoreId) -> io::Result<usize> {
    let number = usize::from(core.0);
    if number < CpuSet::MAX_CPU { Ok(number) } else { Err(io::ErrorKind::InvalidInput.into()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread;

    #[test]
    fn a_pinned_thread_runs_where_it_was_pinned() {
        let allowed = allowed_cores().expect("affinity");
        for core in allowed {
            let seen = thread::spawn(move || {
                pin_current_thread(&[core]).expect("pin");
                (allowed_cores().expect("affinity"), rustix::thread::sched_getcpu())
            });
            assert_eq!(seen.join().expect("no panic"), (vec![core], usize::from(core.0)));
        }
    }

    #[test]
    fn one_thread_yields_not_the_process() {
        let priority = || rustix::process::getpriority_process(None).expect("a priority");
        let before = priority();
        let yielding = thread::spawn(move || {
            yield_to_others().expect("anybody may");
            priority()
        });
        assert_eq!((yielding.join().expect("no panic"), priority()), (before + 10, before));
    }

    #[test]
    fn a_time_slice_only_shrinks_and_keeps_the_priority_and_the_policy() {
        for (is_idle, us, shrinks) in
            [(false, 200, true), (false, 90_000, false), (true, 200, false)]
        {
            let check = move || {
                if is_idle { run_only_when_idle() } else { yield_to_others() }.expect("lowered");
                let mut expected = scheduling().expect("attributes");
                if shrinks && expected.sched_policy == 0 {
                    expected.sched_runtime = expected.sched_runtime.min(us * 1_000);
                }
                shorten_time_slice(Duration::from_micros(us)).expect("anybody may");
                let [got, expected] = [scheduling().expect("attributes"), expected]
                    .map(|one| (one.sched_policy, one.sched_nice, one.sched_runtime));
                assert_eq!(got, expected, "{us} µs");
            };
            thread::spawn(check).join().expect("no panic");
        }
    }

    #[test]
    fn impossible_cores_are_refused() {
        for cores in [&[][..], &[CoreId(1024)], &[CoreId(1023)]] {
            let refused = thread::spawn(move || pin_current_thread(cores));
            let kind = refused.join().expect("no panic").map_err(|e| e.kind());
            assert_eq!(kind, Err(io::ErrorKind::InvalidInput), "{cores:?}");
        }
        assert!(kernel_mask(&[CoreId(1023)]).is_ok() && kernel_mask(&[CoreId(1024)]).is_err());
    }
}
