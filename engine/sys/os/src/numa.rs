//! The NUMA memory policy of a thread. Threads and io_uring workers inherit their creator's.

use std::io;
use std::marker::PhantomData;
use std::ptr;

use libc::{c_int, c_ulong};

const MPOL_DEFAULT: c_int = 0;
const MPOL_PREFERRED: c_int = 1;

/// The most nodes that a kernel can be built for.
const MAX_NODES: usize = 1024;
const WORD_BITS: usize = c_ulong::BITS as usize;

/// While this exists, the thread and the threads that it starts take new pages from one node. When
/// that node is full they take pages from another, so the policy causes no OOM kill.
#[derive(Debug)]
#[must_use]
pub struct PreferredNode {
    /// The policy belongs to the thread that set it.
    _not_send: PhantomData<*const ()>,
}

impl PreferredNode {
    /// Sets the policy. Returns `None` and changes nothing if the thread has a policy already, as
    /// under `numactl`.
    ///
    /// # Errors
    /// The kernel has no NUMA support, seccomp refuses the call, or the node has no memory that
    /// this process may use.
    pub fn set(node: u16) -> io::Result<Option<PreferredNode>> {
        if policy()? != MPOL_DEFAULT {
            return Ok(None);
        }
        let (node, mut mask) = (usize::from(node), [0; MAX_NODES / WORD_BITS]);
        let word: &mut c_ulong =
            mask.get_mut(node / WORD_BITS).ok_or(io::ErrorKind::InvalidInput)?;
        *word = 1 << (node % WORD_BITS);
        set_policy(MPOL_PREFERRED, &mask)?;
        Ok(Some(PreferredNode { _not_send: PhantomData }))
    }
}

impl Drop for PreferredNode {
    fn drop(&mut self) {
        // The call has worked before. If it fails now, the thread keeps a harmless preference.
        let _ = set_policy(MPOL_DEFAULT, &[0; MAX_NODES / WORD_BITS]);
    }
}

fn policy() -> io::Result<c_int> {
    let (mut mode, null, zero): (c_int, _, c_ulong) = (0, ptr::null_mut::<c_ulong>(), 0);
    // SAFETY: the kernel writes one integer to `mode`; no mask and no address are given.
    let result =
        unsafe { libc::syscall(libc::SYS_get_mempolicy, &raw mut mode, null, zero, null, zero) };
    if result == 0 { Ok(mode) } else { Err(io::Error::last_os_error()) }
}

fn set_policy(mode: c_int, mask: &[c_ulong; MAX_NODES / WORD_BITS]) -> io::Result<()> {
    // The kernel reads one bit less than it is told.
    let bits = MAX_NODES as c_ulong + 1;
    // SAFETY: the kernel reads `MAX_NODES` bits, which is all of `mask`, and keeps no pointer.
    let result = unsafe { libc::syscall(libc::SYS_set_mempolicy, mode, mask.as_ptr(), bits) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn a_preference_is_inherited_and_ends_with_its_guard() {
        let test = || {
            if policy().ok() != Some(MPOL_DEFAULT) {
                // Refused by seccomp, or run under `numactl`.
                return assert!(!matches!(PreferredNode::set(0), Ok(Some(_))));
            }
            for missing in [1023, 1024] {
                assert!(PreferredNode::set(missing).is_err(), "node {missing}");
            }
            let guard = PreferredNode::set(0).expect("node 0 exists").expect("no policy");
            assert_eq!(thread::spawn(policy).join().unwrap().unwrap(), MPOL_PREFERRED);
            assert!(PreferredNode::set(0).unwrap().is_none(), "an existing policy is kept");
            drop(guard);
            assert_eq!(policy().unwrap(), MPOL_DEFAULT);
        };
        thread::spawn(test).join().unwrap();
    }
}
