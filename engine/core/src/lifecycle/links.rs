//! Finds the unfenced brokers that this one cannot fetch from, for its heartbeats.
//!
//! An overdue fetch proves little: the response may be large, or wait for a disk. So it only starts
//! probes on another connection, which need no disk. The probes of a broken link continue after the
//! leaderships have moved, and these return only once the link has worked for a while.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::finding::{Finding, Findings};
use crate::id::{
    EffectId, Instant, LeaderEpoch, Offset, PartitionIndex, ShardId, TopicId, TopicPartition,
};
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::fitness::Fitness;
use crate::io::notice::ClusterNotice;
use crate::io::notice::lane::{LINK_REMEDY, LaneNotice, NEW_LINK_REMEDY};
use crate::io::peer::{
    Channel, PeerFailure, PeerRequest, PeerResponse, ReplicaFetch, ReplicaFetchPart,
};
use crate::metadata::image::Address;
use crate::metadata::record::BrokerId;
use crate::settings::cluster::ClusterSettings;

/// A probe fetches so many partitions of a topic that does not exist. Every Kafka broker responds
/// with an error for each, so both the request and the response exceed a jumbo frame.
const PROBE_PARTITIONS: u32 = 300;
const PROBE_TOPIC: TopicId = TopicId(*b"corelog.link.chk");

/// A broken link must pass its probes for so many sessions, and twice as long after each relapse.
const PROBATION_SESSIONS: u64 = 2;
const MAX_DOUBLINGS: u32 = 6;

/// A link that breaks within so many sessions of its recovery has relapsed.
const RELAPSE_SESSIONS: u64 = 200;

/// A dead broker is fenced within so many sessions, also if it was the active controller.
const FAILOVER_SESSIONS: u64 = 4;

/// The links on which a fetch has been overdue in this run.
#[derive(Debug)]
pub(crate) struct Links {
    settings: Arc<ClusterSettings>,
    all: BTreeMap<BrokerId, Link>,
    due: Option<Instant>,
}

#[derive(Debug, Default)]
struct Link {
    /// The shards that wait for an overdue response.
    overdue: BTreeSet<ShardId>,
    /// The probe in flight, and when and where it was sent.
    probe: Option<(EffectId, Instant, Address)>,
    next_probe: Instant,
    state: State,
    relapses: u32,
    recovered_at: Option<Instant>,
    /// When the link last broke, and whether that fault has outlasted a failover.
    broken_at: Instant,
    is_lasting: bool,
}

#[derive(Debug, Default)]
enum State {
    #[default]
    Sound,
    /// All probes since this time have failed.
    Suspect(Instant),
    Broken(Address, PeerFailure),
    /// The link was broken, and all probes since this time have passed.
    Probation(Instant),
}

/// How long probes must fail before their link counts as broken.
fn patience_ms(session_ms: u64) -> u64 {
    session_ms.div_ceil(3)
}

impl Link {
    fn is_reported(&self) -> bool {
        matches!(self.state, State::Broken(..) | State::Probation(_))
    }

    fn on_passed(&mut self, now: Instant, session_ms: u64) {
        let probation_ms = session_ms.saturating_mul(PROBATION_SESSIONS << self.relapses);
        self.state = match self.state {
            State::Sound | State::Suspect(_) => State::Sound,
            State::Broken(..) => State::Probation(now),
            // A fetch that was sent over the broken link may still block its lane.
            State::Probation(since)
                if now.ms_since(since) < probation_ms || !self.overdue.is_empty() =>
            {
                State::Probation(since)
            }
            State::Probation(_) => {
                self.recovered_at = Some(now);
                State::Sound
            }
        };
    }

    fn on_failed(&mut self, (sent, now): (Instant, Instant), broken: State, session_ms: u64) {
        let since = if let State::Suspect(since) = self.state { since } else { sent };
        self.state = if self.is_reported() {
            self.is_lasting |=
                now.ms_since(self.broken_at) >= session_ms.saturating_mul(FAILOVER_SESSIONS);
            broken
        } else if self.overdue.is_empty() {
            State::Sound
        } else if now.ms_since(since) < patience_ms(session_ms) {
            State::Suspect(since)
        } else {
            let recent_ms = session_ms.saturating_mul(RELAPSE_SESSIONS);
            let is_relapse = self.recovered_at.is_some_and(|at| now.ms_since(at) < recent_ms);
            self.relapses = if is_relapse { MAX_DOUBLINGS.min(self.relapses + 1) } else { 0 };
            (self.broken_at, self.is_lasting) = (now, false);
            broken
        };
    }
}

impl Links {
    pub(super) fn new(settings: &Arc<ClusterSettings>) -> Links {
        Links { settings: settings.clone(), all: BTreeMap::new(), due: None }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.due
    }

    pub(crate) fn awaits(&self, id: EffectId) -> bool {
        self.all.values().any(|link| link.probe.as_ref().is_some_and(|probe| probe.0 == id))
    }

    pub(crate) fn set_overdue(&mut self, leader: BrokerId, shard: ShardId, is_overdue: bool) {
        let overdue = &mut self.all.entry(leader).or_default().overdue;
        match is_overdue {
            true => overdue.insert(shard),
            false => overdue.remove(&shard),
        };
        self.due = Some(Instant::default());
    }

    /// Sends the probes that are due.
    pub(super) fn advance(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.instant;
        if self.due.take_if(|due| *due <= now).is_none() {
            return;
        }
        let session_ms = self.settings.pace(cx.placement.image()).session_ms;
        for (peer, link) in &mut self.all {
            let broker = cx.placement.image().broker(*peer).filter(|one| one.is_active());
            let address = broker.and_then(|one| one.address(&self.settings.inter_broker_listener));
            if address.is_none() {
                // A broker that is down says nothing about the link.
                (link.state, link.relapses) = (State::Sound, 0);
            }
            if link.overdue.is_empty() && matches!(link.state, State::Sound) {
                continue;
            }
            if link.next_probe <= now {
                link.next_probe = now.plus_ms(session_ms.div_ceil(6).max(1));
                if let Some(address) = address.filter(|_| link.probe.is_none()).cloned() {
                    // A link on which a login takes long must be able to recover.
                    let ms = if link.is_reported() { session_ms } else { patience_ms(session_ms) };
                    let request = probe(PROBE_PARTITIONS, cx);
                    let id = cx.send_to_peer(Channel::Probe(*peer), address.clone(), ms, request);
                    link.probe = Some((id, now, address));
                }
            }
            self.due = self.due.into_iter().chain([link.next_probe]).min();
        }
    }

    pub(crate) fn on_probed(
        &mut self,
        id: EffectId,
        result: Result<PeerResponse, PeerFailure>,
        cx: &mut Context<'_>,
    ) {
        let found = self.all.iter_mut().find_map(|(peer, link)| {
            Some((*peer, link.probe.take_if(|probe| probe.0 == id)?, link))
        });
        let (peer, (_, sent, address), link) = found.expect("the probe is awaited");
        let (now, image, was_reported) = (cx.now.instant, cx.placement.image(), link.is_reported());
        let session_ms = self.settings.pace(image).session_ms;
        let was_lasting = link.is_lasting;
        self.due = Some(now);
        match result {
            _ if !image.broker(peer).is_some_and(|one| one.is_active()) => {}
            Ok(_) | Err(PeerFailure::Refused(_)) => link.on_passed(now, session_ms),
            Err(failure) => {
                link.on_failed((sent, now), State::Broken(address, failure), session_ms);
            }
        }
        let notice = match (&link.state, was_reported) {
            (State::Broken(address, failure), false) => {
                LaneNotice::LinkBroken(peer, address.clone(), failure.clone())
            }
            (State::Broken(address, failure), true) if link.is_lasting && !was_lasting => {
                LaneNotice::LinkStaysBroken(peer, address.clone(), failure.clone())
            }
            (State::Sound, true) => LaneNotice::Reachable(peer),
            _ => return,
        };
        cx.notice(Notice::Cluster(ClusterNotice::Lane(notice)));
    }

    pub(super) fn report(&self) -> Fitness {
        let select = |wanted: fn(&Link) -> bool| {
            self.all.iter().filter(|(_, link)| wanted(link)).map(|(peer, _)| *peer).collect()
        };
        let is_stalled =
            |link: &Link| matches!(link.state, State::Broken(..)) && !link.overdue.is_empty();
        let (unreachable, stalled) = (select(Link::is_reported), select(is_stalled));
        Fitness { unreachable, stalled, ..Fitness::default() }
    }

    pub(crate) fn add_findings(&self, findings: &mut Findings) {
        for (BrokerId(peer), link) in &self.all {
            match &link.state {
                State::Sound | State::Suspect(_) => {}
                State::Broken(address, failure) => {
                    let problem =
                        format!("cannot fetch from unfenced broker {peer} at {address}: {failure}");
                    let remedy = if link.is_lasting { LINK_REMEDY } else { NEW_LINK_REMEDY };
                    findings.add(Finding::fault("link_broken", problem, remedy));
                }
                State::Probation(_) => {
                    let problem = format!("the link to broker {peer} was broken and works again");
                    let remedy = "leaderships return to that broker if the link stays up";
                    findings.add(Finding::note("link_recovering", problem, remedy));
                }
            }
        }
    }
}

/// A fetch that any broker answers at once, and without its disk.
pub(super) fn probe(partitions: u32, cx: &Context<'_>) -> PeerRequest {
    let part = |index| ReplicaFetchPart {
        partition: TopicPartition { topic: PROBE_TOPIC, index: PartitionIndex(index) },
        epoch: LeaderEpoch(0),
        offset: Offset::ZERO,
        last_epoch: None,
        log_start: Offset::ZERO,
        max_bytes: 0,
    };
    PeerRequest::Fetch(ReplicaFetch {
        broker_epoch: cx.broker_epoch,
        max_wait_ms: 0,
        min_bytes: 0,
        max_bytes: 0,
        session_id: 0,
        session_epoch: -1,
        parts: (0..partitions).map(part).collect(),
        forgotten: Vec::new(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_reported_from_lasting_failures_until_its_probation_ends() {
        // A probe each second passes or fails; in capitals, while a fetch is overdue.
        for (name, probes, expected) in [
            ("slow fetches", "PPPP", "...."),
            ("fetches work", "ffff", "...."),
            ("single failures", "FPFP", "...."),
            ("lasting", "FFFFFFFFFFFFFFF", ".rrrrrrrrrrrrLL"),
            ("recovery", "FFfppppppp", ".rrrrrrrr."),
            ("failed probation", "FFppfppppppp", ".rrrrrrrrrr."),
            ("blocked lane", "FFPPPPPPPPp", ".rrrrrrrrr."),
            ("relapse", "FFpppppppFFppppppppppppp", ".rrrrrrr..rrrrrrrrrrrrr."),
        ] {
            let mut link = Link::default();
            let found = probes.chars().zip(0..).map(|(probe, second)| {
                let now = Instant(0).plus_ms(second * 1_000);
                link.overdue = BTreeSet::from_iter(probe.is_uppercase().then_some(ShardId(0)));
                let address = Address { host: "host".into(), port: 1 };
                let broken = State::Broken(address, PeerFailure::TimedOut);
                match probe {
                    'P' | 'p' => link.on_passed(now, 3_000),
                    _ => link.on_failed((now, now), broken, 3_000),
                }
                match (link.is_reported(), link.is_lasting) {
                    (false, _) => '.',
                    (true, false) => 'r',
                    (true, true) => 'L',
                }
            });
            assert_eq!(String::from_iter(found), expected, "{name}");
        }
    }
}
