//! What the list of clients adds to a request on its shard. A steady request may take 100 ns.

use std::cell::RefCell;
use std::hint::black_box;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::sync::Arc;

use corelog_core::id::{Instant, TopicId};
use corelog_metrics::clients::{ClientKey, ClientKind, Link, Roster};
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

fn topic(number: u64) -> TopicId {
    TopicId(u128::from(number).to_le_bytes())
}

fn produce(link: &mut Link, now: Instant, topic: TopicId) {
    let is_rapid = link.request(ApiKey::Produce, now);
    link.produced((now, is_rapid), topic, 170, 1);
}

fn fetch(link: &mut Link, now: Instant, topic: TopicId) {
    link.request(ApiKey::Fetch, now);
    link.fetched(now, topic, 170);
}

fn main() {
    let mut criterion = Criterion::default().configure_from_args();
    let mut group = criterion.benchmark_group("clients");
    let requests = [("produce", produce as fn(&mut Link, _, _)), ("fetch", fetch)];
    for (name, request) in requests {
        // The clients take turns, and so do the topics of each.
        for (clients, topics) in [(1, 1), (1, 100), (1_000, 1)] {
            let (mut roster, mut nth) = (Roster::default(), 0);
            let link = |number| Rc::new(RefCell::new(connect(&mut roster, number, Instant(0))));
            let links = Vec::from_iter((0..clients).map(link));
            let mut step = || {
                nth += 1;
                // As a request's meter does.
                let link = black_box(links[(nth % clients) as usize].clone());
                request(&mut link.borrow_mut(), Instant(nth * STEP_US), topic(nth % topics));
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
        produce(&mut link, now, topic(0));
        link.close(&mut roster, now);
    };
    group.bench_function("a connection with a new id", |bencher| bencher.iter(&mut flood));
    group.finish();
    criterion.final_summary();
}
