//! What a real broker's shards did, the core does again when it is given the same.

use std::thread;

use crate::common::client::{Client, batch, partition};
use crate::common::dir::TestDir;
use crate::common::{Broker, settings};
use corelog_core::io::effect::Effects;
use corelog_core::io::event::Event;
use corelog_core::shard::Shard;
use corelog_drive::{Digest, RecordedCall, Recording, ShardRecording};

#[test]
fn a_recorded_run_is_the_same_when_it_is_replayed() {
    let dir = TestDir::new();
    let recording = Recording::default();
    for start in 0..2 {
        let mut settings = settings(dir.path(), 2);
        settings.record = Some(recording.clone());
        let broker = Broker::start(settings);
        work(&broker, start);
        // The second start recovers what the first has left.
        if start == 0 {
            broker.crash()
        } else {
            broker.stop()
        }
        let shards = recording.take();
        assert_eq!(shards.len(), 2, "one for each shard");
        for shard in shards {
            let events =
                shard.calls.iter().filter(|call| matches!(call, RecordedCall::Event(..))).count();
            assert!(events > 100, "{events} events");
            let mut altered = shard.clone();
            let request =
                |call: &RecordedCall| matches!(call, RecordedCall::Event(_, Event::Request(..)));
            if let Some(at) = altered.calls.iter().position(request) {
                altered.calls.remove(at);
                assert!(replay(altered).is_err(), "without a request it is another run");
            }
            assert_eq!(replay(shard), Ok(()));
        }
    }
}

/// Topics, appends from several connections at once, reads, and a deletion.
fn work(broker: &Broker, start: u64) {
    let address = broker.address();
    let mut client = Client::connect(address);
    let topic = client.create(&format!("numbers-{start}"), 4);
    let writers: Vec<_> = (0..4)
        .map(|index| {
            thread::spawn(move || {
                let mut writer = Client::connect_to_shard(address, index as u16 % 2);
                for number in 0..50 {
                    let batch = batch(number, 5_000);
                    writer.append(partition(topic, index), &batch).expect("appended");
                }
            })
        })
        .collect();
    writers.into_iter().for_each(|writer| writer.join().expect("no panic"));
    for index in 0..4 {
        assert_eq!(client.fetch_all(partition(topic, index), 0).len(), 50);
    }
    let gone = client.create(&format!("gone-{start}"), 1);
    client.append(partition(gone, 0), &batch(1, 100)).expect("appended");
    client.delete(gone);
}

/// Gives the core what a shard says. The first call after which it wants something else is an
/// error.
fn replay(recording: ShardRecording) -> Result<(), String> {
    let mut shard = Shard::new(recording.setup);
    let mut effects = Effects::default();
    for (number, call) in recording.calls.into_iter().enumerate() {
        let (wanted, call) = match call {
            RecordedCall::Event(now, event) => {
                shard.step(now, event, &mut effects);
                continue;
            }
            RecordedCall::Start(now, wanted) => {
                shard.start(now, &mut effects);
                (wanted, "start")
            }
            RecordedCall::EndOfTurn(now, wanted) => {
                shard.end_of_turn(now, &mut effects);
                (wanted, "turn")
            }
        };
        if Digest::of(&effects) != wanted {
            return Err(format!("{call} {number}: {effects:?}"));
        }
        effects = Effects::default();
    }
    Ok(())
}
