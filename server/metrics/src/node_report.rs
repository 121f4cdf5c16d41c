//! A node's report about itself, for `corelog cluster bundle`: its parts, and the queue from the
//! listeners to the thread that makes them.

use std::sync::OnceLock;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

/// Orders that wait for the thread.
const QUEUE: usize = 16;

static ORDERS: OnceLock<mpsc::Sender<Order>> = OnceLock::new();

/// By their numbers in a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// JSON with the node's id, version and clock.
    Version = 1,
    /// The recent log lines.
    Log = 2,
    /// A scrape, in Prometheus's text format.
    Metrics = 3,
    /// The JSON of `corelog doctor`.
    Doctor = 4,
}

impl Part {
    pub fn from_number(number: i8) -> Option<Part> {
        let all = [Part::Version, Part::Log, Part::Metrics, Part::Doctor];
        all.into_iter().find(|part| *part as i8 == number)
    }
}

pub struct Order {
    pub part: Part,
    /// Takes the content, or why there is none.
    pub reply: oneshot::Sender<Result<Bytes, String>>,
}

/// The orders of this process, for the first caller.
pub fn orders() -> Option<mpsc::Receiver<Order>> {
    let (sender, receiver) = mpsc::channel(QUEUE);
    ORDERS.set(sender).ok().map(|()| receiver)
}

/// Has a part made, from any executor.
pub async fn ask(part: Part) -> Result<Bytes, String> {
    const NO_THREAD: &str = "the node has no thread for reports; see the log of its start";
    let (reply, content) = oneshot::channel();
    match ORDERS.get().ok_or(NO_THREAD)?.try_send(Order { part, reply }) {
        Err(mpsc::error::TrySendError::Full(_)) => {
            Err(format!("{QUEUE} requests for the node's report are waiting; try again"))
        }
        _ => content.await.map_err(|_| NO_THREAD)?,
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn orders_beyond_the_queue_are_refused() {
        let mut orders = orders().expect("the first caller");
        let mut asked = Vec::from_iter((0..QUEUE).map(|_| Box::pin(ask(Part::Log))));
        assert!(asked.iter_mut().all(|one| one.now_or_never().is_none()));
        let refused = ask(Part::Log).now_or_never().expect("no wait");
        assert!(refused.is_err_and(|why| why.contains("try again")));
        orders.try_recv().expect("an order").reply.send(Ok("text".into())).expect("it waits");
        assert_eq!(asked.remove(0).now_or_never(), Some(Ok("text".into())));
    }
}
