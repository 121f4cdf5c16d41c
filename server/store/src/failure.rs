//! Classifies errors. No text repeats a URL or a whole response: both may hold a key.

use std::error::Error;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;
use std::{fmt, iter};

use corelog_core::remote::store::{Outage, StoreError};
use corelog_security::tls::{self, rustls};
use http::StatusCode;
use serde_json::Value;

pub(crate) fn outage(kind: Outage, why: impl Into<Arc<str>>) -> StoreError {
    StoreError::Unavailable(kind, why.into())
}

/// A response that is no success. The buckets of all three clouds explain theirs in the same XML
/// elements, and most credential services in JSON.
#[derive(Debug)]
pub(crate) struct Rejection {
    status: StatusCode,
    code: String,
    message: String,
}

impl Rejection {
    pub(crate) fn new(status: StatusCode, body: &str) -> Rejection {
        if let Ok(json) = serde_json::from_str::<Value>(body) {
            let field = |paths: [&str; 4]| {
                let text = paths.into_iter().find_map(|path| json.pointer(path)?.as_str());
                text.and_then(|text| text.lines().next()).unwrap_or_default().to_owned()
            };
            let code = field(["/error", "/error/status", "/code", "/Code"]);
            let message = field(["/error_description", "/error/message", "/message", "/Message"]);
            return Rejection { status, code, message };
        }
        let element = |tag: &str| {
            let (_, rest) = body.split_once(tag).unwrap_or_default();
            rest.split(['<', '\n']).next().unwrap_or_default().trim_end_matches('.').to_owned()
        };
        Rejection { status, code: element("<Code>"), message: element("<Message>") }
    }

    fn classify(&self) -> StoreError {
        const REGION: &str = " (see remote.log.storage.region and remote.log.storage.endpoint)";
        const CONDITIONS: &str = " (use a store that supports If-Match and If-None-Match on PUT)";
        const VERSIONS: &str = " (add a lifecycle rule that expires noncurrent versions)";
        let (kind, hint) = match (self.status.as_u16(), self.code.as_str()) {
            // Any other 404 may come from a proxy, or from a server that is no store.
            (404, "NoSuchKey" | "BlobNotFound") => return StoreError::NotFound,
            (304 | 412, _) | (409, "ConditionalRequestConflict" | "BlobAlreadyExists") => {
                return StoreError::Conflict;
            }
            (416, _) => return StoreError::TooShort,
            (300..=399, _) | (_, "AuthorizationHeaderMalformed") => (Outage::NoBucket, REGION),
            (404, _) | (_, "InvalidBucketName") => (Outage::NoBucket, ""),
            (status, code) if status == 507 || code.contains("Quota") => (Outage::Full, ""),
            (401 | 403, _) | (_, "ExpiredToken" | "InvalidToken") => (Outage::Denied, ""),
            (408 | 429, _) | (_, "SlowDown" | "ServerBusy" | "RequestTimeout") => {
                (Outage::Slow, "")
            }
            (501, _) => (Outage::Unreachable, CONDITIONS),
            (400, "") => (Outage::Unreachable, " (the endpoint may need https, or another port)"),
            (_, "MaxVersionsExceeded") => (Outage::Rejected, VERSIONS),
            (400..=499, code) if !code.is_empty() => (Outage::Rejected, ""),
            _ => (Outage::Unreachable, ""),
        };
        outage(kind, format!("{}{hint}", self.explanation()))
    }

    fn explanation(&self) -> String {
        let words = [&self.code, &self.message].into_iter().filter(|text| !text.is_empty());
        let words = String::from_iter(words.flat_map(|text| [": ", text.as_str()]));
        format!("{self}{words}")
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HTTP {}", self.status)
    }
}

impl Error for Rejection {}

/// Why a credential service has given no keys.
#[derive(Debug)]
struct NoCredentials(String);

impl fmt::Display for NoCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the credential service gives no keys: {}", self.0)
    }
}

impl Error for NoCredentials {}

/// An error that [`of_bucket`] does not take for a response of the bucket.
pub(crate) fn of_credential_service(error: &object_store::Error) -> object_store::Error {
    let cause = innermost(error);
    let why = match cause.downcast_ref::<Rejection>() {
        Some(rejection) if rejection.status == StatusCode::NOT_FOUND => {
            format!("{} (the machine or pod may have no role)", rejection.explanation())
        }
        Some(rejection) => rejection.explanation(),
        None => cause.to_string(),
    };
    object_store::Error::Generic { store: "credentials", source: Box::new(NoCredentials(why)) }
}

/// Whether a write was refused because it has no checksum.
pub(crate) fn lacks_checksum(error: &object_store::Error) -> bool {
    innermost(error).downcast_ref::<Rejection>().is_some_and(|it| {
        let text = it.explanation().to_ascii_lowercase();
        it.status == StatusCode::BAD_REQUEST && (text.contains("md5") || text.contains("checksum"))
    })
}

fn innermost<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    iter::successors(Some(error), |it| cause_of(*it)).last().unwrap_or(error)
}

/// Classifies by the innermost cause.
pub(crate) fn of_bucket(error: object_store::Error) -> StoreError {
    let cause = innermost(&error);
    if cause.is::<NoCredentials>() {
        return outage(Outage::NoCredentials, cause.to_string());
    }
    if let Some(rejection) = cause.downcast_ref::<Rejection>() {
        return rejection.classify();
    }
    if let Some(error) = cause.downcast_ref::<rustls::Error>() {
        let why = format!("TLS: {} (see remote.log.storage.ca.location)", tls::explain(error));
        return outage(Outage::Unreachable, why);
    }
    // A bulk deletion reports the error of each key inside a successful response.
    let why = cause.to_string();
    outage(if why.contains("AccessDenied") { Outage::Denied } else { Outage::Unreachable }, why)
}

/// `io::Error::source` skips the error that it wraps.
fn cause_of<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a (dyn Error + 'static)> {
    match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        Some(wrapped) => Some(wrapped),
        None => error.source(),
    }
}

pub(crate) fn of_file(path: &Path) -> impl Fn(io::Error) -> StoreError + Copy {
    move |error| {
        let kind = match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Outage::Full,
            ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => Outage::Inaccessible,
            ErrorKind::TimedOut | ErrorKind::WouldBlock => Outage::Slow,
            _ => Outage::Unreachable,
        };
        outage(kind, format!("{}: {error}", path.display()))
    }
}
