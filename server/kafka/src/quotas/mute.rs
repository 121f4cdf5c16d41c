//! Until when a connection is muted: for its quotas, and by the compaction throttle.

use corelog_core::id::Instant;

/// The ends of both mutes of a connection. The default is no mute.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Mute {
    for_quotas: Option<Instant>,
    /// No change of the quotas shortens this mute.
    fixed: Option<Instant>,
}

impl Mute {
    pub(super) fn until(self) -> Option<Instant> {
        self.for_quotas.max(self.fixed)
    }

    /// Extends the mute for an overdrawn quota.
    pub(super) fn with_debt(self, until: Instant) -> Mute {
        Mute { for_quotas: self.for_quotas.max(Some(until)), ..self }
    }

    /// Extends the mute that is independent of quotas.
    pub(super) fn with_fixed(self, until: Instant) -> Mute {
        Mute { fixed: self.fixed.max(Some(until)), ..self }
    }

    /// Ends the mute for quotas no later than the debt of the current quotas, if there are any.
    pub(super) fn with_new_quotas(self, debt_ends: Option<Instant>) -> Mute {
        Mute { for_quotas: self.for_quotas.min(debt_ends), ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_of_metadata_shortens_only_the_mute_for_quotas() {
        // The ends of the fixed mute, of the debt before and after the change, and of the mute.
        for (name, fixed, before, after, expected) in [
            ("compaction without quotas", Some(5), None, None, Some(5)),
            ("compaction within a quota", Some(5), None, Some(0), Some(5)),
            ("compaction and a removed quota", Some(5), Some(9), None, Some(5)),
            ("compaction and a raised quota", Some(5), Some(9), Some(7), Some(7)),
            ("a removed quota", None, Some(9), None, None),
            ("a lowered quota", None, Some(9), Some(20), Some(9)),
            ("a new quota", None, None, Some(20), None),
        ] {
            let mut mute = Mute::default();
            mute = fixed.map_or(mute, |until| mute.with_fixed(Instant(until)));
            mute = before.map_or(mute, |until| mute.with_debt(Instant(until)));
            assert_eq!(mute.until(), fixed.max(before).map(Instant), "{name}");
            mute = mute.with_new_quotas(after.map(Instant));
            assert_eq!(mute.until(), expected.map(Instant), "{name}");
        }
    }
}
