//! A share group whose records are only in the store.

use std::mem;
use std::sync::Arc;

use super::*;
use crate::io::job::RunJob;
use crate::io::message::{Answer, Message};
use crate::io::setup::ShardSetup;
use crate::io::share::{
    AcknowledgeType, AcknowledgementBatch, Acquire, DeadLetters, ShareCall, ShareRequest,
};
use crate::metadata::image::{Image, SHARE_VERSION};
use crate::metadata::record::{ConfigRecord, ConfigResource, Record};
use crate::shard::tests::rare_polls::reply_to;

/// The group `g` gets uncommitted records too, and copies rejected ones to a dead-letter topic.
fn image() -> Arc<Image> {
    let mut image = Image::default();
    image.replay(&Record::FeatureLevel { name: SHARE_VERSION.into(), level: 2 }).expect("a level");
    for (name, value) in [
        ("errors.deadletterqueue.topic.name", "dlq.g"),
        ("errors.deadletterqueue.copy.record.enable", "true"),
        ("share.isolation.level", "read_uncommitted"),
    ] {
        let record = ConfigRecord {
            resource: ConfigResource::Group,
            resource_name: "g".to_owned(),
            name: name.to_owned(),
            value: Some(value.to_owned()),
        };
        image.replay(&Record::Config(record)).expect("a config");
    }
    Arc::new(image)
}

/// Runs 100 ms after a request, with a store and a coordinator that answer at once.
fn letters_after(tiered: &mut Tiered, request: ShareRequest) -> Vec<DeadLetters> {
    let Tiered { world, store, .. } = tiered;
    let (group, member, partitions) = ("g".into(), "m".into(), vec![partition(0)]);
    let mut call = Some(ShareCall { group, member, session: 1, partitions, request });
    let (setup, mut letters) = (ShardSetup { image: image(), ..setup(1, 1) }, Vec::new());
    for _ in 0..100 {
        world.act(|shard, cx| {
            cx.placement = Arc::new(setup.placement());
            if let Some(call) = call.take() {
                let request = Request::Share(Box::new(call));
                shard.home.on_request(Ticket(0), request, &shard.partitions, cx);
            }
            for StoreRequest { id, operation } in mem::take(&mut cx.fx.remote) {
                let event = Event::Stored(id, store.perform(&operation));
                shard.partitions.on_remote_event(event, cx);
            }
            for RunJob { id, job } in mem::take(&mut cx.fx.jobs) {
                shard.partitions.on_remote_event(Event::Finished(id, job.run()), cx);
            }
            shard.partitions.wake_readers(cx);
            shard.delivery.end_of_turn(&shard.partitions, cx);
            while let Some(message) = cx.own.pop_front() {
                match message {
                    Message::Persist(id, request) => {
                        let answer = Answer::ShareState(Ok(reply_to(&request)));
                        cx.send(cx.shard, Message::Answer(id, answer));
                    }
                    Message::DeadLetters(_, sent) => letters.push(*sent),
                    other => shard.on_message(cx.shard, other, cx),
                }
            }
        });
        world.now.instant = world.now.instant.plus_ms(1);
    }
    letters
}

#[test]
fn a_dead_letter_knows_its_transaction_even_if_only_the_record_is_cached() {
    for has_index in [true, false] {
        let mut tiered = Tiered::new(1, 8);
        let deadline = Some(tiered.world.now.instant.plus_ms(500));
        let limits =
            Acquire { max_records: 1, max_bytes: BATCH, batch_size: 1, is_exact: true, deadline };
        assert!(letters_after(&mut tiered, ShareRequest::Acquire(limits)).is_empty());
        if !has_index {
            tiered.forget_manifest();
        }
        let (first, last, types) = (Offset::ZERO, Offset::ZERO, vec![AcknowledgeType::Reject]);
        let reject = vec![vec![AcknowledgementBatch { first, last, types }]];
        let letters = letters_after(&mut tiered, ShareRequest::Acknowledge(reject));
        let seen = Vec::from_iter(letters.iter().map(|one| (&one.stable, one.batches.concat())));
        assert_eq!(seen, [(&(first..Offset(10)), batch(0).to_vec())], "{has_index}");
    }
}
