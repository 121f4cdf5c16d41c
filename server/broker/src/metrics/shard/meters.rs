//! What connections and requests count with. Each counts its own end when it is dropped.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use corelog_core::id::{Instant, TopicId};
use corelog_core::io::request::Append;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;

use super::clients::SharedCounts;
use super::counters::ShardCounters;
use crate::metrics::traffic::Counts;

/// An open connection.
pub(crate) struct ConnectionMeter {
    counters: Rc<ShardCounters>,
    /// The client id of its last request, so that the next need not look it up.
    client: RefCell<Option<(Arc<str>, SharedCounts)>>,
}

impl ConnectionMeter {
    pub(crate) fn new(counters: &Rc<ShardCounters>) -> ConnectionMeter {
        let mut totals = counters.totals.borrow_mut();
        totals.accepted += 1;
        totals.connections += 1;
        ConnectionMeter { counters: counters.clone(), client: RefCell::default() }
    }

    /// A request begins.
    pub(crate) fn begin(&self, api: ApiKey, client_id: &Arc<str>) -> RequestMeter {
        let counters = self.counters.clone();
        let mut last = self.client.borrow_mut();
        last.take_if(|(id, _)| !Arc::ptr_eq(id, client_id));
        let look_up = || (client_id.clone(), counters.clients.borrow_mut().of(client_id));
        let client = last.get_or_insert_with(look_up).1.clone();
        client.borrow_mut().requests += 1;
        counters.totals.borrow_mut().counts.requests += 1;
        RequestMeter { began: counters.shard.instant(), counters, client, api }
    }
}

impl Drop for ConnectionMeter {
    fn drop(&mut self) {
        self.counters.totals.borrow_mut().connections -= 1;
    }
}

/// What is counted of a batch once the engine has answered.
#[derive(Clone, Copy)]
pub(crate) struct Batch {
    pub(crate) topic: TopicId,
    bytes: u32,
    records: u32,
}

impl Batch {
    pub(crate) fn of(append: &Append) -> Batch {
        let (bytes, records) = (append.batch.len() as u32, append.header.count());
        Batch { topic: append.partition.topic, bytes, records }
    }
}

/// A request that is being answered.
pub(crate) struct RequestMeter {
    counters: Rc<ShardCounters>,
    client: SharedCounts,
    api: ApiKey,
    began: Instant,
}

impl RequestMeter {
    /// A batch was acknowledged.
    pub(crate) fn produced(&self, batch: Batch) {
        let (bytes_in, records_in) = (batch.bytes.into(), batch.records.into());
        let more = Counts { bytes_in, records_in, batches_in: 1, ..Counts::default() };
        self.add(Some(batch.topic), more);
    }

    /// So many bytes were read of a partition.
    pub(crate) fn fetched(&self, topic: TopicId, bytes_out: u64) {
        self.add(Some(topic), Counts { bytes_out, reads: 1, ..Counts::default() });
    }

    /// A partition of a produce or a fetch is answered with an error. The topic, if it exists.
    pub(crate) fn failed(&self, topic: Option<TopicId>, error: ErrorCode) {
        *self.counters.totals.borrow_mut().errors.entry((self.api, error)).or_default() += 1;
        let more = match self.api {
            ApiKey::Produce => Counts { refused_batches: 1, ..Counts::default() },
            _ => Counts { reads: 1, failed_reads: 1, ..Counts::default() },
        };
        self.add(topic, more);
    }

    fn add(&self, topic: Option<TopicId>, more: Counts) {
        let ShardCounters { shard, totals, topics, .. } = &*self.counters;
        totals.borrow_mut().counts.add(&more);
        self.client.borrow_mut().add(&more);
        if let Some(topic) = topic {
            let exists = |topic| shard.image().topic_by_id(topic).is_some();
            topics.borrow_mut().add(topic, &Counts { requests: 1, ..more }, exists);
        }
    }
}

impl Drop for RequestMeter {
    fn drop(&mut self) {
        let us = self.counters.shard.instant().0.saturating_sub(self.began.0);
        self.counters.totals.borrow_mut().durations.entry(self.api).or_default().record(us);
    }
}
