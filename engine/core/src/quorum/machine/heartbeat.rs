//! Decides a heartbeat: fencing, unfencing, controlled shutdown (KIP-631, KIP-841), and failed or
//! cordoned directories (KIP-858, KIP-1066).

use super::sessions::Session;
use crate::id::Offset;
use crate::io::peer::Heartbeat;
use crate::metadata::image::RegisteredBroker;
use crate::metadata::record::DirectoryId;
use crate::quorum::draft::Draft;
use crate::quorum::notice::{BrokerNotice, ControllerNotice};
use crate::quorum::partitions::{self, Departure, has_elr};
use crate::quorum::records::{BrokerChange, change_broker};

/// A broker's state after a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Fenced,
    Unfenced,
    /// It leads nothing, but other brokers may not know that yet.
    ShuttingDown,
    /// It is fenced, and may exit.
    ShutDown,
}

/// Writes the changes that a heartbeat asks for. `lowest_active_offset` gives the last record that
/// all brokers which keep running have applied.
pub(super) fn decide(
    draft: &mut Draft<'_>,
    broker: &RegisteredBroker,
    heartbeat: &Heartbeat,
    session: &Session,
    lowest_active_offset: impl FnOnce() -> Offset,
) -> State {
    // First, so that the unfencing elects no replica in a failed directory.
    update_directories(draft, broker, heartbeat);
    let leads = || partitions::has_leaderships(draft.image(), broker.id);
    let Heartbeat { wants_fence, wants_shutdown, metadata_offset, .. } = *heartbeat;
    let next = match (broker.is_fenced, session.shutdown_offset) {
        (true, _) if wants_shutdown => State::ShutDown,
        (true, _) if wants_fence || metadata_offset < session.registered_at => State::Fenced,
        (true, _) => State::Unfenced,
        (false, Some(offset)) if offset > lowest_active_offset() || leads() => State::ShuttingDown,
        (false, Some(_)) => State::ShutDown,
        (false, None) if wants_shutdown && (wants_fence || !leads()) => State::ShutDown,
        (false, None) if wants_shutdown => State::ShuttingDown,
        (false, None) if wants_fence => State::Fenced,
        (false, None) => State::Unfenced,
    };
    match next {
        State::Fenced | State::ShutDown if !broker.is_fenced => {
            fence(draft, std::slice::from_ref(broker));
            draft.notice(ControllerNotice::Broker(broker.id, BrokerNotice::Fenced));
        }
        State::Unfenced if broker.is_fenced => {
            draft.write(change_broker(broker, BrokerChange::Unfence));
            draft.notice(ControllerNotice::Broker(broker.id, BrokerNotice::Unfenced));
            partitions::elect_for_leaderless(draft);
        }
        State::ShuttingDown if session.shutdown_offset.is_none() => {
            if !broker.is_shutting_down {
                draft.write(change_broker(broker, BrokerChange::ShutDown));
                draft.notice(ControllerNotice::Broker(broker.id, BrokerNotice::ShuttingDown));
            }
            partitions::remove_broker(draft, broker.id, Departure::Clean);
        }
        _ => {}
    }
    next
}

/// The brokers' records come last: a next leader that lacks one gives the broker a session, and
/// fences it when that expires.
pub(super) fn fence(draft: &mut Draft<'_>, brokers: &[RegisteredBroker]) {
    let (ids, has_elr) = (brokers.iter().map(|broker| broker.id), has_elr(draft.image()));
    // Without an ELR, only the last broker that leaves an ISR can be elected later.
    for some in Vec::from_iter(ids).chunks(if has_elr { brokers.len() } else { 1 }) {
        partitions::remove_brokers(draft, some, Departure::Clean);
    }
    brokers.iter().for_each(|broker| draft.write(change_broker(broker, BrokerChange::Fence)));
}

fn update_directories(draft: &mut Draft<'_>, broker: &RegisteredBroker, heartbeat: &Heartbeat) {
    let (failed, online): (Vec<DirectoryId>, Vec<DirectoryId>) =
        broker.directories.iter().partition(|id| heartbeat.offline_directories.contains(id));
    if !failed.is_empty() {
        if !broker.is_fenced {
            partitions::remove_directories(draft, broker.id, &failed);
        }
        // In the record an empty list means no change, so the last directory stays registered.
        if !online.is_empty() {
            draft.write(change_broker(broker, BrokerChange::Online(&online)));
            let notice = BrokerNotice::DirectoriesFailed(failed);
            draft.notice(ControllerNotice::Broker(broker.id, notice));
        }
    }
    if let Some(named) = &heartbeat.cordoned_directories {
        let cordoned = Vec::from_iter(online.into_iter().filter(|id| named.contains(id)));
        if broker.cordoned_directories.as_ref() != Some(&cordoned) {
            draft.write(change_broker(broker, BrokerChange::Cordoned(&cordoned)));
        }
    }
}
