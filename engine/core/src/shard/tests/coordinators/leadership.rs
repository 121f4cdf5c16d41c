//! A group coordinator through the changes of its partition's leader and ISR.

use super::*;
use crate::io::notice::ClusterNotice;
use crate::io::notice::coordinator::CoordinatorNotice;
use crate::io::peer::ReplicaFetched;
use crate::metadata::record::{ConfigRecord, ConfigResource, PartitionChange, ReplicaChange};

use GroupError::{CoordinatorNotAvailable, LoadInProgress, NotCoordinator};

impl Cluster {
    /// Leads `__consumer_offsets` with follower 2, which has offset 1 of the group.
    fn coordinating() -> Cluster {
        let mut cluster = Cluster::new();
        cluster.elect(OFFSETS, 1, &[1, 2]);
        cluster.replicate(OFFSETS);
        let ticket = cluster.commit(1, None);
        assert_eq!(cluster.commit_result(ticket), None, "the follower lacks it");
        cluster.replicate(OFFSETS);
        assert_eq!(cluster.commit_result(ticket), Some(Ok(())));
        cluster
    }

    fn is_loaded(&self, of: TopicPartition) -> bool {
        let shard = &self.world.shard;
        let slot = shard.partitions.slot(of).expect("it is hosted");
        shard.groups.has(slot) || shard.transactions.has(slot)
    }

    /// Changes the ISR of `__consumer_offsets` within its leader epoch.
    fn set_isr(&mut self, isr: &[i32]) {
        let mut replicas = ReplicaChange::default();
        replicas.lists[0] = Some(isr.iter().copied().map(BrokerId).collect());
        let change = PartitionChange::of(OFFSETS.topic, OFFSETS.index);
        let change = PartitionChange { replicas: Some(Box::new(replicas)), ..change };
        self.publish(&[Record::PartitionChange(change)]);
    }
}

#[test]
fn only_a_leader_loads_and_it_does_so_unasked() {
    let mut cluster = Cluster::new();
    for (leader, is_loaded) in [(2, false), (1, true), (3, false), (1, true), (-1, false)] {
        for of in [OFFSETS, STATE] {
            cluster.elect(of, leader, &[1, 2, 3]);
            assert_eq!(cluster.is_loaded(of), is_loaded, "{of:?} under leader {leader}");
        }
        let offset = if is_loaded { Ok(-1) } else { Err(NotCoordinator) };
        assert_eq!(cluster.offset(), Some(offset), "leader {leader}");
    }
}

/// The batch of offset 2 stays in the log, and commits under the next leader epoch.
#[test]
fn a_new_leader_epoch_ends_the_requests_and_loads_up_to_the_log_end() {
    for leaders in [&[1][..], &[2, 1], &[-1, 1]] {
        let mut cluster = Cluster::coordinating();
        let waiting = cluster.commit(2, None);
        leaders.iter().for_each(|leader| cluster.elect(OFFSETS, *leader, &[1, 2]));
        assert_eq!(cluster.commit_result(waiting), Some(Err(NotCoordinator)), "{leaders:?}");

        let early = cluster.fetch_offset();
        assert_eq!(cluster.fetched_offset(early), None, "the high watermark is behind");
        cluster.world.pass(600);
        assert_eq!(cluster.fetched_offset(early), Some(Err(LoadInProgress)));
        let next = cluster.commit(3, None);
        assert_eq!(cluster.log_end(OFFSETS), 2, "nothing is written before that");
        cluster.replicate(OFFSETS);
        cluster.world.pass(600);
        assert_eq!((cluster.offset(), cluster.commit_result(next)), (Some(Ok(2)), None));
        cluster.replicate(OFFSETS);
        assert_eq!((cluster.offset(), cluster.commit_result(next)), (Some(Ok(3)), Some(Ok(()))));
        assert_eq!(cluster.world.shard.holdings().postponed, 0);
    }
}

#[test]
fn a_write_times_out_for_its_client_and_commits_later() {
    let mut cluster = Cluster::coordinating();
    let first = cluster.commit(2, None);
    cluster.world.pass(3_000);
    let later = [3, 4, 5].map(|offset| cluster.commit(offset, None));
    cluster.world.pass(2_000);
    assert_eq!(cluster.commit_result(first), Some(Err(CoordinatorNotAvailable)));
    assert_eq!(later.map(|ticket| cluster.commit_result(ticket)), [None; 3]);
    let notice = CoordinatorNotice::WriteTimedOut(OFFSETS, 5_000);
    assert!(cluster.world.notices.contains(&Notice::Cluster(ClusterNotice::Coordinator(notice))));

    let one_too_many = cluster.commit(6, None);
    assert_eq!(cluster.commit_result(one_too_many), Some(Err(CoordinatorNotAvailable)));
    cluster.replicate(OFFSETS);
    assert_eq!(later.map(|ticket| cluster.commit_result(ticket)), [Some(Ok(())); 3]);
    assert_eq!(cluster.offset(), Some(Ok(5)));
}

/// Clients retry for as long as the batch is stuck, which may be hours.
#[test]
fn requests_that_have_timed_out_behind_a_batch_are_not_kept() {
    let mut cluster = Cluster::coordinating();
    cluster.commit(2, None);
    let fetch = group::FetchRequest { group: "g".into(), member: None, stable: true, topics: None };
    let mut tickets = Vec::new();
    for _ in 0..4 {
        cluster.world.pass(3_000);
        cluster.ask_group(group::Request::List(None));
        tickets.push(cluster.ask_group(group::Request::Fetch(fetch.clone())));
    }
    assert_eq!(cluster.world.shard.groups.requests_behind_batches(), 4);
    cluster.replicate(OFFSETS);
    let (late, served) = (Some(Err(CoordinatorNotAvailable)), Some(Ok(2)));
    let results: Vec<_> = tickets.into_iter().map(|one| cluster.fetched_offset(one)).collect();
    assert_eq!(results, [late, late, served, served]);
}

#[test]
fn memory_and_log_agree_after_the_isr_was_too_small() {
    let mut cluster = Cluster::coordinating();
    cluster.publish(&[Record::Config(ConfigRecord {
        resource: ConfigResource::Topic,
        resource_name: CONSUMER_OFFSETS.to_owned(),
        name: "min.insync.replicas".to_owned(),
        value: Some("2".to_owned()),
    })]);
    let appended = cluster.commit(2, None);
    cluster.set_isr(&[1]);
    let refused = cluster.commit(3, None);
    cluster.world.pass(5_000);
    for ticket in [appended, refused] {
        assert_eq!(cluster.commit_result(ticket), Some(Err(CoordinatorNotAvailable)));
    }
    assert_eq!(cluster.offset(), Some(Ok(1)), "the coordinator stays loaded");
    cluster.set_isr(&[1, 2]);
    cluster.replicate(OFFSETS);
    cluster.world.pass(600);
    assert_eq!((cluster.log_end(OFFSETS), cluster.offset()), (2, Some(Ok(2))));
}

#[test]
fn only_the_leader_removes_the_offsets_of_a_deleted_topic() {
    let mut cluster = Cluster::new();
    cluster.elect(OFFSETS, 1, &[1]);
    let (topic, metadata) = ("t".into(), "".into());
    let (topic_id, offset) = (Some(partition(0).topic), Offset(1));
    let offset = CommitOffset { topic, topic_id, partition: 0, offset, epoch: None, metadata };
    let commit = CommitRequest { offsets: vec![offset], ..commit_request(None) };
    cluster.ask_group(group::Request::Commit(commit));
    cluster.elect(OFFSETS, 2, &[1, 2]);
    cluster.publish(&[Record::RemoveTopic(partition(0).topic)]);
    cluster.world.pass(1_000);
    assert_eq!(cluster.log_end(OFFSETS), 1);
    cluster.elect(OFFSETS, 1, &[1]);
    assert_eq!((cluster.log_end(OFFSETS), cluster.offset()), (2, Some(Ok(-1))));
}

#[test]
fn a_failed_load_is_repeated_soon_after_its_cause_has_gone() {
    for is_repaired in [false, true] {
        let mut setup = ShardSetup::small([]);
        setup.limits.tail_bytes = 0;
        let mut cluster = Cluster::with(setup);
        cluster.elect(OFFSETS, 1, &[1]);
        (0..=50).for_each(|offset| _ = cluster.commit(offset, None));
        cluster.world.pass(10_000);
        let mut files = cluster.world.stored.iter_mut();
        let (&segment, file) = files.find(|(id, _)| id.partition == OFFSETS).expect("a segment");
        let records = Bytes::from(file.clone());
        file[70] ^= 1;
        cluster.elect(OFFSETS, 1, &[1]);
        if !is_repaired {
            cluster.world.stored.insert(segment, records.to_vec());
        }
        assert_eq!(cluster.offset(), Some(Err(NotCoordinator)));
        // The backoff reaches its maximum before the repair.
        for _ in 0..if is_repaired { 6 } else { 0 } {
            cluster.world.pass(1_000);
            assert_eq!(cluster.offset(), Some(Err(NotCoordinator)));
        }
        for _ in 0..40 {
            cluster.world.pass(50);
            while !cluster.world.jobs.is_empty() {
                cluster.world.run_job();
            }
            if let Some(sent) = cluster.sent(Channel::Repair(BrokerId(2))).filter(|_| is_repaired) {
                let fetched = ReplicaFetched {
                    high_watermark: Offset(51),
                    log_start: Offset::ZERO,
                    purged: Offset::ZERO,
                    diverging: None,
                    records: records.clone(),
                };
                cluster.respond(sent.id, Ok(PeerResponse::Fetch(0, vec![(OFFSETS, Ok(fetched))])));
            }
        }
        assert_eq!(cluster.offset(), Some(Ok(50)), "{:?}", cluster.world.notices);
    }
}

#[test]
fn a_timer_starts_no_second_read_of_a_load() {
    let [undisturbed, woken] = [false, true].map(|is_woken| {
        let mut setup = ShardSetup::small([]);
        setup.limits.tail_bytes = 0;
        let mut cluster = Cluster::with(setup);
        cluster.elect(OFFSETS, 1, &[1]);
        (0..=50).for_each(|offset| _ = cluster.commit(offset, None));
        cluster.world.pass(10_000);
        cluster.world.disk = Disk::Hangs;
        cluster.elect(OFFSETS, 1, &[1]);
        let (world, mut reads) = (&mut cluster.world, 0_usize);
        let slot = world.shard.partitions.slot(OFFSETS).expect("it is hosted");
        while !world.open.is_empty() {
            if is_woken {
                world.shard.groups.wake(slot, world.now);
                world.pass(0);
            }
            let (id, act) = world.open.remove(0);
            reads += usize::from(matches!(act, Act::Read(..)));
            let outcome = world.carry_out(act);
            world.step(Event::Done(id, outcome));
            world.pass(0);
        }
        assert_eq!(cluster.offset(), Some(Ok(50)), "{is_woken}");
        reads
    });
    assert!(undisturbed > 0);
    assert_eq!(woken, undisturbed);
}
