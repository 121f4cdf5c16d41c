//! Which sessions are open, and when each ends.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use corelog_security::secret::Secret;

use crate::limits::{SESSIONS, SESSIONS_PER_USER};
use crate::sso::Grant;

/// The proof of a login. It is checked again while it is in use.
#[derive(Clone)]
pub(crate) enum Credentials {
    /// A password or a token, as an `Authorization` header.
    Header(Arc<Secret>),
    /// The tokens of a single sign-on.
    Grant(Arc<Grant>),
}

/// A user's login in one browser.
#[derive(Clone)]
pub(crate) struct Session {
    pub(crate) principal: Arc<str>,
    pub(crate) credentials: Credentials,
    opened: Instant,
    used: Instant,
}

/// When a session ends.
#[derive(Clone, Copy)]
pub(crate) struct Expiry {
    pub(crate) idle: Duration,
    pub(crate) lifetime: Duration,
}

impl Expiry {
    fn has_ended(self, session: &Session, now: Instant) -> bool {
        now - session.used >= self.idle || now - session.opened >= self.lifetime
    }
}

/// The sessions by their ids.
pub(crate) struct Sessions {
    expiry: Expiry,
    open: HashMap<String, Session>,
}

impl Sessions {
    pub(crate) fn new(expiry: Expiry) -> Sessions {
        Sessions { expiry, open: HashMap::new() }
    }

    /// Opens a session. Returns the user of the session that a limit has ended to make room.
    pub(crate) fn open(
        &mut self,
        id: String,
        principal: Arc<str>,
        credentials: Credentials,
        now: Instant,
    ) -> Option<Arc<str>> {
        self.expire(now);
        let evicted = self.victim(&principal).and_then(|id| self.open.remove(&id));
        let session = Session { principal, credentials, opened: now, used: now };
        assert!(self.open.insert(id, session).is_none(), "ids are random");
        evicted.map(|session| session.principal)
    }

    /// The least recently used session: of this user at the user's limit, and at the limit of all
    /// of the user who has most.
    fn victim(&self, principal: &str) -> Option<String> {
        let mut counts: HashMap<&str, usize> = HashMap::new();
        for session in self.open.values() {
            *counts.entry(&session.principal).or_default() += 1;
        }
        let has_most = counts.get(principal).is_some_and(|count| *count >= SESSIONS_PER_USER);
        let is_full = self.open.len() >= SESSIONS;
        let candidates = self.open.iter().filter(|(_, session)| match has_most {
            true => *session.principal == *principal,
            false => is_full,
        });
        let oldest = candidates.min_by_key(|(_, one)| (Reverse(counts[&*one.principal]), one.used));
        oldest.map(|(id, _)| id.clone())
    }

    /// The session, unless it has ended. With `renews` its idle time starts anew.
    pub(crate) fn find(&mut self, id: &str, renews: bool, now: Instant) -> Option<Session> {
        let expiry = self.expiry;
        let session = self.open.get_mut(id).filter(|one| !expiry.has_ended(one, now))?;
        if renews {
            session.used = session.used.max(now);
        }
        Some(session.clone())
    }

    pub(crate) fn close(&mut self, id: &str) -> Option<Session> {
        self.open.remove(id)
    }

    /// Forgets the sessions that have ended, with their credentials.
    pub(crate) fn expire(&mut self, now: Instant) {
        let expiry = self.expiry;
        self.open.retain(|_, session| !expiry.has_ended(session, now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn open(sessions: &mut Sessions, user: &str, number: usize, now: Instant) -> Option<Arc<str>> {
        sessions.open(
            format!("{user}.{number}"),
            user.into(),
            Credentials::Header(Arc::default()),
            now,
        )
    }

    #[test]
    fn a_session_ends_when_idle_or_old() {
        // The seconds of requests, whether those renew, and whether the last finds the session.
        let table: [(&[u32], bool, bool); 5] = [
            (&[9], false, true),
            (&[9, 10], false, false),
            (&[9, 18, 24], true, true),
            (&[9, 18, 25], true, false),
            (&[10, 11], true, false),
        ];
        for (seconds, renews, expected) in table {
            let mut sessions = Sessions::new(Expiry { idle: 10 * SECOND, lifetime: 25 * SECOND });
            let start = Instant::now();
            open(&mut sessions, "a", 0, start);
            let find = |at: &u32| sessions.find("a.0", renews, start + *at * SECOND).is_some();
            assert_eq!(Vec::from_iter(seconds.iter().map(find)).pop(), Some(expected));
            sessions.expire(start + 25 * SECOND);
            assert!(sessions.open.is_empty(), "{seconds:?}");
        }
    }

    #[test]
    fn a_limit_ends_a_session_of_the_user_who_has_most() {
        let mut sessions = Sessions::new(Expiry { idle: Duration::MAX, lifetime: Duration::MAX });
        let start = Instant::now();
        let at = |number: usize| start + Duration::from_secs(number as u64);
        open(&mut sessions, "early", 0, at(0));
        for number in 0..SESSIONS_PER_USER {
            assert_eq!(open(&mut sessions, "many", number, at(number + 1)), None);
        }
        sessions.find("many.0", true, at(100));
        assert_eq!(open(&mut sessions, "many", 100, at(101)).as_deref(), Some("many"));
        let is_open = ["many.0", "many.1"].map(|id| sessions.find(id, false, at(101)).is_some());
        assert_eq!(is_open, [true, false]);
        for number in sessions.open.len()..SESSIONS {
            assert_eq!(open(&mut sessions, &number.to_string(), 0, at(102)), None);
        }
        assert_eq!(open(&mut sessions, "late", 0, at(103)).as_deref(), Some("many"));
        assert_eq!(sessions.open.len(), SESSIONS);
    }
}
