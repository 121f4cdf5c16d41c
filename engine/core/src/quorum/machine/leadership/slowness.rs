//! Commits and reports the verdicts about slow brokers.

use super::Leadership;
use crate::autopilot::history::Source;
use crate::quorum::machine::node::Context;
use crate::quorum::notice::{ControllerNotice, Severity};

impl Leadership {
    /// Runs with the heartbeats, which bring all news, so it needs no timer.
    pub(super) fn review_slowness(&mut self, cx: &mut Context<'_>) {
        if !self.has_room() {
            return;
        }
        let Some(ruling) = cx.node.judge.review(self.pipeline.image(), cx.now) else { return };
        for text in ruling.warnings {
            cx.notice(ControllerNotice::Slowness(Severity::Warning, text));
        }
        let action = ruling.action.and_then(|line| {
            self.write(cx, |draft| {
                ruling.records.into_iter().for_each(|record| draft.write(record));
                let is_return = draft.image().sidelined().is_none();
                let severity = if is_return { Severity::Info } else { Severity::Warning };
                draft.notice(ControllerNotice::Slowness(severity, line.text.clone()));
                line
            })
        });
        let mut lines = cx.node.judge.lines(self.pipeline.image());
        lines.extend(action);
        self.history.update(Source::Slowness, lines);
    }
}
