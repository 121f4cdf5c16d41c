//! Prefaulted slabs for a thread that takes many.
//!
//! The first touch of a page is a fault: up to 2.5 ms a megabyte in a virtual machine. A pool moves
//! that cost to a thread of its own, and gets huge pages, which O_DIRECT pins in one step. The
//! thread runs only while slabs are taken quickly, and leaves only the [`Reserve`] when it ends.
//!
//! The heap keeps the pages of freed slabs. While it has many, new slabs come from there: otherwise
//! the process would hold a tail's memory twice.
//!
//! The thread also gives new pages to slabs that were lent ([`stale`]), shortly before their use.

mod reserve;
mod stale;

use std::cell::RefCell;
use std::ptr::{self, NonNull};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::mpsc::Receiver;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rustix::mm::{Advice, MapFlags, ProtFlags, madvise, mmap_anonymous, munmap};
use rustix::time::{ClockId, clock_gettime};

use crate::POOLED_BYTES;
use crate::marks::{self, Mark};
pub use reserve::Reserve;
use stale::Stale;

/// Bytes that are mapped at a time.
const REGION_BYTES: usize = 64 << 20;

/// Bytes of a huge page, where pages have 4 KiB.
pub const HUGE_PAGE: usize = 2 << 20;

/// The thread starts when this many slabs were missed within [`IDLE`].
const BUSY_MISSES: usize = 16;

/// The thread ends when no slab was taken for this long.
const IDLE: Duration = Duration::from_secs(1);

/// The thread keeps the number of free slabs between these.
const FEWEST: usize = 6;
const MOST: usize = 16;

/// Below so many free slabs it renews stale ones, which take their memory already.
const RENEWS_BELOW: usize = 12;

/// Slabs of all pools that are in use.
static TAKEN: AtomicUsize = AtomicUsize::new(0);

/// Processor time of prefaulting a slab, averaged over about 16; 0 before the first.
static PREFAULT_NS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static OWN: RefCell<Option<Arc<Pool>>> = const { RefCell::new(None) };
}

/// Gives the calling thread a pool. The pool's thread calls `place` first, to choose its cores.
pub fn use_pool(name: String, place: impl Fn() + Send + Sync + 'static) {
    let (state, changed) = (Mutex::default(), Condvar::new());
    let (heap_free, place) = (AtomicUsize::new(0), Box::new(place));
    OWN.set(Some(Arc::new(Pool { state, changed, heap_free, name, place })));
}

/// Bytes of pooled slabs that are in use. No allocator counts them.
#[must_use]
pub fn pooled_bytes() -> usize {
    TAKEN.load(Relaxed) * POOLED_BYTES
}

/// Bytes that can be prefaulted in this processor time, at the recent cost; at least one slab.
#[must_use]
pub fn prefaulted_within(time: Duration) -> u64 {
    let slabs = (time.as_nanos() as u64).checked_div(PREFAULT_NS.load(Relaxed));
    slabs.map_or(u64::MAX, |slabs| slabs.max(1).saturating_mul(POOLED_BYTES as u64))
}

/// A mapping of [`POOLED_BYTES`].
pub(crate) struct Mapping(NonNull<u8>);

// SAFETY: it is the only owner of its pages.
unsafe impl Send for Mapping {}

impl Mapping {
    pub(crate) fn start(&self) -> NonNull<u8> {
        self.0
    }

    pub(crate) fn address(&self) -> usize {
        self.0.addr().get()
    }

    /// The address of the slab that shares its huge page.
    fn other_half(&self) -> usize {
        self.address() ^ POOLED_BYTES
    }

    /// Maps a region without touching it. Its first slab comes last; none if the kernel refuses.
    fn region() -> Vec<Mapping> {
        let (len, access) = (REGION_BYTES + HUGE_PAGE, ProtFlags::READ | ProtFlags::WRITE);
        // SAFETY: a new mapping at an address that the kernel chooses.
        let all = unsafe { mmap_anonymous(ptr::null_mut(), len, access, MapFlags::PRIVATE) };
        let Some(all) = all.ok().and_then(NonNull::new) else { return Vec::new() };
        let head = all.addr().get().next_multiple_of(HUGE_PAGE) - all.addr().get();
        // The ends get no advice, so regions do not merge: a merge waits for page faults.
        // SAFETY: advice about the new mapping. After a refusal its pages are small.
        let _ =
            unsafe { madvise(all.as_ptr().byte_add(head), REGION_BYTES, Advice::LinuxHugepage) };
        let starts = (head..head + REGION_BYTES).step_by(POOLED_BYTES).rev();
        // SAFETY: the slabs lie in the mapping, and do not overlap.
        let slabs = starts.map(|at| Mapping(unsafe { all.cast::<u8>().add(at) }));
        slabs.inspect(|slab| marks::set(slab.address(), Mark::Pooled)).collect()
    }

    fn prefault(&self) {
        let cpu_time = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime));
        let before = cpu_time().unwrap_or_default();
        self.advise(Advice::LinuxPopulateWrite);
        let ns = cpu_time().unwrap_or_default().saturating_sub(before).as_nanos() as u64;
        // Of two threads' samples one may be lost.
        PREFAULT_NS.store((15 * PREFAULT_NS.load(Relaxed) + ns) / 16, Relaxed);
    }

    fn advise(&self, advice: Advice) {
        // SAFETY: whole pages of a free slab, whose contents nothing reads.
        let _ = unsafe { madvise(self.0.as_ptr().cast(), POOLED_BYTES, advice) };
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        marks::set(self.address(), Mark::Other);
        // SAFETY: whole pages that only this value refers to. A refusal leaks them. A socket keeps
        // those that it was lent.
        let _ = unsafe { munmap(self.0.as_ptr().cast(), POOLED_BYTES) };
    }
}

/// The free slabs of one thread. Any thread may return one.
pub(crate) struct Pool {
    state: Mutex<State>,
    changed: Condvar,
    /// Bytes of the thread's heap slabs that were freed with their pages, and not allocated again.
    heap_free: AtomicUsize,
    name: String,
    place: Box<dyn Fn() + Send + Sync>,
}

type Locked<'a> = MutexGuard<'a, State>;

#[derive(Default)]
struct State {
    free: Vec<Mapping>,
    /// Slabs without pages. Unmapping them would split mappings, whose number the kernel limits.
    cold: Vec<Mapping>,
    stale: Stale,
    is_running: bool,
    /// Whether a slab was asked for since the thread last looked.
    is_wanted: bool,
    /// The first of the recent misses, and their number.
    misses: Option<(Instant, usize)>,
    /// Heap slabs whose pages may be released: one for each pooled slab taken, up to [`MOST`].
    releases: usize,
    in_use: usize,
    /// Slabs that were taken since the reserve last asked.
    demand: usize,
    /// So many slabs, in use or free, keep their pages.
    kept: usize,
    /// The slabs of the reserve's thread, while that runs.
    prefaulting: Option<Receiver<Mapping>>,
}

impl State {
    /// The free slabs that stay when the thread ends.
    fn reserved(&self) -> usize {
        self.kept.saturating_sub(self.in_use)
    }

    /// The free slabs that have pages, with the stale ones that can be renewed.
    fn unused(&self) -> usize {
        self.free.len() + self.stale.due(self.in_use)
    }

    /// The unused slabs to release.
    fn surplus(&self) -> usize {
        let usual = if self.is_running { MOST + self.stale.due(self.in_use).min(MOST) } else { 0 };
        self.unused().saturating_sub(self.reserved() + usual)
    }

    /// Takes stale slabs of one huge page. A single one brings its other half, if that is unused.
    fn take_stale(&mut self) -> Option<Vec<Mapping>> {
        let mut slabs = self.stale.take(self.in_use)?;
        if let [single] = &slabs[..] {
            let other = single.other_half();
            for unused in [&mut self.free, &mut self.cold] {
                let at = unused.iter().rposition(|slab| slab.address() == other);
                slabs.extend(at.map(|at| unused.remove(at)));
            }
        }
        Some(slabs)
    }

    /// Counts a miss; whether there are enough to start the thread.
    fn miss(&mut self, now: Instant) -> bool {
        let recent = self.misses.filter(|(since, _)| now.duration_since(*since) < IDLE);
        let (since, count) = recent.unwrap_or((now, 0));
        self.misses = Some((since, count + 1));
        count + 1 >= BUSY_MISSES
    }
}

/// The calling thread's pool, if it has one.
pub(crate) fn own() -> Option<Arc<Pool>> {
    OWN.with_borrow(Clone::clone)
}

impl Pool {
    fn state(&self) -> Locked<'_> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn prefers_heap(&self) -> bool {
        self.heap_free.load(Relaxed) > MOST * POOLED_BYTES
    }

    /// Whether the next slab will be a pooled one.
    pub(crate) fn is_busy(&self) -> bool {
        !self.prefers_heap() && !self.state().free.is_empty()
    }

    /// Whether the caller may release a replaced heap slab's pages. Releasing all those of a
    /// deleted log would stall the shard.
    pub(crate) fn may_release_heap_slab(&self) -> bool {
        let mut state = self.state();
        let may_release = state.releases > 0;
        state.releases -= usize::from(may_release);
        may_release
    }

    /// Counts a heap slab that was freed with its pages.
    pub(crate) fn count_heap_free(&self, bytes: usize) {
        self.heap_free.fetch_add(bytes, Relaxed);
    }

    /// A slab for the pool's owner, or `None` if it is to allocate these bytes on the heap.
    pub(crate) fn take(self: &Arc<Self>, bytes: usize) -> Option<Mapping> {
        let is_pooled = bytes == POOLED_BYTES && !self.prefers_heap();
        let slab = if is_pooled { self.take_free() } else { None };
        if slab.is_none() {
            // Other threads only add.
            self.heap_free.fetch_sub(self.heap_free.load(Relaxed).min(bytes), Relaxed);
        }
        slab
    }

    fn take_free(self: &Arc<Self>) -> Option<Mapping> {
        let mut state = self.state();
        state.is_wanted = true;
        let slab = state.free.pop();
        TAKEN.fetch_add(usize::from(slab.is_some()), Relaxed);
        state.in_use += usize::from(slab.is_some());
        state.demand += usize::from(slab.is_some());
        state.releases = MOST.min(state.releases + usize::from(slab.is_some()));
        let renews = state.free.len() < RENEWS_BELOW && state.stale.due(state.in_use) > 0;
        if state.is_running && (renews || state.free.len() < FEWEST) {
            self.changed.notify_one();
        } else if !state.is_running && (renews || slab.is_none() && state.miss(Instant::now())) {
            self.start(&mut state);
        }
        slab
    }

    /// Returns a slab. The thread releases its pages: a deleted log returns thousands at once.
    pub(crate) fn give_back(self: Arc<Self>, slab: Mapping) {
        let mut state = self.state();
        TAKEN.fetch_sub(1, Relaxed);
        state.in_use -= 1;
        let clean = state.stale.sift(slab);
        state.free.extend(clean);
        if state.unused() > state.reserved() + MOST {
            self.release_surplus(&mut state);
        }
    }

    fn release_surplus(self: &Arc<Self>, state: &mut State) {
        match (state.surplus(), state.is_running) {
            (0, _) => {}
            (_, true) => self.changed.notify_one(),
            (_, false) => self.start(state),
        }
    }

    /// Starts the thread. Without one, slabs come from the heap.
    fn start(self: &Arc<Self>, state: &mut State) {
        let pool = self.clone();
        let thread = thread::Builder::new().name(self.name.clone());
        state.is_running = thread.spawn(move || pool.run()).is_ok();
        state.misses = None;
    }

    fn run(&self) {
        (self.place)();
        let mut state = self.state();
        loop {
            let is_wanted = std::mem::take(&mut state.is_wanted);
            state = self.balance(state, is_wanted);
            let waited = self.changed.wait_timeout(state, IDLE);
            let (woken, timeout) = waited.unwrap_or_else(PoisonError::into_inner);
            state = woken;
            if timeout.timed_out() && !state.is_wanted {
                break;
            }
        }
        state.is_running = false;
        drop(self.balance(state, false));
    }

    /// Releases surplus slabs, and renews or prefaults some if any `is_wanted`, without the lock.
    fn balance<'a>(&'a self, mut state: Locked<'a>, is_wanted: bool) -> Locked<'a> {
        loop {
            let surplus = state.surplus();
            let renews = is_wanted && state.free.len() + 2 <= MOST;
            if (renews || surplus > 0)
                && let Some(slabs) = state.take_stale()
            {
                drop(state);
                let slabs = stale::discard(slabs);
                if renews {
                    slabs.iter().for_each(|slab| slab.advise(Advice::LinuxPopulateWrite));
                }
                state = self.state();
                if renews { &mut state.free } else { &mut state.cold }.extend(slabs);
            } else if surplus > 0 {
                let oldest = state.free.drain(..surplus).collect();
                state = self.release(state, oldest);
            } else if is_wanted && state.free.len() < FEWEST {
                let mut cold = Vec::from_iter(state.cold.pop());
                drop(state);
                if cold.is_empty() {
                    cold = Mapping::region();
                }
                let Some(slab) = cold.pop() else { return self.state() };
                slab.prefault();
                state = self.state();
                state.free.push(slab);
                state.cold.extend(cold);
            } else {
                return state;
            }
        }
    }

    /// Gives the pages of free slabs back to the kernel.
    fn release<'a>(&'a self, state: Locked<'a>, slabs: Vec<Mapping>) -> Locked<'a> {
        drop(state);
        slabs.iter().for_each(|slab| slab.advise(Advice::LinuxDontNeed));
        let mut state = self.state();
        state.cold.extend(slabs);
        state
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BLOCK, SlabWriter};

    fn wait_until(pool: &Pool, holds: impl Fn(&State) -> bool) {
        let deadline = Instant::now() + Duration::from_secs(60);
        while !holds(&pool.state()) {
            assert!(Instant::now() < deadline, "the pool has not settled");
            thread::sleep(Duration::from_millis(2));
        }
    }

    #[test]
    fn only_quick_misses_start_the_thread() {
        for (apart_ms, starts) in [(1, true), (60, true), (70, false), (2_000, false)] {
            let (mut state, first) = (State::default(), Instant::now());
            let times = (0..100).map(|nth| first + Duration::from_millis(nth * apart_ms));
            assert_eq!(times.into_iter().any(|now| state.miss(now)), starts, "{apart_ms} ms");
        }
    }

    /// The calling thread's new pool, with free slabs and no thread.
    fn filled_pool() -> Arc<Pool> {
        use_pool("pool".into(), || {});
        let pool = own().expect("it was just set");
        pool.state().free = Mapping::region();
        pool.state().is_running = true;
        pool
    }

    fn slabs(count: usize, bytes: usize) -> Vec<SlabWriter> {
        (0..count).map(|_| SlabWriter::new(bytes)).collect()
    }

    #[test]
    fn freed_heap_slabs_are_reused_before_the_pool_grows() {
        for (freed_mib, from_heap) in [(0, 0), (MOST, 0), (MOST + 5, 5)] {
            filled_pool();
            drop(slabs(16 * freed_mib, POOLED_BYTES / 16));
            let taken = slabs(10, POOLED_BYTES);
            let found = taken.iter().filter(|slab| slab.memory.pooled.is_none()).count();
            assert_eq!(found, from_heap, "{freed_mib} MiB");
        }
    }

    #[test]
    fn a_deleted_log_releases_a_bounded_number_of_heap_slabs() {
        let pool = filled_pool();
        let free = std::mem::take(&mut pool.state().free);
        let of_heap = slabs(3 * MOST, POOLED_BYTES);
        pool.state().free = free;
        let _pooled = slabs(2 * MOST, POOLED_BYTES);
        drop(of_heap);
        assert_eq!(pool.heap_free.load(Relaxed), 2 * MOST * POOLED_BYTES);
    }

    #[test]
    fn only_long_slices_of_pooled_slabs_are_lent_and_those_are_not_written_again() {
        use crate::{is_worth_lending, mark_lent};

        filled_pool();
        for (capacity, is_pooled) in [(POOLED_BYTES, true), (POOLED_BYTES / 2, false)] {
            let mut slab = SlabWriter::new(capacity);
            slab.append_zeros(capacity - 1);
            let worth = |slab: &SlabWriter| {
                [63, 64, 255, 256].map(|kib| is_worth_lending(&slab.bytes()[9..][..kib << 10]))
            };
            assert_eq!(worth(&slab), [false, false, false, is_pooled]);
            assert_eq!(mark_lent(&slab.bytes()[9..10]), is_pooled);
            assert_eq!(worth(&slab), [false, is_pooled, is_pooled, is_pooled]);
            assert_eq!(slab.append(b"behind"), 1);
            assert_eq!([slab.patch(0, b"x"), slab.reuse()], [!is_pooled; 2]);
        }
    }

    #[test]
    fn lent_slabs_return_with_new_pages_and_an_idle_pool_holds_none() {
        use_pool("pool".into(), || {});
        let pool = own().expect("it was just set");
        let (mut held, mut seen) = (Vec::new(), std::collections::BTreeSet::new());
        let mut reused = 0;
        while reused < 4 * MOST {
            let mut slab = SlabWriter::new(POOLED_BYTES);
            let Some(mapping) = &slab.memory.pooled else { continue };
            // SAFETY: the first byte of a mapping, which the kernel has initialised.
            assert_eq!(unsafe { mapping.start().read() }, 0, "it has its old page");
            reused += usize::from(!seen.insert(mapping.address()));
            slab.append(&[1]);
            assert!(crate::mark_lent(slab.bytes()));
            held.push(slab);
            if held.len() > MOST {
                held.swap_remove(reused * 7 % MOST);
            }
        }
        drop(held);
        wait_until(&pool, |state| !state.is_running && state.unused() == 0);
    }

    #[test]
    fn a_busy_thread_gets_pooled_slabs_and_an_idle_pool_holds_none() {
        use_pool("pool".into(), || {});
        let pool = own().expect("it was just set");
        let mut held = Vec::new();
        while held.len() < 2 * MOST {
            let mut slab = SlabWriter::new(POOLED_BYTES);
            if slab.memory.pooled.is_some() {
                slab.append(&vec![held.len() as u8; POOLED_BYTES]);
                held.push(slab.slice(0..POOLED_BYTES));
            }
        }
        assert_eq!(prefaulted_within(Duration::ZERO), POOLED_BYTES as u64);
        assert!(SlabWriter::new(BLOCK).memory.pooled.is_none());
        for (nth, slice) in held.iter().enumerate() {
            assert!(slice.iter().all(|byte| usize::from(*byte) == nth), "slab {nth} is shared");
        }
        wait_until(&pool, |state| !state.is_running && state.free.is_empty());

        thread::spawn(move || drop(held)).join().expect("any thread may return slabs");
        wait_until(&pool, |state| !state.is_running && state.free.is_empty());
    }
}
