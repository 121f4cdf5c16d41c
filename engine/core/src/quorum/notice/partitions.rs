//! Changes of partitions that an operator should know of.

use std::fmt;
use std::sync::Arc;

use crate::id::PartitionIndex;
use crate::metadata::record::BrokerId;
use crate::quorum::notice::Severity;

/// One line of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartitionNotice {
    /// The summary of a decision.
    Changed {
        /// Its cause.
        cause: ChangeCause,
        /// The partitions that it changed.
        partitions: usize,
        /// Those of them with a new leader.
        elected: usize,
        /// Those of them that have lost their leader and got no other.
        offline: usize,
    },
    /// A replica outside the ISR and the ELR was chosen as the leader.
    UncleanElection {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        index: PartitionIndex,
        /// The replica.
        leader: BrokerId,
    },
    /// The decision has more unclean elections than are logged.
    MoreUncleanElections,
    /// Restarted replicas were elected without the logs of other brokers.
    Unconfirmed {
        /// The number of partitions.
        partitions: usize,
        /// The first of them, as `topic-index`.
        first: String,
        /// Its leader.
        leader: BrokerId,
        /// A broker whose log of it was not compared.
        missing: BrokerId,
    },
    /// A broker has returned without committed records of so many partitions. The first of them.
    Stale(BrokerId, usize, String),
}

/// Why partitions were changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeCause {
    /// This broker was fenced, shuts down, has restarted or was unregistered.
    Departure(BrokerId),
    /// The sessions of so many brokers have expired together.
    Departures(usize),
    /// Directories of this broker have failed.
    FailedDirectories(BrokerId),
    /// Partitions had no leader.
    Offline,
    /// Replicas of partitions without a leader have reported their logs.
    Comparison,
    /// Leaders were drained, or were not the preferred replicas.
    Balance,
    /// Leaders have asked for successors.
    Declined,
    /// Followers cannot reach their leaders.
    BrokenLinks,
    /// Too few replicas reach leaders whose ISRs have shrunk already.
    IsolatedLeaders,
    /// An ElectLeaders request.
    Election,
    /// An AlterPartitionReassignments request.
    Reassignment,
}

impl PartitionNotice {
    /// How serious it is.
    #[must_use]
    pub fn severity(&self) -> Severity {
        match self {
            PartitionNotice::Changed { cause: ChangeCause::IsolatedLeaders, .. } => {
                Severity::Warning
            }
            PartitionNotice::Changed { offline: 0, .. } => Severity::Info,
            PartitionNotice::Changed { .. }
            | PartitionNotice::Unconfirmed { .. }
            | PartitionNotice::Stale(..) => Severity::Warning,
            PartitionNotice::UncleanElection { .. } | PartitionNotice::MoreUncleanElections => {
                Severity::Error
            }
        }
    }
}

impl fmt::Display for PartitionNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PartitionNotice::Changed { cause, partitions, elected, offline } => {
                write!(
                    f,
                    "{cause}: changed {partitions} partition(s), {elected} with a new leader"
                )?;
                if *offline > 0 {
                    write!(f, ", {offline} offline until an eligible replica returns")?;
                }
                Ok(())
            }
            PartitionNotice::UncleanElection { topic, index, leader } => write!(
                f,
                "unclean election of broker {} for {topic}-{}: it was in neither the ISR nor the \
                 ELR, so acknowledged records may be lost",
                leader.0, index.0
            ),
            PartitionNotice::Unconfirmed { partitions, first, leader, missing } => write!(
                f,
                "unconfirmed election in {partitions} partition(s), such as {first}: broker {} has \
                 restarted, and leads without a comparison with the log of broker {}; if the \
                 leader's disk was restored or has dropped writes, acknowledged records are lost",
                leader.0, missing.0
            ),
            PartitionNotice::Stale(broker, partitions, first) => write!(
                f,
                "broker {} has returned without committed records of {partitions} partition(s), \
                 such as {first}, and will fetch them again; unless its directory was restored, \
                 check whether its disk drops confirmed writes",
                broker.0
            ),
            PartitionNotice::MoreUncleanElections => write!(
                f,
                "further unclean elections of this decision are counted but not logged; \
                 `corelog metadata dump` shows the partitions"
            ),
        }
    }
}

impl fmt::Display for ChangeCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ChangeCause::Departure(broker) => write!(f, "broker {} leaves its ISRs", broker.0),
            ChangeCause::Departures(count) => write!(f, "{count} brokers leave their ISRs"),
            ChangeCause::FailedDirectories(broker) => {
                write!(f, "directories of broker {} have failed", broker.0)
            }
            ChangeCause::Offline => write!(f, "election for offline partitions"),
            ChangeCause::Comparison => write!(f, "election by comparing logs"),
            ChangeCause::Balance => write!(f, "leader balance"),
            ChangeCause::Declined => write!(f, "damaged replicas give up their leaderships"),
            ChangeCause::BrokenLinks => write!(f, "followers cannot reach their leaders"),
            ChangeCause::IsolatedLeaders => write!(
                f,
                "leaders that too few replicas reach are replaced, which drops the records written \
                 with acks=0 or acks=1 since their links broke"
            ),
            ChangeCause::Election => write!(f, "requested election"),
            ChangeCause::Reassignment => write!(f, "requested reassignment"),
        }
    }
}
