//! The sidelined broker, the last return of each broker that has been sidelined, and how often
//! slowness has passed from one to the next.
//!
//! They are configs of Kafka's unknown resource type, which Java brokers and earlier releases
//! ignore. A later release may append fields to their values.

use super::evidence::{Cause, Evidence};
use crate::autopilot::settings::{MODE, Mode};
use crate::id::{BrokerEpoch, Timestamp};
use crate::metadata::Image;
use crate::metadata::record::{BrokerId, ConfigRecord, ConfigResource, Record};

const RESOURCE_NAME: &str = "corelog.slow";

/// The config of the [`Sidelining`]. That of a [`Return`] is named after the broker's id.
const SIDELINED: &str = "sidelined";
const RELAYS: &str = "relays";

/// The decision to sideline a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sidelining {
    pub(super) broker: BrokerId,
    /// It applies only to this registration.
    pub(super) epoch: BrokerEpoch,
    pub(super) at: Timestamp,
    /// How often in a row the broker has been slow again soon after its return.
    pub(super) relapses: u32,
    pub(super) evidence: Evidence,
}

/// The end of a [`Sidelining`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Return {
    pub(super) at: Timestamp,
    pub(super) relapses: u32,
}

/// The times in a row that a sidelined broker has recovered, and another has turned slow instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Relays {
    /// Of the last.
    pub(super) at: Timestamp,
    pub(super) count: u32,
    /// The greater figure against its two brokers.
    pub(super) us: u32,
}

fn config(name: String, value: Option<String>) -> Record {
    let (resource, resource_name) = (ConfigResource::Other(0), RESOURCE_NAME.to_owned());
    Record::Config(ConfigRecord { resource, resource_name, name, value })
}

impl Sidelining {
    /// The stored one, even if it does not apply any more.
    pub(super) fn of(image: &Image) -> Option<Sidelining> {
        let mut fields = image.private_config(RESOURCE_NAME, SIDELINED)?.split(' ');
        Some(Sidelining {
            broker: BrokerId(fields.next()?.parse().ok()?),
            epoch: BrokerEpoch(fields.next()?.parse().ok()?),
            at: Timestamp(fields.next()?.parse().ok()?),
            relapses: fields.next()?.parse().ok()?,
            evidence: Evidence {
                cause: if fields.next()? == "disk" { Cause::Disk } else { Cause::Responses },
                us: fields.next()?.parse().ok()?,
                others_us: fields.next()?.parse().ok()?,
            },
        })
    }

    pub(super) fn record(&self) -> Record {
        let Sidelining { broker: BrokerId(id), epoch, at, relapses, evidence } = self;
        let Evidence { cause, us, others_us } = evidence;
        let cause = if *cause == Cause::Disk { "disk" } else { "responses" };
        let value = format!("{id} {} {} {relapses} {cause} {us} {others_us}", epoch.0, at.0);
        config(SIDELINED.to_owned(), Some(value))
    }

    /// The records that end it. A failover between the two loses nothing.
    pub(super) fn end(&self, at: Timestamp) -> Vec<Record> {
        let value = format!("{} {}", at.0, self.relapses);
        vec![config(self.broker.0.to_string(), Some(value)), config(SIDELINED.to_owned(), None)]
    }

    /// Whether its broker has not registered again, and has not been unregistered.
    pub(super) fn is_current(&self, image: &Image) -> bool {
        image.broker(self.broker).is_some_and(|broker| broker.epoch == self.epoch)
    }
}

impl Return {
    pub(super) fn of(image: &Image, broker: BrokerId) -> Option<Return> {
        let mut fields = image.private_config(RESOURCE_NAME, &broker.0.to_string())?.split(' ');
        let at = Timestamp(fields.next()?.parse().ok()?);
        Some(Return { at, relapses: fields.next()?.parse().ok()? })
    }
}

impl Relays {
    pub(super) fn of(image: &Image) -> Option<Relays> {
        let mut fields = image.private_config(RESOURCE_NAME, RELAYS)?.split(' ');
        let at = Timestamp(fields.next()?.parse().ok()?);
        Some(Relays { at, count: fields.next()?.parse().ok()?, us: fields.next()?.parse().ok()? })
    }

    pub(super) fn record(self) -> Record {
        config(RELAYS.to_owned(), Some(format!("{} {} {}", self.at.0, self.count, self.us)))
    }
}

impl Image {
    /// The broker that is sidelined as slow. It is unfenced and keeps fetching, but leads, and is
    /// in an ISR, only where a partition needs it. There is none unless `autopilot` is `on`.
    #[must_use]
    pub fn sidelined(&self) -> Option<BrokerId> {
        let stored = Sidelining::of(self).filter(|stored| stored.is_current(self))?;
        let mode = Mode::parse(self.broker_configs(None).get(MODE)?)?;
        (mode == Mode::On).then_some(stored.broker)
    }
}
