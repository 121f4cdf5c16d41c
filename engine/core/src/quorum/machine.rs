//! One voter's controller.

use std::sync::Arc;

use crate::id::{Instant, Now};
use crate::metadata::Image;
use crate::quorum::io::{Effect, Event};
use crate::quorum::settings::ControllerSettings;
use crate::quorum::voters::Voter;

/// The state of one controller, active or standby.
#[derive(Debug)]
pub struct QuorumController {}

impl QuorumController {
    /// A controller without metadata and without a leader. `incarnation` is random.
    #[must_use]
    pub fn new(own: Voter, incarnation: [u8; 16], settings: ControllerSettings) -> Self {
        QuorumController {}
    }

    /// Takes one event. Sessions expire only at [`Event::Timer`], so the driver delivers the
    /// requests that have arrived before it.
    pub fn step(&mut self, now: Now, event: Event, effects: &mut Vec<Effect>) {
        unimplemented!()
    }

    /// When [`Event::Timer`] is due.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        unimplemented!()
    }

    /// The committed metadata.
    #[must_use]
    pub fn image(&self) -> &Arc<Image> {
        unimplemented!()
    }
}
