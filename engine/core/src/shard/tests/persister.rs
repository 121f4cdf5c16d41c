//! The persister, with share coordinators on other brokers that respond when the test says so.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::coordinate::Persister;
use crate::id::{BrokerEpoch, CallId, Instant, LeaderEpoch, Now, Offset, ShardId};
use crate::io::context::{Context, Names};
use crate::io::effect::Effects;
use crate::io::message::{Answer, Message};
use crate::io::peer::{Channel, PeerFailure, PeerResponse};
use crate::lifecycle::tests::controller::{Controller, DIRECTORY, ME, TOPIC, partition, settings};
use crate::metadata::Record;
use crate::metadata::name::SHARE_GROUP_STATE;
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::placement::Placement;
use crate::settings::cluster::ClusterSettings;
use crate::share::ShareKey;
use crate::share::state::{Reply, Request, StateError};

/// The persister's deadline, and its longest pause.
const DEADLINE_MS: u64 = 10_000;
const PAUSE_MS: u64 = 250;

fn placement(controller: &Controller) -> Arc<Placement> {
    let directories: Arc<[DirectoryId]> = Arc::new([DIRECTORY]);
    Arc::new(Placement::new(ME, 1, directories, controller.image.clone()).in_cluster(true))
}

#[test]
fn a_read_waits_for_a_write_that_has_passed_its_deadline() {
    for response in
        [Ok(PeerResponse::ShareState(vec![Ok(Reply::Done)])), Err(PeerFailure::TimedOut)]
    {
        let mut controller = Controller::new();
        controller.admit(BrokerId(3), [3; 16], &[DirectoryId([30; 16])]);
        controller.append(Record::Topic { name: SHARE_GROUP_STATE.into(), id: TOPIC });
        controller.add_partition(DIRECTORY, &[2, 3], &[2, 3]);
        let cluster = ClusterSettings { inter_broker_listener: "L".into(), ..settings() };
        let mut persister = Persister::new(Some(Arc::new(cluster)));
        let mut effects = Effects::default();
        let cx = &mut Context {
            shard: ShardId(0),
            placement: placement(&controller),
            is_fenced: false,
            broker_epoch: BrokerEpoch(1),
            now: Now::default(),
            fx: &mut effects,
            own: VecDeque::new(),
            gates: Default::default(),
            names: Names::default(),
        };
        let key = ShareKey { group: "g".into(), partition: partition(0) };
        let leader_epoch = LeaderEpoch(0);
        let write = Request::Write {
            key: key.clone(),
            state_epoch: 2,
            leader_epoch,
            start: Offset(5),
            delivery_complete_count: 0,
            batches: Vec::new(),
        };
        persister.on_request(CallId(1), Box::new(write), cx);
        let sent = cx.fx.peers.pop().expect("the Write is sent").id;
        cx.now.instant = Instant(0).plus_ms(DEADLINE_MS);
        persister.on_tick(cx);
        let failed = cx.own.pop_front();
        let Some(Message::Answer(CallId(1), Answer::ShareState(result))) = failed else {
            panic!("the Write has no answer at its deadline")
        };
        assert_eq!(result, Err(StateError::NotAvailable));

        // On another connection the Read could overtake the Write.
        controller.elect(0, BrokerId(3));
        cx.placement = placement(&controller);
        let read = Request::Read { key, leader_epoch, log: None };
        persister.on_request(CallId(2), Box::new(read), cx);
        cx.now.instant = cx.now.instant.plus_ms(PAUSE_MS);
        persister.on_tick(cx);
        assert!(cx.fx.peers.is_empty(), "the Read is sent before the Write has ended");

        persister.on_peer(sent, response, cx);
        cx.now.instant = cx.now.instant.plus_ms(PAUSE_MS);
        persister.on_tick(cx);
        let read = cx.fx.peers.pop().expect("the Read is sent");
        assert!(matches!(read.channel, Channel::ShareState(BrokerId(3), _)));
        assert!(cx.own.is_empty());
    }
}
