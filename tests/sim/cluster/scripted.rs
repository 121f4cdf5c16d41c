//! Faults that must last longer than those of a drawn run, on three brokers with default settings.

use std::sync::Arc;

use corelog_core::id::{Offset, ShardId, Ticket, TopicId};
use corelog_core::io::event::Event;
use corelog_core::io::request::{Delete, DeletedRange, Deletion, Request};
use corelog_core::log::Log;
use corelog_core::metadata::record::BrokerId;
use corelog_core::settings::cluster::ClusterSettings;
use corelog_core::settings::controller::ControllerSettings;

use super::audit::Ledger;
use super::broker::{Ending, Freeze};
use super::controller::Admin;
use super::links::HalfBroken;
use super::network::Weather;
use super::plan::{COMPACTED, EXPIRING, PLAIN, Plan, TopicPlan};
use super::{Action, Cluster, Path};
use crate::sim::rng::Rng;
use crate::sim::trace::Detail;

const BROKERS: [BrokerId; 3] = [BrokerId(1), BrokerId(2), BrokerId(3)];

/// Broker 1 leads one partition, which has its clients and no operator. The last client of
/// `EXPIRING` is not started, since it deletes records.
pub(super) fn loaded(seed: u64, name: &'static str) -> Cluster {
    loaded_with_min_isr(seed, name, 2)
}

fn loaded_with_min_isr(seed: u64, name: &'static str, min_isr: usize) -> Cluster {
    let mut rng = Rng::stream(seed, "cluster");
    let mut plan = Plan::draw(seed, &mut rng);
    let mut topic =
        TopicPlan { partitions: 1, replicas: 3, min_isr, ..TopicPlan::draw(name, &mut rng) };
    let min_isr = min_isr.to_string();
    let configs =
        [("min.insync.replicas", &*min_isr), ("delete.retention.ms", "0"), ("segment.ms", "300")];
    topic.configs.extend(configs.map(|(name, value)| (name.to_owned(), value.to_owned())));
    topic.configs.retain(|name, _| !name.starts_with("retention."));
    (plan.brokers, plan.topics) = (BROKERS.to_vec(), vec![topic.clone()]);
    plan.weather = Weather::CALM;
    plan.settings = Arc::new(ClusterSettings::new(plan.settings.controllers.clone()));
    plan.controller.session_us = plan.settings.session_timeout_ms * 1_000;
    if let Some(quorum) = &mut plan.quorum {
        (quorum.nodes, quorum.machine) =
            (plan.controller.voters.clone(), ControllerSettings::default());
        (quorum.refusals, quorum.lies) = (0, 0);
    }
    let mut cluster = Cluster::with_plan(plan, (seed, rng), Detail::Hash);
    for id in BROKERS {
        cluster.after(0, Action::Start(id));
    }
    for number in 1..cluster.clients.count() - usize::from(name == EXPIRING) {
        cluster.after(0, Action::Client(number));
    }
    pass(&mut cluster, 5_000);
    let create = Admin::Create(TopicId([7; 16]), topic, vec![BROKERS.to_vec()]);
    cluster.controller.execute_directly(&mut cluster.env, create);
    pass(&mut cluster, 2_000);
    cluster
}

pub(super) fn pass(cluster: &mut Cluster, ms: u64) {
    cluster.run_until(cluster.env.now + ms * 1_000).expect("all checks hold");
}

pub(super) fn ledger(cluster: &Cluster) -> &Ledger {
    cluster.audit.ledgers.values().next().expect("the topic exists")
}

pub(super) fn finish(cluster: &mut Cluster) {
    cluster.after(0, Action::Client(0));
    cluster.finish().expect("the cluster comes to rest");
}

#[test]
fn commits_continue_over_half_broken_links_with_at_most_one_election() {
    use HalfBroken::{LargePackets, Port, Ring};
    for (seed, kind, broker, elections) in
        [(1, Port, 1, 1), (2, LargePackets, 1, 1), (4, Ring, 1, 0), (5, LargePackets, 2, 0)]
    {
        let cluster = &mut loaded(seed, PLAIN);
        cluster.break_links(kind, BrokerId(broker));
        let (mut committed, until) = ((Offset::ZERO, 0), cluster.env.now + 25_000_000);
        while cluster.env.now < until {
            pass(cluster, 50);
            if ledger(cluster).end > committed.0 {
                committed = (ledger(cluster).end, cluster.env.now);
            }
            let state = &ledger(cluster).state;
            assert!(cluster.env.now - committed.1 < 5_000_000, "{kind:?} of {broker}: {state:?}");
        }
        assert_eq!(cluster.counters.get(Path::Election), elections, "{kind:?} of {broker}");
        finish(cluster);
    }
}

#[test]
fn slow_disks_are_no_broken_links() {
    let cluster = &mut loaded(1, PLAIN);
    for slow in [&BROKERS[1..], &BROKERS[..1]] {
        slow.iter().for_each(|id| cluster.broker(*id).freeze = Freeze::Disk);
        pass(cluster, 6_000);
        slow.iter().for_each(|id| cluster.repair(*id));
        pass(cluster, 1_000);
    }
    assert_eq!((ledger(cluster).state.epoch, cluster.counters.get(Path::LinkBroken)), (0, 0));
}

#[test]
fn an_absent_replica_gets_all_tombstones_across_restarts_of_the_others() {
    let purged = |cluster: &Cluster| {
        let partition = *cluster.audit.ledgers.keys().next().expect("the topic exists");
        let hosts = cluster.brokers.iter().flat_map(|broker| &broker.node.hosts);
        hosts.filter_map(|host| host.shard.log(partition)).map(Log::purged_offset).max()
    };
    let cluster = &mut loaded(2, COMPACTED);
    cluster.broker(BROKERS[2]).freeze = Freeze::Process;
    pass(cluster, 1_000);
    let left_at = Some(ledger(cluster).replicas[&BROKERS[2]].view.durable);
    for id in &BROKERS[..2] {
        pass(cluster, 7_000);
        cluster.end(*id, Ending::Kill);
    }
    pass(cluster, 7_000);
    assert!(purged(cluster) <= left_at);
    cluster.repair(BROKERS[2]);
    pass(cluster, 8_000);
    assert!(purged(cluster) > left_at, "tombstones go once all replicas have them");
    finish(cluster);
    assert_eq!(cluster.counters.get(Path::Rebuild), 0);
}

#[test]
fn a_leader_with_damaged_uncommitted_records_is_rebuilt_although_the_isr_needs_it() {
    let cluster = &mut loaded_with_min_isr(1, PLAIN, 3);
    let partition = *cluster.audit.ledgers.keys().next().expect("the topic exists");
    BROKERS[1..].iter().for_each(|id| cluster.broker(*id).freeze = Freeze::Process);
    pass(cluster, 8_000);
    assert_eq!(ledger(cluster).state.eligible, BROKERS[1..]);
    assert!(cluster.damage_last_batch(BROKERS[0], partition) > ledger(cluster).end);
    // The restart empties the memory, and the longest log wins the election.
    BROKERS.into_iter().for_each(|id| cluster.end(id, Ending::Kill));
    finish(cluster);
    assert_eq!(cluster.counters.get(Path::ReplicaRebuilt), 1);
}

#[test]
fn a_leader_with_the_only_copy_of_damaged_records_continues_once_they_are_skipped() {
    let cluster = &mut loaded_with_min_isr(1, PLAIN, 1);
    let partition = *cluster.audit.ledgers.keys().next().expect("the topic exists");
    BROKERS[1..].iter().for_each(|id| cluster.broker(*id).freeze = Freeze::Process);
    pass(cluster, 15_000);
    let damaged = cluster.damage_last_batch(BROKERS[0], partition);
    assert!(damaged > ledger(cluster).replicas[&BROKERS[1]].view.durable);
    // The restart empties the memory.
    cluster.end(BROKERS[0], Ending::Kill);
    finish(cluster);
    assert!(ledger(cluster).is_skipped(damaged) && ledger(cluster).is_clean());
}

#[test]
fn a_leader_that_has_missed_a_deletion_deletes_its_damage_in_those_records() {
    // Kafka's controllers let a damaged replica lead.
    let cluster = &mut loaded(3, EXPIRING);
    let partition = *cluster.audit.ledgers.keys().next().expect("the topic exists");
    let [first, second, third] = BROKERS;
    let start_of = |cluster: &Cluster, id| ledger(cluster).replicas[&id].view.start;
    pass(cluster, 3_000);
    let damaged = cluster.damage_last_batch(second, partition);
    pass(cluster, 1_000);
    cluster.network.cut(&[(first, second), (second, first)]);
    let parts = vec![Deletion { partition, range: DeletedRange::Before(None) }];
    let deadline = cluster.brokers[0].node.time(&cluster.env).instant.plus_ms(50);
    let request = Request::Delete(Delete { parts, deadline });
    cluster.deliver(first, ShardId(0), Event::Request(Ticket(1 << 58), request));
    pass(cluster, 1_500);
    cluster.broker(first).freeze = Freeze::Process;
    pass(cluster, 15_000);
    let deleted = start_of(cluster, third);
    assert_eq!((ledger(cluster).state.leader, start_of(cluster, second)), (second, Offset::ZERO));
    assert!(damaged < deleted);
    assert!(cluster.unrepaired().is_some(), "this starts a scrub");
    pass(cluster, 10_000);
    assert_eq!(ledger(cluster).state.leader, second);
    assert!((damaged.plus(1)..=deleted).contains(&start_of(cluster, second)));
    cluster.after(0, Action::Client(cluster.clients.count() - 1));
    finish(cluster);
    assert!(!ledger(cluster).was_skipped());
}
