//! Frees replaced images on a helper thread. After a broker's fencing the previous image has the
//! only references to many thousand partition states, and freeing those would stall a shard.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::id::{EffectId, Instant};
use crate::io::context::Context;
use crate::io::job::{Job, RunJob};
use crate::metadata::{Delta, Image};

/// Changed partitions from which an image is retired. Freeing fewer takes below a millisecond.
const LARGE: usize = if cfg!(test) { 3 } else { 1_000 };

/// Milliseconds for which an image is kept, since requests in flight may still refer to it.
const KEEP_MS: u64 = 2_000;

/// Replaced images, oldest first, each with the time at which it may be freed.
#[derive(Debug, Default)]
pub(super) struct Retired {
    images: VecDeque<(Instant, Arc<Image>)>,
    freeing: Option<EffectId>,
}

impl Retired {
    /// Keeps `old` if `delta` replaces much of it.
    pub(super) fn add(&mut self, old: Arc<Image>, delta: &Delta, now: Instant) {
        let mut changed = 0;
        let is_large = delta.changes.iter().any(|change| {
            changed += change.partitions.len();
            changed >= LARGE
        });
        if is_large {
            self.images.push_back((now.plus_ms(KEEP_MS), old));
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.images.front().filter(|_| self.freeing.is_none()).map(|(due, _)| *due)
    }

    pub(super) fn awaits(&self, id: EffectId) -> bool {
        self.freeing == Some(id)
    }

    /// Every shard has applied the version `applied`.
    pub(super) fn advance(&mut self, applied: u64, cx: &mut Context<'_>) {
        if self.next_deadline().is_none_or(|due| due > cx.now.instant) {
            return;
        }
        let (_, image) = self.images.pop_front().expect("an image is due");
        if image.version() < applied {
            let id = *self.freeing.insert(cx.next_effect());
            cx.fx.jobs.push(RunJob { id, job: Job::Free(image) });
        } else {
            self.images.push_front((cx.now.instant.plus_ms(KEEP_MS), image));
        }
    }

    pub(super) fn on_freed(&mut self) {
        self.freeing = None;
    }
}
