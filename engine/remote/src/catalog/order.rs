//! Tests that the store lists keys in order, once in each run of a broker. Sweeps and restores
//! continue a listing after its last key, and would miss objects otherwise.

use corelog_base::id::EffectId;

use super::context::{Context, Output, Task};
use super::probe::new_key;
use super::problem::Problem;
use crate::store::{Operation, Outage, PutMode, Response, StoreError, StoreResult};

/// The names of the objects, in the order of their writes.
const NAMES: [u8; 8] = [4, 1, 6, 0, 3, 7, 2, 5];

#[derive(Debug, Default)]
pub(super) struct OrderProbe {
    /// Empty before the first write.
    folder: String,
    /// For each of [`NAMES`], its write and whether that has succeeded.
    writes: [(Task<()>, bool); NAMES.len()],
    listing: Task<()>,
    /// Final, since an unordered store would pass some later attempt by chance.
    is_ordered: Option<bool>,
}

impl OrderProbe {
    pub(super) fn has_passed(&self) -> bool {
        self.is_ordered == Some(true)
    }

    pub(super) fn problem(&self) -> Option<Problem> {
        match self.is_ordered {
            Some(true) => None,
            Some(false) => Some(outage(Outage::Unordered, "it does not list its keys in order")),
            None => {
                self.listing.problem().or_else(|| self.writes.iter().find_map(|it| it.0.problem()))
            }
        }
    }

    pub(super) fn poll(&mut self, cx: &mut Context) {
        if self.is_ordered.is_some() {
            return;
        }
        if self.folder.is_empty() {
            self.folder = new_key(cx);
        }
        if !self.listing.is_ready(cx) {
            return;
        }
        for (name, (task, is_written)) in NAMES.into_iter().zip(&mut self.writes) {
            if !*is_written && task.is_ready(cx) {
                task.wait(cx.put(key(&self.folder, name), vec![name].into(), PutMode::Create), ());
            }
        }
        if self.writes.iter().all(|(_, is_written)| *is_written) {
            let (folder, after) = (self.folder.clone(), Some(key(&self.folder, 0)));
            let list = Operation::List { folder, after, limit: NAMES.len() };
            self.listing.wait(cx.request(|id| Output::Store(id, list)), ());
        }
    }

    pub(super) fn on_stored(&mut self, id: EffectId, result: &StoreResult, cx: &mut Context) {
        for (task, is_written) in &mut self.writes {
            match (task.take(id), result) {
                (None, _) => {}
                // An earlier attempt has created the object.
                (_, Ok(_) | Err(StoreError::Conflict)) => {
                    task.succeed();
                    *is_written = true;
                }
                _ => task.fail(Problem::of(result), cx),
            }
        }
        let Some(()) = self.listing.take(id) else { return };
        let all = Vec::from_iter((0..NAMES.len() as u8).map(|name| key(&self.folder, name)));
        self.is_ordered = Some(match result {
            Ok(Response::Objects(listed)) if listed.len() + 1 < all.len() => {
                self.writes = Default::default();
                let why = "a listing lacks objects that were written before it";
                return self.listing.fail(outage(Outage::Unreachable, why), cx);
            }
            Ok(Response::Objects(listed)) => listed.iter().map(|(key, _)| key).eq(&all[1..]),
            Err(StoreError::Unavailable(Outage::Unordered, _)) => false,
            _ => return self.listing.fail(Problem::of(result), cx),
        });
        // If this fails, the sweeper deletes the objects.
        cx.delete(all);
    }
}

fn key(folder: &str, name: u8) -> String {
    format!("{folder}/{name}")
}

fn outage(kind: Outage, why: &str) -> Problem {
    Problem::Store(StoreError::Unavailable(kind, why.into()))
}
