//! Partitions that a follower's requests do not read.

use super::*;

const ALL: &[i32] = &[1, 2, 3];

/// Both followers have the whole log, and follower 2 has parked the partition.
fn parked() -> (Cluster, Ticket) {
    let mut cluster = Cluster::new(ALL, ALL);
    (2..=3).for_each(|id| cluster.reach(id, 0));
    let ticket = cluster.poll(Reader::Parked(BrokerId(2)), Cluster::part(0), 100 * LAG_MS);
    (cluster, ticket)
}

#[test]
fn only_news_for_its_follower_wakes_a_parked_partition() {
    type Change = fn(&mut Cluster);
    let rows: [(&str, Change, bool); 9] = [
        ("time", |one| one.world.pass(3 * LAG_MS), false),
        ("another follower leaves the ISR", |one| one.assign((1, 0), ALL, &[1, 2]), false),
        ("a record", |one| _ = one.produce(batch(Acks::All, 10)), true),
        ("it leaves the ISR", |one| one.assign((1, 0), ALL, &[1, 3]), true),
        ("it is reassigned", |one| one.assign((1, 0), &[1, 3], &[1, 3]), true),
        ("all followers are", |one| one.assign((1, 0), &[1], &[1]), true),
        ("a new epoch", |one| one.assign((1, 1), ALL, ALL), true),
        ("a new leader", |one| one.assign((3, 1), ALL, ALL), true),
        ("deletion", |one| one.publish(&[Record::RemoveTopic(own().topic)]), true),
    ];
    for (name, change, is_woken) in rows {
        let (mut cluster, ticket) = parked();
        change(&mut cluster);
        cluster.world.pass(1);
        let result = cluster.polled(ticket);
        assert_eq!(result.is_some(), is_woken, "{name}");
        assert!(result.iter().flatten().all(Fetched::is_empty), "{name}");
        assert!(cluster.proposals().is_empty(), "{name}");
    }
}

#[test]
fn lag_on_an_idle_partition_counts_from_the_followers_last_request() {
    type Sign = fn(&mut Cluster);
    let elsewhere: Sign = |cluster| {
        let other = FetchPart { partition: partition(own().index.0 + 2), ..Cluster::part(0) };
        cluster.read(follower(2), other).expect("a follower in range");
    };
    let rows: [(&str, Sign, bool); 3] = [
        ("silent", |_| {}, false),
        ("another partition", elsewhere, true),
        ("another shard", |one| one.tell(Message::FollowerPresent(BrokerId(2))), true),
    ];
    for (name, sign, has_time) in rows {
        let (mut cluster, _) = parked();
        cluster.world.pass(3 * LAG_MS);
        sign(&mut cluster);
        cluster.reach(3, 0);
        cluster.produce(batch(Acks::All, 10));
        cluster.world.pass(1);
        if has_time {
            cluster.world.pass(LAG_MS - 10);
            // Requests do not excuse a follower that lacks records.
            sign(&mut cluster);
            cluster.reach(3, 1);
            assert!(cluster.proposals().is_empty(), "{name}");
            cluster.world.pass(20);
        }
        assert_eq!(cluster.accept(), ids(&[1, 3]), "{name}");
    }
}

#[test]
fn a_followers_fetch_is_announced_once_per_interval_but_a_link_probe_is_not() {
    const INTERVAL_MS: u64 = LAG_MS / 30;
    // The reader, its partitions and its limit of bytes. A probe names only unknown partitions,
    // which do not reach the engine.
    for (name, reader, parts, max_bytes, counts) in [
        ("a link probe", follower(2), 0, 0, false),
        ("all partitions are parked", follower(2), 0, 1, true),
        ("no room for records", follower(2), 1, 0, true),
        ("an unregistered broker", follower(9), 0, 1, false),
        ("a standing fetch", Reader::Parked(BrokerId(2)), 1, 1, false),
        ("a consumer", ANY, 1, 1, false),
    ] {
        let mut world = Cluster::new(ALL, ALL).world;
        let announcements = [0, INTERVAL_MS, 1].map(|pause_ms| {
            world.pass(pause_ms);
            world.ask(Request::Fetch(Fetch {
                max_bytes,
                min_bytes: 0,
                deadline: world.now.instant,
                isolation: Isolation::ReadUncommitted,
                parts: (0..parts).map(|_| Cluster::part(0)).collect(),
                reader: reader.clone(),
            }));
            let sent = world.fx.messages.drain(..);
            sent.filter(|(_, message)| matches!(message, Message::FollowerPresent(_))).count()
        });
        assert_eq!(announcements, if counts { [1, 0, 1] } else { [0; 3] }, "{name}");
    }
}
