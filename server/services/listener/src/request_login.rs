//! Checks the credentials of a long request again, so that no stream outlasts its user or token.

use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard};

use axum::http::HeaderValue;
use tokio::time::sleep;

use crate::admission::{Admission, LOGIN_LIFETIME};

/// The credentials of a connection's request in progress.
#[derive(Default)]
pub(crate) struct RequestLogin(Mutex<Option<Login>>);

struct Login {
    header: HeaderValue,
    /// Whether the previous round has seen this request. Short requests are never interrupted.
    is_long: bool,
}

impl RequestLogin {
    /// A request begins with this `Authorization` header, or ends.
    pub(crate) fn set(&self, header: Option<HeaderValue>) {
        *self.lock() = header.map(|header| Login { header, is_long: false });
    }

    /// Returns when the credentials of a long request have become wrong.
    pub(crate) async fn revoked(&self, admission: &Admission, peer: SocketAddr) {
        loop {
            sleep(LOGIN_LIFETIME).await;
            let long = self.lock().as_mut().and_then(|login| {
                std::mem::replace(&mut login.is_long, true).then(|| login.header.clone())
            });
            if let Some(header) = long
                && admission.is_revoked(peer, &header).await
                && self.lock().as_ref().is_some_and(|login| login.is_long)
            {
                return;
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Login>> {
        self.0.lock().expect("a panic ends the process")
    }
}
