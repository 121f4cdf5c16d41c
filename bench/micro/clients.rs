//! What the list of clients and the marks of used topics add to a request on its shard. A steady
//! request may take 100 ns.
//!
//! A request's meter needs a running shard, so this makes the meter's calls itself. The meter
//! passes them the time that it has read for the request's duration.

use std::cell::RefCell;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::hint::black_box;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::sync::Arc;

use corelog_core::id::{Instant, TopicId};
use corelog_metrics::clients::{ClientKey, ClientKind, Link, Roster};
use corelog_metrics::usage::{Marker, Use};
use corelog_wire::api::ApiKey;
use criterion::{BenchmarkId, Criterion};

/// Between two requests.
const STEP_US: u64 = 6;

fn connect(roster: &mut Roster, number: u64, now: Instant) -> Link {
    let (id, address) = (format!("orders-service-{number}"), Ipv4Addr::LOCALHOST.into());
    let key = ClientKey::new("User:alice", &id, address, "lib 1.0", ClientKind::Application);
    let mut link = Link::new(now);
    link.identify(roster, Arc::new(key), now);
    link
}

/// Real ids are random.
fn topic(number: u64) -> TopicId {
    let half = BuildHasherDefault::<DefaultHasher>::default().hash_one(number);
    TopicId(((u128::from(half) << 64) | u128::from(half)).to_be_bytes())
}

fn produce(link: &mut Link, marker: &Marker, now: Instant, topic: TopicId) {
    let is_rapid = link.request(ApiKey::Produce, now);
    marker.set(topic, Use::Write);
    link.produced((now, is_rapid), topic, 170, 1);
}

fn fetch(link: &mut Link, marker: &Marker, now: Instant, topic: TopicId) {
    link.request(ApiKey::Fetch, now);
    marker.set(topic, Use::Read);
    link.fetched(now, topic, 170);
}

fn main() {
    let mut criterion = Criterion::default().configure_from_args();
    let mut group = criterion.benchmark_group("clients");
    let (marker, ids) = (Marker::default(), Vec::from_iter((0..10_000).map(topic)));
    let requests = [("produce", produce as fn(&mut Link, &Marker, _, _)), ("fetch", fetch)];
    for (name, request) in requests {
        // The clients take turns, and so do the topics of each.
        for (clients, topics) in [(1_u64, 1_u64), (1, 100), (1_000, 1)] {
            let (mut roster, mut nth) = (Roster::default(), 0_u64);
            let link = |number| Rc::new(RefCell::new(connect(&mut roster, number, Instant(0))));
            let links = Vec::from_iter((0..clients).map(link));
            let mut step = || {
                nth += 1;
                // As a request's meter does.
                let link = black_box(links[(nth % clients) as usize].clone());
                let (now, id) = (Instant(nth * STEP_US), ids[(nth % topics) as usize]);
                request(&mut link.borrow_mut(), &marker, now, id);
            };
            let id = BenchmarkId::new(name, format!("{clients} clients, {topics} topics"));
            group.bench_function(id, |bencher| bencher.iter(&mut step));
        }
    }
    let (mut roster, mut nth) = (Roster::default(), 0);
    let mut flood = || {
        nth += 1;
        let now = Instant(nth * STEP_US);
        let mut link = connect(&mut roster, nth, now);
        produce(&mut link, &marker, now, ids[0]);
        link.close(&mut roster, now);
    };
    group.bench_function("a connection with a new id", |bencher| bencher.iter(&mut flood));
    let mut wide = || {
        let mut link = connect(&mut Roster::default(), 0, Instant(0));
        ids.iter().for_each(|id| fetch(&mut link, &marker, Instant(0), *id));
    };
    group.bench_function("a new client of 10,000 topics", |bencher| bencher.iter(&mut wide));
    group.finish();
    criterion.final_summary();
}
