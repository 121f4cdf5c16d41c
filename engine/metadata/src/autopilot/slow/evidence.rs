//! Compares the brokers in one set of measurements.

use std::collections::BTreeMap;
use std::fmt;

use super::timings::{Effort, Timings, WATCHED};
use crate::metadata::record::BrokerId;

/// A broker is slow only beyond so many microseconds, and so many times the figure of the others.
const FLOOR_US: u64 = 40_000;
const FACTOR: u64 = 4;

/// Both limits are so many times as high for a broker with a reason to be slower.
const EXCUSE: u64 = 6;

/// Bytes per second that are added to each broker's traffic, so that light loads count as equal.
const LIGHT_TRAFFIC: u64 = 1 << 20;

/// What is slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// The process pauses, or its network is slow.
    Responses,
    Disk,
}

/// The figures against a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Evidence {
    pub(super) cause: Cause,
    pub(super) us: u32,
    /// The same figure of the other brokers.
    pub(super) others_us: u32,
}

/// An active broker.
#[derive(Clone, Copy, Debug)]
pub(super) struct Member<'a> {
    /// `None` unless they are recent.
    pub(super) timings: Option<&'a Timings>,
    /// Whether it has just started.
    pub(super) is_new: bool,
    pub(super) is_sidelined: bool,
}

impl Member<'_> {
    fn effort(&self) -> Option<Effort> {
        self.timings?.effort
    }
}

/// One figure of several brokers, in ascending order.
struct Figures<T>(Vec<T>);

impl<T: Copy + Ord> Figures<T> {
    fn of(all: impl Iterator<Item = T>) -> Figures<T> {
        let mut all = Vec::from_iter(all);
        all.sort_unstable();
        Figures(all)
    }

    /// The median without one of them. Of two in the middle it is the higher.
    fn without(&self, own: T) -> Option<T> {
        let middle = Some(self.0.len().saturating_sub(1)).filter(|others| *others > 0)? / 2;
        Some(self.0[if own <= self.0[middle] { middle + 1 } else { middle }])
    }
}

/// The brokers that look slow.
pub(super) fn gather(members: &BTreeMap<BrokerId, Member<'_>>) -> BTreeMap<BrokerId, Evidence> {
    let efforts = || members.values().filter_map(Member::effort);
    let traffic = Figures::of(efforts().map(|effort| effort.traffic));
    let writes = Figures::of(efforts().filter_map(|effort| effort.write_us));
    let views = views(members);
    let found = members.iter().filter_map(|(id, member)| {
        let percent = allowance(member, &traffic);
        let write_us = member.effort().and_then(|effort| effort.write_us);
        let disk = write_us.and_then(|us| {
            let others_us = writes.without(us).or(member.is_sidelined.then_some(0))?;
            Some(Evidence { cause: Cause::Disk, us, others_us }).filter(|it| it.exceeds(percent))
        });
        // Turns are short however busy a shard is, so traffic explains only so much of a delay.
        let responses = views.get(id).and_then(|views| {
            by_majority(views, member.is_sidelined, members.len(), percent.min(100 * EXCUSE))
        });
        // A paused process also sees its writes end late.
        Some((*id, responses.or(disk)?))
    });
    found.collect()
}

/// For each broker, the delay that each of its observers sees, and the one to their other peers.
fn views(members: &BTreeMap<BrokerId, Member<'_>>) -> BTreeMap<BrokerId, Vec<(u32, Option<u32>)>> {
    let mut views = BTreeMap::<_, Vec<_>>::new();
    for (observer, member) in members {
        let listed = member.timings.iter().flat_map(|timings| &timings.delays).copied();
        let peers = listed.filter(|(peer, _)| peer != observer && members.contains_key(peer));
        let peers = BTreeMap::from_iter(peers);
        let delays = Figures::of(peers.values().copied());
        for (peer, us) in peers {
            views.entry(peer).or_default().push((us, delays.without(us)));
        }
    }
    views
}

/// An observer with one peer cannot tell which end is slow. Its view only keeps a broker sidelined.
fn by_majority(
    views: &[(u32, Option<u32>)],
    is_sidelined: bool,
    brokers: usize,
    percent: u64,
) -> Option<Evidence> {
    let against = views.iter().filter_map(|&(us, others_us)| {
        let others_us = others_us.or(is_sidelined.then_some(0))?;
        Some(Evidence { cause: Cause::Responses, us, others_us }).filter(|it| it.exceeds(percent))
    });
    let mut against = Vec::from_iter(against);
    against.sort_unstable_by_key(|evidence| evidence.us);
    // An observer that is silent counts for the broker.
    let expected = if is_sidelined { 1 } else { (brokers - 1).clamp(2, WATCHED) };
    (against.len() > views.len().max(expected) / 2).then(|| against[against.len() / 2])
}

/// The percentage of the usual limits that applies to a broker. Waits grow faster than traffic, so
/// it is the square of the broker's traffic against that of the others.
fn allowance(member: &Member<'_>, traffic: &Figures<u64>) -> u64 {
    let Some(effort) = member.effort() else { return 100 * EXCUSE };
    let others = traffic.without(effort.traffic).unwrap_or(effort.traffic);
    let [own, others] = [effort.traffic, others].map(|one| one.saturating_add(LIGHT_TRAFFIC));
    let ratio = own / (others / 100);
    // A sidelined broker is behind because it is slow.
    let is_excused = (member.is_new || effort.is_catching_up) && !member.is_sidelined;
    (ratio.saturating_mul(ratio) / 100).max(if is_excused { 100 * EXCUSE } else { 100 })
}

impl Evidence {
    fn exceeds(&self, percent: u64) -> bool {
        let limit = FLOOR_US.max(FACTOR * u64::from(self.others_us));
        u64::from(self.us) > limit.saturating_mul(percent) / 100
    }

    /// Where the operator should look.
    pub(super) fn remedy(&self) -> &'static str {
        match self.cause {
            Cause::Responses => "check its machine for pauses, swapping and a slow network link",
            Cause::Disk => "check its disks with `iostat -x` and `dmesg`, and for other writers",
        }
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (ms, others_ms) = (self.us / 1_000, self.others_us / 1_000);
        match self.cause {
            Cause::Responses => write!(f, "its responses to its peers are {ms} ms late")?,
            Cause::Disk => write!(f, "a write to its disk takes {ms} ms")?,
        }
        write!(f, ", against {others_ms} ms for other brokers")
    }
}
