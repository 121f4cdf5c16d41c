//! The decisions of a controller that knows no leader. It asks the other controllers for their
//! status until it has one: to form a new quorum, to find an existing one, and to start an election
//! as soon as a majority is reachable.
//!
//! Only forming and the [`RestartCheck`] bear on safety. A quorum is founded when every listed
//! voter has none, and each node joins at most one, so at most one gets a majority of them. A
//! campaign is only a pre-vote. Empty nodes may also stand in the place of a cluster's controllers,
//! so no quorum is founded while that cluster's nodes call.

mod fork;
mod notice;
mod restart;
mod status;
#[cfg(test)]
mod tests;
mod verdict;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

pub use fork::SoleVoter;
pub use notice::{Asked, Caller, FormingNotice};
pub use restart::{Checked, Floor, RestartCheck};
pub use status::{Member, NodeStatus, QuorumId, Stage};
use verdict::Responses;
pub use verdict::{Action, Vacancy, Verdict, rivalry};

use crate::id::Instant;
use crate::metadata::image::Address;

/// The bounds of the time between two requests to one address, which grows with the wait.
const MIN_INTERVAL_MS: u64 = 10;
const MAX_INTERVAL_MS: u64 = 250;

/// The time for which a campaign waits for silent nodes, and the least time between two.
const CAMPAIGN_MS: u64 = 40;

/// The time after which a wait is logged, and after which a line is repeated.
const QUIET_MS: u64 = 1_000;
const REPEAT_MS: u64 = 60_000;

/// A quorum that has had no leader for so many milliseconds is not just failing over. Only then is
/// `corelog cluster recover` advised, which can lose metadata.
pub const LASTING_OUTAGE_MS: u64 = 30_000;

/// The most callers that are asked in return.
const MAX_CALLERS: usize = 8;

/// The time after a call of an existing cluster for which no quorum is founded. It is longer than
/// the pauses of any caller.
const CALLED_MS: u64 = 5_000;

/// One period without a leader.
#[derive(Debug)]
pub struct Forming {
    configured: Vec<Address>,
    /// The last members of a quorum that have asked this node.
    callers: VecDeque<Address>,
    /// The time for which a node that would be the only voter first waits to be called.
    listen_ms: u64,
    /// A node of an existing cluster that has called, and the time of the last such call.
    called: Option<(Caller, Instant)>,
    since: Instant,
    /// The last time at which no majority was known to be missing.
    had_majority: Instant,
    responses: Responses,
    /// When each address is asked next; `None` while a request is in flight.
    due: BTreeMap<Address, Option<Instant>>,
    campaigned: Option<Instant>,
    /// When each current notice is logged next.
    notices: BTreeMap<FormingNotice, Instant>,
}

/// The result of [`Forming::step`].
#[derive(Debug)]
pub struct Step {
    /// The addresses to ask. Each results in one [`Forming::responded`].
    pub ask: Vec<Address>,
    /// The conclusions, with only those notices that are to be logged now.
    pub verdict: Verdict,
    /// When the next step is due, unless a response arrives first.
    pub deadline: Instant,
}

impl Forming {
    /// Begins a period. `configured` has the other controllers of the settings.
    #[must_use]
    pub fn new(now: Instant, configured: Vec<Address>, listen_ms: u64) -> Forming {
        let (responses, due, notices) = Default::default();
        Forming {
            configured,
            callers: VecDeque::new(),
            listen_ms,
            called: None,
            since: now,
            had_majority: now,
            responses,
            due,
            campaigned: None,
            notices,
        }
    }

    /// Takes the status at an address, or the reason why there is none.
    pub fn responded(&mut self, now: Instant, at: Address, status: Result<NodeStatus, String>) {
        self.due.insert(at.clone(), Some(now.plus_ms(self.interval_ms(now))));
        self.responses.insert(at, status);
    }

    /// Another controller has asked this one, so one that did not respond may have started.
    pub fn retry_failed(&mut self, now: Instant) {
        for (address, due) in &mut self.due {
            if due.is_some() && self.responses.get(address).is_some_and(Result::is_err) {
                *due = Some(now);
            }
        }
    }

    /// A member of a quorum has asked this node, whose other addresses may all be outdated.
    pub fn called_from(&mut self, address: Address) {
        self.callers.retain(|caller| *caller != address);
        self.callers.push_front(address);
        self.callers.truncate(MAX_CALLERS);
    }

    /// A node of an existing cluster has taken the node `own` for one of its controllers.
    pub fn called_by(&mut self, now: Instant, caller: Caller, own: &NodeStatus) {
        // The foundation is the history that such a broker has.
        let has_foundation = matches!(own.stage, Stage::Unformed { has_foundation: true, .. });
        if !(has_foundation && matches!(caller, Caller::Broker(_))) {
            // The log names one caller, not each in turn.
            self.called = Some((self.recent_caller(now).unwrap_or(caller), now));
        }
    }

    fn recent_caller(&self, now: Instant) -> Option<Caller> {
        self.called.filter(|(_, at)| now.ms_since(*at) < CALLED_MS).map(|(caller, _)| caller)
    }

    /// Decides for a node with this status.
    pub fn step(&mut self, now: Instant, own: &NodeStatus) -> Step {
        let addresses = self.addresses(own);
        self.responses.retain(|address, _| addresses.contains(address));
        self.due.retain(|address, due| due.is_none() || addresses.contains(address));
        let mut ask = addresses.clone();
        ask.retain(|address| {
            let due = self.due.entry(address.clone()).or_insert(Some(now));
            due.take_if(|due| *due <= now).is_some()
        });
        let mut verdict = verdict::verdict(own, &addresses, &self.responses);
        if let Some(Action::Found(_, voters)) = &verdict.action {
            let is_early = voters.len() == 1 && now.ms_since(self.since) < self.listen_ms;
            let caller = self.recent_caller(now);
            verdict.notices.extend(caller.map(FormingNotice::Called));
            verdict.action.take_if(|_| is_early || caller.is_some());
        }
        if verdict.action == Some(Action::Campaign) {
            let is_silent = addresses.iter().any(|address| !self.responses.contains_key(address));
            let waits_from = self.campaigned.or(is_silent.then_some(self.since));
            match waits_from.is_some_and(|from| now.ms_since(from) < CAMPAIGN_MS) {
                true => verdict.action = None,
                false => self.campaigned = Some(now),
            }
        }
        if !verdict.notices.iter().any(FormingNotice::lacks_majority) {
            self.had_majority = now;
        } else if now.ms_since(self.had_majority) >= LASTING_OUTAGE_MS {
            verdict.notices.push(FormingNotice::LastingOutage);
        }
        self.keep_due_notices(now, &mut verdict.notices);
        let latest = now.plus_ms(self.interval_ms(now));
        let deadline = self.due.values().flatten().copied().fold(latest, Instant::min);
        Step { ask, verdict, deadline }
    }

    fn interval_ms(&self, now: Instant) -> u64 {
        (now.ms_since(self.since) / 8).clamp(MIN_INTERVAL_MS, MAX_INTERVAL_MS)
    }

    /// Those of the settings, of the voters, and of the leaders and voters that members report.
    fn addresses(&self, own: &NodeStatus) -> Vec<Address> {
        let mut addresses: BTreeSet<&Address> = self.configured.iter().collect();
        // Without a cluster id, a new node at a reused address would join the wrong cluster.
        addresses.extend(self.callers.iter().filter(|_| own.cluster_id.is_some()));
        if let Stage::Unformed { voters, .. } = &own.stage {
            let others = voters.iter().filter(|(id, _)| *id != own.voter.id.node);
            addresses.extend(others.map(|(_, address)| address));
        }
        let statuses = self.responses.values().flatten().chain([own]);
        let ours = statuses.filter(|s| own.cluster_id.is_none() || s.cluster_id == own.cluster_id);
        let members = ours.filter_map(NodeStatus::member);
        let voters = members.flat_map(|member| member.voters.iter().chain(&member.leader));
        let others = voters.filter(|voter| voter.id.node != own.voter.id.node);
        addresses.extend(others.map(|voter| voter.address_on(own.listener())));
        addresses.into_iter().cloned().collect()
    }

    fn keep_due_notices(&mut self, now: Instant, notices: &mut Vec<FormingNotice>) {
        // A line that was logged stays quiet for its minute, also if its cause comes and goes.
        self.notices.retain(|notice, due| notices.contains(notice) || due.ms_since(now) > QUIET_MS);
        notices.retain(|notice| {
            let first = now.plus_ms(if notice.is_transient() { QUIET_MS } else { 0 });
            let due = self.notices.entry(notice.clone()).or_insert(first);
            let is_due = *due <= now;
            if is_due {
                *due = now.plus_ms(REPEAT_MS);
            }
            is_due
        });
    }
}
