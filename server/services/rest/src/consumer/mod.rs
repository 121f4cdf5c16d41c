//! The consumer instances of v2, which live in this process.

mod instance;
mod positions;
mod reader;

use std::collections::hash_map::{Entry, HashMap};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use axum::body::Body;
use corelog_http_listener::{ApiError, Stage, Tenant};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

pub(crate) use instance::{Config, Instance, Reset};
use positions::Positions;
pub(crate) use reader::Demand;
use reader::Reader;

use crate::admin::offsets;
use crate::context::Context;
use crate::error::{self, Result, brief};
use crate::limits;

/// The time between two automatic commits, as Kafka's `auto.commit.interval.ms`.
const UPKEEP: Duration = Duration::from_secs(5);

/// How long an unused instance keeps the batches that it has fetched ahead.
const UNREAD: Duration = Duration::from_secs(10);

/// The creator's principal, the group, and the instance's name. So no user can reach, or take the
/// name of, another user's instance.
type Key = (Arc<str>, String, String);

/// An instance with its connections for fetches.
pub(crate) struct Consumer {
    pub(crate) instance: Arc<Instance>,
    tenant: Arc<str>,
    /// Held during a read.
    reader: tokio::sync::Mutex<Option<Reader>>,
}

impl Consumer {
    /// An instance joins and commits with the groups of the login that has created it.
    fn is_outdated(&self, context: &Context) -> bool {
        self.instance.creator.groups != context.caller.groups
    }

    /// The next records as a JSON array.
    pub(crate) async fn read(&self, context: &Context, demand: Demand) -> Result<Body> {
        let Ok(mut slot) = tokio::time::timeout_at(demand.deadline, self.reader.lock()).await
        else {
            return Ok(Body::from("[]"));
        };
        self.instance.update(Positions::acknowledge);
        let reader = Reader::of(&mut slot, context, &self.instance);
        // Positions move only in a read's last step, so a read that ends here skips nothing.
        tokio::select! {
            biased;
            () = Stage::Stopping.reached() => Ok(Body::from("[]")),
            records = reader.read(context, &self.instance, demand) => records,
        }
    }
}

/// All instances of this node, each with the time of its last use.
pub(crate) struct Consumers {
    node_id: i32,
    table: Mutex<HashMap<Key, (Arc<Consumer>, Instant)>>,
}

impl Consumers {
    pub(crate) fn new(node_id: i32) -> Arc<Consumers> {
        Arc::new(Consumers { node_id, table: Mutex::default() })
    }

    fn table(&self) -> MutexGuard<'_, HashMap<Key, (Arc<Consumer>, Instant)>> {
        self.table.lock().expect("a panic ends the process")
    }

    pub(crate) async fn create(
        self: &Arc<Self>,
        context: &Context,
        group: &str,
        name: &str,
        config: Config,
    ) -> Result<()> {
        // A user without rights takes no place in the table.
        offsets::check_group(&context.client, group).await?;
        self.end_outdated(context, group, name).await;
        let (key, mut table) = (key(context, group, name), self.table());
        if table.contains_key(&key) {
            let message = format!("the group has a consumer instance `{}` already", brief(name));
            return Err(ApiError::new(error::INSTANCE_EXISTS, message));
        }
        let tenant = Tenant::of(&context.caller).name();
        limits::check_room(
            table.values().map(|row| &*row.0.tenant),
            &tenant,
            "consumer instances",
        )?;
        let instance = Instance::new(context.caller.clone(), context.client.clone(), group, config);
        let instance = Arc::new(instance);
        tokio::spawn(Arc::clone(self).keep(key.clone(), Arc::clone(&instance)));
        let consumer = Consumer { instance, tenant, reader: tokio::sync::Mutex::default() };
        table.insert(key, (Arc::new(consumer), Instant::now()));
        Ok(())
    }

    pub(crate) async fn get(
        &self,
        context: &Context,
        group: &str,
        name: &str,
    ) -> Result<Arc<Consumer>> {
        let found = self.table().get_mut(&key(context, group, name)).map(|(consumer, used)| {
            *used = Instant::now();
            Arc::clone(consumer)
        });
        let consumer = found.ok_or_else(|| self.missing(group, name))?;
        if consumer.is_outdated(context) {
            self.end_outdated(context, group, name).await;
            let message = format!(
                "the consumer instance `{}` has ended, because your login has other groups than \
                 the one that created it; create the instance again",
                brief(name)
            );
            return Err(ApiError::new(error::INSTANCE_NOT_FOUND, message));
        }
        // ACLs may tell the addresses of one user apart.
        if consumer.instance.creator != context.caller {
            offsets::check_group(&context.client, group).await?;
        }
        Ok(consumer)
    }

    /// Commits if the instance does so automatically, and leaves the group.
    pub(crate) async fn delete(&self, context: &Context, group: &str, name: &str) -> Result<()> {
        self.get(context, group, name).await?;
        let removed = self.table().remove(&key(context, group, name));
        let (consumer, _) = removed.ok_or_else(|| self.missing(group, name))?;
        consumer.instance.close(true).await;
        Ok(())
    }

    /// The same for every instance. The records of each last response are not committed.
    pub(crate) async fn delete_all(&self) {
        let all = Vec::from_iter(self.table().drain().map(|(_, (consumer, _))| consumer));
        let releases = Vec::from_iter(all.iter().map(|one| one.instance.release(true)));
        join_all(releases).await;
    }

    /// Ends the instance if its user now has other groups. Otherwise it would keep its partitions,
    /// and the rights of the old groups, until it is idle.
    async fn end_outdated(&self, context: &Context, group: &str, name: &str) {
        let (consumer, _) = match self.table().entry(key(context, group, name)) {
            Entry::Occupied(row) if row.get().0.is_outdated(context) => row.remove(),
            _ => return,
        };
        consumer.instance.release(true).await;
    }

    fn missing(&self, group: &str, name: &str) -> ApiError {
        let message = format!(
            "you have no consumer instance `{}` of group `{}` on node {}. An instance lives on the \
             node of its base_uri, until a restart or {} s without a request; use base_uri and no \
             load balancer, or create the instance again",
            brief(name),
            brief(group),
            self.node_id,
            limits::IDLE.as_secs()
        );
        ApiError::new(error::INSTANCE_NOT_FOUND, message)
    }

    /// Commits for an instance, until the instance is deleted or expires.
    async fn keep(self: Arc<Self>, key: Key, instance: Arc<Instance>) {
        loop {
            sleep(UPKEEP).await;
            {
                let mut table = self.table();
                let own = table.get(&key).filter(|row| Arc::ptr_eq(&row.0.instance, &instance));
                let Some((consumer, used)) = own else { return };
                if used.elapsed() >= limits::IDLE {
                    table.remove(&key);
                    break;
                }
                if used.elapsed() >= UNREAD
                    && let Ok(mut reader) = consumer.reader.try_lock()
                {
                    *reader = None;
                }
            }
            instance.auto_commit().await;
        }
        tracing::info!(group = ?key.1, instance = ?key.2, "a consumer instance has expired");
        instance.release(true).await;
    }
}

fn key(context: &Context, group: &str, name: &str) -> Key {
    (Arc::clone(&context.caller.principal), group.to_owned(), name.to_owned())
}
