//! Routes the messages of other shards, and of this one, to its machines.

use std::sync::Arc;

use crate::id::{CallId, ShardId};
use crate::io::context::Context;
use crate::io::download::DownloadMessage::{Deferred, Spent};
use crate::io::message::{Answer, Message, OwnerCall};
use crate::io::peer::Envelope;
use crate::metadata::{Command, Delta};
use crate::placement::DefaultOwners;
use crate::shard::{Shard, balance, disk_reports};

impl Shard {
    pub(super) fn on_message(&mut self, from: ShardId, message: Message, cx: &mut Context<'_>) {
        let storage = self.partitions.storage_mut();
        match message {
            Message::Call(id, call) => self.on_call(OwnerCall { from, id }, call, cx),
            Message::Answer(id, answer) => self.on_answer(from, id, answer, cx),
            Message::Returned(id, part, append) => self.home.on_returned(id, part, *append, cx),
            Message::Wake(id) => self.on_wake(id, cx),
            Message::Cancel(id) => self.on_cancel(OwnerCall { from, id }, cx),
            Message::Handover(message) => self.on_handover(from, message, cx),
            Message::Publish(delta, defaults) => self.on_publish(delta, defaults, cx),
            Message::Applied(version) => self.on_applied(from, version, cx),
            Message::Gate(message) => self.on_gate(from, message, cx),
            Message::Registered(epoch) => self.on_registered(epoch, cx),
            Message::DirectoryOffline => self.on_directory_offline(from, cx),
            Message::ShardOffline => self.on_shard_offline(from, cx),
            Message::Move(partition, step) => self.on_move_step((from, partition), step, cx),
            Message::MoveCommit(message) => self.on_move_commit(from, message, cx),
            Message::DiskBalance(message) => self.on_disk_balance(message, cx),
            Message::MoveDone(result) => storage.on_move_done(result, cx),
            Message::ToLender(message) => storage.on_message_to_lender(from, message, cx),
            Message::FromLender(message) => storage.on_message_from_lender(message, cx),
            Message::LeaderThrottle(spent) => self.partitions.on_throttle_spent(from, spent, cx),
            Message::FollowerPresent(id) => self.partitions.on_follower_present(id, cx),
            Message::Download(Deferred(id)) => self.home.on_deferred(from, id, cx),
            Message::Download(Spent(bytes)) => self.partitions.on_download_spent(bytes, cx),
            Message::Balance(it) => balance::on_message(self.planner.as_mut(), from, it, cx),
            Message::Report(message) => self.on_report_message(message, cx),
            Message::Disk(intake) => self.on_intake(from, intake, cx),
            Message::Uploaded(bytes) => self.tierer.on_uploaded(bytes, cx.now.instant),
            Message::Weigh => disk_reports::weigh(from, storage, cx),
            Message::Weighed(topics) => self.disk_reports.on_weighed(topics, storage, cx),
            Message::Command(id, command) => self.on_command(OwnerCall { from, id }, command, cx),
            Message::Forward(id, it) => self.on_forward(OwnerCall { from, id }, *it, cx),
            Message::AlterIsr(changes) => {
                let channel = self.channel.as_mut().expect("a single node has no followers");
                channel.on_alter_isr(from, changes);
            }
            Message::IsrAltered(decided) => self.partitions.on_isr_altered(decided, cx),
            Message::FollowerPace(spent) => self.lanes.on_paced(from, spent, cx),
            Message::FollowerThrottle(spent) => self.lanes.on_throttled(from, spent, cx),
            Message::DeclineLeadership(partition, is_on) => self.on_declined(partition, is_on),
            Message::LeaderOverdue(leader, is_on) => self.on_overdue(leader, from, is_on),
            Message::Lifecycle(message) => self.on_lifecycle_message(from, message, cx),
            Message::DeadLetters(id, letters) => self.dead_letters.on_letters(id, *letters, cx),
            Message::Group(id, call) => self.on_group_call(OwnerCall { from, id }, call, cx),
            Message::Share(id, call) => {
                self.delivery.on_call(OwnerCall { from, id }, &call, &self.partitions, cx);
            }
            Message::ShareHandover(handed) => self.delivery.on_handed(handed, cx),
            Message::Persist(id, request) => self.persister.on_request(id, request, cx),
            Message::ShareCoordinator(id, call) => {
                let (to, asker) = ((call.partition, call.image), OwnerCall { from, id });
                self.share_states.on_request(asker, to, call.request, &mut self.partitions, cx);
            }
            Message::Transaction(id, call) => {
                let (to, asker) = ((call.partition, call.image), OwnerCall { from, id });
                self.transactions.on_request(asker, to, call.request, &mut self.partitions, cx);
            }
        }
    }

    fn on_forward(&mut self, call: OwnerCall, envelope: Envelope, cx: &mut Context<'_>) {
        let channel = self.channel.as_mut().expect("a single node forwards nothing");
        channel.on_forward(call, envelope, cx);
    }

    fn on_publish(
        &mut self,
        delta: Arc<Delta>,
        defaults: Arc<DefaultOwners>,
        cx: &mut Context<'_>,
    ) {
        if self.applying.push(delta, defaults) {
            self.apply_piece(cx);
        }
    }

    fn on_command(&mut self, call: OwnerCall, command: Command, cx: &mut Context<'_>) {
        if let Some(controller) = &mut self.controller {
            controller.on_command(call, command, cx);
        } else if let Some(channel) = &mut self.channel {
            channel.on_command(call, command, cx);
        }
    }

    fn on_wake(&mut self, id: CallId, cx: &mut Context<'_>) {
        match self.delivery.awaits(id) {
            true => self.delivery.on_wake(id, &self.partitions, cx),
            false => self.home.on_wake(id, cx),
        }
    }

    fn on_answer(&mut self, from: ShardId, id: CallId, answer: Answer, cx: &mut Context<'_>) {
        if self.observer.as_mut().is_some_and(|one| one.anchoring_mut().take_answer(id)) {
            return;
        }
        let partitions = &mut self.partitions;
        if self.groups.awaits(id) {
            self.groups.on_answer(id, answer, partitions, cx);
        } else if self.transactions.awaits(id) {
            self.transactions.on_answer(id, answer, partitions, cx);
        } else if self.share_states.awaits(id) {
            self.share_states.on_answer(id, answer, partitions, cx);
        } else if self.persister.awaits(id) {
            self.persister.on_answer(id, answer, cx);
        } else if self.delivery.awaits(id) {
            self.delivery.on_answer(id, answer, partitions, cx);
        } else if self.verifier.awaits(id) {
            self.on_verified(id, answer, cx);
        } else if self.dead_letters.awaits(id) {
            self.dead_letters.on_answer(id, answer, cx);
        } else if self.sealer.awaits(id) {
            self.sealer.on_answer(id, &answer, cx.now.instant);
        } else if self.tierer.awaits_call(id) {
            self.tierer.on_answer(id, answer, cx);
        } else if self.lanes.awaits(id) {
            self.lanes.on_answer(id, answer, partitions, cx);
        } else if let Some(observer) = self.observer.as_mut().filter(|one| one.awaits(id)) {
            observer.on_answer(&answer, partitions, cx);
        } else if partitions.storage().awaits(id) {
            if let Some(stays) = partitions.storage_mut().on_assigned(&answer, cx) {
                self.sealer.consider(stays, &self.partitions, cx.now.instant);
                self.tierer.consider(stays, &self.partitions, cx);
                self.take_over(stays, cx);
            }
        } else if let Some(lifecycle) = self.lifecycle.as_mut().filter(|one| one.awaits(id)) {
            lifecycle.on_answer(answer, cx.now.instant);
        } else if self.registering.awaits(id) {
            self.registering.on_answer(answer, cx);
        } else {
            self.home.on_answer(from, id, answer, cx);
        }
    }

    /// Nobody waits for a call any more. What it appends is appended all the same, and what has
    /// begun to change the metadata, or groups, does.
    fn on_cancel(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        self.partitions.on_cancel(call, cx);
        self.repairs.on_cancel(call, cx);
        if let Some(controller) = &mut self.controller {
            controller.on_cancel(call, cx);
        }
        if let Some(channel) = &mut self.channel {
            channel.on_cancel(call, cx);
        }
        self.delivery.on_cancel(call, cx);
        self.groups.on_cancel(call, cx);
        self.transactions.on_cancel(call, cx);
        self.share_states.on_cancel(call, cx);
    }
}
