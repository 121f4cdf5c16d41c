//! What connections and requests count with. Each counts its own end when it is dropped.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use corelog_core::id::{Instant, TopicId};
use corelog_core::io::request::Append;
use corelog_core::io::share::AcquiredRange;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;

use super::clients::SharedCounts;
use super::counters::ShardCounters;
use crate::clients::{ClientKey, Link, MovedLink};
use crate::monitor::LoginEvent;
use crate::shares::{Acknowledged, ShareTotals};
use crate::traffic::Counts;
use crate::usage::Use;

/// An open connection.
pub struct ConnectionMeter {
    counters: Rc<ShardCounters>,
    listener: Arc<str>,
    /// The client id of its last request, so that the next need not look it up.
    client: RefCell<Option<(Arc<str>, SharedCounts)>>,
    link: Rc<RefCell<Link>>,
    /// Whether the link has the client's current names.
    is_identified: Cell<bool>,
}

impl ConnectionMeter {
    pub fn new(counters: &Rc<ShardCounters>, listener: &str) -> ConnectionMeter {
        counters.totals.borrow_mut().accepted += 1;
        ConnectionMeter::open(counters, listener)
    }

    /// For a connection that another shard has handed over.
    pub fn adopted(counters: &Rc<ShardCounters>, listener: &str) -> ConnectionMeter {
        counters.totals.borrow_mut().adopted += 1;
        ConnectionMeter::open(counters, listener)
    }

    fn open(counters: &Rc<ShardCounters>, listener: &str) -> ConnectionMeter {
        let (mut totals, listener) = (counters.totals.borrow_mut(), Arc::<str>::from(listener));
        *totals.connections.entry(listener.clone()).or_default() += 1;
        let link = Rc::new(Link::new(counters.shard.instant()).into());
        let (client, is_identified) = Default::default();
        ConnectionMeter { counters: counters.clone(), listener, client, link, is_identified }
    }

    /// Takes the state of a connection that leaves this shard.
    pub fn take_moved(&self) -> MovedLink {
        let ShardCounters { shard, roster, .. } = &*self.counters;
        self.link.borrow_mut().take_moved(&mut roster.borrow_mut(), shard.instant())
    }

    /// Continues with that state.
    pub fn adopt(&self, moved: MovedLink) {
        let ShardCounters { shard, roster, .. } = &*self.counters;
        self.link.borrow_mut().adopt(&mut roster.borrow_mut(), moved, shard.instant());
    }

    /// The client has named its library.
    pub fn renamed(&self) {
        self.is_identified.set(false);
    }

    /// The connection is not read for so long.
    pub fn muted(&self, ms: u64) {
        if ms > 0 {
            self.link.borrow_mut().muted(self.counters.shard.instant(), ms);
        }
    }

    /// Counts an event of its authentication.
    pub fn login(&self, event: LoginEvent) {
        let logins = &mut self.counters.totals.borrow_mut().logins;
        *logins.entry((event, self.listener.clone())).or_default() += 1;
    }

    /// A request begins. `key` is called only if the client's names may have changed.
    pub fn begin(
        &self,
        api: ApiKey,
        client_id: &Arc<str>,
        key: impl FnOnce() -> ClientKey,
    ) -> RequestMeter {
        let counters = self.counters.clone();
        let mut last = self.client.borrow_mut();
        last.take_if(|(id, _)| !Arc::ptr_eq(id, client_id));
        self.is_identified.set(self.is_identified.get() && last.is_some());
        let look_up = || (client_id.clone(), counters.clients.borrow_mut().of(client_id));
        let client = last.get_or_insert_with(look_up).1.clone();
        client.borrow_mut().requests += 1;
        counters.totals.borrow_mut().counts.requests += 1;
        let (began, mut link) = (counters.shard.instant(), self.link.borrow_mut());
        // ApiVersions precedes the login, and brings the library's name.
        if api != ApiKey::ApiVersions && !self.is_identified.replace(true) {
            link.identify(&mut counters.roster.borrow_mut(), Arc::new(key()), began);
        }
        let is_rapid = link.request(api, began);
        let is_probe = Cell::new(false);
        RequestMeter { began, counters, client, link: self.link.clone(), is_rapid, is_probe, api }
    }
}

impl Drop for ConnectionMeter {
    fn drop(&mut self) {
        if let Some(open) = self.counters.totals.borrow_mut().connections.get_mut(&self.listener) {
            *open -= 1;
        }
        let ShardCounters { shard, roster, .. } = &*self.counters;
        self.link.borrow_mut().close(&mut roster.borrow_mut(), shard.instant());
    }
}

/// What is counted of a batch once the engine has answered.
#[derive(Clone, Copy)]
pub struct Batch {
    pub topic: TopicId,
    bytes: u32,
    records: u32,
}

impl Batch {
    pub fn of(append: &Append) -> Batch {
        let (bytes, records) = (append.batch.len() as u32, append.header.count());
        Batch { topic: append.partition.topic, bytes, records }
    }
}

/// A request that is being answered.
pub struct RequestMeter {
    counters: Rc<ShardCounters>,
    client: SharedCounts,
    link: Rc<RefCell<Link>>,
    is_rapid: bool,
    is_probe: Cell<bool>,
    api: ApiKey,
    began: Instant,
}

impl RequestMeter {
    /// The API of the request.
    #[must_use]
    pub fn api(&self) -> ApiKey {
        self.api
    }

    /// It is not taken up at once, but when the result is dropped.
    pub fn queue(&self) -> QueueMeter<'_> {
        self.counters.totals.borrow_mut().queued += 1;
        QueueMeter(self)
    }

    /// A fetch says whether it is a consumer's. If not, it only looks at its logs or copies them,
    /// which is no use of their topics, and makes its client no reader.
    pub fn consumes(&self, is_consumer: bool) {
        if !is_consumer && !self.is_probe.replace(true) {
            self.link.borrow_mut().probes();
        }
    }

    /// The client may use the topic, and sets about it.
    pub fn uses(&self, topic: TopicId, kind: Use) {
        if !self.is_probe.get() {
            self.counters.marker.set(topic, kind);
        }
    }

    /// A batch was acknowledged.
    pub fn produced(&self, batch: Batch) {
        let (bytes_in, records_in) = (batch.bytes.into(), batch.records.into());
        let more = Counts { bytes_in, records_in, batches_in: 1, ..Counts::default() };
        self.add(Some(batch.topic), more);
        let request = (self.began, self.is_rapid);
        self.link.borrow_mut().produced(request, batch.topic, batch.bytes, batch.records);
    }

    /// Batches of a mirror were appended.
    pub fn copied(&self, topic: TopicId, bytes_in: u64, records_in: u64, batches_in: u64) {
        self.add(Some(topic), Counts { bytes_in, records_in, batches_in, ..Counts::default() });
        self.link.borrow_mut().wrote(self.began, topic, [bytes_in, records_in, batches_in]);
    }

    /// So many bytes were read of a partition.
    pub fn fetched(&self, topic: TopicId, bytes_out: u64) {
        self.add(Some(topic), Counts { bytes_out, reads: 1, ..Counts::default() });
        match self.is_probe.get() {
            true => self.link.borrow().probed(self.began, bytes_out),
            false => self.link.borrow().fetched(self.began, topic, bytes_out),
        }
    }

    /// A share fetch has found no records in a partition.
    pub fn polled(&self, topic: TopicId) {
        self.link.borrow().fetched(self.began, topic, 0);
    }

    /// The client acts in a group.
    pub fn used_group(&self, group: &str) {
        self.link.borrow().used_group(self.began, group);
    }

    /// The client commits these offsets, by topic and partition.
    pub fn committed(&self, offsets: impl Iterator<Item = ((TopicId, i32), i64)>) {
        self.link.borrow_mut().committed(self.began, offsets);
    }

    /// The result of something other than a write or a read. An error counts for the client.
    pub fn answered(&self, result: ErrorCode) {
        if result != ErrorCode::None {
            self.link.borrow().failed(self.began, self.api, None, result);
        }
    }

    /// A member of a share group is sent these records of a partition.
    pub fn delivered(&self, group: &str, ranges: &[AcquiredRange]) {
        self.count_share(group, |totals| {
            for range in ranges {
                let records = range.last.0.abs_diff(range.first.0) + 1;
                totals.delivered += records;
                totals.redelivered += if range.delivery_count > 1 { records } else { 0 };
            }
        });
    }

    /// The acknowledgements of a partition are durable.
    pub fn acknowledged(&self, group: &str, records: Acknowledged) {
        self.count_share(group, |totals| {
            totals.acknowledged.iter_mut().zip(records).for_each(|(sum, more)| *sum += more);
        });
    }

    fn count_share(&self, group: &str, add: impl FnOnce(&mut ShareTotals)) {
        let now = self.counters.shard.instant();
        self.counters.totals.borrow_mut().shares.count(group, now, add);
    }

    /// The acknowledgements of a partition are refused.
    pub fn unacknowledged(&self, error: ErrorCode) {
        let errors = &mut self.counters.totals.borrow_mut().errors;
        *errors.entry((ApiKey::ShareAcknowledge, error)).or_default() += 1;
        self.answered(error);
    }

    /// A follower has read so many bytes of a partition.
    pub fn replicated(&self, bytes: u64) {
        self.counters.totals.borrow_mut().replicated_bytes += bytes;
    }

    /// A partition of a produce or a fetch is answered with an error. The topic, if it exists.
    pub fn failed(&self, topic: Option<TopicId>, error: ErrorCode) {
        *self.counters.totals.borrow_mut().errors.entry((self.api, error)).or_default() += 1;
        let more = match self.api {
            ApiKey::Produce => Counts { refused_batches: 1, ..Counts::default() },
            _ => Counts { reads: 1, failed_reads: 1, ..Counts::default() },
        };
        self.add(topic, more);
        let used = topic.filter(|_| !self.is_probe.get());
        self.link.borrow().failed(self.began, self.api, used, error);
    }

    /// A batch is refused because a record names no schema of the topic's subject.
    pub fn invalid_schema(&self) {
        self.counters.totals.borrow_mut().invalid_schema_batches += 1;
    }

    /// A batch is refused because its schema ids cannot be checked now.
    pub fn unchecked_schema(&self) {
        self.counters.totals.borrow_mut().unchecked_schema_batches += 1;
    }

    fn elapsed_us(&self) -> u64 {
        self.counters.shard.instant().0.saturating_sub(self.began.0)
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
        let us = self.elapsed_us();
        self.counters.totals.borrow_mut().durations.entry(self.api).or_default().record(us);
    }
}

/// A request that waits for memory, or for the work thread to decode it.
pub struct QueueMeter<'a>(&'a RequestMeter);

impl Drop for QueueMeter<'_> {
    fn drop(&mut self) {
        let mut totals = self.0.counters.totals.borrow_mut();
        totals.queued -= 1;
        totals.queue_times.entry(self.0.api).or_default().record(self.0.elapsed_us());
    }
}
