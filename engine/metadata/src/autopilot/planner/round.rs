//! The facts of one round that all parts of the planner share, and its growing result.

use crate::autopilot::history::{Line, Stance};
use crate::autopilot::round::{Decision, Situation};
use crate::autopilot::settings::{Mode, Settings};
use crate::id::{Timestamp, TopicPartition};
use crate::metadata::Image;

/// The rounds of a day, at the default interval.
pub(super) const DAY: u64 = 2880;

/// A condition must hold in so many reports in a row before anything moves.
pub(super) const PERSISTENT: u64 = 6;

/// The moves that get a line each while they are in progress or advised. The others are counted.
pub(super) const EXAMPLES: usize = 10;

#[derive(Clone, Copy, Debug)]
pub(super) struct Round<'a> {
    pub(super) situation: &'a Situation,
    pub(super) image: &'a Image,
    pub(super) settings: Settings,
    /// Counted from this planner's first.
    pub(super) number: u64,
}

impl Round<'_> {
    pub(super) fn acts(&self) -> bool {
        self.settings.mode == Mode::On
    }

    pub(super) fn wall(&self) -> Timestamp {
        self.situation.now.wall
    }

    /// The rounds since a time. Another controller's clock may have been ahead.
    pub(super) fn age(&self, at: Timestamp) -> u64 {
        self.wall().ms_since(at).unsigned_abs() / self.settings.interval_ms
    }

    pub(super) fn line(&self, stance: Stance, kind: &'static str, text: String) -> Line {
        Line { at: self.wall(), stance, kind, text }
    }

    pub(super) fn decline(&self, out: &mut Decision, kind: &'static str, text: String) {
        out.lines.push(self.line(Stance::Declines, kind, text));
    }

    /// A partition as Kafka's tools name it.
    pub(super) fn name(&self, id: TopicPartition) -> String {
        match self.image.topic_by_id(id.topic) {
            Some(topic) => format!("{}-{}", topic.name, id.index.0),
            None => format!("{id:?}"),
        }
    }
}
