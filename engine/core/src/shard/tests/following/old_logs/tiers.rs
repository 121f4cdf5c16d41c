//! A rebuilt replica of a tiered partition has never seen the records below its seed.

use crate::id::{LeaderEpoch, Offset, Timestamp};
use crate::io::effect::Quarantine::{Conclude, Replica};
use crate::io::event::Event;
use crate::metadata::record::ConfigResource;
use crate::remote::keys;
use crate::remote::manifest::{Claim, Manifest, Name, Purpose, RemoteLog};
use crate::remote::memory::MemoryStore;
use crate::remote::object::{Builder, EndState, Settings};
use crate::shard::tests::following::Pair;
use crate::tiered;

impl Pair {
    /// The leader's batches leave its disk. Returns the store, and the key of each one's object.
    fn offload(&mut self) -> (MemoryStore, Vec<String>) {
        let (mut store, mut log, mut all) = (MemoryStore::default(), RemoteLog::default(), vec![]);
        let (partition, epoch) = (self.own[0], LeaderEpoch(0));
        let settings =
            Settings { interval_bytes: 100, max_producers: 1, producer_expiration_ms: 1 };
        for batch in self.theirs(0).batches.clone() {
            let name = Name { base: log.end, epoch, nonce: 1 };
            let mut builder = Builder::new(name, &EndState::default(), settings).expect("a state");
            builder.push(batch).expect("a batch");
            let built = builder.finish(&[], Timestamp(1)).expect("an object");
            store.objects.insert(keys::object(partition, name), built.parts.concat().into());
            all.push(keys::object(partition, name));
            log.push(built.object, &built.epochs);
        }
        self.theirs(0).local_start = log.end;
        let (claim, purpose) = (Claim { epoch, incarnation: [1; 16] }, Purpose::Tiered);
        let manifest =
            Manifest { owner: "us".into(), claim, writes: 1, purpose, log, previous: None };
        store.objects.insert(keys::manifest(partition), manifest.encode(partition));
        (store, all)
    }

    /// Lets three seconds pass.
    fn run_with(&mut self, store: &mut MemoryStore) {
        for _ in 0..300 {
            self.run(10);
            for request in std::mem::take(&mut self.world.fx.remote) {
                self.world.step(Event::Stored(request.id, store.perform(&request.operation)));
            }
        }
    }
}

#[test]
fn an_old_log_stays_while_a_covering_object_is_missing() {
    // The fourth object has the seed.
    for missing in 0..3 {
        let mut pair = Pair::offline(4);
        pair.configure(ConfigResource::Topic, tiered::ENABLE, Some("true"));
        pair.publish(&[tiered::config_record(tiered::OWNER, Some("us"))]);
        let (mut store, all) = pair.offload();
        let (key, object) = store.objects.remove_entry(&all[missing]).expect("an object");
        pair.produce(0, 3, 10);
        pair.run_with(&mut store);
        pair.assign(0, 2, &[2, 1], &[2, 1]);
        pair.run_with(&mut store);
        assert_eq!((pair.ours(0).watermarks().log_start(), pair.end(0)), (Offset(4), 7));
        let changes = &pair.world.quarantine[..];
        assert!(matches!(changes, [Replica(..)]), "{missing}: {changes:?}");

        store.objects.insert(key, object);
        pair.run_with(&mut store);
        let changes = &pair.world.quarantine[..];
        let [Replica(_, old), .., Conclude(_, new)] = changes else { panic!("{changes:?}") };
        assert!(old.is_replaced_by(new), "{missing}: {changes:?}");
    }
}
