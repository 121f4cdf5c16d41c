//! Runs in which the autopilot has rounds that are short enough to act, among all other faults.

use corelog_core::autopilot::settings::{COPY_RATE, INTERVAL, REPLACE_AFTER};
use corelog_core::metadata::Record;
use corelog_core::metadata::record::{ConfigRecord, ConfigResource};

use super::faults::Fault;
use super::plan::Plan;
use crate::sim::rng::Rng;

fn config((name, value): (&str, u64)) -> Record {
    Record::Config(ConfigRecord {
        resource: ConfigResource::Broker,
        resource_name: String::new(),
        name: name.to_owned(),
        value: Some(value.to_string()),
    })
}

impl Plan {
    /// Most outages of a broker last long enough for its replicas to be rebuilt, if the cluster has
    /// a fourth broker. The operator's moves may have a throttle.
    pub(super) fn with_short_rounds(mut self, seed: u64) -> Plan {
        let Some(quorum) = &mut self.quorum else { return self };
        let rng = &mut Rng::stream(seed, "autopilot");
        let times = [(INTERVAL, rng.pick(&[50, 150])), (REPLACE_AFTER, rng.pick(&[1, 200]))];
        let cap = rng.one_in(3).then_some((COPY_RATE, 200_000));
        quorum.machine.bootstrap.extend(times.into_iter().chain(cap).map(config));
        quorum.move_rate = rng.pick(&[None, Some(50_000)]);
        self.faults.push(Fault::Kill);
        self
    }
}
