//! The upgrade from a format that had no retention. Its topics kept all records, so the default of
//! seven days must not begin to delete them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::boot::Recovered;
use crate::io::dynamic::DynamicConfigs;
use crate::io::message::METADATA_SHARD;
use crate::limits::largest_batch;
use crate::metadata::command::{AlterConfigs, Alteration, Configured, Mode};
use crate::metadata::{Command, Topic};

const RETENTION_MS: &str = "retention.ms";
const BROKER_RETENTION_MS: &str = "log.retention.ms";

/// An upper bound for the bytes of one config record, with the longest topic name.
const CONFIG_RECORD_BYTES: usize = 512;

/// Below the limit on the records of one command.
const TOPICS_PER_COMMAND: usize = 10_000;

impl Recovered {
    /// Sets `retention.ms=-1` on each topic that would lose records to the default, and returns
    /// their names. Call it after [`plan_registration`](Self::plan_registration): the commands
    /// become part of the registration, and no retention runs before that is complete.
    pub fn plan_unlimited_retention(&mut self) -> BTreeSet<Arc<str>> {
        let shard = &mut self.shards[usize::from(METADATA_SHARD.0)];
        assert!(!shard.registration.is_empty(), "the registration is not planned yet");
        let dynamic = DynamicConfigs::of(&self.image, shard.broker);
        if [&dynamic.own, &dynamic.cluster].iter().any(|set| set.contains_key(BROKER_RETENTION_MS))
        {
            return BTreeSet::new();
        }
        let defaults = dynamic.log_defaults(&shard.defaults);
        let topics: Vec<_> = self
            .image
            .topics()
            .filter(|topic| {
                !topic.configs.contains_key(RETENTION_MS)
                    && defaults.with(&topic.configs).retention.deletes
            })
            .collect();
        let fitting = largest_batch(shard.limits.journal_file_bytes) as usize / CONFIG_RECORD_BYTES;
        shard.registration.extend(topics.chunks(fitting.min(TOPICS_PER_COMMAND)).map(|topics| {
            let alterations = topics.iter().map(|topic| unlimited_retention(topic)).collect();
            Command::AlterConfigs(AlterConfigs { alterations, mode: Mode::Apply, max_groups: 0 })
        }));
        topics.iter().map(|topic| topic.name.clone()).collect()
    }
}

fn unlimited_retention(topic: &Topic) -> Alteration {
    let mut to = BTreeMap::clone(&topic.configs);
    to.insert(RETENTION_MS.to_owned(), "-1".to_owned());
    let of = Configured::Topic(topic.name.clone());
    Alteration { of, from: topic.configs.clone(), to: Arc::new(to) }
}
