//! Registration, sessions, fencing and controlled shutdown (KIP-631).

use corelog_core::id::{BrokerEpoch, Offset};
use corelog_core::io::peer::{Heartbeat, HeartbeatReply, PeerError, Register};
use corelog_core::metadata::record::{BrokerId, DirectoryId};

use super::Controller;
use super::records::{self, BrokerChange};
use super::state::Registration;

/// The active controller's memory of a broker's heartbeats.
#[derive(Debug, Default)]
pub(super) struct Session {
    pub(super) expires: u64,
    metadata_offset: Offset,
    /// Its controlled shutdown ends when all other brokers have applied this offset.
    shutdown_offset: Option<Offset>,
    cordoned: Option<Vec<DirectoryId>>,
}

impl Controller {
    pub(super) fn register(
        &mut self,
        id: BrokerId,
        request: &Register,
    ) -> Result<BrokerEpoch, PeerError> {
        let old = self.state.brokers.get(&id).cloned();
        let amended = old.clone().filter(|old| old.request.incarnation == request.incarnation);
        if amended.is_none() && self.sessions.contains_key(&id) {
            return Err(PeerError::DuplicateBrokerRegistration);
        }
        let supports = |(name, level): &(&str, i16)| {
            request.features.iter().any(|(other, levels)| other == name && levels.contains(level))
        };
        if !self.state.features.iter().all(supports) {
            return Err(PeerError::UnsupportedVersion);
        }
        if request.directories.is_empty() {
            return Err(PeerError::InvalidRegistration);
        }
        let epoch = BrokerEpoch(self.next_offset().0);
        if amended.is_none() {
            let is_clean = old.is_some_and(|old| Some(old.epoch) == request.previous_epoch);
            let from = self.state.select(|one| one.isr.contains(&id) || one.eligible.contains(&id));
            self.evict(id, &from, !is_clean);
            // Not atomic: a failover may keep the evictions and lose the registration.
            self.flush();
        }
        let (request, offset) = (request.clone(), self.next_offset());
        let registration = match amended {
            Some(old) => Registration { request, offset, ..old },
            None => {
                Registration { request, offset, epoch, is_fenced: true, is_shutting_down: false }
            }
        };
        self.write(records::registration(id, &registration));
        self.state.brokers.insert(id, registration);
        Ok(self.state.brokers[&id].epoch)
    }

    pub(super) fn check_epoch(&self, id: BrokerId, epoch: BrokerEpoch) -> Result<(), PeerError> {
        let is_current = self.state.brokers.get(&id).is_some_and(|one| one.epoch == epoch);
        is_current.then_some(()).ok_or(PeerError::StaleBrokerEpoch)
    }

    pub(super) fn heartbeat(
        &mut self,
        id: BrokerId,
        request: &Heartbeat,
    ) -> Result<HeartbeatReply, PeerError> {
        self.check_epoch(id, request.epoch)?;
        let Registration { offset, is_fenced, .. } = self.state.brokers[&id];
        let is_caught_up = request.metadata_offset >= offset;
        let session = self.touch(id);
        let shutdown_offset = session.shutdown_offset;
        session.metadata_offset = request.metadata_offset;
        let leads = self.state.partitions.values().any(|state| state.leader == id);
        let should_shut_down = match shutdown_offset {
            Some(offset) => !leads && self.lowest_active_offset() >= offset,
            None => request.wants_shutdown && (is_fenced || request.wants_fence || !leads),
        };
        if is_fenced {
            if is_caught_up && !request.wants_fence && !should_shut_down {
                self.change_broker(id, BrokerChange::Fenced(false));
                self.elect_where_leaderless();
            }
        } else if should_shut_down || (request.wants_fence && shutdown_offset.is_none()) {
            self.fence(id);
        } else if request.wants_shutdown && shutdown_offset.is_none() {
            self.change_broker(id, BrokerChange::ShuttingDown);
            self.evict(id, &self.state.select(|state| state.isr.contains(&id)), false);
            self.touch(id).shutdown_offset = Some(self.next_offset().plus(-1));
        }
        self.update_directories(id, request);
        let is_fenced = self.state.brokers[&id].is_fenced;
        Ok(HeartbeatReply { is_caught_up, is_fenced, should_shut_down, activation: None })
    }

    fn update_directories(&mut self, id: BrokerId, request: &Heartbeat) {
        let all = self.state.brokers[&id].request.directories.iter();
        let (offline, online): (Vec<_>, Vec<_>) =
            all.partition(|one| request.offline_directories.contains(one));
        if !offline.is_empty() {
            let is_offline = |directory: DirectoryId| offline.contains(&directory);
            let from = self.state.select(|state| state.directory(id).is_some_and(is_offline));
            self.evict(id, &from, false);
            self.change_broker(id, BrokerChange::Online(&online));
        }
        if let Some(cordoned) = &request.cordoned_directories
            && self.touch(id).cordoned.replace(cordoned.clone()).as_ref() != Some(cordoned)
        {
            self.change_broker(id, BrokerChange::Cordoned(cordoned));
        }
    }

    /// Begins or extends a session.
    pub(super) fn touch(&mut self, id: BrokerId) -> &mut Session {
        let session = self.sessions.entry(id).or_default();
        session.expires = self.now + self.settings.session_us;
        session
    }

    /// Fences one broker after the other, so that each sees the effect of the last.
    pub(super) fn expire_sessions(&mut self) {
        let now = self.now;
        let expired = self.sessions.extract_if(.., |_, session| session.expires <= now);
        for (id, _) in Vec::from_iter(expired) {
            if !self.state.brokers[&id].is_fenced {
                self.fence(id);
                self.flush();
            }
        }
    }

    fn lowest_active_offset(&self) -> Offset {
        let active = self.sessions.iter().filter(|(id, session)| {
            !self.state.brokers[id].is_fenced && session.shutdown_offset.is_none()
        });
        active.map(|(_, session)| session.metadata_offset).min().unwrap_or(Offset(i64::MAX))
    }

    fn fence(&mut self, id: BrokerId) {
        self.evict(id, &self.state.select(|state| state.isr.contains(&id)), false);
        self.change_broker(id, BrokerChange::Fenced(true));
        self.sessions.entry(id).and_modify(|session| session.shutdown_offset = None);
    }

    fn change_broker(&mut self, id: BrokerId, change: BrokerChange<'_>) {
        let broker = self.state.brokers.get_mut(&id).expect("it is registered");
        match change {
            BrokerChange::Fenced(is_fenced) => broker.is_fenced = is_fenced,
            BrokerChange::ShuttingDown => broker.is_shutting_down = true,
            BrokerChange::Online([]) | BrokerChange::Cordoned(_) => {}
            BrokerChange::Online(online) => broker.request.directories = online.to_vec(),
        }
        let record = records::broker_change(id, broker.epoch, change);
        self.write(record);
    }
}
