//! Why the metadata was not changed: each refusal carries the facts and can say what to do about
//! them. Which of Kafka's errors a client gets is the broker's to choose; the one that Kafka
//! answers is named with each.

mod deletion;
mod placement;

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::id::{ProducerId, TopicId};
use crate::metadata::holding::TargetFault;
use crate::metadata::name::{CLUSTER_METADATA, NameFault};
use crate::metadata::record::{BrokerId, MAX_STRING};

pub use deletion::DeleteRefusal;
pub use placement::PlacementFault;

/// Why a whole command was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// `POLICY_VIOLATION`: the topics of one request have more partitions than this together.
    PartitionsPerRequest(u64),
    /// `POLICY_VIOLATION`: the command needs more records than this.
    RecordsPerCommand(usize),
    /// `POLICY_VIOLATION`: the command's records have more bytes than this.
    BytesPerCommand(usize),
    /// `POLICY_VIOLATION`: the command needs this level of `corelog.version`, which a node lacks.
    Level(i16, FeatureFault),
    /// `UNKNOWN_SERVER_ERROR`: fewer producer ids are left than a block has.
    ProducerIdsExhausted(ProducerId),
}

/// Why a topic was not created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CreateRefusal {
    /// `INVALID_REQUEST`: the request names it more than once.
    NamedTwice,
    /// `INVALID_REQUEST`: it is the metadata log's own.
    Reserved,
    /// `INVALID_TOPIC_EXCEPTION`: no topic can have this name.
    Name(NameFault),
    /// `INVALID_TOPIC_EXCEPTION`: this topic's metrics would have the same names.
    Collision(Arc<str>),
    /// `TOPIC_ALREADY_EXISTS`.
    Exists,
    /// `INVALID_CONFIG`: these configs have no value.
    ConfigsWithoutValue(Vec<String>),
    /// `INVALID_CONFIG`: a config's name or value is longer than a record can hold.
    ConfigTooLong {
        /// Bytes of the longer of the two.
        length: usize,
    },
    /// `INVALID_CONFIG`: the topic cannot have its target.
    Target(TargetFault),
    /// `INVALID_REQUEST`: a replication factor beside assignments.
    FactorBesideAssignments(i16),
    /// `INVALID_REQUEST`: a number of partitions beside assignments.
    PartitionsBesideAssignments(i32),
    /// `INVALID_REPLICA_ASSIGNMENT`.
    Assignment(AssignmentFault),
    /// `INVALID_REPLICATION_FACTOR`: neither positive nor -1.
    ReplicationFactor(i16),
    /// `INVALID_REPLICATION_FACTOR`: all directories are cordoned.
    Cordoned,
    /// `INVALID_REPLICATION_FACTOR`: more replicas than brokers.
    TooFewBrokers {
        /// The replication factor asked for, or the default.
        factor: u16,
        /// How many brokers there are.
        brokers: u16,
    },
    /// A cluster cannot place its partitions.
    Placement(PlacementFault),
    /// `INVALID_PARTITIONS`: neither positive nor -1.
    Partitions(i32),
    /// `POLICY_VIOLATION`, not `INVALID_PARTITIONS`: the number is no wrong number of partitions,
    /// there is only no room for it as long as the operator allows no more.
    NoRoom {
        /// Partitions of this topic.
        wanted: u32,
        /// Partitions there are, with those of topics before it in the command.
        present: u64,
        /// The most there may be.
        limit: u64,
    },
    /// `UNKNOWN_SERVER_ERROR`: the id that the broker made up is taken or reserved.
    Id(TopicId),
}

/// What is wrong with a manual assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AssignmentFault {
    /// A partition is assigned twice.
    PartitionTwice(i32),
    /// A partition has no replica.
    NoBrokers {
        /// The partition.
        partition: i32,
    },
    /// A replica is on a broker that does not exist.
    UnknownBroker {
        /// The partition.
        partition: i32,
        /// The broker.
        broker: BrokerId,
    },
    /// Two replicas of a partition are on one broker.
    BrokerTwice {
        /// The partition.
        partition: i32,
        /// The broker.
        broker: BrokerId,
    },
    /// A replica is on a broker whose directories are all cordoned.
    CordonedBroker {
        /// The partition.
        partition: i32,
        /// The broker.
        broker: BrokerId,
    },
    /// A partition has another number of replicas than the rest of its topic.
    ReplicaCount {
        /// The partition.
        partition: i32,
        /// Its replicas.
        replicas: usize,
        /// The topic's replication factor.
        factor: u16,
    },
    /// All brokers of a partition are fenced or shut down.
    NoActiveBroker {
        /// The partition.
        partition: i32,
    },
    /// The partitions are not numbered 0, 1, 2, …; this one is missing.
    Gap(i32),
    /// All directories of the broker are cordoned.
    Cordoned,
}

/// Why a topic did not get more partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GrowRefusal {
    /// `UNKNOWN_TOPIC_OR_PARTITION`.
    UnknownTopic,
    /// `INVALID_REQUEST`: what it keeps finds its partition by the number of all.
    Internal,
    /// `INVALID_REPLICATION_FACTOR`: all directories are cordoned.
    Cordoned,
    /// `INVALID_PARTITIONS`: it has as many, or more.
    NoIncrease {
        /// Partitions it has.
        present: u32,
        /// Partitions asked for.
        wanted: i32,
    },
    /// `INVALID_REPLICA_ASSIGNMENT`: the number of assignments is not that of new partitions.
    AssignmentCount {
        /// New partitions.
        partitions: u32,
        /// Assignments.
        assignments: usize,
    },
    /// `INVALID_REPLICA_ASSIGNMENT`.
    Assignment(AssignmentFault),
    /// A cluster cannot place the new partitions.
    Placement(PlacementFault),
    /// `POLICY_VIOLATION`: the topics of one request grow by more than this together.
    TooMany(usize),
    /// `POLICY_VIOLATION`: more than there may be.
    NoRoom {
        /// New partitions.
        wanted: u32,
        /// Partitions there are, with those of topics before it in the command.
        present: u64,
        /// The most there may be.
        limit: u64,
    },
}

/// Why configs were not altered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AlterRefusal {
    /// `UNKNOWN_TOPIC_OR_PARTITION`.
    UnknownTopic(Arc<str>),
    /// `INVALID_CONFIG`: a config's name or value is longer than a record can hold.
    TooLong {
        /// Bytes of the longer of the two.
        length: usize,
    },
    /// `POLICY_VIOLATION`: so many groups have configs of their own, and no more may.
    TooManyGroups(usize),
    /// `POLICY_VIOLATION`: there are so many subscriptions to metrics, and no more may be.
    TooManySubscriptions(usize),
    /// `POLICY_VIOLATION`: so many entities have quotas, and no more may.
    TooManyEntities(usize),
    /// `INVALID_CONFIG`: a cluster refuses the change of this config, for this reason.
    ClusterRule(&'static str, &'static str),
    /// `INVALID_CONFIG`: a lower `min.insync.replicas` would take the eligible leaders of this
    /// offline partition, given by topic and number.
    Offline(Arc<str>, u32),
    /// `INVALID_CONFIG`: the topic cannot have its new target.
    Target(TargetFault),
}

/// `INVALID_UPDATE_VERSION`: why no feature was updated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureRefusal {
    /// The first feature that cannot be.
    pub name: String,
    /// The level that was asked for.
    pub level: i16,
    /// Why not.
    pub fault: FeatureFault,
}

/// Why a feature cannot have a level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FeatureFault {
    /// There is no such feature.
    Unknown,
    /// Only these levels are supported.
    Unsupported(RangeInclusive<i16>),
    /// A registered broker supports only these levels.
    Broker(BrokerId, RangeInclusive<i16>),
    /// A controller supports only these levels.
    Controller(BrokerId, RangeInclusive<i16>),
    /// A voter has not reported its levels.
    SilentVoter(BrokerId),
    /// An upgrade, from this higher level.
    Lower(i16),
    /// A downgrade, from this lower level.
    Higher(i16),
    /// The log has records that the level does not know.
    LosesMetadata,
    /// The cluster needs its present level. The text has the reason and the remedy.
    InUse(String),
}

impl fmt::Display for FeatureRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let FeatureRefusal { name, level, fault } = self;
        write!(f, "no feature was updated, since {name} cannot be {level}: {fault}")
    }
}

impl fmt::Display for FeatureFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FeatureFault::Unknown => write!(f, "it is unknown; name one that the broker describes"),
            FeatureFault::Unsupported(levels) => {
                write!(f, "choose a supported level, {} to {}", levels.start(), levels.end())
            }
            FeatureFault::Broker(id, levels) => {
                let (id, min, max) = (id.0, levels.start(), levels.end());
                write!(f, "broker {id} supports levels {min} to {max}; upgrade or unregister it")
            }
            FeatureFault::Controller(id, levels) => {
                let (id, min, max) = (id.0, levels.start(), levels.end());
                write!(f, "controller {id} supports levels {min} to {max}; upgrade it")
            }
            FeatureFault::SilentVoter(BrokerId(id)) => {
                write!(f, "controller {id} does not report its levels; start or remove that voter")
            }
            FeatureFault::Lower(now) => write!(f, "it is {now} now; ask for a downgrade"),
            FeatureFault::Higher(now) => write!(f, "it is {now} now; ask for an upgrade"),
            FeatureFault::LosesMetadata => write!(f, "metadata could be lost; leave it as it is"),
            FeatureFault::InUse(why) => f.write_str(why),
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refusal::PartitionsPerRequest(max) => write!(
                f,
                "the topics of this request have more than {max} partitions together; create \
                 them in several requests"
            ),
            Refusal::RecordsPerCommand(max) => write!(
                f,
                "this request needs more than {max} metadata records; split it into several"
            ),
            Refusal::BytesPerCommand(max) => write!(
                f,
                "this request needs more than {max} bytes of metadata; split it into several"
            ),
            Refusal::Level(level, fault) => {
                write!(f, "this change needs level {level} of corelog.version, but {fault}")
            }
            Refusal::ProducerIdsExhausted(next) => write!(
                f,
                "producer ids are used up: the next would be {}; idempotent and transactional \
                 producers need a new cluster",
                next.0
            ),
        }
    }
}

impl fmt::Display for CreateRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CreateRefusal::NamedTwice => {
                write!(f, "the request names this topic more than once; name it once")
            }
            CreateRefusal::Reserved => {
                write!(f, "{CLUSTER_METADATA} is the metadata log itself; choose another name")
            }
            CreateRefusal::Name(fault) => fault.fmt(f),
            CreateRefusal::Collision(with) => write!(
                f,
                "the name collides with the topic '{with}', because metrics spell '.' as '_'; \
                 choose another name"
            ),
            CreateRefusal::Cordoned => AssignmentFault::Cordoned.fmt(f),
            CreateRefusal::Exists => write!(f, "a topic of this name already exists"),
            CreateRefusal::ConfigsWithoutValue(names) => write!(
                f,
                "configs without a value: {}; give each a value or leave it out",
                names.join(", ")
            ),
            CreateRefusal::ConfigTooLong { length } => {
                write!(f, "a config of {length} bytes; names and values have at most {MAX_STRING}")
            }
            CreateRefusal::FactorBesideAssignments(factor) => {
                write!(f, "replication factor {factor} beside a manual assignment; set it to -1")
            }
            CreateRefusal::PartitionsBesideAssignments(partitions) => write!(
                f,
                "{partitions} partitions beside a manual assignment; set the number to -1"
            ),
            CreateRefusal::Target(fault) => fault.fmt(f),
            CreateRefusal::Assignment(fault) => fault.fmt(f),
            CreateRefusal::ReplicationFactor(factor) => {
                write!(f, "replication factor {factor}; give a positive one, or -1 for the default")
            }
            CreateRefusal::TooFewBrokers { factor, brokers } => write!(
                f,
                "replication factor {factor} with {brokers} broker(s); ask for at most {brokers}, \
                 or set clamp.replication.factor=true on the broker"
            ),
            CreateRefusal::Placement(fault) => fault.fmt(f),
            CreateRefusal::Partitions(partitions) => {
                write!(f, "{partitions} partitions; give a positive number, or -1 for the default")
            }
            CreateRefusal::NoRoom { wanted, present, limit } => write!(
                f,
                "{wanted} more partitions beside the {present} there are exceed the broker's \
                 limit of {limit}; ask for fewer, or delete topics"
            ),
            CreateRefusal::Id(id) => {
                write!(f, "the id {id} that was chosen for this topic cannot be used; try again")
            }
        }
    }
}

impl fmt::Display for AssignmentFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AssignmentFault::PartitionTwice(partition) => {
                write!(f, "partition {partition} is assigned more than once; assign it once")
            }
            AssignmentFault::NoBrokers { partition } => {
                write!(f, "partition {partition} is assigned to no broker; name one")
            }
            AssignmentFault::UnknownBroker { partition, broker } => write!(
                f,
                "partition {partition} is assigned to broker {}, which does not exist; name one \
                 that does",
                broker.0
            ),
            AssignmentFault::BrokerTwice { partition, broker } => write!(
                f,
                "partition {partition} is assigned to broker {} more than once; name it once",
                broker.0
            ),
            AssignmentFault::CordonedBroker { partition, broker } => write!(
                f,
                "partition {partition} is assigned to broker {}, whose log directories are all \
                 cordoned; name another broker",
                broker.0
            ),
            AssignmentFault::ReplicaCount { partition, replicas, factor } => write!(
                f,
                "partition {partition} is assigned {replicas} replica(s), but the topic has \
                 {factor}; assign {factor}"
            ),
            AssignmentFault::NoActiveBroker { partition } => write!(
                f,
                "all brokers of partition {partition} are fenced or shutting down; name an active \
                 broker"
            ),
            AssignmentFault::Cordoned => {
                write!(f, "all log directories are cordoned; take one out of cordoned.log.dirs")
            }
            AssignmentFault::Gap(missing) => {
                write!(f, "partition {missing} is not assigned; number the partitions 0, 1, 2, …")
            }
        }
    }
}

impl fmt::Display for GrowRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GrowRefusal::UnknownTopic => write!(f, "there is no topic of this name"),
            GrowRefusal::Internal => write!(
                f,
                "an internal topic cannot grow: what it keeps finds its partition by the number \
                 of all, and would be lost"
            ),
            GrowRefusal::NoIncrease { present, wanted } => write!(
                f,
                "the topic has {present} partition(s); ask for more than that in place of {wanted}"
            ),
            GrowRefusal::AssignmentCount { partitions, assignments } => write!(
                f,
                "{partitions} partition(s) are to be added, and {assignments} assigned; assign each"
            ),
            GrowRefusal::Assignment(fault) => fault.fmt(f),
            GrowRefusal::Placement(fault) => fault.fmt(f),
            GrowRefusal::Cordoned => AssignmentFault::Cordoned.fmt(f),
            GrowRefusal::TooMany(max) => {
                write!(f, "at most {max} partitions are added by one request; ask in steps")
            }
            GrowRefusal::NoRoom { wanted, present, limit } => write!(
                f,
                "{wanted} more partitions beside the {present} there are exceed the broker's \
                 limit of {limit}; ask for fewer, or delete topics"
            ),
        }
    }
}

impl fmt::Display for AlterRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AlterRefusal::UnknownTopic(name) => write!(f, "there is no topic named '{name}'"),
            AlterRefusal::TooLong { length } => {
                write!(f, "a config of {length} bytes; names and values have at most {MAX_STRING}")
            }
            AlterRefusal::Target(fault) => fault.fmt(f),
            AlterRefusal::ClusterRule(config, why) => write!(f, "{config} {why}"),
            AlterRefusal::Offline(topic, index) => write!(
                f,
                "min.insync.replicas cannot fall while {topic}-{index} has no leader, since that \
                 partition would then need an unclean election; start its brokers first, or lower \
                 it only for topics that have all their leaders"
            ),
            AlterRefusal::TooManyEntities(limit) => write!(
                f,
                "{limit} entities have quotas, the most that may; replace some by a default"
            ),
            AlterRefusal::TooManySubscriptions(limit) => {
                write!(f, "there are {limit} subscriptions, the most that may be; delete some")
            }
            AlterRefusal::TooManyGroups(limit) => write!(
                f,
                "{limit} groups have configs of their own, the most that may; delete those of some"
            ),
        }
    }
}

impl std::error::Error for Refusal {}
impl std::error::Error for GrowRefusal {}
impl std::error::Error for AlterRefusal {}
impl std::error::Error for CreateRefusal {}
impl std::error::Error for AssignmentFault {}
