//! Random inputs of the controller's change builder, each with the record that it builds, for
//! `tests/clients/reference/PartitionChanges.java` to compare with Kafka's.
//!
//! A case is a line of `name=value` words. Lists have commas, and records are hexadecimal.

use std::io::{self, BufWriter, Write};
use std::process::ExitCode;

use corelog_core::id::{LeaderEpoch, PartitionIndex, TopicId, TopicPartition};
use corelog_core::metadata::Record;
use corelog_core::metadata::image::{PartitionEpochs, PartitionState};
use corelog_core::metadata::record::{BrokerId, DirectoryId, LeaderRecovery, PartitionRecord};
use corelog_core::quorum::partitions::builder::{ChangeBuilder, ElectionKind, Target};
use corelog_tests::sim::rng::Rng;

/// The brokers of a case.
const BROKERS: usize = 7;

/// Prints one case for each seed.
pub(crate) fn print(first_seed: u64, seeds: u64) -> ExitCode {
    let mut out = BufWriter::new(io::stdout().lock());
    let printed = (first_seed..first_seed + seeds)
        .try_for_each(|seed| writeln!(out, "seed={seed} {}", Draw::new(seed).case()));
    match printed.and_then(|()| out.flush()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("cannot print the cases: {error}");
            ExitCode::FAILURE
        }
    }
}

struct Draw {
    rng: Rng,
    brokers: Vec<BrokerId>,
    /// Whether the lists of the case need not be consistent, as an ISR outside the replicas.
    is_arbitrary: bool,
}

impl Draw {
    fn new(seed: u64) -> Draw {
        let mut rng = Rng::stream(seed, "partition change");
        // Ids above 15 and above 65,535 are in another order in Kafka's ELR.
        let bound = rng.pick(&[8, 50, 1 << 31]);
        let mut brokers = Vec::new();
        while brokers.len() < BROKERS {
            let id = BrokerId(rng.below(bound) as i32);
            if !brokers.contains(&id) {
                brokers.push(id);
            }
        }
        Draw { is_arbitrary: rng.one_in(5), rng, brokers }
    }

    fn case(mut self) -> String {
        let record = self.partition();
        let state = state(&record);
        let replicas = if self.rng.one_in(4) { self.replicas() } else { state.replicas.to_vec() };
        let isr = match self.rng.below(3) {
            0 => self.subset(&replicas),
            1 => self.subset(state.isr),
            _ => state.isr.to_vec(),
        };
        let (adding, removing) = match self.rng.one_in(4) {
            true => self.reassignment(&replicas),
            false => (state.adding.to_vec(), state.removing.to_vec()),
        };
        let elections = [ElectionKind::Online, ElectionKind::Preferred, ElectionKind::Unclean];
        let target = Target {
            election: self.rng.pick(&elections),
            isr: &isr,
            replicas: &replicas,
            removing: &removing,
            adding: &adding,
            recovery: if self.rng.one_in(8) { self.recovery() } else { state.recovery },
            directory: self.rng.one_in(6).then(|| (self.rng.pick(&self.brokers), self.directory())),
            unclean_shutdown: self.rng.one_in(3).then(|| self.rng.pick(state.replicas)),
        };
        let live = self.subset(&self.brokers.clone());
        let builder = ChangeBuilder {
            partition: TopicPartition { topic: record.topic, index: record.index },
            state,
            directories: &record.directories,
            min_isr: self.rng.within(1..=4) as usize,
            has_elr: !self.rng.one_in(3),
            is_acceptable: &|id| live.contains(&id),
            default_directory: &|id| DirectoryId(((1 << 64) | id.0 as u128).to_be_bytes()),
        };
        line(&record, &builder, &target, &live)
    }

    fn partition(&mut self) -> PartitionRecord {
        let replicas = self.replicas();
        let isr = self.subset(&replicas);
        let leaders = self.subset(&isr);
        let outside = Vec::from_iter(replicas.iter().copied().filter(|id| !isr.contains(id)));
        let mut last_known = self.subset(&replicas);
        last_known.truncate(self.rng.pick(&[0, 0, 1, 1, 1, 2]));
        let (adding, removing) =
            if self.rng.one_in(3) { self.reassignment(&replicas) } else { Default::default() };
        PartitionRecord {
            topic: TopicId(self.rng.id()),
            index: PartitionIndex(self.rng.below(100_000) as u32),
            leader: leaders.first().copied().unwrap_or(BrokerId::NONE),
            recovery: self.recovery(),
            leader_epoch: LeaderEpoch(self.rng.below(100) as i32),
            partition_epoch: self.rng.below(100) as i32,
            directories: replicas.iter().map(|_| self.directory()).collect(),
            eligible_leaders: Some(self.subset(&outside)),
            last_eligible_leaders: Some(last_known),
            replicas,
            isr,
            removing,
            adding,
        }
    }

    fn replicas(&mut self) -> Vec<BrokerId> {
        let mut replicas = self.brokers.clone();
        self.rng.shuffle(&mut replicas);
        replicas.truncate(self.rng.within(1..=6) as usize);
        replicas
    }

    /// Each size is as likely, and the order is random.
    fn subset(&mut self, all: &[BrokerId]) -> Vec<BrokerId> {
        let is_any = self.is_arbitrary && self.rng.one_in(2);
        let mut some = if is_any { self.brokers.clone() } else { all.to_vec() };
        self.rng.shuffle(&mut some);
        some.truncate(self.rng.within(0..=some.len() as u64) as usize);
        some
    }

    /// The adding and the removing replicas.
    fn reassignment(&mut self, replicas: &[BrokerId]) -> (Vec<BrokerId>, Vec<BrokerId>) {
        let adding = self.subset(replicas);
        let others = Vec::from_iter(replicas.iter().copied().filter(|id| !adding.contains(id)));
        (adding, self.subset(&others))
    }

    fn recovery(&mut self) -> LeaderRecovery {
        if self.rng.one_in(4) { LeaderRecovery::Recovering } else { LeaderRecovery::Recovered }
    }

    /// One of Kafka's three reserved ids, or of two others.
    fn directory(&mut self) -> DirectoryId {
        DirectoryId(self.rng.pick(&[0, 1, 2, 1 << 100, u128::MAX]).to_be_bytes())
    }
}

fn state(record: &PartitionRecord) -> PartitionState<'_> {
    PartitionState {
        leader: record.leader,
        epochs: PartitionEpochs { leader: record.leader_epoch, partition: record.partition_epoch },
        replicas: &record.replicas,
        isr: &record.isr,
        adding: &record.adding,
        removing: &record.removing,
        eligible_leaders: record.eligible_leaders.as_deref().unwrap_or_default(),
        last_eligible_leaders: record.last_eligible_leaders.as_deref().unwrap_or_default(),
        recovery: record.recovery,
    }
}

fn line(
    partition: &PartitionRecord,
    builder: &ChangeBuilder<'_>,
    target: &Target<'_>,
    live: &[BrokerId],
) -> String {
    let built = Some(builder.build(target)).filter(|built| !built.is_empty());
    let record = built.map(|built| Record::PartitionChange(built.change).encode());
    let (moved, directory) = target.directory.unzip();
    let words = [
        ("partition", hex(&Record::Partition(partition.clone()).encode())),
        ("live", list(live)),
        ("minIsr", builder.min_isr.to_string()),
        ("elr", builder.has_elr.to_string()),
        ("election", format!("{:?}", target.election).to_uppercase()),
        ("isr", list(target.isr)),
        ("replicas", list(target.replicas)),
        ("removing", list(target.removing)),
        ("adding", list(target.adding)),
        ("recovery", format!("{:?}", target.recovery).to_uppercase()),
        ("moved", list(moved.as_slice())),
        ("directory", directory.map(|id| hex(&id.0)).unwrap_or_default()),
        ("uncleanShutdown", list(target.unclean_shutdown.as_slice())),
        ("record", hex(&record.unwrap_or_default())),
    ];
    words.map(|(name, value)| format!("{name}={value}")).join(" ")
}

fn list(brokers: &[BrokerId]) -> String {
    Vec::from_iter(brokers.iter().map(|id| id.0.to_string())).join(",")
}

fn hex(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(2 * bytes.len());
    for byte in bytes {
        text.push(char::from(b"0123456789abcdef"[usize::from(byte >> 4)]));
        text.push(char::from(b"0123456789abcdef"[usize::from(byte & 15)]));
    }
    text
}
