//! The log lines of a controller that has no quorum or no leader.

use std::fmt;
use std::sync::Arc;

use crate::metadata::image::Address;
use crate::metadata::record::BrokerId;
use crate::quorum::notice::Severity;

/// A node, and the address at which it was asked.
pub type Asked = (BrokerId, Address);

/// A node that shows that a cluster exists already.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Caller {
    /// A member of a quorum.
    Controller(BrokerId),
    /// A broker that has the metadata of a quorum.
    Broker(BrokerId),
}

/// One line of the log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FormingNotice {
    /// A listed voter does not respond, for this reason.
    WaitingForVoter(Asked, String),
    /// All agree, and this node is to found the quorum.
    WaitingForFounder(BrokerId),
    /// The address of a listed voter is that of this other node.
    WrongNode(Asked, BrokerId),
    /// A listed voter lists the first nodes, and this node the second.
    OtherVoters(Asked, Vec<BrokerId>, Vec<BrokerId>),
    /// A node has the first cluster id, and this node or another one the second.
    OtherCluster(Asked, Arc<str>, Arc<str>),
    /// A node is in another quorum of this cluster.
    OtherQuorum(Asked),
    /// This node has the metadata of a single node, and another one has a quorum without them.
    UnusedFoundation(Asked),
    /// A listed voter only joins existing quorums.
    OnlyJoins(Asked),
    /// A listed voter has lost its quorum directory.
    VoterLost(Asked),
    /// These nodes each have the metadata of a single node.
    SeveralFoundations(Vec<BrokerId>),
    /// This node would form a new cluster, but a node of an existing one calls it.
    Called(Caller),
    /// This node only joins an existing quorum, and none of these addresses has one.
    NoQuorum(Vec<Address>),
    /// This node has lost its quorum directory, and has found no quorum.
    Lost,
    /// This node is no voter of the quorum, whose leader is at this address.
    NotVoter(Asked, Address),
    /// This node is no voter of the quorum, which has no leader.
    NotVoterWithoutLeader,
    /// This node has joined a quorum whose metadata no responding node has.
    NoMetadata,
    /// The quorum has no leader, so many voters, and these do not respond.
    NoMajority(usize, Vec<Asked>),
    /// A majority has been missing for longer than a failover or a restart takes.
    LastingOutage,
}

impl FormingNotice {
    /// How serious it is.
    #[must_use]
    pub fn severity(&self) -> Severity {
        use FormingNotice::*;
        match self {
            WaitingForVoter(..) | WaitingForFounder(_) | NoQuorum(_) => Severity::Info,
            VoterLost(_)
            | Lost
            | NotVoter(..)
            | NotVoterWithoutLeader
            | NoMetadata
            | LastingOutage
            | NoMajority(..) => Severity::Warning,
            WrongNode(..)
            | OtherVoters(..)
            | OtherCluster(..)
            | OtherQuorum(_)
            | OnlyJoins(_)
            | UnusedFoundation(_)
            | SeveralFoundations(_)
            | Called(_) => Severity::Error,
        }
    }

    /// Whether too few voters may be left for an election.
    pub(super) fn lacks_majority(&self) -> bool {
        use FormingNotice::*;
        matches!(self, NoMajority(..) | NotVoterWithoutLeader | VoterLost(_))
    }

    /// Whether it is normal for a moment during a start or an election.
    pub(super) fn is_transient(&self) -> bool {
        use FormingNotice::*;
        matches!(
            self,
            WaitingForVoter(..)
                | WaitingForFounder(_)
                | VoterLost(_)
                | NoQuorum(_)
                | Lost
                | NotVoterWithoutLeader
                | NoMetadata
                | NoMajority(..)
        )
    }
}

const NOT_FORMED: &str = "cannot form the controller quorum";
const RECOVER: &str =
    "If a majority is lost for good, run `corelog cluster recover` on a surviving voter";

fn node((id, address): &Asked) -> String {
    format!("node {} at {address}", id.0)
}

fn ids(ids: &[BrokerId]) -> String {
    ids.iter().map(|id| id.0.to_string()).collect::<Vec<_>>().join(", ")
}

fn called(caller: Caller) -> String {
    let (kind, id, remedy) = match caller {
        Caller::Controller(id) => (
            "controller",
            id,
            "To rejoin that cluster, list all its voters in this node's settings, and restart",
        ),
        Caller::Broker(id) => (
            "broker",
            id,
            "To keep that cluster, start its controllers, restore this node's directories, or \
             follow docs/failures.md for a majority that is lost for good; in a migration, stop \
             this node, empty its directories and run `corelog migrate controllers`",
        ),
    };
    format!(
        "{NOT_FORMED}: the {kind} {} of an existing cluster takes this node for one of its \
         controllers, and a new quorum would lack that cluster's topics. {remedy}. To start a new \
         cluster, stop all nodes of the old one",
        id.0
    )
}

impl FormingNotice {
    fn text(&self) -> String {
        use FormingNotice::*;
        match self {
            WaitingForVoter(asked, why) => {
                format!("waiting for {} to form the controller quorum: {why}", node(asked))
            }
            WaitingForFounder(id) => {
                format!("waiting for node {} to form the controller quorum; see its log", id.0)
            }
            NoQuorum(addresses) => format!(
                "waiting for a controller quorum to join: none found at [{}]",
                addresses.iter().map(Address::to_string).collect::<Vec<_>>().join(", ")
            ),
            Lost => format!(
                "this node has lost its quorum directory, so it forms no new quorum, and no other \
                 controller that responds has one. Start the other voters. {RECOVER}. If no voter \
                 has a quorum directory left, run it on a stopped node that is also a broker"
            ),
            NotVoter((id, address), leader) => format!(
                "this node is not a voter of the controller quorum. To make it one, run \
                 `corelog cluster add-voter {} --address {address} --controller {leader}`",
                id.0
            ),
            NotVoterWithoutLeader => {
                "this node is not a voter of the controller quorum, and cannot become one while \
                 the quorum has no leader. Start a majority of its voters"
                    .to_owned()
            }
            LastingOutage => format!("the controller quorum still has no leader. {RECOVER}"),
            NoMetadata => "this node has joined a controller quorum, but no node that responds \
                 has its metadata. Start the other voters. If the cluster is new and the node that \
                 formed it has lost its disk, start all nodes with empty data directories"
                .to_owned(),
            NoMajority(voters, missing) => format!(
                "the controller quorum has no leader: it needs {} of its {voters} voters, and is \
                 waiting for {}",
                voters / 2 + 1,
                missing.iter().map(node).collect::<Vec<_>>().join(", ")
            ),
            Called(caller) => called(*caller),
            _ => self.disagreement(),
        }
    }

    fn disagreement(&self) -> String {
        use FormingNotice::*;
        match self {
            WrongNode((id, address), found) => format!(
                "{NOT_FORMED}: {address} is listed as node {}, but is node {}. Correct \
                 controller.quorum.voters or node.id",
                id.0, found.0
            ),
            OtherVoters(asked, theirs, ours) => format!(
                "{NOT_FORMED}: {} lists the voters {}, and this node {}. Give all voters the same \
                 controller.quorum.voters",
                node(asked),
                ids(theirs),
                ids(ours)
            ),
            OtherCluster(asked, theirs, ours) => format!(
                "{} has the cluster id {theirs:?}, not {ours:?}. Correct the controllers' \
                 addresses. If they are right, stop the node that is in the wrong cluster, and \
                 see \"A node has founded a second cluster\" in docs/failures.md",
                node(asked)
            ),
            OtherQuorum(asked) => format!(
                "{} is in another quorum of this cluster. After `corelog cluster recover`, or a \
                 second `corelog format --standalone`, keep one of the two: stop all nodes of the \
                 other, delete their quorum directories, and only then start them again",
                node(asked)
            ),
            UnusedFoundation(asked) => format!(
                "{NOT_FORMED}: this node has the data of a single node, but {} already has a \
                 quorum with this cluster id, and the two cannot be merged. To keep that quorum's \
                 topics, start this node with empty data directories. To keep this node's instead, \
                 start the other nodes with empty ones",
                node(asked)
            ),
            OnlyJoins(asked) => format!(
                "{NOT_FORMED}: {} only joins an existing quorum. List it in its own \
                 controller.quorum.voters, and format it without --no-initial-controllers",
                node(asked)
            ),
            VoterLost(asked) => format!(
                "{NOT_FORMED}: {} has lost its quorum directory, so the cluster has had a quorum \
                 before. Start the other voters",
                node(asked)
            ),
            SeveralFoundations(nodes) => format!(
                "{NOT_FORMED}: the nodes {} each have the data of a single node, and clusters \
                 cannot be merged. Start all but one of them with empty data directories",
                ids(nodes)
            ),
            other => unreachable!("{other:?} is no disagreement"),
        }
    }
}

impl fmt::Display for FormingNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text())
    }
}
