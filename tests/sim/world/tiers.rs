//! A single node's waits for the object store.

use corelog_core::io::request::Request;
use corelog_core::log::ReadError;
use corelog_core::metadata::record::LeaderRecovery;

use super::{Answer, Step, World, broken};
use crate::sim::excuse::Excuse;

/// The shortest task interval.
pub(super) const PACE_MS: u64 = 300;
/// The time between two attempts.
const RETRY_US: u64 = 100_000;
/// The attempts of one wait.
const ATTEMPTS: u32 = 1_200;

/// Whether a client would repeat the request, since the store has not served it yet.
fn is_pending(request: &Request, answer: &Answer) -> bool {
    use ReadError::{OffsetNotAvailable, Remote};
    match (request, answer) {
        (Request::Fetch(fetch), Answer::Fetch(results)) => match &results[0] {
            Ok(read) => read.bytes.is_empty() && fetch.parts[0].offset.0 < read.last_stable,
            Err(error) => matches!(error, Remote | OffsetNotAvailable),
        },
        (_, Answer::Lookup(results)) => matches!(results[0], Err(Remote | OffsetNotAvailable)),
        _ => false,
    }
}

impl World {
    /// Asks until the answer no longer waits for the store, or a disk fault excuses the wait.
    pub(super) fn ask(&mut self, request: Request) -> Step<Answer> {
        for attempt in 0..ATTEMPTS {
            let answer = self.ask_once(request.clone())?;
            if self.env.tiering.is_none() || !is_pending(&request, &answer) {
                return Ok(answer);
            }
            if self.gives_up(attempt) {
                return Err(super::Halt::Crash);
            }
            self.pass(RETRY_US)?;
        }
        broken(format!("T6: the store never serves {request:?}"))
    }

    /// Waits for the leaders that must claim their manifests before they serve, since each then
    /// gets a new epoch. `false` if a disk fault prevents that.
    pub(super) fn await_claims(&mut self) -> Step<bool> {
        if self.env.tiering.is_none() {
            return Ok(true);
        }
        for attempt in 0..ATTEMPTS {
            let (image, hosts) = (self.model.image(), &self.node.hosts);
            let is_held = image.topics().flat_map(|topic| topic.partitions_from(0)).any(|id| {
                image.partition(id).is_some_and(|one| one.recovery != LeaderRecovery::Recovered)
                    && hosts.iter().any(|host| host.shard.log(id).is_some())
            });
            self.pass(RETRY_US)?;
            if !is_held || self.gives_up(attempt) {
                return Ok(!is_held);
            }
        }
        broken("T6: a leader is held forever")
    }

    /// Without faults, uploads catch up and unused objects go.
    pub(super) fn await_tiering(&mut self) -> Step<()> {
        let unrest = |world: &World| world.env.tiering.as_ref()?.unrest([&world.node].into_iter());
        for _ in 0..ATTEMPTS {
            if unrest(self).is_none() {
                break;
            }
            self.pass(RETRY_US)?;
        }
        unrest(self).map_or(Ok(()), broken)
    }

    /// The catalog is a client too. A stop leaves its last command without a response.
    pub(super) fn drain_catalog(&mut self) -> Step<()> {
        let Some(tiering) = &mut self.env.tiering else { return Ok(()) };
        tiering.stop_catalog(self.node.id);
        self.pass(RETRY_US)
    }

    fn gives_up(&self, attempt: u32) -> bool {
        let has_disk_faults = self.env.faults.fills || self.env.faults.errors.any();
        Excuse::StalledByDisk.covers(attempt > ATTEMPTS / 10 && has_disk_faults)
    }
}
