//! Controllers that take the place of a dead voter.

use corelog_core::metadata::Record;
use corelog_core::metadata::record::{ConfigRecord, ConfigResource};
use corelog_core::quorum::request::{Request, VoterChange};

use super::cluster::{Cluster, simulate, sleep};
use super::options;
use crate::options::Options;

/// The settings of a node that forms a cluster whose autopilot waits for 3 s.
fn impatient(node: i32) -> Options {
    let set = |(name, value): (&str, &str)| {
        Record::Config(ConfigRecord {
            resource: ConfigResource::Broker,
            resource_name: String::new(),
            name: name.to_owned(),
            value: Some(value.to_owned()),
        })
    };
    let mut options = options(node);
    let configs = [("autopilot.interval.ms", "200"), ("autopilot.replace.after.ms", "3000")];
    options.controller.bootstrap = configs.map(set).into();
    options
}

async fn voters(cluster: &Cluster) -> Vec<i32> {
    let status = cluster.status(cluster.active_within(5_000).await).await;
    status.voters.iter().map(|voter| voter.id.node.0).collect()
}

#[test]
fn a_spare_replaces_a_dead_voter_unless_an_operator_has_decided_otherwise() {
    // The setting of node 4; whether it was a voter until its removal; and whether it is used.
    for row @ (auto_join, is_removed, is_used) in
        [(None, false, true), (Some(false), false, false), (None, true, false)]
    {
        simulate(async |cluster| {
            for node in 1..=3 {
                cluster.start_with(impatient(node)).await;
            }
            let leader = cluster.active_within(200).await;
            cluster.start_with(Options { auto_join, ..impatient(4) }).await;
            sleep(5_000).await;
            assert_eq!(voters(&cluster).await, [1, 2, 3], "{row:?}");
            if is_removed {
                let id = cluster.node(4).id();
                let voter = corelog_core::quorum::voters::Voter { id, ..super::voter(4) };
                for change in [VoterChange::Add(voter), VoterChange::Remove(id)] {
                    cluster.call(leader, Request::ChangeVoters(change, 3_000)).await.unwrap();
                }
            }
            cluster.kill(leader);
            sleep(2_500).await;
            assert_eq!(voters(&cluster).await, [1, 2, 3], "{row:?}");
            sleep(8_000).await;
            let stays = |node: &i32| *node != if is_used { leader } else { 4 };
            assert_eq!(voters(&cluster).await, Vec::from_iter((1..=4).filter(stays)), "{row:?}");
            let status = cluster.status(cluster.active_within(200).await).await;
            assert_eq!(status.tolerated_failures, Some(usize::from(is_used)), "{row:?}");
        });
    }
}
