//! RabbitMQ's quorum queues over AMQP 0-9-1: a partition is a queue, and a poll is the prefetch.
//!
//! AMQP does not confirm an acknowledgement, so it counts when it is sent. A worker gets no more
//! messages until the queue has committed that acknowledgement.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use amqprs::channel::{
    BasicAckArguments, BasicConsumeArguments, BasicPublishArguments, BasicQosArguments, Channel,
    QueueDeclareArguments,
};
use amqprs::connection::{Connection, OpenConnectionArguments};
use amqprs::{BasicProperties, FieldTable};
use corelog_measure::address::Address;

use crate::failure::Failure;
use crate::queue_system::{Fill, Queues};
use crate::scenario::{Shape, Work};

/// User and password that a server has when it is new, for clients on its machine.
const GUEST: &str = "guest";
/// Messages of the fill in one transaction, whose commit waits until the queue has them.
const TRANSACTION: usize = 2000;

/// A RabbitMQ server with an AMQP listener.
#[derive(Debug)]
pub(crate) struct QuorumQueues {
    address: Address,
    partitions: u32,
    prefetch: u16,
}

/// A channel on a connection of its own.
struct Session {
    channel: Channel,
    /// Closes when it is dropped.
    _connection: Connection,
}

impl QuorumQueues {
    pub(crate) fn new(address: Address, shape: &Shape, work: Work) -> QuorumQueues {
        QuorumQueues { address, partitions: shape.partitions, prefetch: work.max_records }
    }

    async fn connect(&self) -> Result<Session, Failure> {
        let login =
            OpenConnectionArguments::new(&self.address.host, self.address.port, GUEST, GUEST);
        let connection = Connection::open(&login).await.map_err(Failure::broker)?;
        let channel = connection.open_channel(None).await.map_err(Failure::broker)?;
        Ok(Session { channel, _connection: connection })
    }
}

fn queue(partition: u32) -> String {
    format!("bench-{partition}")
}

impl Queues for QuorumQueues {
    fn translation(&self) -> String {
        format!(
            "a partition is a quorum queue; a poll is a prefetch of {} messages and one basic.ack \
             for all of them, which AMQP does not confirm",
            self.prefetch
        )
    }

    async fn prepare(&self) -> Result<(), Failure> {
        let session = self.connect().await?;
        let mut quorum = FieldTable::new();
        quorum.insert("x-queue-type".try_into().map_err(Failure::broker)?, "quorum".into());
        for partition in 0..self.partitions {
            let mut declare = QueueDeclareArguments::durable_client_named(&queue(partition));
            let declare = declare.arguments(quorum.clone()).finish();
            session.channel.queue_declare(declare).await.map_err(Failure::broker)?;
        }
        Ok(())
    }

    async fn fill(&self, partition: u32, fill: &Fill) -> Result<u64, Failure> {
        let session = self.connect().await?;
        let to = BasicPublishArguments::new("", &queue(partition));
        session.channel.tx_select().await.map_err(Failure::broker)?;
        let mut published = 0;
        while fill.goes_on(published) {
            for message in fill.request.iter().cycle().take(TRANSACTION) {
                let persistent = BasicProperties::default().with_persistence(true).finish();
                let sent = session.channel.basic_publish(persistent, message.to_vec(), to.clone());
                sent.await.map_err(Failure::broker)?;
            }
            session.channel.tx_commit().await.map_err(Failure::broker)?;
            published += TRANSACTION as u64;
        }
        Ok(published)
    }

    async fn worker(
        &self,
        partition: u32,
        accepted: Arc<AtomicU64>,
    ) -> Result<impl Future<Output = Result<(), Failure>> + Send + 'static, Failure> {
        Ok(self.connect().await?.accept(partition, self.prefetch, accepted))
    }

    async fn first_record(&self, _group: u32) -> Result<Option<Duration>, Failure> {
        Ok(None)
    }
}

impl Session {
    async fn accept(
        self,
        partition: u32,
        prefetch: u16,
        accepted: Arc<AtomicU64>,
    ) -> Result<(), Failure> {
        let limit = BasicQosArguments::new(0, prefetch, false);
        self.channel.basic_qos(limit).await.map_err(Failure::broker)?;
        let consume = BasicConsumeArguments::new(&queue(partition), "");
        let consumer = self.channel.basic_consume_rx(consume).await;
        let (_, mut messages) = consumer.map_err(Failure::broker)?;
        while let Some(deliver) = messages.recv().await.and_then(|message| message.deliver) {
            // A channel numbers its deliveries from 1.
            if deliver.delivery_tag().is_multiple_of(prefetch.into()) {
                let all = BasicAckArguments::new(deliver.delivery_tag(), true);
                self.channel.basic_ack(all).await.map_err(Failure::broker)?;
                accepted.fetch_add(prefetch.into(), Ordering::Relaxed);
            }
        }
        Err(Failure::Silent)
    }
}
