//! Decides how long a provider's tokens prove a user, and when they are renewed.

use std::time::{Duration, Instant};

use corelog_security::principal::Principal;
use corelog_security::sasl::ProviderError;
use corelog_security::secret::Secret;

use super::client::Tokens;

/// The pause after a renewal that the provider has not answered.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// A token that only the tolerance for clocks lets pass is not renewed for every request.
const SHORTEST: Duration = Duration::from_secs(1);
const LONGEST: Duration = Duration::from_secs(365 * 86_400);

/// What a lease says at one moment.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Valid(Principal),
    /// The ID token has expired, and the running renewal decides.
    Renewing,
    Ended,
}

/// The latest tokens of one login.
pub(super) struct Lease {
    tokens: Tokens,
    renewal: Instant,
    expiry: Instant,
    is_renewing: bool,
}

impl Lease {
    pub(super) fn new(tokens: Tokens, now: Instant) -> Lease {
        let lifetime = tokens.lifetime.clamp(SHORTEST, LONGEST);
        Lease {
            tokens,
            renewal: now + lifetime * 3 / 4,
            expiry: now + lifetime,
            is_renewing: false,
        }
    }

    pub(super) fn verdict(&self, now: Instant) -> Verdict {
        match now < self.expiry {
            true => Verdict::Valid(self.tokens.id.principal.clone()),
            false if self.is_renewing => Verdict::Renewing,
            false => Verdict::Ended,
        }
    }

    /// When the next renewal is due, or else when the ID token expires.
    pub(super) fn next_event(&self) -> Instant {
        match self.tokens.refresh.is_some() && !self.is_renewing {
            true => self.renewal.min(self.expiry),
            false => self.expiry,
        }
    }

    /// The refresh token, if a renewal is due. One runs at a time: a provider may take a second use
    /// of a token for a theft. The caller must report to [`Lease::end_renewal`].
    pub(super) fn begin_renewal(&mut self, now: Instant) -> Option<Secret> {
        let is_due = !self.is_renewing && now >= self.renewal;
        let token = self.tokens.refresh.as_ref().filter(|_| is_due)?.clone();
        self.is_renewing = true;
        Some(token)
    }

    /// Keeps the token for the next renewal, unless the user has logged out.
    pub(super) fn replace_refresh_token(&mut self, token: Secret) {
        if let Some(old) = &mut self.tokens.refresh {
            *old = token;
        }
    }

    /// A refusal ends the lease at once. Without an answer it lasts until its expiry.
    pub(super) fn end_renewal(
        &mut self,
        result: Result<Tokens, ProviderError>,
        now: Instant,
    ) -> Result<(), ProviderError> {
        self.is_renewing = false;
        let old = &self.tokens.id;
        let result = result.and_then(|new| {
            let names = [&new.id, old].map(|id| (&id.subject, id.principal.as_str()));
            let other = || ProviderError::Refused("the new token is another user's".to_owned());
            if names[0] == names[1] { Ok(new) } else { Err(other()) }
        });
        match result {
            // The user has logged out meanwhile.
            Ok(_) if self.tokens.refresh.is_none() => {}
            Ok(mut new) => {
                new.refresh = new.refresh.or(self.tokens.refresh.take());
                *self = Lease::new(new, now);
            }
            Err(error @ ProviderError::Unavailable(_)) => {
                self.renewal = now + RETRY_PAUSE;
                return Err(error);
            }
            Err(error) => {
                (self.tokens.refresh, self.expiry) = (None, now);
                return Err(error);
            }
        }
        Ok(())
    }

    /// Ends the renewals. Returns the provider's URL for a logout with the ID token for it.
    pub(super) fn log_out(&mut self) -> Option<(String, Secret)> {
        self.tokens.refresh = None;
        Some((self.tokens.logout_url.clone()?, self.tokens.encoded.clone()))
    }
}

#[cfg(test)]
mod tests {
    use corelog_security::sasl::IdToken;

    use super::*;

    /// They last 100 s.
    fn tokens(subject: &str, refresh: Option<&str>) -> Tokens {
        let (principal, subject) = (Principal::user("a"), subject.to_owned());
        Tokens {
            id: IdToken { principal, subject, nonce: None, expiry_ms: 0 },
            encoded: Secret::default(),
            refresh: refresh.map(Secret::from),
            lifetime: Duration::from_secs(100),
            logout_url: None,
        }
    }

    #[test]
    fn the_next_event_is_a_renewal_or_the_expiry() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(Lease::new(tokens("1", None), start).next_event(), at(100));
        let mut lease = Lease::new(tokens("1", Some("old")), start);
        assert_eq!(lease.next_event(), at(75));
        for (failure, next) in [(80, 85), (99, 100)] {
            assert!(lease.begin_renewal(at(failure)).is_some());
            assert_eq!(lease.next_event(), at(100));
            _ = lease.end_renewal(Err(ProviderError::Unavailable(String::new())), at(failure));
            assert_eq!(lease.next_event(), at(next));
        }
    }

    #[test]
    fn a_new_refresh_token_outlasts_a_failed_renewal_but_no_logout() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        for (logs_out, next) in [(false, Some("new")), (true, None)] {
            let mut lease = Lease::new(tokens("1", Some("old")), start);
            assert!(lease.begin_renewal(at(75)).is_some());
            if logs_out {
                lease.log_out();
            }
            lease.replace_refresh_token("new".into());
            _ = lease.end_renewal(Err(ProviderError::Unavailable(String::new())), at(80));
            assert_eq!(lease.begin_renewal(at(85)), next.map(Secret::from));
        }
    }

    #[test]
    fn a_renewal_extends_a_lease_or_ends_it() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let (down, refused) = (ProviderError::Unavailable, ProviderError::Refused);
        // The result at 80 s, a logout before it, the end of the lease, and the next refresh token.
        for (result, logs_out, end, next) in [
            (Ok(tokens("1", Some("new"))), false, 180, Some("new")),
            (Ok(tokens("1", None)), false, 180, Some("old")),
            (Ok(tokens("1", Some("new"))), true, 100, None),
            (Ok(tokens("2", Some("new"))), false, 80, None),
            (Err(down(String::new())), false, 100, Some("old")),
            (Err(refused(String::new())), false, 80, None),
        ] {
            let mut lease = Lease::new(tokens("1", Some("old")), start);
            let begun = [74, 75, 76].map(|second| lease.begin_renewal(at(second)).is_some());
            assert_eq!((begun, lease.verdict(at(100))), ([false, true, false], Verdict::Renewing));
            if logs_out {
                lease.log_out();
            }
            _ = lease.end_renewal(result, at(80));
            assert_eq!(lease.verdict(at(end - 1)), Verdict::Valid(Principal::user("a")));
            assert_eq!(lease.verdict(at(end)), Verdict::Ended);
            assert_eq!(lease.begin_renewal(at(84)), None);
            assert_eq!(lease.begin_renewal(at(end)), next.map(Secret::from), "{end}");
        }
    }
}
