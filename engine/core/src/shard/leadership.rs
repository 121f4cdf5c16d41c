//! Routes roles, transactional writes and the responses of other brokers to the coordinators and
//! the verifier.

use crate::coordinate::{Write, Writers};
use crate::id::{CallId, EffectId, TopicPartition};
use crate::io::context::Context;
use crate::io::message::{Answer, Call, OwnerCall};
use crate::io::peer::{PeerFailure, PeerResponse};
use crate::io::request::{DeletedRange, Deletion, GroupCall};
use crate::metadata::name::{CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE};
use crate::shard::Shard;

impl Shard {
    /// Starts or stops the coordinator of a partition whose role has changed.
    pub(super) fn follow_leadership(&mut self, partition: TopicPartition, cx: &mut Context<'_>) {
        let topic = cx.placement.image().topic_by_id(partition.topic);
        match topic.map(|topic| &*topic.name) {
            Some(CONSUMER_OFFSETS) => self.groups.follow_role(partition, &self.partitions, cx),
            Some(SHARE_GROUP_STATE) => {
                self.share_states.follow_role(partition, &self.partitions, cx);
            }
            Some(TRANSACTION_STATE) => {
                self.transactions.follow_role(partition, &self.partitions, cx);
            }
            _ => {}
        }
    }

    /// Takes a call to this shard's partitions.
    pub(super) fn on_call(&mut self, call: OwnerCall, asked: Call, cx: &mut Context<'_>) {
        if let Call::Verify(verify) = asked {
            return match verify.is_remote {
                true => self.partitions.verify_remote(call, verify, cx),
                false => self.scrubber.on_call(call, verify, &self.partitions, cx),
            };
        }
        if let Call::Describe(parts) = &asked {
            let (tierer, now) = (&self.tierer, cx.now.instant);
            return self.partitions.describe_call(call, parts, |log| tierer.facts(log, now), cx);
        }
        if let Call::Delete(parts) = &asked
            && let [Deletion { partition, range: DeletedRange::Damaged }] = parts[..]
        {
            return self.repairs.on_skip((call, partition), &self.partitions, cx);
        }
        if let Call::Delete(parts) = &asked {
            for &Deletion { partition, range } in parts {
                if matches!(range, DeletedRange::Unmirrored(_) | DeletedRange::UnmirroredCheck(_)) {
                    let from = self.tierer.unstored_from(partition, &self.partitions, cx);
                    self.partitions.note_unstored(partition, from);
                }
            }
        }
        let mut to = Writers { partitions: &mut self.partitions, groups: &mut self.groups };
        match Write::of_call(call, asked) {
            Ok(write) => self.verifier.on_write(write, &mut to, cx),
            Err(asked) => to.partitions.on_call(call, asked, cx),
        }
    }

    pub(super) fn on_group_call(
        &mut self,
        call: OwnerCall,
        asked: Box<GroupCall>,
        cx: &mut Context<'_>,
    ) {
        let mut to = Writers { partitions: &mut self.partitions, groups: &mut self.groups };
        match Write::of_group(call, asked).map_err(|asked| *asked) {
            Ok(write) => self.verifier.on_write(write, &mut to, cx),
            Err(GroupCall { partition, image, request }) => {
                to.groups.on_request(call, (partition, image), request, to.partitions, cx);
            }
        }
    }

    pub(super) fn on_verified(&mut self, call: CallId, answer: Answer, cx: &mut Context<'_>) {
        let mut to = Writers { partitions: &mut self.partitions, groups: &mut self.groups };
        self.verifier.on_answer(call, answer, &mut to, cx);
    }

    pub(super) fn tick_verifier(&mut self, cx: &mut Context<'_>) {
        let mut to = Writers { partitions: &mut self.partitions, groups: &mut self.groups };
        self.verifier.on_tick(&mut to, cx);
    }

    /// Takes a response that no other machine waits for.
    pub(super) fn on_coordinator_peer(
        &mut self,
        id: EffectId,
        result: Result<PeerResponse, PeerFailure>,
        cx: &mut Context<'_>,
    ) {
        let mut to = Writers { partitions: &mut self.partitions, groups: &mut self.groups };
        match self.verifier.awaits_peer(id) {
            true => self.verifier.on_peer(id, result, &mut to, cx),
            false if self.persister.awaits_peer(id) => self.persister.on_peer(id, result, cx),
            false => self.transactions.on_peer(id, result, to.partitions, cx),
        }
    }
}
