//! One budget for the bodies of all requests and responses of the process, in shares by tenant.
//!
//! A small body is not charged, so that clients with large ones cannot lock out the others. The
//! limit on connections bounds the small bodies.

use std::ops::Deref;
use std::sync::OnceLock;
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use futures_util::StreamExt;
use tokio::time::{Instant, timeout, timeout_at};

use crate::encoding::text_start;
use crate::error::ApiError;
use crate::fair::{FairPermit, FairSemaphore};
use crate::log_gate::LogGate;
use crate::tenant::Tenant;

/// Bytes of a reservation that are not charged.
pub const FREE_BYTES: usize = 32 << 10;

/// Bytes of one permit.
const UNIT: usize = 1 << 10;

const DEFAULT_BUDGET: usize = 256 << 20;

/// How long a request waits for memory.
const MEMORY_WAIT: Duration = Duration::from_secs(5);

/// The time for a whole body, and the longest pause in a body.
const BODY_TIME: Duration = Duration::from_secs(60);
const BODY_PAUSE: Duration = Duration::from_secs(10);

/// A body's buffer is at most so many times what has arrived: a declared length costs nothing.
const GROWTH: usize = 4;

static BUDGET: OnceLock<Budget> = OnceLock::new();

struct Budget {
    /// The most that one tenant may hold: two thirds of the permits.
    bytes: usize,
    permits: FairSemaphore,
}

impl Budget {
    fn new(bytes: usize) -> Budget {
        Budget { bytes, permits: FairSemaphore::new(bytes / UNIT * 3 / 2) }
    }

    fn get() -> &'static Budget {
        BUDGET.get_or_init(|| Budget::new(DEFAULT_BUDGET))
    }

    /// The permits of a reservation of this size.
    fn permits_for(&self, bytes: usize) -> Result<usize, ApiError> {
        let permits = bytes.saturating_sub(FREE_BYTES).div_ceil(UNIT);
        (bytes <= self.bytes).then_some(permits).ok_or_else(|| {
            let why = format!(
                "The request needs {bytes} bytes of memory, and one user may have {} for all \
                 requests; ask for less at a time, or raise services.memory.bytes",
                self.bytes
            );
            refusal(413, why)
        })
    }
}

/// Sets the bytes that one tenant may hold. All together may hold half as much again.
///
/// # Panics
/// The budget is in use already.
pub fn set_budget(bytes: usize) {
    assert!(BUDGET.set(Budget::new(bytes)).is_ok(), "the budget is set before its first use");
}

/// A share of the budget, until it is dropped.
#[derive(Debug, Default)]
pub struct Reservation {
    permits: Vec<FairPermit>,
    /// Their sum.
    held: usize,
}

impl Reservation {
    /// Enlarges the share to `bytes` in all.
    ///
    /// # Errors
    /// 503 if no memory comes free in time; 413 if the whole budget is smaller.
    pub async fn grow_to(&mut self, bytes: usize) -> Result<(), ApiError> {
        let budget = Budget::get();
        let missing = budget.permits_for(bytes)?.saturating_sub(self.held);
        if missing == 0 {
            return Ok(());
        }
        let more = timeout(MEMORY_WAIT, budget.permits.acquire(missing)).await;
        self.permits.push(more.map_err(|_| exhausted())?);
        self.held += missing;
        Ok(())
    }
}

/// Waits for a share of the budget.
///
/// # Errors
/// As [`Reservation::grow_to`].
pub async fn reserve(bytes: usize) -> Result<Reservation, ApiError> {
    let mut reservation = Reservation::default();
    reservation.grow_to(bytes).await?;
    Ok(reservation)
}

/// Bytes with their share of the budget.
#[derive(Debug, Default)]
pub struct Charged {
    bytes: Vec<u8>,
    reservation: Reservation,
}

impl Charged {
    /// The same bytes, which count until their last slice is dropped.
    #[must_use]
    pub fn into_bytes(self) -> Bytes {
        match self.reservation.held {
            0 => self.bytes.into(),
            _ => Bytes::from_owner(self),
        }
    }
}

impl Deref for Charged {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes
    }
}

impl AsRef<[u8]> for Charged {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Reads a whole body of text, of at most `limit` bytes, and drops its byte order mark.
///
/// # Errors
/// 413 if the body is larger, 408 if it is late, 400 if it is malformed, 415 if it is compressed,
/// 503 without memory.
pub async fn read_body(body: Body, limit: usize) -> Result<Charged, ApiError> {
    let too_large = || {
        refusal(413, format!("The request body is larger than {limit} bytes; send a smaller one"))
    };
    let declared = body.size_hint().exact().map(|len| usize::try_from(len).unwrap_or(usize::MAX));
    if declared.is_some_and(|len| len > limit) {
        return Err(too_large());
    }
    let (mut chunks, mut read) = (body.into_data_stream(), Charged::default());
    let deadline = Instant::now() + BODY_TIME;
    loop {
        let next = timeout_at(deadline.min(Instant::now() + BODY_PAUSE), chunks.next()).await;
        let Some(chunk) = next.map_err(|_| late())? else {
            let start = text_start(&read)?;
            read.bytes.drain(..start);
            return Ok(read);
        };
        let chunk = chunk.map_err(|error| {
            ApiError::new(400, format!("The request body cannot be read: {error}"))
        })?;
        let len = read.len() + chunk.len();
        if len > limit {
            return Err(too_large());
        }
        if len > read.bytes.capacity() {
            let capacity = len.saturating_mul(GROWTH).min(declared.unwrap_or(limit)).max(len);
            read.reservation.grow_to(capacity).await?;
            read.bytes.reserve_exact(capacity - read.len());
        }
        read.bytes.extend_from_slice(&chunk);
    }
}

/// The body of a response, which counts until the client has read it.
///
/// # Errors
/// 503 if the budget is used up: the bytes exist already, so waiting would not bound them.
pub fn charged_body(bytes: Vec<u8>) -> Result<Body, ApiError> {
    charged_bytes(bytes).map(Body::from)
}

/// The bytes of such a body.
///
/// # Errors
/// As [`charged_body`].
pub fn charged_bytes(mut bytes: Vec<u8>) -> Result<Bytes, ApiError> {
    if bytes.capacity() <= FREE_BYTES {
        return Ok(bytes.into());
    }
    bytes.shrink_to_fit();
    let budget = Budget::get();
    let held = budget.permits_for(bytes.len())?;
    let permit = (held > 0).then(|| budget.permits.try_acquire(held).ok_or_else(exhausted));
    let reservation = Reservation { permits: Vec::from_iter(permit.transpose()?), held };
    Ok(Charged { bytes, reservation }.into_bytes())
}

fn late() -> ApiError {
    let (time, pause) = (BODY_TIME.as_secs(), BODY_PAUSE.as_secs());
    refusal(
        408,
        format!("The request body must arrive within {time} s, without a pause of {pause} s"),
    )
}

fn exhausted() -> ApiError {
    let why = "This user's share of the memory for requests and responses is used up; try again, \
               or raise services.memory.bytes";
    refusal(503, why.to_owned())
}

fn refusal(code: u32, why: String) -> ApiError {
    static LOG: LogGate = LogGate::new();
    if LOG.opens() {
        tracing::warn!(user = ?Tenant::current().name(), why, "refused an HTTP request");
    }
    ApiError::new(code, why)
}

#[cfg(test)]
mod tests {
    use futures_util::stream;

    use super::*;

    fn chunked(sizes: &'static [usize]) -> Body {
        Body::from_stream(stream::iter(sizes).map(|len| Ok::<_, ApiError>(vec![7; *len])))
    }

    #[tokio::test]
    async fn bodies_count_until_they_are_dropped() {
        const LIMIT: usize = 100_000;
        let is_in_use = || Budget::get().permits.try_acquire(DEFAULT_BUDGET / UNIT).is_none();
        for (body, expected, is_charged) in [
            (Body::empty(), Ok(0), false),
            (Body::from(vec![7; FREE_BYTES]), Ok(FREE_BYTES), false),
            (Body::from(vec![7; LIMIT]), Ok(LIMIT), true),
            (Body::from(vec![7; LIMIT + 1]), Err(413), false),
            (chunked(&[1, 50_000, 49_999]), Ok(LIMIT), true),
            (chunked(&[1, 50_000, 50_000]), Err(413), false),
        ] {
            let read = read_body(body, LIMIT).await.map_err(|error| error.code);
            assert_eq!(read.as_ref().map(|bytes| bytes.len()).map_err(|code| *code), expected);
            assert_eq!(is_in_use(), is_charged, "{expected:?}");
        }
        assert_eq!(reserve(DEFAULT_BUDGET + 1).await.expect_err("too large").code, 413);
        let whole = reserve(DEFAULT_BUDGET).await.expect("the whole budget");
        assert_eq!(charged_body(vec![7; LIMIT]).expect_err("no memory").code, 503);
        assert!(charged_body(vec![7; FREE_BYTES]).is_ok(), "a small response needs no share");
        let other = Tenant::Principal("User:other".into());
        other.scope(reserve(DEFAULT_BUDGET / 3)).await.expect("another user has a share");
        drop(whole);
        let response = charged_body(vec![7; LIMIT]).expect("memory");
        let chunk = response.into_data_stream().next().await;
        assert!(is_in_use(), "the connection's buffer holds the share");
        drop(chunk);
        assert!(!is_in_use());
    }
}
