//! The snapshots of a quorum, and the one with which it begins.

use std::sync::Arc;

use bytes::Bytes;

use crate::autopilot::settings::Mode;
use crate::file::SnapshotId;
use crate::id::{BrokerEpoch, LeaderEpoch, Offset, ProducerId, Timestamp};
use crate::metadata::image::{
    GROUP_VERSION, KRAFT_VERSION, METADATA_VERSION, METADATA_VERSIONS, SHARE_VERSION,
    STREAMS_VERSION, TRANSACTION_VERSION,
};
use crate::metadata::record::{BrokerId, HoldReason, LeaderRecovery};
use crate::metadata::snapshot::Snapshot;
use crate::metadata::{Image, Record};
use crate::quorum::draft::Draft;
use crate::quorum::partitions::{Departure, ELR_VERSION, remove_broker};
use crate::quorum::records::BrokerChange;
use crate::quorum::voters::VoterSet;
use crate::quorum::{admin, control, records};
use crate::settings::controller::ControllerSettings;
use crate::tiered;

/// The features that are on in a new cluster. `metadata.version` must be its first record.
const DEFAULT_LEVELS: [(&str, i16); 6] = [
    (METADATA_VERSION, *METADATA_VERSIONS.end()),
    (ELR_VERSION, 1),
    (GROUP_VERSION, 1),
    (SHARE_VERSION, 2),
    (STREAMS_VERSION, 1),
    (TRANSACTION_VERSION, 2),
];

/// The `metadata.version` of Kafka 4.3, whose brokers know only level 1 of `share.version`.
const KAFKA_4_3: i16 = 30;

/// Offsets and producer ids that a survivor may have missed.
const OFFSET_LEAP: i64 = 1_000_000_000;

/// Epochs of the quorum, and of one partition, that a survivor may have missed.
const EPOCH_LEAP: i32 = 100_000;

/// A snapshot that also names the voters, as Kafka's do at `kraft.version` 1.
#[derive(Debug)]
pub struct QuorumSnapshot {
    /// The metadata.
    pub metadata: Snapshot,
    /// The voters.
    pub voters: VoterSet,
}

impl QuorumSnapshot {
    /// The bytes of its file, which [`decode`](crate::metadata::snapshot::decode) reads.
    ///
    /// # Errors
    ///
    /// They would not be read as the same image.
    pub fn encode(&self) -> Result<Bytes, String> {
        self.metadata.encode_with(&[control::kraft_version(), control::voters(&self.voters)])
    }
}

/// A survivor's metadata with the brokers of the lost voters fenced. With a session they would stay
/// in their ISRs while the survivor's restarting broker leaves, and it could never lead again.
///
/// # Panics
///
/// If the records contradict the metadata.
#[must_use]
pub fn fence_lost_nodes(image: &Image, lost: &[BrokerId], settings: &ControllerSettings) -> Image {
    let mut draft = Draft::new(settings, image.clone());
    for broker in lost.iter().filter_map(|id| image.broker(*id)).filter(|it| !it.is_fenced) {
        remove_broker(&mut draft, broker.id, Departure::Clean);
        draft.write(records::change_broker(broker, BrokerChange::Fence));
    }
    draft.finish().expect("registered brokers can be fenced").image
}

/// The metadata with which a quorum begins.
#[derive(Debug)]
pub struct Foundation {
    /// Its first snapshot.
    pub metadata: Snapshot,
    /// The quorum's leaders have epochs above this one, which is at least the snapshot's.
    pub epoch: LeaderEpoch,
}

impl Foundation {
    /// The metadata of a new cluster, whose features have their default levels except for these.
    /// Its autopilot is on. The other foundations keep the mode that their metadata have.
    ///
    /// # Errors
    ///
    /// A feature or level is not supported.
    pub fn new_cluster(
        settings: &ControllerSettings,
        features: &[(String, i16)],
        now: Timestamp,
    ) -> Result<Foundation, String> {
        let mut levels = Vec::from(DEFAULT_LEVELS);
        if features.iter().any(|(name, level)| name == METADATA_VERSION && *level <= KAFKA_4_3) {
            levels.iter_mut().filter(|(name, _)| *name == SHARE_VERSION).for_each(|it| it.1 = 1);
        }
        for (name, level) in features {
            check_feature(name, *level)?;
            match levels.iter_mut().find(|(other, _)| *other == name.as_str()) {
                Some((_, default)) => *default = *level,
                None if name == KRAFT_VERSION => {}
                None => levels.push((name.as_str(), *level)),
            }
        }
        let min_isr = settings.min_insync_replicas.filter(|_| levels.contains(&(ELR_VERSION, 1)));
        let min_isr = min_isr.map(|value| admin::min_isr_record(value.to_string()));
        let levels = levels.iter().map(|(name, level)| records::feature_level(name, *level));
        let (mut image, configs) =
            (Image::default(), min_isr.into_iter().chain([Mode::On.record()]));
        for record in levels.chain(configs).chain(settings.bootstrap.iter().cloned()) {
            image.replay(&record).map_err(|error| error.to_string())?;
        }
        Ok(Foundation::new(image, LeaderEpoch(1), now))
    }

    /// The metadata of a single node whose log ends at `end`. Its own copy of the log continues,
    /// so the foundation changes nothing: the first active controller writes the records that it
    /// lacks.
    ///
    /// # Panics
    ///
    /// The image does not end at `end`.
    #[must_use]
    pub fn of_single_node(image: Image, end: SnapshotId, now: Timestamp) -> Foundation {
        assert_eq!(image.version().cast_signed(), end.end.0, "the image ends with the log");
        Foundation::new(image, end.epoch, now)
    }

    /// The metadata of a survivor, whose highest epoch is `epoch`, after a majority is lost.
    /// Brokers may have applied later records, so offsets, epochs and producer ids all leap ahead.
    /// Its ISRs may be outdated, so the leaders of tiered partitions are held.
    #[must_use]
    pub fn of_survivor(image: &Image, epoch: LeaderEpoch, now: Timestamp) -> Foundation {
        let leap = |epoch: i32| epoch.saturating_add(EPOCH_LEAP);
        let partitions = image.records().filter_map(|record| {
            let Record::Partition(mut state) = record else { return None };
            state.leader_epoch = LeaderEpoch(leap(state.leader_epoch.0));
            state.partition_epoch = leap(state.partition_epoch);
            if tiered::has_remote_log(image, state.topic) {
                state.recovery = LeaderRecovery::Held(HoldReason::LostQuorum);
            }
            Some(Record::Partition(state))
        });
        let producer_ids = Record::ProducerIds {
            broker: BrokerId::NONE,
            broker_epoch: BrokerEpoch::NONE.0,
            next: ProducerId(image.next_producer_id().0 + OFFSET_LEAP),
        };
        let mut leaped = image.clone();
        for record in partitions.chain([producer_ids]) {
            leaped.replay(&record).expect("the partitions exist, and producer ids rise");
        }
        let version = leaped.version() + OFFSET_LEAP.unsigned_abs();
        Foundation::new(leaped.moved_to(version), LeaderEpoch(leap(epoch.0)), now)
    }

    pub(super) fn new(image: Image, epoch: LeaderEpoch, timestamp: Timestamp) -> Foundation {
        let id = SnapshotId { end: Offset(image.version().cast_signed()), epoch };
        let metadata = Snapshot { id, image: Arc::new(image), timestamp };
        Foundation { metadata, epoch: epoch.max(LeaderEpoch(1)) }
    }
}

fn check_feature(name: &str, level: i16) -> Result<(), String> {
    let Some((_, levels)) = admin::controller_features().find(|(other, _)| *other == name) else {
        let known = Vec::from_iter(admin::controller_features().map(|(name, _)| name)).join(", ");
        return Err(format!("the feature {name:?} is unknown; the features are {known}"));
    };
    let (min, max) = levels.into_inner();
    match level {
        _ if (min..=max).contains(&level) => Ok(()),
        _ if min == max => Err(format!("{name} cannot be {level}; the only level is {min}")),
        _ => Err(format!("{name} cannot be {level}; the levels are {min} to {max}")),
    }
}
