//! tokio's watch channel, which wakes its receivers in a random order, with a fixed one instead.

use std::sync::Arc;

use futures_util::FutureExt;
use openraft::async_runtime::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender};
use openraft::{OptionalSend, OptionalSync};
use tokio::sync::{Notify, watch};

/// The kind of the channel.
#[derive(Debug)]
pub struct SimWatch;

/// The sending end. It may notify before a change, since no receiver runs in between.
#[derive(Debug)]
pub struct SimSender<T>(watch::Sender<T>, Arc<Notify>);

/// The receiving end.
#[derive(Debug)]
pub struct SimReceiver<T>(watch::Receiver<T>, Arc<Notify>);

impl Watch for SimWatch {
    type Sender<T: OptionalSend + OptionalSync> = SimSender<T>;
    type Receiver<T: OptionalSend + OptionalSync> = SimReceiver<T>;
    type Ref<'a, T: OptionalSend + 'a> = watch::Ref<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(first: T) -> (Self::Sender<T>, Self::Receiver<T>) {
        let ((sender, receiver), notify) = (watch::channel(first), Arc::new(Notify::new()));
        (SimSender(sender, notify.clone()), SimReceiver(receiver, notify))
    }
}

impl<T> Clone for SimSender<T> {
    fn clone(&self) -> Self {
        SimSender(self.0.clone(), self.1.clone())
    }
}

impl<T> Drop for SimSender<T> {
    fn drop(&mut self) {
        self.1.notify_waiters();
    }
}

impl<T: OptionalSend + OptionalSync> WatchSender<SimWatch, T> for SimSender<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        self.1.notify_waiters();
        self.0.send(value).map_err(|error| SendError(error.0))
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let is_modified = self.0.send_if_modified(modify);
        if is_modified {
            self.1.notify_waiters();
        }
        is_modified
    }

    fn borrow_watched(&self) -> <SimWatch as Watch>::Ref<'_, T> {
        self.0.borrow()
    }

    fn subscribe(&self) -> <SimWatch as Watch>::Receiver<T> {
        SimReceiver(self.0.subscribe(), self.1.clone())
    }
}

impl<T> Clone for SimReceiver<T> {
    fn clone(&self) -> Self {
        SimReceiver(self.0.clone(), self.1.clone())
    }
}

impl<T: OptionalSend + OptionalSync> WatchReceiver<SimWatch, T> for SimReceiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        loop {
            if let Some(changed) = self.0.changed().now_or_never() {
                return changed.map_err(|_| RecvError(()));
            }
            self.1.notified().await;
        }
    }

    fn borrow_watched(&self) -> <SimWatch as Watch>::Ref<'_, T> {
        self.0.borrow()
    }

    fn borrow_and_update(&mut self) -> <SimWatch as Watch>::Ref<'_, T> {
        self.0.borrow_and_update()
    }
}
