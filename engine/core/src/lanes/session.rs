//! The follower's side of a fetch session (KIP-227).

use crate::io::peer::{PeerError, PeerFailure};

/// The session fields of the next request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Session {
    /// 0 for none.
    pub(super) id: i32,
    /// 0 for a full request, which closes the session `id` and asks for a new one.
    pub(super) epoch: i32,
}

impl Session {
    /// The epoch of a request that only closes its session.
    pub(super) const CLOSING: i32 = -1;

    /// Whether the next request must name all partitions.
    pub(super) fn is_full(self) -> bool {
        self.epoch == 0
    }

    /// The session after a response with this id. A leader may grant none, and may end one.
    pub(super) fn after_response(self, id: i32) -> Session {
        match id {
            0 => Session::default(),
            _ if self.is_full() => Session { id, epoch: 1 },
            _ if id == self.id => Session { id, epoch: self.epoch.checked_add(1).unwrap_or(1) },
            _ => Session { id: self.id, epoch: 0 },
        }
    }

    /// The session after a failed request, which the leader may have executed.
    pub(super) fn after_failure(self, failure: &PeerFailure) -> Session {
        match failure {
            PeerFailure::Refused(PeerError::FetchSessionIdNotFound) => Session::default(),
            _ => Session { id: self.id, epoch: 0 },
        }
    }
}

/// Whether a failure is part of the session protocol, and no sign of trouble.
pub(super) fn is_session_error(failure: &PeerFailure) -> bool {
    matches!(
        failure,
        PeerFailure::Refused(
            PeerError::FetchSessionIdNotFound
                | PeerError::InvalidFetchSessionEpoch
                | PeerError::FetchSessionTopicIdError
        )
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_follows_the_leaders_responses() {
        let refused = |error| Err(PeerFailure::Refused(error));
        let rows = [
            ("granted", (0, 0), Ok(7), (7, 1)),
            ("not granted", (0, 0), Ok(0), (0, 0)),
            ("replaced", (7, 0), Ok(8), (8, 1)),
            ("continued", (7, 1), Ok(7), (7, 2)),
            ("wrapped", (7, i32::MAX), Ok(7), (7, 1)),
            ("ended", (7, 3), Ok(0), (0, 0)),
            ("another id", (7, 3), Ok(8), (7, 0)),
            ("evicted", (7, 3), refused(PeerError::FetchSessionIdNotFound), (0, 0)),
            ("wrong epoch", (7, 3), refused(PeerError::InvalidFetchSessionEpoch), (7, 0)),
            ("lost response", (7, 3), Err(PeerFailure::TimedOut), (7, 0)),
        ];
        for (name, (id, epoch), result, expected) in rows {
            let next = match result {
                Ok(granted) => Session { id, epoch }.after_response(granted),
                Err(failure) => Session { id, epoch }.after_failure(&failure),
            };
            assert_eq!((next.id, next.epoch), expected, "{name}");
        }
    }
}
