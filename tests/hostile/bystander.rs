//! A client of good faith, served all the while: it produces and reads a batch, again and again.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{self, JoinHandle, sleep};
use std::time::{Duration, Instant};

use bytes::Bytes;
use corelog_base::record::{BatchBuilder, BatchHeader, Codec, FrameError, NewRecord};
use corelog_live::calls::{self, CallError, Limits, Place};
use corelog_live::client::Client;
use corelog_wire::uuid::Uuid;

const PAUSE: Duration = Duration::from_millis(10);
const PATIENCE: Duration = Duration::from_secs(20);
const LIMITS: Limits = Limits { max_bytes: 1 << 20, max_wait_ms: 5_000 };

/// How it was served since it was last asked.
#[derive(Clone, Debug, Default)]
pub(crate) struct Served {
    pub(crate) times: usize,
    pub(crate) slowest: Duration,
    pub(crate) failure: Option<String>,
}

/// Stops when dropped.
pub(crate) struct Bystander {
    served: Arc<Mutex<Served>>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

fn lock(served: &Mutex<Served>) -> MutexGuard<'_, Served> {
    served.lock().expect("no thread panics while it holds the lock")
}

/// A batch of one record.
pub(crate) fn batch(value: &[u8]) -> Bytes {
    let mut batch = BatchBuilder::new(Codec::None);
    batch.append(NewRecord { value: Some(value), key: Some(b"key"), ..NewRecord::default() });
    batch.build().expect("far below 2 GiB")
}

impl Bystander {
    /// Works on partition 0 of a topic that nobody else uses.
    pub(crate) fn start(address: SocketAddr, topic: Uuid) -> Bystander {
        let (served, stop) = (Arc::<Mutex<Served>>::default(), Arc::<AtomicBool>::default());
        let thread = thread::spawn({
            let (served, stop) = (Arc::clone(&served), Arc::clone(&stop));
            move || {
                if let Err(error) = work(address, topic, &served, &stop) {
                    lock(&served).failure = Some(error.to_string());
                }
            }
        });
        Bystander { served, stop, thread: Some(thread) }
    }

    /// How it was served since the last call, at least once from now on.
    pub(crate) fn take(&self) -> Served {
        let failure = self.await_round().err();
        Served { failure, ..std::mem::take(&mut *lock(&self.served)) }
    }

    /// Waits for a produce and a fetch that begin after this call.
    pub(crate) fn await_round(&self) -> Result<(), String> {
        let before = lock(&self.served).times;
        let asked = Instant::now();
        while asked.elapsed() < PATIENCE {
            let served = lock(&self.served);
            if let Some(failure) = &served.failure {
                return Err(failure.clone());
            }
            // One that began before and one that began after now.
            if served.times > before + 1 {
                return Ok(());
            }
            drop(served);
            sleep(PAUSE);
        }
        Err(format!("not served for {PATIENCE:?}"))
    }
}

impl Drop for Bystander {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Whether a fetch has only control batches from this position on. Only the fetch's size limit may
/// cut the last batch off.
fn are_markers(read: &[u8], mut position: usize) -> bool {
    while position < read.len() {
        match BatchHeader::parse(&read[position..]) {
            Ok(header) if header.is_control() => position += header.total_len(),
            Err(FrameError::Truncated { .. }) => break,
            _ => return false,
        }
    }
    position == read.len() || read.len() >= LIMITS.max_bytes as usize
}

fn work(
    address: SocketAddr,
    topic: Uuid,
    served: &Mutex<Served>,
    stop: &AtomicBool,
) -> Result<(), CallError> {
    let client = Client::connect(address, PATIENCE);
    let mut client = client.map_err(|error| CallError::Client(error.into()))?;
    while !stop.load(Ordering::Relaxed) {
        let began = Instant::now();
        let batch = batch(b"good faith");
        let produce = || calls::produce(&mut client, topic, 0, batch.clone());
        let offset = calls::eventually(PATIENCE, produce)?;
        let place = Place { topic, partition: 0, offset };
        let data = calls::fetch(&mut client, place, LIMITS)?;
        let read = data.records.as_ref().and_then(|records| records.as_bytes());
        // Wide requests name this topic, so their transaction markers may follow the batch.
        let is_right = |read: &[u8]| {
            read.get(16..batch.len()) == Some(&batch[16..]) && are_markers(read, batch.len())
        };
        if read.is_none_or(|read| !is_right(read)) {
            return Err(CallError::Missing);
        }
        let took = began.elapsed();
        let mut served = lock(served);
        served.times += 1;
        served.slowest = served.slowest.max(took);
        drop(served);
        sleep(PAUSE);
    }
    Ok(())
}
