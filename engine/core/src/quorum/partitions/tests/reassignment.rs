//! AlterPartitionReassignments.

use super::*;
use crate::id::Timestamp;
use crate::io::peer::PeerError;
use crate::placement::UNASSIGNED;
use crate::quorum::partitions::reassign;
use crate::quorum::request::ControllerError::{
    self, InvalidReplicaAssignment, InvalidReplicationFactor, NoReassignmentInProgress,
};
use crate::quorum::request::Reassignments;

pub(super) const FULL: &str = "123 isr=123 leader=1";
pub(super) const MOVING: &str = "4231 isr=123 leader=1 add=4 remove=1";

/// The request is `to=REPLICAS` with an optional `same-factor` and `rate=N`, or `cancel`.
pub(super) fn submit(
    cluster: &mut Cluster,
    index: u32,
    request: &str,
) -> Result<(), ControllerError> {
    let request = Reassignments {
        targets: vec![(id(index), value(request, "to").map(ids))],
        may_change_factor: !has(request, "same-factor"),
        rate: value(request, "rate").map(|rate| rate.parse().unwrap()),
    };
    let mut results = cluster.decide(|draft| reassign(draft, &request, Timestamp(7)));
    assert_eq!(results.len(), 1);
    results.remove(0).map_err(|refused| refused.error)
}

#[test]
fn a_reassignment_starts_or_completes_at_once() {
    #[rustfmt::skip]
    let rows = [
        ("", FULL, "to=123", ""),
        ("", FULL, "to=321 same-factor", "321 isr=123 leader=1"),
        ("", FULL, "to=423", MOVING),
        ("fenced=4 drained=5", FULL, "to=541", "54123 isr=123 leader=1 add=45 remove=23"),
        ("", FULL, "to=32", "32 isr=23 leader=3 epoch=1"),
        ("drained=3", FULL, "to=32", "32 isr=23 leader=2 epoch=1"),
        ("", "123 isr=12 leader=1", "to=23", "231 isr=12 leader=1 remove=1"),
        // Removed replicas neither enter the ELR nor stay in it.
        ("min=2", FULL, "to=1", "1 isr=1 leader=1 epoch=1"),
        ("min=2", "123 isr=1 leader=1 elr=2", "to=1", "1 isr=1 leader=1 epoch=1"),
        // A running reassignment is repeated or replaced.
        ("", MOVING, "to=423 same-factor", ""),
        ("", MOVING, "to=523", "52314 isr=123 leader=1 add=5 remove=14"),
        ("", MOVING, "to=123", "123 isr=123 leader=1 epoch=1"),
        ("", MOVING, "to=1234", "1234 isr=123 leader=1 add=4"),
        ("", MOVING, "cancel", "231 isr=123 leader=1 epoch=1"),
        ("", "451 isr=14 leader=4 add=45 remove=1", "cancel", "1 isr=1 leader=1 epoch=1"),
        ("", "231 isr=12 leader=1 remove=1", "cancel", "231 isr=12 leader=1"),
        ("min=2", "1245 isr=1 leader=1 elr=4 add=45", "cancel", "12 isr=1 leader=1 epoch=1"),
    ];
    for (words, before, request, after) in rows {
        let case = format!("{words}, {before}, {request}");
        let mut cluster = Cluster::new(words, &[before]);
        assert_eq!(submit(&mut cluster, 0, request), Ok(()), "{case}");
        cluster.expect(before, after, &case);
        let replicas = cluster.image.partition(id(0)).unwrap().replicas;
        let directories = Vec::from_iter(replicas.iter().copied().map(directory));
        assert_eq!(cluster.directories(0), directories, "{case}");
        assert_eq!(cluster.unclean_elections, 0, "{case}");
    }
}

#[test]
fn an_invalid_reassignment_changes_nothing() {
    let unknown = ControllerError::Peer(PeerError::UnknownTopicOrPartition);
    let rows = [
        (FULL, 1, "to=", unknown),
        (FULL, 0, "to=", InvalidReplicaAssignment),
        (FULL, 0, "to=16 same-factor", InvalidReplicaAssignment),
        (FULL, 0, "to=121", InvalidReplicaAssignment),
        (FULL, 0, "to=125", InvalidReplicaAssignment),
        (FULL, 0, "to=12 same-factor", InvalidReplicationFactor),
        (MOVING, 0, "to=1234 same-factor", InvalidReplicationFactor),
        (FULL, 0, "cancel", NoReassignmentInProgress),
        ("341 isr=3 leader=3 add=34 remove=1", 0, "cancel", InvalidReplicaAssignment),
        ("34 isr=3 leader=3 add=34", 0, "cancel", InvalidReplicaAssignment),
    ];
    for (before, index, request, error) in rows {
        let mut cluster = Cluster::new("cordoned=5", &[before]);
        assert_eq!(submit(&mut cluster, index, request), Err(error), "{before}, {request}");
        cluster.expect(before, "", request);
    }
}

#[test]
fn a_cancellation_that_may_lose_records_counts_as_an_unclean_election() {
    let rows = [
        ("341 isr=3 leader=3 add=34 remove=1", 1),
        ("341 isr=3 leader=3 elr=1 add=34 remove=1", 0),
    ];
    for (before, count) in rows {
        let mut cluster = Cluster::new("unclean min=2", &[before]);
        assert_eq!(submit(&mut cluster, 0, "cancel"), Ok(()));
        cluster.expect(before, "1 isr=1 leader=1 epoch=1", before);
        assert_eq!(cluster.unclean_elections, count, "{before}");
    }
}

#[test]
fn a_broker_with_several_directories_chooses_one_itself() {
    let mut cluster = Cluster::new("", &["1 isr=1 leader=1"]);
    cluster.register(BrokerId(2), "cordoned=2", &[DirectoryId([8; 16]), DirectoryId([9; 16])]);
    assert_eq!(submit(&mut cluster, 0, "to=21"), Ok(()));
    assert_eq!(cluster.directories(0), [UNASSIGNED, directory(BrokerId(1))]);
}
