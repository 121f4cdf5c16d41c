//! The sessions of brokers. Only the leader has them, and a new one restarts them.

use std::collections::BTreeMap;

use crate::finding::{Finding, Findings};
use crate::id::{Instant, Offset};
use crate::metadata::Image;
use crate::metadata::image::RegisteredBroker;
use crate::metadata::record::BrokerId;
use crate::quorum::io::ConnectionId;
use crate::settings::controller::{CORELOG_VERSION, ControllerSettings};

/// Milliseconds after which a broker that applies no metadata is a finding.
const STALLED_MS: u64 = 30_000;

/// The leader's knowledge of one registration, beyond the metadata.
#[derive(Clone, Copy, Debug)]
pub(super) struct Session {
    /// `None` before the first heartbeat, and after the session's end.
    pub(super) expires: Option<Instant>,
    /// Whether the broker has shown this leader that it runs.
    pub(super) is_heard: bool,
    /// Whether a new process with intact directories waits for the end of the session.
    pub(super) is_claimed: bool,
    /// The connection of the last heartbeat.
    pub(super) connection: Option<ConnectionId>,
    /// The last record that the broker has applied.
    pub(super) metadata_offset: Offset,
    /// Since when that offset has stood still behind the log end.
    stalled_since: Option<Instant>,
    /// The offset of its registration record.
    pub(super) registered_at: Offset,
    /// In a controlled shutdown, the last record that the other brokers must apply.
    pub(super) shutdown_offset: Option<Offset>,
    /// The end of the last decision about the broker.
    pub(super) decided_until: Offset,
}

impl Session {
    /// A heartbeat names the last record that the broker has applied, of a log that ends at `end`.
    pub(super) fn note_applied(&mut self, offset: Offset, end: Offset, now: Instant) {
        let is_stalled = offset == self.metadata_offset && offset < end.plus(-1);
        self.stalled_since = is_stalled.then(|| self.stalled_since.unwrap_or(now));
        self.metadata_offset = offset;
    }
}

/// The sessions by broker.
#[derive(Debug)]
pub(super) struct Sessions {
    all: BTreeMap<BrokerId, Session>,
    last_step: Instant,
    /// When the other nodes' brokers will all have been silent for [`silence_ms`].
    silent_at: Option<Instant>,
}

/// Milliseconds that a broker's session lasts.
pub(super) fn timeout_ms(broker: &RegisteredBroker, settings: &ControllerSettings) -> u64 {
    let is_corelog = broker.features.iter().any(|(name, _)| **name == *CORELOG_VERSION);
    if is_corelog { settings.short_session_ms } else { settings.session_ms }
}

/// The longest time between two steps of a leader that runs.
pub(super) fn tick_ms(settings: &ControllerSettings) -> u64 {
    (settings.short_session_ms.min(settings.session_ms) / 6).max(1)
}

/// Milliseconds without a request from another node's broker, after which the leader may be
/// unreachable. A third of the shortest session remains for a hand-over.
pub(super) fn silence_ms(settings: &ControllerSettings) -> u64 {
    4 * tick_ms(settings)
}

impl Sessions {
    pub(super) fn new(now: Instant) -> Sessions {
        Sessions { all: BTreeMap::new(), last_step: now, silent_at: None }
    }

    /// The state of a registered broker.
    pub(super) fn of(&mut self, broker: &RegisteredBroker) -> &mut Session {
        self.all.entry(broker.id).or_insert(Session {
            expires: None,
            is_heard: false,
            is_claimed: false,
            connection: None,
            metadata_offset: Offset(-1),
            stalled_since: None,
            registered_at: Offset(broker.epoch.0),
            shutdown_offset: None,
            decided_until: Offset::ZERO,
        })
    }

    /// A claimed session without a heartbeat lasts as long as any other without one. Otherwise a
    /// Java broker, whose session is longer, would be the last in its ISRs after a power loss.
    pub(super) fn set_claimed(&mut self, broker: &RegisteredBroker, is_claimed: bool) {
        let silent = self.all.values().filter(|session| !session.is_heard);
        let last = silent.filter_map(|session| session.expires).max();
        let session = self.of(broker);
        session.is_claimed = is_claimed;
        if is_claimed && !session.is_heard && session.expires.is_some() {
            session.expires = last;
        }
    }

    pub(super) fn is_live(&self, broker: BrokerId) -> bool {
        self.all.get(&broker).is_some_and(|session| session.expires.is_some())
    }

    /// Whether every unfenced broker has shown that it runs.
    pub(super) fn has_heard_all(&self, image: &Image) -> bool {
        let mut unfenced = image.brokers().filter(|broker| !broker.is_fenced);
        unfenced.all(|broker| self.all.get(&broker.id).is_some_and(|session| session.is_heard))
    }

    pub(super) fn remove(&mut self, broker: BrokerId) {
        self.all.remove(&broker);
    }

    /// The brokers whose last heartbeat came over this connection.
    pub(super) fn on(&self, connection: ConnectionId) -> impl Iterator<Item = BrokerId> {
        let all = self.all.iter().filter(move |(_, one)| one.connection == Some(connection));
        all.map(|(id, _)| *id)
    }

    /// The last record that all brokers have applied, of those that are unfenced and keep running.
    pub(super) fn lowest_active_offset(&self, image: &Image) -> Offset {
        let unfenced = image.brokers().filter(|broker| !broker.is_fenced);
        let offsets = unfenced.filter_map(|broker| match self.all.get(&broker.id) {
            Some(Session { shutdown_offset: Some(_), .. }) => None,
            session => Some(session.map_or(Offset(-1), |session| session.metadata_offset)),
        });
        offsets.min().unwrap_or(Offset(i64::MAX))
    }

    /// Adds the brokers whose heartbeats keep them unfenced, although no metadata reach them.
    pub(super) fn add_findings(&self, findings: &mut Findings, image: &Image, now: Instant) {
        for broker in image.brokers().filter(|broker| !broker.is_fenced) {
            let since = self.all.get(&broker.id).and_then(|session| session.stalled_since);
            let Some(ms) = since.map(|at| now.ms_since(at)).filter(|ms| *ms >= STALLED_MS) else {
                continue;
            };
            let (id, seconds) = (broker.id.0, ms / 1_000);
            findings.add(Finding::fault(
                "metadata_stalled",
                format!(
                    "broker {id} has applied no metadata for {seconds} s, and misleads clients"
                ),
                "check its log, its disk and the MTU of its way to the controllers; stop it until \
                 that is fixed",
            ));
        }
    }

    /// Another node has sent a heartbeat or a fetch. Only a heartbeat starts the timer, so leaders
    /// do not hand over in turn while the brokers are down.
    pub(super) fn note_contact(
        &mut self,
        is_heartbeat: bool,
        now: Instant,
        settings: &ControllerSettings,
    ) {
        if is_heartbeat || self.silent_at.is_some() {
            self.silent_at = Some(now.plus_ms(silence_ms(settings)));
        }
    }

    /// Whether the other nodes' brokers have all fallen silent. True once for each silence.
    pub(super) fn take_silence(&mut self, now: Instant) -> bool {
        self.silent_at.take_if(|at| *at <= now).is_some()
    }

    /// Extends all sessions by the time for which this step is overdue: a controller that is paused
    /// or busy cannot have received heartbeats. Returns those milliseconds.
    pub(super) fn note_step(&mut self, now: Instant, settings: &ControllerSettings) -> u64 {
        let due = std::mem::replace(&mut self.last_step, now).plus_ms(tick_ms(settings));
        let late_ms = now.ms_since(due);
        if late_ms > 0 && self.extend(late_ms) { late_ms } else { 0 }
    }

    /// Extends all sessions by the whole time since the last step.
    pub(super) fn skip_to(&mut self, now: Instant) {
        let last = std::mem::replace(&mut self.last_step, now);
        self.extend(now.ms_since(last));
    }

    /// Returns whether there is any session.
    fn extend(&mut self, ms: u64) -> bool {
        self.silent_at = self.silent_at.map(|at| at.plus_ms(ms));
        let all = self.all.values_mut().filter_map(|session| session.expires.as_mut());
        all.map(|expires| *expires = expires.plus_ms(ms)).count() > 0
    }

    pub(super) fn next_deadline(&self, settings: &ControllerSettings) -> Option<Instant> {
        let first = self.all.values().filter_map(|session| session.expires).min()?;
        let first = self.silent_at.map_or(first, |at| at.min(first));
        Some(first.min(self.last_step.plus_ms(tick_ms(settings))))
    }

    /// Ends the sessions that have expired. Machines that fail together have sent their last
    /// heartbeats up to a tick apart, so sessions that expire within the next tick end with them.
    pub(super) fn take_expired(
        &mut self,
        now: Instant,
        settings: &ControllerSettings,
    ) -> Vec<BrokerId> {
        if !self.all.values().any(|session| session.expires.is_some_and(|at| at <= now)) {
            return Vec::new();
        }
        let limit = now.plus_ms(tick_ms(settings));
        let ended = |(id, session): (&BrokerId, &mut Session)| {
            session.expires.take_if(|at| *at < limit).map(|_| *id)
        };
        self.all.iter_mut().filter_map(ended).collect()
    }
}
