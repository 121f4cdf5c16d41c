//! Asks the controller for the feature level of the history, and says why the cluster lacks it.

use corelog_base::id::EffectId;
use corelog_metadata::metadata::image::RegisteredBroker;
use corelog_metadata::settings::cluster::{HISTORY_LEVEL, reads_history, supports, was_lowered};
use corelog_metadata::tiered;

use super::context::{Context, Output, Task};
use super::problem::Problem;

const TICKS_APART: u64 = 10;

#[derive(Debug, Default)]
pub(super) struct Level {
    task: Task<()>,
    /// The controller's last refusal. That of an earlier release accepts, and changes nothing.
    refusal: Option<String>,
}

fn is_new(broker: &RegisteredBroker) -> bool {
    supports(&broker.features, HISTORY_LEVEL)
}

impl Level {
    /// Only the lowest broker that can report it does, since the keeper may be an old one.
    pub(super) fn problem(&self, cx: &Context) -> Option<Problem> {
        let wants_history = cx.has_backups() && cx.settings.keep_ms > 0;
        if !wants_history || reads_history(&cx.image) {
            return None;
        }
        let mut able = cx.image.brokers().filter(|one| !one.is_fenced && is_new(one));
        able.next().filter(|lowest| lowest.id == cx.settings.broker)?;
        Some(match cx.image.brokers().find(|one| !is_new(one)) {
            _ if was_lowered(&cx.image) => Problem::Lowered,
            Some(old) => Problem::NoHistory(format!("broker {} runs an earlier release", old.id.0)),
            None => {
                let unknown = || "not every controller is known to run this release".to_owned();
                Problem::NoHistory(self.refusal.clone().unwrap_or_else(unknown))
            }
        })
    }

    pub(super) fn poll(&mut self, cx: &mut Context) {
        let is_wanted = !reads_history(&cx.image) && !was_lowered(&cx.image);
        if is_wanted && self.task.is_ready(cx) && cx.is_keeper() && cx.image.brokers().all(is_new) {
            let request = vec![(tiered::RAISE_LEVEL.to_owned(), None)];
            self.task.wait(cx.request(|id| Output::Configure(id, request)), ());
        }
    }

    pub(super) fn on_configured(
        &mut self,
        id: EffectId,
        result: &Result<(), String>,
        cx: &Context,
    ) {
        if self.task.take(id).is_some() {
            self.refusal = result.clone().err();
            self.task.pause(cx.after(cx.settings.settle_ms * TICKS_APART));
        }
    }
}
