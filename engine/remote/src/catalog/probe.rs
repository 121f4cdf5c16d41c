//! Tests both kinds of conditional write, once in each run of a broker.

use corelog_base::id::{EffectId, Timestamp};

use super::context::{Context, Task};
use super::problem::Problem;
use crate::keys::PROBES;
use crate::store::{PutMode, Response, StoreError, StoreResult, Version};

const LIFETIME_MS: i64 = 86_400_000;

#[derive(Clone, Copy, Debug, Default)]
enum Step {
    #[default]
    Create,
    CreateAgain,
    Update,
    UpdateAgain,
    Passed,
}

#[derive(Debug, Default)]
pub(super) struct Probe {
    task: Task<()>,
    step: Step,
    /// New for each attempt, so that a late request of an earlier attempt changes no verdict.
    key: String,
    created: Version,
    /// After a failure the writes are a tick apart: GCS allows one a second for each object.
    is_paced: bool,
}

impl Probe {
    pub(super) fn has_passed(&self) -> bool {
        matches!(self.step, Step::Passed)
    }

    pub(super) fn problem(&self) -> Option<Problem> {
        self.task.problem()
    }

    pub(super) fn poll(&mut self, cx: &mut Context) {
        let mode = match self.step {
            _ if !self.task.is_ready(cx) => return,
            Step::Passed => return,
            Step::Create => {
                self.key = new_key(cx);
                PutMode::Create
            }
            Step::CreateAgain => PutMode::Create,
            Step::Update | Step::UpdateAgain => PutMode::Update(self.created.clone()),
        };
        self.task.wait(cx.put(self.key.clone(), vec![self.step as u8].into(), mode), ());
    }

    pub(super) fn on_stored(&mut self, id: EffectId, result: &StoreResult, cx: &mut Context) {
        let Some(()) = self.task.take(id) else { return };
        if self.is_paced {
            self.task.pause(cx.after(cx.settings.settle_ms));
        }
        self.step = match (self.step, result) {
            (Step::Create, Ok(Response::Written(version))) => {
                self.created = version.clone();
                Step::CreateAgain
            }
            (Step::CreateAgain, Err(StoreError::Conflict)) => Step::Update,
            (Step::Update, Ok(_)) => Step::UpdateAgain,
            (Step::UpdateAgain, Err(StoreError::Conflict)) => {
                self.task.succeed();
                Step::Passed
            }
            (_, Ok(_)) => {
                self.task.fail(Problem::IgnoresConditions, cx);
                Step::Create
            }
            (step, Err(_)) => {
                self.is_paced |= !matches!(step, Step::Create);
                self.task.fail(Problem::of(result), cx);
                Step::Create
            }
        };
        if matches!(self.step, Step::Create | Step::Passed) {
            // If this fails, the sweeper deletes the object.
            cx.delete(vec![std::mem::take(&mut self.key)]);
        }
    }
}

/// A key or folder that no other probe has.
pub(super) fn new_key(cx: &Context) -> String {
    format!("{PROBES}/{}-{:016x}", cx.now.wall.0, cx.nonce())
}

/// Whether this key is that of a probe which has ended long ago.
pub(super) fn is_abandoned(key: &str, now: Timestamp) -> bool {
    let began = key.split(['/', '-']).nth(1).and_then(|ms| ms.parse().ok());
    began.is_some_and(|began| now.ms_since(Timestamp(began)) >= LIFETIME_MS)
}
