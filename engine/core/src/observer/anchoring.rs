//! Decides which changes of its replicas' directories a broker follows (docs/design/placement.md).
//!
//! An assignment cannot be taken back once it is sent, and may be committed at any later time in
//! the same broker epoch. So a move takes effect only when the broker begins to store its record
//! while the log's owner waits for it. In any other case the replica is anchored where it is, and
//! the anchor is durable before the record.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::id::{CallId, DirectoryIndex, Instant, ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::event::Health;
use crate::io::message::Message;
use crate::io::moving::MoveCommit;
use crate::io::notice::observer::ObserverNotice;
use crate::io::setup::ShardSetup;
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::metadata::{Command, Image};
use crate::placement::{Anchors, offline_id, recorded_directory};

/// Milliseconds for which a paused log waits for the controller at most.
const PAUSE_MS: u64 = 3_000;

/// The directories that an update names for replicas of this broker, besides their earlier ones.
pub(super) type Redirected = BTreeMap<TopicPartition, BTreeSet<DirectoryId>>;

/// A move whose log waits for the controller.
#[derive(Debug)]
struct Expected {
    owner: ShardId,
    to: DirectoryIndex,
    call: CallId,
    until: Instant,
}

/// The moves that are being committed, and the anchors.
#[derive(Debug)]
pub(crate) struct Anchoring {
    broker: BrokerId,
    in_use: Arc<[DirectoryId]>,
    /// Those in use, and absent ones that may come back.
    own: BTreeSet<DirectoryId>,
    session_ms: u64,
    expected: BTreeMap<TopicPartition, Expected>,
    /// The owners whose moves have taken effect, each with the version that has the record.
    committed: Vec<(ShardId, u64)>,
    /// The assignments that the channel has not answered.
    calls: BTreeSet<CallId>,
    /// The anchors of the durable metadata, and those of the update that is being stored.
    durable: Arc<Anchors>,
    storing: Option<Arc<Anchors>>,
    /// The anchors that the registration file must have, whether it may lack one, and those that it
    /// may have besides.
    wanted: Anchors,
    lacks_anchor: bool,
    surplus: Anchors,
}

impl Anchoring {
    pub(super) fn new(setup: &ShardSetup, session_ms: u64) -> Anchoring {
        let durable = setup.placement().anchors().clone();
        let absent = setup.membership.iter().flat_map(|one| one.stored.directories.keys());
        Anchoring {
            broker: setup.broker,
            in_use: setup.directories.clone(),
            own: setup.directories.iter().chain(absent).copied().collect(),
            session_ms,
            expected: BTreeMap::new(),
            committed: Vec::new(),
            calls: BTreeSet::new(),
            wanted: Anchors::clone(&durable),
            durable,
            storing: None,
            lacks_anchor: false,
            surplus: Anchors::new(),
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.expected.values().map(|one| one.until).min()
    }

    /// The anchors of the durable metadata.
    pub(super) fn anchors(&self) -> &Arc<Anchors> {
        &self.durable
    }

    /// The anchors that the registration file has yet to get.
    pub(crate) fn unwritten(&self) -> Option<&Anchors> {
        (self.lacks_anchor || !self.surplus.is_empty()).then_some(&self.wanted)
    }

    /// The file has them durably.
    pub(crate) fn on_written(&mut self) {
        (self.lacks_anchor, self.surplus) = (false, Anchors::new());
    }

    /// Whether this call was an assignment. Its answer tells nothing that the metadata do not.
    pub(crate) fn take_answer(&mut self, call: CallId) -> bool {
        self.calls.remove(&call)
    }

    /// Whether every shard knows a replica as the `latest` metadata have it: in this directory.
    pub(super) fn is_settled(
        &self,
        (partition, directory): (TopicPartition, DirectoryIndex),
        applied: &Image,
        latest: &Image,
    ) -> bool {
        let epochs = |image: &Image| image.partition(partition).map(|state| state.epochs);
        recorded_directory(latest, self.broker, partition) == Some(self.id_of(directory))
            && epochs(applied) == epochs(latest)
            && !self.storing.as_ref().unwrap_or(&self.durable).contains_key(&partition)
            && !self.expected.contains_key(&partition)
            && self.unwritten().is_none()
    }

    /// Asks the controller to record the move of a [settled](Self::is_settled) replica.
    pub(super) fn expect(
        &mut self,
        owner: ShardId,
        (partition, to): (TopicPartition, DirectoryIndex),
        cx: &mut Context<'_>,
    ) {
        let (call, until) = (cx.next_call(), cx.now.instant.plus_ms(self.session_ms.min(PAUSE_MS)));
        self.calls.insert(call);
        self.expected.insert(partition, Expected { owner, to, call, until });
        cx.send_command(call, Command::AssignDirectories(vec![(partition, Some(self.id_of(to)))]));
    }

    /// Gives up the moves that are overdue or whose targets have failed, and answers those that
    /// every shard has applied.
    pub(super) fn advance(&mut self, applied: u64, health: &[Health], cx: &mut Context<'_>) {
        let now = cx.now.instant;
        let is_over = |_: &TopicPartition, one: &mut Expected| {
            one.until <= now || health[usize::from(one.to.0)] == Health::Offline
        };
        self.expected.extract_if(.., is_over).for_each(|(_, one)| one.withdraw(cx));
        for (owner, _) in self.committed.extract_if(.., |(_, version)| *version <= applied) {
            cx.send(owner, Message::MoveCommit(MoveCommit::Verdict(true)));
        }
    }

    /// Whether the update from the durable metadata `old` to `new` may be stored now. If so, it
    /// must be, since its moves take effect.
    pub(super) fn admit(
        &mut self,
        (old, new): (&Image, &Image),
        redirected: &Redirected,
        cx: &mut Context<'_>,
    ) -> bool {
        let (mut anchors, mut moved) = (Anchors::clone(&self.durable), BTreeSet::new());
        for (partition, ids) in redirected.iter().filter(|(one, _)| !self.durable.contains_key(one))
        {
            let Some(place) = self.place(old, *partition) else { continue };
            let to = self.expected.get(partition).map(|one| self.id_of(one.to));
            if ids.iter().all(|id| Some(*id) == to) && self.place(new, *partition) == to {
                moved.insert(*partition);
            } else if ids.iter().any(|id| self.is_stray(place, self.home(*id), cx.is_fenced)) {
                anchors.insert(*partition, place);
            }
        }
        self.want(&anchors);
        // The end of an anchor holds up nothing else, as the disk may be too full for the file.
        let misleads = |(one, id): (&TopicPartition, &DirectoryId)| {
            self.place(new, *one).is_some_and(|recorded| recorded != *id)
        };
        if self.lacks_anchor || self.surplus.iter().any(misleads) {
            return false;
        }
        anchors.retain(|one, id| self.place(new, *one).is_some_and(|recorded| recorded != *id));
        let added = anchors.keys().filter(|one| !self.durable.contains_key(one)).count();
        if added > 0 {
            cx.notice(ObserverNotice::Anchored(added).into());
        }
        self.storing = Some(Arc::new(anchors));
        let broker = self.broker;
        let is_decided = |one: &TopicPartition, _: &mut Expected| {
            recorded_directory(old, broker, *one) != recorded_directory(new, broker, *one)
        };
        for (partition, one) in self.expected.extract_if(.., is_decided) {
            if moved.contains(&partition) {
                cx.send(cx.shard, Message::Cancel(one.call));
                self.committed.push((one.owner, new.version()));
            } else {
                one.withdraw(cx);
            }
        }
        true
    }

    /// No update is being stored any more.
    pub(super) fn on_stored(&mut self) {
        if let Some(anchors) = self.storing.take() {
            self.want(&anchors);
            self.durable = anchors;
        }
    }

    fn want(&mut self, anchors: &Anchors) {
        if self.wanted != *anchors {
            let old = std::mem::replace(&mut self.wanted, anchors.clone());
            self.lacks_anchor |= anchors.iter().any(|(one, id)| old.get(one) != Some(id));
            self.surplus.extend(old.into_iter().filter(|(one, id)| anchors.get(one) != Some(id)));
        }
    }

    fn id_of(&self, directory: DirectoryIndex) -> DirectoryId {
        self.in_use[usize::from(directory.0)]
    }

    /// The directory with the files of a replica for which this id is recorded.
    fn home(&self, id: DirectoryId) -> DirectoryId {
        Some(offline_id(id)).filter(|online| self.own.contains(online)).unwrap_or(id)
    }

    fn place(&self, image: &Image, partition: TopicPartition) -> Option<DirectoryId> {
        recorded_directory(image, self.broker, partition).map(|id| self.home(id))
    }

    /// Whether only a move can have asked for this change. A run on foreign directories may have
    /// had the replica instead, and a registered broker replaces the replicas of a lost disk.
    fn is_stray(&self, from: DirectoryId, to: DirectoryId, is_fenced: bool) -> bool {
        match self.in_use.contains(&from) {
            true => from != to && self.own.contains(&to),
            false => is_fenced && self.in_use.contains(&to),
        }
    }
}

impl Expected {
    fn withdraw(self, cx: &mut Context<'_>) {
        cx.send(cx.shard, Message::Cancel(self.call));
        cx.send(self.owner, Message::MoveCommit(MoveCommit::Verdict(false)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{PartitionIndex, TopicId};
    use crate::io::effect::Effects;
    use crate::metadata::record::{Broker, PartitionChange};
    use crate::metadata::{Delta, Record, first_state};

    const PARTITION: TopicPartition =
        TopicPartition { topic: TopicId([9; 16]), index: PartitionIndex(0) };
    const A: DirectoryId = DirectoryId([3; 16]);
    const B: DirectoryId = DirectoryId([4; 16]);
    const C: DirectoryId = DirectoryId([5; 16]);
    const FOREIGN: DirectoryId = DirectoryId([6; 16]);

    /// The metadata after the replica was given each of these directories.
    fn image(history: &[DirectoryId]) -> Arc<Image> {
        let TopicPartition { topic, index } = PARTITION;
        let first = first_state(Broker { id: BrokerId(1), directory: history[0] }, topic, index);
        let mut records =
            vec![Record::Topic { name: "t".into(), id: topic }, Record::Partition(first)];
        records.extend(history[1..].iter().map(|id| {
            let change = PartitionChange::of(topic, index);
            Record::PartitionChange(PartitionChange { directories: Some(vec![*id]), ..change })
        }));
        Delta::from_records(&Image::default(), &records).expect("valid records").image
    }

    #[test]
    fn only_an_awaited_record_moves_a_replica_and_an_anchor_is_written_before_any_other() {
        // The directories in turn; the milliseconds for which a move to B has waited; whether the
        // broker is fenced. Then the anchor during the write and after it, and the verdict.
        type Row<'a> =
            (&'a [DirectoryId], Option<u64>, bool, [Option<DirectoryId>; 2], Option<bool>);
        let rows: &[Row<'_>] = &[
            (&[A, B], Some(0), false, [None, None], Some(true)),
            (&[A, B], Some(PAUSE_MS), false, [Some(A), Some(A)], Some(false)),
            (&[A, B], None, true, [Some(A), Some(A)], None),
            (&[A, C], Some(0), false, [Some(A), Some(A)], Some(false)),
            (&[A, C, B], Some(0), false, [Some(A), Some(A)], Some(false)),
            (&[A, B, A], None, false, [Some(A), None], None),
            (&[A, offline_id(A)], Some(0), false, [None, None], Some(false)),
            (&[A, offline_id(B)], None, false, [Some(A), Some(A)], None),
            (&[A, FOREIGN], None, true, [None, None], None),
            (&[FOREIGN, B], None, true, [Some(FOREIGN), Some(FOREIGN)], None),
            (&[FOREIGN, B], None, false, [None, None], None),
        ];
        for row @ (history, waited, is_fenced, [during, after], verdict) in rows {
            let setup =
                ShardSetup { shards: 3, directories: [A, B, C].into(), ..ShardSetup::small([]) };
            let (mut machine, mut fx) = (Anchoring::new(&setup, u64::MAX), Effects::default());
            let cx = &mut Context { is_fenced: *is_fenced, ..Context::of(&setup, &mut fx) };
            if let Some(ms) = waited {
                machine.expect(ShardId(2), (PARTITION, DirectoryIndex(1)), cx);
                cx.now.instant = cx.now.instant.plus_ms(*ms);
            }
            machine.advance(0, &[Health::Online; 3], cx);
            let (old, new) = (image(&history[..1]), image(history));
            let redirected = [(PARTITION, history[1..].iter().copied().collect())].into();
            assert_eq!(machine.admit((&old, &new), &redirected, cx), during.is_none(), "{row:?}");
            if let Some(anchors) = machine.unwritten() {
                assert_eq!(anchors.get(&PARTITION), during.as_ref(), "{row:?}");
                machine.on_written();
                assert!(machine.admit((&old, &new), &redirected, cx), "{row:?}");
            }
            machine.on_stored();
            assert_eq!(machine.anchors().get(&PARTITION), after.as_ref(), "{row:?}");
            assert_eq!(machine.unwritten().is_some(), during != after, "{row:?}");
            if machine.unwritten().is_some() {
                assert!(machine.admit((&new, &new), &Redirected::new(), cx), "{row:?}");
                assert!(!machine.admit((&new, &image(&[C])), &Redirected::new(), cx), "{row:?}");
            }
            machine.advance(new.version(), &[Health::Online; 3], cx);
            let told = cx.fx.messages.iter().filter_map(|(_, message)| match message {
                Message::MoveCommit(MoveCommit::Verdict(verdict)) => Some(*verdict),
                _ => None,
            });
            assert!(told.eq(*verdict), "{row:?}");
        }
    }
}
