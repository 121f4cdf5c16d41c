//! The secrets of a login that has begun: its state, its nonce and its PKCE verifier.
//!
//! All three are derived from a ticket in the browser's cookie and a key of this process. So a
//! login that is never finished takes no memory here, and no flood of them can push out another.

use std::time::Instant;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use corelog_security::secret::Secret;
use ring::hmac;
use ring::rand::SystemRandom;

use crate::limits::SIGN_ON_TIME;

/// One login of one browser.
pub(super) struct Attempt {
    pub(super) state: Secret,
    pub(super) nonce: Secret,
    pub(super) verifier: Secret,
    /// The page to which the provider sends the browser back.
    pub(super) redirect_url: String,
}

/// Makes and recognizes attempts.
pub(super) struct Attempts {
    key: hmac::Key,
    started: Instant,
}

impl Attempts {
    pub(super) fn new(now: Instant) -> Attempts {
        let key = hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new());
        Attempts { key: key.expect("the kernel has entropy"), started: now }
    }

    /// A new attempt of the page at `origin`, and the ticket for its cookie.
    pub(super) fn begin(&self, origin: &str, random: &str, now: Instant) -> (Attempt, String) {
        let ticket = format!("{}.{random}", (now - self.started).as_secs());
        (self.derive(origin, &ticket), ticket)
    }

    /// The attempt of a ticket, if it has this state and is not too old.
    pub(super) fn resume(
        &self,
        origin: &str,
        ticket: &str,
        state: &str,
        now: Instant,
    ) -> Option<Attempt> {
        let begun = ticket.split_once('.')?.0.parse().ok()?;
        let age = (now - self.started).as_secs().checked_sub(begun)?;
        let attempt = self.derive(origin, ticket);
        (age < SIGN_ON_TIME.as_secs() && attempt.state == state.into()).then_some(attempt)
    }

    fn derive(&self, origin: &str, ticket: &str) -> Attempt {
        // No header has a line break.
        let [state, nonce, verifier] = ["state", "nonce", "verifier"].map(|purpose| {
            let tag = hmac::sign(&self.key, format!("{purpose}\n{origin}\n{ticket}").as_bytes());
            Secret::from(URL_SAFE_NO_PAD.encode(tag))
        });
        Attempt { state, nonce, verifier, redirect_url: format!("{origin}/login/callback") }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_its_own_browser_resumes_an_attempt_and_only_for_a_time() {
        let (start, origin) = (Instant::now(), "https://a");
        let (attempts, at) = (Attempts::new(start), |seconds| start + Duration::from_secs(seconds));
        let (begun, ticket) = attempts.begin(origin, "x", at(5));
        assert!(
            begun.state != begun.nonce && ![&begun.state, &begun.nonce].contains(&&begun.verifier)
        );
        let (state, end) = (begun.state.expose(), 5 + SIGN_ON_TIME.as_secs());
        for (origin, ticket, state, seconds, expected) in [
            (origin, &*ticket, state, end - 1, true),
            (origin, &ticket, state, end, false),
            (origin, "6.x", state, end, false),
            (origin, "5.y", state, 6, false),
            (origin, "", state, 6, false),
            (origin, &ticket, "", 6, false),
            ("https://b", &ticket, state, 6, false),
        ] {
            let found = attempts.resume(origin, ticket, state, at(seconds));
            let is_same = found.map(|it| it.verifier == begun.verifier);
            assert_eq!(is_same, expected.then_some(true), "{origin} {ticket} {seconds}");
        }
        assert!(Attempts::new(start).resume(origin, &ticket, state, at(6)).is_none());
    }
}
