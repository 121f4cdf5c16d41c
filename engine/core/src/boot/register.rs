//! The commands that a broker sends to the controller after recovery: its holds, its registration,
//! then a new leader epoch for every partition.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::once;

use crate::boot::Recovered;
use crate::id::{LeaderEpoch, TopicPartition};
use crate::io::message::METADATA_SHARD;
use crate::limits::largest_batch;
use crate::metadata::command::RECORD_BYTES;
use crate::metadata::registration::{RegisterBroker, Registration};
use crate::metadata::tiering::{LeaderHold, TieringCommand};
use crate::metadata::{Command, Record};
use crate::tiered;

/// Records of one batch.
const AT_ONCE: usize = 10_000;

/// The part of a registration that recovery does not know.
#[derive(Clone, Debug)]
pub struct RegistrationPlan {
    /// The broker's listeners and rack.
    pub registration: Registration,
    /// No partition may have a lower leader epoch: clients were told of all below it.
    pub least_epoch: LeaderEpoch,
    /// Features, besides `metadata.version`, that a fresh directory finalizes.
    pub features: Vec<(&'static str, i16)>,
    /// The SCRAM credentials and the configs with which empty metadata begin.
    pub bootstrap: Vec<Record>,
}

impl Default for RegistrationPlan {
    fn default() -> RegistrationPlan {
        let (registration, features, bootstrap) = Default::default();
        RegistrationPlan { registration, least_epoch: LeaderEpoch(0), features, bootstrap }
    }
}

impl Recovered {
    /// Gives shard 0 the commands that register this start. Call it with the shards of all
    /// directories, before they start.
    pub fn plan_registration(&mut self, plan: RegistrationPlan) {
        let RegistrationPlan { registration, least_epoch, features, bootstrap } = plan;
        let (holds, elections) = (self.holds(), self.elections(least_epoch));
        let shard = &mut self.shards[usize::from(METADATA_SHARD.0)];
        let (incarnation, directories) = (shard.incarnation.0, shard.directories.clone());
        let register =
            RegisterBroker { registration, incarnation, directories, features, bootstrap };
        // A batch of the controller must fit into the journal.
        let fitting = largest_batch(shard.limits.journal_file_bytes) as usize / RECORD_BYTES;
        let batches = elections.chunks(fitting.min(AT_ONCE));
        let elect = batches.map(|partitions| Command::ElectLeaders(partitions.to_vec()));
        let hold = holds.chunks((fitting / 2).min(AT_ONCE));
        let hold = hold.map(|some| Command::Tiering(TieringCommand::Hold(some.to_vec())));
        let register = once(Command::RegisterBroker(register.into()));
        // The next start takes the registration as proof that the holds are recorded.
        shard.registration = hold.chain(register).chain(elect).collect();
    }

    /// The tiered partitions whose logs may have lost durable records. A crash alone loses none,
    /// and only durable records are uploaded.
    fn holds(&self) -> Vec<LeaderHold> {
        let registered = self.image.broker(self.shards[usize::from(METADATA_SHARD.0)].broker);
        let has_registered =
            registered.is_some_and(|one| Some(one.incarnation) == self.report.last_incarnation);
        let mut doubtful = BTreeSet::new();
        if self.report.rescanned > 0 || !has_registered {
            doubtful.extend(self.image.topics().flat_map(|topic| topic.partitions_from(0)));
        }
        if self.report.rescanned == 0 {
            // The previous start may have rescanned logs, which then lack their earlier epochs.
            let logs = self.shards.iter().flat_map(|shard| &shard.partitions);
            for sound in logs.filter(|one| one.log.epochs.at(one.log.log_start.plus(-1)).is_some())
            {
                doubtful.remove(&sound.partition);
            }
        }
        doubtful.extend(self.report.offline.iter().map(|(partition, _)| *partition));
        let hold = |partition: TopicPartition| {
            let epoch = self.image.partition(partition)?.epochs.leader;
            let hold = LeaderHold { partition, epoch, least: epoch };
            tiered::has_remote_log(&self.image, partition.topic).then_some(hold)
        };
        doubtful.into_iter().filter_map(hold).collect()
    }

    /// Every partition with the lowest epoch that it may get: above all that its log has.
    fn elections(&self, least: LeaderEpoch) -> Vec<(TopicPartition, LeaderEpoch)> {
        let logs = self.shards.iter().flat_map(|shard| &shard.partitions);
        let above_log: BTreeMap<_, _> =
            logs.map(|one| (one.partition, one.log.epochs.latest().next())).collect();
        let all = self.image.topics().flat_map(|topic| topic.partitions_from(0));
        all.map(|one| (one, above_log.get(&one).map_or(least, |next| least.max(*next)))).collect()
    }
}
