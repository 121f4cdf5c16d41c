//! What a share group has under way beside its records: at most one operation at the share
//! coordinators, and the first heartbeats that wait for that operation.

use crate::group::coordinator::share::operation::{Operation, Purpose};
use crate::group::name::{Epoch, GroupId, MemberId};
use crate::group::protocol::Turn;
use crate::group::protocol::share::ShareGroup;
use crate::group::request::{Asker, GroupError, Refused, Reply, ShareHeartbeat, ShareReply};
use crate::id::{Instant, Now};
use crate::share::settings::ShareGroupConfig;

/// Milliseconds for which a joining member's response may wait for its partitions' state.
const HOLD_MS: u64 = 1_000;

/// Milliseconds before a failed operation's first retry. Each further retry waits twice as long.
const FIRST_BACKOFF_MS: u64 = 100;

#[derive(Debug, Default)]
pub(super) struct Progress {
    pub(super) operation: Option<Operation>,
    /// Joining members without a response, and when the first of them must get one.
    held: Vec<(Asker, MemberId)>,
    held_until: Instant,
    /// No upkeep begins before this time.
    retry_at: Option<Instant>,
    backoff_ms: u64,
}

impl Progress {
    /// When [`advance`](Self::advance) has something to do, if nothing else happens before.
    pub(super) fn deadline(&self, now: Now) -> Option<Instant> {
        let own = match &self.operation {
            Some(operation) => operation.is_done().then_some(now.instant),
            None => self.retry_at,
        };
        own.into_iter().chain((!self.held.is_empty()).then_some(self.held_until)).min()
    }

    /// Takes the heartbeat of a member that joins or stays.
    pub(super) fn heartbeat(
        &mut self,
        group: &mut ShareGroup,
        (id, asker): (&GroupId, Asker),
        beat: &ShareHeartbeat,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refused> {
        let config = turn.settings.share.of(turn.image, id.as_str());
        group.hear(beat, &config, turn)?;
        self.begin_upkeep(group, turn);
        self.retarget(group, &config, turn);
        let sent = (beat.epoch, beat.topics.is_some());
        let standing = group.reconcile(&beat.member, sent, &config, turn)?;
        let is_idle = standing.assignment.as_ref().is_some_and(|own| own.is_empty());
        if beat.epoch == Epoch::JOINING && is_idle && self.operation.is_some() {
            if self.held.is_empty() {
                self.held_until = turn.now.instant.plus_ms(HOLD_MS);
            }
            self.held.push((asker, beat.member.clone()));
        } else {
            turn.reply_when_durable(asker, Reply::Share(Ok(ShareReply::Heartbeat(standing))));
        }
        Ok(())
    }

    /// A member that joins during a reset must not fetch from the old start offsets.
    fn retarget(&self, group: &mut ShareGroup, config: &ShareGroupConfig, turn: &mut Turn<'_>) {
        let purpose = self.operation.as_ref().map(|operation| operation.purpose);
        if matches!(purpose, None | Some(Purpose::Upkeep | Purpose::Audit)) {
            group.retarget(config, turn);
        }
    }

    /// Begins the changes or else the audit that is due, and returns whether there was one.
    fn begin_upkeep(&mut self, group: &mut ShareGroup, turn: &mut Turn<'_>) -> bool {
        if self.operation.is_some() || self.retry_at.is_some_and(|at| at > turn.now.instant) {
            return false;
        }
        self.retry_at = group.blocked_until(turn.now.instant);
        if self.retry_at.is_some() {
            return false;
        }
        let (purpose, changes) = match group.due_changes(turn.image) {
            changes if changes.is_empty() => (Purpose::Audit, group.due_audit(turn)),
            changes => (Purpose::Upkeep, changes),
        };
        if !changes.is_empty() {
            self.operation = Some(Operation::begin(purpose, changes, group, turn));
        }
        self.operation.is_some()
    }

    /// Ends an operation that is done, begins the next, and answers the heartbeats that need not
    /// or cannot wait longer. Returns whether an operation has begun.
    pub(super) fn advance(
        &mut self,
        group: &mut ShareGroup,
        id: &GroupId,
        turn: &mut Turn<'_>,
    ) -> bool {
        let mut has_begun = false;
        if let Some(operation) = self.operation.take_if(|operation| operation.is_done()) {
            match operation.has_failed() {
                true => self.back_off(turn.now, turn.settings.share.initialize_retry_ms),
                false => (self.retry_at, self.backoff_ms) = (None, 0),
            }
            self.operation = operation.end(group, turn);
            has_begun = self.operation.is_some();
        }
        if !group.is_empty() {
            group.refresh(None, turn);
        }
        has_begun |= self.begin_upkeep(group, turn);
        let is_pending = self.operation.is_some() || self.retry_at.is_some();
        if !self.held.is_empty() && (!is_pending || self.held_until <= turn.now.instant) {
            let config = turn.settings.share.of(turn.image, id.as_str());
            self.retarget(group, &config, turn);
            for (asker, member) in self.held.drain(..) {
                let standing = group.reconcile(&member, (Epoch::JOINING, true), &config, turn);
                turn.reply_when_durable(asker, Reply::Share(standing.map(ShareReply::Heartbeat)));
            }
        }
        has_begun
    }

    /// Has upkeep run now, unless it is scheduled.
    pub(super) fn want_upkeep(&mut self, now: Now) {
        self.retry_at.get_or_insert(now.instant);
    }

    pub(super) fn back_off(&mut self, now: Now, most_ms: u64) {
        self.backoff_ms = (2 * self.backoff_ms).max(FIRST_BACKOFF_MS).min(most_ms.max(1));
        self.retry_at = Some(now.instant.plus_ms(self.backoff_ms));
    }

    /// Refuses the held heartbeats.
    pub(super) fn refuse_held(&mut self, error: GroupError) -> Vec<(Asker, Reply)> {
        self.held.drain(..).map(|(asker, _)| (asker, Reply::Share(Err(error.into())))).collect()
    }
}
