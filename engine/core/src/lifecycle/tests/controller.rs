//! A model of Kafka's controller, as far as the lifecycle depends on it.

use std::sync::Arc;

use crate::id::{BrokerEpoch, Instant, PartitionIndex, TopicId, TopicPartition};
use crate::io::lifecycle::MembershipSetup;
use crate::io::peer::{
    Heartbeat, HeartbeatReply, PeerError, PeerFailure, PeerRequest, PeerResponse, Register,
};
use crate::metadata::image::{Address, METADATA_VERSION, RegisteredBroker};
use crate::metadata::record::{Broker, BrokerId, DirectoryId, PartitionChange, PartitionRecord};
use crate::metadata::registration::{Registration, RunState, StoredRegistration};
use crate::metadata::{Image, Record, first_state};
use crate::settings::cluster::ClusterSettings;

/// The broker under test.
pub(crate) const ME: BrokerId = BrokerId(1);
pub(crate) const INCARNATION: [u8; 16] = [1; 16];
pub(crate) const DIRECTORY: DirectoryId = DirectoryId([3; 16]);
pub(crate) const TOPIC: TopicId = TopicId([7; 16]);
pub(crate) const SESSION_MS: u64 = 9_000;

pub(crate) fn address(host: &str) -> Address {
    Address { host: host.into(), port: 9 }
}

pub(crate) fn settings() -> ClusterSettings {
    ClusterSettings::new(vec![address("controller")])
}

/// The start of a broker with an empty directory.
pub(crate) fn first_start() -> MembershipSetup {
    MembershipSetup {
        registration: Registration::default(),
        stored: StoredRegistration {
            start: 1,
            incarnation: INCARNATION,
            epoch: None,
            host: Some(1),
            directories: [(DIRECTORY, 0)].into(),
            state: RunState::Running,
            anchors: Default::default(),
        },
        successor: None,
        paths: vec!["/a".to_owned(), "/b".to_owned()],
        cordoned: Vec::new(),
        has_unusable_directories: false,
        offline: Vec::new(),
        quarantined: Vec::new(),
    }
}

pub(crate) fn partition(index: u32) -> TopicPartition {
    TopicPartition { topic: TOPIC, index: PartitionIndex(index) }
}

/// A record of this type and version, with these bytes of fields.
fn raw(key: u8, version: u8, fields: &[&[u8]]) -> Record {
    Record::decode(&[&[1, key, version][..], &fields.concat()].concat()).expect("a record")
}

#[derive(Debug, Default)]
pub(crate) struct Controller {
    pub(crate) log: Vec<Record>,
    pub(crate) image: Arc<Image>,
    /// The end of the session of broker [`ME`].
    pub(crate) session: Option<Instant>,
    /// The offset of its latest registration record.
    registered_at: i64,
    /// The result of every request, if they fail.
    pub(crate) error: Option<PeerFailure>,
    pub(crate) registrations: Vec<Register>,
    pub(crate) heartbeats: Vec<Heartbeat>,
}

impl Controller {
    /// With another active broker, 2.
    pub(crate) fn new() -> Controller {
        let mut controller = Controller::default();
        controller.set_feature(METADATA_VERSION, 30);
        controller.admit(BrokerId(2), [2; 16], &[DirectoryId([20; 16])]);
        controller
    }

    pub(crate) fn append(&mut self, record: Record) {
        Arc::make_mut(&mut self.image).replay(&record).expect("a consistent record");
        self.log.push(record);
    }

    pub(crate) fn set_feature(&mut self, name: &str, level: i16) {
        self.append(Record::FeatureLevel { name: name.to_owned(), level });
    }

    pub(crate) fn add_acl(&mut self) {
        self.append(raw(18, 0, &[&[5; 16], &[2], b"\x02t", &[3], b"\x02u", b"\x02*", &[3, 3, 0]]));
    }

    /// Registers a controller without endpoints that supports this feature.
    pub(crate) fn register_controller(&mut self, feature: &str) {
        let name = [&[feature.len() as u8 + 1], feature.as_bytes()].concat();
        self.append(raw(27, 0, &[&[0, 0, 0, 9], &[9; 16], &[0, 1, 2], &name, &[0, 0, 0, 1, 0, 0]]));
    }

    pub(crate) fn unregister(&mut self) {
        let epoch = self.own().epoch.0.to_be_bytes();
        self.append(raw(1, 0, &[&ME.0.to_be_bytes(), &epoch, &[0]]));
        self.session = None;
    }

    pub(crate) fn own(&self) -> &RegisteredBroker {
        self.image.broker(ME).expect("a registration")
    }

    fn write(&mut self, broker: &RegisteredBroker) {
        let ids: Vec<u8> = broker.directories.iter().flat_map(|id| id.0).collect();
        let fields: &[&[u8]] = &[
            &broker.id.0.to_be_bytes(),
            &[0],
            &broker.incarnation,
            &broker.epoch.0.to_be_bytes(),
            b"\x02\x02L\x07broker\x00\x09\x00\x00\x00",
            &[1, 0, broker.is_fenced.into(), 0],
            &[1, 0, ids.len() as u8 + 1, broker.directories.len() as u8 + 1],
            &ids,
        ];
        self.append(raw(0, 3, fields));
    }

    fn next(&self, id: BrokerId, incarnation: [u8; 16], ids: &[DirectoryId]) -> RegisteredBroker {
        RegisteredBroker {
            cordoned_directories: None,
            features: Vec::new(),
            id,
            epoch: BrokerEpoch(self.log.len() as i64),
            incarnation,
            endpoints: Vec::new(),
            rack: None,
            is_fenced: true,
            is_shutting_down: false,
            directories: ids.to_vec(),
        }
    }

    /// Registers and unfences another process.
    pub(crate) fn admit(&mut self, id: BrokerId, incarnation: [u8; 16], ids: &[DirectoryId]) {
        self.write(&RegisteredBroker { is_fenced: false, ..self.next(id, incarnation, ids) });
    }

    /// Adds a partition of [`TOPIC`] whose first replica is in `directory` of broker [`ME`]. The
    /// first member of the ISR leads it.
    pub(crate) fn add_partition(&mut self, directory: DirectoryId, replicas: &[i32], isr: &[i32]) {
        if self.image.topic_by_id(TOPIC).is_none() {
            self.append(Record::Topic { name: "t".into(), id: TOPIC });
        }
        let index = PartitionIndex(self.image.partition_count() as u32);
        let of = |id: &i32| if *id == ME.0 { directory } else { DirectoryId([*id as u8 * 10; 16]) };
        self.append(Record::Partition(PartitionRecord {
            replicas: replicas.iter().copied().map(BrokerId).collect(),
            isr: isr.iter().copied().map(BrokerId).collect(),
            leader: isr.first().map_or(BrokerId::NONE, |id| BrokerId(*id)),
            directories: replicas.iter().map(of).collect(),
            ..first_state(Broker { id: ME, directory }, TOPIC, index)
        }));
    }

    pub(crate) fn elect(&mut self, index: u32, leader: BrokerId) {
        let change = PartitionChange::of(TOPIC, PartitionIndex(index));
        self.append(Record::PartitionChange(PartitionChange { leader: Some(leader), ..change }));
    }

    /// Moves the broker's leaderships away, or gives it the partitions that have no leader.
    pub(crate) fn set_fenced(&mut self, is_fenced: bool) {
        let (image, own) =
            (self.image.clone(), RegisteredBroker { is_fenced, ..self.own().clone() });
        if !is_fenced {
            self.write(&own);
        }
        for index in 0..image.partition_count() as u32 {
            let state = image.partition(partition(index)).expect("a partition");
            if is_fenced && state.leader == ME {
                let next = state.isr.iter().find(|other| **other != ME);
                self.elect(index, next.copied().unwrap_or(BrokerId::NONE));
            } else if !is_fenced && state.leader == BrokerId::NONE && state.isr.contains(&ME) {
                self.elect(index, ME);
            }
        }
        if is_fenced {
            self.write(&own);
        }
    }

    pub(crate) fn assign(&mut self, replicas: &[(TopicPartition, DirectoryId)]) {
        for (partition, id) in replicas {
            let topic = self.image.topic_by_id(partition.topic).expect("a topic");
            let ids = topic.replicas(partition.index);
            let ids = ids.map(|(one, old)| if one == ME { *id } else { old.expect("a directory") });
            let (directories, change) =
                (Some(ids.collect()), PartitionChange::of(TOPIC, partition.index));
            self.append(Record::PartitionChange(PartitionChange { directories, ..change }));
        }
    }

    /// Fences the broker if its session has expired.
    pub(crate) fn expire(&mut self, now: Instant) {
        if self.session.take_if(|end| *end <= now).is_some() && !self.own().is_fenced {
            self.set_fenced(true);
        }
    }

    pub(crate) fn answer(
        &mut self,
        request: PeerRequest,
        now: Instant,
    ) -> Result<PeerResponse, PeerFailure> {
        self.error.clone().map_or(Ok(()), Err)?;
        match request {
            PeerRequest::Register(register) => self.register(*register),
            PeerRequest::Heartbeat(heartbeat) => self.heartbeat(heartbeat, now),
            PeerRequest::AssignDirectories(epoch, replicas) => {
                assert_eq!(epoch, self.own().epoch);
                self.assign(&replicas);
                let results = replicas.iter().map(|(partition, _)| (*partition, Ok(())));
                Ok(PeerResponse::AssignDirectories(results.collect()))
            }
            other => panic!("the controller is sent {other:?}"),
        }
        .map_err(PeerFailure::Refused)
    }

    fn register(&mut self, register: Register) -> Result<PeerResponse, PeerError> {
        let mut own = self.next(ME, register.incarnation, &register.directories);
        self.registrations.push(register);
        let first = own.directories[0];
        if self.image.brokers().any(|other| other.id != ME && other.directories.contains(&first)) {
            return Err(PeerError::InvalidRegistration);
        }
        match self.image.broker(ME) {
            Some(old) if old.incarnation == own.incarnation => {
                (own.epoch, own.is_fenced) = (old.epoch, old.is_fenced);
            }
            _ if self.session.is_some() => return Err(PeerError::DuplicateBrokerRegistration),
            _ => {}
        }
        self.registered_at = self.log.len() as i64;
        self.write(&own);
        Ok(PeerResponse::Register(own.epoch))
    }

    fn heartbeat(&mut self, heartbeat: Heartbeat, now: Instant) -> Result<PeerResponse, PeerError> {
        assert!(!heartbeat.wants_shutdown, "an incarnation that has shut down cannot be resumed");
        if self.image.broker(ME).is_none_or(|own| own.epoch != heartbeat.epoch) {
            return Err(PeerError::StaleBrokerEpoch);
        }
        let is_caught_up = heartbeat.metadata_offset.0 >= self.registered_at;
        let is_fenced = heartbeat.wants_fence || (self.own().is_fenced && !is_caught_up);
        if is_fenced != self.own().is_fenced {
            self.set_fenced(is_fenced);
        }
        self.session = Some(now.plus_ms(SESSION_MS));
        self.heartbeats.push(heartbeat);
        Ok(PeerResponse::Heartbeat(HeartbeatReply {
            is_caught_up,
            is_fenced,
            should_shut_down: false,
            activation: None,
        }))
    }
}
