//! Logs the refusals whose responses have no message, each kind at most once a minute.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};

use corelog_core::id::Instant;
use corelog_drive::LogRate;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;

use crate::translate::ApiError;

/// A rate for each API and error.
#[derive(Default)]
pub(super) struct RefusalLog(Mutex<BTreeMap<(ApiKey, ErrorCode), LogRate>>);

impl RefusalLog {
    pub(super) fn note(&self, now: Instant, api: ApiKey, peer: SocketAddr, error: &ApiError) {
        let mut rates = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let rate = rates.entry((api, error.code)).or_default();
        if let Some(suppressed) = rate.admit(now) {
            let (why, error) = (error.message.as_deref().unwrap_or_default(), error.code);
            tracing::warn!(%api, %peer, %error, why, suppressed, "refused a broker's request");
        }
    }
}
