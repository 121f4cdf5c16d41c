//! What is uploaded, when, and within which limits.

use super::*;
use crate::id::Timestamp;
use crate::io::job::Job;
use crate::producer::{RETRY_MS, Verdict};

#[test]
fn closed_segments_are_uploaded_as_the_configs_say() {
    // The uploaded end and the local start after 5 s, and the uploaded end after 15 s.
    let rows: [(Configs<'_>, i64, i64, i64); 8] = [
        (&[], 16, 0, 16),
        (&[EVICT], 16, 16, 16),
        (&[("local.retention.bytes", "6000")], 16, 8, 16),
        (&[("local.retention.ms", "10000")], 16, 0, 17),
        (&[("remote.copy.lag.ms", "10000")], 0, 0, 16),
        (&[("remote.copy.lag.ms", "10000"), ("remote.copy.lag.bytes", "6000")], 8, 0, 16),
        (&[("remote.copy.lag.ms", "-1"), ("local.retention.bytes", "6000")], 8, 8, 8),
        (&[("remote.copy.lag.ms", "-1"), ("retention.ms", "-1")], 16, 0, 16),
    ];
    for (configs, early, local, late) in rows {
        let mut node = Node::new(&[configs, &[ON]].concat());
        node.write(17);
        node.run(5_000);
        node.assert_stored(0..early, configs);
        assert_eq!(node.starts(), (0, local), "{configs:?}");
        node.run(10_000);
        node.assert_stored(0..late, configs);
        assert_eq!(node.facts().total_bytes, 17 * BATCH_BYTES, "{configs:?}");
    }
}

#[test]
fn a_disabled_copy_keeps_both_tiers_as_they_are() {
    let mut node = Node::new(&[ON, EVICT]);
    for (is_disabled, end) in [("false", 4), ("true", 4), ("false", 12)] {
        node.configure(&[("remote.log.copy.disable", is_disabled)]);
        node.write(5);
        node.run(3_000);
        node.assert_stored(0..end, is_disabled);
        assert_eq!(node.starts(), (0, end));
    }
}

#[test]
fn a_log_that_was_never_copied_needs_no_manifest_for_its_start() {
    let mut node = Node::new(&[("remote.log.copy.disable", "true"), ON]);
    node.write(9);
    for start in [0, 2] {
        node.delete_before(start);
        node.run(3_000);
        assert!(node.store.objects.is_empty());
        assert_eq!((node.starts(), node.findings()), ((start, start), vec![]));
    }
}

#[test]
fn any_request_may_fail_or_take_effect_despite_its_error() {
    let run = |faults| {
        let mut node =
            Node::with(RemoteLimits { sweep_interval_ms: 7_000, ..limits() }, &[ON, EVICT]);
        node.run(0);
        (node.requests, node.faults) = (Vec::new(), faults);
        node.write(13);
        node.run(3_000);
        node.delete_before(3);
        node.run(3_000);
        node
    };
    for number in 0..run((0..0, Fault::Refused)).requests.len() {
        for fault in [Fault::Refused, Fault::Unconfirmed, Fault::Late(1), Fault::Late(2)] {
            let mut node = run((number..number + 1, fault));
            if matches!(fault, Fault::Late(_)) {
                // An upload that arrives after its sweep waits for the daily one.
                node.run(3_000);
            }
            node.assert_stored(3..12, (number, fault));
            assert_eq!(node.starts(), (3, 12), "{number}, {fault:?}");
        }
    }
}

#[test]
fn an_outage_deletes_nothing_and_is_logged_once() {
    let mut node = Node::new(&[ON, EVICT]);
    node.set_down(true);
    node.write(9);
    node.run(11_000);
    let RemoteFacts { lag_bytes, lag_ms, .. } = node.facts();
    assert_eq!((node.starts(), lag_bytes), ((0, 0), 8 * BATCH_BYTES));
    assert!(lag_ms >= 10_000, "{lag_ms}");
    assert_eq!(node.findings(), ["remote_upload_stalled"]);
    node.set_down(false);
    node.run(3_000);
    assert_eq!((node.starts(), node.facts().lag_ms, node.findings()), ((0, 8), 0, vec![]));
    let notices = node.cluster.world.notices.iter().filter(|one| matches!(one, Notice::Remote(..)));
    assert_eq!(notices.count(), 2);
}

#[test]
fn a_broker_without_a_store_keeps_its_records_and_says_so() {
    let mut node = Node::without_owner(None, &[ON, EVICT]);
    node.own(MemoryStore::default());
    node.write(9);
    node.run(5_000);
    assert_eq!((node.starts(), node.requests.len()), ((0, 0), 0));
    assert_eq!(node.findings(), ["remote_upload_stalled"]);
}

#[test]
fn a_flipped_bit_is_not_uploaded() {
    // In the base offset, the length, the leader epoch and a record.
    for at in [7, 10, 15, 500] {
        let mut node = Node::with_cold_segments(&[]);
        let file = node.log().segment_id(Offset(4));
        node.cluster.world.stored.get_mut(&file).expect("a segment")[at] ^= 1;
        node.configure(&[ON, EVICT]);
        node.run(6_000);
        node.assert_stored(0..4, at);
        assert_eq!((node.starts(), node.findings()), ((0, 4), vec!["remote_upload_stalled"]));
        assert!(node.log().damage().next().is_some(), "a repair can begin");
    }
}

#[test]
fn a_segment_stays_unless_the_store_lists_its_objects() {
    for (index, is_truncated) in [(0, false), (4, true), (7, false)] {
        let mut node = Node::new(&[ON]);
        node.write(17);
        node.run(3_000);
        let key = keys::object(own(), node.objects(&node.manifest().log)[index].name);
        let bytes = node.store.objects.remove(&key).expect("an object");
        node.store.objects.extend(is_truncated.then(|| (key.clone(), bytes.slice(1..))));
        node.configure(&[EVICT]);
        node.run(5_000);
        assert_eq!((node.starts(), node.findings()), ((0, 0), vec!["remote_data_missing"]));
        node.store.objects.insert(key, bytes);
        node.run(2_000);
        assert_eq!((node.starts(), node.findings()), ((0, 16), vec![]));
    }
}

#[test]
fn partitions_take_turns_within_the_memory_and_the_rate() {
    let other = partition(own().index.0 + 2);
    let mut node = Node::with(RemoteLimits { copy_bytes_per_second: 4_600, ..limits() }, &[ON]);
    node.write(61);
    node.write_to(other, 61);
    node.run(11_000);
    let ends = [own(), other].map(|one| node.manifest_of(one).log.end.0);
    assert!(ends.iter().all(|end| (18..=24).contains(end)), "{ends:?}");
    node.cluster.tell(Message::Uploaded(46_000));
    let before = node.puts(".log");
    node.run(9_000);
    assert!(node.puts(".log") <= before + 2, "another shard has used the rate");
    node.is_hanging = true;
    let rate = "remote.log.manager.copy.max.bytes.per.second";
    node.cluster.configure(ConfigResource::Broker, rate, &i64::MAX.to_string());
    node.run(5_000);
    assert_eq!(node.cluster.world.fx.remote.len(), 3);
    let before = node.puts("manifest");
    node.is_hanging = false;
    node.run(1_000);
    assert_eq!([own(), other].map(|one| node.manifest_of(one).log.end.0), [60; 2]);
    assert!(node.puts("manifest") <= before + 4, "writes are merged");
}

#[test]
fn a_stop_waits_for_no_request() {
    let mut node = Node::new(&[ON]);
    node.is_hanging = true;
    node.write(5);
    node.cluster.world.step(Event::Stop(Ticket(0)));
    node.run(1_000);
    assert!(matches!(node.cluster.reply(Ticket(0)), Some(Reply::Stopped)));
}

#[test]
fn an_idle_partition_costs_one_listing_a_day() {
    for configs in [&[ON, EVICT][..], &[]] {
        let mut node = Node::with(with_backups(), configs);
        node.write(3);
        node.run(2 * BACKUP_MS);
        node.requests.clear();
        node.run(DAY_MS);
        assert!(matches!(node.requests[..], [Operation::List { .. }]), "{:?}", node.requests);
    }
}

#[test]
fn ten_thousand_partitions_keep_requests_bounded() {
    let first = Broker { id: BrokerId(1), directory: directory(1) };
    let states = (0..10_000).map(|index| first_state(first, own().topic, PartitionIndex(index)));
    let (resource, name, value) = (ConfigResource::Broker, tiered::OWNER.into(), Some("us".into()));
    let owner =
        Record::Config(ConfigRecord { resource, resource_name: String::new(), name, value });
    let records = [owner, Record::Topic { name: "t".into(), id: own().topic }];
    let records = Vec::from_iter(records.into_iter().chain(states.map(Record::Partition)));
    let image = Delta::from_records(&Image::default(), &records).expect("a topic").image;
    let mut plan = ShardSetup { image, ..setup(1, 10_000) };
    plan.limits.remote = Some(RemoteLimits { task_interval_ms: 30_000, ..with_backups() });
    let (mut shard, mut fx, mut now) = (Shard::new(plan), Effects::default(), Now::default());
    shard.within(now, &mut fx, Shard::assume_roles);
    let down = StoreError::Unavailable(Outage::Unreachable, "no route".into());
    for (error, expected) in [(down, 32..=82), (StoreError::NotFound, 10_000..=10_000)] {
        let (until, mut requests) = (now.instant.plus_ms(1_000), 0);
        while let Some(due) = shard.next_deadline().filter(|due| *due <= until) {
            now.instant = now.instant.max(due);
            shard.step(now, Event::Tick, &mut fx);
            assert!(fx.remote.len() <= 32);
            for request in std::mem::take(&mut fx.remote) {
                requests += 1;
                shard.step(now, Event::Stored(request.id, Err(error.clone())), &mut fx);
            }
        }
        assert!(expected.contains(&requests), "{requests} requests with {error:?}");
    }
}

/// Cold segments whose first job has yet to run.
fn packing() -> Node {
    let mut node = Node::with_cold_segments(&[("file.delete.delay.ms", "0")]);
    node.configure(&[ON]);
    for _ in 0..1_000 {
        let world = &mut node.cluster.world;
        match world.jobs.front().map(|one| matches!(one.job, Job::Pack(_))) {
            Some(true) => return node,
            Some(false) => world.run_job(),
            None if world.fx.remote.is_empty() => world.pass(10),
            None => {
                let request = world.fx.remote.remove(0);
                node.perform(request);
            }
        }
    }
    panic!("no upload begins");
}

#[test]
fn a_bit_that_flips_after_the_index_was_read_is_not_uploaded() {
    for at in [7, 10, 15, 500] {
        let mut node = packing();
        let file = node.log().segment_id(Offset::ZERO);
        let bytes = node.cluster.world.stored.get_mut(&file).expect("a segment");
        bytes[2 * BATCH_BYTES as usize + at] ^= 1;
        node.configure(&[EVICT]);
        node.run(6_000);
        node.assert_stored(0..2, at);
        assert_eq!((node.starts(), node.findings()), ((0, 0), vec!["remote_upload_stalled"]));
        assert!(node.log().damage().next().is_some(), "a repair can begin");
    }
}

#[test]
fn a_deleted_file_is_not_recycled_while_an_upload_has_its_span() {
    let mut node = packing();
    let file = node.log().segment_id(Offset::ZERO);
    let job = node.cluster.world.jobs.pop_front().expect("a job");
    node.delete_before(4);
    node.run(5_000);
    assert_eq!(node.starts(), (4, 4));
    assert!(node.cluster.world.stored.contains_key(&file), "the span has a lease");
    node.cluster.world.jobs.push_back(job);
    node.run(3_000);
    assert!(!node.cluster.world.stored.contains_key(&file));
    node.assert_stored(4..8, "after the job");
}

#[test]
fn a_late_read_of_a_recycled_file_is_not_uploaded() {
    let mut node = packing();
    let [file, other] = [0, 4].map(|base| node.log().segment_id(Offset(base)));
    let world = &mut node.cluster.world;
    world.disk = Disk::Hangs;
    world.run_job();
    let reads = Vec::from_iter(world.open.extract_if(.., |one| matches!(one.1, Act::Read(..))));
    assert!(!reads.is_empty(), "the second object is being read");
    world.disk = Disk::Works;
    node.delete_before(4);
    node.run(5_000);
    let world = &mut node.cluster.world;
    let stale = world.stored[&other].clone();
    world.stored.insert(file, stale);
    world.open.extend(reads);
    world.settle();
    node.run(3_000);
    node.assert_stored(4..8, "after the read");
    assert!(node.findings().is_empty() && node.log().damage().next().is_none());
}

#[test]
fn an_object_has_the_producers_that_may_retry_whatever_their_timestamps() {
    // How long ago a producer has written, and whether the next object has it.
    for (silent_ms, is_known) in [(RETRY_MS - 2 * BACKUP_MS, true), (RETRY_MS + 70_000, false)] {
        let mut plan = plan();
        let producers = &mut Arc::make_mut(&mut plan.defaults).producers;
        (producers.most, producers.expiration_ms) = (1, 1_000);
        let mut node = Node::of_plan(plan, Some(with_backups()), &[("retention.ms", "-1")]);
        node.own(MemoryStore::default());
        node.run(5_000);
        // The first one is parked.
        let batches = [1, 2].map(|id| {
            let builder = BatchBuilder::new(Codec::None);
            let mut builder = builder.producer(ProducerId(id), ProducerEpoch(0), Sequence(0));
            builder.append(NewRecord { timestamp: Timestamp(1), ..NewRecord::default() });
            let batch = builder.build().expect("a batch");
            let header = BatchHeader::parse(&batch).expect("a header");
            let result = node.cluster.world.produce(Append::new(own(), header, batch));
            assert_eq!(result, Some(Ok(())));
            header
        });
        node.run(silent_ms);
        node.write(1);
        node.run(BACKUP_MS + 1_000);
        let last = *node.manifest().log.objects.last().expect("an object");
        let bytes = &node.store.objects[&keys::object(own(), last.name)];
        let (_, state) = object::verify(&last, bytes).expect("a sound object");
        let producers = state.producers(1).expect("a state");
        let found = batches.map(|retry| {
            matches!(producers.check(&retry, Decision::default()), Verdict::Duplicate(_))
        });
        assert_eq!((last.end.0, found), (3, [is_known; 2]), "{silent_ms}");
    }
}
