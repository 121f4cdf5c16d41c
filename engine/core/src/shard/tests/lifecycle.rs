//! Two shards of a broker, with their observer and channel, against a model of the controller.

use std::sync::Arc;

use super::{Disk, World, append};
use crate::id::{Instant, LeaderEpoch, Now, Offset, ShardId, Ticket, Timestamp, TopicPartition};
use crate::io::effect::{Effects, FileAction};
use crate::io::event::{Adopted, Event, Failure, Outcome};
use crate::io::lifecycle::{ClusterFailure, MembershipSetup};
use crate::io::message::Message;
use crate::io::peer::{
    MetadataFetched, PeerFailure, PeerRequest, PeerResponse, QuorumLeader, SendToPeer,
};
use crate::io::request::{Append, AppendError, Request};
use crate::io::setup::ShardSetup;
use crate::lifecycle::tests::controller::{
    Controller, DIRECTORY, INCARNATION, ME, address, first_start, partition, settings,
};
use crate::metadata::batch;
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::placement::{UNASSIGNED, offline_id, owner};
use crate::replica::Role;
use crate::settings::cluster::CORELOG_VERSION;
use crate::shard::Shard;
use crate::shard::registration::Standing;

const SECOND: DirectoryId = DirectoryId([4; 16]);

struct Broker {
    shards: [World; 2],
    controller: Controller,
    /// Metadata fetches that wait for records, and until when.
    polls: Vec<(SendToPeer, Instant)>,
    /// Whether shard 1 has stopped running.
    is_stalled: bool,
    /// Whether metadata fetches time out.
    is_slow: bool,
}

fn setups(membership: MembershipSetup, ids: &[DirectoryId]) -> [ShardSetup; 2] {
    let membership = Some(Arc::new(membership));
    [0, 1].map(|id| {
        let metadata = (id == 0).then_some(TopicPartition::METADATA);
        let mut setup = ShardSetup { id: ShardId(id), shards: 2, ..ShardSetup::small(metadata) };
        setup.partitions.iter_mut().for_each(|one: &mut Adopted| one.epoch = LeaderEpoch(0));
        (setup.is_fenced, setup.membership) = (true, membership.clone());
        (setup.limits.cluster, setup.directories) = (Some(settings().into()), ids.into());
        setup
    })
}

impl Broker {
    fn start(controller: Controller, membership: MembershipSetup, ids: &[DirectoryId]) -> Broker {
        let shards = setups(membership, ids).map(World::new);
        let mut broker =
            Broker { shards, controller, polls: Vec::new(), is_stalled: false, is_slow: false };
        broker.pass(200);
        broker
    }

    /// Serving a partition that it alone replicates, on each shard.
    fn serving() -> Broker {
        let mut controller = Controller::new();
        (0..2).for_each(|_| controller.add_partition(DIRECTORY, &[1], &[1]));
        (0..2).for_each(|index| controller.elect(index, BrokerId::NONE));
        let broker = Broker::start(controller, first_start(), &[DIRECTORY]);
        assert_eq!(broker.standings(), [&Standing::Registered; 2]);
        broker
    }

    fn standings(&self) -> [&Standing; 2] {
        self.shards.each_ref().map(|world| world.shard.standing())
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms / 10 {
            let running = if self.is_stalled { 1 } else { 2 };
            self.shards[..running].iter_mut().for_each(|world| world.pass(10));
            self.controller.expire(self.shards[0].now.instant);
            while self.deliver(running) {}
        }
    }

    /// Runs jobs, and delivers messages and responses. Returns whether there were any.
    fn deliver(&mut self, running: usize) -> bool {
        let (mut events, now) = (Vec::new(), self.shards[0].now.instant);
        for (from, world) in (0..).map(ShardId).zip(&mut self.shards[..running]) {
            let jobs = world.jobs.drain(..);
            events.extend(jobs.map(|job| (from, Event::Finished(job.id, job.job.run()))));
            let is_running = |(to, _): &mut (ShardId, Message)| usize::from(to.0) < running;
            let messages = world.fx.messages.extract_if(.., is_running);
            events.extend(messages.map(|(to, message)| (to, Event::Message(from, message))));
        }
        self.polls.extend(self.shards[0].fx.peers.drain(..).map(|sent| (sent, now.plus_ms(500))));
        for (sent, until) in std::mem::take(&mut self.polls) {
            let result = match &sent.request {
                PeerRequest::FetchMetadata(fetch) => {
                    if fetch.offset.0 == self.controller.log.len() as i64 && now < until {
                        self.polls.push((sent, until));
                        continue;
                    }
                    match self.is_slow {
                        true => Err(PeerFailure::TimedOut),
                        false => Ok(self.records_from(fetch.offset)),
                    }
                }
                PeerRequest::FetchSnapshot(_) if self.is_slow => Err(PeerFailure::TimedOut),
                // These never get a response.
                PeerRequest::Fetch(_)
                | PeerRequest::AlterPartition(..)
                | PeerRequest::AllocateProducerIds(_) => continue,
                _ => self.controller.answer(sent.request, now),
            };
            events.push((ShardId(0), Event::Peer(sent.id, result)));
        }
        let has_events = !events.is_empty();
        events.into_iter().for_each(|(to, event)| self.shards[usize::from(to.0)].step(event));
        has_events
    }

    fn records_from(&self, offset: Offset) -> PeerResponse {
        let (log, epoch) = (&self.controller.log, LeaderEpoch(1));
        let encoded = batch::encode(&log[offset.0 as usize..], Timestamp(0));
        let mut bytes = encoded.map_or_else(Vec::new, |(_, bytes)| bytes.to_vec());
        if !bytes.is_empty() {
            bytes[..8].copy_from_slice(&offset.0.to_be_bytes());
            bytes[12..16].copy_from_slice(&epoch.0.to_be_bytes());
        }
        let leader = QuorumLeader { id: BrokerId(9), epoch, address: Some(address("controller")) };
        let records = MetadataFetched::Records(Offset(log.len() as i64), bytes.into());
        PeerResponse::FetchMetadata(leader, Ok(records))
    }

    fn produce(&mut self, append: Append) -> Option<Result<(), AppendError>> {
        let ticket = self.shards[0].ask(Request::Produce(vec![append]));
        self.pass(20);
        self.shards[0].answer(ticket)
    }

    fn leader(&self, index: u32) -> BrokerId {
        self.controller.image.partition(partition(index)).expect("a partition").leader
    }
}

/// The partition of [`Broker::serving`] on this shard.
fn index_on(shard: u16) -> u32 {
    u32::from(owner(partition(0), 2) != ShardId(shard))
}

#[test]
fn a_broker_leads_until_it_leaves_and_redirects_clients_before_it_stops() {
    let mut broker = Broker::serving();
    assert_eq!([0, 1].map(|index| broker.produce(append(index, 10))), [Some(Ok(())), Some(Ok(()))]);
    broker.shards[0].step(Event::Leave(Ticket(99)));
    broker.pass(500);
    assert_eq!(broker.produce(append(0, 10)), Some(Err(AppendError::NotLeader)));
    assert!(broker.controller.own().is_fenced && broker.shards[0].replies.is_empty());
    broker.pass(600);
    assert!(matches!(broker.shards[0].replies[..], [(Ticket(99), _)]));
}

#[test]
fn a_broker_that_keeps_its_epoch_leads_only_in_a_new_leader_epoch() {
    let controller = Broker::serving().controller;
    let epochs =
        |of: &Controller| (of.own().epoch, of.image.partition(partition(0)).unwrap().epochs);
    let (epoch, before) = epochs(&controller);
    let mut broker = Broker::start(controller, first_start(), &[DIRECTORY]);
    let (resumed, after) = epochs(&broker.controller);
    assert_eq!((resumed, after.leader.0), (epoch, before.leader.0 + 2));
    assert_eq!(broker.produce(append(0, 10)), Some(Ok(())));
}

#[test]
fn only_corelogs_controller_gets_heartbeats_while_it_serves_no_fetch() {
    for feature in [CORELOG_VERSION, "kraft.version"] {
        let mut controller = Controller::new();
        controller.register_controller(feature);
        let mut broker = Broker::start(controller, first_start(), &[DIRECTORY]);
        broker.is_slow = true;
        broker.pass(1_000);
        broker.controller.heartbeats.clear();
        broker.pass(3_000);
        let has_heartbeats = !broker.controller.heartbeats.is_empty();
        assert_eq!(has_heartbeats, feature == CORELOG_VERSION, "{feature}");
    }
}

#[test]
fn a_hung_disk_or_a_stalled_shard_fences_the_broker_until_it_recovers() {
    for hung in [Some(0), Some(1), None] {
        let mut broker = Broker::serving();
        broker.is_stalled = hung.is_none();
        if let Some(shard) = hung {
            broker.shards[usize::from(shard)].disk = Disk::Hangs;
            assert_eq!(broker.produce(append(index_on(shard), 10)), None);
        }
        broker.pass(settings().disk_hang_timeout_ms - 100);
        assert!(!broker.controller.own().is_fenced, "{hung:?}");
        broker.pass(settings().heartbeat_interval_ms + 200);
        assert!(
            broker.controller.own().is_fenced && broker.controller.session.is_some(),
            "{hung:?}"
        );
        broker.is_stalled = false;
        for world in &mut broker.shards {
            world.disk = Disk::Works;
            world.settle();
        }
        broker.pass(200);
        assert_eq!(broker.produce(append(0, 10)), Some(Ok(())), "{hung:?}");
    }
}

#[test]
fn a_slow_barrier_fences_the_broker_only_when_it_holds_back_appends() {
    let mut broker = Broker::serving();
    let batch = append(index_on(1), 3_000);
    let produce_until = |broker: &mut Broker, holds: fn(&World) -> bool| {
        while !holds(&broker.shards[1]) {
            assert_eq!(broker.produce(batch.clone()), Some(Ok(())));
        }
        broker.pass(settings().disk_hang_timeout_ms + settings().heartbeat_interval_ms + 200);
    };
    assert_eq!(broker.produce(batch.clone()), Some(Ok(())));
    broker.shards[1].disk = Disk::Unsynced;
    produce_until(&mut broker, |world| !world.open.is_empty());
    assert!(!broker.controller.own().is_fenced);
    let mut findings = crate::finding::Findings::default();
    broker.shards[1].shard.watch.iter().for_each(|watch| watch.findings(&mut findings));
    assert!(format!("{findings:?}").contains("slow_sync"));
    produce_until(&mut broker, |world| world.shard.partitions.storage().is_pressed());
    assert!(broker.controller.own().is_fenced);
    broker.shards[1].disk = Disk::Works;
    broker.shards[1].settle();
    broker.pass(200);
    assert_eq!(broker.produce(batch.clone()), Some(Ok(())));
}

#[test]
fn a_failed_shard_fences_its_broker_or_takes_its_own_directory_offline() {
    for (ids, is_fenced) in [(&[DIRECTORY][..], true), (&[DIRECTORY, SECOND], false)] {
        let mut broker = Broker::start(Controller::new(), first_start(), ids);
        broker.shards[0].step(Event::Message(ShardId(1), Message::ShardOffline));
        broker.pass(20);
        let last = broker.controller.heartbeats.last().expect("a heartbeat");
        assert_eq!(last.wants_fence, is_fenced);
        assert_eq!(last.offline_directories, ids[ids.len() - 1..]);
    }
}

#[test]
fn an_offline_partition_is_reported_alone() {
    let mut broker = Broker::serving();
    let index = index_on(1);
    broker.shards[1].disk = Disk::Refuses(Failure::Io(5));
    let mut results = (0..20).map(|_| broker.produce(append(index, 100_000)));
    assert_eq!(results.find(|one| *one != Some(Ok(()))), Some(Some(Err(AppendError::Offline))));
    broker.pass(100);
    let recorded =
        [index, 1 - index].map(|index| broker.controller.image.directory(partition(index)));
    assert_eq!(recorded, [Some(offline_id(DIRECTORY)), Some(DIRECTORY)]);
    assert!(!broker.controller.own().is_fenced);
}

#[test]
fn replicas_of_a_wiped_disk_and_new_replicas_get_a_directory_and_a_log() {
    let (mut controller, gone) = (Controller::new(), DirectoryId([5; 16]));
    controller.admit(ME, [8; 16], &[gone]);
    controller.add_partition(gone, &[1], &[1]);
    controller.set_fenced(true);
    let mut broker = Broker::start(controller, first_start(), &[DIRECTORY, SECOND]);
    assert_eq!((broker.controller.own().incarnation, broker.leader(0)), (INCARNATION, ME));
    broker.controller.add_partition(UNASSIGNED, &[1], &[1]);
    broker.pass(100);
    for (index, id) in [(0, DIRECTORY), (1, SECOND)] {
        assert_eq!(broker.controller.image.directory(partition(index)), Some(id));
        assert_eq!(broker.produce(append(index, 10)), Some(Ok(())), "partition {index}");
    }
}

#[test]
fn an_acl_excludes_the_broker_after_its_leaderships_have_moved() {
    let mut broker = Broker::serving();
    broker.controller.add_acl();
    broker.pass(500);
    assert_eq!((broker.leader(0), broker.standings()[0]), (BrokerId::NONE, &Standing::Registered));
    broker.pass(600);
    let excluded = Standing::Excluded(ClusterFailure::Acls(address("controller")).into());
    assert_eq!(broker.standings(), [&excluded, &Standing::Registered]);
}

#[test]
fn a_log_that_stays_in_another_directory_takes_no_role() {
    let mut controller = Controller::new();
    controller.add_partition(SECOND, &[2, 1], &[2]);
    let mut broker = Broker::start(controller, first_start(), &[DIRECTORY, SECOND]);
    let have_roles = |broker: &Broker| {
        broker.shards.each_ref().map(|world| world.shard.role(partition(0)) != Role::None)
    };
    assert_eq!(have_roles(&broker), [false, true]);
    broker.controller.assign(&[(partition(0), DirectoryId([5; 16]))]);
    broker.pass(100);
    // Any change of a broker makes every shard check the roles of all its logs.
    broker.controller.admit(BrokerId(3), [3; 16], &[DirectoryId([30; 16])]);
    broker.pass(100);
    assert_eq!(have_roles(&broker), [true, false]);
}

#[test]
fn a_stop_during_recovery_waits_for_the_registration_file() {
    let [setup, _] = setups(first_start(), &[DIRECTORY]);
    let (mut shard, mut fx, now) = (Shard::new(setup), Effects::default(), Now::default());
    shard.start(now, &mut fx);
    shard.step(now, Event::Leave(Ticket(99)), &mut fx);
    for has_failed in [false, true] {
        shard.end_of_turn(now, &mut fx);
        assert_eq!(fx.replies.len(), usize::from(has_failed));
        let mut writes = std::mem::take(&mut fx.files).into_iter();
        let write = writes.find(|file| matches!(file.action, FileAction::WriteRegistration(_)));
        assert_eq!(write.is_none(), has_failed);
        if let Some(write) = write {
            shard.step(now, Event::Done(write.id, Outcome::Failed(Failure::Full)), &mut fx);
        }
    }
}
