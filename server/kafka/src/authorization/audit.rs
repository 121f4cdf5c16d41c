//! The audit log: denials and admin changes, under the logger `corelog.audit`.
//!
//! The two have separate rate limits, so a flood of denials hides no change. Each limit is split
//! by principal, so one client's flood hides few of the others' lines.

use std::fmt::Display;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::atomic::Ordering;
use std::sync::{LazyLock, Mutex, PoisonError};
use std::time::{Duration, Instant};

use corelog_core::acl::{CLUSTER, Decision, Operation, ResourceType};
use corelog_core::metadata::changes::{Author, Change, Field};
use corelog_metrics::audit::{DENIALS, SUPPRESSED};
use corelog_security::principal::Principal;
use corelog_wire::api::ApiKey;

use super::table::Right;

/// The reason for every denial by a node that has yet to load its ACLs.
pub(crate) const NOT_LOADED: &str = "the ACLs are not loaded yet, so only super.users are served";

/// Principals are hashed to so many windows.
const WINDOWS: usize = 64;

/// The length of a window.
pub(super) const INTERVAL: Duration = Duration::from_secs(10);

/// Bytes of a name and of a change that are logged.
const NAME_BYTES: usize = 512;
const CHANGE_BYTES: usize = 2048;

static DENIAL_LIMIT: LazyLock<RateLimit> = LazyLock::new(|| RateLimit::new(20));
static CHANGE_LIMIT: LazyLock<RateLimit> = LazyLock::new(|| RateLimit::new(20_000));

/// Limits the lines of each principal, on all threads.
pub(super) struct RateLimit {
    lines: u32,
    hasher: RandomState,
    windows: [Mutex<Window>; WINDOWS],
}

#[derive(Default)]
struct Window {
    end: Option<Instant>,
    left: u32,
    suppressed: u64,
}

impl RateLimit {
    /// Admits so many lines in an interval.
    pub(super) fn new(lines: u32) -> RateLimit {
        let windows = std::array::from_fn(|_| Mutex::default());
        RateLimit { lines, hasher: RandomState::new(), windows }
    }

    /// If a line may be written now, the number of lines suppressed since the last one.
    pub(super) fn admit(&self, principal: &str, now: Instant) -> Option<u64> {
        let window = &self.windows[self.hasher.hash_one(principal) as usize % WINDOWS];
        let mut window = window.lock().unwrap_or_else(PoisonError::into_inner);
        if window.end.is_none_or(|end| now >= end) {
            (window.end, window.left) = (Some(now + INTERVAL), self.lines);
        }
        if window.left == 0 {
            window.suppressed += 1;
            SUPPRESSED.fetch_add(1, Ordering::Relaxed);
            return None;
        }
        window.left -= 1;
        Some(std::mem::take(&mut window.suppressed))
    }
}

/// The request that a line is about.
pub(super) struct Source<'a> {
    pub(super) principal: &'a str,
    pub(super) address: IpAddr,
    pub(super) api: &'static str,
}

/// Counts and logs a denial, of a right on a named resource or of a whole request.
pub(super) fn denied(source: &Source, of: Option<(Right, &str)>, why: &dyn Display) {
    DENIALS.fetch_add(1, Ordering::Relaxed);
    let principal = source.principal;
    let Some(suppressed) = DENIAL_LIMIT.admit(principal, Instant::now()) else { return };
    let reason = why.to_string();
    tracing::info!(
        target: "corelog_audit",
        principal = cut(principal, NAME_BYTES),
        host = %source.address,
        api = %source.api,
        operation = of.map(|((operation, _), _)| tracing::field::debug(operation)),
        resource_type = of.map(|((_, kind), _)| tracing::field::debug(kind)),
        resource = of.map(|(_, name)| cut(name, NAME_BYTES)),
        reason = cut(&reason, CHANGE_BYTES),
        suppressed,
        "audit: denied"
    );
}

/// Counts and logs the denial of Describe on the cluster to a client of the HTTP listener.
/// There is no decision before the ACLs are loaded.
pub fn audit_http_denial(principal: &str, address: IpAddr, why: Option<&Decision<'_>>) {
    let source = Source { principal, address: address.to_canonical(), api: "HTTP" };
    let why = why.map_or_else(|| NOT_LOADED.to_owned(), Decision::to_string);
    denied(&source, Some(((Operation::Describe, ResourceType::Cluster), CLUSTER)), &why);
}

/// Counts and logs the denial of a request for a reason other than the ACLs.
pub(crate) fn audit_denial((principal, address): (&Principal, IpAddr), api: ApiKey, why: &str) {
    let (principal, address) = (principal.as_str(), address.to_canonical());
    denied(&Source { principal, address, api: api.name() }, None, &why);
}

/// Logs an act that needs the rights of a change, but makes none.
pub(super) fn checked(source: &Source, what: &str) {
    log_change((source.principal, &source.address, source.api), what, &[]);
}

/// Logs a change.
pub(super) fn recorded(author: &Author, change: &Change) {
    log_change((&author.principal, &author.host, &author.api), &change.summary, &change.fields);
}

fn log_change((principal, host, api): (&str, &dyn Display, &str), change: &str, fields: &[Field]) {
    let Some(suppressed) = CHANGE_LIMIT.admit(principal, Instant::now()) else { return };
    let mut values = String::new();
    for field in fields {
        if values.len() >= CHANGE_BYTES {
            break;
        }
        values += &format!("{}{field}", if values.is_empty() { "" } else { "; " });
    }
    tracing::info!(
        target: "corelog_audit",
        principal = cut(principal, NAME_BYTES),
        host = %host,
        api = %api,
        change = cut(change, CHANGE_BYTES),
        suppressed,
        values = (!fields.is_empty()).then(|| cut(&values, CHANGE_BYTES)),
        "audit: changed"
    );
}

/// The start of a client's text. The log quotes and escapes a string field.
fn cut(text: &str, bytes: usize) -> &str {
    &text[..text.floor_char_boundary(bytes)]
}
