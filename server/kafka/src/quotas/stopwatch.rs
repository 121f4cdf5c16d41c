//! Counts the time for which a request's handler runs on its shard (`request_percentage`). Waiting
//! does not count, nor does what the engine and the helper threads do for it.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

use corelog_drive::{Close, Response, ShardHandle};

use crate::quotas::bucket::Bucket;
use crate::quotas::kind::QuotaKind;
use crate::quotas::throttle::Throttle;

/// Times one request.
pub(crate) struct Stopwatch {
    shard: ShardHandle,
    bucket: Arc<Bucket>,
}

impl Stopwatch {
    /// If the connection has such a quota.
    pub(crate) fn of(throttle: &Throttle) -> Option<Stopwatch> {
        let bucket = throttle.bucket(QuotaKind::RequestTime)?.clone();
        Some(Stopwatch { shard: throttle.shard.clone(), bucket })
    }

    /// Times both stages of a request.
    pub(crate) async fn request(
        self,
        begin: impl Future<Output = Result<Response, Close>>,
    ) -> Result<Response, Close> {
        let response = self.time(begin).await?;
        Ok(Box::pin(async move { self.time(response).await }))
    }

    async fn time<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        poll_fn(|cx| {
            let began = self.shard.now().instant;
            let polled = work.as_mut().poll(cx);
            let now = self.shard.now().instant;
            self.bucket.take(now.0.saturating_sub(began.0), now);
            polled
        })
        .await
    }
}
