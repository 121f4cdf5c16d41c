//! Cores: which there are, and which of them a thread runs on.

use std::io;
use std::mem;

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
    fn impossible_cores_are_refused() {
        for cores in [&[][..], &[CoreId(1024)], &[CoreId(1023)]] {
            let refused = thread::spawn(move || pin_current_thread(cores));
            let kind = refused.join().expect("no panic").map_err(|e| e.kind());
            assert_eq!(kind, Err(io::ErrorKind::InvalidInput), "{cores:?}");
        }
        assert!(kernel_mask(&[CoreId(1023)]).is_ok() && kernel_mask(&[CoreId(1024)]).is_err());
    }
}
