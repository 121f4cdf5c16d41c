//! Logs the refusals whose responses have no message, each kind at most once a minute.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};

use corelog_core::id::Instant;
use corelog_drive::LogRate;
use corelog_security::principal::Principal;
use corelog_security::session::printable;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;

use crate::translate::ApiError;

/// A rate for each API and error.
#[derive(Default)]
pub(super) struct RefusalLog(Mutex<BTreeMap<(ApiKey, ErrorCode), LogRate>>);

impl RefusalLog {
    fn admit(&self, now: Instant, api: ApiKey, code: ErrorCode) -> Option<u64> {
        let mut rates = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        rates.entry((api, code)).or_default().admit(now)
    }

    pub(super) fn note(&self, now: Instant, api: ApiKey, peer: SocketAddr, error: &ApiError) {
        if let Some(suppressed) = self.admit(now, api, error.code) {
            let (why, error) = (error.message.as_deref().unwrap_or_default(), error.code);
            tracing::warn!(%api, %peer, %error, why, suppressed, "refused a broker's request");
        }
    }

    /// Warns of a voter that only the ACLs admit.
    pub(super) fn note_plain_voter(&self, now: Instant, peer: SocketAddr, principal: &Principal) {
        if self.admit(now, ApiKey::Vote, ErrorCode::None).is_some() {
            tracing::warn!(
                "the controller at {} is {}, which is not a super user. After a restart this \
                 controller will refuse it; add it to super.users on every controller",
                peer.ip(),
                printable(principal.as_str())
            );
        }
    }
}
