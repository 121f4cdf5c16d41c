//! The state of a node on its way from its start to voting.

use corelog_core::id::Instant;
use corelog_core::quorum::forming::RestartCheck;

/// The restrictions of a node that may have lost votes or entries.
#[derive(Default)]
pub(super) struct Restart {
    /// `None` once the node's log has reached the floor.
    pub(super) check: Option<RestartCheck>,
    /// The shortest log that the node elects; `None` while it takes no part at all.
    pub(super) floor: Option<(u64, u64)>,
    pub(super) has_logged_wait: bool,
    pub(super) has_logged_timeout: bool,
}

impl Restart {
    /// Whether the node responds to leaders and candidates.
    pub(super) fn takes_part(&self) -> bool {
        self.floor.is_some()
    }

    pub(super) fn may_campaign(&self) -> bool {
        self.takes_part() && self.check.is_none()
    }

    pub(super) fn reset_wait(&mut self) {
        self.check.iter_mut().for_each(RestartCheck::reset_wait);
    }
}

/// A node's attempts to become a voter.
#[derive(Default)]
pub(super) struct Rejoin {
    /// Whether the node asks for the vacancy of the last verdict; `None` without one.
    pub(super) is_wanted: Option<bool>,
    pub(super) is_asking: bool,
    pub(super) next_warning: Option<Instant>,
}
