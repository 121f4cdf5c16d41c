//! Requests to the active controller.

use std::collections::BTreeMap;
use std::net::IpAddr;

use bytes::Bytes;
use corelog_core::id::{BrokerEpoch, LeaderEpoch, Offset, ProducerId, TopicPartition};
use corelog_core::io::log_end::LogEnd;
use corelog_core::io::peer::{
    CommittedIsr, Envelope, Heartbeat, HeartbeatReply, IsrChange, PeerFailure, PeerResponse,
    Register,
};
use corelog_core::metadata::record::{BrokerId, DirectoryId, LeaderRecovery};
use corelog_core::metadata::tiering::TieringCommand;
use corelog_core::settings::cluster::CONTROLLERS_LACK_TIERING;
use corelog_wire::messages::allocate_producer_ids::AllocateProducerIdsRequest;
use corelog_wire::messages::alter_partition::{self as alter, AlterPartitionRequest};
use corelog_wire::messages::assign_replicas_to_dirs::{
    self as assign, AssignReplicasToDirsRequest,
};
use corelog_wire::messages::broker_heartbeat::{
    BrokerHeartbeatRequest, DeclinedTopic, EpochStart, PeerDelay, ReplicaLogEnd,
};
use corelog_wire::messages::broker_registration::{BrokerRegistrationRequest, Feature, Listener};
use corelog_wire::messages::envelope::EnvelopeRequest;
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::peers::call::{PeerCall, ResponseOf, Sender, grouped, partition_of, wire_index};
use crate::peers::errors::{MISSING, accepted, malformed, result_of};

/// Earlier versions of BrokerRegistration cannot have a feature whose lowest level is 0
/// (KAFKA-17492).
const LEVEL_ZERO_FROM: i16 = 4;

/// The first version of AlterPartition with the broker epochs of the ISR (KIP-903).
const ISR_EPOCHS_FROM: i16 = 3;

fn uuids(directories: &[DirectoryId]) -> Vec<Uuid> {
    directories.iter().map(|id| Uuid(id.0)).collect()
}

impl PeerCall for Register {
    type Request = BrokerRegistrationRequest;

    fn request(&self, sender: &Sender, version: i16) -> Self::Request {
        let protocol = |name: &str| {
            let found = sender.protocols.iter().find(|(listener, _)| listener == name);
            found.map(|(_, protocol)| *protocol).unwrap_or_default()
        };
        let listeners = self.registration.endpoints.iter().map(|endpoint| Listener {
            name: endpoint.name.as_str().into(),
            host: endpoint.host.as_str().into(),
            port: endpoint.port,
            security_protocol: protocol(&endpoint.name) as i16,
        });
        let features = self.features.iter().map(|(name, levels)| Feature {
            name: Str::from_static(name),
            min_supported_version: *levels.start(),
            max_supported_version: *levels.end(),
        });
        let fits = |one: &Feature| one.min_supported_version > 0 || version >= LEVEL_ZERO_FROM;
        BrokerRegistrationRequest {
            broker_id: sender.id,
            cluster_id: sender.cluster_id.clone(),
            incarnation_id: Uuid(self.incarnation),
            listeners: listeners.collect(),
            features: features.filter(fits).collect(),
            rack: self.registration.rack.as_deref().map(Str::from),
            is_migrating_zk_broker: false,
            log_dirs: uuids(&self.directories),
            previous_broker_epoch: self.previous_epoch.unwrap_or(BrokerEpoch::NONE).0,
            has_previous_ended: self.has_previous_ended,
        }
    }

    fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure> {
        accepted(response.error_code)?;
        match response.broker_epoch {
            epoch @ 0.. => Ok(PeerResponse::Register(BrokerEpoch(epoch))),
            epoch => Err(malformed(format!("broker epoch {epoch}"))),
        }
    }
}

fn log_end(log: &LogEnd) -> ReplicaLogEnd {
    let epochs = log.epochs.iter();
    let epochs = epochs.map(|(epoch, start)| EpochStart { epoch: epoch.0, start_offset: start.0 });
    ReplicaLogEnd {
        topic_id: Uuid(log.partition.topic.0),
        partition_index: wire_index(log.partition),
        leader_epoch: log.leader_epoch.0,
        end_offset: log.end.0,
        high_watermark: log.high_watermark.0,
        epochs: epochs.collect(),
        has_stayed_up: log.has_stayed_up,
    }
}

impl PeerCall for Heartbeat {
    type Request = BrokerHeartbeatRequest;

    fn request(&self, sender: &Sender, _: i16) -> Self::Request {
        let fitness = &self.fitness;
        let declined = fitness.declined.iter().map(|one| (Uuid(one.topic.0), wire_index(*one)));
        let topic = |(topic_id, partitions)| DeclinedTopic { topic_id, partitions };
        let delay =
            |(id, us): &(BrokerId, u32)| PeerDelay { broker_id: id.0, delay_us: (*us).into() };
        let effort = self.timings.effort;
        BrokerHeartbeatRequest {
            broker_id: sender.id,
            broker_epoch: self.epoch.0,
            current_metadata_offset: self.metadata_offset.0,
            want_fence: self.wants_fence,
            want_shut_down: self.wants_shutdown,
            log_ends: self.log_ends.iter().map(log_end).collect(),
            declined_topics: grouped(declined).map(topic).collect(),
            declines_all: fitness.declines_all,
            unreachable_brokers: fitness.unreachable.iter().map(|id| id.0).collect(),
            stalled_brokers: fitness.stalled.iter().map(|id| id.0).collect(),
            replica_memory_bytes: fitness.replica_memory.map_or(-1, u64::cast_signed),
            report: self.report.as_ref().map(|report| report.encode()),
            peer_delays: self.timings.delays.iter().map(delay).collect(),
            write_us: effort.and_then(|it| it.write_us).map_or(-1, i64::from),
            traffic: effort.map_or(-1, |it| i64::try_from(it.traffic).unwrap_or(i64::MAX)),
            is_catching_up: effort.is_some_and(|it| it.is_catching_up),
            offline_log_dirs: uuids(&self.offline_directories),
            cordoned_log_dirs: self.cordoned_directories.as_deref().map(uuids),
        }
    }

    fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure> {
        accepted(response.error_code)?;
        Ok(PeerResponse::Heartbeat(HeartbeatReply {
            is_caught_up: response.is_caught_up,
            is_fenced: response.is_fenced,
            should_shut_down: response.should_shut_down,
            activation: (response.activation >= 0).then_some(Offset(response.activation)),
        }))
    }
}

pub(super) struct AlterPartition(pub(super) BrokerEpoch, pub(super) Vec<IsrChange>);

impl PeerCall for AlterPartition {
    type Request = AlterPartitionRequest;

    fn elements(&self) -> usize {
        self.1.len()
    }

    fn request(&self, sender: &Sender, version: i16) -> Self::Request {
        let changes = self.1.iter().map(|one| (one.partition.topic, proposal(one, version)));
        let topics = grouped(changes)
            .map(|(topic, partitions)| alter::TopicRequest { topic_id: Uuid(topic.0), partitions });
        AlterPartitionRequest {
            broker_id: sender.id,
            broker_epoch: self.0.0,
            topics: topics.collect(),
            tiering: None,
        }
    }

    fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure> {
        accepted(response.error_code)?;
        let mut results = BTreeMap::new();
        for topic in response.topics {
            for part in topic.partitions {
                let partition = partition_of(topic.topic_id, part.partition_index)?;
                let result = match result_of(part.error_code) {
                    Ok(()) => Ok(committed(part)?),
                    Err(error) => Err(error),
                };
                results.insert(partition, result);
            }
        }
        let result = |change: IsrChange| {
            (change.partition, results.remove(&change.partition).unwrap_or(Err(MISSING)))
        };
        Ok(PeerResponse::AlterPartition(self.1.into_iter().map(result).collect()))
    }
}

fn proposal(change: &IsrChange, version: i16) -> alter::PartitionRequest {
    let mut part = alter::PartitionRequest {
        partition_index: wire_index(change.partition),
        leader_epoch: change.leader_epoch.0,
        leader_recovery_state: i8::from(change.recovery == LeaderRecovery::Recovering),
        partition_epoch: change.partition_epoch,
        ..Default::default()
    };
    let members = change.isr.iter();
    if version >= ISR_EPOCHS_FROM {
        let members = members
            .map(|(id, epoch)| alter::BrokerState { broker_id: id.0, broker_epoch: epoch.0 });
        part.new_isr_with_epochs = members.collect();
    } else {
        part.new_isr = members.map(|(id, _)| id.0).collect();
    }
    part
}

fn committed(part: alter::PartitionResponse) -> Result<CommittedIsr, PeerFailure> {
    Ok(CommittedIsr {
        leader: BrokerId(part.leader_id),
        leader_epoch: LeaderEpoch(part.leader_epoch),
        partition_epoch: part.partition_epoch,
        isr: part.isr.into_iter().map(BrokerId).collect(),
        recovery: match part.leader_recovery_state {
            0 => LeaderRecovery::Recovered,
            1 => LeaderRecovery::Recovering,
            state => return Err(malformed(format!("leader recovery state {state}"))),
        },
    })
}

pub(super) struct Tiering(pub(super) BrokerEpoch, pub(super) TieringCommand);

impl PeerCall for Tiering {
    type Request = AlterPartitionRequest;

    fn request(&self, sender: &Sender, _: i16) -> Self::Request {
        let (topics, tiering) = (Vec::new(), Some(self.1.encode()));
        AlterPartitionRequest { broker_id: sender.id, broker_epoch: self.0.0, topics, tiering }
    }

    fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure> {
        accepted(response.error_code)?;
        let why = response.tiering.as_deref().unwrap_or(CONTROLLERS_LACK_TIERING);
        Ok(PeerResponse::Tiering(if why.is_empty() { Ok(()) } else { Err(why.to_owned()) }))
    }
}

pub(super) struct AllocateProducerIds(pub(super) BrokerEpoch);

impl PeerCall for AllocateProducerIds {
    type Request = AllocateProducerIdsRequest;

    fn request(&self, sender: &Sender, _: i16) -> Self::Request {
        AllocateProducerIdsRequest { broker_id: sender.id, broker_epoch: self.0.0 }
    }

    fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure> {
        accepted(response.error_code)?;
        let (start, len) = (response.producer_id_start, response.producer_id_len);
        if start < 0 || len <= 0 || start.checked_add(len.into()).is_none() {
            return Err(malformed(format!("a block of {len} producer ids from {start}")));
        }
        Ok(PeerResponse::AllocateProducerIds(ProducerId(start), len.cast_unsigned()))
    }
}

pub(super) struct AssignDirectories(
    pub(super) BrokerEpoch,
    pub(super) Vec<(TopicPartition, DirectoryId)>,
);

impl PeerCall for AssignDirectories {
    type Request = AssignReplicasToDirsRequest;

    fn elements(&self) -> usize {
        self.1.len()
    }

    fn request(&self, sender: &Sender, _: i16) -> Self::Request {
        let replicas = self.1.iter().map(|(partition, directory)| {
            let part = assign::PartitionRequest { partition_index: wire_index(*partition) };
            (Uuid(directory.0), (Uuid(partition.topic.0), part))
        });
        let topic = |(topic_id, partitions)| assign::TopicRequest { topic_id, partitions };
        let directories = grouped(replicas).map(|(id, parts)| assign::DirectoryRequest {
            id,
            topics: grouped(parts).map(topic).collect(),
        });
        AssignReplicasToDirsRequest {
            broker_id: sender.id,
            broker_epoch: self.0.0,
            directories: directories.collect(),
        }
    }

    fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure> {
        accepted(response.error_code)?;
        let mut results = BTreeMap::new();
        for directory in response.directories {
            for topic in directory.topics {
                for part in topic.partitions {
                    let partition = partition_of(topic.topic_id, part.partition_index)?;
                    let replica = (partition, DirectoryId(directory.id.0));
                    results.insert(replica, result_of(part.error_code));
                }
            }
        }
        let result = |replica: &(TopicPartition, DirectoryId)| {
            (replica.0, results.get(replica).copied().unwrap_or(Err(MISSING)))
        };
        Ok(PeerResponse::AssignDirectories(self.1.iter().map(result).collect()))
    }
}

impl PeerCall for Envelope {
    type Request = EnvelopeRequest;

    fn request(&self, _: &Sender, _: i16) -> Self::Request {
        EnvelopeRequest {
            request_data: self.request.clone(),
            request_principal: Some(self.principal.clone()),
            client_host_address: match self.client.to_canonical() {
                IpAddr::V4(ip) => Bytes::copy_from_slice(&ip.octets()),
                IpAddr::V6(ip) => Bytes::copy_from_slice(&ip.octets()),
            },
        }
    }

    fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure> {
        accepted(response.error_code)?;
        let inner = response.response_data.filter(|data| !data.is_empty());
        inner.map(PeerResponse::Envelope).ok_or_else(|| malformed("an empty envelope"))
    }
}
