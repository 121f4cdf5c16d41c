//! The facts outside a replica that its decisions depend on.

use crate::id::{BrokerEpoch, Instant, Offset};
use crate::metadata::Image;
use crate::metadata::image::RegisteredBroker;
use crate::metadata::record::BrokerId;
use crate::settings::controller::drained_nodes;

/// The registered brokers.
pub(crate) trait Brokers {
    fn get(&self, id: BrokerId) -> Option<&RegisteredBroker>;

    /// The broker that is sidelined as slow.
    fn sidelined(&self) -> Option<BrokerId>;

    fn is_drained(&self, id: BrokerId) -> bool;
}

impl Brokers for Image {
    fn get(&self, id: BrokerId) -> Option<&RegisteredBroker> {
        self.broker(id)
    }

    fn sidelined(&self) -> Option<BrokerId> {
        Image::sidelined(self)
    }

    fn is_drained(&self, id: BrokerId) -> bool {
        drained_nodes(self).contains(&id)
    }
}

/// The inputs of a decision.
pub(crate) struct View<'a> {
    pub(crate) now: Instant,
    /// `replica.lag.time.max.ms`
    pub(crate) lag_ms: u64,
    /// `min.insync.replicas`, if it is set.
    pub(crate) min_isr: Option<u32>,
    /// The log start offset.
    pub(crate) start: Offset,
    /// The high watermark.
    pub(crate) high: Offset,
    /// The offset up to which the log is on this broker's disk.
    pub(crate) durable: Offset,
    /// The log end offset.
    pub(crate) end: Offset,
    /// The epoch of this broker's registration.
    pub(crate) broker_epoch: BrokerEpoch,
    pub(crate) brokers: &'a dyn Brokers,
}
