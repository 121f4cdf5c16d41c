//! Nodes that are the only voter by their disks or their settings, rightly or not.

use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::request::{Request, VoterChange};

use super::cluster::{Cluster, simulate, sleep};
use super::{address, options};
use crate::options::Options;

fn alone() -> Options {
    Options { voters: vec![(BrokerId(1), address(1))], ..options(1) }
}

fn joining(node: i32) -> Options {
    let bootstrap = vec![address(1)];
    Options { voters: Vec::new(), auto_join: Some(true), bootstrap, ..options(node) }
}

/// When the disk of the founder is copied.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Copied {
    Empty,
    Formatted,
    Leading,
}

/// Node 1 founds a quorum, gains the voters 2 and 3, stops, and gets the copy of its disk back.
async fn grow_and_restore(cluster: &Cluster, copied: Copied) {
    let files = || cluster.disk(1).state().files.clone();
    let empty = files();
    cluster.start_with(alone()).await;
    let formatted = files();
    cluster.active_within(2_000).await;
    cluster.write(1, 0..2).await;
    let copy = match copied {
        Copied::Empty => empty,
        Copied::Formatted => formatted,
        Copied::Leading => files(),
    };
    for node in 2..=3 {
        cluster.start_with(joining(node)).await;
        sleep(2_000).await;
    }
    assert_eq!(cluster.status(1).await.voters.len(), 3);
    cluster.write(1, 2..5).await;
    cluster.kill(1);
    cluster.disk(1).state().files = copy;
}

fn has_led_since(cluster: &Cluster, leaderships: usize) -> bool {
    cluster.world().leaderships[leaderships..].iter().any(|(_, node)| *node == 1)
}

#[test]
fn a_voter_that_is_restored_to_when_it_was_alone_does_not_lead_alone() {
    // Whether its settings list the others, and for how long those are down at its start.
    for row @ (copied, lists_others, down_ms) in [
        (Copied::Leading, true, 60_000),
        (Copied::Leading, true, 0),
        (Copied::Leading, false, 0),
        (Copied::Formatted, false, 0),
    ] {
        simulate(async |cluster| {
            grow_and_restore(&cluster, copied).await;
            sleep(3_000).await;
            let down = if down_ms > 0 { &[2, 3][..] } else { &[] };
            down.iter().for_each(|node| cluster.kill(*node));
            let leaderships = cluster.world().leaderships.len();
            cluster.start_with(if lists_others { options(1) } else { alone() }).await;
            sleep(down_ms).await;
            assert!(!has_led_since(&cluster, leaderships), "{row:?} has led alone");
            for node in down {
                cluster.start_with(joining(*node)).await;
            }
            sleep(5_000).await;
            cluster.expect(1, 0..5).await;
        });
    }
}

#[test]
fn a_restored_voter_that_has_led_alone_stops_for_good_when_another_voter_returns() {
    // The voters that return, and whether they were only cut off.
    let returns = [(&[2, 3][..], true), (&[2, 3], false), (&[2], false)];
    for copied in [Copied::Formatted, Copied::Leading] {
        for row @ (others, were_cut_off) in returns {
            simulate(async |cluster| {
                grow_and_restore(&cluster, copied).await;
                sleep(if were_cut_off { 3_000 } else { 100 }).await;
                match were_cut_off {
                    true => cluster.world().silent = [1].into(),
                    false => (2..=3).for_each(|node| cluster.kill(node)),
                }
                cluster.start_with(alone()).await;
                sleep(3_000).await;
                cluster.write(1, 10..30).await;
                cluster.world().silent.clear();
                for node in others.iter().filter(|_| !were_cut_off) {
                    cluster.start_with(joining(*node)).await;
                }
                sleep(3_000).await;
                let failures = cluster.world().failures.clone();
                let [(1, error)] = &failures[..] else { panic!("{copied:?} {row:?} {failures:?}") };
                assert!(error.is_copy && error.fault.contains("an old copy"), "{error}");
                assert_eq!(cluster.try_start(alone()).await.as_ref(), Err(error));

                // The error's remedy.
                if others.len() == 1 {
                    cluster.start_with(joining(3)).await;
                }
                cluster.disk(1).state().files.clear();
                cluster.start(1).await;
                for _ in 0..60 {
                    if cluster.status(1).await.image.broker(BrokerId(4)).is_none() {
                        sleep(500).await;
                    }
                }
                cluster.expect(1, 0..5).await;
            });
        }
    }
}

#[test]
fn a_wiped_node_that_lists_only_itself_founds_nothing_while_its_cluster_calls() {
    for is_leaderless in [false, true] {
        simulate(async |cluster| {
            grow_and_restore(&cluster, Copied::Empty).await;
            if is_leaderless {
                cluster.kill(3);
            }
            sleep(3_000).await;
            let leaderships = cluster.world().leaderships.len();
            cluster.start_with(alone()).await;
            sleep(10_000).await;
            assert!(!has_led_since(&cluster, leaderships));
            cluster.kill(1);
            if is_leaderless {
                cluster.start_with(joining(3)).await;
            }
            cluster.start(1).await;
            sleep(5_000).await;
            cluster.expect(1, 0..5).await;
        });
    }
}

#[test]
fn removed_voters_do_not_stop_the_last_one() {
    simulate(async |cluster| {
        let (leader, [absent, present]) = cluster.formed().await;
        let removed = [absent, present].map(|node| cluster.node(node).id());
        cluster.kill(absent);
        for id in removed {
            let removal = Request::ChangeVoters(VoterChange::Remove(id), 3_000);
            cluster.call(leader, removal).await.unwrap();
            sleep(1_000).await;
        }
        cluster.start(absent).await;
        sleep(5_000).await;
        cluster.kill(leader);
        cluster.start(leader).await;
        sleep(15_000).await;
        assert!(cluster.world().failures.is_empty());
        cluster.write(leader, 0..2).await;
    });
}

#[test]
fn a_sole_voter_leads_again_once_most_of_its_listed_controllers_respond() {
    // Its bootstrap servers, of which 9 is a name of its own that it cannot reach; the nodes that
    // run besides; and whether it leads after 2 s and after the wait.
    for row @ (listed, others, leads) in [
        (&[1, 2, 3][..], &[2, 3][..], [true; 2]),
        (&[1, 2, 3], &[2], [false, true]),
        (&[1, 2, 3], &[], [false; 2]),
        (&[1, 2], &[], [false; 2]),
        (&[9], &[], [false, true]),
        (&[9, 2, 3], &[2], [false, true]),
        (&[9, 2, 3], &[], [false; 2]),
    ] {
        simulate(async |cluster| {
            let own =
                || Options { bootstrap: listed.iter().copied().map(address).collect(), ..alone() };
            cluster.start_with(own()).await;
            cluster.active_within(2_000).await;
            cluster.kill(1);
            sleep(100).await;
            for node in others {
                cluster.start_with(Options { voters: Vec::new(), ..options(*node) }).await;
            }
            cluster.start_with(own()).await;
            for (ms, leads) in [2_000, 10_000].into_iter().zip(leads) {
                sleep(ms).await;
                assert_eq!(cluster.active().await, leads.then_some(1), "{row:?} {ms}");
            }
        });
    }
}
