//! Decides which command gets a thread.
//!
//! Each kind of work has a lane of its own, so that streams and long changes cannot starve the
//! commands that fill a page. Within a lane a user may hold up to twice as many threads as are
//! free, which always leaves some for the next user.

use std::collections::HashMap;
use std::sync::Arc;

use crate::commands::Effect;
use crate::limits::{
    CHANGING_THREADS, PARSING_THREADS, READING_THREADS, RECORD_THREADS, RENEWAL_THREADS,
    SIGN_ON_THREADS,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Lane {
    /// The effect is not known yet.
    Parsing,
    Running(Effect),
    /// Requests to the OpenID provider for visitors. Each address counts as a user.
    SignOn,
    /// Those that renew a session.
    Renewal,
}

impl Lane {
    fn threads(self) -> usize {
        match self {
            Lane::Parsing => PARSING_THREADS,
            Lane::Running(Effect::Reads) => READING_THREADS,
            Lane::Running(Effect::ReadsRecords) => RECORD_THREADS,
            Lane::Running(Effect::Changes) => CHANGING_THREADS,
            Lane::SignOn => SIGN_ON_THREADS,
            Lane::Renewal => RENEWAL_THREADS,
        }
    }
}

/// The threads that each user holds in each lane.
#[derive(Default)]
pub(crate) struct Slots(HashMap<(Lane, Arc<str>), usize>);

impl Slots {
    /// Takes a thread for the user, if the user may have one now.
    pub(crate) fn take(&mut self, lane: Lane, principal: &Arc<str>) -> bool {
        let in_lane = self.0.iter().filter(|((of, _), _)| *of == lane);
        let free = lane.threads() - in_lane.map(|(_, held)| held).sum::<usize>();
        let key = (lane, principal.clone());
        let is_granted = self.0.get(&key).copied().unwrap_or(0) < 2 * free;
        if is_granted {
            *self.0.entry(key).or_default() += 1;
        }
        is_granted
    }

    pub(crate) fn release(&mut self, lane: Lane, principal: &Arc<str>) {
        let key = (lane, principal.clone());
        let held = self.0.get_mut(&key).expect("only a taken thread is released");
        *held -= 1;
        if *held == 0 {
            self.0.remove(&key);
        }
    }

    /// The threads in all lanes.
    pub(crate) fn taken(&self) -> usize {
        self.0.values().sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_user_nor_a_lane_starves_another() {
        let (records, reads) = (Lane::Running(Effect::ReadsRecords), Lane::Running(Effect::Reads));
        let (mut slots, mut held) = (Slots::default(), Vec::new());
        for (lane, user, expected) in [
            (records, "a", 32),
            (records, "b", 11),
            (records, "c", 4),
            (records, "d", 1),
            (records, "e", 0),
            (reads, "a", 64),
            (Lane::Running(Effect::Changes), "a", 16),
            (Lane::Parsing, "a", 4),
        ] {
            let (user, before) = (Arc::from(user), held.len());
            while slots.take(lane, &user) {
                held.push((lane, user.clone()));
            }
            assert_eq!(held.len() - before, expected, "{lane:?} {user}");
        }
        assert_eq!(slots.taken(), held.len());
        held.iter().for_each(|(lane, user)| slots.release(*lane, user));
        assert!(slots.0.is_empty());
    }
}
