//! Puts a node's view of the autopilot into a response.

use corelog_core::autopilot::history::Line;
use corelog_core::autopilot::settings::Settings;
use corelog_core::io::report::AutopilotFacts;
use corelog_core::metadata::Image;
use corelog_metrics::activity::signed;
use corelog_wire::messages::autopilot::{AutopilotLine, AutopilotState};

pub(crate) fn state<'a>(
    settings: Settings,
    lines: impl Iterator<Item = &'a Line>,
) -> AutopilotState {
    let row = |line: &Line| AutopilotLine {
        time_ms: line.at.0,
        stance: line.stance.name().into(),
        kind: line.kind.into(),
        text: line.text.clone().into(),
    };
    AutopilotState {
        mode: settings.mode.name().into(),
        interval_ms: signed(settings.interval_ms),
        lines: lines.map(row).collect(),
        ..AutopilotState::default()
    }
}

pub(crate) fn of_broker(image: &Image, facts: &AutopilotFacts, is_alone: bool) -> AutopilotState {
    AutopilotState {
        is_single_node: is_alone,
        sidelined_broker: image.sidelined().map_or(-1, |id| id.0),
        report: facts.report.as_ref().map(|(report, _)| report.encode()),
        report_age_ms: facts.report.as_ref().map_or(0, |(_, age)| signed(*age)),
        ..state(Settings::of(image), facts.history.lines())
    }
}
