//! JetStream as a work queue: the workers of a stream share a durable pull consumer.
//!
//! Workers send the pull requests themselves. The client library's fetch would subscribe again for
//! each request, at the server's cost.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use async_nats::jetstream::consumer::{AckPolicy, pull};
use async_nats::jetstream::context::Context;
use async_nats::{Client, Subject, Subscriber};
use bytes::Bytes;
use futures_util::StreamExt;
use tokio::time::timeout;

use super::{Nats, PATIENCE, stream};
use crate::failure::Failure;
use crate::queue_system::{Fill, Queues};
use crate::scenario::Work;
use crate::system::{Publisher, System};

/// The consumer that is measured.
const CONSUMER: &str = "workers";
/// Requests of the fill that are sent together.
const FILL_REQUESTS: usize = 5;
/// The server's default for `max_ack_pending`, which is raised if the workers can hold more.
const ACK_PENDING: usize = 1000;

/// A NATS server whose streams are read by pull consumers.
#[derive(Debug)]
pub(crate) struct PullConsumers {
    nats: Nats,
    work: Work,
}

/// A connection that gets messages and confirmations at one inbox.
struct Worker {
    client: Client,
    inbox: Subject,
    received: Subscriber,
    /// Where pull requests go.
    next: Subject,
}

impl PullConsumers {
    pub(crate) fn new(nats: Nats, work: Work) -> PullConsumers {
        PullConsumers { nats, work }
    }

    async fn create(&self, jetstream: &Context, partition: u32, name: &str) -> Result<(), Failure> {
        // A worker has two polls pending: the one it has acknowledged, and the next.
        let pending = 2 * self.work.workers * usize::from(self.work.max_records);
        let config = pull::Config {
            durable_name: Some(name.to_owned()),
            ack_policy: AckPolicy::Explicit,
            max_ack_pending: pending.max(ACK_PENDING) as i64,
            max_waiting: self.work.workers as i64,
            ..pull::Config::default()
        };
        let created = jetstream.create_consumer_on_stream(config, stream(partition)).await;
        created.map(drop).map_err(Failure::broker)
    }
}

impl Queues for PullConsumers {
    fn translation(&self) -> String {
        format!(
            "a partition is a stream with a durable pull consumer; a poll is a pull request for {} \
             messages, each acknowledged, the last with a confirmation",
            self.work.max_records
        )
    }

    async fn prepare(&self) -> Result<(), Failure> {
        self.nats.prepare().await
    }

    async fn fill(&self, partition: u32, fill: &Fill) -> Result<u64, Failure> {
        let mut publisher = self.nats.publisher(&[partition]).await?;
        let mut published = 0;
        while fill.goes_on(published) {
            let mut answers = Vec::new();
            for _ in 0..FILL_REQUESTS {
                answers.push(publisher.publish(partition, &fill.request).await?);
            }
            for answer in answers {
                answer.await.map_err(Failure::Broker)?;
                published += fill.request.len() as u64;
            }
        }
        self.create(&publisher.jetstream, partition, CONSUMER).await?;
        Ok(published)
    }

    async fn worker(
        &self,
        partition: u32,
        accepted: Arc<AtomicU64>,
    ) -> Result<impl Future<Output = Result<(), Failure>> + Send + 'static, Failure> {
        let (client, _) = self.nats.connect().await?;
        Ok(Worker::new(client, partition, CONSUMER).await?.accept(self.work.max_records, accepted))
    }

    async fn first_record(&self, group: u32) -> Result<Option<Duration>, Failure> {
        let (client, jetstream) = self.nats.connect().await?;
        let name = format!("new-{group}");
        let mut worker = Worker::new(client, 0, &name).await?;
        let began = Instant::now();
        self.create(&jetstream, 0, &name).await?;
        worker.pull(self.work.max_records).await?;
        timeout(PATIENCE, worker.receive()).await.map_err(|_| Failure::Silent)??;
        let waited = began.elapsed();
        jetstream.delete_consumer_from_stream(name, stream(0)).await.map_err(Failure::broker)?;
        Ok(Some(waited))
    }
}

impl Worker {
    async fn new(client: Client, partition: u32, consumer: &str) -> Result<Worker, Failure> {
        let inbox = Subject::from(client.new_inbox());
        let received = client.subscribe(inbox.clone()).await.map_err(Failure::broker)?;
        let next = format!("$JS.API.CONSUMER.MSG.NEXT.{}.{consumer}", stream(partition)).into();
        Ok(Worker { client, inbox, received, next })
    }

    /// The server handles a consumer's acknowledgements in order, so a poll's last one confirms the
    /// whole poll. As in Kafka's clients, the next poll goes out with them.
    async fn accept(mut self, messages: u16, accepted: Arc<AtomicU64>) -> Result<(), Failure> {
        let mut held = 0;
        self.pull(messages).await?;
        loop {
            let Some(acknowledgement) = self.receive().await? else {
                accepted.fetch_add(messages.into(), Ordering::Relaxed);
                continue;
            };
            held = (held + 1) % messages;
            if held == 0 {
                self.request(acknowledgement, Bytes::new()).await?;
                self.pull(messages).await?;
            } else {
                self.client
                    .publish(acknowledgement, Bytes::new())
                    .await
                    .map_err(Failure::broker)?;
            }
        }
    }

    async fn pull(&self, messages: u16) -> Result<(), Failure> {
        self.request(self.next.clone(), messages.to_string().into()).await
    }

    async fn request(&self, subject: Subject, payload: Bytes) -> Result<(), Failure> {
        let sent = self.client.publish_with_reply(subject, self.inbox.clone(), payload).await;
        sent.map_err(Failure::broker)
    }

    /// The subject that acknowledges the next message, or `None` for a confirmation.
    async fn receive(&mut self) -> Result<Option<Subject>, Failure> {
        let message = self.received.next().await.ok_or(Failure::Silent)?;
        match message.status {
            Some(status) => Err(Failure::Broker(format!(
                "{status} {}",
                message.description.unwrap_or_default()
            ))),
            None => Ok(message.reply),
        }
    }
}
