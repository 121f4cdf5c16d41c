//! Changes that are no metadata, on their way from any thread of a broker to the list of changes.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use corelog_core::metadata::changes::Page;
use tokio::sync::{Notify, oneshot};

/// Bytes of the pages that wait for the controller.
const MAX_BYTES: u64 = 8 << 20;

/// Bytes of one command to the controller. With the removals that it causes, it fits into the
/// smallest journal file.
const AT_ONCE: u64 = 64 << 10;

/// The pages that the controller has yet to get.
#[derive(Default)]
pub struct Outbox {
    state: Mutex<State>,
    filled: Notify,
}

#[derive(Default)]
struct State {
    /// The last page of a request has the means to wake that request.
    pages: VecDeque<(Page, Option<oneshot::Sender<()>>)>,
    bytes: u64,
    dropped: u64,
}

/// The oldest pages. Their requests go on when this is dropped.
pub struct Delivery {
    pub pages: Vec<Page>,
    /// Requests that have found the outbox full since the last delivery.
    pub dropped: u64,
    _waiting: Vec<Option<oneshot::Sender<()>>>,
}

impl Outbox {
    /// Adds the pages of one request now, unless the outbox is full. The future resolves once they
    /// are delivered or given up, and need not be awaited.
    pub fn add(&self, pages: Vec<Page>) -> impl Future<Output = ()> + use<> {
        let (sender, delivered) = oneshot::channel();
        let (mut state, bytes) = (self.lock(), pages.iter().map(Page::bytes).sum::<u64>());
        if state.bytes + bytes > MAX_BYTES {
            state.dropped += 1;
        } else if !pages.is_empty() {
            state.bytes += bytes;
            state.pages.extend(pages.into_iter().map(|page| (page, None)));
            state.pages.back_mut().expect("a page was added").1 = Some(sender);
            self.filled.notify_one();
        }
        async { _ = delivered.await }
    }

    /// Waits for pages, and takes the oldest. For one task only.
    pub async fn take(&self) -> Delivery {
        while self.lock().pages.is_empty() {
            self.filled.notified().await;
        }
        let mut state = self.lock();
        let sums = state.pages.iter().scan(0, |sum, (page, _)| {
            *sum += page.bytes();
            Some(*sum)
        });
        let count = sums.take_while(|sum| *sum <= AT_ONCE).count().max(1);
        let (pages, _waiting): (Vec<_>, Vec<_>) = state.pages.drain(..count).unzip();
        state.bytes -= pages.iter().map(Page::bytes).sum::<u64>();
        Delivery { pages, dropped: std::mem::take(&mut state.dropped), _waiting }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use corelog_core::id::Timestamp;
    use corelog_core::metadata::changes::Kind;
    use futures_util::FutureExt;

    use super::*;

    fn pages(count: usize, bytes: usize) -> Vec<Page> {
        vec![Page { kind: Kind::Group, time: Timestamp(1), text: "x".repeat(bytes) }; count]
    }

    #[test]
    fn a_request_waits_for_its_last_page_unless_the_outbox_is_full() {
        let outbox = Outbox::default();
        let mut first = Box::pin(outbox.add(pages(3, 30_000)));
        assert!(outbox.add(pages(300, 30_000)).now_or_never().is_some());
        for (count, dropped) in [(2, 1), (1, 0)] {
            let delivery = outbox.take().now_or_never().expect("pages wait");
            assert_eq!((delivery.pages.len(), delivery.dropped), (count, dropped));
            assert!(first.as_mut().now_or_never().is_none());
        }
        assert!(first.now_or_never().is_some() && outbox.take().now_or_never().is_none());
        assert_eq!(outbox.lock().bytes, 0);
    }
}
