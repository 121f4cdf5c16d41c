//! Connections as a shard drives them, and the reports that result.

use std::net::Ipv4Addr;
use std::sync::Arc;

use corelog_core::id::{Instant, TopicId};
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::clients::{ClientQuery, ClientReport, ClientRow};
use corelog_wire::text::Str;

use super::entry::REMEMBERED_MS;
use super::report::View;
use super::roster::{MOST_DEPARTED, TOPICS};
use super::uses::{MOST, OWN};
use super::{ClientKey, ClientKind, Filter, Link, Roster};

/// The caller may describe neither the topic nor the group with this number.
const HIDDEN: u128 = 13;

fn ms(ms: u64) -> Instant {
    Instant(ms * 1_000)
}

fn topic(number: u128) -> TopicId {
    TopicId(number.to_be_bytes())
}

fn connect(roster: &mut Roster, id: &str, now: Instant) -> Link {
    let (address, kind) = (Ipv4Addr::LOCALHOST.into(), ClientKind::Application);
    let mut link = Link::new(now);
    link.identify(roster, Arc::new(ClientKey::new("User:a", id, address, "lib 1", kind)), now);
    link
}

fn produce(link: &mut Link, now: Instant, number: u128, records: u32) {
    let is_rapid = link.request(ApiKey::Produce, now);
    link.produced((now, is_rapid), topic(number), 100 * records, records);
}

fn report_of(rosters: &[&Roster], only: Option<u128>, now: Instant) -> ClientReport {
    let (mut pages, mut filter) = (Vec::new(), Filter::default());
    filter.topic = only.map(topic);
    for roster in rosters {
        pages.push(roster.page(&filter, None, now));
        while let Some(last) = pages.last().and_then(|page| page.last.clone()) {
            pages.push(roster.page(&filter, Some(&last), now));
        }
    }
    let topic_name =
        &|id: TopicId| (id != topic(HIDDEN)).then(|| u128::from_be_bytes(id.0).to_string().into());
    let shows_group = &|name: &str| name != HIDDEN.to_string();
    let topic = only.map(|number| Str::from(number.to_string()));
    let query = ClientQuery { max_clients: 10_000, topic, ..ClientQuery::default() };
    View { now, topic_name, shows_group }.report(&query, pages)
}

fn only_row(roster: &Roster, now: Instant) -> ClientRow {
    let [row] = report_of(&[roster], None, now).clients.try_into().expect("one client");
    row
}

#[test]
fn a_flood_of_ids_displaces_neither_the_connected_nor_the_busy() {
    let mut roster = Roster::default();
    let _idle = connect(&mut roster, "idle", ms(0));
    for number in 0..100_000 {
        // The busy one comes when the roster is full, and reconnects for each record.
        let is_busy = number > 50_000 && number % 200 == 0;
        let (id, now) = (if is_busy { "busy".into() } else { number.to_string() }, ms(number));
        let mut link = connect(&mut roster, &id, now);
        produce(&mut link, now, 1, 1);
        link.close(&mut roster, now);
        assert!(roster.len() <= MOST_DEPARTED + 1);
    }
    let ClientReport { clients, forgotten, .. } = report_of(&[&roster], None, ms(100_000));
    assert_eq!((&*clients[0].client_id, clients[0].recent.brief_connections), ("busy", 249));
    assert!(clients.iter().any(|row| *row.client_id == *"idle" && row.open_connections == 1));
    assert_eq!(clients.len() as i64 + forgotten, 100_000 - 249 + 2);
}

#[test]
fn a_client_outlives_its_connections_for_a_while() {
    let mut roster = Roster::default();
    let mut link = connect(&mut roster, "gone", ms(0));
    produce(&mut link, ms(0), 1, 5);
    link.close(&mut roster, ms(1));
    for (now, current, recent) in [(1, 5, 5), (60_000, 0, 5), (REMEMBERED_MS - 1, 0, 0)] {
        let row = only_row(&roster, ms(now));
        assert_eq!((row.current.records_in, row.recent.records_in), (current, recent));
        assert_eq!((row.open_connections, row.topics[0].write_ms_ago), (0, now as i64));
    }
    let end = ms(REMEMBERED_MS);
    assert_eq!(report_of(&[&roster], None, end), ClientReport::default());
    connect(&mut roster, "next", end).close(&mut roster, end);
    assert_eq!(roster.len(), 1);
}

#[test]
fn a_connection_that_moves_to_another_shard_counts_once() {
    let (mut first, mut second) = (Roster::default(), Roster::default());
    let mut link = connect(&mut first, "moves", ms(0));
    produce(&mut link, ms(0), 1, 1);
    let moved = link.take_moved(&mut first, ms(1));
    link.close(&mut first, ms(1));
    let mut link = Link::new(ms(2));
    link.adopt(&mut second, moved, ms(2));
    produce(&mut link, ms(2_000), 1, 1);
    let [row] = report_of(&[&first, &second], None, ms(4_000)).clients.try_into().expect("one");
    assert_eq!((row.open_connections, row.recent.connections), (1, 1));
    assert_eq!((row.recent.brief_connections, row.current_ms), (0, 4_000));
    assert_eq!((row.topics.len(), row.topics[0].records_in), (1, 2));
}

#[test]
fn a_brief_connection_has_moved_few_records_and_closed_soon() {
    for (api, records, closed_ms, expected) in [
        (ApiKey::Produce, 1, 50, 1),
        (ApiKey::Fetch, 0, 50, 1),
        (ApiKey::Produce, 100, 50, 0),
        (ApiKey::Produce, 1, 10_000, 0),
        (ApiKey::Metadata, 0, 50, 0),
    ] {
        let mut roster = Roster::default();
        let mut link = connect(&mut roster, "c", ms(0));
        link.request(api, ms(0));
        link.wrote(ms(0), topic(1), [0, records, 0]);
        link.close(&mut roster, ms(closed_ms));
        assert_eq!(only_row(&roster, ms(closed_ms)).recent.brief_connections, expected, "{api}");
    }
}

#[test]
fn a_probe_is_load_but_neither_a_read_nor_a_reconnect() {
    for also_reads in [false, true] {
        let mut roster = Roster::default();
        let mut link = connect(&mut roster, "c", ms(0));
        if also_reads {
            link.request(ApiKey::Fetch, ms(0));
            link.fetched(ms(0), topic(1), 0);
        }
        link.request(ApiKey::Fetch, ms(0));
        link.probes();
        link.probed(ms(0), 70);
        link.close(&mut roster, ms(1));
        let ClientRow { recent, topics, .. } = only_row(&roster, ms(1));
        assert_eq!((recent.bytes_out, recent.brief_connections), (70, i64::from(also_reads)));
        assert_eq!(topics.len(), usize::from(also_reads));
    }
}

#[test]
fn a_tiny_batch_has_few_records_and_bytes_and_follows_at_once() {
    for (gap_ms, records, bytes, expected) in
        [(1, 1, 100, 9), (10, 1, 100, 0), (1, 3, 100, 0), (1, 1, 2_000, 0)]
    {
        let mut roster = Roster::default();
        let mut link = connect(&mut roster, "c", ms(0));
        // All are in flight at once, and the last follows a pause.
        let times = (0..10).map(|nth| ms(nth * gap_ms)).chain([ms(200)]);
        for request in Vec::from_iter(times.map(|now| (now, link.request(ApiKey::Produce, now)))) {
            link.produced(request, topic(1), bytes, records);
        }
        assert_eq!(only_row(&roster, ms(200)).recent.tiny_batches, expected);
    }
}

#[test]
fn a_small_commit_advances_by_one_record_and_follows_at_once() {
    // Each commit has all partitions, and advances the last.
    for (gap_ms, step, partitions, expected) in [
        (5, 1, 1, 9),
        (5, 0, 1, 9),
        (5, 1, 256, 9),
        (5, 2, 1, 0),
        (5_000, 1, 1, 0),
        (5, 500, 300, 0),
        (5, i64::MIN / 9, 1, 0),
    ] {
        let mut roster = Roster::default();
        let mut link = connect(&mut roster, "c", ms(0));
        for nth in 0..10 {
            let offset = |index| if index == partitions { nth * step } else { 0 };
            let all = (1..=partitions).map(|index| ((topic(1), index), offset(index)));
            link.committed(ms(nth as u64 * gap_ms), all);
        }
        let recent = only_row(&roster, ms(50_000)).recent;
        assert_eq!((recent.commits, recent.small_commits), (10, expected), "{step} {partitions}");
    }
}

#[test]
fn pauses_that_overlap_count_once() {
    let mut roster = Roster::default();
    let mut link = connect(&mut roster, "c", ms(0));
    for (now, pause) in [(0, 500), (100, 500), (200, 100), (1_000, 50)] {
        link.muted(ms(now), pause);
    }
    assert_eq!(only_row(&roster, ms(2_000)).recent.throttled_ms, 650);
}

#[test]
fn a_report_names_only_visible_topics_and_groups() {
    let mut roster = Roster::default();
    let mut link = connect(&mut roster, "c", ms(0));
    produce(&mut link, ms(0), HIDDEN, 9);
    link.fetched(ms(0), topic(1), 0);
    link.failed(ms(0), ApiKey::Produce, Some(topic(2)), ErrorCode::MessageTooLarge);
    for group in ["13", "1", &"g".repeat(256)] {
        link.used_group(ms(0), group);
    }
    let row = only_row(&roster, ms(7));
    let topics = row.topics.iter().map(|one| (&*one.name, one.write_ms_ago, one.read_ms_ago));
    assert_eq!(Vec::from_iter(topics), [("1", -1, 7), ("2", 7, -1)]);
    assert_eq!((row.groups, row.unlisted_topics), (vec!["1".into()], 0));
    assert_eq!((row.recent.records_in, row.last_error), (9, ErrorCode::MessageTooLarge));
    for (only, topics) in [(1, vec![1]), (3, vec![])] {
        let rows = report_of(&[&roster], Some(only), ms(7)).clients;
        assert_eq!(Vec::from_iter(rows.iter().map(|row| row.topics.len())), topics);
    }
}

#[test]
fn topics_beyond_the_room_are_reported_as_left_out() {
    let mut roster = Roster::default();
    let links = Vec::from_iter((0..7).map(|id| connect(&mut roster, &id.to_string(), ms(0))));
    for link in &links {
        (100..).take(MOST).for_each(|number| link.fetched(ms(0), topic(number), 0));
    }
    let report = report_of(&[&roster], None, ms(1));
    let counted = report.clients.iter().map(|row| row.topics.len() + row.unlisted_topics as usize);
    assert_eq!((counted.sum::<usize>(), report.incomplete), (TOPICS + 7 * OWN, 2));
    let later = report_of(&[&roster], None, ms(REMEMBERED_MS));
    assert!(later.clients.iter().all(|row| row.topics.is_empty()) && later.incomplete == 0);
}
