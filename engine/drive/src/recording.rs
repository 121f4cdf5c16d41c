//! What shards were given and what they wanted, in order, so that the core can be given the same
//! again: whatever it did in a real broker it does once more, step by step, without one. Kept in
//! memory, with all the bytes that came in: for tests, and for looking into a fault.

use std::fmt::{self, Write};
use std::mem;
use std::sync::{Arc, Mutex, PoisonError};

use corelog_core::id::Now;
use corelog_core::io::effect::Effects;
use corelog_core::io::event::Event;
use corelog_core::io::setup::ShardSetup;

/// One call of a shard.
#[derive(Clone, Debug)]
pub enum RecordedCall {
    /// `Shard::start`, and what was wanted then.
    Start(Now, Digest),
    /// `Shard::call`.
    Event(Now, Event),
    /// `Shard::end_of_turn`, and what was wanted in the whole turn.
    EndOfTurn(Now, Digest),
}

/// A shard's life.
#[derive(Clone, Debug)]
pub struct ShardRecording {
    /// What it started with.
    pub setup: ShardSetup,
    /// Every call, in order.
    pub calls: Vec<RecordedCall>,
}

/// Effects as one number: what they say, and the bytes that go to the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Digest(u64);

impl Digest {
    /// That of these effects.
    #[must_use]
    pub fn of(effects: &Effects) -> Digest {
        let mut hash = Fnv1a(0xcbf2_9ce4_8422_2325);
        // Writing to it never fails.
        let _ = write!(hash, "{effects:?}");
        effects.journal.iter().for_each(|write| hash.take(&write.bytes));
        let segments = effects.segments.iter().flat_map(|write| &write.bytes);
        segments.for_each(|slice| hash.take(slice));
        Digest(hash.0)
    }
}

/// FNV-1a.
struct Fnv1a(u64);

impl Fnv1a {
    fn take(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
    }
}

impl Write for Fnv1a {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.take(text.as_bytes());
        Ok(())
    }
}

/// The lives of a run's shards. Clones are the same recording.
#[derive(Clone, Debug, Default)]
pub struct Recording(Arc<Mutex<Vec<ShardRecording>>>);

impl Recording {
    /// What has been recorded: one for each shard that has ended since the last call.
    #[must_use]
    pub fn take(&self) -> Vec<ShardRecording> {
        mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn begin(&self, setup: &ShardSetup) -> Recorder {
        let shard = ShardRecording { setup: setup.clone(), calls: Vec::new() };
        Recorder { recording: self.clone(), shard: Some(shard) }
    }
}

/// Records one shard. Its recording is handed over when this is dropped.
pub(crate) struct Recorder {
    recording: Recording,
    shard: Option<ShardRecording>,
}

impl Recorder {
    pub(crate) fn add(&mut self, call: RecordedCall) {
        if let Some(shard) = &mut self.shard {
            shard.calls.push(call);
        }
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        let shards = self.recording.0.lock();
        shards.unwrap_or_else(PoisonError::into_inner).extend(self.shard.take());
    }
}
