//! Reads records for a consumer instance.
//!
//! Each read begins at the instance's positions, which advance only when a response is complete.
//! So a read that fails, is cancelled or meets a rebalance loses no record.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use corelog_client::nonblocking::{Caller, Fetcher};
use corelog_http_listener::{ApiError, charged_bytes};
use tokio::time::{Instant, sleep_until};

use super::instance::Instance;
use super::positions::{Mode, Position};
use crate::admin::offsets::Partition;
use crate::context::Context;
use crate::decode::{self, Layout, Shape, View};
use crate::error::{self, Result};
use crate::gather::{self, Gathering};

/// The time between two looks for an assigned partition that does not exist.
const LOOK_AGAIN: Duration = Duration::from_millis(500);

/// The limits of one read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Demand {
    pub(crate) max_bytes: usize,
    /// When records that are there are sent.
    pub(crate) soon: Instant,
    /// When the response is sent without records.
    pub(crate) deadline: Instant,
    /// Only on request, since Confluent's records have no field for a Protobuf message.
    pub(crate) names_messages: bool,
}

/// The connections of an instance to the leaders of its partitions.
pub(super) struct Reader {
    caller: Caller,
    fetcher: Fetcher,
    partitions: BTreeSet<Partition>,
}

impl Reader {
    /// Keeps the connections in `slot` unless they are for another address of the user.
    pub(super) fn of<'a>(
        slot: &'a mut Option<Reader>,
        context: &Context,
        instance: &Instance,
    ) -> &'a mut Reader {
        slot.take_if(|reader| reader.caller != context.caller);
        slot.get_or_insert_with(|| Reader {
            caller: context.caller.clone(),
            fetcher: gather::fetcher(&context.client, instance.config.is_read_committed),
            partitions: BTreeSet::new(),
        })
    }

    /// The next records as a JSON array.
    pub(super) async fn read(
        &mut self,
        context: &Context,
        instance: &Instance,
        demand: Demand,
    ) -> Result<Body> {
        let mut changes = instance.positions.subscribe();
        loop {
            let epoch = check(instance)?;
            let changed = async {
                changes.wait_for(|positions| positions.epoch() != epoch).await.map(drop).ok();
            };
            let gathering = tokio::select! {
                gathering = Box::pin(self.gather(context, instance, demand)) => Some(gathering?),
                () = changed => None,
            };
            if let Some(gathering) = gathering
                && let Some(body) =
                    self.deliver(context, instance, epoch, demand, gathering).await?
            {
                return Ok(body);
            }
            if Instant::now() >= demand.deadline {
                return check(instance).map(|_| Body::from("[]"));
            }
        }
    }

    async fn gather(
        &mut self,
        context: &Context,
        instance: &Instance,
        demand: Demand,
    ) -> Result<Gathering> {
        Box::pin(instance.find_positions(&context.client)).await?;
        let readable = instance.positions.borrow().readable();
        let wanted = readable.len();
        self.align(readable);
        let deadline = match self.partitions.len() < wanted {
            true => demand.deadline.min(Instant::now() + LOOK_AGAIN),
            false => demand.deadline,
        };
        let mut gathering = Gathering::new(usize::MAX, demand.max_bytes);
        if self.partitions.is_empty() {
            sleep_until(deadline).await;
            return Ok(gathering);
        }
        let mut until = deadline;
        loop {
            let wait = until.saturating_duration_since(Instant::now());
            gathering.poll(&mut self.fetcher, wait).await?;
            if !gathering.records.is_empty() {
                until = until.min(demand.soon);
            }
            let has_enough = instance.config.min_bytes.is_some_and(|min| gathering.bytes > min);
            let is_stuck = !gathering.out_of_range.is_empty() || !gathering.deleted.is_empty();
            if has_enough || is_stuck || gathering.is_full() || Instant::now() >= until {
                return Ok(gathering);
            }
        }
    }

    /// Brings the fetcher to the known positions.
    fn align(&mut self, readable: BTreeMap<Partition, Position>) {
        let before = mem::take(&mut self.partitions);
        for ((topic, index), position) in readable {
            let Position::At(offset) = position else { continue };
            if self.fetcher.position(&topic, index) != Some(offset) {
                self.fetcher.seek(&topic, index, offset);
            }
            self.partitions.insert((topic, index));
        }
        for (topic, index) in before.difference(&self.partitions) {
            self.fetcher.remove(topic, *index);
        }
    }

    /// Advances the positions. `None` if there is nothing to deliver.
    async fn deliver(
        &mut self,
        context: &Context,
        instance: &Instance,
        epoch: u64,
        demand: Demand,
        mut gathering: Gathering,
    ) -> Result<Option<Body>> {
        let view = View::Exactly(instance.config.format);
        let names_messages = Some(demand.names_messages);
        let layout = Layout { shape: Shape::V2, key: view, value: view, names_messages };
        let records = mem::take(&mut gathering.records);
        let count = records.len();
        let lines = Box::pin(decode::lines(context, layout, records)).await?;
        let mut next = BTreeMap::new();
        if lines.len() == count && !gathering.has_dropped {
            // The fetcher has also passed markers and aborted records.
            next.extend(self.partitions.iter().filter_map(|partition| {
                let offset = self.fetcher.position(&partition.0, partition.1)?;
                Some((partition.clone(), Position::At(offset)))
            }));
            next.extend(gathering.out_of_range.drain(..).map(|one| (one, Position::OutOfRange)));
        } else {
            next.extend(lines.iter().map(|line| {
                ((Arc::clone(&line.topic), line.partition), Position::At(line.offset + 1))
            }));
        }
        for partition in gathering.deleted.drain(..) {
            context.client.forget(&partition.0);
            next.insert(partition, Position::Committed);
        }
        drop(gathering);
        let array = decode::array(&lines);
        drop(lines);
        let body = Body::from(charged_bytes(array)?);
        let is_current = instance.update(|positions| positions.deliver(epoch, next));
        Ok((is_current && count > 0).then_some(body))
    }
}

/// The epoch of an instance that can read.
fn check(instance: &Instance) -> Result<u64> {
    let positions = instance.positions.borrow();
    if positions.mode == Mode::Idle {
        let message = "the instance has no partitions; POST to its /subscription or /assignments";
        return Err(ApiError::new(error::ILLEGAL_STATE, message));
    }
    positions.fault.clone().map_or(Ok(positions.epoch()), Err)
}
