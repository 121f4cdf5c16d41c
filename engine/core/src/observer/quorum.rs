//! Finds the leader of the controller quorum.
//!
//! After a failed request to the leader the next one goes to a bootstrap server, and after a
//! response that names the leader the next one goes there. So neither a dead leader (KAFKA-20514)
//! nor the bootstrap servers (KAFKA-19354) keep the observer.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::id::{Instant, LeaderEpoch};
use crate::io::notice::observer::ObserverNotice;
use crate::io::peer::{PeerFailure, QuorumLeader};
use crate::metadata::Image;
use crate::metadata::image::Address;
use crate::metadata::record::BrokerId;
use crate::observer::retry::Retry;
use crate::settings::cluster::ClusterSettings;

/// The observer's view of the quorum.
#[derive(Debug)]
pub(super) struct Quorum {
    settings: Arc<ClusterSettings>,
    epoch: LeaderEpoch,
    /// The address at which the leader is expected.
    leader: Option<Address>,
    /// Whether the leader has served the latest request, and no other channel suspects it.
    is_confirmed: bool,
    /// Addresses of this epoch's leader at which a request has failed.
    unreachable: BTreeSet<Address>,
    /// The index of the next bootstrap server.
    next: usize,
    /// The leader of the latest notice.
    announced: Option<(LeaderEpoch, Address)>,
    /// Controllers of another cluster, since the leader's latest response.
    foreign: BTreeSet<Address>,
    retry: Retry,
}

impl Quorum {
    /// `epoch` is that of the last local batch.
    pub(super) fn new(settings: Arc<ClusterSettings>, epoch: LeaderEpoch) -> Quorum {
        assert!(!settings.controllers.is_empty(), "a cluster has no controllers");
        Quorum {
            retry: Retry::new(settings.quorum_backoff_ms),
            settings,
            epoch,
            leader: None,
            is_confirmed: false,
            unreachable: BTreeSet::new(),
            next: 0,
            announced: None,
            foreign: BTreeSet::new(),
        }
    }

    pub(super) fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// The end of the backoff after a failure.
    pub(super) fn backoff(&self) -> Option<Instant> {
        self.retry.until()
    }

    pub(super) fn active(&self) -> Option<&Address> {
        self.leader.as_ref().filter(|_| self.is_confirmed)
    }

    /// The leader that a controller has named, confirmed or not. A sole controller has no other to
    /// name it again after a slow fetch.
    pub(super) fn expected(&self) -> Option<&Address> {
        let controllers = &self.settings.controllers;
        self.leader.as_ref().or(controllers.first().filter(|_| controllers.len() == 1))
    }

    /// The address for the next request.
    pub(super) fn target(&self) -> &Address {
        self.leader.as_ref().unwrap_or(&self.settings.controllers[self.next])
    }

    pub(super) fn suspect(&mut self, controller: &Address) {
        if self.leader.as_ref() == Some(controller) {
            self.is_confirmed = false;
            self.unreachable.clear();
        }
    }

    /// `from` has served a request, which only the leader does.
    pub(super) fn on_served(
        &mut self,
        from: Address,
        leader: &QuorumLeader,
        image: &Image,
    ) -> Option<ObserverNotice> {
        self.raise_epoch(leader.epoch);
        // A bootstrap address may be a load balancer's, which other channels cannot rely on.
        let advertised = self.address_of(leader, image);
        let advertised = advertised.filter(|one| !self.unreachable.contains(one));
        self.is_confirmed = advertised.as_ref().is_none_or(|advertised| *advertised == from);
        self.leader = Some(advertised.unwrap_or_else(|| from.clone()));
        self.foreign.clear();
        if self.retry.succeed() {
            self.announced = None;
        }
        let (id, epoch, current) = (leader.id, self.epoch, Some((self.epoch, from.clone())));
        if !self.is_confirmed || self.announced == current {
            return None;
        }
        self.announced = current;
        Some(ObserverNotice::ActiveController { id, epoch, address: from })
    }

    /// A request to `from` has failed. Its response may have named a leader.
    pub(super) fn on_failed(
        &mut self,
        (from, failure): (Address, PeerFailure),
        named: Option<&QuorumLeader>,
        image: &Image,
        now: Instant,
    ) -> Option<ObserverNotice> {
        let was_leader = self.leader.take().is_some();
        self.is_confirmed = false;
        if was_leader {
            self.unreachable.insert(from.clone());
        }
        let named = named.filter(|named| named.epoch >= self.epoch);
        let is_news = named.is_some_and(|named| self.raise_epoch(named.epoch));
        self.leader = named.and_then(|named| self.address_of(named, image));
        if is_news && named.is_some_and(|named| named.id != BrokerId::NONE) {
            // Without the leader's address the same server is asked again: it may be the leader.
            self.leader.get_or_insert(from);
            self.retry.resume();
            return None;
        }
        self.leader.take_if(|leader| *leader == from);
        // A silent leader must not cost a second timeout as a bootstrap server.
        if !was_leader || self.settings.controllers[self.next] == from {
            self.next = (self.next + 1) % self.settings.controllers.len();
        }
        let ms = self.retry.fail(now)?;
        let controllers = self.settings.controllers.clone();
        Some(ObserverNotice::NoController { controllers, last: from, failure, ms })
    }

    /// `from` belongs to another cluster. Returns whether that is fatal, which it is only if all
    /// controllers do: one stray node must not stop the brokers of a sound majority.
    pub(super) fn on_foreign(&mut self, from: &Address) -> bool {
        self.foreign.insert(from.clone());
        self.settings.controllers.iter().all(|c| self.foreign.contains(c))
    }

    fn raise_epoch(&mut self, epoch: LeaderEpoch) -> bool {
        let is_higher = epoch > self.epoch;
        if is_higher {
            self.epoch = epoch;
            self.unreachable.clear();
        }
        is_higher
    }

    fn address_of(&self, leader: &QuorumLeader, image: &Image) -> Option<Address> {
        let voter = self.settings.voters.iter().find(|(id, _)| *id == leader.id);
        let registered =
            || image.controller(leader.id)?.address(&self.settings.controller_listener);
        voter.map(|(_, address)| address).or(leader.address.as_ref()).or_else(registered).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::peer::PeerError;

    fn address(port: u16) -> Address {
        Address { host: "controller".into(), port }
    }

    fn quorum(voters: &[i32]) -> Quorum {
        let mut settings = ClusterSettings::new([1, 2, 3].map(address).into());
        settings.voters = voters.iter().map(|id| (BrokerId(*id), address(*id as u16))).collect();
        Quorum::new(settings.into(), LeaderEpoch(0))
    }

    /// The numbers are the leader's id, its epoch, and its port or 0.
    #[derive(Clone, Copy)]
    enum Reply {
        Silence,
        Names(i32, i32, u16),
        Serves(i32, i32, u16),
    }
    use Reply::{Names, Serves, Silence};

    fn reply(quorum: &mut Quorum, reply: Reply, now: Instant) -> Option<ObserverNotice> {
        let (from, image) = (quorum.target().clone(), Image::default());
        let leader = |id, epoch, port| QuorumLeader {
            id: BrokerId(id),
            epoch: LeaderEpoch(epoch),
            address: (port > 0).then(|| address(port)),
        };
        match reply {
            Silence => quorum.on_failed((from, PeerFailure::TimedOut), None, &image, now),
            Names(id, epoch, port) => {
                let failure = PeerFailure::Refused(PeerError::NotLeaderOrFollower);
                quorum.on_failed((from, failure), Some(&leader(id, epoch, port)), &image, now)
            }
            Serves(id, epoch, port) => quorum.on_served(from, &leader(id, epoch, port), &image),
        }
    }

    #[test]
    fn requests_find_the_leader() {
        // The static voters; each request's port with its reply; the active controller's port.
        type Row<'a> = (&'a str, &'a [i32], &'a [(u16, Reply)], Option<u16>);
        let rows: &[Row<'_>] = &[
            ("all down", &[], &[(1, Silence), (2, Silence), (3, Silence), (1, Silence)], None),
            ("redirected", &[], &[(1, Names(7, 4, 9)), (9, Serves(7, 4, 9))], Some(9)),
            ("static voter", &[1, 2, 3], &[(1, Names(3, 4, 0)), (3, Serves(3, 4, 0))], Some(3)),
            (
                "no endpoint",
                &[],
                &[(1, Names(2, 4, 0)), (1, Names(2, 4, 0)), (2, Serves(2, 4, 0))],
                Some(2),
            ),
            (
                "a dead leader that the others still name",
                &[],
                &[
                    (1, Names(7, 4, 9)),
                    (9, Silence),
                    (1, Names(7, 4, 9)),
                    (9, Silence),
                    (2, Names(3, 5, 3)),
                    (3, Serves(3, 5, 3)),
                ],
                Some(3),
            ),
            ("a silent leader", &[], &[(1, Serves(1, 0, 1)), (1, Silence), (2, Silence)], None),
            (
                "the leader returns in its epoch",
                &[],
                &[(1, Names(7, 4, 9)), (9, Silence), (1, Names(7, 4, 9)), (9, Serves(7, 4, 9))],
                Some(9),
            ),
            (
                "a stale controller is not followed",
                &[],
                &[(1, Names(-1, 5, 0)), (2, Names(7, 4, 9)), (3, Silence)],
                None,
            ),
            ("a load balancer", &[], &[(1, Serves(7, 0, 9)), (9, Serves(7, 0, 9))], Some(9)),
            (
                "an advertised address that is unreachable",
                &[],
                &[(1, Serves(7, 0, 9)), (9, Silence), (1, Serves(7, 0, 9)), (1, Serves(7, 0, 9))],
                Some(1),
            ),
        ];
        for (name, voters, steps, active) in rows {
            let mut quorum = quorum(voters);
            for (step, (port, answer)) in steps.iter().enumerate() {
                assert_eq!(quorum.target().port, *port, "{name}, step {step}");
                reply(&mut quorum, *answer, Instant::default());
            }
            assert_eq!(quorum.active().map(|address| address.port), *active, "{name}");
        }
    }

    #[test]
    fn a_suspected_leader_is_withheld_until_it_serves_again() {
        let (mut quorum, now) = (quorum(&[]), Instant::default());
        assert!(reply(&mut quorum, Serves(1, 0, 1), now).is_some());
        quorum.suspect(&address(2));
        assert_eq!(quorum.active(), Some(&address(1)));
        quorum.suspect(&address(1));
        assert_eq!((quorum.active(), quorum.target()), (None, &address(1)));
        assert_eq!(reply(&mut quorum, Serves(1, 0, 1), now), None);
        assert_eq!(quorum.active(), Some(&address(1)));
    }

    #[test]
    fn a_named_leader_is_expected_until_a_request_to_it_fails() {
        let (mut quorum, now) = (quorum(&[]), Instant::default());
        reply(&mut quorum, Names(7, 4, 9), now);
        quorum.suspect(&address(9));
        assert_eq!((quorum.active(), quorum.expected()), (None, Some(&address(9))));
        reply(&mut quorum, Silence, now);
        assert_eq!(quorum.expected(), None);
    }

    #[test]
    fn foreign_controllers_stop_a_broker_only_if_all_are_foreign() {
        let mut quorum = quorum(&[]);
        assert_eq!([1, 2, 1].map(|port| quorum.on_foreign(&address(port))), [false; 3]);
        reply(&mut quorum, Serves(1, 0, 1), Instant::default());
        assert_eq!([2, 3, 1].map(|port| quorum.on_foreign(&address(port))), [false, false, true]);
    }
}
