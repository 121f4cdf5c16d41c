//! The replacement of a voter that stays absent by a spare controller.
//!
//! It takes two changes of the voters: the addition, and then the removal. A config of Kafka's
//! unknown resource type is committed before the first, so that the next leader of the quorum
//! finishes the replacement at once, and adds no second spare.

use crate::metadata::record::{BrokerId, ConfigRecord, ConfigResource};
use crate::metadata::{Image, Record};

const RESOURCE_NAME: &str = "corelog.voters";
const NAME: &str = "replacing";

/// A replacement that has begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replacement {
    /// The voter that is to leave.
    pub absent: BrokerId,
    /// The number of voters before and after it.
    pub voters: usize,
}

impl Replacement {
    /// The one in progress. A later release may append fields.
    #[must_use]
    pub fn of(image: &Image) -> Option<Replacement> {
        let mut fields = image.private_config(RESOURCE_NAME, NAME)?.split(' ');
        let absent = BrokerId(fields.next()?.parse().ok()?);
        Some(Replacement { absent, voters: fields.next()?.parse().ok()? })
    }

    /// The record that begins a replacement, or with `None` ends it.
    #[must_use]
    pub fn record(of: Option<Replacement>) -> Record {
        Record::Config(ConfigRecord {
            resource: ConfigResource::Other(0),
            resource_name: RESOURCE_NAME.to_owned(),
            name: NAME.to_owned(),
            value: of.map(|one| format!("{} {}", one.absent.0, one.voters)),
        })
    }
}
