//! Connections that move between shards with requests behind them: without memory, at the limit of
//! connections, and during a stop.

use std::io::Write;
use std::thread::{self, JoinHandle};

use crate::common::client::Client;
use crate::common::dir::TestDir;
use crate::common::service::{ECHO, MOVE, MOVE_SERIAL, WHERE};
use crate::common::{Broker, eventually, settings};

const SHARDS: u16 = 3;

/// Sizes of payloads: within one receive, across two, and received in place.
const SIZES: [usize; 7] = [1, 170, 3, 20_000, 5, 150_000, 900];

/// The body of the request with this number.
fn request(number: usize) -> Vec<u8> {
    let kind = [ECHO, MOVE, WHERE, ECHO, MOVE_SERIAL][number % 5];
    let payload = (0..SIZES[number % SIZES.len()]).map(|at| (at * 7 + number) as u8);
    [kind].into_iter().chain(payload).collect()
}

/// Sends requests without waiting for responses, until the last one or an error.
fn pipeline(client: &Client, requests: usize) -> JoinHandle<()> {
    let mut stream = client.stream.try_clone().expect("a descriptor");
    thread::spawn(move || {
        let frame = |body: Vec<u8>| [&(body.len() as u32).to_be_bytes()[..], &body].concat();
        let _ = (0..requests).try_for_each(|number| stream.write_all(&frame(request(number))));
    })
}

fn shard_of(client: &mut Client) -> u16 {
    u16::from_le_bytes(client.ask(&[WHERE]).expect("a shard").try_into().expect("two bytes"))
}

#[test]
fn no_request_is_lost_or_reordered_by_a_move() {
    const REQUESTS: usize = 140;
    for request_bytes in [32 << 20, 1 << 10] {
        let dir = TestDir::new();
        let mut settings = settings(dir.path(), SHARDS.into());
        settings.request_bytes = request_bytes;
        let broker = Broker::start(settings);
        let run = || {
            let mut client = Client::connect(broker.address());
            let mut shard = shard_of(&mut client);
            let sender = pipeline(&client, REQUESTS);
            for number in 0..REQUESTS {
                let (body, response) = (request(number), client.receive().expect("a success"));
                let expected = if body[0] == WHERE { &shard.to_le_bytes() } else { &body[1..] };
                assert!(response == expected, "{request_bytes} bytes: response {number}");
                shard = (shard + u16::from(matches!(body[0], MOVE | MOVE_SERIAL))) % SHARDS;
            }
            sender.join().expect("no panic");
        };
        thread::scope(|scope| (0..4).for_each(|_| drop(scope.spawn(run))));
        broker.stop();
    }
}

#[test]
fn a_moved_connection_counts_once_and_closes_with_its_client() {
    let dir = TestDir::new();
    let mut settings = settings(dir.path(), SHARDS.into());
    settings.max_connections = 1;
    let broker = Broker::start(settings);
    let is_served = || {
        let mut client = Client::connect(broker.address());
        client.stream.write_all(&[0, 0, 0, 1, ECHO]).is_ok() && client.try_receive().is_ok()
    };
    let mut client = Client::connect(broker.address());
    for kind in [MOVE, MOVE_SERIAL, MOVE_SERIAL, MOVE] {
        let before = shard_of(&mut client);
        assert_eq!(client.ask(&[kind, 7]), Ok(vec![7]));
        assert_eq!(shard_of(&mut client), (before + 1) % SHARDS);
        assert!(!is_served(), "the moved connection has the only slot");
    }
    drop(client);
    eventually("its slot is free", is_served);
}

#[test]
fn a_stop_ends_connections_that_keep_moving() {
    let dir = TestDir::new();
    let broker = Broker::start(settings(dir.path(), SHARDS.into()));
    let mut clients: Vec<_> = (0..6).map(|_| Client::connect(broker.address())).collect();
    clients.iter_mut().for_each(|client| assert!(shard_of(client) < SHARDS));
    let stop = broker.stop_handle();
    thread::scope(|scope| {
        for (index, client) in clients.iter_mut().enumerate() {
            let (sender, stop) = (pipeline(client, usize::MAX), &stop);
            scope.spawn(move || {
                for number in 0.. {
                    if (index, number) == (0, 50) {
                        stop.request();
                    }
                    let Ok(response) = client.try_receive() else { break };
                    let (body, response) = (request(number), response.expect("a success"));
                    assert!(body[0] == WHERE || response == body[1..], "response {number}");
                }
                assert!(stop.is_requested(), "the connection ended early");
                sender.join().expect("no panic");
            });
        }
    });
    broker.wait();
}
