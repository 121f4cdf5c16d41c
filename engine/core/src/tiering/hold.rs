//! Brings a leader that may lack committed records up to the store, before it serves.

use crate::id::{Instant, Offset};
use crate::io::effect::Notice;
use crate::io::message::{Call, Message};
use crate::io::notice::remote::{RemoteNotice, Stall};
use crate::io::request::Append;
use crate::log::{Log, RestartState};
use crate::partition::recovery;
use crate::record::{Marker, TransactionEnd};
use crate::remote::keys;
use crate::remote::manifest::RemoteLog;
use crate::remote::object::EndState;
use crate::tiering::eviction::Listing;
use crate::tiering::local::Verdict;
use crate::tiering::objects::read_state;
use crate::tiering::pool::Receiver;
use crate::tiering::visit::{Halt, POLL_MS, Step, Visit, malformed};

/// Markers that one step makes.
const MARKERS: usize = 500;

/// Milliseconds between two requests to end the hold.
const RELEASE_MS: u64 = 500;

#[derive(Debug, Default)]
pub(super) struct HeldLeader {
    receiver: Receiver,
    state: Option<EndState>,
    listing: Listing,
    /// An append of markers. The log tells whether it has succeeded.
    call: Receiver,
    next_call: Instant,
    next_release: Instant,
}

impl HeldLeader {
    /// `Ok` once the log durably has all that the store knows. After a restart the log has a new
    /// version, with which all duties begin again.
    pub(super) fn catch_up(
        &mut self,
        remote: &RemoteLog,
        verdict: Verdict,
        v: &mut Visit<'_, '_>,
    ) -> Step<()> {
        if !self.call.is_idle() {
            self.call.take().ok_or(Halt::Wait)?;
        }
        v.wait_until(self.next_call)?;
        let (log, is_same) = (v.log(), matches!(verdict, Verdict::Same(_)));
        if log.watermarks().durable().offset < log.watermarks().end().offset {
            return v.wait_until(v.now().plus_ms(POLL_MS));
        }
        let has_open = log.producers().oldest_open().is_some_and(|(first, _)| first < remote.end);
        // A mirror's source ends its transactions.
        if is_same && (!has_open || log.config().is_mirrored) && !seal_awaits_store(log, remote.end)
        {
            return Ok(());
        }
        if self.state.is_none() {
            self.state = Some(read_state(&mut self.receiver, remote.objects.last(), v)?);
        }
        let state = self.state.as_ref().expect("the state has been read");
        if is_same {
            let markers = markers(state, remote, v);
            if markers.is_empty() {
                return Ok(());
            }
            let call = v.cx.next_call();
            v.cx.send(v.cx.shard, Message::Call(call, Call::Append(markers)));
            self.call = v.await_call(call);
        } else {
            let keeps_records = keeps_records(&mut self.listing, remote, verdict, v)?;
            let restart_state = restart_state(state, remote, keeps_records, v)?;
            if self.next_call == Instant::default() {
                v.cx.notice(Notice::Remote(v.partition, RemoteNotice::Restarted(remote.end)));
            }
            v.partitions.restart_log(v.partition, restart_state);
        }
        self.next_call = v.now().plus_ms(POLL_MS);
        v.wait_until(self.next_call)
    }

    /// For a leader that serves, and whose topic was still mirrored when it was held.
    pub(super) fn end_copied(&mut self, remote: &RemoteLog, v: &mut Visit<'_, '_>) -> Step<()> {
        match self.call.is_idle() && !seal_awaits_store(v.log(), remote.end) {
            true => Ok(()),
            false => self.catch_up(remote, Verdict::Same(None), v),
        }
    }

    /// Asks the controller for a new epoch without the hold.
    pub(super) fn release(&mut self, v: &mut Visit<'_, '_>) {
        if self.next_release <= v.now() {
            self.next_release = v.now().plus_ms(RELEASE_MS);
            v.partitions.release_leader(v.partition, v.cx);
        }
        v.wake_at(self.next_release);
    }
}

/// Whether a sealed log has a copied transaction open that begins in the store, whose objects end
/// at `stored_end`. The log has then lost its marker, and the store's readers already go by the
/// outcome that the last object states.
pub(crate) fn seal_awaits_store(log: &Log, stored_end: Offset) -> bool {
    let stored_end = if log.has_remote() { stored_end.max(log.local_start()) } else { stored_end };
    let oldest = log.producers().oldest_open();
    !log.config().is_mirrored
        && log.is_tiered()
        && oldest.is_some_and(|(first, open)| first < stored_end && open.producer.is_mirrored())
}

/// Whether the local records of a log that restarts may be the only copy.
fn keeps_records(
    listing: &mut Listing,
    remote: &RemoteLog,
    verdict: Verdict,
    v: &mut Visit<'_, '_>,
) -> Step<bool> {
    let local = v.local_start()..v.log().watermarks().end().offset;
    // A single node's shorter log may have reused an epoch, and no CRC can be compared.
    if verdict == Verdict::Differs || (!local.is_empty() && !v.cx.placement.is_clustered()) {
        return Ok(true);
    }
    match listing.check(remote, local.start..local.end.min(remote.end), v) {
        Err(Halt::Stall(Stall::Object(..))) => Ok(true),
        step => step.map(|()| false),
    }
}

fn restart_state(
    state: &EndState,
    remote: &RemoteLog,
    keeps_records: bool,
    v: &Visit<'_, '_>,
) -> Step<RestartState> {
    let producers = state.producers(v.log().config().producers.most).map_err(|why| {
        let last = remote.objects.last().expect("an empty state is well-formed");
        malformed(&keys::object(v.partition, last.name), why)
    })?;
    let (start, end, epochs) = (remote.start, remote.end, remote.epochs.clone());
    Ok(RestartState { start, end, epochs, producers, keeps_records })
}

/// For the transactions that are open in the log, and whose outcome the last object has. A copied
/// one that begins in the store is aborted if it has none.
fn markers(state: &EndState, remote: &RemoteLog, v: &Visit<'_, '_>) -> Vec<Append> {
    let stored_end = remote.end.max(v.local_start());
    let markers = v.log().producers().iter().filter_map(|producer| {
        let first = producer.open?;
        let mut outcomes = state.open.iter().filter(|_| first < remote.end);
        let end = match outcomes.find(|outcome| outcome.producer == producer.id) {
            Some(outcome) => outcome.marker.end,
            None if producer.id.is_mirrored() && first < stored_end => TransactionEnd::Aborted,
            None => return None,
        };
        let marker = Marker { end, coordinator_epoch: producer.coordinator_epoch.max(0) };
        let (header, batch) = marker.batch(producer.id, producer.epoch, v.time.wall);
        Some(recovery::marker(Append::new(v.partition, header, batch)))
    });
    markers.take(MARKERS).collect()
}
