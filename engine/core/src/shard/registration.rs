//! The broker's registration, after recovery. Shard 0 sends its commands to the controller, one at
//! a time. When the last is answered, every shard has applied the new leader epochs, and all are
//! told to serve. Until then they are fenced: no requests, no coordinators, no retention.
//!
//! In a cluster the lifecycle registers the broker. Its shards get the epoch first, and requests
//! only when the controller has unfenced it.

use std::collections::VecDeque;

use crate::id::{BrokerEpoch, CallId, Instant, TopicPartition};
use crate::io::context::Context;
use crate::io::lifecycle::ClusterFailure;
use crate::io::message::{Answer, METADATA_SHARD, Message};
use crate::io::request::{AppendError, MetadataError};
use crate::log::Finish;
use crate::metadata::Command;
use crate::metadata::name::TRANSACTION_STATE;
use crate::shard::Shard;

/// Milliseconds between two checks of a command that has not succeeded.
const CHECK_MS: u64 = 500;

/// Checks after which a command that waits for a full disk fails: ten seconds. Files that recovery
/// has removed free their space meanwhile.
const FULL_DISK_CHECKS: u32 = 20;

/// Whether a shard may be given requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standing {
    /// Not yet.
    Fenced,
    /// It may.
    Registered,
    /// Never: the start has failed. Only shard 0 reports this; the others stay fenced.
    Failed(MetadataError),
    /// The broker cannot join its cluster, or has had to leave it: the process must end. Only
    /// shard 0 reports this, at any time.
    Excluded(Box<ClusterFailure>),
}

/// The progress of the registration.
#[derive(Debug)]
pub(super) struct Registering {
    standing: Standing,
    is_fenced: bool,
    broker_epoch: BrokerEpoch,
    /// The commands that have not succeeded.
    commands: VecDeque<Command>,
    /// The call of the first, unless that waits to be retried.
    call: Option<CallId>,
    check: Option<Instant>,
    /// Checks of the first that have found the disk full.
    full_checks: u32,
}

impl Registering {
    pub(super) fn new(is_fenced: bool, commands: Vec<Command>) -> Registering {
        let standing = if is_fenced { Standing::Fenced } else { Standing::Registered };
        let (broker_epoch, commands) = (BrokerEpoch::NONE, commands.into());
        let (call, check) = (None, None);
        Registering { standing, is_fenced, broker_epoch, commands, call, check, full_checks: 0 }
    }

    pub(super) fn broker_epoch(&self) -> BrokerEpoch {
        self.broker_epoch
    }

    pub(super) fn is_fenced(&self) -> bool {
        self.is_fenced
    }

    /// The shard may be given requests from now on.
    pub(super) fn serve(&mut self) {
        if self.standing == Standing::Fenced {
            self.standing = Standing::Registered;
        }
    }

    pub(super) fn exclude(&mut self, failure: &ClusterFailure) {
        if !matches!(self.standing, Standing::Excluded(_)) {
            self.standing = Standing::Excluded(Box::new(failure.clone()));
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.check
    }

    pub(super) fn awaits(&self, call: CallId) -> bool {
        self.call == Some(call)
    }

    /// Sends the next command, or after the last unfences all shards.
    fn send_next(&mut self, cx: &mut Context<'_>) {
        let Some(command) = self.commands.front() else {
            self.check = None;
            let registered = Message::Registered(cx.placement.broker_epoch());
            return cx.placement.shards().for_each(|shard| cx.send(shard, registered.clone()));
        };
        let call = cx.next_call();
        (self.call, self.check) = (Some(call), Some(cx.now.instant.plus_ms(CHECK_MS)));
        cx.send_command(call, command.clone());
    }

    pub(super) fn on_answer(&mut self, answer: Answer, cx: &mut Context<'_>) {
        self.call = None;
        match answer {
            Answer::Metadata(Ok(_)) => {
                self.commands.pop_front();
                self.full_checks = 0;
                self.send_next(cx);
            }
            // Nothing was appended, so the next check sends it again.
            Answer::Metadata(Err(MetadataError::Unwritten(AppendError::DiskFull))) => {}
            Answer::Metadata(Err(error)) => self.fail(error),
            other => panic!("the controller answers {other:?}"),
        }
    }

    pub(super) fn on_tick(&mut self, is_disk_full: bool, cx: &mut Context<'_>) {
        if self.check.is_none_or(|check| cx.now.instant < check) {
            return;
        }
        self.check = Some(cx.now.instant.plus_ms(CHECK_MS));
        self.full_checks += u32::from(is_disk_full);
        if self.full_checks > FULL_DISK_CHECKS {
            self.fail(MetadataError::Unwritten(AppendError::DiskFull));
        } else if self.call.is_none() {
            self.send_next(cx);
        }
    }

    fn fail(&mut self, error: MetadataError) {
        (self.standing, self.call, self.check) = (Standing::Failed(error), None, None);
    }
}

impl Shard {
    /// Whether it may be given requests.
    #[must_use]
    pub fn standing(&self) -> &Standing {
        &self.registering.standing
    }

    /// Whether it has been told the broker's epoch. In a cluster, the broker is still fenced then.
    #[must_use]
    pub fn has_epoch(&self) -> bool {
        !self.registering.is_fenced
    }

    pub(super) fn start_registration(&mut self, cx: &mut Context<'_>) {
        if !self.registering.is_fenced() {
            self.on_registered(cx.placement.broker_epoch(), cx);
        } else if self.id == METADATA_SHARD && self.observer.is_none() {
            assert!(!self.registering.commands.is_empty(), "the start has no registration");
            self.registering.send_next(cx);
        }
    }

    pub(super) fn on_registered(&mut self, epoch: BrokerEpoch, cx: &mut Context<'_>) {
        if self.watch.is_none() {
            self.registering.serve();
        }
        (self.registering.is_fenced, self.registering.broker_epoch) = (false, epoch);
        (cx.is_fenced, cx.broker_epoch) = (false, epoch);
        // Tools read segments, not the journal: after a first start they would find no metadata.
        if let Some(slot) = self.partitions.online(TopicPartition::METADATA) {
            self.partitions.storage_mut().flush_log(slot, Finish::Pad, 1, cx);
        }
        self.assume_roles(cx);
        self.transactions.begin_all(TRANSACTION_STATE, &self.partitions, cx);
    }
}
