//! A rebuilt replica of a tiered partition has never seen the records below its restart state.

use crate::id::{LeaderEpoch, Offset, Timestamp};
use crate::io::effect::Quarantine::{Conclude, Replica};
use crate::io::event::Event;
use crate::io::notice::repair::RepairNotice;
use crate::io::remote::RemoteLimits;
use crate::metadata::record::ConfigResource;
use crate::remote::keys;
use crate::remote::manifest::{Claim, Name, Purpose, RemoteLog, RemoteManifest};
use crate::remote::memory::MemoryStore;
use crate::remote::object::{Builder, EndState, Settings};
use crate::shard::tests::following::Pair;
use crate::tiered;

impl Pair {
    /// The leader's batches leave its disk. Returns the store, and the key of each one's object.
    fn offload(&mut self) -> (MemoryStore, Vec<String>) {
        let (mut store, mut log, mut all) = (MemoryStore::default(), RemoteLog::default(), vec![]);
        let (partition, epoch) = (self.own[0], LeaderEpoch(0));
        let settings = Settings {
            interval_bytes: 100,
            max_producers: 1,
            producer_expiration_ms: 1,
            recent: Offset(i64::MAX),
        };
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
        let manifest = RemoteManifest::new("us".into(), claim, purpose, log);
        store.objects.insert(keys::manifest(partition), manifest.encode(partition));
        (store, all)
    }

    /// Lets three seconds pass.
    fn run_with(&mut self, store: &mut MemoryStore) {
        for _ in 0..300 {
            self.run(10);
            self.serve(store);
        }
    }

    fn serve(&mut self, store: &mut MemoryStore) {
        for request in std::mem::take(&mut self.world.fx.remote) {
            self.world.step(Event::Stored(request.id, store.perform(&request.operation)));
        }
    }
}

#[test]
fn an_old_log_stays_while_a_covering_object_is_missing() {
    // The fourth object has the restart state.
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

#[test]
fn a_redundant_follower_is_rebuilt_if_its_truncation_needs_what_the_store_cannot_repair() {
    // The store has a gap at the damaged offset, as the copy of a compacted source can.
    for (name, must_truncate, is_tiered, is_sound, isr, is_rebuilt) in [
        ("outside the ISR", true, true, true, &[2][..], true),
        ("catching up", false, true, true, &[2], false),
        ("in the ISR", true, true, true, &[2, 1], false),
        ("only a backup", true, false, true, &[2], false),
        ("damaged objects", true, true, false, &[2], false),
    ] {
        let remote = Some(RemoteLimits::new([1; 16]));
        let mut pair = Pair::damaged_with(remote, &[0, 1, 2, 3, 4, 5], (3, 61), "delete");
        pair.configure(ConfigResource::Topic, tiered::ENABLE, Some(&is_tiered.to_string()));
        pair.publish(&[tiered::config_record(tiered::OWNER, Some("us"))]);
        pair.theirs(0).batches.remove(3);
        let (mut store, all) = pair.offload();
        for key in all.into_iter().filter(|_| !is_sound) {
            let zeros = vec![0; store.objects[&key].len()];
            store.objects.insert(key, zeros.into());
        }
        // A replica answers a repair's fetch below its local start as it does for damage.
        pair.theirs(0).local_start = Offset::ZERO;
        pair.theirs(0).damaged.extend(0..6);
        let partition = pair.own[0];
        let manifest =
            RemoteManifest::decode(partition, &store.objects[&keys::manifest(partition)]);
        let manifest = manifest.expect("a manifest").into();
        pair.world.shard.partitions.set_remote_manifest(partition, manifest);
        if must_truncate {
            pair.theirs(0).elect(Offset(5));
        }
        pair.assign(0, 2, &[2, 1], isr);
        for _ in 0..2_000 {
            pair.follow_and_repair();
            pair.serve(&mut store);
        }
        let notices = pair.repairs();
        let is_blocked = notices.iter().any(|one| matches!(one, RepairNotice::Blocked(_)));
        let is_offline = notices.contains(&RepairNotice::Unrepairable);
        assert_eq!((is_blocked, is_offline), (true, is_rebuilt), "{name}: {notices:?}");
    }
}
