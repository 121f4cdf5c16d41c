//! What a member of a classic group does next, decided from the coordinator's error codes.

use corelog_wire::error_code::ErrorCode;
use corelog_wire::text::Str;

/// A member's id and generation, which its commits name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Generation {
    /// Empty until the coordinator has given one.
    pub member_id: Str,
    /// -1 outside a group.
    pub number: i32,
}

impl Default for Generation {
    fn default() -> Generation {
        Generation { member_id: Str::default(), number: -1 }
    }
}

/// What follows from a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Send the next request.
    Proceed,
    /// Start again after a pause.
    Retry,
    /// Give up the partitions in good order, and join.
    Revoke,
    /// Other members may own the partitions already.
    Lose,
    /// The coordinator refuses this member.
    Fail(ErrorCode),
}

/// The state of a member.
#[derive(Debug, Default)]
pub(super) struct Machine {
    generation: Generation,
    is_stable: bool,
    /// The generation of the last assignment, unless that assignment was lost.
    assigned_in: Option<i32>,
}

impl Machine {
    pub(super) fn generation(&self) -> &Generation {
        &self.generation
    }

    /// Whether the next request is a heartbeat and not a join.
    pub(super) fn is_stable(&self) -> bool {
        self.is_stable
    }

    /// The subscription or the topics have changed.
    pub(super) fn rejoin(&mut self) {
        self.is_stable = false;
    }

    /// No heartbeat was answered for a whole session.
    pub(super) fn expire(&mut self) {
        (self.is_stable, self.assigned_in) = (false, None);
    }

    pub(super) fn joined(&mut self, code: ErrorCode, member_id: &str, number: i32) -> Verdict {
        match code {
            ErrorCode::None => {
                self.generation = Generation { member_id: member_id.into(), number };
                Verdict::Proceed
            }
            ErrorCode::MemberIdRequired => {
                self.generation = Generation { member_id: member_id.into(), number: -1 };
                Verdict::Proceed
            }
            code => self.refused(code),
        }
    }

    /// `Ok` says whether this generation directly follows that of the last assignment. Then no
    /// other member has owned a partition that both assignments have.
    pub(super) fn synced(&mut self, code: ErrorCode) -> Result<bool, Verdict> {
        if code != ErrorCode::None {
            return Err(self.refused(code));
        }
        self.is_stable = true;
        let number = self.generation.number;
        let before = self.assigned_in.replace(number);
        Ok(before.is_some_and(|before| before == number || before.checked_add(1) == Some(number)))
    }

    pub(super) fn heartbeat_answered(&mut self, code: ErrorCode) -> Verdict {
        match code {
            ErrorCode::None => Verdict::Proceed,
            ErrorCode::RebalanceInProgress => {
                self.rejoin();
                Verdict::Revoke
            }
            code => self.refused(code),
        }
    }

    fn refused(&mut self, code: ErrorCode) -> Verdict {
        if code.retriable() || code == ErrorCode::RebalanceInProgress {
            return Verdict::Retry;
        }
        self.expire();
        match code {
            ErrorCode::UnknownMemberId => {
                self.generation = Generation::default();
                Verdict::Lose
            }
            ErrorCode::IllegalGeneration => Verdict::Lose,
            code => Verdict::Fail(code),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stable_in(number: i32) -> Machine {
        let mut machine = Machine::default();
        assert_eq!(machine.joined(ErrorCode::MemberIdRequired, "m", -1), Verdict::Proceed);
        assert_eq!(&*machine.generation().member_id, "m");
        assert_eq!(machine.joined(ErrorCode::None, "m", number), Verdict::Proceed);
        assert_eq!(machine.synced(ErrorCode::None), Ok(false));
        machine
    }

    #[test]
    fn the_code_of_a_heartbeat_decides_what_is_kept() {
        let denied = ErrorCode::GroupAuthorizationFailed;
        for (code, verdict, is_stable, member_id) in [
            (ErrorCode::None, Verdict::Proceed, true, "m"),
            (ErrorCode::NotCoordinator, Verdict::Retry, true, "m"),
            (ErrorCode::RebalanceInProgress, Verdict::Revoke, false, "m"),
            (ErrorCode::IllegalGeneration, Verdict::Lose, false, "m"),
            (ErrorCode::UnknownMemberId, Verdict::Lose, false, ""),
            (denied, Verdict::Fail(denied), false, "m"),
        ] {
            let mut machine = stable_in(4);
            assert_eq!(machine.heartbeat_answered(code), verdict);
            let state = (machine.is_stable(), &*machine.generation().member_id);
            assert_eq!(state, (is_stable, member_id), "{code}");
        }
    }

    #[test]
    fn positions_survive_only_into_the_next_generation() {
        for (code, next, is_continuous) in [
            (ErrorCode::RebalanceInProgress, 5, true),
            (ErrorCode::RebalanceInProgress, 6, false),
            (ErrorCode::UnknownMemberId, 5, false),
        ] {
            let mut machine = stable_in(4);
            machine.heartbeat_answered(code);
            machine.joined(ErrorCode::None, "m", next);
            assert_eq!(machine.synced(ErrorCode::None), Ok(is_continuous), "{code} {next}");
        }
    }

    #[test]
    fn a_sync_that_meets_a_rebalance_joins_again() {
        let mut machine = Machine::default();
        machine.joined(ErrorCode::None, "m", 1);
        assert_eq!(machine.synced(ErrorCode::RebalanceInProgress), Err(Verdict::Retry));
        assert!(!machine.is_stable());
    }
}
